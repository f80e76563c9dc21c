/*
 * One backend_read and its backend_watch, from the first round to the release. Its parts are grouped by topic
 * and primary. Each group asks the server on its own, and may outlive the read. All runs on one loop.
 *
 *   read.c        a round: forms the groups, and waits for them, but not for a slow node
 *   read_topic.c  a group: metadata -> [locate] -> fetch.c or poll_topic.c -> answers.c -> read_topic_done
 *   convert.c     the end of a round: messages to records
 *   watch.c       waits for more messages; the answer of a FetchMessages that has waited serves the next round
 *   long_waits.c  keeps groups from one Fetch of a client to the next
 */
#ifndef BACKEND_IGGY_READS_H
#define BACKEND_IGGY_READS_H

#include "backend/iggy/fetch/topic_polls.h"
#include "wire/compress.h"

/* A known end that was confirmed this recently can stand for the answer of the primary. */
#define END_FRESH_US ((int64_t)1000000)

struct prefetch;
struct reading;
struct read_topic;
struct watch;

/* What must be known before an answer can be understood. */
enum read_question { ASK_NOTHING, ASK_END, ASK_START, ASK_COUNT };

/* What a client asks of one partition. */
struct read_target {
    int32_t index; /* in the parts of the call */
    int32_t partition, bytes_max;
    int32_t primary; /* iggy_router_primary */
    int64_t offset;
    bool ask_anyway;  /* request messages even if the metadata show none: they may be outdated */
    bool woken;       /* a watch ended because the metadata showed messages here */
    bool unconfirmed; /* the read after that found none, so the next watch does not trust them at once */
};

struct read_part {
    struct read_target;
    struct read_topic *topic;
    enum status status;
    bool settled;  /* status is final, or the server has answered */
    bool is_ahead; /* the server has shown an end below the offset */
    bool is_exact; /* no copy has a higher end than that */
    enum read_question question;
    struct message_page page;
    int64_t end;         /* the known end: from before the request, until the server shows one */
    struct frame *frame; /* owned: of a page that was polled or prefetched */
    struct poll_request poll;
    struct iggy_get_partition_route_req place;
    struct prefetch *prefetch; /* owned: a page in flight that this part waits for */
    struct op prefetch_op;
    bool sequential; /* the previous page was read a moment ago */
};

enum topic_state {
    TOPIC_IDLE,    /* the next round asks the server */
    TOPIC_ASKING,  /* a round waits for it */
    TOPIC_LATE,    /* it is still asking, but no round waits for it any more */
    TOPIC_WAITING, /* its request waits at the server, so there are no new messages */
    TOPIC_ANSWERED /* the answer serves one round */
};

/* Partitions of one topic that have one primary. */
struct read_topic {
    struct link link; /* in reading->topics, or in a bucket of long_waits.c, or nowhere: it ends */
    struct bridge_loop *loop;
    struct reading *reading; /* NULL: none; then it has metadata */
    enum topic_state state;
    bool by_id;                      /* the client has named the topic by its id */
    struct topic_metadata *metadata; /* a counted reference, or NULL */
    uint64_t connection;
    int64_t began_ms, deadline_ms;
    int64_t bytes_max; /* its share of the response */
    int32_t tries;     /* in this round */

    bool any_age;      /* metadata of any age will do: the server detects outdated ones */
    bool refreshed;    /* the metadata were read again in this try */
    bool is_canceled;  /* its answer does not count */
    bool is_long;      /* its wait may continue after the watch */
    bool by_metadata;  /* a watch reads its metadata */
    bool has_messages; /* in other partitions, so an empty one may only have met the limit of bytes */
    int32_t polls;     /* requests of its parts in flight, and one more while they are started */

    int64_t message_bytes; /* average size in the last answer; 0: unknown */
    struct topic_lookup lookup;
    struct iggy_request request;
    struct iggy_fetch_messages_req fetch; /* partitions owned */
    struct timer unused;                  /* long_waits.c */
    int32_t parts_count;
    struct read_part parts[];
};

/* The records for one part of the call. */
struct read_result {
    struct read_part *part; /* while a round ends; NULL: the part has no answer in it */
    struct scratch buffer;  /* memory of batch */
    struct bytes batch;
    int64_t skipped_count; /* messages without a Kafka form (H-15) */
};

struct reading {
    struct bridge_loop *loop;
    struct backend_read *call;
    struct link topics;
    int32_t topics_count;
    int32_t leader_epoch; /* of all batches (D4-11) */
    bool in_round;
    int32_t asking;        /* groups that the round waits for, and one more while they are started */
    struct timer patience; /* with slow nodes */
    struct work work;
    struct op slice;      /* continues the conversion */
    int32_t mapped_count; /* parts that the conversion has passed */
    int64_t mapped_bytes; /* of their records */
    struct watch *watch;  /* or NULL */
    struct read_result results[];
};

/* The group after t, or the first one for NULL. NULL: t was the last group. */
static inline struct read_topic *reading_next(const struct reading *r, const struct read_topic *t) {
    struct link *next = t ? t->link.next : r->topics.next;
    return next == &r->topics ? NULL : container_of(next, struct read_topic, link);
}

/* Whether the metadata of its group have the partition. */
static inline bool read_part_exists(const struct read_part *p) {
    const struct topic_metadata *m = p->topic->metadata;
    return m && p->partition >= 0 && (uint32_t)p->partition < m->partitions_count;
}

/* ---- read.c ---- */

/* t has nothing in flight any more, and may be freed here. state: TOPIC_ANSWERED, or TOPIC_IDLE to try again. */
void read_topic_done(struct read_topic *t, enum topic_state state);

/* ---- read_topic.c ---- */

/* A round forms a group again after a primary has moved, until it has had this many tries. */
#define READ_TRIES_MAX 6

/* Asks the server for all parts. read_topic_done follows, perhaps at once. */
void read_topic_begin(struct read_topic *t);
/* Ends the requests of t soon. read_topic_done follows later. */
void read_topic_cancel(struct read_topic *t);
/* Reads the metadata again, and repeats the request. At most once in a try. */
void read_topic_refresh(struct read_topic *t);
/* Starts t->lookup. */
void read_topic_look_up(struct read_topic *t, int64_t newer_than_ms, int64_t deadline_ms, op_fn *done);
/* Takes over a reference. */
void read_topic_set_metadata(struct read_topic *t, struct topic_metadata *metadata);
/* Sets the primaries of all parts. False: they differ. */
bool read_topic_find_primaries(struct read_topic *t);
/* Ends all parts that are not settled. */
void read_topic_fail(struct read_topic *t, enum status st);
void read_part_fail(struct read_part *p, enum status st);
/* Prepares a part for the next request. */
void read_part_reset(struct read_part *p);
void read_topic_drop_answer(struct read_topic *t);
void read_topic_free(struct read_topic *t); /* with nothing in flight */

/* ---- answers.c ---- */

/* The server has answered for a part. The request of the group or the frame of the part holds the messages. */
void read_part_answer(struct read_part *p, const struct message_page *page);
/* The response to a FetchMessages has no section for the part. */
void read_part_omitted(struct read_part *p);
/* Every part is settled. Asks what their answers leave open. read_topic_done follows, perhaps at once. */
void read_topic_judge(struct read_topic *t);

/* ---- convert.c ---- */

/* Completes the call with the groups that are answered. They are idle afterwards. */
void reading_convert(struct reading *r);
/* The size of the messages of all groups that are answered. */
int64_t reading_bytes(const struct reading *r);
/* Releases the records, but not the answers that are kept for the next round. */
void reading_drop_records(struct reading *r);

/* ---- fetch.c: one FetchMessages for all partitions of a group, from 0.12.1 on ---- */

static inline bool metadata_fetches(const struct topic_metadata *v) {
    return v->version >= IGGY_0_12_1;
}
/* Requests all parts that are not settled, or uses a prefetched page. read_topic_done follows. */
void topic_fetch(struct read_topic *t);

struct fetch_terms {
    int64_t wait_ms; /* the server waits this long for min_count messages; 0: it answers at once */
    uint32_t min_count;
    int64_t bytes_max;
};
/* Requests all parts that are not settled. read_topic_done follows later. False: no such part, or no memory. */
bool fetch_start(struct read_topic *t, const struct fetch_terms *terms) MUST_USE;
/* A FetchMessages for one partition that does not wait. It borrows from metadata and partition_out. */
void fetch_one(const struct topic_metadata *metadata, uint32_t partition, int64_t offset, int64_t bytes_max,
               struct iggy_fetch_messages_req *out, struct iggy_fetch_partition *partition_out);

/* ---- poll_topic.c ---- */

/* As topic_fetch, with a PollMessages for each partition. */
void topic_poll(struct read_topic *t);

/* ---- watch.c ---- */

/* read_topic_done during a watch. */
void watch_on_answer(struct watch *w, struct read_topic *t);
#endif
