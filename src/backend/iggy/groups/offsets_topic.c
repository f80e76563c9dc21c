/*
 *   offsets_topic_read   -> topic_log_read_start -> [listing_get] -> done
 *   offsets_topic_commit -> parts_look_up -> wait for earlier commits -> [new offsets: read]
 *                        -> offsets_topic_append -> done
 *
 * The table lacks the appends since the last read, of this gateway and of others. So a commit with new offsets
 * reads first if the table may be full, or if this gateway has added UNREAD_BYTES_MAX since it last did so.
 * If that read fails, all that this gateway has added since the last successful one counts as used.
 */
#include "backend/iggy/groups/offsets_topic.h"

#define XXH_INLINE_ALL
#include <sys/param.h>
#include <xxhash.h>

#include "backend/iggy/groups/group_offsets.h"
#include "backend/iggy/groups/offsets_kind.h"
#include "backend/iggy/metadata/parts_lookup.h"
#include "base/clock.h"
#include "base/limit.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"

#define COMMIT_METADATA_MS ((int64_t)1000) /* maximum age of the metadata that a commit by id uses */
#define CHANGE_BUCKETS     4096
#define US_PER_MS          1000

/* 256 MiB, less what several gateways may add at the same time. */
#define OFFSETS_TABLE_BYTES_MAX ((int64_t)248 << 20)
#define UNREAD_BYTES_MAX        ((int64_t)512 << 10)
#define FREE_SHARE              32 /* commits that a read has covered may add this share of the free bytes */
#define BEHIND_PAUSE_MS         10000 /* so that an unreadable topic delays few commits */
#define COMMIT_READ_MS          1000  /* the timeout of the read that a commit waits for */

struct offsets_topic {
    struct topic_log_owner owner;
    struct topic_log *log; /* owned */
    _Atomic bool use_logged;
    int64_t bytes_max; /* of the table */

    /* Running totals of the commits' added_bytes. Those that are not atomic need the log's lock. */
    int64_t admitted_bytes;
    _Atomic int64_t appended_bytes; /* of the commits that have ended */
    int64_t tried_bytes;            /* appended_bytes at the start of the last read that has ended */
    int64_t read_bytes;             /* the same for the last successful read */

    /* For offsets_topic_is_behind, with the log's lock. */
    uint64_t doubts_count;      /* the start, and each offsets_topic_set_behind */
    uint64_t read_doubts_count; /* doubts_count at the start of the last successful read */
    int64_t behind_after_ms;

    /* Only on the log's loop. Groups share a bucket, so that deleted groups need no memory. */
    bool foreign_logged;
    int64_t changed_wall_ms[CHANGE_BUCKETS];
};

/* ---- messages ---- */

static int64_t *changed_wall_ms_of(struct offsets_topic *topic, struct str group) {
    return &topic->changed_wall_ms[XXH3_64bits(group.ptr, (size_t)group.len) % CHANGE_BUCKETS];
}

/* Any Iggy client may write to the topic, so messages of other programs are skipped. */
static void topic_on_message(struct topic_log_owner *owner, const struct log_message *m, enum status st,
                             bool) {
    struct offsets_topic *topic = container_of(owner, struct offsets_topic, owner);
    if (st && !topic->foreign_logged)
        log_line(LOG_WARN, "iggy", "a message in the topic of committed offsets is not from this gateway",
                 LTEXT("topic", OFFSETS_TOPIC));
    topic->foreign_logged |= st != ST_OK;
    if (st || m->label.kind == LABEL_MIRRORED || m->label.kind == LABEL_COPY)
        return;

    int64_t *changed_wall_ms = changed_wall_ms_of(topic, offsets_message_group(m->payload));
    if (*changed_wall_ms < m->wall_us / US_PER_MS)
        *changed_wall_ms = m->wall_us / US_PER_MS;
}

int64_t offsets_topic_changed_wall_ms(struct bridge_loop *l, struct str group) {
    struct offsets_topic *topic = l->bridge->offsets_topic;
    const int64_t read_ms = *changed_wall_ms_of(topic, group),
                  unread_ms = topic_log_unread_wall_ms(topic->log);
    return read_ms > unread_ms ? read_ms : unread_ms;
}

/* ---- reads ---- */

struct topic_log *offsets_topic_log(struct bridge *b) {
    return b->offsets_topic->log;
}

const struct offsets_table *offsets_topic_lock(struct bridge *b) {
    return topic_log_lock(b->offsets_topic->log);
}

void offsets_topic_unlock(struct bridge *b) {
    topic_log_unlock(b->offsets_topic->log);
}

const struct listed_topic *offsets_listed_topic(const struct listing *list,
                                                const struct topic_incarnation *topic, uint32_t partition) {
    const struct listed_topic *t = listing_find(list, topic->name);
    const bool is_same =
        t && t->facts.topic_id == topic->topic_id && t->facts.created_us == topic->created_us;
    return is_same && partition < t->facts.partitions_count ? t : NULL;
}

static void read_on_listing(struct op *op) {
    struct offsets_topic_read *read = container_of(op, struct offsets_topic_read, lookup.op);
    read->listing = read->lookup.listing;
    op_complete(&read->op, op->status);
}

static void read_on_round(struct op *op) {
    struct offsets_topic_read *read = container_of(op, struct offsets_topic_read, round.op);
    struct offsets_topic *topic = read->loop->bridge->offsets_topic;
    read->has_offsets = offsets_topic_lock(read->loop->bridge)->groups.count > 0;
    if (!op->status)
        topic->read_doubts_count = MAX(topic->read_doubts_count, read->doubts_count);
    topic->behind_after_ms = op->status ? loop_now_ms(op->loop) + BEHIND_PAUSE_MS : 0;
    offsets_topic_unlock(read->loop->bridge);
    if (op->status || read->listing || read->is_for_metadata || !(read->has_offsets || read->needs_listing)) {
        op_complete(&read->op, op->status);
        return;
    }

    read->lookup = (struct listing_lookup){
        .newer_than_ms = loop_now_ms(op->loop), .deadline_ms = read->deadline_ms, .at_leader = true};
    listing_get(read->loop, &read->lookup, read_on_listing);
}

void offsets_topic_read(struct bridge_loop *l, struct offsets_topic_read *read, op_fn *done) {
    op_init(&read->op, l->loop, done);
    op_start(&read->op, NULL);
    read->loop = l;
    offsets_topic_lock(l->bridge);
    read->doubts_count = l->bridge->offsets_topic->doubts_count;
    offsets_topic_unlock(l->bridge);
    topic_log_read_start(l->bridge->offsets_topic->log, &read->round, read->deadline_ms, read_on_round);
}

void offsets_topic_set_behind(struct bridge *b) {
    offsets_topic_lock(b);
    b->offsets_topic->doubts_count++;
    offsets_topic_unlock(b);
}

bool offsets_topic_is_behind(struct bridge *b) {
    const struct offsets_topic *topic = b->offsets_topic;
    offsets_topic_lock(b);
    const bool is_behind =
        topic->read_doubts_count < topic->doubts_count && clock_ms() >= topic->behind_after_ms;
    offsets_topic_unlock(b);
    return is_behind;
}

/* ---- the limit ---- */

int64_t offsets_topic_bytes_max(const struct bridge *b) {
    return b->offsets_topic->bytes_max;
}

static int64_t table_bytes(struct bridge *b) {
    const int64_t bytes = offsets_table_bytes(offsets_topic_lock(b));
    offsets_topic_unlock(b);
    return bytes;
}

bool offsets_topic_is_filling(struct bridge *b) {
    return table_bytes(b) >= b->offsets_topic->bytes_max / 2;
}

void offsets_topic_write_limits(struct bridge *b, FILE *to) {
    metric_limit(to, "offsets_table", table_bytes(b), b->offsets_topic->bytes_max);
}

/* ---- appends ---- */

static void append_on_stored(struct op *op) {
    struct offsets_topic_append *a = container_of(op, struct offsets_topic_append, append.op);
    mem_free(a->payload);
    op_complete(&a->op, op->status);
}

void offsets_topic_append(struct bridge_loop *l, struct offsets_topic_append *a,
                          const struct offsets_message *message, op_fn *done) {
    op_init(&a->op, l->loop, done);
    op_start(&a->op, NULL);
    a->payload = mem_take(message->out.bytes);
    if (!a->payload) {
        op_complete(&a->op, ST_NO_MEMORY);
        return;
    }

    wbuf_flatten(&message->out, a->payload);
    a->append = (struct topic_log_append){.payload = {a->payload, (int32_t)message->out.bytes},
                                          .label.kind = a->is_mirrored ? LABEL_MIRRORED : LABEL_CHANGE,
                                          .creates = a->creates};
    topic_log_append_start(l->bridge->offsets_topic->log, &a->append, a->deadline_ms, append_on_stored);
}

/* ---- commits ---- */

struct topic_commit {
    struct link link; /* in bridge_loop.topic_commits, until its append begins */
    struct bridge_loop *loop;
    struct backend_commit *call;
    bool deletes_only;
    bool is_ready;           /* neither `lookup` nor `read` is under way */
    bool is_covered;         /* a read has begun after this commit */
    enum status read_status; /* of that read */
    int64_t added_bytes;     /* to the table, at most */
    int64_t read_bytes;      /* appended_bytes at the start of `read` */
    struct parts_lookup lookup;
    struct topic_log_call read;
    struct offsets_topic_append append;
    struct topic_metadata *topics[]; /* for each part: a counted reference, or NULL */
};

/* Whether the part is stored in the topic, as far as it has no error. */
static bool commit_has(const struct topic_commit *c, const struct backend_commit_part *part) {
    return !part->status && (!c->deletes_only || part->offset < 0);
}

static void commit_end(struct topic_commit *c, enum status st) {
    struct backend_commit *call = c->call;
    for (int32_t i = 0; i < call->parts_count; i++) {
        if (st && commit_has(c, &call->parts[i]))
            call->parts[i].status = c->deletes_only ? ST_UNAVAILABLE : st;
        if (!call->parts[i].status && !c->deletes_only)
            call->parts[i].id = c->topics[i]->facts.id;
        metadata_unref(c->topics[i]);
    }
    atomic_fetch_add(&c->loop->bridge->offsets_topic->appended_bytes, c->added_bytes);
    mem_free(c);
    commit_complete(call, ST_OK);
}

static void commit_on_appended(struct op *op) {
    commit_end(container_of(op, struct topic_commit, append.op), op->status);
}

static struct topic_incarnation incarnation_of(const struct topic_metadata *m) {
    return (struct topic_incarnation){m->name, m->facts.topic_id, m->facts.created_us};
}

static void commit_append(struct topic_commit *c) {
    const struct backend_commit *call = c->call;
    struct offsets_message message;
    enum status st = offsets_message_begin(&message, call->group);
    bool has_offsets = false;
    for (int32_t i = 0; !st && i < call->parts_count; i++) {
        const struct backend_commit_part *part = &call->parts[i];
        if (!commit_has(c, part))
            continue;

        const struct topic_incarnation topic = incarnation_of(c->topics[i]);
        st = offsets_message_put(&message, &topic, (uint32_t)part->partition, part->offset);
        has_offsets = true;
    }

    if (has_offsets && !st) {
        offsets_message_end(&message);
        c->append = (struct offsets_topic_append){
            .creates = !c->deletes_only, .is_mirrored = call->is_copy, .deadline_ms = call->deadline_ms};
        offsets_topic_append(c->loop, &c->append, &message, commit_on_appended);
    } else {
        commit_end(c, st);
    }
    offsets_message_release(&message);
}

/* The most bytes that the commit adds to the table. Each part that adds some gets the status `refusal`. */
static int64_t commit_measure(struct topic_commit *c, const struct offsets_table *table,
                              enum status refusal) {
    const struct topic_metadata *counted = NULL;
    int64_t bytes = 0;

    for (int32_t i = 0; i < c->call->parts_count; i++) {
        struct backend_commit_part *part = &c->call->parts[i];
        if (!commit_has(c, part) || part->offset < 0)
            continue;

        const struct topic_incarnation topic = incarnation_of(c->topics[i]);
        if (offsets_table_has_room(table, c->call->group, &topic, (uint32_t)part->partition))
            continue;

        part->status = refusal;
        if (!refusal && c->topics[i] != counted)
            bytes +=
                offsets_table_growth_max(c->call->group, topic.name, c->topics[i]->facts.partitions_count);
        counted = c->topics[i];
    }
    return bytes;
}

/* False: the commit needs a read first. Clients do not retry ST_POLICY, so only a current table gives it. */
static bool commit_admit(struct topic_commit *c, bool has_just_read) {
    struct offsets_topic *topic = c->loop->bridge->offsets_topic;
    const struct offsets_table *table = topic_log_lock(topic->log);
    const int64_t free_bytes = topic->bytes_max - offsets_table_bytes(table);
    const int64_t unread_bytes = topic->admitted_bytes - topic->read_bytes;
    const int64_t untried_bytes = topic->admitted_bytes - topic->tried_bytes;
    assert(untried_bytes >= 0 && untried_bytes <= unread_bytes);

    enum status refusal = ST_OK;
    if (c->read_status && unread_bytes >= free_bytes)
        refusal = ST_UNAVAILABLE;
    else if (c->is_covered && free_bytes <= 0)
        refusal = ST_POLICY;
    c->added_bytes = commit_measure(c, table, refusal);

    /* Far from the limit, one read is enough for all commits that have waited for it. */
    const int64_t unread_max = MAX(UNREAD_BYTES_MAX, c->is_covered ? free_bytes / FREE_SHARE : 0);
    const bool is_admitted = c->added_bytes == 0 || has_just_read || c->read_status ||
                             (unread_bytes < free_bytes && untried_bytes < unread_max);
    if (is_admitted)
        topic->admitted_bytes += c->added_bytes;
    topic_log_unlock(topic->log);
    return is_admitted;
}

static void commit_on_read(struct op *op);

static void commit_read(struct topic_commit *c) {
    struct offsets_topic *topic = c->loop->bridge->offsets_topic;
    struct link *commits = &c->loop->topic_commits;
    for (struct link *l = commits->next; l != commits; l = l->next)
        container_of(l, struct topic_commit, link)->is_covered = true;

    c->is_ready = false;
    c->read_bytes = atomic_load(&topic->appended_bytes);
    topic_log_read_start(topic->log, &c->read,
                         MIN(c->call->deadline_ms, loop_now_ms(c->loop->loop) + COMMIT_READ_MS),
                         commit_on_read);
}

/* Appends the commits that are ready, in their order. has_just_read: the first one has. */
static void commits_advance(struct link *commits, bool has_just_read) {
    for (; !list_empty(commits); has_just_read = false) {
        struct topic_commit *c = container_of(commits->next, struct topic_commit, link);
        if (!c->is_ready)
            return;
        if (!commit_admit(c, has_just_read)) {
            commit_read(c);
            return;
        }

        commit_append(container_of(list_pop_head(commits), struct topic_commit, link));
    }
}

static void commit_on_read(struct op *op) {
    struct topic_commit *c = container_of(op, struct topic_commit, read.op);
    struct link *commits = &c->loop->topic_commits;
    assert(commits->next == &c->link);
    for (struct link *l = commits->next; l != commits; l = l->next) {
        struct topic_commit *waiting = container_of(l, struct topic_commit, link);
        waiting->read_status = waiting->is_covered ? op->status : ST_OK;
    }

    struct offsets_topic *topic = c->loop->bridge->offsets_topic;
    topic_log_lock(topic->log);
    topic->tried_bytes = MAX(topic->tried_bytes, c->read_bytes);
    if (!op->status)
        topic->read_bytes = MAX(topic->read_bytes, c->read_bytes);
    topic_log_unlock(topic->log);

    c->is_ready = true;
    commits_advance(commits, true);
}

static void commit_on_topics(struct op *op) {
    struct topic_commit *c = container_of(op, struct topic_commit, lookup.op);
    c->is_ready = true;
    commits_advance(&c->loop->topic_commits, false);
}

void offsets_topic_commit(struct bridge_loop *l, struct backend_commit *call, bool deletes_only) {
    struct topic_commit *c =
        mem_take_zeroed(1, sizeof *c + (size_t)call->parts_count * sizeof(struct topic_metadata *));
    if (!c) {
        commit_complete(call, ST_NO_MEMORY);
        return;
    }
    if (!deletes_only && !atomic_exchange(&l->bridge->offsets_topic->use_logged, true))
        log_line(LOG_WARN, "iggy", "the Iggy server keeps no offsets of external groups: a topic keeps them",
                 LTEXT("topic", OFFSETS_TOPIC));

    c->loop = l;
    c->call = call;
    c->deletes_only = deletes_only;
    list_push_tail(&l->topic_commits, &c->link);

    /* For a deleted offset, external_offsets.c has already checked the metadata. */
    c->lookup = (struct parts_lookup){.parts = call->parts,
                                      .part_bytes = sizeof *call->parts,
                                      .parts_count = call->parts_count,
                                      .use = {call->user, ACTION_POLL},
                                      .id_age_ms_max = COMMIT_METADATA_MS,
                                      .any_age = deletes_only,
                                      .deadline_ms = call->deadline_ms,
                                      .topics = c->topics};
    parts_look_up(l, &c->lookup, commit_on_topics);
}

/* ---- one for the bridge ---- */

enum status offsets_topic_new(struct bridge_loop *l, struct offsets_topic **out) {
    struct offsets_topic *topic = mem_take_zeroed(1, sizeof *topic);
    if (!topic)
        return ST_NO_MEMORY;

    topic->doubts_count = 1;
    topic->bytes_max = limit_of("offsets_table", OFFSETS_TABLE_BYTES_MAX);
    topic->owner = (struct topic_log_owner){.kind = &offsets_table_kind,
                                            .contents = "committed offsets",
                                            .request_ms = CALL_MS,
                                            .kafka_name = STR(OFFSETS_TOPIC),
                                            .on_message = topic_on_message};
    topic_map_find(l->bridge->settings.topic_map, STR(OFFSETS_TOPIC), &topic->owner.place);
    if (topic_log_new(l, &topic->owner, &topic->log)) {
        mem_free(topic);
        return ST_NO_MEMORY;
    }

    *out = topic;
    return ST_OK;
}

void offsets_topic_stop(struct offsets_topic *topic, const struct bridge_loop *l) {
    topic_log_stop(topic->log, l);
}

void offsets_topic_free(struct offsets_topic *topic) {
    if (topic)
        topic_log_free(topic->log);
    mem_free(topic);
}
