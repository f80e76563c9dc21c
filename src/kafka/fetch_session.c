/*
 * Each request makes a new list of partitions from the session's list and its own changes. That takes time in
 * proportion to the partitions, as the read of all of them does.
 */
#include "kafka/fetch_session.h"

#include "base/clock.h"
#include "base/mem.h"
#include "kafka/names.h"
#include "kafka/session.h"

#define EPOCH_NEW    0
#define EPOCH_NONE   (-1)
#define ARENA_FACTOR 8 /* a request may allocate this many times the size of its session's list */

/* What the last response has said about a partition. */
struct partition_news {
    int64_t high_watermark, start_offset;
    bool had_records;
};

/* One allocation, which also has the three arrays and the names. */
struct session_partitions {
    int64_t size_bytes;
    struct fetch_req_topic *topics; /* a topic can appear several times */
    struct partition_news *news;    /* for all partitions of the topics, in order */
    int32_t topics_count, count;
};

/* A partition of the session, of the request, or of its forgotten topics. */
struct candidate {
    const struct fetch_req_topic *topic;
    const struct fetch_req_partition *asked; /* NULL: left out */
    const struct partition_news *news;       /* NULL: none yet */
};

/* In the request's arena. Both arrays have the same order. */
struct candidates {
    struct candidate *rows;
    struct name_key *keys;
    int32_t count;
    bool has_ids;
};

static void partitions_free(struct session_partitions *p, struct kafka *k) {
    if (p)
        atomic_fetch_sub(&k->fetch_sessions_bytes, p->size_bytes);
    mem_free(p);
}

void fetch_session_release(struct fetch_session *s, struct kafka *k) {
    assert(!s->is_busy);
    partitions_free(s->partitions, k);
    *s = (struct fetch_session){0};
}

static void close_session(struct fetch_session *s, struct kafka *k) {
    s->id = 0;
    if (!s->is_busy)
        fetch_session_release(s, k);
}

/* ---- the new list ---- */

static void add_candidate(struct candidates *c, struct str name, const struct uuid *id, int32_t partition,
                          struct candidate row) {
    c->keys[c->count] = (struct name_key){c->has_ids ? name_of_id(id) : name, partition};
    c->rows[c->count++] = row;
}

/* Add the partitions of the session that have just had records, or the others. */
static void add_known(struct candidates *c, const struct session_partitions *known, bool had_records) {
    const struct partition_news *news = known->news;
    for (const struct fetch_req_topic *t = known->topics; t < known->topics + known->topics_count; t++)
        for (int32_t i = 0; i < t->partitions_count; i++, news++)
            if (news->had_records == had_records)
                add_candidate(c, t->topic, &t->topic_id, t->partitions[i].partition,
                              (struct candidate){t, &t->partitions[i], news});
}

static void add_changes(struct candidates *c, const struct fetch_req *in, bool with_forgotten) {
    for (int32_t n = 0; n < in->topics_count; n++) {
        const struct fetch_req_topic *t = &in->topics[n];
        for (int32_t i = 0; i < t->partitions_count; i++)
            add_candidate(c, t->topic, &t->topic_id, t->partitions[i].partition,
                          (struct candidate){t, &t->partitions[i], NULL});
    }

    for (int32_t n = 0; with_forgotten && n < in->forgotten_topics_data_count; n++) {
        const struct fetch_req_forgotten_topic *t = &in->forgotten_topics_data[n];
        for (int32_t i = 0; i < t->partitions.count; i++)
            add_candidate(c, t->topic, &t->topic_id, t->partitions.items[i], (struct candidate){0});
    }
}

/*
 * A partition keeps its first place, and gets its last entry. Only the changes, which begin at `first`, are
 * sorted: a request usually has few. False: the request has been closed.
 */
static bool apply_changes(struct request *r, struct candidates *c, int32_t first) {
    const int32_t changes_count = c->count - first;
    const struct name_key **changes = names_sort(r, c->keys + first, changes_count);
    bool *is_applied = request_array(r, bool, changes_count);
    if (!is_applied)
        return false;

    for (int32_t i = 0; changes_count > 0 && i < c->count; i++) {
        const struct name_key *key = names_find_last(changes, changes_count, &c->keys[i]);
        if (!key)
            continue;

        const ptrdiff_t last = key - c->keys;
        assert(last >= i && last >= first);
        c->rows[i].asked = is_applied[last - first] ? NULL : c->rows[last].asked;
        is_applied[last - first] = true;
    }
    return true;
}

/*
 * Partitions that have just had records go to the end, so that they cannot fill every response. known may be
 * NULL. False: the request has been closed.
 */
static bool merge(struct request *r, const struct session_partitions *known, struct candidates *out) {
    const struct fetch_req *in = fetch_in(r);
    int32_t count = known ? known->count : 0;
    for (int32_t t = 0; t < in->topics_count; t++)
        count += in->topics[t].partitions_count;
    for (int32_t t = 0; t < in->forgotten_topics_data_count; t++)
        count += in->forgotten_topics_data[t].partitions.count;

    *out = (struct candidates){.has_ids = r->version >= FETCH_BY_ID_FROM};
    out->rows = request_array(r, struct candidate, count);
    out->keys = request_array(r, struct name_key, count);
    if (!out->keys)
        return false;

    if (known) {
        add_known(out, known, false);
        add_known(out, known, true);
    }
    const int32_t known_count = out->count;
    add_changes(out, in, known != NULL);
    return apply_changes(r, out, known_count);
}

static bool is_same_topic(const struct fetch_req_topic *a, const struct fetch_req_topic *b) {
    return a == b || (a && str_equal(a->topic, b->topic) && uuid_equal(&a->topic_id, &b->topic_id));
}

/* The counts and the size of a list of the candidates. */
static struct session_partitions measure(const struct candidates *c) {
    struct session_partitions p = {.size_bytes = sizeof p};
    const struct fetch_req_topic *last = NULL;

    for (const struct candidate *row = c->rows; row < c->rows + c->count; row++) {
        if (!row->asked)
            continue;
        if (!is_same_topic(last, row->topic)) {
            p.topics_count++;
            p.size_bytes +=
                (int64_t)sizeof *p.topics + (row->topic->topic.len > 0 ? row->topic->topic.len : 0);
        }
        last = row->topic;
        p.count++;
        p.size_bytes += (int64_t)(sizeof *row->asked + sizeof *p.news);
    }
    return p;
}

/* Copy the candidates into p, which has the result of measure, and that size. */
static void fill(struct session_partitions *p, const struct candidates *c) {
    p->topics = (struct fetch_req_topic *)(p + 1);
    p->news = (struct partition_news *)(p->topics + p->topics_count);
    struct fetch_req_partition *asked = (struct fetch_req_partition *)(p->news + p->count);
    char *name = (char *)(asked + p->count);

    const struct fetch_req_topic *last = NULL;
    struct partition_news *news = p->news;
    int32_t t = -1;
    for (const struct candidate *row = c->rows; row < c->rows + c->count; row++) {
        if (!row->asked)
            continue;
        if (!is_same_topic(last, row->topic)) {
            const int32_t len = row->topic->topic.len;
            p->topics[++t] = (struct fetch_req_topic){
                .topic = {name, len}, .topic_id = row->topic->topic_id, .partitions = asked};
            if (len > 0)
                name = mempcpy(name, row->topic->topic.ptr, (size_t)len);
        }

        last = row->topic;
        p->topics[t].partitions_count++;
        *asked++ = *row->asked;
        *news++ = row->news ? *row->news : (struct partition_news){-1, -1, false};
    }
    assert(name == (char *)p + p->size_bytes);
}

/* Replace the session's list. False: a limit is reached, or there is no memory; nothing has changed. */
static bool replace_partitions(struct fetch_session *s, struct kafka *k, const struct candidates *c,
                               const struct session_partitions *size) {
    const int64_t growth = size->size_bytes - (s->partitions ? s->partitions->size_bytes : 0);
    const int64_t total = atomic_fetch_add(&k->fetch_sessions_bytes, growth) + growth;
    const bool fits = size->count <= FETCH_SESSION_PARTITIONS_MAX &&
                      (growth <= 0 || total <= k->memory_bytes / FETCH_SESSIONS_SHARE);

    struct session_partitions *p = fits ? mem_take((size_t)size->size_bytes) : NULL;
    if (!p) {
        atomic_fetch_sub(&k->fetch_sessions_bytes, growth);
        return false;
    }

    *p = *size;
    fill(p, c);
    mem_free(s->partitions);
    s->partitions = p;
    return true;
}

/* ---- requests ---- */

/* The error of a request that continues a session. No client sends one before it has the last response. */
static int16_t refusal(const struct fetch_session *s, const struct request *r) {
    const struct fetch_req *in = fetch_in(r);
    if (s->id == 0 || in->session_id != s->id)
        return KERR_FETCH_SESSION_ID_NOT_FOUND;
    if (in->session_epoch != s->epoch || s->is_busy)
        return KERR_INVALID_FETCH_SESSION_EPOCH;
    return s->has_ids == (r->version >= FETCH_BY_ID_FROM) ? KERR_NONE : KERR_FETCH_SESSION_TOPIC_ID_ERROR;
}

static bool refuse(struct request *r, int16_t error) {
    fetch_reply(r, &(struct fetch_res){.error_code = error});
    return false;
}

/* Give the request the partitions of the session, or none. False: the request has been closed. */
static bool expand(struct request *r, const struct session_partitions *p) {
    struct fetch_req *full = request_array(r, struct fetch_req, 1);
    if (!full)
        return false;

    *full = *fetch_in(r);
    full->topics = p ? p->topics : NULL;
    full->topics_count = p ? p->topics_count : 0;
    r->in = full;
    return true;
}

bool fetch_session_begin(struct request *r, bool *is_used_out) {
    struct fetch_session *s = &r->session->fetch_session;
    const struct fetch_req *in = fetch_in(r);
    const bool is_new = in->session_epoch == EPOCH_NEW, is_full = is_new || in->session_epoch == EPOCH_NONE;
    *is_used_out = false;

    if (!is_full && refusal(s, r))
        return refuse(r, refusal(s, r));
    if (is_new || (is_full && in->session_id == s->id))
        close_session(s, r->kafka);
    if (is_full && (!is_new || s->is_busy || request_has_stub(r)))
        return true;

    struct candidates candidates;
    r->arena.bytes_max += s->partitions ? (size_t)s->partitions->size_bytes * ARENA_FACTOR : 0;
    if (!merge(r, s->partitions, &candidates))
        return false;

    /* A full request can do without a session. After an error, the client sends one. */
    const struct session_partitions size = measure(&candidates);
    const bool is_empty = size.count == 0 && !is_new;
    if (is_empty || !replace_partitions(s, r->kafka, &candidates, &size)) {
        close_session(s, r->kafka);
        return is_new || (is_empty ? expand(r, NULL) : refuse(r, KERR_FETCH_SESSION_ID_NOT_FOUND));
    }

    if (is_new) {
        s->id = (int32_t)(clock_us() % INT32_MAX) + 1; /* not a secret: only this connection can use it */
        s->has_ids = candidates.has_ids;
    }
    s->epoch = s->epoch == INT32_MAX ? 1 : s->epoch + 1;
    s->is_busy = *is_used_out = expand(r, s->partitions);
    return s->is_busy;
}

/* Remember what the response says about a partition. False: the client has all of that already. */
static bool note_news(struct partition_news *news, const struct fetch_res_partition *out) {
    const struct partition_news before = *news;
    *news = (struct partition_news){out->high_watermark, out->log_start_offset, out->records.len > 0};
    return out->error_code != KERR_NONE || news->had_records ||
           news->high_watermark != before.high_watermark || news->start_offset != before.start_offset;
}

void fetch_session_reply(struct request *r, struct fetch_res *out) {
    const struct fetch_session *s = &r->session->fetch_session;
    const bool is_full = fetch_in(r)->session_epoch == EPOCH_NEW;
    const int32_t topics_count = out->responses_count;
    struct partition_news *news = s->partitions->news;
    assert(s->is_busy && topics_count == s->partitions->topics_count);

    out->responses_count = 0;
    for (int32_t t = 0; t < topics_count; t++) {
        struct fetch_res_topic topic = out->responses[t];
        const int32_t count = topic.partitions_count;
        topic.partitions_count = 0;
        for (int32_t i = 0; i < count; i++)
            if (note_news(news++, &topic.partitions[i]) || is_full)
                topic.partitions[topic.partitions_count++] = topic.partitions[i];

        if (topic.partitions_count > 0)
            out->responses[out->responses_count++] = topic;
    }

    out->session_id = s->id;
    fetch_reply(r, out);
}

void fetch_session_done(struct request *r) {
    struct fetch_session *s = &r->session->fetch_session;
    assert(s->is_busy);
    s->is_busy = false;

    if (s->id == 0)
        fetch_session_release(s, r->kafka);
}
