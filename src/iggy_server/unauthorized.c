/* The log line for a command that its user may not run. */
#include <arpa/inet.h>

#include "base/clock.h"
#include "base/log_window.h"
#include "base/logging.h"
#include "iggy_server/client.h"
#include "users/explanation.h"

#define USER_LINES_MAX 20 /* in one window */

/* The connection belongs to its loop, and a command can end in the work pool. */
static void host_print(struct acl_host host, char out[INET6_ADDRSTRLEN]) {
    struct in6_addr address;
    memcpy(&address, host.ip, sizeof address);

    const bool is_v4 = IN6_IS_ADDR_V4MAPPED(&address);
    inet_ntop(is_v4 ? AF_INET : AF_INET6, host.ip + (is_v4 ? 12 : 0), out, INET6_ADDRSTRLEN);
}

static bool line_is_due(const struct command *cmd, const char *host, int64_t *suppressed_out) {
    static struct log_window window = LOG_WINDOW_INIT;
    const uint32_t client = log_key(cmd->user_id, str_of(host));
    const uint32_t subject = log_key(cmd->refused.stream_id, str_of(cmd->refused_name));
    const struct log_share shares[LOG_SHARES_MAX] = {
        {log_key(client + subject, str_of(cmd->type->name)), 1},
        {cmd->user_id, USER_LINES_MAX},
    };
    return log_window_pass(&window, shares, clock_ms(), suppressed_out);
}

/* The level is info, because healthy clients try commands that they can do without, as a gateway does. */
void command_log_unauthorized(const struct command *cmd) {
    struct users *users = cmd->server->users;
    if (!log_enabled(LOG_INFO) || !cmd->session ||
        (!cmd->has_refused && users_is_active(users, cmd->user_id)))
        return;

    char host[INET6_ADDRSTRLEN], user[ACL_TEXT_BYTES_MAX];
    int64_t suppressed = 0;
    assert(cmd->type);
    host_print(cmd->client->host, host);
    if (!line_is_due(cmd, host, &suppressed))
        return;

    struct explanation why = {.reason = EXPLANATION_INACTIVE};
    users_name_of(users, cmd->user_id, user);
    if (cmd->has_refused)
        users_explain(users, str_of(user), cmd->client->host, &cmd->refused, &why);

    struct log_field fields[9] = {LTEXT("peer", host), LNAME("user", str_of(user)),
                                  LTEXT("command", cmd->type->name)};
    struct log_field *next = fields + 3;
    struct stream_info stream;
    if (cmd->has_refused && store_stream_by_id(cmd->server->settings.store, cmd->refused.stream_id, &stream))
        *next++ = LNAME("stream", str_of(stream.name));
    if (cmd->refused_name[0])
        *next++ = LNAME("topic", str_of(cmd->refused_name));
    if (why.need[0])
        *next++ = LTEXT("needs", why.need);

    *next++ = (struct log_field){"reason", LOG_FIELD_CLIENT, sizeof why.reason, str_of(why.reason)};
    *next = LINT("suppressed", suppressed);
    log_write(LOG_INFO, "iggy", "an Iggy client lacks a permission", fields);
}
