/* Passwords from a file or a terminal. Calls block, and print the cause of a failure. Main thread. */
#ifndef APP_COMMANDS_PASSWORD_INPUT_H
#define APP_COMMANDS_PASSWORD_INPUT_H

#include "app/commands/commands.h"

#define PASSWORD_INPUT_BYTES 256 /* the longest password that Iggy's protocol can carry, terminated */

struct password_input {
    const char *label, *user; /* the prompt is "LABEL of USER: " */
    const char *option;       /* the option that names a file, for messages */
    const char *file;         /* its first line is read as that of ROOT_PASSWORD_FILE; NULL: prompt */
    bool is_new;              /* must be a password that a server accepts, and is typed twice */
};

/* Returns 0, or EXIT_USAGE. The caller erases out. */
MUST_USE int password_input_read(const struct password_input *input, char out[PASSWORD_INPUT_BYTES]);
#endif
