#include "backend/iggy/metadata/ends.h"

#include <pthread.h>
#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/iggy/core/abilities.h"
#include "base/cache.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/metrics.h"

#define READER_GONE_US ((int64_t)120 * 1000000) /* twice the longest wait of a Fetch */
#define RECONNECT_US   ((int64_t)10 * 1000000)
#define COUNTERS_US    ((int64_t)1000000)
#define WARN_US        ((int64_t)60 * 1000000) /* between two warnings for one partition */
#define METRIC         GATEWAY "fetches_beyond_end_total"

struct partition_end {
    struct cache_key key;
    struct partition_identity identity;
    int64_t metadata_ms; /* of the newest metadata that have shown it */

    struct known_end known;
    int64_t stored, stored_us;   /* the highest end that a read or a write has shown, and since when */
    int64_t lower_us;            /* since then, all reads have shown less than the known end; 0: no */
    int64_t lower;               /* with lower_us: the last of them; -1: newer counters may be right */
    int64_t taken_us;            /* when the last END_MAYBE_REPEAT below `stored` was answered */
    int64_t written, written_us; /* the first offset of the last END_WRITE, and when it was sent */
    int64_t mark;                /* the offset of a message that was read or written, */
    uint64_t mark_us;            /* and the server's time of it; 0: there is no such message */

    int64_t reached;             /* the highest end before a loss in this history */
    int64_t reached_us;          /* when that end was last confirmed */
    int64_t false_end, true_end; /* of END_MISSING; 0: none */

    int64_t history_us; /* when the last proof of a new one was asked for */
    int64_t kept;       /* the end after that proof */
    struct label *label;
    int64_t warned_us;
};

/* The readers that ask for one offset beyond the known end. */
struct readers_ahead {
    int64_t since_us, last_us;
    struct position waiting; /* of the last consumer that got ST_UNAVAILABLE, or zeroed */
    int64_t waiting_us;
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

static void end_lower(struct partition_end *p, int64_t end) {
    if (p->known.offset >= p->reached) {
        p->reached = p->known.offset;
        p->reached_us = MAX(p->known.shown_us, p->known.found_us);
    }
    p->known.highest = MAX(p->known.highest, p->reached);
    p->known.offset = p->stored = end;
    p->lower_us = 0;
}

static void history_begin(struct partition_end *p, int64_t kept, int64_t asked_us) {
    end_lower(p, kept);
    p->known.checked_us = p->known.shown_us = p->known.found_us = 0;
    p->history_us = asked_us;
    p->kept = kept;
    p->mark = p->reached = p->false_end = p->true_end = 0;
    p->mark_us = 0;
}

static int64_t end_corrected(const struct partition_end *p, int64_t shown) {
    return shown == p->false_end ? p->true_end : shown;
}

/* Locks e. Returns spare without memory, and for metadata of a topic that was replaced. */
static struct partition_end *partition_lock(struct ends *e, const struct topic_metadata *m, int32_t partition,
                                            struct partition_end *spare) {
    assert(partition >= 0 && (uint32_t)partition < m->partitions_count);
    const struct partition_identity identity = partition_identity_of(m, partition);
    struct cache_key key =
        key_of(XXH3_128bits_withSeed(m->name.ptr, (size_t)m->name.len, (uint64_t)partition));

    pthread_mutex_lock(&e->lock);
    struct partition_end *p = cache_take(&e->partitions, key, sizeof *p, KNOWN_ENDS_MAX);
    bool is_same = p && !partition_was_replaced(&p->identity, &identity);
    if (!p || (!is_same && m->requested_ms < p->metadata_ms)) {
        *spare = (struct partition_end){0};
        p = spare;
    } else if (!is_same) {
        history_begin(p, 0, 0);
    }

    const bool is_first = p->metadata_ms == 0;
    p->key = key;
    p->identity = identity;
    if (m->requested_ms > p->metadata_ms)
        p->metadata_ms = m->requested_ms;

    const int64_t counted = end_corrected(p, metadata_end(&m->partitions[partition]));
    if (m->requested_ms * 1000 >= p->known.lowered_us && counted > p->known.offset) {
        p->known.offset = counted;
        p->known.found_us = m->requested_ms * 1000;
        p->known.risen_us = is_first ? 0 : p->known.found_us;
        p->lower_us = 0;
    }
    return p;
}

struct known_end ends_get(struct ends *e, const struct topic_metadata *m, int32_t partition) {
    struct partition_end spare;
    const struct partition_end *p = partition_lock(e, m, partition, &spare);
    struct known_end known = p->known;

    known.is_denied = p->lower_us != 0 && p->lower >= 0 && protocol_polls_at_primary(m->version);
    known.reported = known.is_denied ? p->lower : known.offset;
    assert(known.reported <= known.offset);
    pthread_mutex_unlock(&e->lock);
    return known;
}

/* An end that only counters have shown was known at lower_us. Counters can rise before reads do. */
static int64_t end_before(const struct partition_end *p, const struct end_report *r) {
    bool counts = p->lower_us != 0 && r->asked_us - p->lower_us > (r->source == END_WRITE ? 0 : COUNTERS_US);
    return counts ? p->known.offset : p->stored;
}

static bool proves_new_history(const struct partition_end *p, const struct end_report *r) {
    if (r->asked_us <= p->stored_us) /* a later request has overtaken it */
        return r->source == END_WRITE && r->first < p->reached;

    const int64_t before = MAX(end_before(p, r), p->reached);
    if (r->source == END_WRITE)
        return r->first < before;
    return r->end < before && p->mark_us != 0 && r->first <= p->mark && r->appended_us > p->mark_us;
}

static bool lower_end_counts(struct partition_end *p, const struct end_report *r) {
    bool is_read = r->source == END_COPY || r->source == END_PRIMARY || r->source == END_ONLY_NODE;
    if (!is_read || r->end >= p->known.offset || p->known.offset <= 1 || r->asked_us <= p->stored_us)
        return false;

    /* Only the present primary takes a write, and only when it has loaded the partition. */
    const bool follows_write = p->taken_us > p->stored_us && r->asked_us > p->taken_us;
    if ((follows_write || (r->source == END_ONLY_NODE && r->end > 1)) && r->end < end_before(p, r))
        return true;

    p->lower = r->end < p->stored || r->asked_us - p->known.found_us > COUNTERS_US ? r->end : -1;
    if (p->lower_us == 0)
        p->lower_us = r->now_us;
    return r->asked_us - p->lower_us >= (r->source == END_COPY ? END_COPY_US : END_PRIMARY_US);
}

/* Returns whether the known end was lowered. */
static bool partition_take_missing(struct partition_end *p, const struct end_report *r) {
    if (end_corrected(p, r->end) != p->known.offset || r->first >= p->known.offset ||
        r->asked_us - p->stored_us < END_MISSING_US)
        return false;

    p->false_end = r->end;
    p->true_end = r->first;
    end_lower(p, r->first);
    p->known.lowered_us = r->now_us;
    return true;
}

/* Returns whether the known end was lowered. */
static bool partition_take_end(struct partition_end *p, const struct end_report *r) {
    if (r->source == END_SILENCE) {
        if (r->end == p->known.offset)
            p->known.checked_us = r->now_us;
        return false;
    }

    bool is_new = proves_new_history(p, r), is_lower = is_new || lower_end_counts(p, r);
    if (is_new)
        history_begin(p, r->source == END_WRITE ? r->first : r->end, r->asked_us);
    else if (is_lower)
        end_lower(p, r->end);
    if (is_lower)
        p->known.lowered_us = r->now_us;

    if (is_lower || r->end >= p->known.offset) {
        if (r->end > p->known.offset && r->source != END_WRITE && r->source != END_MAYBE_REPEAT)
            p->known.found_us = r->now_us;
        if (r->end > p->known.offset)
            p->known.risen_us = r->now_us;
        p->known.offset = r->end;
        p->known.checked_us = p->known.shown_us = r->now_us;
        p->lower_us = p->taken_us = 0;
    }
    if (r->end > p->stored) {
        p->stored = r->end;
        p->stored_us = r->now_us;
    }
    if (r->source == END_MAYBE_REPEAT && r->end < p->stored && r->asked_us > p->stored_us)
        p->taken_us = r->now_us;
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

/* Corrects an end that Iggy shows above its last message. Returns whether the known end was lowered. */
static bool partition_take(struct partition_end *p, struct end_report r) {
    if (r.source == END_MISSING)
        return partition_take_missing(p, &r);

    if (r.first >= p->true_end)
        p->false_end = p->true_end = 0;
    r.end = end_corrected(p, r.end);
    return partition_take_end(p, &r);
}

int64_t ends_report(struct ends *e, const struct topic_metadata *m, int32_t partition,
                    const struct end_report *report) {
    assert(report->end >= 0 && report->asked_us <= report->now_us);
    struct partition_end spare, *p = partition_lock(e, m, partition, &spare);
    int64_t before = p->known.offset;
    bool is_lower = report->asked_us >= p->known.lowered_us && partition_take(p, *report);
    int64_t end = p->known.offset;
    pthread_mutex_unlock(&e->lock);

    if (is_lower)
        log_line(LOG_WARN, "bridge", "a partition was purged or has lost records", LSTR("topic", m->name),
                 LINT("partition", partition), LINT("end_before", before), LINT("end", end));
    return end;
}

int64_t ends_reached_us(struct ends *e, const struct topic_metadata *m, int32_t partition, int64_t offset) {
    struct partition_end spare;
    const struct partition_end *p = partition_lock(e, m, partition, &spare);
    int64_t reached_us = offset <= p->reached ? p->reached_us : 0;
    if (offset <= p->known.offset)
        reached_us = MAX(p->known.shown_us, p->known.found_us);

    pthread_mutex_unlock(&e->lock);
    return reached_us;
}

/* ---- reads beyond an end ---- */

static struct cache_key readers_key(const struct partition_end *p, int64_t offset) {
    const uint64_t all[] = {p->key.low, p->key.high, (uint64_t)offset};
    return key_of(XXH3_128bits(all, sizeof all));
}

void ends_resume_position(struct ends *e, const struct topic_metadata *m, int32_t partition,
                          struct position *position) {
    struct partition_end spare;
    const struct partition_end *p = partition_lock(e, m, partition, &spare);
    const struct readers_ahead *a = cache_find(&e->readers, readers_key(p, position->offset));
    if (a && a->waiting.offset == position->offset && position->held_us - a->waiting_us < RECONNECT_US) {
        *position = a->waiting;
        position->ahead_us = 0;
    }
    pthread_mutex_unlock(&e->lock);
}

/* Whether a message was stored below the offset at a time when the consumer already had that offset. */
static bool position_is_outdated(const struct position *at, const struct partition_end *p) {
    return (at->held_us < p->history_us && at->offset > p->kept) ||
           (at->held_us < p->written_us && at->offset > p->written);
}

/* An offset that the partition is not known to have reached (D2-26). */
static enum status reader_wait(struct ends *e, const struct partition_end *p, const struct end_reader *r) {
    const struct position *at = r->position;
    bool has_waited = r->now_us - at->ahead_us >= r->wait_us;

    /* Some clients connect again after each error, so all reads at one offset have a longer limit together. */
    struct readers_ahead *a = cache_take(&e->readers, readers_key(p, at->offset), sizeof *a, BEYOND_END_MAX);
    if (a) {
        if (a->last_us == 0 || r->now_us - a->last_us > READER_GONE_US)
            a->since_us = r->now_us;
        a->last_us = r->now_us;
        has_waited |= r->now_us - a->since_us >= 2 * r->wait_us;
    }

    /* Long after a loss, the new history may have reached the offset without a late copy showing it. */
    bool was_lost =
        at->offset <= p->known.highest && (r->is_exact || r->now_us - p->known.lowered_us < END_PRIMARY_US);
    const bool is_over = r->is_final || was_lost || (has_waited && p->known.offset > 1);
    if (a && !is_over) {
        a->waiting = *at;
        a->waiting_us = r->now_us;
    }
    return is_over ? ST_OUT_OF_RANGE : ST_UNAVAILABLE;
}

static enum status reader_check(struct ends *e, const struct partition_end *p, const struct end_reader *r) {
    struct position *at = r->position;
    at->is_reused |= position_is_outdated(at, p);
    if (!r->is_ahead || at->ahead_us == 0)
        at->ahead_us = r->is_ahead ? r->now_us : 0;

    enum status st = at->is_reused ? ST_OUT_OF_RANGE : ST_OK;
    if (!st && r->is_ahead && at->offset > MAX(p->known.offset, p->reached))
        st = reader_wait(e, p, r);

    /* A client that is reset to the latest offset must not find the old position there. */
    const bool is_at_end = at->is_reused && at->offset == p->known.offset;
    struct readers_ahead *a = is_at_end ? cache_find(&e->readers, readers_key(p, at->offset)) : NULL;
    if (a)
        a->waiting = (struct position){0};
    return st;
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
    const bool is_beyond = st || (reader->is_ahead && reader->position->offset > p->known.offset);
    bool is_first = is_beyond && !p->label;
    if (is_first) {
        p->label = label_of(e, m->name, partition);
        p->label->stream = m->facts.stream;
        p->label->topic_id = m->facts.topic_id;
    }
    if (is_beyond)
        p->label->count++;

    bool warns = is_first || (st && reader->now_us - p->warned_us >= WARN_US);
    if (warns)
        p->warned_us = reader->now_us;
    int64_t end = p->known.offset;
    pthread_mutex_unlock(&e->lock);

    if (warns)
        log_line(LOG_WARN, "bridge", "a consumer reads beyond the end of a partition", LSTR("topic", m->name),
                 LINT("partition", partition), LINT("offset", reader->position->offset), LINT("end", end),
                 LTEXT("offsets_reused", reader->position->is_reused ? "yes" : "unknown"));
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
