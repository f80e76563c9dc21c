#include "kafka/groups/patterns.h"

#include "access/access.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/sorted.h"
#include "kafka/pattern.h"
#include "kafka/topic_name.h"
#include "net/work.h"

#define LIST_BYTES_MAX  ((size_t)64 << 20) /* GROUP_PATTERNS_TOPICS_MAX topics of a backend */
#define CLOCK_EACH_MASK 63                 /* the clock is read before every 64th topic */

/* The names of all topics, ascending; one block with their text. */
struct topic_list {
    int32_t count;
    struct str *names;
    struct str *found; /* room for as many: the result of group_patterns_find */
};

struct pattern_row {
    struct str text; /* first, for compare_str */
    int64_t used_ms; /* when a group last used the pattern */
    int64_t version; /* of its matches; 0: none yet */
    uint64_t *bits;  /* one for each topic of the list; NULL: not matched yet. Owned, as the next one */
    uint64_t *next_bits;
    bool is_refused, next_refused;
    bool lacks_user; /* the permissions of its user were not known, so only regular rounds try again */
    bool is_same;    /* next_bits and bits stand for the same topics */
};

struct group_patterns {
    struct group_topics_settings settings;
    struct group_topics *topics;
    struct sorted rows;      /* struct pattern_row *, by text; owned */
    struct topic_list *list; /* for the rows' bits; NULL: none yet */
    int64_t last_version;
    int64_t now_ms;    /* of the latest call */
    int64_t listed_ms; /* when topics were last listed; 0: not yet */
    int32_t changes_seen;
    struct str prepared;
    enum status prepared_status;

    /* One round at a time. No row is removed during it. */
    bool is_matching;
    struct backend_topics all;
    struct arena arena;
    struct pattern_row **matching; /* the rows of this round */
    int32_t matching_count;
    struct topic_list *next_list;      /* NULL: the names have not changed */
    struct backend_topics_part *parts; /* topics that match any pattern */
    int32_t parts_count;
    struct work work;
    struct op matched;
    struct groups_job job;
};

enum status group_patterns_new(const struct group_topics_settings *settings, struct group_topics *topics,
                               struct group_patterns **out) {
    struct group_patterns *t = mem_take_zeroed(1, sizeof *t);
    if (!t)
        return ST_NO_MEMORY;
    t->settings = *settings;
    t->topics = topics;
    t->prepared = STR_NULL;
    *out = t;
    return ST_OK;
}

static void row_free(struct pattern_row *row) {
    mem_free(row->bits);
    mem_free(row->next_bits);
    mem_free(row);
}

void group_patterns_free(struct group_patterns *t) {
    if (!t)
        return;
    for (size_t i = 0; i < t->rows.count; i++)
        row_free(t->rows.rows[i]);
    sorted_release(&t->rows);
    mem_free(t->list);
    mem_free(t->next_list);
    arena_release(&t->arena);
    mem_free(t);
}

/* ---- patterns of users ---- */

/*
 * Before the text: a byte with which no UTF-8 begins, then the user's id, time of creation, host and name. The name
 * of ACCESS_NO_USER has more room.
 */
#define USER_MARK    '\xff'
#define USER_CREATED (1 + (int32_t)sizeof(uint32_t))
#define USER_HOST    (USER_CREATED + (int32_t)sizeof(uint64_t))
#define USER_NAME    (USER_HOST + (int32_t)sizeof(struct acl_host))
#define USER_BYTES   (USER_NAME + ACCESS_NAME_BYTES)
static_assert(USER_BYTES == 80, "patterns are stored with their group, so this layout must stay");

static int32_t user_bytes_of(uint32_t id) {
    return id == ACCESS_NO_USER ? USER_NAME + ACCESS_PRINCIPAL_BYTES : USER_BYTES;
}

/* The bytes before the text. 0: the pattern has no user. */
static int32_t pattern_user_bytes(struct str pattern) {
    uint32_t id;
    if (pattern.len < USER_BYTES || pattern.ptr[0] != USER_MARK)
        return 0;

    memcpy(&id, pattern.ptr + 1, sizeof id);
    return pattern.len >= user_bytes_of(id) ? user_bytes_of(id) : 0;
}

struct str group_patterns_of(struct arena *a, const struct access_user *user, struct str text) {
    if (!user || user->id == ACCESS_READ_WRITE || text.len <= 0) /* both see all topics */
        return text;
    const int32_t user_bytes = user_bytes_of(user->id);
    char *out = arena_take(a, (size_t)(user_bytes + text.len));
    if (!out)
        return STR_NULL;
    out[0] = USER_MARK;
    memcpy(out + 1, &user->id, sizeof user->id);
    memcpy(out + USER_CREATED, &user->created_us, sizeof user->created_us);
    if (access_has_users(user->access)) /* otherwise no ACL names a host, and all hosts share the pattern */
        memcpy(out + USER_HOST, &user->host, sizeof user->host);
    memcpy(out + USER_NAME, user->name, strnlen(user->name, (size_t)(user_bytes - USER_NAME)));
    memcpy(out + user_bytes, text.ptr, (size_t)text.len);
    return (struct str){out, user_bytes + text.len};
}

struct str group_patterns_text(struct str pattern) {
    const int32_t user_bytes = pattern_user_bytes(pattern);
    return user_bytes > 0 ? (struct str){pattern.ptr + user_bytes, pattern.len - user_bytes} : pattern;
}

bool group_patterns_is_of(struct str pattern, const struct access_user *user) {
    return user && pattern_user_bytes(pattern) == USER_BYTES &&
           memcmp(pattern.ptr + 1, &user->id, sizeof user->id) == 0 &&
           memcmp(pattern.ptr + USER_CREATED, &user->created_us, sizeof user->created_us) == 0;
}

/* ---- rows ---- */

/* NULL: no room, or no memory. */
static struct pattern_row *row_add(struct group_patterns *t, struct str text) {
    if (t->rows.count >= GROUP_PATTERNS_MAX)
        log_line_limited(LOG_WARN, "kafka",
                         "too many different patterns of subscriptions; a further one is refused",
                         LINT("limit", GROUP_PATTERNS_MAX));
    if (t->rows.count >= GROUP_PATTERNS_MAX || text.len <= 0 || sorted_reserve(&t->rows, 1))
        return NULL;
    struct pattern_row *row = mem_take_zeroed(1, sizeof *row + (size_t)text.len);
    if (!row)
        return NULL;
    memcpy(row + 1, text.ptr, (size_t)text.len);
    row->text = (struct str){(const char *)(row + 1), text.len};
    sorted_put(&t->rows, sorted_place(&t->rows, compare_str, &text), row);
    return row;
}

/* The next topic from *at on that a pattern matches; NULL: there is none. */
static const struct str *match_next(const struct topic_list *list, const uint64_t *bits, int32_t *at) {
    while (*at < list->count) {
        int32_t i = (*at)++;
        if (bits[i / 64] >> i % 64 & 1)
            return &list->names[i];
    }
    return NULL;
}

void group_patterns_prepare(struct group_patterns *t, struct str pattern, enum status st, int64_t now_ms) {
    t->now_ms = now_ms;
    t->prepared = pattern;
    t->prepared_status = st;
}

enum group_pattern group_patterns_find(struct group_patterns *t, struct str pattern,
                                       struct group_matches *out) {
    enum status st = str_equal(t->prepared, pattern) ? t->prepared_status : ST_OK;
    struct pattern_row *row = sorted_find(&t->rows, compare_str, &pattern);
    if (!row && st)
        return st == ST_INVALID ? GROUP_PATTERN_INVALID : GROUP_PATTERN_NOT_AVAILABLE;
    if (!row)
        row = row_add(t, pattern);
    if (!row)
        return GROUP_PATTERN_NOT_AVAILABLE;
    row->used_ms = t->now_ms;
    if (row->is_refused)
        return GROUP_PATTERN_INVALID;
    if (!row->bits)
        return GROUP_PATTERN_NOT_KNOWN_YET;
    if (out && out->version != row->version) {
        int32_t at = 0;
        *out = (struct group_matches){.names = t->list->found, .version = row->version};
        for (const struct str *name; (name = match_next(t->list, row->bits, &at));)
            t->list->found[out->count++] = *name;
    }
    return GROUP_PATTERN_KNOWN;
}

/* ---- a round, in the pool ---- */

/* Keeps the topics that can match. */
static void topics_filter(struct backend_topics *all) {
    int32_t count = 0;
    for (int32_t i = 0; i < all->topics_count && count < GROUP_PATTERNS_TOPICS_MAX; i++) {
        const struct backend_topic *topic = &all->topics[i];
        if (topic_name_is_valid(topic->name) && !uuid_is_zero(&topic->id)) /* clients name it by its id */
            all->topics[count++] = *topic;
    }
    all->topics_count = count;
}

/* NULL: out of memory. */
static struct topic_list *list_new(const struct backend_topics *all) {
    size_t text_bytes = 0, names_bytes = (size_t)all->topics_count * sizeof(struct str);
    for (int32_t i = 0; i < all->topics_count; i++)
        text_bytes += (size_t)all->topics[i].name.len;
    struct topic_list *list = mem_take(sizeof *list + 2 * names_bytes + text_bytes);
    if (!list)
        return NULL;
    *list = (struct topic_list){.count = all->topics_count, .names = (struct str *)(list + 1)};
    list->found = list->names + list->count;
    char *text = (char *)(list->found + list->count);
    for (int32_t i = 0; i < list->count; i++) {
        struct str name = all->topics[i].name;
        list->names[i] = (struct str){memcpy(text, name.ptr, (size_t)name.len), name.len};
        text += name.len;
    }
    return list;
}

static bool matches_same(const struct topic_list *a, const uint64_t *a_bits, const struct topic_list *b,
                         const uint64_t *b_bits) {
    const struct str *x, *y;
    int32_t i = 0, j = 0;
    do {
        x = match_next(a, a_bits, &i);
        y = match_next(b, b_bits, &j);
    } while (x && y && str_equal(*x, *y));
    return !x && !y;
}

/* Matches each topic that the user may see. ST_TOO_BIG: it takes too long. ST_NO_MEMORY. ST_UNAVAILABLE: as access_ask. */
static enum status bits_fill(const struct group_patterns *t, const struct access_user *user,
                             const struct pattern *p, bool is_first, uint64_t *bits) {
    int32_t count = t->all.topics_count;
    int64_t until_us = clock_thread_us() + GROUP_PATTERNS_MATCH_US + count * GROUP_PATTERNS_MATCH_TOPIC_US;
    for (int32_t i = 0; i < count; i++) {
        const struct backend_topic *topic = &t->all.topics[i];
        bool matches;
        if ((i & CLOCK_EACH_MASK) == 0 && clock_thread_us() > until_us)
            return ST_TOO_BIG;
        const struct question q = {ACTION_DESCRIBE_TOPIC, topic->stream_id, topic->topic_id, topic->name};
        enum status st = access_ask(user, &q);
        if (st == ST_UNAVAILABLE && is_first)
            return st;
        if (st)
            continue;
        st = pattern_match(p, topic->name, &matches);
        if (st)
            return st;
        bits[i / 64] |= (uint64_t)matches << i % 64;
    }
    return ST_OK;
}

/* Sets next_bits, also if the pattern is refused. ST_NO_MEMORY. */
static enum status row_match(const struct group_patterns *t, struct pattern_row *row,
                             const struct topic_list *list) {
    struct pattern *p = NULL;
    const char *ignored;
    struct access_user user = {0};
    const int32_t user_bytes = pattern_user_bytes(row->text);
    if (user_bytes > 0) {
        user.access = *t->settings.access;
        memcpy(&user.id, row->text.ptr + 1, sizeof user.id);
        memcpy(&user.created_us, row->text.ptr + USER_CREATED, sizeof user.created_us);
        memcpy(&user.host, row->text.ptr + USER_HOST, sizeof user.host);
        memcpy(user.name, row->text.ptr + USER_NAME, (size_t)(user_bytes - USER_NAME - 1));
    }
    row->next_bits = mem_take_zeroed((size_t)list->count / 64 + 1, sizeof *row->next_bits);
    if (!row->next_bits)
        return ST_NO_MEMORY;
    enum status st = pattern_new(group_patterns_text(row->text), false, &p, &ignored);
    if (!st)
        st = bits_fill(t, user.access ? &user : NULL, p, !row->bits, row->next_bits);
    pattern_free(p);
    /* The member of a restored group keeps its topics until its user has logged in to this gateway. */
    row->lacks_user = st == ST_UNAVAILABLE;
    if (row->lacks_user) {
        mem_free(row->next_bits);
        row->next_bits = NULL;
        return ST_OK;
    }
    row->next_refused = st == ST_INVALID || st == ST_TOO_BIG;
    row->is_same = row->bits && matches_same(t->list, row->bits, list, row->next_bits);
    return row->next_refused ? ST_OK : st;
}

/* The topics that match any pattern, for group_topics_put. */
static enum status parts_fill(struct group_patterns *t, const struct topic_list *list) {
    int32_t words = list->count / 64 + 1, at = 0;
    uint64_t *any = arena_take_array(&t->arena, uint64_t, words);
    t->parts_count = 0;
    t->parts = arena_take_array(&t->arena, struct backend_topics_part, list->count);
    if (!t->parts || !any)
        return ST_NO_MEMORY;
    for (int32_t i = 0; i < t->matching_count; i++) {
        const struct pattern_row *row = t->matching[i];
        const uint64_t *bits = row->next_bits ? row->next_bits : row->bits;
        for (int32_t j = 0; bits && j < words; j++)
            any[j] |= bits[j];
    }
    for (const struct str *name; (name = match_next(list, any, &at));)
        t->parts[t->parts_count++] =
            (struct backend_topics_part){.topic = *name, .found = t->all.topics[name - list->names]};
    return ST_OK;
}

static void round_run(struct work *work) {
    struct group_patterns *t = container_of(work, struct group_patterns, work);
    topics_filter(&t->all);
    bool same = t->list && t->list->count == t->all.topics_count;
    for (int32_t i = 0; same && i < t->list->count; i++)
        same = str_equal(t->list->names[i], t->all.topics[i].name);
    t->next_list = same ? NULL : list_new(&t->all);
    const struct topic_list *list = same ? t->list : t->next_list;
    enum status st = list ? ST_OK : ST_NO_MEMORY;
    for (int32_t i = 0; !st && i < t->matching_count; i++) {
        struct pattern_row *row = t->matching[i];
        bool is_current =
            same && row->bits && pattern_user_bytes(row->text) == 0; /* permissions may change */
        if (!row->is_refused && !is_current)
            st = row_match(t, row, list);
    }
    if (!st)
        st = parts_fill(t, list);
    op_complete(&t->matched, st);
}

/* ---- a round, on the coordinator's loop ---- */

static bool row_is_new(const struct pattern_row *row) {
    return !row->bits && !row->is_refused && !row->lacks_user;
}

/* Returns whether the pattern matches other topics than before. */
static bool row_put(struct group_patterns *t, struct pattern_row *row) {
    if (!row->next_bits)
        return false;
    mem_free(row->bits);
    row->bits = row->next_bits;
    row->next_bits = NULL;
    row->is_refused = row->next_refused;
    if (row->is_refused) {
        mem_free(row->bits);
        row->bits = NULL;
        log_line_limited(LOG_WARN, "kafka", "a subscription's pattern takes too long to match; it is refused",
                         LSTR("pattern", group_patterns_text(row->text)));
    } else if (!row->is_same) {
        row->version = ++t->last_version;
        return true;
    }
    return false;
}

static void round_put(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct group_patterns *t = container_of(job, struct group_patterns, job);
    bool changed = false;
    if (t->next_list) {
        mem_free(t->list);
        t->list = t->next_list;
        t->next_list = NULL;
    }
    for (int32_t i = 0; i < t->matching_count; i++)
        changed |= row_put(t, t->matching[i]);
    t->now_ms = now_ms;
    group_topics_put(t->topics, c, t->parts, t->parts_count, now_ms);
    if (changed)
        coordinator_topics_changed(c);
    groups_job_end(job);
}

static void round_end(struct group_patterns *t) {
    arena_release(&t->arena);
    t->is_matching = false;
}

static void round_on_put(struct op *op) {
    struct group_patterns *t = container_of(op, struct group_patterns, job.op);
    bool any_new = false;
    round_end(t);
    for (size_t i = 0; i < t->rows.count; i++)
        any_new |= row_is_new(t->rows.rows[i]);
    if (any_new) /* added during the round; the next heartbeat may come late */
        group_patterns_refresh(t, t->now_ms);
}

static void round_on_matched(struct op *op) {
    struct group_patterns *t = container_of(op, struct group_patterns, matched);
    if (op->status == ST_OK) {
        groups_submit(*t->settings.groups, &t->job, round_put, t->settings.loop, round_on_put);
        return;
    }
    /* The old list and its bits stay. */
    mem_free(t->next_list);
    t->next_list = NULL;
    for (int32_t i = 0; i < t->matching_count; i++) {
        mem_free(t->matching[i]->next_bits);
        t->matching[i]->next_bits = NULL;
    }
    round_end(t);
}

static void round_on_topics(struct op *op) {
    struct group_patterns *t = container_of(op, struct group_patterns, all.op);
    if (!op->status && !t->all.status && !group_topics_is_stopped(t->topics))
        t->matching = arena_take_array(&t->arena, struct pattern_row *, t->rows.count);
    else
        t->matching = NULL;
    if (!t->matching) {
        round_end(t);
        return;
    }
    t->matching_count = (int32_t)t->rows.count;
    memcpy(t->matching, t->rows.rows, t->rows.count * sizeof(struct pattern_row *));
    op_init(&t->matched, t->settings.loop, round_on_matched);
    op_start(&t->matched, NULL);
    work_submit(WORK_RECORDS, &t->work, round_run);
}

/* Removes patterns that no group uses. Returns whether there are patterns to match now. */
static bool rows_are_due(struct group_patterns *t, int32_t changes) {
    int64_t wait_ms = changes == t->changes_seen ? GROUP_PATTERNS_LIST_MS : GROUP_PATTERNS_CHANGED_MS;
    bool is_due = t->listed_ms == 0 || t->now_ms - t->listed_ms >= wait_ms;
    size_t kept = 0;
    for (size_t i = 0; i < t->rows.count; i++) {
        struct pattern_row *row = t->rows.rows[i];
        if (t->now_ms - row->used_ms > GROUP_TOPICS_UNUSED_MS) {
            row_free(row);
        } else {
            is_due |= row_is_new(row);
            t->rows.rows[kept++] = row;
        }
    }
    t->rows.count = kept;
    return is_due && kept > 0;
}

void group_patterns_refresh(struct group_patterns *t, int64_t now_ms) {
    int32_t changes = group_topics_changes(t->topics);
    t->now_ms = now_ms;
    if (t->is_matching || group_topics_is_stopped(t->topics) || !rows_are_due(t, changes))
        return;
    t->is_matching = true;
    t->listed_ms = now_ms;
    t->changes_seen = changes;
    arena_init(&t->arena, NULL, 0, LIST_BYTES_MAX);
    t->all = (struct backend_topics){
        .arena = &t->arena, .all = true, .deadline_ms = now_ms + GROUP_TOPICS_WAIT_MS};
    op_init(&t->all.op, t->settings.loop, round_on_topics);
    backend_topics(t->settings.backend, &t->all);
}
