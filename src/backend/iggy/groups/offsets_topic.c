/*
 *   offsets_topic_read   -> read_begin: topic_look_up -> [no topic: done] read_poll -> read_on_page -> read_poll .. to the end -> done
 *                                                                                     | too short: read_mark -> read_poll ..
 *   offsets_topic_append -> append_next: topic_look_up -> [no topic: topic_create -> topic_look_up] -> send_messages -> done
 *   offsets_topic_commit -> commit_next: topic_look_up for each topic -> offsets_topic_append -> done
 *
 * Commits and appends are prepared one after the other, to keep their order. The next one begins when the request is sent.
 *
 * With 0.11, a late copy, a failed read and a partition that has lost messages all look like a short log,
 * without an error. Only a write shows the truth. So a read that ends too early appends a mark, a message
 * without offsets, and must then get as far as that (D12-24). The router sends it where the mark was accepted.
 */
#include "backend/iggy/groups/offsets_topic.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/iggy/groups/external_offsets.h"
#include "backend/iggy/groups/group_offsets.h"
#include "backend/iggy/topics/topic_create.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

#define PAGE_BYTES         ((int64_t)1 << 20)
#define PAGE_MESSAGES_MAX  10000
#define SEND_HEAD_BYTES    2048            /* header and target of a send, at most */
#define COMMIT_METADATA_MS ((int64_t)1000) /* maximum age of the metadata that a commit uses */
#define MARK_PAUSE_MS      ((int64_t)1000) /* after a mark that could not be read */
#define MARK_GROUP         STR("-")

/* In bridge.offsets_end: a message was acknowledged without its offset. No read gets this far. */
#define END_UNKNOWN ((uint64_t)1 << 63)

struct offsets_topic {
    struct bridge_loop *loop;
    struct offsets_table table;
    uint32_t topic_id; /* topic_id and created_us of the topic that was read */
    uint64_t created_us;
    uint64_t next;       /* the first offset that was not read */
    uint64_t last_hash;  /* of the message before next */
    bool is_whole;       /* a read has succeeded since the table was emptied */
    bool foreign_logged; /* the log has a warning about messages of other programs */

    struct link reads; /* offsets_topic_read */
    bool reading;
    struct topic_lookup lookup;
    struct topic_metadata *metadata; /* a counted reference, while reading */
    struct poll_request poll;
    uint64_t end_min; /* the read must get this far */
    bool is_checked;  /* the server has shown the message before next again, or there is none */
    bool is_marked;
    int64_t mark_after_ms;
    struct offsets_message mark_message;
    struct offsets_topic_append mark;

    struct link appends;                    /* offsets_topic_append that are not prepared */
    struct offsets_topic_append *preparing; /* or NULL */
    bool created;                           /* the topic was created for it */
    struct topic_lookup append_lookup;
    struct topic_create new_topic;

    struct link commits;             /* topic_commit that are not prepared */
    struct topic_commit *committing; /* or NULL */
};

static void read_on_metadata(struct op *op);
static void read_on_page(struct op *op);
static void append_next(struct offsets_topic *topic);
static void append_look_up(struct offsets_topic *topic);

/* ---- bridge.offsets_end: the offset after the last message that any loop has written or read ---- */

static void end_raise(struct bridge *b, uint64_t end) {
    uint64_t known = atomic_load(&b->offsets_end);
    while (known < end && !atomic_compare_exchange_weak(&b->offsets_end, &known, end))
        continue;
}

/* An append that no other one has overlapped shows the true end, also a lower one. */
static void end_take(struct bridge *b, const struct offsets_topic_append *a) {
    uint64_t known = atomic_load(&b->offsets_end), end;
    do {
        if (a->end > 0 && known == a->end_before)
            end = a->end;
        else if (a->end == 0 || known >= END_UNKNOWN)
            end = (known | END_UNKNOWN) + 1; /* differs from end_before of all appends in flight */
        else
            end = known > a->end ? known : a->end;
    } while (!atomic_compare_exchange_weak(&b->offsets_end, &known, end));

    if (a->end > 0 && a->end <= a->end_before && a->end_before < END_UNKNOWN)
        log_line_limited(LOG_WARN, "iggy", "the Iggy server has lost committed offsets",
                         LTEXT("topic", OFFSETS_TOPIC),
                         LINT("messages", (int64_t)(a->end_before - a->end + 1)));
}

/* ---- reading ---- */

static void read_on_listing(struct op *op) {
    struct offsets_topic_read *read = container_of(op, struct offsets_topic_read, lookup.op);
    read->listing = read->lookup.listing;
    op_complete(&read->op, op->status);
}

static void table_reset(struct offsets_topic *topic) {
    offsets_table_clear(&topic->table);
    topic->next = 0;
    topic->is_whole = false;
    topic->is_checked = true;
}

static void read_begin(struct offsets_topic *topic) {
    int64_t now = loop_now_ms(topic->loop->loop);
    waiters_cover(&topic->reads);
    topic->reading = true;
    topic->is_marked = false;
    topic->is_checked = topic->next == 0;
    topic->lookup =
        (struct topic_lookup){.name = STR(OFFSETS_TOPIC), .newer_than_ms = now, .deadline_ms = now + CALL_MS};
    topic_look_up(topic->loop, &topic->lookup, read_on_metadata);
}

void offsets_topic_read(struct bridge_loop *l, struct offsets_topic_read *read, op_fn *done) {
    struct offsets_topic *topic = l->offsets_topic;
    read->newer_than_ms = loop_now_ms(l->loop);
    waiter_start((struct waiter *)read, l, done);
    waiter_join(&topic->reads, (struct waiter *)read);
    if (!topic->reading && !list_empty(&topic->reads))
        read_begin(topic);
}

enum status offsets_topic_result(const struct offsets_topic_read *read) {
    if (read->op.status)
        return read->op.status;
    return !read->exists || read->loop->offsets_topic->is_whole ? ST_OK : ST_UNAVAILABLE;
}

const struct offsets_table *offsets_topic_table(const struct bridge_loop *l) {
    return &l->offsets_topic->table;
}

static void read_finish(struct offsets_topic *topic, enum status st, bool exists) {
    metadata_unref(topic->metadata);
    topic->metadata = NULL;
    topic->reading = false;
    topic->is_whole |= exists;
    iggy_request_release(&topic->poll.request);
    for (struct waiter *w; (w = waiters_take(&topic->reads, topic->lookup.newer_than_ms));) {
        struct offsets_topic_read *read = (struct offsets_topic_read *)w;
        read->exists = exists;
        if (st || read->listing || !(exists || read->needs_listing)) {
            waiter_end(w, st);
            continue;
        }
        timer_clear(loop_timers(topic->loop->loop), &w->timer); /* the listing has the same deadline */
        read->lookup = (struct listing_lookup){.newer_than_ms = loop_now_ms(topic->loop->loop),
                                               .deadline_ms = read->deadline_ms,
                                               .at_leader = true};
        listing_get(topic->loop, &read->lookup, read_on_listing);
    }
    if (!list_empty(&topic->reads))
        read_begin(topic);
}

static void read_poll(struct offsets_topic *topic) {
    struct bridge_loop *l = topic->loop;
    assert(topic->is_checked || topic->next > 0);
    uint64_t from = topic->is_checked ? topic->next : topic->next - 1;
    topic->poll.body.strategy = (struct iggy_polling){from > 0 ? IGGY_FROM_OFFSET : IGGY_FROM_FIRST, from};
    topic->poll.request.deadline_ms = loop_now_ms(l->loop) + CALL_MS;
    topic->poll.request.for_offsets = true;
    poll_start(&topic->poll, l, topic->metadata, 0, read_on_page);
}

static uint64_t read_end_min(const struct offsets_topic *topic) {
    struct bridge *b = topic->loop->bridge;
    uint64_t known = atomic_load(&b->offsets_end);
    uint64_t counted = (uint64_t)metadata_end(&topic->metadata->partitions[0]);
    bool may_be_copy =
        topic->metadata->version < IGGY_0_12_0 && iggy_cluster_nodes_count(b->settings.cluster) > 1;
    if (known == 0 && may_be_copy)
        return END_UNKNOWN; /* commits from before the start count, too */
    return known > counted ? known : counted;
}

static void read_on_metadata(struct op *op) {
    struct offsets_topic *topic = container_of(op, struct offsets_topic, lookup.op);
    topic->metadata = topic->lookup.metadata;
    if (op->status == ST_NOT_FOUND)
        table_reset(topic);
    if (op->status || topic->metadata->partitions_count == 0) {
        read_finish(topic,
                    op->status == ST_NOT_FOUND ? ST_OK
                    : op->status               ? op->status
                                               : ST_UNAVAILABLE,
                    false);
        return;
    }
    const struct topic_facts *facts = &topic->metadata->facts;
    if (facts->topic_id != topic->topic_id || facts->created_us != topic->created_us)
        table_reset(topic);
    topic->topic_id = facts->topic_id;
    topic->created_us = facts->created_us;
    topic->end_min = read_end_min(topic);
    topic->poll.body.count = poll_count(&topic->metadata->partitions[0], PAGE_BYTES, PAGE_MESSAGES_MAX);
    read_poll(topic);
}

static uint64_t message_hash(const struct iggy_batch *batch, const struct iggy_message *m) {
    return XXH64(m->payload.ptr, (size_t)m->payload.len, batch->origin_timestamp_us + m->timestamp_delta_us);
}

/*
 * Any Iggy client may write to the topic, so messages of other programs are skipped. Offsets may have gaps.
 * ST_AGAIN: the last message in the table is no longer in the topic, and others have taken its place.
 */
static enum status page_apply(struct offsets_topic *topic, struct bytes messages) {
    struct page_iter i = {.left = messages};
    struct iggy_message m;
    uint64_t offset;
    enum status st;
    while (!(st = page_next(&i, &m, &offset))) {
        if (!topic->is_checked && offset + 1 >= topic->next) {
            if (offset >= topic->next || message_hash(&i.batch, &m) != topic->last_hash)
                return ST_AGAIN;
            topic->is_checked = true;
        }
        if (offset < topic->next)
            continue;
        st = offsets_table_apply(&topic->table, m.payload);
        if (st && st != ST_INVALID)
            return st;
        if (st && !topic->foreign_logged)
            log_line(LOG_WARN, "iggy", "a message in the topic of committed offsets is not from this gateway",
                     LTEXT("topic", OFFSETS_TOPIC));
        topic->foreign_logged |= st != ST_OK;
        topic->next = offset + 1;
        topic->last_hash = message_hash(&i.batch, &m);
    }
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static void read_on_marked(struct op *op) {
    struct offsets_topic *topic = container_of(op, struct offsets_topic, mark.op);
    offsets_message_release(&topic->mark_message);
    if (op->status || topic->mark.end == 0) {
        read_finish(topic, op->status ? op->status : ST_UNAVAILABLE, false);
        return;
    }

    if (topic->mark.end <= topic->next)
        table_reset(topic);
    topic->end_min = topic->mark.end;
    read_poll(topic);
}

/* The server shows no more messages, although there must be some. */
static void read_mark(struct offsets_topic *topic) {
    int64_t now_ms = loop_now_ms(topic->loop->loop);
    if (topic->is_marked) {
        topic->mark_after_ms = now_ms + MARK_PAUSE_MS;
        log_line_limited(LOG_WARN, "iggy", "the topic of committed offsets cannot be read to its end",
                         LTEXT("topic", OFFSETS_TOPIC), LINT("offset", (int64_t)topic->next));
    }

    enum status st = now_ms < topic->mark_after_ms ? ST_UNAVAILABLE
                                                   : offsets_message_begin(&topic->mark_message, MARK_GROUP);
    if (st) {
        offsets_message_release(&topic->mark_message);
        read_finish(topic, st, false);
        return;
    }

    topic->is_marked = true;
    topic->mark =
        (struct offsets_topic_append){.message = &topic->mark_message.out, .deadline_ms = now_ms + CALL_MS};
    offsets_topic_append(topic->loop, &topic->mark, read_on_marked);
}

static void read_on_page(struct op *op) {
    struct offsets_topic *topic = container_of(op, struct offsets_topic, poll.request.op);
    struct message_page page = {.count = 0};
    uint64_t before = topic->next;
    bool was_checked = topic->is_checked;
    if (poll_reduce(&topic->poll)) {
        read_poll(topic);
        return;
    }

    enum status st = poll_result(&topic->poll, &page);
    if (st == ST_NOT_FOUND) { /* the topic was deleted a moment ago */
        metadata_invalidate(topic->loop->bridge, STR(OFFSETS_TOPIC));
        st = ST_UNAVAILABLE;
    } else if (!st) {
        st = page_apply(topic, page.messages);
        if (st)
            table_reset(topic); /* it may contain half of a message */
    }
    if (st && st != ST_AGAIN) {
        read_finish(topic, st, false);
        return;
    }

    /* An empty page proves nothing, so an empty topic gets a mark, too. */
    if (!topic->is_marked && topic->end_min <= page.last_offset)
        topic->end_min = page.last_offset + 1;
    if (topic->is_checked && topic->next >= topic->end_min) {
        end_raise(topic->loop->bridge, topic->next);
        read_finish(topic, ST_OK, true);
    } else if (topic->next > before || topic->is_checked != was_checked) {
        read_poll(topic);
    } else {
        read_mark(topic);
    }
}

/* ---- appending ---- */

void offsets_topic_append(struct bridge_loop *l, struct offsets_topic_append *a, op_fn *done) {
    op_init(&a->op, l->loop, done);
    op_start(&a->op, NULL);
    a->topic = l->offsets_topic;
    a->batch = (struct iggy_batch_builder){0};
    a->metadata = NULL;
    a->request = (struct iggy_request){.deadline_ms = a->deadline_ms, .is_patient = true};
    a->end = 0;
    a->link = (struct link){0};
    list_push_tail(&a->topic->appends, &a->link);
    append_next(a->topic);
}

static void append_end(struct offsets_topic_append *a, enum status st) {
    iggy_request_release(&a->request);
    metadata_unref(a->metadata);
    iggy_batch_builder_release(&a->batch);
    op_complete(&a->op, st);
}

/* Prepares the next append, if none is being prepared. */
static void append_next(struct offsets_topic *topic) {
    if (topic->preparing || list_empty(&topic->appends))
        return;
    topic->preparing = container_of(list_pop_head(&topic->appends), struct offsets_topic_append, link);
    topic->created = false;
    append_look_up(topic);
}

static void append_on_created(struct op *op) {
    struct offsets_topic *topic = container_of(op, struct offsets_topic, new_topic.op);
    if (op->status == ST_OK || op->status == ST_EXISTS) {
        append_look_up(topic);
        return;
    }
    append_end(topic->preparing, op->status);
    topic->preparing = NULL;
    append_next(topic);
}

static void append_create_topic(struct offsets_topic *topic) {
    static const struct backend_setting keep[] = {{.key = {"retention.ms", 12}, .value = {"-1", 2}},
                                                  {.key = {"retention.bytes", 15}, .value = {"-1", 2}}};
    topic->created = true;
    topic->new_topic = (struct topic_create){.name = STR(OFFSETS_TOPIC),
                                             .plan = {.partitions_count = 1,
                                                      .settings = keep,
                                                      .settings_count = COUNT_OF(keep),
                                                      .save_at_once = true},
                                             .deadline_ms = topic->preparing->deadline_ms};
    topic_create_start(topic->loop, &topic->new_topic, append_on_created);
}

static enum status append_build(struct offsets_topic_append *a) {
    uint8_t *payload;
    size_t len = a->message->bytes;
    uint64_t now_us = (uint64_t)clock_wall_us();
    if (len + SEND_HEAD_BYTES > (size_t)a->topic->loop->bridge->settings.send_bytes_max)
        return ST_REFUSED;
    enum status st = iggy_batch_builder_init(&a->batch, now_us, len + SEND_HEAD_BYTES);
    if (!st)
        st = iggy_batch_builder_add(&a->batch, NULL, now_us, (int32_t)len, 0, &payload);
    if (st)
        return st;
    wbuf_flatten(a->message, payload);
    iggy_batch_builder_finish(&a->batch, &a->body.batch);
    return ST_OK;
}

static void append_on_sent(struct op *op) {
    struct offsets_topic_append *a = container_of(op, struct offsets_topic_append, request.op);
    enum status st = bridge_status(&a->request, IGGY_CALL_SEND);
    if (!st) {
        a->end = (uint64_t)(iggy_request_base_offset(&a->request) + 1);
        end_take(a->topic->loop->bridge, a);
        bridge_appended(a->topic->loop->bridge, a->metadata, 0, &a->request, (int64_t)(a->end - 1), 1);
    } else if (st == ST_NOT_FOUND || iggy_error_retry(a->request.code) == IGGY_RETRY_NEW_ROUTE) {
        metadata_invalidate(a->topic->loop->bridge, STR(OFFSETS_TOPIC));
        st = ST_UNAVAILABLE;
    }
    append_end(a, st);
}

static void append_send(struct offsets_topic_append *a) {
    struct bridge_loop *l = a->topic->loop;
    enum status st = append_build(a);
    if (st) {
        append_end(a, st);
        return;
    }
    a->body.target = (struct iggy_send_target){.stream = iggy_by_name(a->metadata->stream),
                                               .topic = iggy_by_name(a->metadata->topic),
                                               .partitioning = {.kind = IGGY_PARTITION_ID},
                                               .messages_count = 1};
    a->end_before = atomic_load(&l->bridge->offsets_end);
    a->request.for_offsets = true;
    a->request.context = a->metadata->partitions[0].context;
    bridge_call(l, &a->request, IGGY_CMD_send_messages, &a->body, append_on_sent);
}

static void append_on_metadata(struct op *op) {
    struct offsets_topic *topic = container_of(op, struct offsets_topic, append_lookup.op);
    struct offsets_topic_append *a = topic->preparing;
    bool missing = op->status == ST_NOT_FOUND;
    a->metadata = topic->append_lookup.metadata;
    if (missing && a->create && !topic->created) {
        append_create_topic(topic);
        return;
    }
    if (!op->status && a->metadata->partitions_count > 0)
        append_send(a);
    else if (missing)
        append_end(a, a->create ? ST_UNAVAILABLE : ST_OK);
    else
        append_end(a, op->status ? op->status : ST_UNAVAILABLE);
    topic->preparing = NULL;
    append_next(topic);
}

static void append_look_up(struct offsets_topic *topic) {
    topic->append_lookup =
        (struct topic_lookup){.name = STR(OFFSETS_TOPIC), .deadline_ms = topic->preparing->deadline_ms};
    topic_look_up(topic->loop, &topic->append_lookup, append_on_metadata);
}

/* ---- commits ---- */

struct topic_commit {
    struct offsets_topic *topic;
    struct backend_commit *call;
    bool deletes_only;
    struct link link;
    int32_t at; /* the part that is being prepared */
    int64_t begun_ms;
    struct topic_lookup lookup;
    struct topic_metadata *metadata; /* a counted reference: the topic of the last part */
    struct offsets_message writer;
    struct offsets_topic_append append;
};

static void commit_next(struct offsets_topic *topic);

/* Whether the part is stored in the topic, as far as it has no error. */
static bool commit_has(const struct topic_commit *c, const struct backend_commit_part *part) {
    return !part->status && (!c->deletes_only || part->offset < 0);
}

static void commit_end(struct topic_commit *c, enum status st) {
    struct backend_commit *call = c->call;
    for (int32_t i = 0; st && i < call->parts_count; i++)
        if (commit_has(c, &call->parts[i]))
            call->parts[i].status = c->deletes_only ? ST_UNAVAILABLE : st;
    metadata_unref(c->metadata);
    offsets_message_release(&c->writer);
    mem_free(c);
    commit_complete(call, ST_OK);
}

static void commit_on_appended(struct op *op) {
    commit_end(container_of(op, struct topic_commit, append.op), op->status);
}

static void commit_on_metadata(struct op *op);

/* Adds all parts to the message, and sends it. */
static void commit_prepare(struct topic_commit *c) {
    struct backend_commit *call = c->call;
    struct offsets_topic *topic = c->topic;
    enum status st = ST_OK;
    bool any = false;
    for (; !st && c->at < call->parts_count; c->at++) {
        struct backend_commit_part *part = &call->parts[c->at];
        const struct topic_metadata *metadata = c->metadata;
        if (!commit_has(c, part))
            continue;
        bool same = metadata && (part->topic.len < 0 ? uuid_equal(&metadata->facts.id, &part->id)
                                                     : str_equal(metadata->name, part->topic));
        bool exists = same && part->partition >= 0 && (uint32_t)part->partition < metadata->partitions_count;
        /* a missing partition may be new */
        if (!same || (!exists && metadata->requested_ms <= c->begun_ms)) {
            /* For a deleted offset, external_offsets.c has already checked the metadata. */
            int64_t old_ms = c->deletes_only ? c->begun_ms : COMMIT_METADATA_MS;
            metadata_unref(c->metadata);
            c->metadata = NULL;
            c->lookup = (struct topic_lookup){.name = part->topic,
                                              .id = part->id,
                                              .newer_than_ms = c->begun_ms - (same ? 0 : old_ms),
                                              .deadline_ms = call->deadline_ms,
                                              .use = {call->user, ACTION_POLL}};
            topic_look_up(topic->loop, &c->lookup, commit_on_metadata);
            return;
        }
        part->status = exists ? ST_OK : ST_NOT_FOUND;
        if (!exists)
            continue;
        const struct topic_incarnation incarnation = {metadata->name, metadata->facts.topic_id,
                                                      metadata->facts.created_us};
        st = offsets_message_put(&c->writer, &incarnation, (uint32_t)part->partition, part->offset);
    }
    for (int32_t i = 0; i < call->parts_count; i++)
        any |= commit_has(c, &call->parts[i]);
    topic->committing = NULL;
    if (any && !st) {
        offsets_message_end(&c->writer);
        c->append = (struct offsets_topic_append){
            .message = &c->writer.out, .create = !c->deletes_only, .deadline_ms = call->deadline_ms};
        offsets_topic_append(topic->loop, &c->append, commit_on_appended);
    } else {
        commit_end(c, st);
    }
    commit_next(topic);
}

static void commit_on_metadata(struct op *op) {
    struct topic_commit *c = container_of(op, struct topic_commit, lookup.op);
    c->metadata = c->lookup.metadata;
    if (op->status)
        c->call->parts[c->at++].status = op->status;
    commit_prepare(c);
}

static void commit_next(struct offsets_topic *topic) {
    while (!topic->committing && !list_empty(&topic->commits)) {
        struct topic_commit *c = container_of(list_pop_head(&topic->commits), struct topic_commit, link);
        c->begun_ms = loop_now_ms(topic->loop->loop);
        bool late = c->begun_ms >= c->call->deadline_ms;
        enum status st = late ? ST_UNAVAILABLE : offsets_message_begin(&c->writer, c->call->group);
        if (st) {
            commit_end(c, st);
            continue;
        }
        topic->committing = c;
        commit_prepare(c);
    }
}

void offsets_topic_commit(struct bridge_loop *l, struct backend_commit *call, bool deletes_only) {
    struct topic_commit *c = mem_take_zeroed(1, sizeof *c);
    if (!c) {
        commit_complete(call, ST_NO_MEMORY);
        return;
    }
    if (!deletes_only && !atomic_exchange(&l->bridge->offsets_topic_logged, true))
        log_line(LOG_WARN, "iggy", "the Iggy server keeps no offsets of external groups: a topic keeps them",
                 LTEXT("topic", OFFSETS_TOPIC));
    c->topic = l->offsets_topic;
    c->call = call;
    c->deletes_only = deletes_only;
    list_push_tail(&c->topic->commits, &c->link);
    commit_next(c->topic);
}

/* ---- one for each loop ---- */

enum status offsets_topic_new(struct bridge_loop *l, struct offsets_topic **out) {
    struct offsets_topic *topic = mem_take_zeroed(1, sizeof *topic);
    if (!topic)
        return ST_NO_MEMORY;
    topic->loop = l;
    list_init(&topic->reads);
    list_init(&topic->appends);
    list_init(&topic->commits);
    *out = topic;
    return ST_OK;
}

void offsets_topic_free(struct offsets_topic *topic) {
    if (topic)
        offsets_table_clear(&topic->table);
    mem_free(topic);
}
