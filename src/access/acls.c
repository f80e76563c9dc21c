#include "access/acls.h"

#include <stdlib.h>

#include "base/search.h"

/* ---- the table ---- */

enum level { LEVEL_SERVER, LEVEL_STREAM, LEVEL_TOPIC, LEVELS };

#define SERVER(field) offsetof(struct iggy_permissions, field)
#define STREAM(field) offsetof(struct iggy_stream_permissions, field)
#define TOPIC(field)  offsetof(struct iggy_topic_permissions, field)
#define NONE          (-1)

#define READ_TOPICS (OPERATION(READ) | OPERATION(DESCRIBE))
#define MANAGE_TOPICS \
    (READ_TOPICS | OPERATION(WRITE) | OPERATION(CREATE) | OPERATION(DELETE) | OPERATION(ALTER))

/* What each permission allows. One that allows more comes first, because level_grant takes the first that fits. */
static const struct meaning {
    int16_t field[LEVELS]; /* where the permission is in the struct of a level */
    uint32_t operations[ACL_RESOURCES];
} meanings[] = {
    /* clang-format off */
    {{SERVER(manage_topics),  STREAM(manage_topics), TOPIC(manage_topic)},  {[ACL_TOPIC] = MANAGE_TOPICS, [ACL_GROUP] = OPERATION(READ)}},
    {{SERVER(manage_streams), STREAM(manage_stream), NONE},                 {[ACL_TOPIC] = MANAGE_TOPICS, [ACL_GROUP] = OPERATION(READ)}},
    {{SERVER(read_topics),    STREAM(read_topics),   TOPIC(read_topic)},    {[ACL_TOPIC] = READ_TOPICS, [ACL_GROUP] = OPERATION(READ)}},
    {{SERVER(read_streams),   STREAM(read_stream),   NONE},                 {[ACL_TOPIC] = READ_TOPICS, [ACL_GROUP] = OPERATION(READ)}},
    {{SERVER(send_messages),  STREAM(send_messages), TOPIC(send_messages)}, {[ACL_TOPIC] = OPERATION(WRITE)}},
    {{SERVER(poll_messages),  STREAM(poll_messages), TOPIC(poll_messages)}, {[ACL_TOPIC] = OPERATION(READ)}},
    {{SERVER(read_servers),   NONE,                  NONE},                 {[ACL_CLUSTER] = OPERATION(DESCRIBE)}},
    {{SERVER(manage_servers), NONE,                  NONE},                 {[ACL_CLUSTER] = OPERATION(DESCRIBE)}},
    /* clang-format on */
};

static bool is_all(struct str name) {
    return str_equal(name, STR("*"));
}

/* ---- one level ---- */

static bool *permission_at(const struct meaning *m, enum level l, const void *at) {
    return m->field[l] == NONE ? NULL : (bool *)((uintptr_t)at + (uintptr_t)m->field[l]);
}

static uint32_t level_allows(enum level l, const void *at, int resource) {
    uint32_t allowed = 0;
    for (const struct meaning *m = meanings; at && m < meanings + COUNT_OF(meanings); m++) {
        const bool *permission = permission_at(m, l, at);
        allowed |= permission && *permission ? m->operations[resource] : 0;
    }
    return allowed;
}

/* Grant permissions that allow nothing else than wanted and allowed. */
static void level_grant(enum level l, void *at, int resource, uint32_t allowed, uint32_t wanted) {
    for (const struct meaning *m = meanings; m < meanings + COUNT_OF(meanings); m++) {
        bool *permission = permission_at(m, l, at);
        uint32_t operations = m->operations[resource];
        if (permission && (operations & ~allowed) && !(operations & ~(allowed | wanted))) {
            *permission = true;
            allowed |= operations;
        }
    }
}

static bool level_revoke(enum level l, void *at, int resource, uint32_t operations) {
    uint32_t allowed = level_allows(l, at, resource);
    if (!(allowed & operations))
        return false;
    for (const struct meaning *m = meanings; m < meanings + COUNT_OF(meanings); m++) {
        bool *permission = permission_at(m, l, at);
        if (permission && (m->operations[resource] & operations))
            *permission = false;
    }
    level_grant(l, at, resource, level_allows(l, at, resource), allowed & ~operations);
    return true;
}

/* ---- streams and topics ---- */

static int compare_topic_ids(const void *a, const void *b) {
    return compare_u32(&((const struct acl_topic *)a)->id, &((const struct acl_topic *)b)->id);
}

enum status acl_topics_init(struct acl_topics *t, uint32_t stream_id, const struct acl_topic *topics,
                            int32_t count, struct arena *a) {
    struct acl_topic *by_id = arena_take_array(a, struct acl_topic, count);
    if (!by_id)
        return ST_NO_MEMORY;
    if (count > 0) {
        memcpy(by_id, topics, (size_t)count * sizeof *by_id);
        qsort(by_id, (size_t)count, sizeof *by_id, compare_topic_ids);
    }
    *t = (struct acl_topics){stream_id, topics, by_id, count};
    return ST_OK;
}

static const struct acl_topic *topic_named(const struct acl_topics *t, struct str name) {
    return search_find(&name, t->by_name, (size_t)t->count, sizeof *t->by_name, compare_str);
}

static const struct acl_topic *topic_numbered(const struct acl_topics *t, uint32_t id) {
    const struct acl_topic key = {.id = id};
    return search_find(&key, t->by_id, (size_t)t->count, sizeof key, compare_topic_ids);
}

static struct iggy_stream_permissions *stream_of(const struct iggy_permissions *p, uint32_t stream_id) {
    for (uint32_t i = 0; i < p->streams_count; i++)
        if (p->streams[i].stream_id == stream_id)
            return &p->streams[i];
    return NULL;
}

static struct iggy_topic_permissions *topic_of(const struct iggy_stream_permissions *s, uint32_t topic_id) {
    for (uint32_t i = 0; s && i < s->topics_count; i++)
        if (s->topics[i].topic_id == topic_id)
            return &s->topics[i];
    return NULL;
}

/* ---- from permissions to ACLs ---- */

enum status acls_of(const struct iggy_permissions *p, const struct acl_topics *topics, struct arena *a,
                    struct acl_entry **out, int32_t *count_out) {
    const struct iggy_stream_permissions *s = stream_of(p, topics->stream_id);
    uint32_t topics_count = s ? s->topics_count : 0;
    struct acl_entry *entries = arena_take_array(a, struct acl_entry, (size_t)topics_count + 3);
    if (!entries)
        return ST_NO_MEMORY;
    struct acl_entry *cluster = &entries[0], *group = &entries[1], *all = &entries[2], *last = &entries[3];
    *cluster =
        (struct acl_entry){ACL_CLUSTER, STR(ACL_CLUSTER_NAME), level_allows(LEVEL_SERVER, p, ACL_CLUSTER)};
    *group = (struct acl_entry){ACL_GROUP, STR("*"),
                                level_allows(LEVEL_SERVER, p, ACL_GROUP) |
                                    level_allows(LEVEL_STREAM, s, ACL_GROUP)};
    *all = (struct acl_entry){ACL_TOPIC, STR("*"),
                              level_allows(LEVEL_SERVER, p, ACL_TOPIC) |
                                  level_allows(LEVEL_STREAM, s, ACL_TOPIC)};
    for (uint32_t i = 0; i < topics_count; i++) {
        const struct acl_topic *named = topic_numbered(topics, s->topics[i].topic_id);
        if (!named) /* it was deleted */
            continue;
        group->operations |= level_allows(LEVEL_TOPIC, &s->topics[i], ACL_GROUP);
        *last++ =
            (struct acl_entry){ACL_TOPIC, named->name, level_allows(LEVEL_TOPIC, &s->topics[i], ACL_TOPIC)};
    }
    *out = entries;
    *count_out = (int32_t)(last - entries);
    return ST_OK;
}

struct acl acl_of_entry(const struct acl_entry *e, struct str principal) {
    return (struct acl){.resource = e->resource,
                        .pattern = ACL_LITERAL,
                        .permission = ACL_ALLOW,
                        .name = e->name,
                        .principal = principal,
                        .host = STR("*")};
}

uint32_t acl_selected(const struct acl *filter, const struct acl_entry *e) {
    struct acl acl = acl_of_entry(e, filter->principal);
    acl.operation = filter->operation;
    if (acl_filter_problem(filter) || !acl_selects(filter, &acl))
        return 0;
    return filter->operation == ACL_ANY ? e->operations : e->operations & (1u << filter->operation);
}

/* ---- removing ---- */

bool acl_revoke(struct iggy_permissions *p, const struct acl_topics *topics, const struct acl_entry *e) {
    struct iggy_stream_permissions *s = stream_of(p, topics->stream_id);
    if (e->resource == ACL_GROUP)
        return false;
    if (e->resource == ACL_TOPIC && !is_all(e->name)) {
        const struct acl_topic *named = topic_named(topics, e->name);
        struct iggy_topic_permissions *t = named ? topic_of(s, named->id) : NULL;
        return t && level_revoke(LEVEL_TOPIC, t, ACL_TOPIC, e->operations);
    }
    bool changed = level_revoke(LEVEL_SERVER, p, e->resource, e->operations);
    if (s && e->resource == ACL_TOPIC)
        changed |= level_revoke(LEVEL_STREAM, s, ACL_TOPIC, e->operations);
    return changed;
}
