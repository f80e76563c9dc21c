/*
 * A poll of any kind: one implementation for one and for many partitions. All runs on the command's loop.
 *
 *   polls.c      poll_begin -> [by time, the last messages, or a partition is not open: backend_offsets]
 *   poll_read.c  -> poll_reserve -> [the client has not read earlier responses: poll_on_turn]
 *                -> backend_read -> [no memory for the first batch: poll_on_memory, and the read again]
 *                -> poll_decide -> [too few messages, and time is left: backend_watch, and poll_reserve again]
 *   polls.c      -> poll_finish -> [auto commit: work pool] -> response
 *
 * A waiting poll holds no records in memory. Batches are sent as they are stored; where a poll begins or ends
 * inside a batch, the batch gets a new header (iggy/cut.h).
 */
#ifndef IGGY_SERVER_HANDLERS_POLL_H
#define IGGY_SERVER_HANDLERS_POLL_H

#include "iggy/cut.h"
#include "iggy_server/command.h"
#include "net/reservation.h"

#define POLL_BYTES_MAX      ((int64_t)32 << 20) /* of a response, also if the client asks for more */
#define POLL_READ_BYTES_MIN ((int64_t)64 << 10)
#define POLL_STEP_MS        ((int64_t)30000) /* deadline of backend calls that do not wait for new records */

struct poll_part {
    struct iggy_polling strategy;
    struct partition *partition; /* of cmd->topic */
    uint32_t partition_id, code;
    int64_t bytes_max;
    uint64_t owner_generation;
    uint64_t offset; /* of the next read */
    uint64_t end;    /* of the partition before the read */
    struct iggy_cut cut;
};

struct poll {
    struct command *cmd;
    struct iggy_consumer consumer;
    uint32_t consumer_number; /* id of the group, or number of the consumer */
    bool auto_commit, is_fetch;
    bool is_wait; /* the response only says which partitions have a message */
    uint32_t count, min_count;
    int64_t bytes_max, read_bytes;
    bool is_short;         /* memory was short, so the response is smaller than read_bytes */
    int64_t counted_bytes; /* in client->polls_bytes */
    int64_t deadline_ms;   /* end of the wait, monotonic */
    struct poll_part *parts;
    int32_t parts_count;
    struct backend_offsets offsets;
    struct backend_read read;
    struct backend_watch watch;
    struct op turn;            /* waits for other polls of the client */
    struct link turn_link;     /* in client.polls */
    struct reservation memory; /* in server->polls */
    struct wbuf out;
    struct wbuf latest;    /* with several reads: the last read's messages, borrowed until the next read */
    int64_t earlier_bytes; /* of the other reads, which the backend does not add to the topic's metric */
    struct op committed;
};

/* ---- polls.c ---- */

/* found: the result of a search by time or count; -1: there is no message that late. */
void poll_part_set_offset(const struct poll *p, struct poll_part *part, int64_t found);

/* The first error of a part, or 0. Always 0 for fetch_messages, whose response has an error for each part. */
uint32_t poll_error(const struct poll *p);

/* Responds with p->out. found: it has messages. */
void poll_finish(struct poll *p, bool found);

/* ---- poll_read.c ---- */

/* Reads from the offsets of the parts, or waits for messages. Ends with poll_finish, or refuses the command. */
void poll_reserve(struct poll *p);

/* Drops the messages that were read, and continues as poll_reserve. */
void poll_read_again(struct poll *p);

/* Frees what the poll in cmd->state has read and reserved. */
void poll_at_end(struct command *cmd);
#endif
