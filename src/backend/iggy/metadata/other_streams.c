/*
 *   other_streams_check -> the index is recent: report
 *                       -> the name waits -> scan_begin -> get_streams -> get_topics for each stream -> scan_end
 */
#include "backend/iggy/metadata/other_streams.h"

#include <stdlib.h>

#include "backend/iggy/metadata/meta_topic.h"
#include "backend/stream_report.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/sorted.h"
#include "iggy/list_cursor.h"

#define INDEX_KEEP_MS      5000 /* after a scan, no other one begins for this time, */
#define INDEX_KEEP_MORE_MS 100  /* and for this time more for each of its requests */
#define INDEX_BYTES_MAX    ((size_t)16 << 20)
#define SCAN_REQUESTS_MAX  1000
#define WAITING_NAMES_MAX  4096
#define RESPONSE_BYTES_MAX ((size_t)64 << 20) /* decoded */

struct indexed_topic {
    struct str name, stream;
    bool is_mapped;
};

/* Zeroed is empty. */
struct topic_index {
    struct arena *memory; /* owned; has the rows and their texts */
    struct sorted topics; /* struct indexed_topic, in the order of compare_indexed */
};

struct waiting_name {
    struct str name; /* in text */
    bool was_created;
    char text[];
};

/* Used only on the loop that has begun it. */
struct stream_scan {
    struct bridge_loop *loop;
    struct topic_index index;
    struct sorted
        streams; /* struct str in index.memory, unsorted: the streams whose topics are not read yet */
    struct list_cursor cursor;
    struct iggy_list_req streams_body;
    struct iggy_get_topics_req topics_body;
    struct iggy_request request;
    int32_t requests_count;
};

struct other_streams {
    pthread_mutex_t lock; /* of all but scan */
    struct topic_index index;
    int64_t expires_ms; /* of the index; monotonic */
    bool is_scanning;
    struct sorted waiting; /* struct waiting_name, owned; for the end of the scan */
    struct stream_scan scan;
};

/* The default stream has no other topics, and the gateway's own state is no use to clients. */
static bool stream_is_own(const struct bridge *b, struct str stream) {
    char meta[META_STREAM_BYTES];
    meta_stream_name(b, meta);
    return str_equal(stream, b->settings.topic_map->default_stream) || str_equal(stream, str_of(meta));
}

/* Unlike bridge_status, this logs no refusal: no client's request depends on the response. */
static enum status response_decode(const struct iggy_request *r, struct arena *a, void *out) {
    if (r->op.status)
        return r->op.status;
    return r->code ? iggy_status_of(r->code, IGGY_CALL_ADMIN) : iggy_request_decode(r, a, out);
}

/* ---- the start ---- */

static bool stream_is_mapped(const struct topic_map *map, struct str stream) {
    struct str mapped;
    for (size_t at = 0; topic_map_next_stream(map, &at, &mapped);)
        if (str_equal(mapped, stream))
            return true;
    return false;
}

void other_streams_announce(const struct bridge *b, struct blocking *server, int64_t deadline_ms) {
    const struct topic_map *map = b->settings.topic_map;
    struct stream_names mapped = {0}, others = {0};
    struct str stream;
    for (size_t at = 0; topic_map_next_stream(map, &at, &stream);)
        if (!str_equal(stream, map->default_stream))
            stream_names_add(&mapped, stream);

    struct list_cursor cursor = {.len = 0};
    enum status st = ST_OK;
    for (bool more = true; !st && more;) {
        const struct iggy_list_req in = {.page = list_page(&cursor)};
        struct iggy_get_streams_res res = {0};
        struct arena a;
        arena_init(&a, NULL, 0, RESPONSE_BYTES_MAX);
        blocking_call(server, IGGY_CMD_get_streams, &in, deadline_ms);

        st = response_decode(&server->request, &a, &res);
        for (uint32_t i = 0; !st && i < res.streams_count; i++)
            if (!stream_is_own(b, res.streams[i].name) && !stream_is_mapped(map, res.streams[i].name))
                stream_names_add(&others, res.streams[i].name);
        if (!st)
            st = list_advance(&cursor, res.next, &more);
        arena_release(&a);
    }

    stream_report_served("iggy", map->default_stream, &mapped, st ? NULL : &others,
                         st == ST_DENIED ? "the gateway's Iggy user lacks read_streams" : status_text(st));
}

/* ---- the index ---- */

/* For qsort. Of topics with one name, those that Kafka clients cannot reach come first. */
static int compare_indexed(const void *left, const void *right) {
    const struct indexed_topic *a = *(void *const *)left, *b = *(void *const *)right;
    const int order = str_compare(a->name, b->name);
    if (order || a->is_mapped != b->is_mapped)
        return order ? order : a->is_mapped - b->is_mapped;
    return str_compare(a->stream, b->stream);
}

static void index_release(struct topic_index *index) {
    if (index->memory)
        arena_release(index->memory);
    mem_free(index->memory);
    sorted_release(&index->topics);
    *index = (struct topic_index){0};
}

static void index_report(const struct topic_index *index, const struct topic_map *map, struct str name,
                         bool was_created) {
    struct iggy_place own;
    topic_map_find(map, name, &own);

    for (size_t i = sorted_place(&index->topics, compare_str, &name); i < index->topics.count; i++) {
        const struct indexed_topic *t = index->topics.rows[i];
        if (!str_equal(t->name, name))
            return;
        if (str_equal(t->stream, own.stream)) /* it may be the client's topic itself */
            continue;

        struct namesake n = {name, own.stream, t->stream, STR_NULL, was_created, .has_topic_maps = true};
        bool shadowed;
        if (!topic_map_name_of(map, &(struct iggy_place){t->stream, t->name}, &n.alias, &shadowed))
            n.alias = STR_NULL;
        stream_report_namesake("iggy", &n);
        return;
    }
}

/* ---- the scan ---- */

static void scan_on_streams(struct op *op);
static void scan_on_topics(struct op *op);

static void waiting_release(struct sorted *waiting) {
    for (size_t i = 0; i < waiting->count; i++)
        mem_free(waiting->rows[i]);
    sorted_release(waiting);
}

/* After a failure the index has the topics that were read before it. */
static void scan_end(struct stream_scan *s, enum status st) {
    struct other_streams *o = container_of(s, struct other_streams, scan);
    const struct topic_map *map = s->loop->bridge->settings.topic_map;
    if (st)
        log_line(LOG_DEBUG, "iggy", "the topics of other streams were not all read",
                 LTEXT("cause", status_text(st)));

    iggy_request_release(&s->request);
    sorted_release(&s->streams);
    if (s->index.topics.count > 1)
        qsort((void *)s->index.topics.rows, s->index.topics.count, sizeof(void *), compare_indexed);

    pthread_mutex_lock(&o->lock);
    assert(o->is_scanning);
    index_release(&o->index);
    o->index = s->index;
    s->index = (struct topic_index){0};
    o->expires_ms = clock_ms() + INDEX_KEEP_MS + (int64_t)s->requests_count * INDEX_KEEP_MORE_MS;
    o->is_scanning = false;

    for (size_t i = 0; i < o->waiting.count; i++) {
        const struct waiting_name *w = o->waiting.rows[i];
        index_report(&o->index, map, w->name, w->was_created);
    }
    waiting_release(&o->waiting);
    pthread_mutex_unlock(&o->lock);
}

static void scan_request(struct stream_scan *s, uint32_t code, const void *body, op_fn *done) {
    if (s->loop->stopping || s->requests_count == SCAN_REQUESTS_MAX) {
        scan_end(s, s->loop->stopping ? ST_CANCELED : ST_TOO_BIG);
        return;
    }

    s->requests_count++;
    bridge_control_call(s->loop, &s->request, clock_ms() + CALL_MS, code, body, done);
}

static void scan_request_streams(struct stream_scan *s) {
    s->streams_body = (struct iggy_list_req){.page = list_page(&s->cursor)};
    scan_request(s, IGGY_CMD_get_streams, &s->streams_body, scan_on_streams);
}

static struct str scan_stream(const struct stream_scan *s) {
    assert(s->streams.count > 0);
    return *(const struct str *)s->streams.rows[s->streams.count - 1];
}

static void scan_request_topics(struct stream_scan *s) {
    if (s->streams.count == 0) {
        scan_end(s, ST_OK);
        return;
    }

    s->topics_body =
        (struct iggy_get_topics_req){.stream = iggy_by_name(scan_stream(s)), .page = list_page(&s->cursor)};
    scan_request(s, IGGY_CMD_get_topics, &s->topics_body, scan_on_topics);
}

/* Appends a row that begins with a copy of the name. NULL: no memory. */
static void *scan_add_row(struct stream_scan *s, struct sorted *rows, size_t row_bytes, struct str name) {
    const struct str copy = arena_text(s->index.memory, name);
    struct str *row = copy.len < 0 ? NULL : arena_take(s->index.memory, row_bytes);
    if (!row || sorted_reserve(rows, 1))
        return NULL;

    *row = copy;
    sorted_put(rows, rows->count, row);
    return row;
}

static void scan_on_streams(struct op *op) {
    struct stream_scan *s = container_of(op, struct stream_scan, request.op);
    struct iggy_get_streams_res res = {0};
    bool more = false;
    struct arena a;
    arena_init(&a, NULL, 0, RESPONSE_BYTES_MAX);

    enum status st = response_decode(&s->request, &a, &res);
    for (uint32_t i = 0; !st && i < res.streams_count; i++) {
        const struct iggy_stream *stream = &res.streams[i];
        if (stream->topics_count > 0 && stream->name.len > 0 && !stream_is_own(s->loop->bridge, stream->name))
            st = scan_add_row(s, &s->streams, sizeof(struct str), stream->name) ? ST_OK : ST_NO_MEMORY;
    }
    if (!st)
        st = list_advance(&s->cursor, res.next, &more);
    arena_release(&a);

    if (st) {
        scan_end(s, st);
    } else if (more) {
        scan_request_streams(s);
    } else {
        s->cursor.len = 0;
        scan_request_topics(s);
    }
}

static enum status scan_add_topic(struct stream_scan *s, struct str name) {
    struct indexed_topic *t = scan_add_row(s, &s->index.topics, sizeof *t, name);
    if (!t)
        return ST_NO_MEMORY;

    struct str alias;
    bool shadowed;
    t->stream = scan_stream(s);
    t->is_mapped = topic_map_name_of(s->loop->bridge->settings.topic_map,
                                     &(struct iggy_place){t->stream, t->name}, &alias, &shadowed);
    return ST_OK;
}

static void scan_on_topics(struct op *op) {
    struct stream_scan *s = container_of(op, struct stream_scan, request.op);
    struct iggy_get_topics_res res = {0};
    bool more = false;
    struct arena a;
    arena_init(&a, NULL, 0, RESPONSE_BYTES_MAX);

    enum status st = response_decode(&s->request, &a, &res);
    for (uint32_t i = 0; !st && i < res.topics_count; i++)
        if (topic_map_is_kafka_name(res.topics[i].name))
            st = scan_add_topic(s, res.topics[i].name);
    if (!st)
        st = list_advance(&s->cursor, res.next, &more);
    arena_release(&a);

    /* A stream that was deleted, or that the gateway's user may not read, is skipped. */
    if (st && st != ST_NOT_FOUND && st != ST_DENIED) {
        scan_end(s, st);
        return;
    }

    if (!more) {
        sorted_take(&s->streams, s->streams.count - 1, 1);
        s->cursor.len = 0;
    }
    scan_request_topics(s);
}

static void scan_begin(struct stream_scan *s, struct bridge_loop *l) {
    *s = (struct stream_scan){.loop = l, .index.memory = mem_take_zeroed(1, sizeof(struct arena))};
    if (!s->index.memory) {
        scan_end(s, ST_NO_MEMORY);
        return;
    }

    arena_init(s->index.memory, NULL, 0, INDEX_BYTES_MAX);
    scan_request_streams(s);
}

/* ---- callers ---- */

/* A name without room gets no line now. A client that needs the topic asks again. */
static void waiting_add(struct sorted *waiting, struct str name, bool was_created) {
    struct waiting_name *w = sorted_find(waiting, compare_str, &name);
    if (w) {
        w->was_created |= was_created;
        return;
    }

    if (waiting->count == WAITING_NAMES_MAX || sorted_reserve(waiting, 1))
        return;
    w = mem_take_zeroed(1, sizeof *w + (size_t)name.len);
    if (!w)
        return;

    memcpy(w->text, name.ptr, (size_t)name.len);
    w->name = (struct str){w->text, name.len};
    w->was_created = was_created;
    sorted_put(waiting, sorted_place(waiting, compare_str, &name), w);
}

void other_streams_check(struct bridge_loop *l, struct str name, bool was_created) {
    struct other_streams *o = l->bridge->other_streams;
    if (name.len <= 0 || l->stopping || str_equal(name, STR(OFFSETS_TOPIC)))
        return;

    pthread_mutex_lock(&o->lock);
    const bool begins = !o->is_scanning && clock_ms() >= o->expires_ms;
    o->is_scanning |= begins;
    if (o->is_scanning)
        waiting_add(&o->waiting, name, was_created);
    else
        index_report(&o->index, l->bridge->settings.topic_map, name, was_created);
    pthread_mutex_unlock(&o->lock);

    if (begins)
        scan_begin(&o->scan, l);
}

enum status other_streams_new(struct other_streams **out) {
    struct other_streams *o = mem_take_zeroed(1, sizeof *o);
    if (!o)
        return ST_NO_MEMORY;

    pthread_mutex_init(&o->lock, NULL);
    *out = o;
    return ST_OK;
}

void other_streams_free(struct other_streams *o) {
    if (!o)
        return;

    iggy_request_release(&o->scan.request);
    sorted_release(&o->scan.streams);
    index_release(&o->scan.index);
    index_release(&o->index);
    waiting_release(&o->waiting);
    pthread_mutex_destroy(&o->lock);
    mem_free(o);
}
