/* A command line in the syntax of Kafka's tools. */
#ifndef CLI_ADMIN_ARGUMENTS_H
#define CLI_ADMIN_ARGUMENTS_H

#include "base/arena.h"

enum admin_action {
    DO_LIST = 1 << 0,
    DO_DESCRIBE = 1 << 1,
    DO_CREATE = 1 << 2,
    DO_ALTER = 1 << 3,
    DO_DELETE = 1 << 4,
    DO_RESET = 1 << 5,
    DO_ANY = (1 << 6) - 1,
    IS_ACTION = 1 << 6,
};

#define ADMIN_NO_SETTINGS_FILE "Give --bootstrap-server instead of the broker's settings file"

enum admin_option {
#define TOOL_OPTION(id, ...) ARG_##id,
#define TOOL_ALIAS(...)
#include "cli/admin/options/all.def"
    ARGS_COUNT
};

/* Texts in an array of the arena. */
struct admin_names {
    const char **items;
    int count;
};

struct admin_given {
    enum admin_option option;
    const char *value;
};

struct admin_arguments {
    enum admin_action action;              /* DO_ANY for a command without actions */
    const char *value[ARGS_COUNT];         /* NULL: not given; "": given without a value */
    struct admin_names values[ARGS_COUNT]; /* all of a repeated option */
    bool has_stray_words;                  /* which belong to no option */

    struct admin_given *given; /* all options, in the order of the command line */
    int given_count;
};

/* words: those after the command, up to NULL; *out borrows them. Returns NULL, or the mistake. */
const char *admin_arguments_read(struct arena *a, const char *command, char *const *words,
                                 struct admin_arguments *out);

/* How many of the options from first to last, in the order of their table, are given. */
int admin_arguments_count(const struct admin_arguments *args, enum admin_option first,
                          enum admin_option last);

const char *admin_option_name(enum admin_option option);

/* Sorts, and removes duplicates. */
void admin_names_sort(struct admin_names *names);
#endif
