/*
 *   read_topic_ask -> [read_topic_look_up -> topic_on_metadata] -> topic_use_metadata -> topic_claim
 */
#include <sys/param.h>

#include "backend/iggy/core/abilities.h"
#include "backend/iggy/fetch/reads.h"
#include "net/loop.h"

#define OLD_METADATA_MS_MAX 30000 /* D2-51 */
#define POLLED_PARTS_MAX    16    /* of a topic, if it is not known which of them has new messages (D2-46) */

/* The wait for newer metadata, if old ones can serve. In a cluster, another node may have the messages. */
#define METADATA_WAIT_MS         2000
#define METADATA_WAIT_CLUSTER_MS 250

static void topic_on_metadata(struct op *op);
static void topic_use_metadata(struct read_topic *t);

/* ---- claims ---- */

struct request_terms read_topic_terms(const struct read_topic *t) {
    const struct reading *r = t->reading;
    return (struct request_terms){.loop = r->loop,
                                  .metadata = t->metadata,
                                  .connection = r->call->connection,
                                  .began_ms = t->began_ms,
                                  .bytes_max = t->bytes_max};
}

static void topic_claim(struct read_topic *t) {
    struct link led;
    list_init(&led);
    for (struct read_part *p = t->parts; p < t->parts + t->parts_count; p++) {
        if (p->is_due && !read_part_exists(p))
            read_part_fail(p, ST_NOT_FOUND);
        else if (p->is_due)
            read_part_claim(p, &led);
    }

    struct request_terms terms = read_topic_terms(t);
    terms.earlier_count = t->reading->led_count;
    for (const struct link *l = led.next; l != &led; l = l->next)
        t->reading->led_count++;
    page_requests_start(&terms, &led);
}

/* ---- lookups ---- */

/* A topic with metadata borrows no name from the call. Its user is checked at the end of the round. */
bool read_topic_look_up(struct read_topic *t, const struct access_user *user, int64_t newer_than_ms,
                        int64_t deadline_ms, op_fn *done) {
    struct reading *r = t->reading;
    struct topic_lookup *lookup = &t->lookup.topic;
    assert(!t->is_looking);
    *lookup = (struct topic_lookup){.newer_than_ms = newer_than_ms, .deadline_ms = deadline_ms};
    if (t->metadata) {
        lookup->name = t->by_id ? STR_NULL : t->metadata->name;
        lookup->id = t->metadata->facts.id;
    } else {
        lookup->name = t->parts[0].call->topic;
        lookup->id = t->parts[0].call->id;
        lookup->use = (struct topic_use){user, ACTION_POLL};
    }

    t->lookup.may_poll = r->call->comes_back && t->parts_count <= POLLED_PARTS_MAX;
    if (fresh_look_up(r->loop, &t->lookup, done)) {
        metadata_unref(t->metadata);
        t->metadata = lookup->metadata;
        return true;
    }
    t->is_looking = true;
    r->pending++;
    return false;
}

enum status read_topic_take_lookup(struct read_topic *t) {
    t->is_looking = false;
    if (t->lookup.topic.metadata) {
        metadata_unref(t->metadata);
        t->metadata = t->lookup.topic.metadata;
    }

    t->is_appended |= t->lookup.must_poll;
    for (int32_t i = 0; t->lookup.must_poll && i < t->parts_count; i++)
        t->parts[i].ask_anyway = true;
    return t->lookup.op.status;
}

/* A listing can take several round trips, and would delay the records of the other topics in the response. */
int64_t read_topic_counters_ms_max(const struct read_topic *t) {
    const bool is_left_to_watch = t->reading->call->comes_back && metadata_fetches(t->metadata);
    return is_left_to_watch ? END_FRESH_US / 1000 : METADATA_FRESH_MS;
}

/* Whether recent counters may answer all parts that are due, without a FetchMessages. */
static bool topic_needs_only_counters(const struct read_topic *t) {
    if (!t->metadata->lacks_wait)
        return false;

    for (const struct read_part *p = t->parts; p < t->parts + t->parts_count; p++) {
        if (!p->is_due)
            continue;
        if (p->ask_anyway || !read_part_exists(p))
            return false;

        const struct known_end known = read_part_end(p);
        if (p->call->offset != known.offset || !read_part_trusts_counters(p, &known))
            return false;
    }
    return true;
}

/*
 * Whether metadata of any age will do. With FetchMessages, the server detects outdated ones. A poll that is
 * sent in any case only needs the right topic.
 */
static bool topic_takes_any_age(const struct read_topic *t) {
    struct bridge_loop *l = t->reading->loop;
    if (!t->metadata)
        return protocol_has_fetch_messages(l->bridge->version);
    if (metadata_fetches(t->metadata))
        return !topic_needs_only_counters(t);

    const struct topic_metadata *latest = t->is_appended ? metadata_cached(l, t->metadata->name, NULL) : NULL;
    return latest && uuid_equal(&latest->facts.id, &t->metadata->facts.id);
}

/* Whether the metadata of t can serve if the server sends no newer ones (D2-51). */
static bool topic_has_old_metadata(const struct read_topic *t) {
    if (!t->metadata || t->refreshed ||
        loop_now_ms(t->reading->loop->loop) - metadata_true_ms(t->metadata) > OLD_METADATA_MS_MAX)
        return false;

    for (int32_t i = 0; i < t->parts_count; i++)
        if (!read_part_exists(&t->parts[i]))
            return false;
    return true;
}

static void topic_read_metadata(struct read_topic *t, int64_t newer_than_ms) {
    const struct reading *r = t->reading;
    const bool is_cluster = r->nodes_count > 1;
    const int64_t now_ms = loop_now_ms(r->loop->loop);

    /* A lookup that borrows a name from the call must end with the round. */
    int64_t deadline_ms = t->metadata ? now_ms + CALL_MS : MIN(now_ms + CALL_MS, r->call->deadline_ms);
    if (topic_has_old_metadata(t))
        deadline_ms = now_ms + (is_cluster ? METADATA_WAIT_CLUSTER_MS : METADATA_WAIT_MS);
    if (read_topic_look_up(t, r->call->user, newer_than_ms, deadline_ms, topic_on_metadata))
        topic_use_metadata(t);
}

/* Whether newer metadata may show a partition that is missing, or that the server has called outdated. */
static bool topic_needs_refresh(const struct read_topic *t) {
    for (const struct read_part *p = t->parts; !t->refreshed && p < t->parts + t->parts_count; p++)
        if (p->is_due && (p->is_outdated || (p->call->partition >= 0 && !read_part_exists(p))))
            return true;
    return false;
}

static void topic_use_metadata(struct read_topic *t) {
    const int64_t now_ms = loop_now_ms(t->reading->loop->loop);
    const int64_t oldest_ms = now_ms - read_topic_counters_ms_max(t);
    if (t->any_age && !topic_takes_any_age(t) && metadata_true_ms(t->metadata) < oldest_ms) {
        t->any_age = false;
        topic_read_metadata(t, oldest_ms);
    } else if (topic_needs_refresh(t)) {
        t->refreshed = true;
        topic_read_metadata(t, now_ms);
    } else if (!read_topic_awaits_settings(t)) {
        topic_claim(t);
    }
}

static void topic_on_metadata(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, lookup.op);
    const enum status st = read_topic_take_lookup(t);
    struct reading *r = t->reading;
    if (!reading_resume(r))
        return;

    if (!st) {
        topic_use_metadata(t);
    } else if ((st == ST_UNAVAILABLE || st == ST_TIMED_OUT) && topic_has_old_metadata(t)) {
        for (int32_t i = 0; i < t->parts_count; i++)
            t->parts[i].ask_anyway |= t->parts[i].is_due;
        topic_claim(t);
    } else {
        for (int32_t i = 0; i < t->parts_count; i++)
            if (t->parts[i].is_due)
                read_part_fail(&t->parts[i], st == ST_NOT_FOUND && t->by_id ? ST_UNKNOWN_ID : st);
    }
    reading_rest(r);
}

/* ---- the beginning ---- */

static int64_t topic_age_ms_max(const struct read_topic *t) {
    /* Only newer counters show all that other writers had added when the Fetch arrived (D2-48). */
    if (t->reading->call->is_immediate)
        return 0;

    /* A distant Iggy would be asked twice in each round, though the consumer has records to read (D2-50). */
    const int64_t fresh_ms = t->reading->fresh_us / 1000;
    if (fresh_ms > METADATA_FRESH_MS && read_topic_backlogs(t) > 0)
        return fresh_ms;

    return t->metadata ? read_topic_counters_ms_max(t) : METADATA_FRESH_MS;
}

void read_topic_ask(struct read_topic *t) {
    if (t->is_looking)
        return;

    t->any_age = topic_takes_any_age(t);
    if (t->metadata && t->any_age)
        topic_use_metadata(t);
    else
        topic_read_metadata(t, t->any_age ? 0 : t->began_ms - topic_age_ms_max(t));
}

static void topic_on_again(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, again);
    struct reading *r = t->reading;
    t->is_queued = false;
    if (!reading_resume(r))
        return;

    /* A new round may have asked for them meanwhile. */
    bool is_due = false;
    for (int32_t i = 0; i < t->parts_count; i++)
        is_due |= t->parts[i].is_due;
    if (is_due)
        read_topic_ask(t);
    reading_rest(r);
}

void read_topic_ask_soon(struct read_topic *t) {
    if (t->is_queued)
        return;

    t->is_queued = true;
    t->reading->pending++;
    op_init(&t->again, t->reading->loop->loop, topic_on_again);
    loop_post(&t->again);
}
