#include "cli/admin/tool.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/client/client_file.h"
#include "cli/client/local_broker.h"
#include "cli/client/option_values.h"

#define WRONG_USE      2
#define TIMEOUT_MS     60000
#define TIMEOUT_MS_MAX 3000000
#define SILENT_MS      2000 /* of the wait for a broker, before a note */
#define LOOK_MS        250
#define PAUSE_S        1
#define ERROR_BYTES    2048

void tool_refuse(const struct admin_tool *t, const char *mistake) {
    fprintf(stderr, "iggy-gateway-kafka: %s; see %s --help\n", mistake, t->command);
    _exit(WRONG_USE);
}

void tool_init(struct admin_tool *t, char **words, const char *error_prefix) {
    *t = (struct admin_tool){.command = words[0], .error_prefix = error_prefix};
    arena_init(&t->arena, NULL, 0, SIZE_MAX);

    const char *mistake = admin_arguments_read(&t->arena, t->command, words + 1, &t->args);
    if (mistake)
        tool_refuse(t, mistake);
    if (t->args.has_stray_words)
        report_note("an argument that belongs to no option is ignored");
}

int64_t tool_number(struct admin_tool *t, enum admin_option option, int64_t min, int64_t max,
                    int64_t absent) {
    int64_t number = absent;
    if (t->args.value[option] && !option_parse_number(t->args.value[option], min, max, &number))
        tool_refuse(t, TOOL_TEXT(t, "%s needs a number from %" PRId64 " to %" PRId64,
                                 admin_option_name(option), min, max));
    return number;
}

/* ---- the connection ---- */

[[noreturn]] static void give_up(struct admin_tool *t) {
    rd_kafka_poll(side_client(&t->side, SIDE_PEEKER), 0);
    const char *reason = t->side.last_reason[0] ? t->side.last_reason : "timed out";

    if (!t->side.refuses_login && t->metadata)
        report_fatal("no response from a broker of the cluster: %s. Check that all brokers run, and their "
                     "advertised addresses and logs",
                     reason);
    if (!t->side.refuses_login)
        report_fatal("no response from the broker at %s: %s. Check that it runs, and Iggy too if that is its "
                     "backend. Then check --bootstrap-server, and security.protocol in --command-config",
                     t->side.address, reason);

    side_report_failure(&t->side);
    fflush(stdout);
    _exit(1);
}

void tool_choose_broker(struct admin_tool *t, struct setting_list overrides) {
    const char *address = t->args.value[ARG_SERVER], *file = t->args.value[ARG_CLIENT_FILE];
    const int64_t timeout_ms = tool_number(t, ARG_TIMEOUT, 1, TIMEOUT_MS_MAX, TIMEOUT_MS);
    t->side = (struct import_side){.name = "broker",
                                   .option = "--command",
                                   .address = address ? option_parse_addresses(&t->arena, address) : NULL,
                                   .timeout_ms = timeout_ms,
                                   .client_id = TOOL_TEXT(t, "iggy-gateway-kafka-%s", t->command),
                                   .overrides = overrides};
    if (address && !t->side.address)
        tool_refuse(t, "--bootstrap-server needs HOST:PORT, or several with commas");
    if ((file || overrides.count > 0) && !client_file_read(&t->arena, &t->side, file))
        _exit(WRONG_USE);
    if (!t->side.address)
        t->side.address = local_broker_address();
    if (!t->side.address)
        _exit(WRONG_USE);
}

void tool_connect(struct admin_tool *t) {
    if (!t->side.address)
        tool_choose_broker(t, (struct setting_list){0});

    const int64_t timeout_ms = t->side.timeout_ms, deadline_ms = clock_ms() + timeout_ms;
    t->metadata = side_metadata(&t->side, SIDE_PEEKER, timeout_ms < SILENT_MS ? timeout_ms : SILENT_MS);
    if (!t->metadata && !t->side.refuses_login && clock_ms() < deadline_ms) {
        report_note("waiting for the broker at %s: %s", t->side.address, t->side.last_reason);
        t->metadata = side_metadata(&t->side, SIDE_PEEKER, deadline_ms - clock_ms());
    }
    if (!t->metadata)
        give_up(t);
}

void tool_refresh_metadata(struct admin_tool *t) {
    const rd_kafka_metadata_t *newer = side_metadata(&t->side, SIDE_PEEKER, SILENT_MS);
    if (!newer)
        return;

    rd_kafka_metadata_destroy(t->metadata);
    t->metadata = newer;
}

const rd_kafka_metadata_topic_t *tool_topic(const struct admin_tool *t, const char *name) {
    for (int i = 0; i < t->metadata->topic_cnt; i++)
        if (strcmp(t->metadata->topics[i].topic, name) == 0)
            return &t->metadata->topics[i];
    return NULL;
}

const rd_kafka_metadata_partition_t *tool_partition(const rd_kafka_metadata_topic_t *topic, int32_t index) {
    for (int i = 0; topic && i < topic->partition_cnt; i++)
        if (topic->partitions[i].id == index)
            return &topic->partitions[i];
    return NULL;
}

/* ---- calls ---- */

struct admin_call tool_call_begin(struct admin_tool *t, enum side_role role) {
    assert(t->metadata && (role == SIDE_PEEKER || role == SIDE_GROUPS));
    rd_kafka_t *client = side_client(&t->side, role);
    const struct admin_call call = {client, rd_kafka_AdminOptions_new(client, RD_KAFKA_ADMIN_OP_ANY),
                                    rd_kafka_queue_new(client), NULL, (int)t->side.timeout_ms};

    rd_kafka_AdminOptions_set_request_timeout(call.options, SIDE_LIBRARY_TIMEOUT_MS, NULL, 0);
    rd_kafka_AdminOptions_set_operation_timeout(call.options, side_call_ms(&t->side), NULL, 0);
    return call;
}

rd_kafka_resp_err_t tool_call_wait(struct admin_tool *t, struct admin_call *call) {
    const rd_kafka_resp_err_t error = admin_call_wait(call);
    if (!call->result)
        give_up(t);
    return error;
}

rd_kafka_resp_err_t tool_attempt_wait(struct admin_tool *t, struct admin_call *call) {
    const int64_t until_ms = clock_ms() + side_attempt_ms(&t->side);
    if (!t->retry_until_ms)
        t->retry_until_ms = clock_ms() + t->side.timeout_ms;

    /* The failed connection may be one that the call does not need, so each attempt gets more time. */
    do {
        call->result = rd_kafka_queue_poll(call->queue, (t->stalls_count + 1) * LOOK_MS);
        rd_kafka_poll(side_client(&t->side, SIDE_PEEKER), 0);
    } while (!call->result && !t->side.last_reason[0] && clock_ms() < until_ms &&
             clock_ms() < t->retry_until_ms);

    return call->result ? rd_kafka_event_error(call->result) : RD_KAFKA_RESP_ERR__TIMED_OUT;
}

/* A client never forgets a dead broker, and reconnects without a pause while a request waits for it. */
static void start_over(struct admin_tool *t, struct admin_call *call) {
    rd_kafka_poll(side_client(&t->side, SIDE_PEEKER), 0);
    if (t->side.refuses_login || clock_ms() >= t->retry_until_ms)
        give_up(t);
    if (t->stalls_count++ == 0)
        report_note("waiting for a broker of the cluster: %s",
                    t->side.last_reason[0] ? t->side.last_reason : "timed out");

    if (call)
        admin_call_release(call);
    side_end_run(&t->side, false);
    side_drop(&t->side, SIDE_GROUPS);
    side_drop(&t->side, SIDE_PEEKER);
    sleep(PAUSE_S);

    rd_kafka_metadata_destroy(t->metadata);
    t->metadata = side_metadata(&t->side, SIDE_PEEKER, t->retry_until_ms - clock_ms());
    if (!t->metadata)
        give_up(t);
}

bool tool_repeats(struct admin_tool *t, struct admin_call *call, rd_kafka_resp_err_t error) {
    const bool lacks_coordinator =
        error == RD_KAFKA_RESP_ERR_NOT_COORDINATOR || error == RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE;
    const bool is_temporary = lacks_coordinator || error == RD_KAFKA_RESP_ERR__TRANSPORT ||
                              error == RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS ||
                              error == RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE ||
                              error == RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION ||
                              error == RD_KAFKA_RESP_ERR_NOT_CONTROLLER;

    if (!t->retry_until_ms)
        t->retry_until_ms = clock_ms() + t->side.timeout_ms;
    if (call ? !call->result : error == RD_KAFKA_RESP_ERR__TIMED_OUT) {
        start_over(t, call);
        return true;
    }
    if (!is_temporary || !side_may_repeat(error, t->retry_until_ms)) {
        t->retry_until_ms = 0;
        return false;
    }

    if (call)
        admin_call_release(call);

    /* The library would keep the old coordinator. */
    if (lacks_coordinator)
        side_drop(&t->side, SIDE_GROUPS);
    return true;
}

/* ---- output ---- */

const char *tool_printable(struct admin_tool *t, const char *text) {
    char *copy = TOOL_TEXT(t, "%s", text);
    report_hide_controls(copy);
    return copy;
}

bool tool_fail(struct admin_tool *t, const char *format, ...) {
    char line[ERROR_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);

    fprintf(t->args.value[ARG_EXPORT] ? stderr : stdout, "%s%s\n", t->error_prefix, tool_printable(t, line));
    t->has_failed = true;
    return false;
}

struct tool_row {
    struct tool_row *next;
    const char *cells[TOOL_COLUMNS_MAX];
    int last_column;
};

void tool_table_add(struct admin_tool *t, struct tool_table *table, const char *const *cells) {
    struct tool_row *row = NEEDED_ARRAY(&t->arena, struct tool_row, 1);
    *(table->last ? &table->last->next : &table->first) = row;
    table->last = row;

    for (int i = 0; i < TOOL_COLUMNS_MAX; i++) {
        if (!cells[i])
            continue;

        row->cells[i] = tool_printable(t, cells[i]);
        row->last_column = i;
        if ((int)strlen(cells[i]) > table->widths[i])
            table->widths[i] = (int)strlen(cells[i]);
    }
}

void tool_table_print(const struct tool_table *table) {
    for (const struct tool_row *row = table->first; row; row = row->next) {
        for (int i = 0; i < row->last_column; i++)
            if (row->cells[i])
                printf("%-*s ", table->widths[i], row->cells[i]);
        puts(row->cells[row->last_column]);
    }
}
