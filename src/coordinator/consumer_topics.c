/* The topics of a consumer group: names and patterns that members subscribe to, and the topics that exist. */
#include "coordinator/consumer.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/search.h"

/* --- topics -------------------------------------------------------------------------------------------------------------------- */

static int compare_id(const void *key, const void *row) {
    return memcmp(key, &((const struct consumer_topic *)row)->id, sizeof(struct uuid));
}

struct consumer_topic *consumer_topic_find(const struct group *g, const struct uuid *id) {
    return sorted_find(&g->topics_by_id, compare_id, id);
}

void consumer_topics_tidy(struct group *g) {
    for (int32_t i = 0; i < g->topics_room; i++) {
        struct consumer_topic *t = g->topics[i];
        if (!t || t->name || t->owned_count > 0)
            continue;
        sorted_take(&g->topics_by_id, sorted_place(&g->topics_by_id, compare_id, &t->id), 1);
        g->topics[i] = NULL;
        g->topics_full = i < g->topics_full ? i : g->topics_full;
        counted_free(g->c, t->owners);
        counted_free(g->c, t);
    }
}

/* A longer copy of an array, in its place. NULL: out of memory, and the old array remains. */
static void *array_grow(struct coordinator *c, void *old, int32_t old_count, int32_t count, size_t size) {
    void *grown = counted_alloc(c, (size_t)count * size);
    if (grown && old) {
        memcpy(grown, old, (size_t)old_count * size);
        counted_free(c, old);
    }
    return grown;
}

struct consumer_topic *consumer_topic_open(struct group *g, const struct group_topic *found) {
    struct consumer_topic *t = consumer_topic_find(g, &found->id);
    while (g->topics_full < g->topics_room && g->topics[g->topics_full])
        g->topics_full++;
    if (!t && g->topics_full == g->topics_room) {
        int32_t room = g->topics_room + g->topics_room / 2 + 4;
        struct consumer_topic **topics =
            array_grow(g->c, g->topics, g->topics_room, room, sizeof(struct consumer_topic *));
        if (!topics)
            return NULL;
        g->topics = topics;
        g->topics_room = room;
    }
    if (!t) {
        t = sorted_reserve(&g->topics_by_id, 1) ? NULL : counted_alloc(g->c, sizeof *t);
        if (!t)
            return NULL;
        t->id = found->id;
        t->index = g->topics_full;
        g->topics[t->index] = t;
        sorted_put(&g->topics_by_id, sorted_place(&g->topics_by_id, compare_id, &t->id), t);
    }
    if (found->parts_count > t->owners_room) {
        struct partition_holder *owners =
            array_grow(g->c, t->owners, t->owners_room, found->parts_count, sizeof *owners);
        if (!owners)
            return NULL;
        t->owners = owners;
        t->owners_room = found->parts_count;
    }
    return t;
}

/* --- names --------------------------------------------------------------------------------------------------------------------- */

static void name_detach(struct subscribed_name *n) {
    if (n->topic)
        n->topic->name = NULL;
    n->topic = NULL;
}

struct consumer_topic *consumer_topic_named(const struct group *g, struct str name) {
    const struct subscribed_name *n = named_find(&g->names, name);
    return n ? n->topic : NULL;
}

bool group_members_read(const struct group_members *members, struct str topic) {
    return named_find(&members->group->names, topic);
}

static const void *row_key(const void *row) {
    return row;
}

/* New names are merged into the table at the end, because a pattern may match many thousands. */
bool subscribed_names_make(struct group *g, const struct str *names, int32_t count,
                           struct subscribed_names *out) {
    size_t room = count > 0 ? (size_t)count : 1, fresh_count = 0;
    struct subscribed_names made = {counted_alloc(g->c, room * sizeof *made.at), 0};
    struct str *sorted = mem_take(room * sizeof *sorted);
    void **fresh = mem_take(room * sizeof *fresh);
    bool ok = made.at && sorted && fresh && sorted_reserve(&g->names, room) == ST_OK;
    if (ok && count > 0) {
        memcpy(sorted, names, room * sizeof *sorted);
        qsort(sorted, room, sizeof *sorted, compare_str);
    }
    for (int32_t i = 0; ok && i < count; i++) {
        if (i > 0 && str_equal(sorted[i - 1], sorted[i]))
            continue;
        struct subscribed_name *n = named_find(&g->names, sorted[i]);
        if (!n) {
            n = named_new(g->c, sizeof *n, sorted[i]);
            ok = n != NULL;
            if (!ok)
                break;
            fresh[fresh_count++] = n;
        }
        n->refs++;
        made.at[made.count++] = n;
    }
    if (fresh_count > 0)
        sorted_merge(&g->names, compare_str, row_key, fresh, fresh_count);
    mem_free(sorted);
    mem_free(fresh);
    if (ok)
        *out = made;
    else
        subscribed_names_drop(g, &made);
    return ok;
}

void subscribed_names_drop(struct group *g, struct subscribed_names *names) {
    bool unused = false;
    for (int32_t i = 0; i < names->count; i++)
        unused |= --names->at[i]->refs == 0;
    size_t kept = 0;
    for (size_t i = 0; unused && i < g->names.count; i++) {
        struct subscribed_name *n = g->names.rows[i];
        if (n->refs > 0) {
            g->names.rows[kept++] = n;
            continue;
        }
        name_detach(n);
        counted_free(g->c, n);
    }
    if (unused)
        g->names.count = kept;
    counted_free(g->c, names->at);
    *names = (struct subscribed_names){0};
}

struct subscribed_name *member_topics_next(struct member_topics *it) {
    const struct subscribed_names none = {0}, *named = &it->m->topics;
    const struct subscribed_names *matched = it->m->pattern ? &it->m->pattern->topics : &none;
    struct subscribed_name *a = it->named < named->count ? named->at[it->named] : NULL;
    struct subscribed_name *b = it->matched < matched->count ? matched->at[it->matched] : NULL;
    int order = !a ? 1 : !b ? -1 : str_compare(a->name, b->name);
    it->named += a && order <= 0;
    it->matched += b && order >= 0;
    return order <= 0 ? a : b;
}

/* --- patterns ------------------------------------------------------------------------------------------------------------------ */

enum group_outcome consumer_pattern_check(const struct coordinator *c, struct str text) {
    const struct coordinator_settings *s = &c->settings;
    enum group_pattern state = s->pattern_find ? s->pattern_find(s->ctx, text, NULL) : GROUP_PATTERN_INVALID;
    return state == GROUP_PATTERN_INVALID         ? GROUP_INVALID_REGULAR_EXPRESSION
           : state == GROUP_PATTERN_NOT_AVAILABLE ? GROUP_NOT_AVAILABLE
                                                  : GROUP_OK;
}

struct consumer_pattern *consumer_pattern_add(struct group *g, struct str text) {
    struct consumer_pattern *p = sorted_reserve(&g->patterns, 1) ? NULL : named_new(g->c, sizeof *p, text);
    if (p) {
        named_put(&g->patterns, p);
        g->roster_bytes += text.len;
    }
    return p;
}

enum group_outcome consumer_pattern_ref(struct group *g, struct str text, struct consumer_pattern **out) {
    struct consumer_pattern *p = named_find(&g->patterns, text);
    if (!p) {
        enum group_outcome outcome = consumer_pattern_check(g->c, text);
        if (outcome)
            return outcome;
        if (!roster_fits(g, NULL, text.len))
            return GROUP_MAX_SIZE_REACHED;
        p = consumer_pattern_add(g, text);
        if (!p)
            return GROUP_NOT_AVAILABLE;
    }
    p->subscribers_count++;
    *out = p;
    return GROUP_OK;
}

void consumer_pattern_unref(struct group *g, struct consumer_pattern *p) {
    if (!p || --p->subscribers_count > 0)
        return;
    subscribed_names_drop(g, &p->topics);
    named_take(&g->patterns, p);
    g->roster_bytes -= p->text.len;
    counted_free(g->c, p);
}

/* --- lookups ------------------------------------------------------------------------------------------------------------------- */

/* The current topic of a name. False: there is none; *out says whether that is certain. */
static bool topic_lookup(const struct group *g, const struct subscribed_name *n, struct group_topic *out) {
    const struct coordinator_settings *s = &g->c->settings;
    *out = (struct group_topic){0};
    return s->topic_find && s->topic_find(s->ctx, n->name, out) && out->parts_count > 0;
}

bool consumer_topics_known(const struct group *g) {
    for (size_t i = 0; i < g->names.count; i++) {
        const struct subscribed_name *n = g->names.rows[i];
        struct group_topic found;
        if (!n->topic && (topic_lookup(g, n, &found) || found.parts_count < 0))
            return false;
    }
    return true;
}

static bool name_refresh(struct group *g, struct subscribed_name *n, struct rebalance_reason *change) {
    struct group_topic found;
    if (!topic_lookup(g, n, &found)) {
        if (found.parts_count < 0) /* not known yet */
            return true;
        if (n->topic)
            *change = (struct rebalance_reason){.cause = REBALANCE_TOPIC_DELETED, .topic = n->name};
        name_detach(n);
        return true;
    }
    struct consumer_topic *t = consumer_topic_open(g, &found);
    if (!t)
        return false;
    if (n->topic == t && t->parts_count == found.parts_count)
        return true;
    *change = (struct rebalance_reason){.cause = n->topic == t ? REBALANCE_PARTITIONS : REBALANCE_TOPIC_FOUND,
                                        .topic = n->name};
    name_detach(n);
    if (t->name) /* the topic was renamed; its old name is looked up later */
        t->name->topic = NULL;
    n->topic = t;
    t->name = n;
    t->parts_count = found.parts_count;
    return true;
}

static bool pattern_refresh(struct group *g, struct consumer_pattern *p, struct rebalance_reason *change) {
    const struct coordinator_settings *s = &g->c->settings;
    struct group_matches matches = {.version = p->version};
    struct subscribed_names topics;
    if (s->pattern_find(s->ctx, p->text, &matches) != GROUP_PATTERN_KNOWN || matches.version == p->version)
        return true;
    if (!subscribed_names_make(g, matches.names, matches.count, &topics))
        return false;
    if (!subscribed_names_equal(&topics, &p->topics))
        *change = (struct rebalance_reason){.cause = REBALANCE_PATTERN};
    subscribed_names_drop(g, &p->topics);
    p->topics = topics;
    p->version = matches.version;
    return true;
}

bool consumer_refresh(struct group *g, struct rebalance_reason *change) {
    for (size_t i = 0; i < g->patterns.count; i++) {
        if (!pattern_refresh(g, g->patterns.rows[i], change))
            return false;
    }
    for (size_t i = 0; i < g->names.count; i++) {
        if (!name_refresh(g, g->names.rows[i], change))
            return false;
    }
    g->refresh_ms = g->c->now_ms + g->c->settings.consumer_refresh_ms;
    g->topics_version = g->c->topics_version;
    return true;
}
