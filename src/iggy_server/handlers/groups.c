/* Consumer groups (groups.h). A user who may read the topic may use its groups. */
#include "iggy_server/groups.h"
#include "base/clock.h"
#include "iggy_server/pages.h"
#include "iggy_server/session.h"

void command_get_group(struct command *cmd) {
    const struct iggy_group_req *in = get_group_in(cmd);
    struct iggy_get_group_res answer = {.found = false};
    uint32_t code = command_open_topic(cmd, ACTION_SHOW_TOPIC, &in->stream, &in->topic);
    if (!code)
        code = groups_get(cmd->server->groups, cmd->topic, &in->group, &cmd->arena, &answer);
    if (!code && !answer.found)
        command_not_found(cmd);
    else
        command_answer(cmd, code, &answer);
}

static bool group_entry(struct command *, const void *item, struct page_entry *out) {
    const struct iggy_group *g = item;
    *out = (struct page_entry){.id = g->id, .name = g->name};
    return true;
}

void command_get_groups(struct command *cmd) {
    const struct iggy_get_groups_req *in = get_groups_in(cmd);
    struct iggy_get_groups_res answer = {.groups = NULL};
    const struct page_window window = page_window_of(cmd, &in->page);
    uint32_t code = command_open_topic(cmd, ACTION_SHOW_TOPIC, &in->stream, &in->topic);
    if (!code)
        code = groups_list(cmd->server->groups, cmd->topic, window.first_id, window.count_max, &cmd->arena,
                           &answer);
    if (!code)
        code = page_choose(cmd, &in->page,
                           &(struct page_list){answer.groups, sizeof *answer.groups, group_entry, false},
                           &answer.groups_count, &answer.next);
    command_answer(cmd, code, &answer);
}

void command_create_group(struct command *cmd) {
    const struct iggy_create_group_req *in = create_group_in(cmd);
    struct iggy_group answer = {.name = in->name};
    uint32_t code = command_open_topic(cmd, ACTION_USE_IGGY_GROUPS, &in->stream, &in->topic);
    if (!code) {
        code = groups_create(cmd->server->groups, cmd->topic, in->name, &answer.id);
        answer.partitions_count = (uint32_t)topic_partitions_count(cmd->topic);
    }
    command_answer(cmd, code, &answer);
}

/* These commands have one error for a missing group, whether the client gave its id or its name. */
static void group_end(struct command *cmd, uint32_t code) {
    bool missing = code == IGGY_ERR_CONSUMER_GROUP_NAME_NOT_FOUND;
    command_answer(cmd, missing ? IGGY_ERR_CONSUMER_GROUP_ID_NOT_FOUND : code, NULL);
}

void command_delete_group(struct command *cmd) {
    const struct iggy_group_req *in = delete_group_in(cmd);
    uint32_t code = command_open_topic(cmd, ACTION_USE_IGGY_GROUPS, &in->stream, &in->topic);
    group_end(cmd, code ? code : groups_delete(cmd->server->groups, cmd->topic, &in->group));
}

void command_join_group(struct command *cmd) {
    const struct iggy_group_req *in = join_group_in(cmd);
    uint32_t code = command_open_topic(cmd, ACTION_USE_IGGY_GROUPS, &in->stream, &in->topic);
    if (!code)
        code = groups_join(cmd->server->groups, cmd->topic, &in->group, cmd->session->number, clock_ms());
    /* A session that has ended meanwhile has left its groups before it joined this one. */
    if (!code && session_has_ended(cmd->server->sessions, cmd->session))
        groups_forget_session(cmd->server->groups, cmd->session->number);
    group_end(cmd, code);
}

void command_leave_group(struct command *cmd) {
    const struct iggy_group_req *in = leave_group_in(cmd);
    uint32_t code = command_open_topic(cmd, ACTION_USE_IGGY_GROUPS, &in->stream, &in->topic);
    group_end(cmd,
              code ? code : groups_leave(cmd->server->groups, cmd->topic, &in->group, cmd->session->number));
}

/* Needs no permission, but a denial holds. Clients that are not members, for whatever reason, get an empty response and join again. */
void command_sync_group(struct command *cmd) {
    const struct iggy_group_req *in = sync_group_in(cmd);
    struct iggy_sync_group_res answer = {.is_member = false};
    uint32_t code = 0;
    if (!command_find_topic(cmd, &in->stream, &in->topic) &&
        !command_is_denied(cmd, ACTION_USE_IGGY_GROUPS, cmd->topic))
        code = groups_sync(cmd->server->groups, cmd->topic, &in->group, cmd->session->number, &cmd->arena,
                           &answer);
    if (!code && !answer.is_member)
        command_not_found(cmd);
    else
        command_answer(cmd, code, &answer);
}
