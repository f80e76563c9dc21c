/* Calls about topics. Changes run in the work pool, one topic after the other. */
#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/namesakes.h"
#include "base/clock.h"
#include "base/mem.h"
#include "mapping/topic_map.h"

/* ---- find ---- */

static enum status topic_describe(struct embedded *b, const struct topic *t,
                                  const struct backend_topics *call, struct backend_topic *out) {
    const struct topic_info *info = topic_info(t);
    const int64_t replicas = rules_of_topic(b, t).replicas_count;
    *out = (struct backend_topic){
        .name = arena_text(call->arena, info->name_str),
        .id = info->id,
        .stream_id = info->stream_id,
        .topic_id = info->topic_id,
        .partitions_count = topic_partitions_count(t),
        .replicas_count = (int16_t)(replicas > 1 && replicas <= BACKEND_REPLICAS_MAX ? replicas : 1)};
    if (!out->name.ptr || !call->with_settings)
        return out->name.ptr ? ST_OK : ST_NO_MEMORY;
    struct store_topic_settings settings;
    enum status st = topic_settings_copy(t, call->arena, 0, &settings);
    if (st)
        return st;
    out->settings = settings_to_backend(&settings, call->arena);
    out->settings_count = settings.count;
    return out->settings ? ST_OK : ST_NO_MEMORY;
}

/* Topics that Iggy clients have created with names that Kafka does not allow are left out. */
static void topics_list(struct embedded *b, struct backend_topics *call) {
    struct topic **found;
    int32_t count;
    call->status = store_topics(b->store, b->stream, &found, &count);
    if (call->status)
        return;
    call->topics = arena_take_array(call->arena, struct backend_topic, count);
    call->topics_count = 0;
    if (!call->topics)
        call->status = ST_NO_MEMORY;
    for (int32_t i = 0; i < count; i++) {
        bool listed = topic_map_is_kafka_name(topic_info(found[i])->name_str) &&
                      topic_may(b, call->user, topic_use_of(call).action, found[i]) == ST_OK;
        if (!call->status && listed)
            call->status = topic_describe(b, found[i], call, &call->topics[call->topics_count++]);
        topic_unref(found[i]);
    }
    mem_free(found);
}

#define SEARCHED_NAMES_MAX 100 /* the first ones of a request, which are looked for in other streams */

/* False: the topic has to be created. */
static bool topic_find(struct embedded *b, struct backend_topics *call, struct backend_topics_part *part) {
    struct topic *t = part_topic(b, call->user, topic_use_of(call).action, part, NULL);
    if (t)
        part->status = topic_describe(b, t, call, &part->found);
    topic_unref(t);

    const bool is_final = part->status != ST_NOT_FOUND || part->must_exist || call->create_max == 0;
    if (is_final && part->status == ST_NOT_FOUND && part - call->parts < SEARCHED_NAMES_MAX)
        namesakes_check(b->store, b->stream, part->topic, false);
    return is_final;
}

static enum status topic_create(struct embedded *b, const struct store_topic_new *topic,
                                struct uuid *id_out) {
    struct topic *t;
    enum status st = store_topic_create(b->store, topic, &t);
    if (st && st != ST_EXISTS && st != ST_POLICY)
        log_line_limited(LOG_ERROR, "store", "topic not created", LNAME("topic", topic->name),
                         LTEXT("cause", status_text(st)));
    if (st)
        return st;
    *id_out = topic_info(t)->id;
    topic_unref(t);
    log_line(LOG_INFO, "store", "topic created", LNAME("topic", topic->name),
             LINT("partitions", topic->partitions_count));
    namesakes_check(b->store, b->stream, topic->name, true);
    return ST_OK;
}

static void create_missing(struct embedded *b, void *user) {
    struct backend_topics *call = user;
    for (int32_t i = 0; i < call->parts_count && call->create_max > 0 && clock_ms() < call->deadline_ms;
         i++) {
        struct backend_topics_part *part = &call->parts[i];
        if (part->status != ST_NOT_FOUND || part->must_exist || part->topic.len < 0)
            continue;
        call->create_max--;
        const struct store_topic_new topic = {.stream = b->stream,
                                              .name = part->topic,
                                              .partitions_count = call->partitions_default,
                                              .cluster = b->cluster};
        struct uuid id;
        enum status st = missing_topic_may(b, call->user, ACTION_CREATE_TOPIC, part->topic);
        if (!st)
            st = topic_create(b, &topic, &id);
        if (st && st != ST_EXISTS)
            part->status = st;
        else
            topic_find(b, call, part);
    }
}

void embedded_topics(struct backend *backend, struct backend_topics *call) {
    struct embedded *b = embedded_of(backend);
    bool complete = true;
    call->status = ST_OK;
    if (call->all)
        topics_list(b, call);
    for (int32_t i = 0; i < call->parts_count; i++)
        if (!call->parts[i].status)
            complete &= topic_find(b, call, &call->parts[i]);
    if (!complete) {
        job_start(WORK_ADMIN, backend, call, create_missing);
        return;
    }
    op_start(&call->op, NULL);
    op_complete(&call->op, ST_OK);
}

/* ---- create ---- */

static enum status create_one(struct embedded *b, struct backend_create_part *part) {
    struct arena a;
    arena_init(&a, NULL, 0, SIZE_MAX);
    struct store_topic_settings settings = {
        .items = arena_take_array(&a, struct store_setting, part->settings_count + 1)};
    enum status st = settings.items ? ST_OK : ST_NO_MEMORY;
    for (int32_t i = 0; !st && i < part->settings_count; i++)
        st = settings_change(
            &settings, &a,
            &(struct backend_change){.key = part->settings[i].key, .value = part->settings[i].value});

    char factor[16];
    snprintf(factor, sizeof factor, "%d", (int)part->replicas_count);
    if (!st && part->replicas_count > 1)
        settings.items[settings.count++] = (struct store_setting){TOPIC_KEY_REPLICAS, factor};

    const struct store_topic_new topic = {.stream = b->stream,
                                          .name = part->topic,
                                          .partitions_count = part->partitions_count,
                                          .settings = settings.items,
                                          .settings_count = settings.count,
                                          .cluster = b->cluster};
    if (!st)
        st = topic_create(b, &topic, &part->id);
    arena_release(&a);
    return st;
}

static void create_run(struct embedded *b, void *user) {
    struct backend_create *call = user;
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_create_part *part = &call->parts[i];
        if (!part->status)
            part->status = missing_topic_may(b, call->user, ACTION_CREATE_TOPIC, part->topic);
        if (part->status)
            continue;
        struct topic *existing = store_topic_find(b->store, b->stream, part->topic);
        if (existing)
            part->status = ST_EXISTS;
        else if (clock_ms() >= call->deadline_ms)
            part->status = ST_TIMED_OUT;
        else if (!call->validate_only)
            part->status = create_one(b, part);
        topic_unref(existing);
    }
}

void embedded_create(struct backend *b, struct backend_create *call) {
    job_start(WORK_ADMIN, b, call, create_run);
}

/* embedded_<name>, which calls <name>_one for each topic. */
#define TOPIC_CALL(name, action)                                           \
    static void name##_run(struct embedded *b, void *user) {               \
        struct backend_##name *call = user;                                \
        CHANGE_TOPICS(b, action, call, name##_one);                        \
    }                                                                      \
    void embedded_##name(struct backend *b, struct backend_##name *call) { \
        job_start(WORK_ADMIN, b, call, name##_run);                        \
    }

/* ---- delete ---- */

static enum status delete_one(struct embedded *b, struct topic *t, void *user, void *part_of_call) {
    const struct backend_delete *call = user;
    struct backend_delete_part *part = part_of_call;
    const struct str name = topic_info(t)->name_str;
    if (part->topic.len < 0)
        part->topic = arena_text(call->arena, name);
    if (clock_ms() >= call->deadline_ms)
        return ST_TIMED_OUT;
    enum status st = store_topic_delete(b->store, t);
    if (!st)
        log_line(LOG_INFO, "store", "topic deleted", LNAME("topic", name), LSTREAM(t));
    else if (st != ST_NOT_FOUND)
        log_line_limited(LOG_ERROR, "store", "topic not deleted", LNAME("topic", name),
                         LTEXT("cause", status_text(st)), LSTREAM(t));
    return st;
}

TOPIC_CALL(delete, ACTION_DELETE_TOPIC)

/* ---- grow ---- */

static enum status grow_one(struct embedded *b, struct topic *t, void *user, void *part_of_call) {
    const struct backend_grow *call = user;
    struct backend_grow_part *part = part_of_call;
    part->partitions_before = topic_partitions_count(t);
    if (part->partitions_count <= part->partitions_before)
        return ST_INVALID;
    if (clock_ms() >= call->deadline_ms)
        return ST_TIMED_OUT;
    return call->validate_only ? ST_OK : store_topic_grow(b->store, t, part->partitions_count);
}

TOPIC_CALL(grow, ACTION_GROW_TOPIC)

/* ---- configure ---- */

/* Change a copy of the settings, and store it unless another client has changed them: *raced_out, and the caller tries again. */
static enum status configure_try(struct embedded *b, struct topic *t, const struct backend_configure *call,
                                 const struct backend_configure_part *part, bool *raced_out) {
    struct arena a;
    struct store_topic_settings settings;
    arena_init(&a, NULL, 0, SIZE_MAX);
    enum status st = topic_settings_copy(t, &a, part->changes_count, &settings);
    for (int32_t i = 0; !st && i < part->changes_count; i++) {
        const struct backend_change *change = &part->changes[i];
        const struct backend_change unmark = {.key = STR(TOPIC_KEY_KEEPS_ALL), .value = STR_NULL};
        st = settings_change(&settings, &a, change);
        if (!st && str_equal(change->key, STR(TOPIC_KEY_POLICY)) && change->value.len >= 0)
            st = settings_change(&settings, &a, &unmark);
    }
    if (!st && !call->validate_only && part->changes_count > 0) {
        st = store_topic_set(b->store, t, &settings);
        *raced_out = st == ST_AGAIN;
    }
    arena_release(&a);
    return st;
}

static enum status configure_one(struct embedded *b, struct topic *t, void *user, void *part_of_call) {
    const struct backend_configure *call = user;
    const struct backend_configure_part *part = part_of_call;
    enum status st = ST_OK;
    for (bool raced = true; raced;) {
        raced = false;
        st = clock_ms() >= call->deadline_ms ? ST_TIMED_OUT : configure_try(b, t, call, part, &raced);
    }
    if (!st && !call->validate_only)
        log_line(LOG_INFO, "store", "topic settings changed", LNAME("topic", part->topic),
                 LINT("changes", part->changes_count));
    return st;
}

static void wake_if_compacted(struct embedded *b, struct topic *t, struct partition *p, void *) {
    if (rules_of_topic(b, t).compacts)
        cleaner_wake(&b->cleaner, t, p);
}

static enum status configure_defaults(struct embedded *b, const struct backend_configure *call,
                                      const struct backend_configure_part *part) {
    if (clock_ms() >= call->deadline_ms)
        return ST_TIMED_OUT;
    if (call->validate_only)
        return ST_OK;

    enum status st = defaults_update(b, part->changes, part->changes_count);
    if (st)
        return st;

    log_line(LOG_INFO, "store", "defaults of topics changed", LINT("changes", part->changes_count));
    each_partition(b, wake_if_compacted, NULL);
    return ST_OK;
}

static void configure_run(struct embedded *b, void *user) {
    struct backend_configure *call = user;
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_configure_part *part = &call->parts[i];
        if (!part->is_defaults)
            change_topics(b, call->user, ACTION_CONFIGURE_TOPIC, call, part, 1, sizeof *part, configure_one);
        else if (!part->status)
            part->status = configure_defaults(b, call, part);
    }
}

void embedded_configure(struct backend *b, struct backend_configure *call) {
    job_start(WORK_ADMIN, b, call, configure_run);
}

/* ---- trim ---- */

static enum status trim_one(struct embedded *b, struct topic *t, void *user, void *part_of_call) {
    const struct backend_trim *call = user;
    struct backend_trim_part *part = part_of_call;
    struct partition *p = topic_partition(t, part->partition);
    const struct topic_rules rules = rules_of_topic(b, t);
    if (clock_ms() >= call->deadline_ms)
        return ST_TIMED_OUT;
    if (!p)
        return ST_NOT_FOUND;
    if (rules.keys_required && !rules.deletes) /* Kafka refuses, and clients rely on it (D16-3) */
        return ST_POLICY;
    int64_t before = partition_start(p);
    enum status st = partition_trim(p, part->offset, &part->start_offset);
    if (st && st != ST_NOT_FOUND && st != ST_OUT_OF_RANGE)
        log_line_limited(LOG_ERROR, "store", "records not deleted", LNAME("topic", topic_info(t)->name_str),
                         LINT("partition", part->partition), LTEXT("cause", status_text(st)));
    if (!st && part->start_offset > before)
        log_line(LOG_DEBUG, "store", "records deleted", LNAME("topic", topic_info(t)->name_str),
                 LINT("partition", part->partition), LINT("start", part->start_offset));
    return st;
}

static void trim_run(struct embedded *b, void *user) {
    struct backend_trim *call = user;
    for (int32_t i = 0; i < call->parts_count; i++)
        call->parts[i].start_offset = -1;
    CHANGE_TOPICS(b, ACTION_DELETE_RECORDS, call, trim_one);
}

void embedded_trim(struct backend *b, struct backend_trim *call) {
    job_start(WORK_TRIMS, b, call, trim_run);
}
