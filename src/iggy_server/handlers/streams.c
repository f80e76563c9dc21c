/* get_stream 200, get_streams 201, create_stream 202, delete_stream 203, update_stream 204, purge_stream 205. */
#include "backend/embedded/embedded.h"
#include "base/mem.h"
#include "iggy_server/describe.h"
#include "iggy_server/groups.h"
#include "iggy_server/handlers/resources.h"
#include "iggy_server/options.h"
#include "iggy_server/pages.h"
#include "net/loop.h"

#define DELETE_MS ((int64_t)30000)

/* ---- reading ---- */

void command_get_stream(struct command *cmd) {
    struct stream_info info;
    struct topic **topics = NULL;
    int32_t count = 0;
    struct iggy_get_stream_res answer = {.found = true};
    if (command_find_stream(cmd, &get_stream_in(cmd)->stream, &info)) {
        command_not_found(cmd);
        return;
    }
    uint32_t code = command_allowed(cmd, ACTION_READ_STREAM, info.id);
    if (!code)
        code = code_of_status(topics_shown(cmd, info.id, &topics, &count));
    if (!code)
        code = code_of_status(describe_stream(cmd, &info, topics, count, &answer.stream));
    if (!code)
        code = code_of_status(describe_topics(cmd, topics, count, &answer.topics));
    answer.topics_count = (uint32_t)count;
    command_answer(cmd, code, &answer);
    topics_release(topics, count);
}

static enum status describe_streams(struct command *cmd, const struct stream_info *infos, int32_t count,
                                    struct iggy_get_streams_res *out) {
    struct topic **topics;
    int32_t topics_count, end = 0;
    enum status st = topics_shown(cmd, UINT32_MAX, &topics, &topics_count);
    if (st)
        return st;
    out->streams = arena_take_array(&cmd->arena, struct iggy_stream, count);
    out->streams_count = (uint32_t)count;
    if (!out->streams)
        st = ST_NO_MEMORY;
    for (int32_t i = 0; !st && i < count; i++) { /* streams and topics are both ordered by the stream's id */
        /* of a new or deleted stream */
        while (end < topics_count && topic_info(topics[end])->stream_id < infos[i].id)
            end++;
        int32_t first = end;
        while (end < topics_count && topic_info(topics[end])->stream_id == infos[i].id)
            end++;
        st = describe_stream(cmd, &infos[i], topics + first, end - first, &out->streams[i]);
    }
    topics_release(topics, topics_count);
    return st;
}

static bool stream_entry(struct command *cmd, const void *item, struct page_entry *out) {
    const struct iggy_stream *s = item;
    *out = (struct page_entry){.id = s->id, .created_us = s->created_at_us, .name = s->name};
    return !command_allowed(cmd, ACTION_READ_STREAM, s->id);
}

void command_get_streams(struct command *cmd) {
    struct stream_info *infos = NULL;
    int32_t count = 0;
    struct iggy_get_streams_res answer = {.streams = NULL};
    uint32_t code = command_has_pages(cmd) ? 0 : command_allowed(cmd, ACTION_READ_STREAMS, 0);
    if (!code)
        code = code_of_status(store_streams(cmd->server->settings.store, &infos, &count));
    if (!code)
        code = code_of_status(describe_streams(cmd, infos, count, &answer));
    if (!code)
        code = page_choose(cmd, &get_streams_in(cmd)->page,
                           &(struct page_list){answer.streams, sizeof *answer.streams, stream_entry, true},
                           &answer.streams_count, &answer.next);
    mem_free(infos);
    command_answer(cmd, code, &answer);
}

/* ---- changing ---- */

static uint32_t stream_code(enum status st) {
    switch (st) {
    case ST_EXISTS:
        return IGGY_ERR_STREAM_NAME_ALREADY_EXISTS;
    case ST_NOT_FOUND:
        return IGGY_ERR_STREAM_ID_NOT_FOUND;
    case ST_BAD_NAME:
        return IGGY_ERR_INVALID_STREAM_NAME;
    case ST_POLICY:
        return IGGY_ERR_TOO_MANY_STREAMS;
    default:
        return code_of_status(st);
    }
}

void command_create_stream(struct command *cmd) {
    const struct iggy_create_stream_req *in = create_stream_in(cmd);
    const struct iggy_update_resource_req options = {.scope = IGGY_RESOURCE_STREAM, .options = in->options};
    struct stream_info info;
    struct iggy_stream answer = {.id = 0};
    uint32_t code = command_allowed(cmd, ACTION_CREATE_STREAM, 0);
    /* the only option is an encryption key, and this server does not encrypt */
    if (!code && in->options.len > 0)
        code = options_check(&options, cmd->version, true);
    if (!code && in->options.len > 0)
        code = IGGY_ERR_STREAM_ENCRYPTION_UNAVAILABLE;
    if (!code)
        code = stream_code(store_stream_create(cmd->server->settings.store, in->name, &info));
    if (!code)
        code = code_of_status(describe_stream(cmd, &info, NULL, 0, &answer));
    command_answer(cmd, code, &answer);
}

/* Finds a stream that the user may manage. 0; 1009, 41. */
static uint32_t managed_stream(struct command *cmd, const struct iggy_identifier *id,
                               struct stream_info *out) {
    uint32_t code = command_find_stream(cmd, id, out);
    return code ? code : command_allowed(cmd, ACTION_MANAGE_STREAM, out->id);
}

/* As store_topics_in. 41: an ACL denies the action on one of the topics; the caller still releases them. */
static uint32_t topics_to_change(struct command *cmd, enum user_action action, uint32_t stream_id,
                                 struct topic ***out, int32_t *count_out) {
    uint32_t code = code_of_status(store_topics_in(cmd->server->settings.store, stream_id, out, count_out));
    for (int32_t i = 0; !code && i < *count_out; i++)
        code = command_is_denied(cmd, action, (*out)[i]) ? IGGY_ERR_UNAUTHORIZED : 0;
    return code;
}

/* A stream that loses or gets the name of Kafka's stream moves all its topics out of the ACLs, or under them. */
static uint32_t check_rename(struct command *cmd, uint32_t stream_id, struct str name) {
    struct backend *backend = cmd->server->settings.backend;
    struct topic **topics = NULL;
    int32_t count = 0;
    struct question q = {ACTION_MANAGE_TOPIC, backend_stream_id(backend), ACCESS_NO_TOPIC, STR_NULL};
    if (stream_id != q.stream_id && !str_equal(name, embedded_stream(backend)))
        return 0;

    uint32_t code = code_of_status(store_topics_in(cmd->server->settings.store, stream_id, &topics, &count));
    for (int32_t i = 0; !code && i < count; i++) {
        q.name = topic_info(topics[i])->name_str;
        code = command_verdict(cmd, q) == VERDICT_DENIED ? IGGY_ERR_UNAUTHORIZED : 0;
    }

    topics_release(topics, count);
    return code;
}

static uint32_t stream_rename(struct command *cmd, const struct iggy_identifier *id, struct str name) {
    struct stream_info info;
    uint32_t code = managed_stream(cmd, id, &info);
    if (code || str_equal(str_of(info.name), name))
        return code;
    code = check_rename(cmd, info.id, name);
    return code ? code : stream_code(embedded_stream_rename(cmd->server->settings.backend, &info, name));
}

void command_update_stream(struct command *cmd) {
    const struct iggy_update_stream_req *in = update_stream_in(cmd);
    bool has_options = in->options.len > 0;
    command_answer(
        cmd, has_options ? IGGY_ERR_UNSUPPORTED_OPTION_KEY : stream_rename(cmd, &in->stream, in->name), NULL);
}

/* Only the name of a stream can be changed. */
uint32_t stream_update_resource(struct command *cmd, const struct iggy_update_resource_req *in) {
    struct tlv_entry e;
    uint32_t code = options_check(in, cmd->version, false);
    if (code)
        return code;
    if (!tlv_find(in->options, STR("name"), &e) || e.value_kind != TLV_STRING)
        return IGGY_ERR_INVALID_STREAM_NAME;
    return stream_rename(cmd, &in->stream, (struct str){(const char *)e.value.ptr, e.value.len});
}

void command_purge_stream(struct command *cmd) {
    struct stream_info info;
    struct topic **topics = NULL;
    int32_t count = 0;
    uint32_t code = managed_stream(cmd, &purge_stream_in(cmd)->stream, &info);
    if (!code)
        code = topics_to_change(cmd, ACTION_DELETE_RECORDS, info.id, &topics, &count);
    for (int32_t i = 0; !code && i < count; i++)
        code = topic_purge(cmd, topics[i]);
    topics_release(topics, count);
    command_answer(cmd, code, NULL);
}

/* ---- deleting: first the topics, by the backend, which informs their producers and consumers; then the stream ---- */

struct stream_delete {
    struct command *cmd;
    uint32_t stream_id;
    struct backend_delete topics;
};

static void delete_in_pool(struct work *w) {
    struct command *cmd = container_of(w, struct command, work);
    const struct stream_delete *d = cmd->state;
    command_answer(cmd, stream_code(store_stream_delete(cmd->server->settings.store, d->stream_id)), NULL);
}

static void delete_on_topics(struct op *op) {
    struct stream_delete *d = container_of(op, struct stream_delete, topics.op);
    for (int32_t i = 0; i < d->topics.parts_count; i++) {
        enum status st = d->topics.parts[i].status;
        if (st && st != ST_UNKNOWN_ID && st != ST_NOT_FOUND) {
            command_refuse(d->cmd, code_of_status(st));
            return;
        }
    }
    groups_forget_topic(d->cmd->server->groups, d->stream_id, UINT32_MAX);
    work_submit(WORK_ADMIN, &d->cmd->work, delete_in_pool);
}

void command_delete_stream(struct command *cmd) {
    struct stream_info info;
    struct topic **topics = NULL;
    int32_t count = 0;
    struct stream_delete *d = command_array(cmd, struct stream_delete, 1);
    if (!d)
        return;
    uint32_t code = managed_stream(cmd, &delete_stream_in(cmd)->stream, &info);
    if (!code)
        code = topics_to_change(cmd, ACTION_DELETE_TOPIC, info.id, &topics, &count);
    struct backend_delete_part *parts = arena_take_array(&cmd->arena, struct backend_delete_part, count);
    for (int32_t i = 0; parts && i < count; i++)
        parts[i] = (struct backend_delete_part){.topic = STR_NULL, .id = topic_info(topics[i])->id};
    topics_release(topics, count);
    if (code || !parts) {
        command_refuse(cmd, code ? code : IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
        return;
    }
    *d = (struct stream_delete){.cmd = cmd,
                                .stream_id = info.id,
                                .topics = {.arena = &cmd->arena,
                                           .parts = parts,
                                           .parts_count = count,
                                           .deadline_ms = loop_now_ms(cmd->loop) + DELETE_MS}};
    cmd->state = d;
    op_init(&d->topics.op, cmd->loop, delete_on_topics);
    backend_delete(cmd->server->settings.backend, &d->topics);
}
