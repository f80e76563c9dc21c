/*
 * The topic __kafka_offsets: committed offsets of consumer groups, for Iggy servers without external groups (D12-9). A server that got
 * external groups later still has the older offsets in this topic, and those of groups with long ids.
 *
 * Each loop reads the whole topic at the first use, and afterwards only what is new. So several gateways and loops agree. Everything runs on
 * the loop.
 */
#ifndef BACKEND_IGGY_V0_11_OFFSETS_TOPIC_H
#define BACKEND_IGGY_V0_11_OFFSETS_TOPIC_H

#include "backend/iggy/fetch/topic_polls.h"
#include "backend/iggy/groups/offsets_table.h"
#include "backend/iggy/topics/listing.h"

/*
 * Store the offsets of a commit in the topic, and complete the call.
 * deletes_only  only deleted offsets, and only if the topic exists: external groups have the others. Without this, an older offset in the
 *               topic would be valid again
 */
void offsets_topic_commit(struct bridge_loop *l, struct backend_commit *call, bool deletes_only);

/*
 * Update the table with everything that was appended before the call.
 * in   needs_listing
 * in, out  listing     a counted reference to all topics, which tells which entries are still valid; requested if it is NULL and there are
 *                      entries, or needs_listing is set
 * out      op.status   ST_OK; ST_POLICY: the table is larger than OFFSETS_TABLE_BYTES_MAX; ST_UNAVAILABLE, ST_TIMED_OUT, ST_DENIED, ...
 *          exists      the topic exists; otherwise the table is empty
 */
struct offsets_topic_read {
    struct waiter;
    bool needs_listing, exists;
    struct listing *listing;
    struct listing_lookup lookup; /* private */
};
void offsets_topic_read(struct bridge_loop *l, struct offsets_topic_read *read, op_fn *done);

/* op.status of a read that is done, or ST_UNAVAILABLE if a later read has emptied the table since. */
enum status offsets_topic_result(const struct offsets_topic_read *read) MUST_USE;

/* Valid until the caller returns to the loop. */
const struct offsets_table *offsets_topic_table(const struct bridge_loop *l);

/*
 * Append a message. Messages of one loop are stored in the order of the calls.
 * in   message     borrowed until done
 *      create      create the topic if it is missing; otherwise nothing is stored then, and the status is ST_OK
 * out  op.status   ST_OK; ST_UNAVAILABLE: not stored; ST_TIMED_OUT: unknown; ST_TOO_BIG, ST_DENIED, ...
 *      end         with ST_OK: the offset after the message; 0: unknown
 */
struct offsets_topic_append {
    struct op op;
    const struct wbuf *message;
    bool create;
    int64_t deadline_ms;
    uint64_t end;

    struct link link; /* the rest is offsets_topic.c's */
    struct offsets_topic *topic;
    uint64_t end_before;             /* bridge.offsets_end when it was sent */
    struct topic_metadata *metadata; /* a counted reference: the request borrows its names */
    struct iggy_batch_builder batch;
    struct iggy_send_messages_req body;
    struct iggy_request request;
};
void offsets_topic_append(struct bridge_loop *l, struct offsets_topic_append *a, op_fn *done);

enum status offsets_topic_new(struct bridge_loop *l, struct offsets_topic **out) MUST_USE;
void offsets_topic_free(struct offsets_topic *topic); /* takes NULL */
#endif
