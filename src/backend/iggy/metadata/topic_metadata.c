/*
 *   topic_look_up -> lookup_continue -> the cached metadata is recent enough: done
 *                                    -> feed_wait: it may still be true (feed.h) -> lookup_continue
 *                                    -> entry_join -> entry_request: get_topic -> entry_on_answer -> [late? ask the leader] -> done
 *                                    -> the id is unknown: topic_names.h or listing_get has the name -> entry_join
 */
#include "backend/iggy/metadata/topic_metadata.h"

#include <stdlib.h>
#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/iggy/metadata/feed.h"
#include "backend/iggy/metadata/listing.h"
#include "backend/iggy/metadata/topic_names.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/batch.h"
#include "net/loop.h"

#define BUCKETS              256
#define DROPPED_MAX          16
#define ANSWER_BYTES_MAX     ((size_t)64 << 20) /* decoded: about 100 bytes for each partition */
#define PARTITIONS_MAX       1000000            /* of an Iggy topic */
#define MESSAGE_BYTES_UNSEEN 1024

/* A topic that has metadata, or is being looked up. */
struct entry {
    struct link link;    /* in cache->names */
    struct link id_link; /* in cache->ids, with metadata */
    struct str name;     /* owned */
    struct topic_metadata *metadata;
    struct link waiters;           /* topic_lookup */
    struct topic_request *request; /* owned; NULL: none is in flight */
};

struct topic_request {
    struct metadata_cache *cache;
    struct entry *entry;
    int64_t sent_ms;
    bool invalidated; /* the answer may be older than a change */
    struct iggy_topic_req body;
    struct iggy_request request;
};

struct metadata_cache {
    struct bridge_loop *loop;
    struct link names[BUCKETS], ids[BUCKETS];
    struct link unknown; /* topic_lookup: no entry has their id */
    struct listing_lookup listing;
    struct topic_metadata *dropped[DROPPED_MAX]; /* references, or NULL; for metadata_topic_name */
    uint64_t dropped_count;
};

static void entry_on_answer(struct op *op);

/* ---- entries ---- */

static struct link *bucket_of(struct link buckets[BUCKETS], const void *key, size_t len) {
    return &buckets[XXH3_64bits(key, len) % BUCKETS];
}

static struct entry *entry_find(struct metadata_cache *cache, struct str name, const struct uuid *id) {
    bool by_name = !id || name.len >= 0;
    struct link *bucket = by_name ? bucket_of(cache->names, name.ptr, (size_t)name.len)
                                  : bucket_of(cache->ids, id->b, sizeof id->b);
    for (struct link *l = bucket->next; l != bucket; l = l->next) {
        struct entry *e =
            by_name ? container_of(l, struct entry, link) : container_of(l, struct entry, id_link);
        if (by_name ? str_equal(e->name, name) : uuid_equal(&e->metadata->facts.id, id))
            return e;
    }
    return NULL;
}

static void entry_set_metadata(struct metadata_cache *cache, struct entry *e,
                               struct topic_metadata *metadata) {
    list_remove(&e->id_link);
    metadata_unref(e->metadata);
    e->metadata = metadata;
    if (metadata)
        list_push_tail(bucket_of(cache->ids, metadata->facts.id.b, sizeof metadata->facts.id.b), &e->id_link);
}

static void entry_free(struct entry *e) {
    list_remove(&e->link);
    list_remove(&e->id_link);
    metadata_unref(e->metadata);
    mem_free((void *)(uintptr_t)e->name.ptr);
    mem_free(e);
}

/* ---- lookups ---- */

/* Permissions are checked also if there is no such topic, so that names cannot be guessed. */
static void lookup_end(struct topic_lookup *lookup, struct topic_metadata *metadata, enum status st) {
    bool by_id = lookup->name.len < 0;
    if (by_id && (st == ST_NOT_FOUND || (metadata && !uuid_equal(&metadata->facts.id, &lookup->id)))) {
        metadata = NULL; /* a topic that was recreated has another id */
        st = ST_UNKNOWN_ID;
        topic_names_remove(lookup->loop->bridge->topic_names, &lookup->id);
    }
    enum status denied = metadata             ? facts_may(lookup->use, &metadata->facts)
                         : st == ST_NOT_FOUND ? name_may(lookup->loop->bridge, lookup->use, lookup->name)
                                              : ST_OK;
    if (denied) {
        st = denied;
    } else if (metadata) {
        metadata_ref(metadata);
        lookup->metadata = metadata;
    }
    waiter_end((struct waiter *)lookup, st);
}

static void entry_end_lookups(struct entry *e, int64_t requested_ms, struct topic_metadata *metadata,
                              enum status st) {
    for (struct waiter *w; (w = waiters_take(&e->waiters, requested_ms));)
        lookup_end((struct topic_lookup *)w, metadata, st);
}

static void request_send(struct topic_request *r, bool at_leader) {
    iggy_request_release(&r->request);
    r->request = (struct iggy_request){.deadline_ms = r->sent_ms + CALL_MS, .at_leader = at_leader};
    bridge_call(r->cache->loop, &r->request, IGGY_CMD_get_topic, &r->body, entry_on_answer);
}

static void entry_request(struct metadata_cache *cache, struct entry *e) {
    struct bridge_loop *l = cache->loop;
    struct topic_request *r = mem_take_zeroed(1, sizeof *r);
    struct iggy_place place;
    bool at_leader = waiters_cover(&e->waiters);
    if (!r) {
        entry_end_lookups(e, 0, NULL, ST_NO_MEMORY);
        return;
    }
    topic_map_find(l->bridge->settings.topic_map, e->name, &place);
    *r = (struct topic_request){.cache = cache,
                                .entry = e,
                                .sent_ms = loop_now_ms(l->loop),
                                .body = {iggy_by_name(place.stream), iggy_by_name(place.topic)}};
    e->request = r;
    request_send(r, at_leader);
}

/* Requests metadata if a lookup waits for it, and frees an entry that has no use. */
static void entry_update(struct metadata_cache *cache, struct entry *e) {
    if (!e->request && !list_empty(&e->waiters))
        entry_request(cache, e);
    if (!e->request && !e->metadata && list_empty(&e->waiters))
        entry_free(e);
}

static void entry_join(struct metadata_cache *cache, struct str name, struct topic_lookup *lookup) {
    struct entry *e = entry_find(cache, name, NULL);
    if (!e) {
        e = mem_take_zeroed(1, sizeof *e);
        char *copy = mem_text(name);
        if (!e || !copy) {
            mem_free(e);
            mem_free(copy);
            lookup_end(lookup, NULL, ST_NO_MEMORY);
            return;
        }
        e->name = (struct str){copy, name.len};
        list_init(&e->waiters);
        list_push_tail(bucket_of(cache->names, name.ptr, (size_t)name.len), &e->link);
    }
    waiter_join(&e->waiters, (struct waiter *)lookup);
    entry_update(cache, e);
}

static void lookup_find_name(struct metadata_cache *cache, struct topic_lookup *lookup);

/* Until when the metadata are known to be true, as far as the lookup needs them. */
static int64_t lookup_true_ms(const struct topic_lookup *lookup, const struct topic_metadata *m) {
    if (!lookup->any_counts)
        return m->requested_ms;

    const int64_t fed_ms = feed_true_ms(lookup->loop, m->requested_ms);
    return MAX(m->listed_ms, fed_ms);
}

static void lookup_continue(struct waiter *w) {
    struct topic_lookup *lookup = (struct topic_lookup *)w;
    struct metadata_cache *cache = w->loop->metadata;
    struct entry *e = entry_find(cache, lookup->name, &lookup->id);
    struct topic_metadata *known = e ? e->metadata : NULL;
    if (known && waiter_accepts(w, lookup_true_ms(lookup, known))) {
        lookup_end(lookup, known, ST_OK);
    } else if (known && lookup->any_counts && !e->request &&
               feed_wait(known->requested_ms, w, lookup_continue)) {
        return;
    } else if (e || lookup->name.len >= 0) {
        entry_join(cache, e ? e->name : lookup->name, lookup);
    } else {
        lookup_find_name(cache, lookup);
    }
}

void topic_look_up(struct bridge_loop *l, struct topic_lookup *lookup, op_fn *done) {
    /* A new data directory uses the incarnations again, so Iggy would not refuse those of older metadata. */
    lookup->newer_than_ms = MAX(lookup->newer_than_ms, iggy_cluster_restored_ms(l->bridge->settings.cluster));
    waiter_start((struct waiter *)lookup, l, done);
    lookup->metadata = NULL;
    lookup_continue((struct waiter *)lookup);
}

/* ---- lookups by an unknown id ---- */

static void cache_list(struct metadata_cache *cache);

/* After a denial clients give up. After an unknown id they look up the name, which needs no list (D2-50). */
static enum status listing_problem(enum status st) {
    if (st != ST_DENIED)
        return st;

    log_line_limited(LOG_WARN, "iggy", "a topic id can't be looked up",
                     LTEXT("cause", "the gateway's user needs read_topics in each stream of the topic map"));
    return ST_UNKNOWN_ID;
}

static void cache_on_listing(struct op *op) {
    struct metadata_cache *cache = container_of(op, struct metadata_cache, listing.op);
    struct listing *list = cache->listing.listing;
    const enum status st = listing_problem(op->status);
    for (int32_t i = 0; !st && i < list->topics_count; i++)
        topic_names_put(cache->loop->bridge->topic_names, &list->topics[i].facts.id, list->topics[i].name);

    struct link unknown;
    list_init(&unknown);
    list_move_all(&unknown, &cache->unknown);
    for (struct link *l; (l = list_pop_head(&unknown));) {
        struct topic_lookup *lookup = container_of(l, struct topic_lookup, link);
        const struct listed_topic *topic = st ? NULL : listing_find_id(list, &lookup->id);
        if (topic)
            entry_join(cache, topic->name, lookup);
        else if (st || lookup->covered)
            lookup_end(lookup, NULL, st ? st : ST_UNKNOWN_ID);
        else
            waiter_join(&cache->unknown, (struct waiter *)lookup);
    }
    listing_unref(list);
    cache_list(cache);
}

static void cache_list(struct metadata_cache *cache) {
    int64_t now_ms = loop_now_ms(cache->loop->loop);
    if (list_empty(&cache->unknown) || cache->listing.op.pending)
        return;
    waiters_cover(&cache->unknown);
    cache->listing = (struct listing_lookup){.newer_than_ms = now_ms, .deadline_ms = now_ms + CALL_MS};
    listing_get(cache->loop, &cache->listing, cache_on_listing);
}

static void lookup_find_name(struct metadata_cache *cache, struct topic_lookup *lookup) {
    char text[IGGY_NAME_BYTES_MAX];
    const struct str name = topic_names_find(cache->loop->bridge->topic_names, &lookup->id, text);
    if (name.len >= 0) {
        entry_join(cache, name, lookup);
        return;
    }

    waiter_join(&cache->unknown, (struct waiter *)lookup);
    cache_list(cache);
}

/* ---- answers of get_topic ---- */

struct iggy_replicas partition_replicas(const struct iggy_partition *p) {
    struct iggy_replicas replicas = {};
    for (int32_t i = 0; i < p->members.len; i++)
        replicas.ids |= iggy_replica_bit(p->members.ptr[i]);

    if (replicas.ids != 0)
        replicas.write_quorum = replicas_write_quorum(p->members.len);
    return replicas;
}

/*
 * A context names the last change of metadata that the answering node knows, and every login is one. A primary
 * that lacks that change refuses the request. The first number that was seen for a partition is enough.
 */
static void metadata_keep_first_ops(struct topic_metadata *m, const struct topic_metadata *known) {
    for (uint32_t i = 0; i < m->partitions_count && i < known->partitions_count; i++) {
        struct iggy_partition_context *context = &m->partitions[i].context;
        const struct iggy_partition_context *first = &known->partitions[i].context;
        if (first->incarnation == context->incarnation && first->metadata_op < context->metadata_op)
            context->metadata_op = first->metadata_op;
    }
}

/* A server changes its counters one after the other. So only two answers that agree show that the sums fit the ends. */
static enum topic_growth metadata_growth(const struct topic_metadata *m, const struct topic_metadata *known) {
    if (m->partitions_count != known->partitions_count)
        return GROWTH_UNKNOWN;

    uint64_t messages_count = 0;
    for (uint32_t i = 0; i < m->partitions_count; i++) {
        const struct partition_metadata *now = &m->partitions[i], *before = &known->partitions[i];
        const int64_t added = metadata_end(now) - metadata_end(before);
        if (added < 0 || now->messages_count - before->messages_count != (uint64_t)added)
            return GROWTH_UNKNOWN;
        messages_count += now->messages_count;
    }

    if (messages_count != m->facts.messages_count)
        return GROWTH_UNKNOWN;
    return facts_have_same_messages(&m->facts, &known->facts) ? GROWTH_NONE : GROWTH_APPENDS;
}

/* NULL: no memory. */
static struct topic_metadata *metadata_new(const struct topic_request *r,
                                           const struct iggy_get_topic_res *res) {
    const struct bridge *b = r->cache->loop->bridge;
    uint32_t count = res->topic.partitions_count;
    size_t head = sizeof(struct topic_metadata) + count * sizeof(struct partition_metadata);
    struct topic_metadata *m = mem_take_zeroed(1, head + (size_t)r->entry->name.len);
    struct iggy_place place;
    if (!m)
        return NULL;
    m->refs = 1;
    m->name = (struct str){(char *)m + head, r->entry->name.len};
    memcpy((char *)m + head, r->entry->name.ptr, (size_t)m->name.len);
    topic_map_find(b->settings.topic_map, m->name, &place);
    m->stream = place.stream;
    m->topic = place.topic;
    m->version = r->request.version;
    m->requested_ms = r->sent_ms;
    m->partitions_count = count;
    topic_facts_of(b, m->version, place.stream, &res->topic, &m->facts);
    const struct topic_metadata *known = r->entry->metadata;
    const bool is_known = known && uuid_equal(&known->facts.id, &m->facts.id);
    if (!is_known)
        topic_names_put(b->topic_names, &m->facts.id, m->name);
    m->first_seen_ms = is_known ? known->first_seen_ms : loop_now_ms(r->cache->loop->loop);
    for (uint32_t i = 0; i < count; i++) {
        const struct iggy_partition *from = &res->partitions[i];
        if (from->id < count)
            m->partitions[from->id] =
                (struct partition_metadata){from->messages_count, from->current_offset, from->size_bytes,
                                            from->context, partition_replicas(from)};
    }

    if (is_known) {
        metadata_keep_first_ops(m, known);
        m->growth = metadata_growth(m, known);
        m->grown_ms = facts_have_same_messages(&m->facts, &known->facts) ? known->grown_ms : m->requested_ms;
        m->lacks_wait = known->lacks_wait;
        m->list_after_ms = known->list_after_ms;
        m->list_pause_ms = known->list_pause_ms;
    }
    return m;
}

static enum status request_read(struct topic_request *r, struct topic_metadata **out) {
    struct iggy_get_topic_res res = {.found = false};
    struct arena memory;
    enum status st = bridge_status(&r->request, IGGY_CALL_ADMIN);
    arena_init(&memory, NULL, 0, ANSWER_BYTES_MAX);
    if (!st)
        st = iggy_request_decode(&r->request, &memory, &res);
    if (!st && !res.found)
        st = ST_NOT_FOUND;
    if (!st && res.topic.partitions_count > PARTITIONS_MAX)
        st = ST_REFUSED;
    if (!st) {
        *out = metadata_new(r, &res);
        st = *out ? ST_OK : ST_NO_MEMORY;
    }
    arena_release(&memory);
    return st;
}

/* Whether the answer may be that of a follower that has not seen the last changes (D4-9). */
static bool request_may_be_late(const struct topic_request *r, enum status st,
                                const struct topic_metadata *m) {
    const struct topic_metadata *known = r->entry->metadata;
    bool is_less =
        st == ST_NOT_FOUND ||
        (m && known &&
         (m->facts.created_us < known->facts.created_us || m->partitions_count < known->partitions_count));
    return is_less && !r->request.at_leader &&
           iggy_cluster_nodes_count(r->cache->loop->bridge->settings.cluster) > 1;
}

static void entry_on_answer(struct op *op) {
    struct topic_request *r = container_of(op, struct topic_request, request.op);
    struct metadata_cache *cache = r->cache;
    struct entry *e = r->entry;
    struct topic_metadata *metadata = NULL;
    enum status st = request_read(r, &metadata);
    if (request_may_be_late(r, st, metadata)) {
        metadata_unref(metadata);
        request_send(r, true);
        return;
    }

    e->request = NULL;
    if (r->invalidated) {
        metadata_unref(metadata);
    } else {
        if (!st || st == ST_NOT_FOUND) /* after other errors the known metadata stays (D2-51) */
            entry_set_metadata(cache, e, metadata);
        entry_end_lookups(e, r->sent_ms, metadata, st);
    }
    iggy_request_release(&r->request);
    mem_free(r);
    entry_update(cache, e);
}

/* ---- metadata ---- */

struct topic_metadata *metadata_cached(struct bridge_loop *l, struct str name, const struct uuid *id) {
    struct entry *e = entry_find(l->metadata, name, id);
    return e ? e->metadata : NULL;
}

int64_t metadata_message_bytes(const struct partition_metadata *p) {
    uint64_t bytes = p->messages_count > 0 ? p->size_bytes / p->messages_count : 0;
    if (bytes == 0)
        return MESSAGE_BYTES_UNSEEN;
    if (bytes < IGGY_MESSAGE_HEADER_BYTES)
        return IGGY_MESSAGE_HEADER_BYTES;
    return bytes > INT32_MAX ? INT32_MAX : (int64_t)bytes;
}

int64_t metadata_end(const struct partition_metadata *p) {
    if (p->messages_count == 0 && p->current_offset == 0)
        return 0;
    return p->current_offset < INT64_MAX ? (int64_t)p->current_offset + 1 : INT64_MAX;
}

bool metadata_has_replayed(struct bridge_loop *l, const struct topic_metadata *m, int32_t partition) {
    assert(partition >= 0 && (uint32_t)partition < m->partitions_count);
    const struct iggy_get_partition_route_req place = {iggy_by_name(m->stream), iggy_by_name(m->topic),
                                                       (uint32_t)partition};
    return iggy_router_replayed_ms(l->router, &place) <= metadata_true_ms(m);
}

void metadata_ref(struct topic_metadata *m) {
    m->refs++;
}

void metadata_unref(struct topic_metadata *m) {
    if (m && --m->refs == 0)
        mem_free(m);
}

struct str metadata_topic_name(struct backend *b, const struct uuid *id, struct arena *a) {
    struct bridge_loop *l = bridge_here(bridge_of(b));
    const struct topic_metadata *m = metadata_cached(l, STR_NULL, id);
    for (int i = 0; !m && i < DROPPED_MAX; i++)
        if (l->metadata->dropped[i] && uuid_equal(&l->metadata->dropped[i]->facts.id, id))
            m = l->metadata->dropped[i];
    return m ? arena_text(a, m->name) : STR_NULL;
}

/* Not from the dropped metadata, whose topic may be deleted. */
bool metadata_topic_number(struct backend *b, struct str name, uint32_t *out) {
    const struct topic_metadata *m = metadata_cached(bridge_here(bridge_of(b)), name, NULL);
    if (m)
        *out = m->facts.topic_id;
    return m != NULL;
}

static void loop_invalidate(struct bridge_loop *l, struct str name, int32_t) {
    struct entry *e = entry_find(l->metadata, name, NULL);
    listings_invalidate(l->listings);
    if (!e)
        return;
    if (e->request)
        e->request->invalidated = true;
    if (e->metadata) {
        struct topic_metadata **oldest = &l->metadata->dropped[l->metadata->dropped_count++ % DROPPED_MAX];
        metadata_ref(e->metadata);
        metadata_unref(*oldest);
        *oldest = e->metadata;
    }
    entry_set_metadata(l->metadata, e, NULL);
    entry_update(l->metadata, e);
}

void metadata_invalidate(struct bridge *b, struct str name) {
    for (int i = 0; i < b->settings.loops_count; i++)
        bridge_run_on(&b->per_loop[i], loop_invalidate, name, 0);
}

/* ---- the cache ---- */

enum status metadata_cache_new(struct bridge_loop *l, struct metadata_cache **out) {
    struct metadata_cache *cache = mem_take_zeroed(1, sizeof *cache);
    if (!cache)
        return ST_NO_MEMORY;
    cache->loop = l;
    list_init(&cache->unknown);
    for (int i = 0; i < BUCKETS; i++) {
        list_init(&cache->names[i]);
        list_init(&cache->ids[i]);
    }
    *out = cache;
    return ST_OK;
}

void metadata_cache_free(struct metadata_cache *cache) {
    for (int i = 0; cache && i < BUCKETS; i++)
        while (!list_empty(&cache->names[i]))
            entry_free(container_of(cache->names[i].next, struct entry, link));
    for (int i = 0; cache && i < DROPPED_MAX; i++)
        metadata_unref(cache->dropped[i]);
    mem_free(cache);
}
