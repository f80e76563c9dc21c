/*
 * The chunks that were read lately, and the reads that are under way. All loops share them, so that Iggy sends
 * a record once for all consumers (D2-44).
 *
 * A chunk answers a consumer only if a recent request has shown that Iggy has it (struct page_needs).
 * Otherwise a probe asks for the one message at the consumer's offset. If Iggy has appended that message in
 * the chunk's time, the partition was not purged or trimmed there, and the probe stands for a read of the
 * chunk and of the later ones.
 *
 *   page_claim -> served from chunks
 *              -> waits for a shared read --------------------+-> claim.op
 *              -> leads a new one -> page_request.h -> shared_reads_end
 *
 * A backlog is kept only if another consumer has asked for the partition within the last second, and within
 * the last 20 MiB that were read from it. Two pages are prefetched, but only one after a response of more
 * than 10 MiB, or of more than 2 MiB with a window above 100 ms (fetch/read.c). If partitions take
 * turns, only the pages of the next two responses are prefetched.
 *
 * An acknowledged write of this gateway stands for a read of its messages (page_written).
 *
 * This file has no I/O and no clock. Any thread, but a claim belongs to one loop. Times are monotonic.
 */
#ifndef BACKEND_IGGY_PAGES_PAGE_CACHE_H
#define BACKEND_IGGY_PAGES_PAGE_CACHE_H

#include "backend/iggy/pages/chunks.h"
#include "base/cache.h"

#define PAGE_CACHE_BYTES_MAX ((int64_t)20 << 20) /* at the limit, the oldest chunks are removed */
#define PAGE_CACHE_US        ((int64_t)5000000)  /* a chunk is removed this long after it was read */
#define PAGE_FRESH_US        (METADATA_FRESH_MS * 1000)
#define LATE_ANSWER_US       ((int64_t)4000000) /* a slow node's answer is kept for the next Fetch (D2-29) */
#define PAGES_AHEAD          2                  /* one travels while the other is converted */
#define CLAIM_CHUNKS_MAX     1024

struct page_cache;

MUST_USE enum status page_cache_new(struct page_cache **out);
void page_cache_free(struct page_cache *cache); /* takes NULL; no shared read is under way */

/*
 * Removes expired chunks and late answers. Returns whether the cache still has any of either.
 * *has_shrunk_out: the cache was more than half full, and now has less than a quarter of that peak.
 * Each peak is reported once.
 */
bool page_cache_expire(struct page_cache *cache, int64_t now_us, bool *has_shrunk_out);

/* A place in a partition. */
struct page_place {
    struct cache_key key; /* differs for each incarnation of a partition, and each leader epoch and codec */
    enum codec codec;     /* of batches */
    int32_t partition;
    int64_t offset;
    int64_t end;           /* as far as it is known */
    int64_t read_after_us; /* Iggy may have lost what was read earlier */
    int64_t now_us;
};

/* How much to ask Iggy for. */
struct page_size {
    int64_t bytes;
    int64_t message_bytes; /* to expect, for a poll */
    bool only_known;       /* a poll asks for no message after the known end */
    bool needs_end; /* an end from before the request will not do, unless the response is full (D2-48) */
    bool is_alone;  /* the request has no other partition */

    /* For page_read_ahead. */
    int32_t pages_count; /* at most PAGES_AHEAD */
    int64_t fresh_us;    /* a consumer that has not taken a page in this time has paused or left */
    bool takes_turns;    /* after this page, the consumer reads other partitions */
};

/* What Iggy has answered for an offset, besides messages. */
struct page_outcome {
    enum status status;
    int64_t end;       /* with ST_OK: the known end */
    int64_t start;     /* the offset of the first message, if that was asked for; -1: it has none */
    bool has_expired;  /* with BELOW_START_READ: no message is left from the offset to the end */
    bool is_left_out;  /* other partitions may have taken its room in the response */
    bool is_ahead;     /* the server has shown an end below the offset, */
    int64_t shown_end; /* which is this one */
    bool is_exact;     /* no copy has a higher end than that */
    bool has_moved;    /* the partition may have another primary */
    bool is_outdated;  /* it was recreated, or has another owner, since the metadata were read */

    /* A request for several partitions was unanswered (D2-29). */
    bool is_abandoned; /* so ask for this one alone */
    bool was_withheld; /* that was a wait, and has already delayed known messages of this partition */
};

/* ---- shared reads ---- */

enum shared_kind {
    SHARED_PAGE,
    SHARED_PROBE,
    SHARED_WAIT /* for the next message, at the server */
};

/* One partition's part in a request to Iggy. The loop that leads it must pass it to shared_reads_end. */
struct shared_read {
    struct page_place place; /* now_us: when it was asked for */
    struct page_size size;
    enum shared_kind kind;
    int64_t count;   /* of the messages to ask for */
    bool is_planned; /* by page_read_ahead, which expects that count also of a FetchMessages */

    /* The leader's. */
    struct link request_link;
    struct page_outcome outcome;
    struct chunk_list chunks;
    int64_t arrived_us; /* with chunks: when their page has arrived, */
    int64_t shown_end;  /* the end that it shows, */
    int64_t doubt_us;   /* and place.read_after_us as it is now */

    /* The cache's, under its lock. */
    struct cached_partition *home;
    struct link link, kept; /* in its partition; among those that have ended */
    struct link claims;
    int64_t left_us, ended_us; /* when a claim has last left it, and when it has ended; 0: not yet */
};

/* Stores the chunks of the reads, which are linked by request_link, and ends their claims. Takes them over. */
void shared_reads_end(struct page_cache *cache, struct link *reads, int64_t now_us);

/* Whether a claim waits for the read, or has left it after this time. */
bool shared_read_is_wanted(struct page_cache *cache, const struct shared_read *read, int64_t after_us);

/*
 * Plans pages from this place on, for a consumer that has not asked yet. Returns the next read to lead, or
 * NULL if they are there or under way, or if too many pages are planned or wait for a consumer.
 */
MUST_USE struct shared_read *page_read_ahead(struct page_cache *cache, const struct page_place *from,
                                             const struct page_size *size);

/* ---- writes ---- */

/*
 * Whether a write at this place is worth its conversion: a consumer waits (is_watched) or has read the records
 * before it, and consumers have taken the partition's earlier writes.
 */
bool page_is_wanted(struct page_cache *cache, const struct page_place *place, bool is_watched);

/*
 * Stores the chunks of a write that was sent at place->now_us and is acknowledged now. It takes its own
 * references. Without memory it stores nothing.
 */
void page_written(struct page_cache *cache, const struct page_place *place, const struct chunk_list *chunks,
                  int64_t now_us);

/* ---- consumers ---- */

/* Which answers of Iggy are recent enough for a consumer (D2-45). */
struct page_needs {
    int64_t answered_after_us;
    int64_t asked_after_us; /* unless it continues */
    bool continues;         /* where its last response has ended, */
    uint64_t appended_us;   /* with a message that Iggy had appended by then */
};

struct page_claim {
    struct op op;            /* posted when the shared read has ended */
    struct page_place place; /* the offset moves past the chunks */
    struct page_size size;
    struct page_needs needs;
    int64_t since_us; /* an answer without records counts only if it was asked for since then */
    uint64_t consumer;
    int64_t room_bytes;  /* for more chunks; the first one is taken in any case */
    int64_t spare_bytes; /* with at most this much room left, it does not wait for more chunks */
    bool comes_back;     /* as in backend_read */
    bool trusts_waits;   /* an unanswered SHARED_WAIT shows that the partition has nothing new */

    struct chunk_list chunks;    /* out; the last one may exceed the room. The owner releases them */
    struct page_outcome outcome; /* out, with the op and with CLAIM_ANSWERED */
    bool is_open;                /* out, with the op: the read was no full answer for it, so claim again */

    /* The cache's, under its lock. */
    struct shared_read *read;
    struct link link;
    bool is_listening;
};

enum claim_result {
    CLAIM_SERVED,   /* with chunks, or with none because there is nothing new */
    CLAIM_ANSWERED, /* with an outcome, and perhaps chunks */
    CLAIM_WAITS     /* do not touch the claim before its op, or page_leave */
};

/* Takes chunks, or waits for them. A new read is added to `led`. */
MUST_USE enum claim_result page_claim(struct page_cache *cache, struct page_claim *claim, struct link *led);

/*
 * Waits for a message at the claim's offset, and takes no chunks. A new SHARED_WAIT is added to `led`, unless
 * that is NULL. False: the claim does not wait.
 */
MUST_USE bool page_listen(struct page_cache *cache, struct page_claim *claim, struct link *led);

/* Ends the wait of a claim. False: too late, so its op follows. */
MUST_USE bool page_leave(struct page_cache *cache, struct page_claim *claim, int64_t now_us);

/*
 * A consumer has got the records from from_offset up to this place. If no other one reads the partition, a
 * backlog is not kept, nor are the writes before from_offset. So the next writes reuse memory that is still in
 * the processor's cache.
 */
void page_passed(struct page_cache *cache, const struct page_place *place, int64_t from_offset);

/* The size of the records that are there from this place on, up to about bytes_max. Moves the place past them. */
int64_t page_count_bytes(struct page_cache *cache, struct page_place *at, int64_t bytes_max);
#endif
