/*
 * One backend_read and its backend_watch, from the first round to the release. Its parts are grouped by topic.
 *
 *   read.c   for each topic: metadata -> topic_fetch or topic_poll -> [the answer is unclear] newer metadata
 *              -> convert messages to records, large ones in the work pool -> done
 *   watch.c  waits for more messages; the response of a FetchMessages that has waited serves the next round
 */
#ifndef BACKEND_IGGY_READS_H
#define BACKEND_IGGY_READS_H

#include "backend/iggy/fetch/polls.h"
#include "wire/compress.h"

struct long_wait;
struct prefetch;
struct reading;
struct read_topic;
struct watch;

struct read_part {
    struct read_topic *topic;
    struct backend_read_part *call;
    enum status status;
    bool settled;    /* status is final, or the server has answered */
    bool answered;   /* the server has answered */
    bool unclear;    /* an empty answer does not show what the partition holds: newer metadata decide */
    bool ask_anyway; /* request messages even if the metadata show none: they may be outdated */
    bool woken;      /* a watch ended because the metadata showed messages here */
    bool
        unconfirmed; /* the read after that found none, so the next watch does not trust the metadata at once */
    struct message_page page;
    int64_t end;         /* high watermark; -1: unknown */
    struct frame *frame; /* owned: of a page that was polled or prefetched */
    struct poll_request poll;
    struct prefetch *prefetch; /* owned: a page in flight that this part waits for */
    struct op prefetch_op;
    bool sequential;       /* the previous page was read a moment ago */
    struct scratch buffer; /* memory of batch */
    struct bytes batch;    /* the Kafka records */
    int64_t skipped_count; /* messages without a Kafka form (H-15) */
};

struct read_topic {
    struct reading *reading;
    struct read_part *parts; /* the reading's */
    int32_t parts_count;
    struct topic_lookup lookup;
    struct topic_metadata *metadata; /* a counted reference, or NULL */
    bool any_age;                    /* metadata of any age will do: the server detects outdated ones */
    bool refreshed;                  /* the metadata were read again in this round */
    bool kept;                       /* a watch has left the answer for this round */
    struct long_wait *wait;          /* long_waits.h; or NULL */
    bool has_messages;     /* in other partitions, so an empty one may only have met the limit of bytes */
    int32_t polls;         /* in flight, and one more while they are started */
    int64_t message_bytes; /* average size in the last answer; 0: unknown */
    struct frame *frame;   /* owned: of a FetchMessages response */
    struct iggy_request request;
    struct iggy_fetch_messages_req fetch;
};

struct reading {
    struct bridge_loop *loop;
    struct backend_read *call;
    struct work work;
    struct op mapped;
    int32_t waiting; /* topics that are not settled, and one more while they are started */
    struct read_topic *topics;
    int32_t topics_count, parts_count;
    bool judging;        /* the round reads newer metadata for unclear answers */
    struct watch *watch; /* or NULL */
    struct read_part parts[];
};

/* ---- read.c ---- */

/* Every part of the topic is settled. After the last topic, the round continues. */
void read_topic_done(struct read_topic *t);
/* Reads the metadata again, at most once in a round, and repeats the request for the topic. */
void read_topic_refresh(struct read_topic *t);
/* Ends all parts that are not settled. */
void read_topic_fail(struct read_topic *t, enum status st);
void read_part_fail(struct read_part *p, enum status st);
/* The server has answered for a part. The frame of the topic or of the part must hold the messages. */
void read_part_answer(struct read_part *p, const struct message_page *page);
/* The size of all messages that were received. */
int64_t reading_bytes(const struct reading *r);
/* Releases the records, but not the answers that are kept for the next round. */
void reading_drop_records(struct reading *r);

/* ---- fetch.c: one FetchMessages for all partitions of a topic, from 0.12.1 on ---- */

static inline bool metadata_fetches(const struct topic_metadata *v) {
    return v->version >= IGGY_0_12_1;
}
/* Requests all parts that are not settled. read_topic_done follows. */
void topic_fetch(struct read_topic *t);

struct fetch_terms {
    int64_t wait_ms; /* the server waits this long for min_count messages; 0: it answers at once */
    uint32_t min_count;
    int64_t bytes_max;
};
/* Fills t->fetch with all parts that are not settled. ST_NO_MEMORY. */
enum status fetch_prepare(struct read_topic *t, const struct fetch_terms *terms) MUST_USE;
/* Gives the response of t->request to the parts. False: the metadata are outdated; refresh them and ask again. */
bool fetch_take(struct read_topic *t);
/* The limit for the response of one topic. */
int64_t fetch_bytes_max(const struct reading *r);
/* A FetchMessages for one partition that does not wait. It borrows from metadata and partition_out. */
void fetch_one(const struct topic_metadata *metadata, uint32_t partition, int64_t offset, int64_t bytes_max,
               struct iggy_fetch_messages_req *out, struct iggy_fetch_partition *partition_out);

/* ---- poll_topic.c ---- */

/* As topic_fetch, with a PollMessages for each partition. */
void topic_poll(struct read_topic *t);

/* ---- watch.c ---- */

/* t->wait has an answer. */
void watch_on_long_wait(struct read_topic *t);
#endif
