/*
 * What the commands with the syntax of Kafka's tools share: the connection, admin calls and output. Main
 * thread; the calls block. A command is a short process, so its arena and its lists of partitions are freed
 * only by its end.
 */
#ifndef CLI_ADMIN_TOOL_H
#define CLI_ADMIN_TOOL_H

#include "cli/admin/arguments.h"
#include "cli/client/report.h"
#include "cli/client/side.h"

#define TOOL_FORMAT __attribute__((format(printf, 2, 3)))

/* A formatted text in the tool's arena. */
#define TOOL_TEXT(t, ...) ((char *)needed((char *)arena_printf(&(t)->arena, __VA_ARGS__).ptr))

struct admin_tool {
    const char *command;      /* such as "topics" */
    const char *error_prefix; /* that of Kafka's tool */
    struct arena arena;
    struct admin_arguments args;

    struct import_side side;
    const rd_kafka_metadata_t *metadata; /* of all topics, from tool_connect */
    int64_t retry_until_ms;              /* 0: the last call is not being repeated */
    int stalls_count;                    /* attempts without a result */
    bool has_failed;                     /* the exit code is 1 */
};

/* Reads the command line. words: the command's name, then its arguments. */
void tool_init(struct admin_tool *t, char **words, const char *error_prefix);

/* Prints a mistake in the command line, and ends the process with 2. */
[[noreturn]] void tool_refuse(const struct admin_tool *t, const char *mistake);

/* The value of an option, or `absent`. Refuses a value outside min to max. */
int64_t tool_number(struct admin_tool *t, enum admin_option option, int64_t min, int64_t max, int64_t absent);

/*
 * Sets t->side from the options and the client file, whose keys the overrides replace. A mistake ends the
 * process. tool_connect calls it if the command has not.
 */
void tool_choose_broker(struct admin_tool *t, struct setting_list overrides);

/* Waits for the broker up to --timeout, also while its name does not resolve. A failure ends the process. */
void tool_connect(struct admin_tool *t);

/* Ends the results of tool_topic. Without a response, the old metadata stays. */
void tool_refresh_metadata(struct admin_tool *t);

/* NULL: the topic, or the partition, does not exist. */
const rd_kafka_metadata_topic_t *tool_topic(const struct admin_tool *t, const char *name);
const rd_kafka_metadata_partition_t *tool_partition(const rd_kafka_metadata_topic_t *topic, int32_t index);

/* role: SIDE_GROUPS for a call to a coordinator, and otherwise SIDE_PEEKER. */
struct admin_call tool_call_begin(struct admin_tool *t, enum side_role role);

/* The error of the whole call. Without a result within --timeout, the process ends. */
rd_kafka_resp_err_t tool_call_wait(struct admin_tool *t, struct admin_call *call);

/* The same for a call that only reads. If it stalls, tool_repeats replaces the clients and the metadata. */
rd_kafka_resp_err_t tool_attempt_wait(struct admin_tool *t, struct admin_call *call);

/* Whether to repeat a call that has ended with this result. If so, releases the call, unless it is NULL. */
bool tool_repeats(struct admin_tool *t, struct admin_call *call, rd_kafka_resp_err_t error);

/* Prints an error to stdout like Kafka's tools (--export: to stderr), and sets has_failed. Returns false. */
bool tool_fail(struct admin_tool *t, const char *format, ...) TOOL_FORMAT;

/* A copy with '?' for each control character, because names come from other people's clients. */
const char *tool_printable(struct admin_tool *t, const char *text);

/* A table with Kafka's layout. */
#define TOOL_COLUMNS_MAX 10

struct tool_table {
    int widths[TOOL_COLUMNS_MAX]; /* at least; they grow with the cells */
    struct tool_row *first, *last;
};

/* Adds copies of the cells. A column whose cells are NULL is left out. */
#define TOOL_ROW(t, table, ...) tool_table_add(t, table, (const char *[TOOL_COLUMNS_MAX]){__VA_ARGS__})
void tool_table_add(struct admin_tool *t, struct tool_table *table, const char *const *cells);
void tool_table_print(const struct tool_table *table);
#endif
