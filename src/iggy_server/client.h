/* A connection of an Iggy client, with its session and its running commands. Everything runs on the connection's loop. */
#ifndef IGGY_SERVER_CLIENT_H
#define IGGY_SERVER_CLIENT_H

#include "iggy_server/command.h"
#include "iggy_server/session.h"

#define CLIENT_IN_FLIGHT    256     /* running commands */
#define CLIENT_DEFERRED     64      /* waiting polls */
#define CLIENT_UNSENT_BYTES 65536   /* of responses, while half of the memory budget is used */
#define CLIENT_SILENT_MS    36000   /* a group member that sends nothing for this long is evicted */
#define CLIENT_LOGIN_MS     60000   /* idle timeout before the login */
#define CLIENT_IDLE_MS      3600000 /* and after it; official clients send a ping every 5 s */
#define CLIENT_LOGIN_BYTES  65536 /* frame size before the login, so that strangers cannot use up the memory */

struct client {
    struct iggy_server *server;
    struct conn *conn; /* NULL after it was closed; the client is freed after its last command */
    struct link link;  /* in iggy_loop.clients */
    struct link commands;
    uint32_t number;
    struct acl_host host;           /* never changes; read in the work pool */
    struct client_session *session; /* held; NULL: not logged in */
    uint32_t version;               /* of the session */
    int32_t in_flight, deferred;
    int64_t unsent_bytes; /* of its responses, in the memory budget */
    int64_t polls_bytes;  /* memory of its polls whose responses were not written yet; handlers/poll_read.c */
    struct link polls;    /* polls that wait until polls_bytes is smaller */
    struct link sends;    /* sends that were not passed to the backend yet, in order; handlers/messages.c */
    int64_t heard_ms;     /* monotonic time of the last frame, or of a check during a request */
    bool alone;           /* a command runs alone */
    bool ending;          /* no more frames are read */
    bool closing;         /* client_close was called */
    _Atomic bool left;    /* the client does not wait for responses any more; read in the work pool */
};

extern const struct conn_protocol client_protocol;

/* Takes over a reference to the session, and releases the one before. NULL: logged out. */
void client_set_session(struct client *c, struct client_session *session, uint32_t version);

/* Whether the client is logged in. The session may have ended or moved to another connection. */
bool client_has_session(struct client *c);

/* Sends the response in cmd->write, if there is one, and then frees the command. */
void client_send(struct client *c, struct command *cmd);

/* Reads no more frames until cmd has its response. */
void client_run_alone(struct client *c, struct command *cmd);

/* Cancels the operations that commands wait for: of all, or of the deferred poll with this request number. */
void client_cancel(struct client *c);
void client_cancel_number(struct client *c, uint64_t number);

/* Closes the connection because of an error. */
void client_close(struct client *c, const char *why);

/* Evicts a group member that has had no request under way for CLIENT_SILENT_MS, except deferred polls. */
void client_check_silence(struct client *c, int64_t now_ms);

/* ---- command.c ---- */

/* The command takes over the frame. NULL: no memory, the caller keeps the frame. */
MUST_USE struct command *command_new(struct client *c, struct frame *f);
void command_run(struct command *cmd);
void command_free(struct command *cmd);

/* Ends the command with an error in the header of the response, even where command_refuse writes it to the result section of the body. */
void command_refuse_early(struct command *cmd, uint32_t code);

/* Ends the command with an Eviction; reason: enum iggy_eviction_reason. */
void command_evict(struct command *cmd, uint8_t reason);
MUST_USE enum status eviction_write(const struct iggy_server *s, const struct iggy_u128 *client_id,
                                    uint8_t reason, struct wbuf *out);

/* ---- unauthorized.c ---- */

/* Logs which permission the command's user lacks; the same line at most once a minute. Any thread. */
void command_log_unauthorized(const struct command *cmd);

/* ---- login.c ---- */

void command_log_in(struct command *cmd);       /* Register */
void command_bind_session(struct command *cmd); /* 0.12 */
#endif
