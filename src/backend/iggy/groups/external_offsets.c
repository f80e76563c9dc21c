#include "backend/iggy/groups/external_offsets.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/iggy/core/abilities.h"
#include "backend/iggy/groups/last_commits.h"
#include "backend/iggy/metadata/replica_watch.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

/* Changes of one loop, and as many reads. At most half of them are patient, so that others find room. */
#define OFFSETS_FLIGHT_MAX 1024
#define BUCKETS            256
#define DECODED_BYTES_MAX  4096

#define EXTERNAL_ID_BYTES_MAX (IGGY_NAME_BYTES_MAX - ((int32_t)sizeof EXTERNAL_GROUP_PREFIX - 1))

struct offset_queue {
    struct link waiting;         /* external_offset */
    struct link flight[BUCKETS]; /* offset_request, by key */
    int32_t flight_count;
};

struct external_offsets {
    struct offset_queue changes, reads;
    struct link creating; /* offset_request.creating_link: they create a group */
};

/* An offset in flight. */
struct offset_request {
    struct link link;
    struct offset_queue *queue;
    struct external_offset *part;
    struct link later; /* external_offset: changes of the same offset */
    bool is_patient;
    struct topic_lookup lookup;
    struct topic_metadata *metadata; /* a counted reference */
    bool refreshed;                  /* the metadata are newer than the call */
    bool group_created;
    struct last_commit change;
    bool compares; /* `request` reads the offset that the part would store */
    struct link creating_link;
    struct link waiting; /* offset_request.waiting_link: they wait for the group that this request creates */
    struct link waiting_link;
    char group_text[IGGY_NAME_BYTES_MAX];
    struct str group;
    union {
        struct iggy_store_consumer_offset_req store;
        struct iggy_delete_consumer_offset_req remove;
        struct iggy_get_consumer_offset_req get;
        struct iggy_create_group_req create;
    } body;
    struct iggy_request request;
};

static void queue_run(struct offset_queue *queue);
static void request_on_metadata(struct op *op);
static void request_on_answer(struct op *op);
static void request_log_unreadable(const struct offset_request *r, enum status st);

struct str external_group_name(struct str group, char out[IGGY_NAME_BYTES_MAX]) {
    const int32_t prefix = (int32_t)sizeof EXTERNAL_GROUP_PREFIX - 1;
    if (group.len < 1 || group.len > EXTERNAL_ID_BYTES_MAX)
        return (struct str){out, 0};
    memcpy(out, EXTERNAL_GROUP_PREFIX, (size_t)prefix);
    memcpy(out + prefix, group.ptr, (size_t)group.len);
    return (struct str){out, prefix + group.len};
}

bool external_offsets_supported(const struct bridge_loop *l, struct str group) {
    return group.len <= EXTERNAL_ID_BYTES_MAX &&
           protocol_has_external_groups(iggy_cluster_version(l->bridge->settings.cluster));
}

/* ---- calls ---- */

static void call_advance(struct external_offsets_call *call) {
    if (!op_join_arrive(&call->join))
        return;
    timer_clear(loop_timers(call->loop->loop), &call->timer);
    op_complete(&call->op, ST_OK);
}

/* D12-20 */
static void call_on_deadline(struct timer *t) {
    struct external_offsets_call *call = container_of(t, struct external_offsets_call, timer);
    op_join_add(&call->join); /* keeps the call alive during the loop */
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct external_offset *part = &call->parts[i];
        if (!link_in_list(&part->link))
            continue;
        list_remove(&part->link);
        part->status = ST_UNAVAILABLE;
        call_advance(call);
    }
    call_advance(call);
}

static uint64_t call_group_hash(const struct external_offsets_call *call) {
    return XXH3_64bits(call->group.ptr, call->group.len > 0 ? (size_t)call->group.len : 0);
}

static void call_begin(struct op *op) {
    struct external_offsets_call *call = container_of(op, struct external_offsets_call, begin);
    struct bridge_loop *l = call->loop;
    struct external_offsets *all = l->external_offsets;
    struct offset_queue *queue = call->reads ? &all->reads : &all->changes;
    uint64_t group_hash = call_group_hash(call);
    enum status st = timer_set(loop_timers(l->loop), &call->timer, call_on_deadline, call->deadline_ms);
    call->began_ms = loop_now_ms(l->loop);
    op_join_init(&call->join);
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct external_offset *part = &call->parts[i];
        part->call = call;
        part->link = (struct link){0};
        part->status = part->status ? part->status : st;
        if (part->status)
            continue;
        uint64_t place = part->topic.len < 0 ? XXH3_64bits(part->id.b, sizeof part->id.b)
                                             : XXH3_64bits(part->topic.ptr, (size_t)part->topic.len);
        place += (uint32_t)part->partition;
        part->key = XXH3_64bits_withSeed(&place, sizeof place, group_hash);
        list_push_tail(&queue->waiting, &part->link);
        op_join_add(&call->join);
    }
    queue_run(queue);
    call_advance(call);
}

/* Only a later write of the same session makes Iggy refuse a delayed one (G-72). The mirror has one loop anyway. */
static struct bridge_loop *call_home(struct bridge_loop *l, const struct external_offsets_call *call) {
    struct bridge *b = l->bridge;
    if (call->reads || b->settings.has_cluster_log)
        return l;
    return &b->per_loop[call_group_hash(call) % (uint64_t)b->settings.loops_count];
}

void external_offsets_start(struct bridge_loop *l, struct external_offsets_call *call, op_fn *done) {
    op_init(&call->op, l->loop, done);
    op_start(&call->op, NULL);
    call->loop = call_home(l, call);
    op_init(&call->begin, call->loop->loop, call_begin);

    if (call->loop == l)
        call_begin(&call->begin);
    else
        loop_post(&call->begin);
}

/* ---- queues ---- */

static void request_look_up(struct offset_request *r, int64_t newer_than_ms) {
    const struct external_offsets_call *call = r->part->call;
    bool lacks_partition = r->metadata && (uint32_t)r->part->partition >= r->metadata->partitions_count;
    metadata_unref(r->metadata);
    r->metadata = NULL;
    r->lookup = (struct topic_lookup){.name = r->part->topic,
                                      .id = r->part->id,
                                      .newer_than_ms = newer_than_ms,
                                      .deadline_ms = call->deadline_ms,
                                      .at_leader = lacks_partition,
                                      .use = {call->user, call->reads ? ACTION_DESCRIBE_TOPIC : ACTION_POLL}};
    topic_look_up(call->loop, &r->lookup, request_on_metadata);
}

/* The request in flight for this offset, or NULL. */
static struct offset_request *queue_find(const struct offset_queue *queue, uint64_t key) {
    const struct link *bucket = &queue->flight[key % BUCKETS];
    for (struct link *l = bucket->next; l != bucket; l = l->next)
        if (container_of(l, struct offset_request, link)->part->key == key)
            return container_of(l, struct offset_request, link);
    return NULL;
}

static void queue_run(struct offset_queue *queue) {
    while (queue->flight_count < OFFSETS_FLIGHT_MAX && !list_empty(&queue->waiting)) {
        struct external_offset *part =
            container_of(list_pop_head(&queue->waiting), struct external_offset, link);
        struct offset_request *earlier = part->call->reads ? NULL : queue_find(queue, part->key);
        if (earlier) {
            list_push_tail(&earlier->later, &part->link);
            continue;
        }

        struct offset_request *r = mem_take_zeroed(1, sizeof *r);
        if (!r) {
            part->status = ST_NO_MEMORY;
            call_advance(part->call);
            continue;
        }

        r->queue = queue;
        r->is_patient = part->call->is_patient && queue->flight_count < OFFSETS_FLIGHT_MAX / 2;
        r->part = part;
        r->group = external_group_name(part->call->group, r->group_text);
        list_init(&r->waiting);
        list_init(&r->later);
        list_push_tail(&queue->flight[part->key % BUCKETS], &r->link);
        queue->flight_count++;

        /* The server gets the name, and our listener does not check the partition's incarnation for a read. */
        request_look_up(r, part->call->reads && part->topic.len < 0 ? part->call->began_ms : 0);
    }
}

/* ---- one offset ---- */

static void request_end(struct offset_request *r, enum status st) {
    struct offset_queue *queue = r->queue;
    struct external_offset *part = r->part;
    if (part->call->reads && (st == ST_NOT_FOUND || st == ST_NO_GROUP)) {
        part->offset = -1;
        st = ST_OK;
    }
    part->status = st;
    if (!st && r->metadata)
        part->id = r->metadata->facts.id;
    if (!st && !part->call->reads && part->offset >= 0)
        last_commits_confirm(part->call->loop->bridge->last_commits, &r->change, part->offset);

    /* Later changes of this offset are older than all in the queue. */
    list_move_all(&r->later, &queue->waiting);
    list_move_all(&queue->waiting, &r->later);
    list_remove(&r->link);
    queue->flight_count--;

    metadata_unref(r->metadata);
    iggy_request_release(&r->request);
    mem_free(r);
    call_advance(part->call);
    queue_run(queue);
}

static void request_send(struct offset_request *r, op_fn *done, uint32_t code, const void *body) {
    iggy_request_release(&r->request);
    r->request =
        (struct iggy_request){.deadline_ms = r->part->call->deadline_ms, .is_patient = r->is_patient};
    if (done == request_on_answer)
        r->request.context = r->metadata->partitions[r->part->partition].context;
    if (done == request_on_answer && r->part->call->reads)
        r->request.replicas = r->metadata->partitions[r->part->partition].replicas;
    bridge_call(r->part->call->loop, &r->request, code, body, done);
}

static void request_start(struct offset_request *r) {
    const struct external_offset *part = r->part;
    const struct iggy_get_consumer_offset_req get = {
        .consumer = {.kind = IGGY_EXTERNAL_GROUP, .id = iggy_by_name(r->group)},
        .stream = iggy_by_name(r->metadata->stream),
        .topic = iggy_by_name(r->metadata->topic),
        .partition = {.present = true, .id = (uint32_t)part->partition}};
    if (r->part->call->reads || r->compares) {
        r->body.get = get;
        request_send(r, request_on_answer, IGGY_CMD_get_consumer_offset, &r->body);
    } else if (part->offset < 0) {
        r->body.remove = (struct iggy_delete_consumer_offset_req){get.consumer, get.stream, get.topic,
                                                                  get.partition, IGGY_ACK_QUORUM};
        request_send(r, request_on_answer, IGGY_CMD_delete_consumer_offset, &r->body);
    } else {
        r->body.store = (struct iggy_store_consumer_offset_req){
            get.consumer, get.stream, get.topic, get.partition, (uint64_t)part->offset, IGGY_ACK_QUORUM};
        request_send(r, request_on_answer, IGGY_CMD_store_consumer_offset, &r->body);
    }
}

/* Only the first attempt of a store may be a repetition: a later one follows a refusal. */
static void request_begin(struct offset_request *r) {
    struct external_offset *part = r->part;
    const struct external_offsets_call *call = part->call;
    const struct bridge *b = call->loop->bridge;

    /* A read that waited here would use up the time of the other groups in its request or listing (D12-44). */
    part->is_offline = call->reads && !b->settings.has_cluster_log &&
                       replica_watch_is_offline(b->replica_watch, r->metadata->name, &r->metadata->facts.id,
                                                part->partition);
    if (part->is_offline) {
        request_log_unreadable(r, ST_UNAVAILABLE);
        request_end(r, ST_UNAVAILABLE);
        return;
    }

    if (!call->reads) {
        const int64_t last = last_commits_begin(call->loop->bridge->last_commits, call->group,
                                                &r->metadata->facts.id, part->partition, &r->change);
        r->compares = !r->refreshed && last >= 0 && last == part->offset;
    }
    request_start(r);
}

/* The metadata may be outdated: reads them again. Returns false if that was done before. */
static bool request_refresh(struct offset_request *r) {
    if (r->refreshed)
        return false;
    r->refreshed = true;
    request_look_up(r, loop_now_ms(r->part->call->loop->loop));
    return true;
}

static void request_on_metadata(struct op *op) {
    struct offset_request *r = container_of(op, struct offset_request, lookup.op);
    int32_t partition = r->part->partition;
    r->metadata = r->lookup.metadata;
    if (op->status == ST_DENIED && request_refresh(r)) /* a recreated topic has other grants */
        return;
    if (op->status)
        request_end(r, op->status);
    else if (partition >= 0 && (uint32_t)partition < r->metadata->partitions_count)
        request_begin(r);
    else if (partition < 0 || !request_refresh(r))
        request_end(r, ST_NOT_FOUND);
}

static enum status request_take_offset(const struct offset_request *r, int64_t *out) {
    struct iggy_get_consumer_offset_res res;
    struct arena a;
    arena_init(&a, NULL, 0, DECODED_BYTES_MAX);
    enum status st = iggy_request_decode(&r->request, &a, &res);
    arena_release(&a);
    if (!st && res.found && res.stored_offset > INT64_MAX)
        st = ST_REFUSED;
    if (!st)
        *out = res.found ? (int64_t)res.stored_offset : -1;
    return st;
}

/* ---- groups that do not exist yet (D12-2) ---- */

static void request_on_created(struct op *op) {
    struct offset_request *r = container_of(op, struct offset_request, request.op);
    enum status st = bridge_status(&r->request, IGGY_CALL_OFFSETS);
    struct link ready;
    list_init(&ready);
    list_move_all(&ready, &r->waiting);
    list_remove(&r->creating_link);
    list_push_tail(&ready, &r->waiting_link);
    for (struct link *l; (l = list_pop_head(&ready));) {
        r = container_of(l, struct offset_request, waiting_link);
        r->group_created = true;
        if (st && st != ST_EXISTS) /* another client may have created the group at the same time */
            request_end(r, st);
        else
            request_start(r);
    }
}

static void request_create_group(struct offset_request *r) {
    struct external_offsets *all = r->part->call->loop->external_offsets;
    for (struct link *l = all->creating.next; l != &all->creating; l = l->next) {
        struct offset_request *other = container_of(l, struct offset_request, creating_link);
        if (str_equal(other->group, r->group) && str_equal(other->metadata->name, r->metadata->name)) {
            list_push_tail(&other->waiting, &r->waiting_link);
            return;
        }
    }
    list_push_tail(&all->creating, &r->creating_link);
    r->body.create = (struct iggy_create_group_req){iggy_by_name(r->metadata->stream),
                                                    iggy_by_name(r->metadata->topic), r->group};
    request_send(r, request_on_created, IGGY_CMD_create_group, &r->body);
}

/* ---- answers ---- */

/* A read that has failed proves nothing, so the store follows, and its result counts. */
static void request_on_compared(struct offset_request *r) {
    int64_t stored = -1;
    const bool is_read = !r->request.op.status && r->request.code == 0 && !request_take_offset(r, &stored);
    r->compares = false;
    if (is_read && stored == r->part->offset)
        request_end(r, ST_OK);
    else
        request_start(r);
}

/* D12-13. With one node, the cluster log would be unavailable too. */
static void request_log_unreadable(const struct offset_request *r, enum status st) {
    const struct external_offsets_call *call = r->part->call;
    const struct iggy_backend_settings *settings = &call->loop->bridge->settings;
    if (!call->is_patient || call->loop->stopping || settings->has_cluster_log ||
        iggy_cluster_nodes_count(settings->cluster) < 2)
        return;

    log_line_limited(
        LOG_WARN, "iggy",
        "a partition is unavailable with its committed offset, so a consumer that has it cannot start",
        LSTR("group", call->group), LSTR("topic", r->metadata->name), LINT("partition", r->part->partition),
        LTEXT("cause", status_text(st)),
        LTEXT("remedy", "IGGY_KAFKA_CLUSTER=on keeps offsets outside their partitions"));
}

static void request_on_answer(struct op *op) {
    struct offset_request *r = container_of(op, struct offset_request, request.op);
    if (r->compares) {
        request_on_compared(r);
        return;
    }

    bool reads = r->part->call->reads, stores = !reads && r->part->offset >= 0;
    uint32_t code = op->status == ST_OK ? r->request.code : 0;
    enum status st = bridge_status(&r->request, IGGY_CALL_OFFSETS);
    /* Iggy gives code 3 to a request number that conflicts. The client's retry gets another number. */
    if (code == IGGY_ERR_INVALID_COMMAND ||
        (st == ST_REFUSED && !protocol_has_external_groups(r->request.version)))
        st = ST_UNAVAILABLE;
    if (reads && code == IGGY_ERR_REQUEST_ALREADY_APPLIED)
        st = ST_REFUSED; /* this answer has no offset */
    if ((st == ST_NOT_FOUND || iggy_error_retry(code) == IGGY_RETRY_NEW_ROUTE) && request_refresh(r))
        return;
    if (st == ST_NOT_FOUND) /* new metadata has the partition, so its primary is late */
        st = ST_UNAVAILABLE;
    if (st == ST_NO_GROUP && stores && !r->group_created) {
        request_create_group(r);
        return;
    }
    if (st == ST_NO_GROUP && !reads)
        st = stores ? ST_UNAVAILABLE : ST_OK; /* D12-3 */
    if (reads && (st == ST_UNAVAILABLE || st == ST_TIMED_OUT))
        request_log_unreadable(r, st);
    request_end(r, reads && !st ? request_take_offset(r, &r->part->offset) : st);
}

/* ---- one for each loop ---- */

static void queue_init(struct offset_queue *queue) {
    list_init(&queue->waiting);
    for (int i = 0; i < BUCKETS; i++)
        list_init(&queue->flight[i]);
}

enum status external_offsets_new(struct external_offsets **out) {
    struct external_offsets *all = mem_take_zeroed(1, sizeof *all);
    if (!all)
        return ST_NO_MEMORY;
    list_init(&all->creating);
    queue_init(&all->changes);
    queue_init(&all->reads);
    *out = all;
    return ST_OK;
}

void external_offsets_free(struct external_offsets *all) {
    mem_free(all);
}
