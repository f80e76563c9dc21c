/*
 *   offset_metadata_commit -> store the offsets -> wait for earlier commits of the same partitions
 *     -> [the table may mislead: read] -> [the table differs: append .. -> read] -> done
 *
 * The last read keeps the table as new as each commit that this gateway has acknowledged. So a commit without
 * metadata finds in memory whether it has a row to delete, and needs no request if it has none.
 */
#include "backend/iggy/groups/offset_metadata.h"

#define XXH_INLINE_ALL
#include <sys/param.h>
#include <xxhash.h>

#include "backend/iggy/groups/group_offsets.h"
#include "backend/iggy/groups/offsets_topic.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"

constexpr int64_t METADATA_MS_MIN = 2000; /* also if an offline partition has used up the time of the call */
constexpr int64_t METADATA_READ_MS = 1000;
constexpr int64_t MESSAGE_BYTES = 32 << 10; /* a message ends with the entry that passes this size */
constexpr size_t PLACE_WORDS = 16;
constexpr size_t WORD_BITS = 64;

struct metadata_commit {
    struct link link; /* in bridge_loop.metadata_commits */
    struct link *queue;
    struct bridge_loop *loop;
    struct backend_commit *call;
    struct backend_commit offsets; /* shares the parts of `call` */

    bool has_texts;
    uint64_t places[PLACE_WORDS]; /* a bit for each partition; two partitions may share one */
    bool is_waiting;              /* for an earlier commit */
    struct op turn;

    bool has_tried_read, has_read;
    int64_t deadline_ms;
    int32_t sent, next; /* the parts of the message under way begin at `sent`, and end before `next` */
    struct offsets_topic_read read;
    struct offsets_topic_append append;
};

static struct offset_metadata metadata_of_part(const struct backend_commit_part *part) {
    const bool has_text = part->offset >= 0 && part->metadata.len > 0;
    return (struct offset_metadata){part->id, part->partition, part->leader_epoch, part->offset,
                                    has_text ? part->metadata : STR("")};
}

/* ---- the order of commits (D12-21) ---- */

static bool commits_conflict(const struct metadata_commit *a, const struct metadata_commit *b) {
    if ((!a->has_texts && !b->has_texts) || !str_equal(a->call->group, b->call->group))
        return false;

    for (size_t i = 0; i < PLACE_WORDS; i++)
        if (a->places[i] & b->places[i])
            return true;
    return false;
}

static bool commit_must_wait(const struct metadata_commit *c) {
    for (const struct link *l = c->queue->next; l != &c->link; l = l->next)
        if (commits_conflict(container_of(l, const struct metadata_commit, link), c))
            return true;
    return false;
}

static void commit_end(struct metadata_commit *c) {
    struct link *later = c->link.next;
    list_remove(&c->link);
    for (; later != c->queue; later = later->next) {
        struct metadata_commit *other = container_of(later, struct metadata_commit, link);
        if (other->is_waiting && !commit_must_wait(other)) {
            other->is_waiting = false;
            loop_post(&other->turn);
        }
    }

    op_complete(&c->call->op, ST_OK);
    mem_free(c);
}

/* ---- reads and appends ---- */

static void commit_read(struct metadata_commit *c, op_fn *done) {
    c->read = (struct offsets_topic_read){.deadline_ms = loop_now_ms(c->loop->loop) + METADATA_READ_MS,
                                          .is_for_metadata = true};
    offsets_topic_read(c->loop, &c->read, done);
}

static void commit_on_last_read(struct op *op) {
    struct metadata_commit *c = container_of(op, struct metadata_commit, read.op);
    if (op->status)
        offsets_topic_set_behind(c->loop->bridge);
    commit_end(c);
}

static void refusal_log(const struct metadata_commit *c, enum status st) {
    const bool is_lasting = st == ST_POLICY || st == ST_REFUSED || st == ST_DENIED;
    if (!c->loop->stopping)
        log_line_limited(is_lasting ? LOG_ERROR : LOG_WARN, "iggy",
                         "the metadata of a commit can't be stored", LSTR("group", c->call->group),
                         LTEXT("topic", OFFSETS_TOPIC),
                         LTEXT("cause", st == ST_POLICY ? "the table of offsets is full: delete unused groups"
                                                        : status_text(st)));
}

/* A part without metadata needs an entry only to delete a row. */
static bool part_needs_entry(const struct metadata_commit *c, const struct offsets_table *table,
                             const struct backend_commit_part *part) {
    const struct offset_metadata m = metadata_of_part(part);
    return !part->status && (m.text.len > 0 || offset_metadata_differs(&table->metadata, c->call->group, &m));
}

/* Fails the parts whose entries are not known to be stored. */
static void commit_fail(struct metadata_commit *c, enum status st) {
    const struct offsets_table *table = offsets_topic_lock(c->loop->bridge);
    for (int32_t i = c->sent; i < c->call->parts_count; i++)
        if (part_needs_entry(c, table, &c->call->parts[i]))
            c->call->parts[i].status = st;
    offsets_topic_unlock(c->loop->bridge);

    refusal_log(c, st);
    offsets_topic_set_behind(c->loop->bridge);
    commit_end(c);
}

/* Puts the next entries into the message. ST_NOT_FOUND: none is left. */
static enum status message_fill(struct metadata_commit *c, struct offsets_message *message) {
    const int64_t room = MIN(MESSAGE_BYTES, c->loop->bridge->settings.send_bytes_max / 2);
    enum status st = offsets_message_begin_metadata(message, c->call->group);
    const size_t head_bytes = message->out.bytes;

    const struct offsets_table *table = offsets_topic_lock(c->loop->bridge);
    for (c->sent = c->next; !st && c->next < c->call->parts_count; c->next++) {
        if ((int64_t)(message->out.bytes - head_bytes) >= room)
            break;

        const struct offset_metadata m = metadata_of_part(&c->call->parts[c->next]);
        if (part_needs_entry(c, table, &c->call->parts[c->next]))
            st = offsets_message_put_metadata(message, &m);
    }
    offsets_topic_unlock(c->loop->bridge);

    return !st && message->out.bytes == head_bytes ? ST_NOT_FOUND : st;
}

static void commit_on_appended(struct op *op);

static void commit_append(struct metadata_commit *c) {
    struct offsets_message message;
    const enum status st = message_fill(c, &message);
    c->append = (struct offsets_topic_append){
        .creates = c->has_texts, .is_mirrored = c->call->is_copy, .deadline_ms = c->deadline_ms};

    if (st == ST_NOT_FOUND)
        commit_read(c, commit_on_last_read);
    else if (st)
        commit_fail(c, st);
    else
        offsets_topic_append(c->loop, &c->append, &message, commit_on_appended);
    offsets_message_release(&message);
}

static void commit_on_appended(struct op *op) {
    struct metadata_commit *c = container_of(op, struct metadata_commit, append.op);
    if (op->status)
        commit_fail(c, op->status);
    else
        commit_append(c);
}

/* ---- what a commit needs ---- */

/* The stored parts of a commit, compared with the table. */
struct metadata_change {
    bool has_texts, has_deleted_offsets, differs;
    bool is_over_limit;
};

/* Each part that finds no room in the table gets the status `refusal`. */
static struct metadata_change commit_compare(struct metadata_commit *c, enum status refusal) {
    struct metadata_change change = {};
    const struct offsets_table *table = offsets_topic_lock(c->loop->bridge);
    int64_t free_bytes = offsets_topic_bytes_max(c->loop->bridge) - offsets_table_bytes(table);

    for (int32_t i = 0; i < c->call->parts_count; i++) {
        struct backend_commit_part *part = &c->call->parts[i];
        if (part->status)
            continue;

        const struct offset_metadata m = metadata_of_part(part);
        const int64_t growth = offset_metadata_growth(&table->metadata, c->call->group, &m);
        if (growth > 0 && free_bytes <= 0) {
            change.is_over_limit = true;
            part->status = refusal;
            continue;
        }

        free_bytes -= growth;
        change.has_texts |= m.text.len > 0;
        change.has_deleted_offsets |= part->offset < 0;
        change.differs |= offset_metadata_differs(&table->metadata, c->call->group, &m);
    }

    offsets_topic_unlock(c->loop->bridge);
    return change;
}

static void commit_on_first_read(struct op *op);

/*
 * Another gateway may have changed the table. So only a read shows that a commit is a repetition (D12-40), or
 * that the table is full: clients do not retry ST_POLICY.
 */
static void commit_decide(struct metadata_commit *c) {
    const enum status refusal = c->has_read ? ST_POLICY : c->has_tried_read ? ST_UNAVAILABLE : ST_OK;
    const struct metadata_change change = commit_compare(c, refusal);
    const bool may_repeat = change.has_texts && !change.differs;

    if (!c->has_tried_read && (offsets_topic_is_behind(c->loop->bridge) || may_repeat ||
                               change.is_over_limit || change.has_deleted_offsets)) {
        commit_read(c, commit_on_first_read);
        return;
    }

    if (change.is_over_limit)
        refusal_log(c, refusal);
    if (change.differs || (may_repeat && !c->has_read)) {
        c->deadline_ms = MAX(c->call->deadline_ms, loop_now_ms(c->loop->loop) + METADATA_MS_MIN);
        commit_append(c);
    } else {
        commit_end(c);
    }
}

static void commit_on_first_read(struct op *op) {
    struct metadata_commit *c = container_of(op, struct metadata_commit, read.op);
    c->has_tried_read = true;
    c->has_read = !op->status;
    commit_decide(c);
}

static void commit_on_turn(struct op *op) {
    commit_decide(container_of(op, struct metadata_commit, turn));
}

static void commit_on_offsets(struct op *op) {
    struct metadata_commit *c = container_of(op, struct metadata_commit, offsets.op);
    c->is_waiting = commit_must_wait(c);
    if (!c->is_waiting)
        commit_decide(c);
}

static void commit_add_part(struct metadata_commit *c, const struct backend_commit_part *part) {
    const uint64_t topic = part->topic.len < 0 ? XXH3_64bits(part->id.b, sizeof part->id.b)
                                               : XXH3_64bits(part->topic.ptr, (size_t)part->topic.len);
    const uint64_t bit = (topic + (uint32_t)part->partition) % (PLACE_WORDS * WORD_BITS);

    c->places[bit / WORD_BITS] |= (uint64_t)1 << (bit % WORD_BITS);
    c->has_texts |= metadata_of_part(part).text.len > 0;
}

void offset_metadata_commit(struct bridge_loop *l, struct backend_commit *call, offsets_store_fn *store) {
    assert(loop_current() == l->loop && call->group.len > 0);
    struct metadata_commit *c = mem_take(sizeof *c);
    if (!c) {
        commit_complete(call, ST_NO_MEMORY);
        return;
    }

    const uint64_t hash = XXH3_64bits(call->group.ptr, (size_t)call->group.len);
    *c = (struct metadata_commit){.queue = &l->metadata_commits[hash % COUNT_OF(l->metadata_commits)],
                                  .loop = l,
                                  .call = call,
                                  .offsets = *call};
    for (int32_t i = 0; i < call->parts_count; i++)
        if (!call->parts[i].status)
            commit_add_part(c, &call->parts[i]);
    list_push_tail(c->queue, &c->link);

    op_init(&c->turn, l->loop, commit_on_turn);
    op_init(&c->offsets.op, l->loop, commit_on_offsets);
    op_start(&c->offsets.op, nullptr);
    store(l, &c->offsets);
}

/* ---- readers ---- */

enum status offset_metadata_give(struct bridge *b, const struct backend_committed *call,
                                 const struct uuid *topic, struct backend_committed_part *part) {
    assert(!part->status && part->offset >= 0);
    const struct offset_metadata *m =
        offset_metadata_find(&offsets_topic_lock(b)->metadata, call->group, topic, part->partition);
    if (m && m->offset == part->offset) {
        part->leader_epoch = m->leader_epoch;
        part->metadata = arena_text(call->arena, m->text);
    }
    offsets_topic_unlock(b);

    return part->metadata.len < 0 ? ST_NO_MEMORY : ST_OK;
}
