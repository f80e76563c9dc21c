/*
 * One request to Iggy for shared reads of one topic and primary. It belongs to no consumer. All runs on the loop
 * that leads the reads.
 *
 *   page_requests_start -> [locate] -> fetch.c or poll.c -> answers.c -> page_request_finish -> shared_reads_end
 */
#ifndef BACKEND_IGGY_PAGES_PAGE_REQUEST_H
#define BACKEND_IGGY_PAGES_PAGE_REQUEST_H

#include "backend/iggy/core/abilities.h"
#include "backend/iggy/pages/empty_page.h"
#include "backend/iggy/pages/page_cache.h"
#include "backend/iggy/pages/topic_polls.h"

/* A known end that was confirmed this recently can stand for the answer of the primary. */
#define END_FRESH_US ((int64_t)1000000)

/*
 * The messages that a request converts in one iteration of its loop, usually in 0.1 to 0.5 ms. Clients ask for
 * 1 MiB of a partition by default, and the size of a poll is an estimate. A larger page goes to the work pool.
 */
#define SLICE_BYTES_MAX ((int64_t)1536 * 1024)

/* A request for several partitions is abandoned after this time without any answer (D2-29). */
#define ABANDON_MS ((int64_t)800)

/* How long a SHARED_WAIT waits at the server. The default limit of servers is 30 s. */
#define LONG_WAIT_MS ((int64_t)25000)

static inline bool metadata_fetches(const struct topic_metadata *m) {
    return protocol_has_fetch_messages(m->version);
}

/* Iggy may have lost what was read before this time: a node that restarts can lose its last messages. */
static inline int64_t page_doubt_us(struct bridge *b, const struct known_end *known) {
    const int64_t troubled_us = 1000 * iggy_cluster_troubled_ms(b->settings.cluster);
    return troubled_us > known->lowered_us ? troubled_us : known->lowered_us;
}

struct request_terms {
    struct bridge_loop *loop;
    struct topic_metadata *metadata; /* a request takes its own reference */
    uint64_t connection;             /* of the consumer that leads */
    int64_t began_ms;                /* when that consumer began to read */
    int64_t bytes_max;               /* of a FetchMessages */
    int32_t earlier_count;           /* reads that the same round of a Fetch has started */
};

/* Takes over the reads, which are linked by request_link. All or none are of the kind SHARED_WAIT. */
void page_requests_start(const struct request_terms *terms, struct link *reads);

/* page_read_ahead, and its requests, unless memory or the connection are in demand. */
void page_requests_read_ahead(const struct request_terms *terms, const struct page_place *from,
                              const struct page_size *size);

/* ---- for the files of a request ---- */

/* What must be known before an answer can be understood. */
enum read_question { ASK_NOTHING, ASK_END, ASK_START, ASK_LAST, ASK_COUNT, ASK_COUNTED_END };

struct request_part {
    struct page_outcome; /* end: the known one from before the request, until the server shows one */
    struct page_request *request;
    struct shared_read *read;
    int32_t partition;
    int64_t offset;

    bool settled; /* status is final, or the server has answered */
    enum read_question question;
    enum probe_result last; /* of ASK_LAST */
    struct message_page page;
    struct frame *frame; /* owned: of a page that was polled */
    struct poll_request poll;
    struct iggy_get_partition_route_req place;
};

/* What waits.c keeps for a SHARED_WAIT while its FetchMessages is in flight. */
struct request_wait {
    struct link link; /* in loop_waits.checked */
    struct timer review;
    int64_t began_ms;
    struct wait_lookup *lookup; /* for counters; NULL: none is under way */
    bool has_missed;            /* a partition is known to have a message */
};

struct page_request {
    struct request_terms;
    int64_t deadline_ms;
    bool has_messages; /* in other partitions, so an empty one may only have met a limit */
    bool is_full;      /* they have at least half of bytes_max */
    int32_t polls;     /* requests of its parts in flight */

    struct topic_lookup lookup;
    struct iggy_request request;
    struct iggy_fetch_messages_req fetch; /* partitions owned */
    struct request_wait wait;

    /* For page_request_limit_wait. */
    struct timer patience;
    int64_t heard_ms;    /* of the last call */
    bool is_passed_over; /* Iggy has answered a later ping */
    bool is_abandoned;

    struct work work;
    struct op slice; /* continues the conversion */
    int32_t converted_count;

    int32_t parts_count;
    struct request_part parts[];
};

static inline bool page_request_waits(const struct page_request *r) {
    return r->parts[0].read->kind == SHARED_WAIT;
}

/* Ends the part, or all parts that are not settled. */
void request_part_fail(struct request_part *p, enum status st);
void page_request_fail(struct page_request *r, enum status st);

/*
 * One partition must not delay the others. So what is in flight for several partitions is cancelled ABANDON_MS
 * after the last call, if Iggy answers other requests. The parts that fail from then on are is_abandoned.
 */
void page_request_limit_wait(struct page_request *r);

/* May start a prefetch. Converts the pages, ends the shared reads, and frees r. Nothing of r is in flight. */
void page_request_finish(struct page_request *r);

/* Waits until the parts that are not settled can be read; there is one. page_request_fetch follows. */
void page_request_locate(struct page_request *r);

/* fetch.c and poll.c: ask for all parts that are not settled. page_request_judge follows, perhaps at once. */
void page_request_fetch(struct page_request *r);
void page_request_poll(struct page_request *r, bool is_bulk);

/* waits.c: before the FetchMessages of a SHARED_WAIT. False: no memory. */
MUST_USE bool page_wait_begin(struct page_request *r);

/* After its result. Fails the parts whose messages it has withheld. */
void page_wait_end(struct page_request *r);

/* answers.c: the server has answered for a part. Its frame or that of the request holds the messages. */
void request_part_answer(struct request_part *p, const struct message_page *page);

/* The response to a FetchMessages has no section for the part. */
void request_part_omitted(struct request_part *p);

/* Every part is settled. Asks what their answers leave open. page_request_finish follows, perhaps at once. */
void page_request_judge(struct page_request *r);
#endif
