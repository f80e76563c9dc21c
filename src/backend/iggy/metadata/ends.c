#include "backend/iggy/metadata/ends.h"

#include <pthread.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/cache.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/metrics.h"

#define READER_GONE_US ((int64_t)120 * 1000000) /* twice the longest wait of a Fetch */
#define COUNTERS_US    ((int64_t)1000000)
#define WARN_US        ((int64_t)60 * 1000000) /* between two warnings for one partition */
#define METRIC         GATEWAY "fetches_beyond_end_total"

struct partition_end {
    struct cache_key key;
    struct uuid topic;
    uint64_t incarnation;
    int64_t metadata_ms; /* of the newest metadata that have shown these two */

    struct known_end known;
    int64_t stored, stored_us;   /* the highest end that a read or a write has shown, and since when */
    int64_t lower_us;            /* since then, all reads have shown less than the known end; 0: no */
    int64_t written, written_us; /* the first offset of the last END_WRITE, and when it was sent */
    int64_t mark;                /* the offset of a message that was read, */
    uint64_t mark_us;            /* and the server's time of it; 0: no message was read */

    uint32_t history;   /* counts the proofs of a new one */
    int64_t kept, lost; /* the end after the last of them, and the highest end before any */
    struct label *label;
    int64_t warned_us;
};

/* A reader that asks for offsets beyond the end that the server shows. */
struct reader_ahead {
    int64_t since_us, last_us;
    int64_t offset, offset_us; /* the last one, and since when */
    uint32_t history;
};

struct label {
    char *topic; /* owned */
    int32_t partition;
    uint32_t stream, topic_id; /* for access_may */
    int64_t count;
};

struct ends {
    pthread_mutex_t lock;
    struct cache partitions, readers;
    struct label labels[END_LABELS_MAX], other;
    int32_t labels_count;
};

/* ---- tables ---- */

static struct cache_key key_of(XXH128_hash_t hash) {
    return (struct cache_key){hash.low64, hash.high64};
}

enum status ends_new(struct ends **out) {
    *out = mem_take_zeroed(1, sizeof **out);
    if (!*out)
        return ST_NO_MEMORY;
    pthread_mutex_init(&(*out)->lock, NULL);
    return ST_OK;
}

void ends_free(struct ends *e) {
    if (!e)
        return;

    cache_release(&e->partitions);
    cache_release(&e->readers);
    for (int32_t i = 0; i < e->labels_count; i++)
        mem_free(e->labels[i].topic);

    pthread_mutex_destroy(&e->lock);
    mem_free(e);
}

/* ---- ends ---- */

static void history_begin(struct partition_end *p, int64_t kept) {
    int64_t before = p->known.offset > p->stored ? p->known.offset : p->stored;
    p->history++;
    p->lost = before > p->lost ? before : p->lost;
    p->kept = p->stored = kept;
    p->known = (struct known_end){.offset = kept, .lowered_us = p->known.lowered_us};
    p->mark = p->lower_us = 0;
    p->mark_us = 0;
}

/* Locks e. Returns spare without memory, and for metadata of a topic that was replaced. */
static struct partition_end *partition_lock(struct ends *e, const struct topic_metadata *m, int32_t partition,
                                            struct partition_end *spare) {
    assert(partition >= 0 && (uint32_t)partition < m->partitions_count);
    const struct partition_metadata *seen = &m->partitions[partition];
    struct cache_key key =
        key_of(XXH3_128bits_withSeed(m->name.ptr, (size_t)m->name.len, (uint64_t)partition));

    pthread_mutex_lock(&e->lock);
    struct partition_end *p = cache_take(&e->partitions, key, sizeof *p, KNOWN_ENDS_MAX);
    bool is_same = p && uuid_equal(&p->topic, &m->facts.id) && p->incarnation == seen->context.incarnation;
    if (!p || (!is_same && m->requested_ms < p->metadata_ms)) {
        *spare = (struct partition_end){0};
        p = spare;
    } else if (!is_same) {
        p->topic = m->facts.id;
        p->incarnation = seen->context.incarnation;
        history_begin(p, 0);
    }

    p->key = key;
    if (m->requested_ms > p->metadata_ms)
        p->metadata_ms = m->requested_ms;
    if (m->requested_ms * 1000 >= p->known.lowered_us && metadata_end(seen) > p->known.offset) {
        p->known.offset = metadata_end(seen);
        p->known.found_us = m->requested_ms * 1000;
        p->lower_us = 0;
    }
    return p;
}

struct known_end ends_get(struct ends *e, const struct topic_metadata *m, int32_t partition) {
    struct partition_end spare;
    struct known_end known = partition_lock(e, m, partition, &spare)->known;
    pthread_mutex_unlock(&e->lock);
    return known;
}

static bool proves_new_history(const struct partition_end *p, const struct end_report *r) {
    if (r->asked_us <= p->stored_us)
        return false; /* a later request has overtaken it */

    /* An end that only counters have shown was known at lower_us. Counters can rise before reads do. */
    bool counts = p->lower_us != 0 && r->asked_us - p->lower_us > (r->source == END_WRITE ? 0 : COUNTERS_US);
    int64_t before = counts && p->known.offset > p->stored ? p->known.offset : p->stored;
    if (r->source == END_WRITE)
        return r->first < before;

    bool is_younger = p->mark_us != 0 && r->first <= p->mark && r->appended_us > p->mark_us;
    return r->end < before && (is_younger || (r->source == END_ONLY_NODE && r->end > 1));
}

static bool lower_end_has_lasted(struct partition_end *p, const struct end_report *r) {
    bool is_read = r->source == END_COPY || r->source == END_PRIMARY || r->source == END_ONLY_NODE;
    if (!is_read || r->end >= p->known.offset || p->known.offset <= 1 || r->asked_us <= p->stored_us)
        return false;

    if (p->lower_us == 0)
        p->lower_us = r->now_us;
    return r->asked_us - p->lower_us >= (r->source == END_COPY ? END_COPY_US : END_PRIMARY_US);
}

/* Returns whether the end has gone back. */
static bool partition_take(struct partition_end *p, const struct end_report *r) {
    if (r->source == END_SILENCE) {
        if (r->end == p->known.offset)
            p->known.checked_us = r->now_us;
        return false;
    }

    bool is_new = proves_new_history(p, r), is_lower = is_new || lower_end_has_lasted(p, r);
    if (is_new)
        history_begin(p, r->source == END_WRITE ? r->first : r->end);
    if (is_lower)
        p->known.lowered_us = r->now_us;

    if (is_lower || r->end >= p->known.offset) {
        if (r->end > p->known.offset && r->source != END_WRITE && r->source != END_MAYBE_REPEAT)
            p->known.found_us = r->now_us;
        p->known.offset = r->end;
        p->known.checked_us = r->now_us;
        p->lower_us = 0;
    }
    if (r->end > p->stored) {
        p->stored = r->end;
        p->stored_us = r->now_us;
    }
    if (r->source == END_WRITE) {
        p->written = r->first;
        p->written_us = r->asked_us;
    }
    if (r->appended_us != 0 && r->first >= p->mark) {
        p->mark = r->first;
        p->mark_us = r->appended_us;
    }
    return is_lower;
}

int64_t ends_report(struct ends *e, const struct topic_metadata *m, int32_t partition,
                    const struct end_report *report) {
    assert(report->end >= 0 && report->asked_us <= report->now_us);
    struct partition_end spare, *p = partition_lock(e, m, partition, &spare);
    int64_t before = p->known.offset;
    bool is_lower = report->asked_us >= p->known.lowered_us && partition_take(p, report);
    int64_t end = p->known.offset;
    pthread_mutex_unlock(&e->lock);

    if (is_lower)
        log_line(LOG_WARN, "bridge", "a partition was purged or has lost records", LSTR("topic", m->name),
                 LINT("partition", partition), LINT("end_before", before), LINT("end", end));
    return end;
}

/* ---- reads beyond an end ---- */

static struct cache_key reader_key(const struct partition_end *p, uint64_t loop, uint64_t number) {
    const uint64_t all[] = {p->key.low, p->key.high, loop, number};
    return key_of(XXH3_128bits(all, sizeof all));
}

/* Returns for how long the reads with this key have been beyond the end. */
static int64_t reader_note(struct ends *e, const struct partition_end *p, struct cache_key key,
                           const struct end_reader *r) {
    struct reader_ahead *a = cache_take(&e->readers, key, sizeof *a, BEYOND_END_MAX);
    if (!a)
        return 0;

    if (a->last_us == 0 || r->now_us - a->last_us > READER_GONE_US)
        a->since_us = r->now_us;
    if (a->offset != r->offset)
        a->offset_us = r->now_us;
    a->last_us = r->now_us;
    a->offset = r->offset;
    a->history = p->history;
    return r->now_us - a->since_us;
}

/* Whether the partition has ended below the offset at a time when the reader already had it. */
static bool reader_was_before(const struct reader_ahead *a, const struct partition_end *p) {
    return (a->history < p->history && a->offset > p->kept) ||
           (a->offset_us < p->written_us && a->offset > p->written);
}

static enum status reader_check(struct ends *e, const struct partition_end *p, const struct end_reader *r) {
    struct cache_key key = reader_key(p, r->loop, r->connection);
    struct reader_ahead *a = cache_find(&e->readers, key);
    bool is_beyond = r->is_ahead && r->offset > p->known.offset;

    /* The new history may have passed the offset by now. */
    bool was_before = a && a->offset == r->offset && reader_was_before(a, p);
    if (was_before || !r->is_ahead) {
        cache_remove(&e->readers, a);
        return was_before ? ST_OUT_OF_RANGE : ST_OK;
    }

    /* Some clients connect again after each error, so all reads at one offset have a longer limit together. */
    bool has_waited = reader_note(e, p, key, r) >= r->wait_us;
    if (!is_beyond)
        return ST_OK;
    has_waited |= reader_note(e, p, reader_key(p, 0, (uint64_t)r->offset), r) >= 2 * r->wait_us;

    /* Long after a loss, the new history may have reached the offset without a late copy showing it. */
    bool was_lost = r->offset <= p->lost && (r->is_exact || r->now_us - p->known.lowered_us < END_PRIMARY_US);
    return r->is_final || was_lost || (has_waited && p->known.offset > 1) ? ST_OUT_OF_RANGE : ST_UNAVAILABLE;
}

static struct label *label_of(struct ends *e, struct str topic, int32_t partition) {
    for (int32_t i = 0; i < e->labels_count; i++)
        if (e->labels[i].partition == partition && str_equal(str_of(e->labels[i].topic), topic))
            return &e->labels[i];

    char *copy = e->labels_count < END_LABELS_MAX ? mem_text(topic) : NULL;
    if (!copy)
        return &e->other;
    e->labels[e->labels_count] = (struct label){.topic = copy, .partition = partition};
    return &e->labels[e->labels_count++];
}

enum status ends_check(struct ends *e, const struct topic_metadata *m, int32_t partition,
                       const struct end_reader *reader) {
    struct partition_end spare, *p = partition_lock(e, m, partition, &spare);
    enum status st = reader_check(e, p, reader);
    bool is_first = st && !p->label;
    if (is_first) {
        p->label = label_of(e, m->name, partition);
        p->label->stream = m->facts.stream;
        p->label->topic_id = m->facts.topic_id;
    }
    if (st)
        p->label->count++;

    bool warns = st && (is_first || reader->now_us - p->warned_us >= WARN_US);
    if (warns)
        p->warned_us = reader->now_us;
    int64_t end = p->known.offset;
    pthread_mutex_unlock(&e->lock);

    if (warns)
        log_line(LOG_WARN, "bridge", "a consumer reads beyond the end of a partition", LSTR("topic", m->name),
                 LINT("partition", partition), LINT("offset", reader->offset), LINT("end", end));
    return st;
}

void ends_write_metrics(struct ends *e, const struct access_user *user, FILE *to) {
    metric_begin(to, METRIC, METRIC_COUNTER,
                 "Reads at an offset that the partition has lost, or has not reached.");

    pthread_mutex_lock(&e->lock);
    for (int32_t i = 0; i < e->labels_count; i++) {
        const struct label *l = &e->labels[i];
        if (access_may(user, ACTION_DESCRIBE_TOPIC, l->stream, l->topic_id))
            continue;

        char number[16];
        (void)snprintf(number, sizeof number, "%d", l->partition);
        metric_write(to, METRIC, l->count, {"topic", str_of(l->topic)}, {"partition", str_of(number)});
    }
    if (e->other.count > 0)
        metric_write(to, METRIC, e->other.count, {"topic", STR("other")}, {"partition", STR("other")});
    pthread_mutex_unlock(&e->lock);
}
