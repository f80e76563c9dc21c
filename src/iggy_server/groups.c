/* Groups are sorted by topic and id, and by topic and name; members by session. So each lookup is a binary search. */
#include "iggy_server/groups.h"

#include <pthread.h>

#include "base/clock.h"
#include "base/limit.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/sorted.h"
#include "iggy/errors.h"
#include "iggy_server/command.h"
#include "iggy_server/owner.h"
#include "store/store_offsets.h"
#include "store/store_users.h"

static struct limit groups_limit = {.name = "iggy_consumer_groups", .max = GROUPS_MAX};

struct member {
    struct topic_group *group;
    uint64_t session;
    struct assignee assignee;
    uint32_t turn; /* a poll without a partition gets the member's first partition from this one on */
};

struct topic_group {
    uint64_t topic; /* topic_key */
    uint32_t id;
    char *name; /* owned */
    struct iggy_assignment
        assignment; /* its members are owned; it has partitions only while it has members */
    bool removed;
};

/*
 * `lock` protects the memory and is never held during I/O. `changes` is held while groups_create and groups_delete write to the store; it is
 * locked first, and only in the work pool. The groups of a deleted topic can disappear during such a write.
 */
struct iggy_groups {
    struct store *store; /* borrowed */
    pthread_mutex_t changes, lock;
    struct sorted by_id, by_name; /* struct topic_group; owned */
    struct sorted members;        /* struct member by session and group */
    int64_t assigned_count;       /* partitions in the assignments of all groups */
    int64_t assigned_max;
    uint64_t swept_change; /* the store's newest change at the last groups_sweep */
};

/* ---- keys ---- */

struct group_key {
    uint64_t topic;
    uint32_t id;
    struct str name; /* used by by_name instead of id */
};

struct member_key {
    uint64_t session;
    struct group_key group;
};

static uint64_t topic_key(uint32_t stream_id, uint32_t topic_id) {
    return (uint64_t)stream_id << 32 | topic_id;
}

static struct group_key key_in(const struct topic *t, uint32_t id) {
    return (struct group_key){topic_key(topic_info(t)->stream_id, topic_info(t)->topic_id), id, STR_NULL};
}

static struct group_key key_of(const struct topic_group *group) {
    return (struct group_key){group->topic, group->id, str_of(group->name)};
}

static int compare(uint64_t a, uint64_t b) {
    return (a > b) - (a < b);
}

static int group_by_id(const void *key, const void *row) {
    const struct group_key *k = key;
    const struct topic_group *group = row;
    int order = compare(k->topic, group->topic);
    return order ? order : compare(k->id, group->id);
}

static int group_by_name(const void *key, const void *row) {
    const struct group_key *k = key;
    const struct topic_group *group = row;
    int order = compare(k->topic, group->topic);
    return order ? order : str_compare(k->name, str_of(group->name));
}

static int member_by_group(const void *key, const void *row) {
    const struct member_key *k = key;
    const struct member *m = row;
    int order = compare(k->session, m->session);
    return order ? order : group_by_id(&k->group, m->group);
}

static int member_by_session(const void *key, const void *row) {
    return compare(*(const uint64_t *)key, ((const struct member *)row)->session);
}

/* ---- lookups; under the lock ---- */

static struct topic_group *group_find(const struct iggy_groups *g, const struct topic *t,
                                      const struct iggy_identifier *id) {
    struct group_key key = key_in(t, id->id);
    key.name = id->name;
    return id->kind == IGGY_BY_ID ? sorted_find(&g->by_id, group_by_id, &key)
                                  : sorted_find(&g->by_name, group_by_name, &key);
}

static uint32_t not_found(const struct iggy_identifier *id) {
    return id->kind == IGGY_BY_ID ? IGGY_ERR_CONSUMER_GROUP_ID_NOT_FOUND
                                  : IGGY_ERR_CONSUMER_GROUP_NAME_NOT_FOUND;
}

/* 0. Only if the number grows: 5010, 58. */
static uint32_t group_resize(struct iggy_groups *g, struct topic_group *group, uint32_t partitions_count) {
    const int64_t more = (int64_t)partitions_count - group->assignment.partitions_count;
    if (more == 0)
        return 0;
    if (g->assigned_count + more > g->assigned_max)
        return IGGY_ERR_TOO_MANY_CONSUMER_GROUPS;
    if (assignment_resize(&group->assignment, partitions_count))
        return IGGY_ERR_TRANSIENT_NOT_ACCEPTED;

    g->assigned_count += more;
    assert(g->assigned_count >= 0);
    return 0;
}

/*
 * Applies what has happened without a call: a revocation has timed out, or a Kafka client has added partitions.
 * After an error of group_resize the members keep their partitions, and the next call tries again.
 */
static uint32_t group_refresh(struct iggy_groups *g, struct topic_group *group, const struct topic *t) {
    assignment_expire(&group->assignment, clock_ms());
    return group_resize(g, group, group->assignment.members.count ? (uint32_t)topic_partitions_count(t) : 0);
}

static struct member *member_of_group(const struct iggy_groups *g, const struct topic_group *group,
                                      uint64_t session) {
    struct member_key key = {session, key_of(group)};
    return sorted_find(&g->members, member_by_group, &key);
}

/* NULL: not a member. */
static struct member *member_find(struct iggy_groups *g, const struct topic *t,
                                  const struct iggy_identifier *id, uint64_t session) {
    struct topic_group *group = group_find(g, t, id);
    struct member *m = group ? member_of_group(g, group, session) : NULL;
    if (m)
        group_refresh(g, group, t);
    return m;
}

static enum ownership member_ownership(const struct member *m, uint32_t partition) {
    return m ? assignment_ownership(&m->group->assignment, &m->assignee, partition) : OWNERSHIP_NONE;
}

/* The position of a session's members, and how many there are. */
static size_t session_range(const struct iggy_groups *g, uint64_t session, size_t *first_out) {
    uint64_t next = session + 1;
    *first_out = sorted_place(&g->members, member_by_session, &session);
    return sorted_place(&g->members, member_by_session, &next) - *first_out;
}

/* The position in by_id of the groups of all topics from first to last, and how many there are. */
static size_t topic_range(const struct iggy_groups *g, uint64_t first, uint64_t last, size_t *first_out) {
    struct group_key from = {first, 0, STR_NULL}, to = {last, UINT32_MAX, STR_NULL};
    *first_out = sorted_place(&g->by_id, group_by_id, &from);
    return sorted_place(&g->by_id, group_by_id, &to) - *first_out;
}

/* ---- committed offsets ---- */

struct offsets_reader {
    struct committed_offsets offsets;
    struct store *store;
    const struct topic *topic;
    uint32_t group_id;
};

static int64_t offsets_reader_read(const struct committed_offsets *offsets, uint32_t partition) {
    const struct offsets_reader *r = container_of(offsets, const struct offsets_reader, offsets);
    char owner[OFFSET_OWNER_BYTES];
    struct arena a;
    struct store_offset stored;

    arena_init(&a, NULL, 0, 0); /* for metadata, which only Kafka's offsets have */
    const enum status st = store_offset_get(r->store, offset_owner(owner, IGGY_CONSUMER_GROUP, r->group_id),
                                            &topic_info(r->topic)->id, (int32_t)partition, &a, &stored);
    arena_release(&a);
    return st ? -1 : stored.offset;
}

static struct offsets_reader offsets_reader_of(const struct iggy_groups *g, const struct topic *t,
                                               uint32_t group_id) {
    return (struct offsets_reader){{offsets_reader_read}, g->store, t, group_id};
}

/* ---- adding and removing; under the lock ---- */

static void group_free(struct topic_group *group) {
    if (!group)
        return;
    for (size_t i = 0; i < group->assignment.members.count; i++)
        mem_free(container_of(group->assignment.members.rows[i], struct member, assignee));
    assignment_release(&group->assignment);
    mem_free(group->name);
    mem_free(group);
}

/* NULL: no memory. */
static struct topic_group *group_new(uint64_t topic, uint32_t id, struct str name) {
    struct topic_group *group = mem_take_zeroed(1, sizeof *group);
    if (!group)
        return NULL;
    group->topic = topic;
    group->id = id;
    assignment_init(&group->assignment);
    group->name = mem_text(name);
    if (group->name)
        return group;
    group_free(group);
    return NULL;
}

static enum status groups_reserve(struct iggy_groups *g) {
    enum status st = sorted_reserve(&g->by_id, 1);
    return st ? st : sorted_reserve(&g->by_name, 1);
}

static void groups_add(struct iggy_groups *g, struct topic_group *group) {
    struct group_key key = key_of(group);
    sorted_put(&g->by_id, sorted_place(&g->by_id, group_by_id, &key), group);
    sorted_put(&g->by_name, sorted_place(&g->by_name, group_by_name, &key), group);
}

/* Removes groups and their members; first: in by_id. */
static void groups_remove(struct iggy_groups *g, size_t first, size_t count) {
    bool has_members = false;
    for (size_t i = first; i < first + count; i++) {
        struct topic_group *group = g->by_id.rows[i];
        struct group_key key = key_of(group);
        sorted_take(&g->by_name, sorted_place(&g->by_name, group_by_name, &key), 1);
        has_members = has_members || group->assignment.members.count > 0;
        g->assigned_count -= group->assignment.partitions_count;
        group->removed = true;
    }
    size_t kept = 0;
    for (size_t i = 0; has_members && i < g->members.count; i++)
        if (!((const struct member *)g->members.rows[i])->group->removed)
            g->members.rows[kept++] = g->members.rows[i];
    if (has_members)
        g->members.count = kept;
    for (size_t i = first; i < first + count; i++)
        group_free(g->by_id.rows[i]);
    sorted_take(&g->by_id, first, count);
}

/* Has no effect if the group was removed meanwhile. */
static void group_remove(struct iggy_groups *g, const struct group_key *key) {
    size_t place = sorted_place(&g->by_id, group_by_id, key);
    if (place < g->by_id.count && group_by_id(key, g->by_id.rows[place]) == 0)
        groups_remove(g, place, 1);
}

/* Removes the groups of topics that were deleted without groups_forget_topic, for example by a Kafka client. */
static void groups_sweep(struct iggy_groups *g) {
    uint64_t oldest, newest;
    store_changes_known(g->store, &oldest, &newest);
    if (newest == g->swept_change)
        return;

    g->swept_change = newest;
    for (size_t at = 0; at < g->by_id.count;) {
        uint64_t topic = ((const struct topic_group *)g->by_id.rows[at])->topic;
        size_t first, count = topic_range(g, topic, topic, &first);
        struct topic *t = store_topic_by_number(g->store, (uint32_t)(topic >> 32), (uint32_t)topic);
        if (t)
            at += count;
        else
            groups_remove(g, first, count);
        topic_unref(t);
    }
}

/* Takes m out of its group, but not out of g->members. */
static void member_leave(struct iggy_groups *g, struct member *m) {
    assignment_leave(&m->group->assignment, &m->assignee);
    if (m->group->assignment.members.count == 0)
        group_resize(g, m->group, 0);
    mem_free(m);
}

/* ---- opening ---- */

static enum status load_group(void *groups, const struct store_group *from) {
    struct iggy_groups *g = groups;
    if (groups_reserve(g))
        return ST_NO_MEMORY;
    struct topic_group *group =
        group_new(topic_key(from->stream_id, from->topic_id), from->group_id, from->name);
    if (!group)
        return ST_NO_MEMORY;
    groups_add(g, group);
    return ST_OK;
}

enum status groups_open(struct store *store, struct iggy_groups **out) {
    struct iggy_groups *g = mem_take_zeroed(1, sizeof *g);
    if (!g)
        return ST_NO_MEMORY;
    g->store = store;
    g->assigned_max = limit_of("iggy_assigned_partitions", GROUPS_ASSIGNED_MAX);
    pthread_mutex_init(&g->changes, NULL);
    pthread_mutex_init(&g->lock, NULL);
    enum status st = store_each_group(store, load_group, g);
    if (st) {
        groups_close(g);
        return st;
    }
    *out = g;
    return ST_OK;
}

void groups_close(struct iggy_groups *g) {
    if (!g)
        return;
    for (size_t i = 0; i < g->by_id.count; i++)
        group_free(g->by_id.rows[i]);
    sorted_release(&g->by_id);
    sorted_release(&g->by_name);
    sorted_release(&g->members);
    pthread_mutex_destroy(&g->lock);
    pthread_mutex_destroy(&g->changes);
    mem_free(g);
}

/* ---- reading ---- */

uint32_t groups_find(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                     uint32_t *group_id_out) {
    pthread_mutex_lock(&g->lock);
    const struct topic_group *group = group_find(g, t, id);
    if (group)
        *group_id_out = group->id;
    pthread_mutex_unlock(&g->lock);
    return group ? 0 : not_found(id);
}

enum ownership groups_ownership(struct iggy_groups *g, const struct topic *t, uint32_t group_id,
                                uint64_t session_number, uint32_t partition) {
    struct iggy_identifier id = iggy_by_id(group_id);
    pthread_mutex_lock(&g->lock);
    const enum ownership ownership = member_ownership(member_find(g, t, &id, session_number), partition);
    pthread_mutex_unlock(&g->lock);
    return ownership;
}

bool groups_next_partition(struct iggy_groups *g, const struct topic *t, uint32_t group_id,
                           uint64_t session_number, uint32_t *partition_out) {
    struct iggy_identifier id = iggy_by_id(group_id);
    pthread_mutex_lock(&g->lock);
    struct member *m = member_find(g, t, &id, session_number);
    const bool found = m && m->assignee.pollable_count > 0;
    if (found) {
        while (member_ownership(m, m->turn) != OWNERSHIP_POLL)
            m->turn = m->turn < m->group->assignment.partitions_count ? m->turn + 1 : 0;
        *partition_out = m->turn++;
    }
    pthread_mutex_unlock(&g->lock);
    return found;
}

/* False: no memory. */
static bool member_partitions(const struct topic_group *group, const struct assignee *m, enum ownership least,
                              struct arena *a, struct iggy_number **out, uint32_t *count_out) {
    *out = arena_take_array(a, struct iggy_number, m->pollable_count + m->revoked_count);
    if (*out)
        *count_out = assignment_list(&group->assignment, m, least, *out);
    return *out != NULL;
}

/* False: no memory. */
static bool group_describe(const struct topic_group *group, const struct topic *t, struct arena *a,
                           struct iggy_group *out) {
    *out = (struct iggy_group){.id = group->id,
                               .partitions_count = (uint32_t)topic_partitions_count(t),
                               .members_count = (uint32_t)group->assignment.members.count,
                               .name = arena_text(a, str_of(group->name))};
    return out->name.ptr != NULL;
}

uint32_t groups_get(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                    struct arena *a, struct iggy_get_group_res *out) {
    bool good = true;
    *out = (struct iggy_get_group_res){.found = false};
    pthread_mutex_lock(&g->lock);
    struct topic_group *group = group_find(g, t, id);
    if (group) {
        group_refresh(g, group, t);
        out->found = true;
        out->members_count = (uint32_t)group->assignment.members.count;
        out->members = arena_take_array(a, struct iggy_member, out->members_count);
        good = out->members && group_describe(group, t, a, &out->group);
        for (uint32_t i = 0; good && i < out->members_count; i++) {
            const struct assignee *from = group->assignment.members.rows[i];
            struct iggy_member *m = &out->members[i];
            m->id = from->id;
            good = member_partitions(group, from, OWNERSHIP_COMMIT, a, &m->partitions, &m->partitions_count);
        }
    }
    pthread_mutex_unlock(&g->lock);
    return good ? 0 : IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
}

uint32_t groups_list(struct iggy_groups *g, const struct topic *t, uint32_t first_id, uint32_t count_max,
                     struct arena *a, struct iggy_get_groups_res *out) {
    struct group_key key = key_in(t, first_id), last = key_in(t, UINT32_MAX);
    pthread_mutex_lock(&g->lock);
    const size_t first = sorted_place(&g->by_id, group_by_id, &key);
    size_t count = sorted_place(&g->by_id, group_by_id, &last) - first;
    count = count < count_max ? count : count_max;
    *out = (struct iggy_get_groups_res){.groups = arena_take_array(a, struct iggy_group, count),
                                        .groups_count = (uint32_t)count};
    bool good = out->groups != NULL;
    for (size_t i = 0; good && i < count; i++)
        good = group_describe(g->by_id.rows[first + i], t, a, &out->groups[i]);
    pthread_mutex_unlock(&g->lock);
    return good ? 0 : IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
}

uint32_t groups_sync(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                     uint64_t session_number, struct arena *a, struct iggy_sync_group_res *out) {
    *out = (struct iggy_sync_group_res){.is_member = false};
    pthread_mutex_lock(&g->lock);
    const struct member *m = member_find(g, t, id, session_number);
    uint32_t code = m ? group_refresh(g, m->group, t) : 0;
    if (m && !code) {
        out->is_member = true;
        out->generation = m->group->assignment.generation;
        if (!member_partitions(m->group, &m->assignee, OWNERSHIP_POLL, a, &out->partitions,
                               &out->partitions_count))
            code = IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
    }
    pthread_mutex_unlock(&g->lock);
    return code;
}

uint32_t groups_of_session(struct iggy_groups *g, uint64_t session_number, struct arena *a,
                           struct iggy_client_group **out, uint32_t *count_out) {
    size_t first;
    pthread_mutex_lock(&g->lock);
    size_t count = session_range(g, session_number, &first);
    struct iggy_client_group *list = arena_take_array(a, struct iggy_client_group, count);
    for (size_t i = 0; list && i < count; i++) {
        const struct topic_group *group = ((const struct member *)g->members.rows[first + i])->group;
        list[i] =
            (struct iggy_client_group){(uint32_t)(group->topic >> 32), (uint32_t)group->topic, group->id};
    }
    pthread_mutex_unlock(&g->lock);
    *out = list;
    *count_out = (uint32_t)count;
    return list ? 0 : IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
}

void groups_write_limit(struct iggy_groups *g, FILE *to) {
    limit_write(&groups_limit, groups_count(g), to);
}

uint32_t groups_count(struct iggy_groups *g) {
    pthread_mutex_lock(&g->lock);
    groups_sweep(g);
    size_t count = g->by_id.count;
    pthread_mutex_unlock(&g->lock);
    return (uint32_t)count;
}

/* ---- creating and deleting ---- */

void groups_forget_topic(struct iggy_groups *g, uint32_t stream_id, uint32_t topic_id) {
    size_t first;
    pthread_mutex_lock(&g->lock);
    size_t count = topic_range(g, topic_key(stream_id, topic_id == UINT32_MAX ? 0 : topic_id),
                               topic_key(stream_id, topic_id), &first);
    groups_remove(g, first, count);
    pthread_mutex_unlock(&g->lock);
}

/* Checks the name and the limit, and reserves memory for the new group, so that nothing can fail after the write. 5004, 5010. */
static uint32_t group_prepare(struct iggy_groups *g, const struct topic *t, struct str name) {
    struct iggy_identifier by_name = iggy_by_name(name);
    uint32_t code;
    pthread_mutex_lock(&g->lock);
    if ((int64_t)g->by_id.count >= limit_max(&groups_limit))
        groups_sweep(g);
    if (group_find(g, t, &by_name))
        code = IGGY_ERR_CONSUMER_GROUP_NAME_ALREADY_EXISTS;
    else if (limit_is_exceeded(&groups_limit, (int64_t)g->by_id.count + 1, LSTR("group", name)))
        code = IGGY_ERR_TOO_MANY_CONSUMER_GROUPS;
    else
        code = code_of_status(groups_reserve(g));
    pthread_mutex_unlock(&g->lock);
    return code;
}

/* With `changes` locked. */
static uint32_t group_create(struct iggy_groups *g, const struct topic *t, struct str name,
                             uint32_t *group_id_out) {
    const struct topic_info *info = topic_info(t);
    uint32_t code = group_prepare(g, t, name);
    if (code)
        return code;
    struct topic_group *group = group_new(topic_key(info->stream_id, info->topic_id), 0, name);
    enum status st =
        group ? store_group_add(g->store, info->stream_id, info->topic_id, name, &group->id) : ST_NO_MEMORY;
    if (st) {
        group_free(group);
        return st == ST_EXISTS      ? IGGY_ERR_CONSUMER_GROUP_NAME_ALREADY_EXISTS
               : st == ST_NOT_FOUND ? IGGY_ERR_TOPIC_ID_NOT_FOUND
                                    : code_of_status(st);
    }
    struct group_key key = key_of(group);
    pthread_mutex_lock(&g->lock);
    groups_add(g, group);
    bool deleted = topic_deleted(t); /* groups_forget_topic may have run before groups_add */
    if (deleted)
        group_remove(g, &key);
    pthread_mutex_unlock(&g->lock);
    *group_id_out = key.id;
    return deleted ? IGGY_ERR_TOPIC_ID_NOT_FOUND : 0;
}

uint32_t groups_create(struct iggy_groups *g, const struct topic *t, struct str name,
                       uint32_t *group_id_out) {
    if (name.len < 1 || name.len > IGGY_NAME_BYTES_MAX || memchr(name.ptr, '\0', (size_t)name.len))
        return IGGY_ERR_INVALID_CONSUMER_GROUP_NAME;
    pthread_mutex_lock(&g->changes);
    uint32_t code = group_create(g, t, name, group_id_out);
    pthread_mutex_unlock(&g->changes);
    return code;
}

/* Group ids are never used again, so offsets that could not be deleted only waste disk space. */
static void delete_offsets(struct iggy_groups *g, const struct topic *t, uint32_t group_id) {
    static const uint8_t kinds[] = {IGGY_CONSUMER_GROUP, IGGY_EXTERNAL_GROUP};
    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        char buffer[OFFSET_OWNER_BYTES];
        struct str owner = offset_owner(buffer, kinds[i], group_id);
        enum status st = store_offsets_remove(g->store, owner, &topic_info(t)->id, -1, NULL);
        if (st)
            log_line_limited(LOG_WARN, "iggy", "offsets of a deleted group could not be deleted",
                             LTEXT("cause", status_text(st)));
    }
}

uint32_t groups_delete(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id) {
    const struct topic_info *info = topic_info(t);
    struct group_key key = key_in(t, 0);
    pthread_mutex_lock(&g->changes);
    uint32_t code = groups_find(g, t, id, &key.id);
    if (!code) {
        enum status st = store_group_remove(g->store, info->stream_id, info->topic_id, key.id);
        code = st == ST_NOT_FOUND ? not_found(id) : code_of_status(st);
    }
    if (!code) {
        pthread_mutex_lock(&g->lock);
        group_remove(g, &key);
        pthread_mutex_unlock(&g->lock);
        delete_offsets(g, t, key.id);
    }
    pthread_mutex_unlock(&g->changes);
    return code;
}

/* ---- members ---- */

static uint32_t member_add(struct iggy_groups *g, struct topic_group *group, const struct topic *t,
                           uint64_t session, int64_t now_ms) {
    size_t first;
    struct member_key key = {session, key_of(group)};
    if (session_range(g, session, &first) >= GROUPS_PER_SESSION_MAX || g->members.count >= GROUPS_MEMBERS_MAX)
        return IGGY_ERR_TOO_MANY_CONSUMER_GROUPS;

    assignment_expire(&group->assignment, now_ms);
    const uint32_t code = group_resize(g, group, (uint32_t)topic_partitions_count(t));
    if (code)
        return code;

    const struct offsets_reader reader = offsets_reader_of(g, t, group->id);
    struct member *m = sorted_reserve(&g->members, 1) ? NULL : mem_take_zeroed(1, sizeof *m);
    if (!m || assignment_join(&group->assignment, &m->assignee, &reader.offsets, now_ms)) {
        mem_free(m);
        group_refresh(g, group, t); /* frees the partitions of a group without members */
        return IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
    }

    m->group = group;
    m->session = session;
    sorted_put(&g->members, sorted_place(&g->members, member_by_group, &key), m);
    return 0;
}

uint32_t groups_join(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                     uint64_t session_number, int64_t now_ms) {
    pthread_mutex_lock(&g->lock);
    struct topic_group *group = group_find(g, t, id);
    uint32_t code = group ? 0 : not_found(id);
    if (group && !member_of_group(g, group, session_number))
        code = member_add(g, group, t, session_number, now_ms);
    pthread_mutex_unlock(&g->lock);
    return code;
}

uint32_t groups_leave(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                      uint64_t session_number) {
    pthread_mutex_lock(&g->lock);
    struct topic_group *group = group_find(g, t, id);
    struct member *m = group ? member_of_group(g, group, session_number) : NULL;
    if (m) {
        struct member_key key = {session_number, key_of(group)};
        sorted_take(&g->members, sorted_place(&g->members, member_by_group, &key), 1);
        member_leave(g, m);
    }
    pthread_mutex_unlock(&g->lock);
    return !group ? not_found(id) : m ? 0 : IGGY_ERR_CONSUMER_GROUP_MEMBER_NOT_FOUND;
}

void groups_forget_session(struct iggy_groups *g, uint64_t session_number) {
    size_t first;
    pthread_mutex_lock(&g->lock);
    size_t count = session_range(g, session_number, &first);
    for (size_t i = 0; i < count; i++)
        member_leave(g, g->members.rows[first + i]);
    sorted_take(&g->members, first, count);
    pthread_mutex_unlock(&g->lock);
}

/* ---- events that move partitions ---- */

bool groups_note_poll(struct iggy_groups *g, const struct topic *t, uint32_t group_id,
                      uint64_t session_number, uint32_t partition, int64_t offset, bool may_prefetch) {
    struct iggy_identifier id = iggy_by_id(group_id);
    pthread_mutex_lock(&g->lock);
    const struct member *m = member_find(g, t, &id, session_number);
    const bool may_poll = member_ownership(m, partition) == OWNERSHIP_POLL;
    if (may_poll)
        assignment_note_poll(&m->group->assignment, partition, offset, may_prefetch);
    pthread_mutex_unlock(&g->lock);
    return may_poll;
}

void groups_note_commit(struct iggy_groups *g, const struct topic *t, uint32_t group_id, uint32_t partition) {
    const struct offsets_reader reader = offsets_reader_of(g, t, group_id);
    struct iggy_identifier id = iggy_by_id(group_id);
    pthread_mutex_lock(&g->lock);
    struct topic_group *group = group_find(g, t, &id);
    if (group)
        assignment_note_commit(&group->assignment, partition, &reader.offsets, clock_ms());
    pthread_mutex_unlock(&g->lock);
}

void groups_note_purge(struct iggy_groups *g, const struct topic *t) {
    const uint64_t topic = key_in(t, 0).topic;
    pthread_mutex_lock(&g->lock);
    size_t first, count = topic_range(g, topic, topic, &first);
    for (size_t i = first; i < first + count; i++)
        assignment_note_purge(&((struct topic_group *)g->by_id.rows[i])->assignment);
    pthread_mutex_unlock(&g->lock);
}

void groups_note_resize(struct iggy_groups *g, const struct topic *t) {
    const uint64_t topic = key_in(t, 0).topic;
    pthread_mutex_lock(&g->lock);
    size_t first, count = topic_range(g, topic, topic, &first);
    for (size_t i = first; i < first + count; i++)
        group_refresh(g, g->by_id.rows[i], t);
    pthread_mutex_unlock(&g->lock);
}
