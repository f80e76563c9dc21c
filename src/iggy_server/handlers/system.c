/* The server and its clients: ping 1, get_stats 10, get_cluster_metadata 12, describe_options 13, get_me 20, get_client 21, get_clients 22. */
#include <stdlib.h>
#include <unistd.h>

#include "base/address.h"
#include "base/clock.h"
#include "base/mem.h"
#include "iggy_server/client.h"
#include "iggy_server/describe.h"
#include "iggy_server/groups.h"
#include "iggy_server/host.h"
#include "iggy_server/options.h"

#define TRANSPORT_TCP 1
#define ROLE_LEADER   0
#define NODE_HEALTHY  0

void command_ping(struct command *cmd) {
    command_answer(cmd, 0, NULL);
}

/* ---- stats ---- */

static enum status stats_add_store(struct store *store, struct iggy_get_stats_res *out) {
    struct stream_info *streams;
    struct topic **topics;
    int32_t streams_count, topics_count;
    enum status st = store_streams(store, &streams, &streams_count);
    if (st)
        return st;
    mem_free(streams);
    st = store_topics_in(store, UINT32_MAX, &topics, &topics_count);
    if (st)
        return st;
    out->streams_count = (uint32_t)streams_count;
    out->topics_count = (uint32_t)topics_count;
    for (int32_t i = 0; i < topics_count; i++) {
        int32_t count = topic_partitions_count(topics[i]);
        out->partitions_count += (uint32_t)count;
        for (int32_t k = 0; k < count; k++) {
            struct partition *p = topic_partition(topics[i], k);
            if (!p || partition_open(p, NULL)) /* deleted meanwhile, or damaged: counts as empty */
                continue;
            out->segments_count += (uint32_t)partition_segments_count(p);
            out->messages_size_bytes += (uint64_t)partition_size_bytes(p);
            out->messages_count += (uint64_t)(partition_acked_end(p) - partition_start(p));
        }
    }
    topics_release(topics, topics_count);
    return ST_OK;
}

/* As Iggy encodes versions: 0.9.0 is 9000. */
static uint32_t version_number(const char *text) {
    char *at;
    unsigned long major = strtoul(text, &at, 10);
    unsigned long minor = *at == '.' ? strtoul(at + 1, &at, 10) : 0;
    unsigned long patch = *at == '.' ? strtoul(at + 1, &at, 10) : 0;
    return (uint32_t)(major * 1000000 + minor * 1000 + patch);
}

void command_get_stats(struct command *cmd) {
    const struct iggy_server *s = cmd->server;
    int64_t run_us = clock_wall_ms() * 1000 - s->started_us;
    struct iggy_get_stats_res res = {.process_id = (uint32_t)getpid(),
                                     .run_time_us = run_us > 0 ? (uint64_t)run_us : 0,
                                     .start_time_us = (uint64_t)s->started_us,
                                     .server_version = STR(KGW_VERSION),
                                     .server_semver = version_number(KGW_VERSION)};
    struct utsname names;
    uint32_t code = command_allowed(cmd, ACTION_READ_SERVER, 0);
    if (!code)
        code = code_of_status(stats_add_store(s->settings.store, &res));
    if (!code) {
        res.clients_count = sessions_connected(s->sessions);
        res.groups_count = groups_count(s->groups);
        host_measure(s->settings.data_dir, &names, &res);
    }
    command_answer(cmd, code, &res);
}

/* ---- the cluster, which is this node ---- */

/* Clients compare the leader's address with the one that they have connected to, and connect there if it differs. */
void command_get_cluster_metadata(struct command *cmd) {
    char address[CONN_ADDRESS_BYTES] = "?";
    if (cmd->client->conn)
        conn_local(cmd->client->conn, address);
    const struct address local = address_parse(address);
    struct iggy_node node = {.name = STR("node-0"),
                             .ip = local.host,
                             .tcp_port = (uint16_t)(local.port < 0 ? 0 : local.port),
                             .role = ROLE_LEADER,
                             .status = NODE_HEALTHY};
    command_answer(cmd, 0,
                   &(struct iggy_get_cluster_metadata_res){
                       .name = str_of(cmd->server->settings.cluster_id), .nodes = &node, .nodes_count = 1});
}

/* ---- options ---- */

void command_describe_options(struct command *cmd) {
    uint8_t scope = describe_options_in(cmd)->scope;
    size_t count;
    const struct option *all = options_all(&count);
    struct iggy_describe_options_res res = {.options =
                                                command_array(cmd, struct iggy_option_descriptor, count)};
    uint8_t(*numbers)[8] = res.options ? command_take(cmd, count, 8) : NULL;
    if (!numbers)
        return;
    for (size_t i = 0; i < count; i++) {
        const struct option *o = &all[i];
        if (o->scope != scope || !option_is_on(o, cmd->version) || (o->flags & OPTION_INTERNAL))
            continue;
        struct bytes value = {numbers[i], 0};
        if (o->standard == OPTION_STANDARD_TEXT)
            value = (struct bytes){(const uint8_t *)o->text.ptr, o->text.len};
        else if (o->standard == OPTION_STANDARD_NUMBER)
            value.len = (int32_t)option_number_bytes(o->kind, o->number, numbers[i]);
        res.options[res.options_count++] = (struct iggy_option_descriptor){.key = o->key,
                                                                           .kind = o->kind,
                                                                           .flags = o->flags,
                                                                           .default_value = value,
                                                                           .description = str_of(o->help)};
    }
    bool is_scope = scope >= IGGY_RESOURCE_TOPIC && scope <= IGGY_RESOURCE_USER;
    command_answer(cmd, is_scope ? 0 : IGGY_ERR_INVALID_COMMAND, &res);
}

/* ---- clients ---- */

/* groups may be NULL. 0; 58: no memory. */
static uint32_t describe_client(struct command *cmd, const struct session_info *info,
                                struct iggy_client_info *out, struct iggy_client_group **groups) {
    struct iggy_client_group *list;
    *out = (struct iggy_client_info){.client_id = info->client_number,
                                     .user_id = info->user_id,
                                     .transport = TRANSPORT_TCP,
                                     .address = str_of(info->address)};
    return groups_of_session(cmd->server->groups, info->number, &cmd->arena, groups ? groups : &list,
                             &out->groups_count);
}

void command_get_me(struct command *cmd) {
    struct session_info info;
    struct iggy_client_details res = {.groups = NULL};
    uint32_t code = IGGY_ERR_UNAUTHENTICATED;
    if (sessions_find(cmd->server->sessions, cmd->client->number, &info))
        code = describe_client(cmd, &info, &res.client, &res.groups);
    res.groups_count = res.client.groups_count;
    command_answer(cmd, code, &res);
}

void command_get_client(struct command *cmd) {
    struct session_info info;
    struct iggy_get_client_res res = {.found = true};
    uint32_t code = command_allowed(cmd, ACTION_READ_SERVER, 0);
    if (!code && !sessions_find(cmd->server->sessions, get_client_in(cmd)->client_id, &info)) {
        command_not_found(cmd);
        return;
    }
    if (!code)
        code = describe_client(cmd, &info, &res.details.client, &res.details.groups);
    res.details.groups_count = res.details.client.groups_count;
    command_answer(cmd, code, &res);
}

void command_get_clients(struct command *cmd) {
    struct session_info *list = NULL;
    struct iggy_get_clients_res res = {.clients = NULL};
    uint32_t code = command_allowed(cmd, ACTION_READ_SERVER, 0);
    if (!code)
        code = code_of_status(sessions_list(cmd->server->sessions, &cmd->arena, &list, &res.clients_count));
    if (!code) {
        res.clients = arena_take_array(&cmd->arena, struct iggy_client_info, res.clients_count);
        code = res.clients ? 0 : IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
    }
    for (uint32_t i = 0; !code && i < res.clients_count; i++)
        code = describe_client(cmd, &list[i], &res.clients[i], NULL);
    command_answer(cmd, code, &res);
}
