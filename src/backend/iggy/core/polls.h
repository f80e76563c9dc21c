/* PollMessages requests: a page of messages of one partition. Everything runs on the loop of the request. */
#ifndef BACKEND_IGGY_POLLS_H
#define BACKEND_IGGY_POLLS_H

#include "backend/iggy/core/iggy_impl.h"
#include "iggy/batch.h"
#include "mapping/topic_map.h"

#define POLL_CONSUMER "iggy-gateway-kafka" /* the consumer that polls name; it stores no offsets */

/* The time limit of a deferred poll or a fetch, after its wait. As in Iggy's SDK, and less than CALL_MS. */
#define RESPONSE_WITHIN_MS ((int64_t)10000)

struct message_page {
    struct bytes messages; /* Iggy batches, in the frame of the response */
    uint32_t count;
    uint64_t last_offset;          /* of the partition, not of the page; 0 also if the partition is empty */
    int64_t asked_us;              /* monotonic; the page is not older */
    int32_t skipped_message_bytes; /* the average of the messages that did not fit; 0: all did */
    bool has_had_message;          /* the end is not 0, even if the other fields show no message */
};

/*
 * A poll shows the same for a new partition as for one whose only message has expired. A FetchMessages for
 * offset 0 tells them apart (D3-8). It needs protocol 0.12 and the context of the partition.
 */
enum zero_check {
    ZERO_UNCHECKED,
    ZERO_CHECK_AFTER, /* a page that shows the end 0 */
    ZERO_CHECK_FIRST  /* the partition is probably new, and then needs no poll */
};

/*
 * in  body.strategy, body.count, request.deadline_ms, request.for_offsets, request.seeks_write,
 *     request.writer, request.substitute
 */
struct poll_request {
    struct iggy_request request;
    struct iggy_poll_messages_req body;
    int32_t copy;               /* in: the node to ask, as request.copy */
    enum zero_check zero_check; /* in */

    /*
     * in: from protocol 0.12 on, a fault of Iggy's disk is an error, and not an empty page. The page then ends
     * early if it is much larger than expected_bytes, because Iggy reserves memory by the poll's limit.
     */
    bool reports_faults;
    int64_t expected_bytes;

    /* in: where any copy may answer, ask each node that is up, and return the answer with the highest end. */
    bool wants_end;
    bool has_all_copies; /* out, with wants_end: no node was left out, so no copy has a higher end */

    struct bridge_loop *loop; /* the rest is private */
    op_fn *done;
    enum status status; /* of the last response, as the page */
    struct message_page page;
    int32_t copies_count; /* nodes that can answer the poll */
    bool is_deferred;     /* the last request */
    int32_t surveyed;     /* with wants_end: the node that is being asked; 0: none */
    int32_t best_copy;
    int64_t best_end;
    bool has_polled, has_had_message; /* for zero_check */

    union { /* the body of the last request, unless that is a plain poll */
        struct iggy_poll_messages_deferred_req deferred;
        struct iggy_get_partition_route_req place;
        struct {
            struct iggy_fetch_messages_req fetch;
            struct iggy_fetch_partition target;
        };
    };
};

/* The nodes that answer polls from their own copy of a partition; 1 if only its primary does. */
int32_t poll_copies_count(const struct bridge_loop *l);

/*
 * Sends the request, also if it was used before. The names are borrowed until done.
 * context NULL: of the present partition.
 */
void poll_start_at(struct poll_request *p, struct bridge_loop *l, const struct iggy_place *place,
                   uint32_t partition, const struct iggy_partition_context *context, op_fn *done);

/*
 * The response, as bridge_status. page_out is valid until the request is released. Of a response that is too
 * large, the page has the first messages. ST_TOO_BIG, which is logged: not even one message fits (D2-80).
 */
MUST_USE enum status poll_result(const struct poll_request *p, struct message_page *page_out);

/* Logs that the first message of the truncated response to r does not fit. offset -1: it is not known. */
void poll_report_too_big(const struct iggy_request *r, struct str topic, uint32_t partition, int64_t offset);

/* The size to expect of each message after the page, at least 1. It limits the count of the next poll. */
int64_t page_message_bytes(const struct message_page *page);

/* Iterates over the messages of a page. in: left; all else zero. */
struct page_iter {
    struct bytes left; /* batches */
    struct iggy_batch batch;
    struct iggy_messages_iter messages;
};
/* ST_NOT_FOUND: there are no more. Any other error: the header of a batch is malformed. After a malformed message, the next batch follows. offset_out: of the message. */
MUST_USE enum status page_next(struct page_iter *i, struct iggy_message *out, uint64_t *offset_out);

/* The first message of a page. */
struct page_head {
    int64_t offset;
    uint64_t appended_us; /* by the server's clock */
};
/* False: the page is empty, or begins with a malformed batch. */
MUST_USE bool page_head(const struct message_page *page, struct page_head *out);

/* The offset after the last message of the page; -1: the page is empty. */
int64_t page_next_offset(const struct message_page *page);

/* The end of the partition, as the page shows it. Without a zero_check, an empty page shows 0 also for the end 1. */
int64_t page_end(const struct message_page *page);
#endif
