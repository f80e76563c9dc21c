/*
 * One request of an Iggy client, from the received frame to the sent response, and what its handler uses.
 *
 * Commands of a connection run at the same time and are answered in any order: clients match responses by request number. A command that runs
 * in the work pool or changes metadata runs alone: the next frame is read after its response. So a client can create a topic and send to it
 * without waiting.
 *
 * Login, session, request number and body are checked before the handler runs. A handler ends its command with exactly one call of
 * command_answer, command_answer_tail, command_refuse or command_not_found, and must not use the command afterwards.
 */
#ifndef IGGY_SERVER_COMMAND_H
#define IGGY_SERVER_COMMAND_H

#include "base/arena.h"
#include "base/limit.h"
#include "iggy/commands.h"
#include "iggy/errors.h"
#include "iggy_server/server.h"
#include "net/conn.h"
#include "net/work.h"

struct command {
    struct iggy_server *server;
    struct loop *loop;
    struct client *client; /* valid until the command has ended, even if the client disconnects */
    const struct iggy_command *type;
    struct iggy_request_header header;
    uint32_t version; /* of the protocol: the layout of bodies depends on it */
    uint32_t user_id;
    struct client_session *session; /* held; NULL: not logged in (ping) */
    const void *in;      /* decoded body; NAME_in() returns it with its type. Texts point into body */
    struct bytes body;   /* writable until the command has ended */
    struct arena arena;  /* freed after the response was written */
    struct topic *topic; /* held; set by command_find_topic */
    struct op
        *waiting; /* set on the loop: cancelled when the client disconnects or the server stops; NULL: none */
    /* called on the loop before the memory is freed; NULL: nothing to do */
    void (*at_end)(struct command *cmd);
    void *state;        /* the handler's */
    uint64_t commit_us; /* wall clock, for the response; 0: the time of the response */

    /* For client.c, command.c and login.c. */
    struct link link;
    struct frame *frame;
    struct conn_write write;
    struct op back_on_loop;
    struct work work;
    size_t tail_bytes;      /* of the response: the messages of a poll, which have their own memory */
    int64_t reserved_bytes; /* of the memory budget, for the response */
    bool alone, deferred, canceled;
    bool no_response;
    bool tracked; /* dedup_begin was called */
    bool final;   /* for dedup_end */
    bool has_confirmation;
    struct iggy_confirmation confirmation; /* of a send */

    /* The last question that command_verdict has not allowed, for the log. Its name is in refused_name. */
    bool has_refused;
    struct question refused;
    char refused_name[ACL_TEXT_BYTES_MAX + 1];
};

/*
 * Ends the command. code: an Iggy error code; 0: success, with answer (the struct of the command's answer) as the payload, or none if NULL.
 * The answer may be on the stack, but memory that its REST fields point to must stay valid until at_end. On the loop or in the work pool.
 */
void command_answer(struct command *cmd, uint32_t code, const void *answer);
/* Success. The pieces of tail are sent without a copy in place of the answer's last field, which is an empty REST field. */
void command_answer_tail(struct command *cmd, const void *answer, const struct wbuf *tail);
void command_refuse(struct command *cmd, uint32_t code);
/* The empty response of get_stream and others: there is no such thing. */
void command_not_found(struct command *cmd);

/* The client has disconnected or cancelled the command, or the server stops: do not wait for anything. On the loop. */
bool command_must_end(const struct command *cmd);

/* Zeroed memory from the arena. NULL: no memory, and the command was refused: return at once. */
MUST_USE void *command_take(struct command *cmd, size_t count, size_t size);
#define command_array(cmd, type, count) ((type *)command_take((cmd), (size_t)(count), sizeof(type)))

/* ---- names and permissions; any thread ---- */

/* 0; 1009: no such stream. */
uint32_t command_find_stream(struct command *cmd, const struct iggy_identifier *id, struct stream_info *out);
/* 0, and cmd->topic is set; 1009, 2010. */
uint32_t command_find_topic(struct command *cmd, const struct iggy_identifier *stream,
                            const struct iggy_identifier *topic);
/* users_decide for the client. The name in q counts only if the stream has Kafka's topics. */
enum verdict command_verdict(struct command *cmd, struct question q);
/* For the server, or a whole stream. 0; 41: the user has no permission. */
uint32_t command_allowed(struct command *cmd, enum user_action action, uint32_t stream_id);
/* The same for a topic. */
uint32_t command_allowed_on(struct command *cmd, enum user_action action, const struct topic *t);
/* Whether an ACL takes the topic out of a command that the user may do on the whole stream or server. */
bool command_is_denied(struct command *cmd, enum user_action action, const struct topic *t);
/* command_find_topic, and checks the permission. 0; 1009, 2010, 41. */
uint32_t command_open_topic(struct command *cmd, enum user_action action,
                            const struct iggy_identifier *stream, const struct iggy_identifier *topic);

/* Protocol 0.12: identifies a partition, so that a request for a deleted and recreated one is refused. */
struct iggy_partition_context partition_context(struct command *cmd, uint32_t partition);
/* 0; 87: the partition was recreated. */
uint32_t partition_check(const struct command *cmd, uint32_t partition, uint64_t incarnation);

/* The Iggy error code for a status of the store or the backend; ST_OK: 0. */
uint32_t code_of_status(enum status st);

/* ---- handlers: one for each row of handlers.def ---- */

#define COMMAND(name, code, operation, reply_operation, versions, access, request, answer) \
    struct iggy_##request;                                                                 \
    static inline const struct iggy_##request *name##_in(const struct command *cmd) {      \
        return cmd->in;                                                                    \
    }
#include "iggy/commands.def"
#undef COMMAND

#define HANDLER(name, where) void command_##name(struct command *cmd);
#include "iggy_server/handlers.def"
#undef HANDLER

/* handlers/topics.c: the topics of one stream. Kafka clients can create more. */
extern struct limit stream_topics_limit;
#endif
