/* The commands of the program, and how a command line names one. Without a command the program serves. */
#ifndef APP_COMMANDS_COMMANDS_H
#define APP_COMMANDS_COMMANDS_H

#include "config/config.h"

#define EXIT_USAGE          2 /* the command line is wrong; EXIT_FAILURE: the work failed */
#define COMMAND_OPTIONS_MAX 32

struct invocation;

/* An option of a command that is not a setting. Repeated values "REGEX..." or "NAME,..." are joined. */
struct command_option {
    const char *name, *value, *help; /* "--user", "NAME" or NULL if it takes no value, one line */
};

/* One row of the table in commands.c. */
struct app_command {
    const char *name;    /* one word, or two: "users add" */
    const char *operand; /* "DIR": one word must follow; "[DIR]": one may; NULL: none may */
    const char *summary; /* for the list of commands: lower case, at most 60 characters */
    const char *help;    /* for COMMAND --help: lines of at most 100 characters, each ends with \n */
    struct command_option options[COMMAND_OPTIONS_MAX]; /* a place without a name is unused */
    bool creates_log; /* in the image, DATA_DIR is then the directory that a start would choose */

    /* Returns the exit code. config is loaded as for the server. Main thread; blocks. */
    int (*run)(const struct config *config, const struct invocation *call);

    /* Instead of run, for a command with the syntax of a Kafka tool. words: its name and all that follows. */
    int (*run_words)(char **words);
};

/* What a command line asks for. The texts point into argv. */
struct invocation {
    const struct app_command *command;        /* NULL: none */
    const char *operand;                      /* NULL: none */
    const char *options[COMMAND_OPTIONS_MAX]; /* in the order of command->options; NULL: not given */
};

/*
 * Moves the command, its operand and its own options from argv to out. The rest of argv is for config_load.
 * For a command with run_words, argv stays as it is.
 * False: a help text or a refusal was printed, and the program ends with *exit_code_out.
 */
bool commands_parse(char **argv, struct invocation *out, int *exit_code_out);

/* A line for each command whose first word is `word`. NULL: for all commands. */
void commands_print(const char *word, FILE *to);

/* Prints the program's name and one line to stderr. Returns exit_code. */
int commands_fail(int exit_code, const char *format, ...) __attribute__((format(printf, 2, 3)));
#endif
