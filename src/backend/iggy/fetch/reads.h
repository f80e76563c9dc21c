/*
 * One backend_read and its backend_watch, from the first round to the release. It sends no request for messages
 * itself: it takes chunks from the page cache, or waits for a read that all consumers share. All runs on one loop.
 *
 *   read.c        a round: waits for the parts, but not for a slow node
 *   read_topic.c  the metadata for the parts of one topic, through lookups.c
 *   codecs.c      the codec of a topic, from its settings
 *   read_part.c   the claim of one part
 *   positions.c   where the last response has left the consumer, and whether that is still valid
 *   response.c    the end of a round: chunks to records
 *   watch.c       waits for more messages
 *   appended.c    gives the writes of this gateway to the page cache, and wakes the watches
 */
#ifndef BACKEND_IGGY_READS_H
#define BACKEND_IGGY_READS_H

#include "backend/iggy/fetch/lookups.h"
#include "backend/iggy/pages/page_request.h"
#include "backend/iggy/settings/settings_log.h"

struct watch;

/* read_part_move has the table of changes. */
enum part_state {
    PART_IDLE,      /* the next round asks */
    PART_ASKING,    /* a round waits for it */
    PART_LATE,      /* it is still asking, but no round waits for it any more */
    PART_ANSWERED,  /* the answer serves one round */
    PART_LISTENING, /* a watch waits at the server for its next message */
    PART_STATES
};

struct read_part {
    struct page_outcome; /* of the last round; end: the known one, also with an error */
    struct read_topic *topic;
    struct backend_read_part *call; /* NULL after the release */
    enum part_state state;

    struct page_claim claim;
    struct cache_key key;   /* of the claim's place, which may not be touched while it waits */
    bool is_due;            /* it needs a claim, as soon as its topic has metadata */
    bool is_waiting;        /* the op of its claim will run */
    int32_t tries;          /* claims in this round; a repeat sets it back to 1 */
    int32_t repeats;        /* after an empty answer below the end, since its topic has had */
    int64_t repeated_bytes; /* this many bytes of messages */
    struct known_end known; /* at its last claim */
    int64_t least_end;      /* the known end at its first claim: no response may show less */

    /* The next three pass results between a watch and the rounds, so they outlast the watch. */
    bool ask_anyway;  /* request messages even if the known end shows none: it may be outdated */
    bool woken;       /* a watch ended because the known end showed messages here */
    bool unconfirmed; /* the read after that found none, so the next watch does not trust that end at once */

    bool begins_alone; /* in the next round, because a wait has withheld its messages (D2-29) */
    bool has_failed;   /* in the last round */
    bool is_overdue;   /* it was still asking at the deadline of a round */

    /* What the last response to its connection says about this offset, once positions.c has looked. */
    bool has_position;
    bool is_kept; /* the table has this position, or it needs none */
    struct cache_key position_key;
    struct position position;
    struct partition_identity identity;
    bool is_sequential;    /* that response is at most reading.fresh_us old */
    bool was_late;         /* it has left this part without an answer */
    int64_t message_bytes; /* of the messages before; 0: unknown */
    struct page_needs needs;

    struct bytes *records; /* owned; of the chunks of the claim */
};

/* Adjacent parts of one topic. */
struct read_topic {
    struct reading *reading;
    struct read_part *parts; /* in reading->parts */
    int32_t parts_count;
    int32_t asking;                  /* of them, in PART_ASKING */
    struct topic_metadata *metadata; /* a counted reference, or NULL */
    int64_t began_ms;                /* when it was last asked */
    int32_t weight;                  /* in the shares of the response */
    int64_t bytes_max, left_bytes;   /* its share of the response, and what its parts have left of that */

    bool by_id;       /* the client has named the topic by its id */
    bool any_age;     /* metadata of any age will do */
    bool refreshed;   /* the metadata were read again in this round */
    bool is_appended; /* it has got messages since the last round, so it still exists */

    struct fresh_lookup lookup;
    struct settings_read settings; /* at most once; is_looking covers it */
    struct op again;               /* read_topic_ask_soon */
    bool is_looking, is_queued, awaits_settings;
};

struct reading {
    struct bridge_loop *loop;
    struct backend_read *call; /* NULL: released; it is freed when nothing is pending */
    int32_t pending;           /* ops of its topics and parts */
    int64_t arrived_us;
    int64_t fresh_us;    /* the age of an answer that serves a consumer that continues (D2-45) */
    int32_t nodes_count; /* of Iggy, when the last round began */

    bool in_round;
    int64_t round_us;      /* when the last one began */
    int32_t asking;        /* parts that it waits for */
    int32_t led_count;     /* reads that it has started */
    bool is_served;        /* a node has answered in it */
    bool is_delayed;       /* it, or the next one, follows a wait that has withheld messages */
    int32_t pages_ahead;   /* to read for each part of its response */
    struct timer patience; /* with slow nodes, and at the deadline */
    struct watch *watch;   /* or NULL */
    bool has_watched;

    struct read_topic *topics; /* owned */
    int32_t topics_count, parts_count;
    struct read_part parts[];
};

/* Whether the metadata of its topic have the partition. */
static inline bool read_part_exists(const struct read_part *p) {
    const struct topic_metadata *m = p->topic->metadata;
    return m && p->call->partition >= 0 && (uint32_t)p->call->partition < m->partitions_count;
}

/* Of a part that exists. */
static inline struct known_end read_part_end(const struct read_part *p) {
    return ends_get(p->topic->reading->loop->bridge->ends, p->topic->metadata, p->call->partition);
}

/* ---- read.c ---- */

/* Changes the state of a part. The change to PART_ANSWERED is told to the round or the watch. */
void read_part_move(struct read_part *p, enum part_state to);

/* A wait has withheld messages of a part. So this round, or else the next one, waits less for that part (D2-29). */
void reading_note_delay(struct reading *r);

/* The number of its parts that are known to have messages. */
int32_t read_topic_backlogs(const struct read_topic *t);

/* Each op of a topic or part begins with this. False: the reading was released, and may be freed now. */
MUST_USE bool reading_resume(struct reading *r);

/* And it ends with this, which may end the round. */
void reading_rest(struct reading *r);

/* ---- read_topic.c ---- */

/* Gets metadata, and then claims for all parts that are due. */
void read_topic_ask(struct read_topic *t);

/* The same after the ops that are ready, so that several parts share a request. */
void read_topic_ask_soon(struct read_topic *t);

/*
 * Returns true if the metadata of t are newer than that time now. Otherwise t->lookup runs.
 * user  needs the permission to read the topic, if t has no metadata yet. NULL: no permission is checked
 */
bool read_topic_look_up(struct read_topic *t, const struct access_user *user, int64_t newer_than_ms,
                        int64_t deadline_ms, op_fn *done);

/* In `done`: takes the result of the lookup, and returns its status. */
enum status read_topic_take_lookup(struct read_topic *t);

/* The age up to which its counters may answer a part at the end. It must have metadata (D2-50, D2-97). */
int64_t read_topic_counters_ms_max(const struct read_topic *t);

struct request_terms read_topic_terms(const struct read_topic *t);

/* ---- codecs.c ---- */

/* The codec for new chunks of a topic that has metadata (D2-52). */
enum codec read_topic_codec(const struct read_topic *t);

/*
 * Before the claims of a topic that has metadata. True: the settings of topics are read first, and
 * read_topic_ask follows.
 */
MUST_USE bool read_topic_awaits_settings(struct read_topic *t);

/* ---- read_part.c ---- */

/* Answers a part that is due and exists, or lets it wait. A read that this loop must lead is added to `led`. */
void read_part_claim(struct read_part *p, struct link *led);

void read_part_fail(struct read_part *p, enum status st);

/* A part that is asking or late gets another claim, for an answer that is asked for from now on. */
void read_part_ask_again(struct read_part *p);

/*
 * Whether the counters of its topic can replace a FetchMessages that would find nothing, if they are recent
 * (D2-97). known: the end of the part, which must exist.
 */
bool read_part_trusts_counters(const struct read_part *p, const struct known_end *known);

/* Until when the counters of its topic show that end, if the part trusts them; 0: they do not. */
int64_t read_part_counted_us(const struct read_part *p, const struct known_end *known);

/* The expected size of the messages from its offset to this end; 0 if the part does not exist. */
int64_t read_part_backlog_bytes(const struct read_part *p, int64_t end);

/* The key of a page_place. m must have the partition. */
struct cache_key page_key_of(const struct topic_metadata *m, int32_t partition, enum codec codec);

/* Of a part that exists. */
struct page_place read_part_place(const struct read_part *p, int64_t offset, const struct known_end *known);

/* Prefetches pages of a part that exists. Returns their expected size, even if they need no new request. */
int64_t read_part_prefetch(const struct read_part *p, const struct page_place *from, int64_t message_bytes,
                           int32_t pages_count);

/* A round ends with the records of `last` and the chunks before it. NULL: with no records. */
void read_part_served(struct read_part *p, const struct chunk *last);

/* Ends the wait of its claim, unless the op is under way. */
void read_part_leave(struct read_part *p);

/* ---- positions.c ---- */

/* Of a part that exists, before each claim. */
void read_part_find_position(struct read_part *p);

/* Takes the outcome of a part. True: a poll validates its position, and the part is answered after that. */
MUST_USE bool read_part_validate(struct read_part *p);

/* For the next Fetch. last: as in read_part_served. */
void read_part_keep_position(struct read_part *p, const struct chunk *last);

/*
 * Adds the resets (resets.h), and clears the positions whose OFFSET_OUT_OF_RANGE need not be repeated. All parts
 * must have their status.
 */
void reading_end_resets(struct reading *r, int64_t now_us);

/* ---- response.c ---- */

/* Asks again for answered parts that have no records below their ends, although there is room (D2-47). */
void reading_fill(struct reading *r);

/* Completes the call with the parts that are answered. They are idle afterwards. */
void reading_respond(struct reading *r);

/* Releases the records, but not the answers that are kept for the next round. */
void reading_drop_records(struct reading *r);

/* ---- watch.c ---- */

/* A late part is answered during a watch. */
void watch_on_answer(struct watch *w);

/* Whether any loop has a watch by metadata for the partition, or for one with the same hash. Any loop. */
bool watches_exist(const struct bridge *b, struct str topic, int32_t partition);

/* Wakes those watches after an append. is_end_known: it has raised the known end. Any loop. */
void watches_wake(struct bridge *b, struct str topic, int32_t partition, bool is_end_known);
#endif
