/*
 * A command's login at the server that has the users: the Iggy listener of the embedded log, or IGGY_ADDR.
 * Calls block, print the cause of a failure, and return an exit code. Main thread.
 */
#ifndef APP_COMMANDS_ADMIN_SESSION_H
#define APP_COMMANDS_ADMIN_SESSION_H

#include "app/commands/password_input.h"
#include "iggy_client/blocking.h"

#define LOGIN_FILE_OPTION "--login-password-file"

struct admin_session {
    const char *address, *user; /* valid until the close */
    char password[PASSWORD_INPUT_BYTES];
    bool is_logged_in;
    struct blocking server; /* server.request has the last response */

    bool has_server; /* this field and the next ones are private, and owned */
    char listener[ADDRESS_TEXT_BYTES];
    struct tls *tls;
    struct iggy_cluster *cluster;
    struct budget *budget;
};

/*
 * Connects and logs in. Call admin_session_close also after a failure.
 * user           NULL: ROOT_USERNAME, or IGGY_USERNAME
 * password_file  NULL: the password that the settings have for this user, or else a prompt
 */
MUST_USE int admin_session_open(struct admin_session *s, const struct config *config, const char *user,
                                const char *password_file);

/* Sends one request for a change of the user `name`, or for the list (NULL). command, in: as blocking_call. */
MUST_USE int admin_session_call(struct admin_session *s, uint32_t command, const void *in, const char *name);

void admin_session_close(struct admin_session *s); /* s may be zeroed */
#endif
