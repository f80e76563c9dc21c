/*
 * get_topic 300, get_topics 301, create_topic 302, delete_topic 303, update_topic 304, update_resource 16, create_partitions 402,
 * delete_partitions 403, get_partitions 404, get_partition_route 105.
 */
#include "backend/embedded/embedded.h"
#include "iggy_server/describe.h"
#include "iggy_server/groups.h"
#include "iggy_server/handlers/resources.h"
#include "iggy_server/pages.h"
#include "iggy_server/topic_options.h"
#include "net/loop.h"

#define DELETE_MS  ((int64_t)30000)
#define TOPICS_MAX 4096 /* in a stream */

struct limit stream_topics_limit = {.name = "stream_topics", .max = TOPICS_MAX};

static uint32_t topic_code(enum status st) {
    switch (st) {
    case ST_EXISTS:
        return IGGY_ERR_TOPIC_NAME_ALREADY_EXISTS;
    case ST_NOT_FOUND:
    case ST_UNKNOWN_ID:
        return IGGY_ERR_TOPIC_ID_NOT_FOUND;
    case ST_BAD_NAME:
        return IGGY_ERR_INVALID_TOPIC_NAME;
    default:
        return code_of_status(st);
    }
}

/* ---- reading ---- */

/* cmd->topic and its partitions. */
static uint32_t describe_details(struct command *cmd, struct iggy_topic *topic,
                                 struct iggy_partition **partitions, uint32_t *partitions_count) {
    enum status st = describe_topic(cmd, cmd->topic, topic);
    *partitions_count = topic->partitions_count;
    if (!st)
        st = describe_partitions(cmd, *partitions_count, partitions);

    /* A gateway takes an unchanged count to mean that it knows these ends. */
    topic->messages_count = 0;
    for (uint32_t i = 0; !st && i < *partitions_count; i++)
        topic->messages_count += (*partitions)[i].messages_count;
    return code_of_status(st);
}

static void get_topic_answer(struct command *cmd) {
    struct iggy_get_topic_res answer = {.found = true};
    command_answer(cmd, describe_details(cmd, &answer.topic, &answer.partitions, &answer.partitions_count),
                   &answer);
}

void command_get_topic(struct command *cmd) {
    const struct iggy_topic_req *in = get_topic_in(cmd);
    uint32_t code = command_open_topic(cmd, ACTION_SHOW_TOPIC, &in->stream, &in->topic);
    if (!cmd->topic)
        command_not_found(cmd);
    else if (code)
        command_refuse(cmd, code);
    else
        describe_await_topic(cmd, get_topic_answer);
}

static bool topic_entry(struct command *cmd, const void *item, struct page_entry *out) {
    const struct topic_info *info = topic_info(*(struct topic *const *)item);
    *out = (struct page_entry){
        .id = info->topic_id, .created_us = (uint64_t)info->created_us, .name = info->name_str};
    return !command_allowed_on(cmd, ACTION_SHOW_TOPIC, *(struct topic *const *)item);
}

void command_get_topics(struct command *cmd) {
    const struct iggy_get_topics_req *in = get_topics_in(cmd);
    struct iggy_get_topics_res answer = {.topics = NULL};
    struct stream_info info;
    struct topic **topics = NULL, **chosen = NULL;
    int32_t count = 0;
    if (command_find_stream(cmd, &in->stream, &info)) {
        command_answer(cmd, 0, &answer);
        return;
    }
    uint32_t code = command_has_pages(cmd) ? 0 : command_allowed(cmd, ACTION_READ_TOPICS, info.id);
    if (!code)
        code = code_of_status(store_topics_in(cmd->server->settings.store, info.id, &topics, &count));
    if (!code) {
        chosen = arena_take_array(&cmd->arena, struct topic *, count);
        code = chosen ? 0 : IGGY_ERR_ERROR;
    }
    if (!code) {
        answer.topics_count = (uint32_t)count;
        if (count > 0)
            memcpy(chosen, topics, (size_t)count * sizeof *topics);
        code = page_choose(cmd, &in->page, &(struct page_list){chosen, sizeof *chosen, topic_entry, true},
                           &answer.topics_count, &answer.next);
    }
    if (!code)
        code = code_of_status(describe_topics(cmd, chosen, (int32_t)answer.topics_count, &answer.topics));
    command_answer(cmd, code, &answer);
    topics_release(topics, count);
}

static bool partition_entry(struct command *, const void *item, struct page_entry *out) {
    *out = (struct page_entry){.id = ((const struct iggy_partition *)item)->id};
    return true;
}

static void get_partitions_answer(struct command *cmd) {
    struct iggy_get_partitions_res answer = {.partitions_count =
                                                 (uint32_t)topic_partitions_count(cmd->topic)};
    uint32_t code =
        describe_partitions(cmd, answer.partitions_count, &answer.partitions) ? IGGY_ERR_ERROR : 0;
    if (!code)
        code = page_choose(
            cmd, &get_partitions_in(cmd)->page,
            &(struct page_list){answer.partitions, sizeof *answer.partitions, partition_entry, false},
            &answer.partitions_count, &answer.next);
    command_answer(cmd, code, &answer);
}

void command_get_partitions(struct command *cmd) {
    const struct iggy_get_partitions_req *in = get_partitions_in(cmd);
    uint32_t code = command_open_topic(cmd, ACTION_SHOW_TOPIC, &in->stream, &in->topic);
    if (code == IGGY_ERR_TOPIC_ID_NOT_FOUND) /* as Iggy's own server */
        code = IGGY_ERR_STREAM_ID_NOT_FOUND;
    if (!code && in->page.name_part.len > 0)
        code = IGGY_ERR_INVALID_COMMAND;
    if (code)
        command_refuse(cmd, code);
    else
        describe_await_topic(cmd, get_partitions_answer);
}

/* SDKs of 0.12 ask for the route before they poll and send, so each of these permissions is sufficient. */
void command_get_partition_route(struct command *cmd) {
    static const enum user_action sufficient[] = {ACTION_POLL, ACTION_SEND, ACTION_SHOW_TOPIC};
    const struct iggy_get_partition_route_req *in = get_partition_route_in(cmd);
    struct iggy_get_partition_route_res answer = {.incarnation = 0};
    uint32_t code = command_find_topic(cmd, &in->stream, &in->topic);
    if (!code) {
        code = IGGY_ERR_UNAUTHORIZED;
        for (size_t i = 0; code && i < COUNT_OF(sufficient); i++)
            code = command_allowed_on(cmd, sufficient[i], cmd->topic);
    }
    if (!code) {
        const struct iggy_partition_context context = partition_context(cmd, in->partition_id);
        answer.incarnation = context.incarnation;
        answer.metadata_op = context.metadata_op;
        answer.partitions_count = (uint32_t)topic_partitions_count(cmd->topic);
        code = in->partition_id < answer.partitions_count ? 0 : IGGY_ERR_PARTITION_NOT_FOUND;
    }
    command_answer(cmd, code, &answer);
}

/* ---- creating ---- */

/* Creates cmd->topic. */
static uint32_t topic_create(struct command *cmd, const struct stream_info *stream) {
    const struct iggy_create_topic_req *in = create_topic_in(cmd);
    struct topic_patch patch = {.options = in->options,
                                .version = cmd->version,
                                .partitions_count = in->partitions_count,
                                .created = true};
    struct topic_settings settings;
    topic_settings_load(&settings, &cmd->arena, NULL);
    uint32_t code = topic_settings_apply(&settings, &patch);
    if (code)
        return code;
    struct store_topic_new want = {
        .stream = str_of(stream->name),
        .name = in->name,
        .partitions_count = (int32_t)in->partitions_count,
        .settings = settings.items,
        .settings_count = settings.count,
        .cluster = embedded_cluster(cmd->server->settings.backend),
    };
    enum status st = store_topic_create(cmd->server->settings.store, &want, &cmd->topic);
    return st == ST_NOT_FOUND ? IGGY_ERR_STREAM_ID_NOT_FOUND : topic_code(st);
}

void command_create_topic(struct command *cmd) {
    const struct iggy_create_topic_req *in = create_topic_in(cmd);
    struct stream_info stream;
    struct topic **topics = NULL;
    int32_t count = 0;
    struct iggy_create_topic_res answer = {.partitions = NULL};
    uint32_t code = command_find_stream(cmd, &in->stream, &stream);
    if (!code) {
        const struct question q = {ACTION_CREATE_TOPIC, stream.id, ACCESS_NO_TOPIC, in->name};
        code = command_verdict(cmd, q) == VERDICT_ALLOWED ? 0 : IGGY_ERR_UNAUTHORIZED;
    }
    if (!code && in->partitions_count > IGGY_PARTITIONS_MAX)
        code = IGGY_ERR_TOO_MANY_PARTITIONS;
    if (!code)
        code = code_of_status(store_topics_in(cmd->server->settings.store, stream.id, &topics, &count));
    topics_release(topics, count);
    if (!code && limit_is_exceeded(&stream_topics_limit, count + 1, LNAME("stream", str_of(stream.name))))
        code = IGGY_ERR_TOO_MANY_TOPICS;
    if (!code)
        code = topic_create(cmd, &stream);
    if (!code)
        code = describe_details(cmd, &answer.topic, &answer.partitions, &answer.partitions_count);
    command_answer(cmd, code, &answer);
}

/* ---- changing ---- */

/* A new name puts the records under other ACLs, so the user needs every operation on both names. */
static bool may_rename(struct command *cmd, struct str name) {
    const struct topic_info *info = topic_info(cmd->topic);
    const struct question q = {ACTION_MANAGE_TOPIC, info->stream_id, info->topic_id, name};
    return !command_allowed_on(cmd, q.action, cmd->topic) && command_verdict(cmd, q) == VERDICT_ALLOWED;
}

/*
 * Changes cmd->topic. The new name is `name` (0.11) or in the options (0.12); len -1: none. Other clients, also of Kafka, may change settings at
 * the same time: then the change is applied again to the new settings, so that none is lost.
 */
static uint32_t topic_change(struct command *cmd, struct bytes options, const struct iggy_reset_option *reset,
                             uint32_t reset_count, struct str name) {
    struct store *store = cmd->server->settings.store;
    struct topic *t = cmd->topic;
    const struct topic_rules rules = embedded_topic_rules(cmd->server->settings.backend, t);
    struct topic_patch patch = {.options = options,
                                .rules = &rules,
                                .reset = reset,
                                .reset_count = reset_count,
                                .version = cmd->version,
                                .partitions_count = (uint32_t)topic_partitions_count(t)};
    struct topic_settings settings;
    enum status st = ST_AGAIN;
    while (st == ST_AGAIN) {
        topic_settings_load(&settings, &cmd->arena, t);
        uint32_t code = topic_settings_apply(&settings, &patch);
        if (code)
            return code;
        if (patch.name.len >= 0)
            name = patch.name;
        bool renamed = name.len >= 0 && !str_equal(name, topic_info(t)->name_str);
        if (renamed && !may_rename(cmd, name))
            return IGGY_ERR_UNAUTHORIZED;
        st = renamed ? store_topic_rename(store, t, name) : ST_OK;
        const struct store_topic_settings next = {settings.items, settings.count, settings.version};
        if (!st)
            st = store_topic_set(store, t, &next);
    }
    return topic_code(st);
}

void command_update_topic(struct command *cmd) {
    const struct iggy_update_topic_req *in = update_topic_in(cmd);
    uint32_t code = command_open_topic(cmd, ACTION_CONFIGURE_TOPIC, &in->stream, &in->topic);
    command_answer(cmd, code ? code : topic_change(cmd, in->options, NULL, 0, in->name), NULL);
}

void command_update_resource(struct command *cmd) {
    const struct iggy_update_resource_req *in = update_resource_in(cmd);
    uint32_t code = 0;
    switch ((enum iggy_resource)in->scope) {
    case IGGY_RESOURCE_TOPIC:
        code = command_open_topic(cmd, ACTION_CONFIGURE_TOPIC, &in->stream, &in->topic);
        if (!code)
            code = topic_change(cmd, in->options, in->reset, in->reset_count, STR_NULL);
        break;
    case IGGY_RESOURCE_STREAM:
        code = stream_update_resource(cmd, in);
        break;
    case IGGY_RESOURCE_USER:
        code = user_update_resource(cmd, in);
        break;
    }
    command_answer(cmd, code, NULL);
}

/* ---- deleting a topic: by the backend, which informs its producers and consumers ---- */

struct topic_delete {
    struct command *cmd;
    struct backend_delete call;
    struct backend_delete_part part;
    uint32_t stream_id, topic_id;
};

static void delete_on_done(struct op *op) {
    struct topic_delete *d = container_of(op, struct topic_delete, call.op);
    if (!d->part.status)
        groups_forget_topic(d->cmd->server->groups, d->stream_id, d->topic_id);
    command_answer(d->cmd, topic_code(d->part.status), NULL);
}

void command_delete_topic(struct command *cmd) {
    const struct iggy_topic_req *in = delete_topic_in(cmd);
    struct topic_delete *d = command_array(cmd, struct topic_delete, 1);
    if (!d)
        return;
    uint32_t code = command_open_topic(cmd, ACTION_DELETE_TOPIC, &in->stream, &in->topic);
    if (code) {
        command_refuse(cmd, code);
        return;
    }
    const struct topic_info *info = topic_info(cmd->topic);
    *d = (struct topic_delete){
        .cmd = cmd,
        .part = {.topic = STR_NULL, .id = info->id},
        .stream_id = info->stream_id,
        .topic_id = info->topic_id,
        .call = {.arena = &cmd->arena, .parts_count = 1, .deadline_ms = loop_now_ms(cmd->loop) + DELETE_MS},
    };
    d->call.parts = &d->part;
    topic_unref(cmd->topic); /* so that the backend can free it in the work pool, which may block */
    cmd->topic = NULL;
    op_init(&d->call.op, cmd->loop, delete_on_done);
    backend_delete(cmd->server->settings.backend, &d->call);
}

/* ---- partitions ---- */

/* Finds the topic of a command that changes the number of partitions. 0; 1009, 2010, 41, 2015, 2023. */
static uint32_t resized_topic(struct command *cmd, enum user_action action,
                              const struct iggy_partitions_req *in) {
    uint32_t code = command_open_topic(cmd, action, &in->stream, &in->topic);
    if (!code && (in->partitions_count == 0 || in->partitions_count > IGGY_PARTITIONS_MAX))
        code = IGGY_ERR_TOO_MANY_PARTITIONS;
    if (!code && topic_setting_is(cmd->topic, "iggy.partition_resize_policy", "fixed"))
        code = IGGY_ERR_PARTITION_RESIZE_DISABLED;
    return code;
}

void command_create_partitions(struct command *cmd) {
    const struct iggy_partitions_req *in = create_partitions_in(cmd);
    uint32_t code = resized_topic(cmd, ACTION_GROW_TOPIC, in);
    if (!code)
        code =
            topic_code(store_topic_grow(cmd->server->settings.store, cmd->topic,
                                        topic_partitions_count(cmd->topic) + (int32_t)in->partitions_count));
    if (!code)
        groups_note_resize(cmd->server->groups, cmd->topic);
    command_answer(cmd, code, NULL);
}

void command_delete_partitions(struct command *cmd) {
    const struct iggy_partitions_req *in = delete_partitions_in(cmd);
    uint32_t code = resized_topic(cmd, ACTION_SHRINK_TOPIC, in);
    if (!code && in->partitions_count > (uint32_t)topic_partitions_count(cmd->topic))
        code = IGGY_ERR_INVALID_PARTITIONS_COUNT;
    if (!code)
        code = topic_code(
            store_topic_shrink(cmd->server->settings.store, cmd->topic,
                               topic_partitions_count(cmd->topic) - (int32_t)in->partitions_count));
    if (!code)
        groups_note_resize(cmd->server->groups, cmd->topic);
    command_answer(cmd, code, NULL);
}
