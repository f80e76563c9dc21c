/* Reads from the command and the body of a request where it must go. */
#include <xxhash.h>

#include "iggy_client/client_impl.h"

#define TARGET(body, partition) \
    ((struct iggy_get_partition_route_req){(body)->stream, (body)->topic, (partition)})

static bool needs_partition(uint32_t code) {
    return code == IGGY_CMD_send_messages || code == IGGY_CMD_poll_messages ||
           code == IGGY_CMD_poll_messages_deferred || code == IGGY_CMD_fetch_messages ||
           code == IGGY_CMD_get_consumer_offset || code == IGGY_CMD_store_consumer_offset ||
           code == IGGY_CMD_delete_consumer_offset || target_is_located(code);
}

static bool reads_partition(uint32_t code) {
    return code == IGGY_CMD_poll_messages || code == IGGY_CMD_poll_messages_deferred ||
           code == IGGY_CMD_get_consumer_offset || code == IGGY_LOCATE;
}

bool target_of(uint32_t code, const void *in, struct iggy_get_partition_route_req *out) {
    const struct iggy_send_messages_req *send = in;
    const struct iggy_poll_messages_req *poll = in; /* a deferred one begins with it */
    const struct iggy_fetch_messages_req *fetch = in;
    const struct iggy_get_consumer_offset_req *get = in;
    const struct iggy_store_consumer_offset_req *store = in;
    const struct iggy_delete_consumer_offset_req *remove = in;
    if (!in)
        return false;

    switch (code) {
    case IGGY_CMD_send_messages:
        *out = TARGET(&send->target, send->target.partitioning.partition_id);
        return send->target.partitioning.kind == IGGY_PARTITION_ID;
    case IGGY_CMD_poll_messages:
    case IGGY_CMD_poll_messages_deferred:
        *out = TARGET(poll, poll->partition.id);
        return poll->partition.present;
    case IGGY_CMD_fetch_messages:
        *out = TARGET(fetch, fetch->partitions_count > 0 ? fetch->partitions[0].partition_id : 0);
        return fetch->partitions_count > 0;
    case IGGY_CMD_get_consumer_offset:
        *out = TARGET(get, get->partition.id);
        return get->partition.present;
    case IGGY_CMD_store_consumer_offset:
        *out = TARGET(store, store->partition.id);
        return store->partition.present;
    case IGGY_CMD_delete_consumer_offset:
        *out = TARGET(remove, remove->partition.id);
        return remove->partition.present;
    case IGGY_LOCATE:
    case IGGY_LOCATE_WRITER:
        *out = *(const struct iggy_get_partition_route_req *)in;
        return true;
    default:
        return false;
    }
}

static uint64_t identifier_hash(const struct iggy_identifier *id, uint64_t seed) {
    if (id->kind == IGGY_BY_NAME && id->name.len > 0)
        return XXH64(id->name.ptr, (size_t)id->name.len, seed);
    return XXH64(&id->id, sizeof id->id, ~seed);
}

uint64_t target_key(const struct iggy_get_partition_route_req *target) {
    uint64_t key = identifier_hash(&target->topic, identifier_hash(&target->stream, target->partition_id));
    return key != 0 ? key : 1;
}

bool targets_have_replayed(const struct routing *routing, const struct iggy_request *r) {
    const struct iggy_fetch_messages_req *fetch = r->in;
    assert(r->routing.is_fetch);

    for (uint32_t i = 0; i < fetch->partitions_count; i++)
        if (!routing_has_replayed(routing, target_key(&TARGET(fetch, fetch->partitions[i].partition_id)),
                                  r->routing.node))
            return false;
    return true;
}

static bool fetch_has_contexts(const struct iggy_fetch_messages_req *fetch) {
    for (uint32_t i = 0; i < fetch->partitions_count; i++)
        if (fetch->partitions[i].incarnation == 0)
            return false;
    return true;
}

static enum iggy_plane plane_of(uint32_t code) {
    const struct iggy_command *command = iggy_command_by_code(code, IGGY_NEWEST);
    if (!command)
        command = iggy_command_by_code(code, IGGY_0_11);
    return command ? iggy_command_plane(command) : IGGY_PLANE_READ;
}

enum status target_describe(struct iggy_request *r) {
    struct routing_call *c = &r->routing;
    struct iggy_get_partition_route_req target;
    if (c->target == ROUTING_TO_NODE)
        return ST_OK;

    *c = (struct routing_call){.writes = plane_of(r->wanted) != IGGY_PLANE_READ,
                               .copy = r->copy,
                               .is_patient = r->is_patient,
                               .seeks_write = r->seeks_write,
                               .is_urgent = r->client->settings.rank == LOGIN_URGENT,
                               .is_fetch = r->wanted == IGGY_CMD_fetch_messages};
    if (!needs_partition(r->wanted)) {
        c->target = c->writes || r->at_leader ? ROUTING_TO_LEADER : ROUTING_TO_ANY;
        return ST_OK;
    }

    if (!target_of(r->wanted, r->in, &target) || (c->is_fetch && !fetch_has_contexts(r->in)))
        return ST_INVALID;
    c->target = ROUTING_TO_PRIMARY;
    c->key = target_key(&target);
    c->has_context = c->is_fetch || r->wanted == IGGY_LOCATE_WRITER || r->context.incarnation != 0;
    c->awaits_replay = reads_partition(r->wanted);
    if (!target_is_located(r->wanted))
        c->replicas = r->replicas;
    c->may_poll = c->is_fetch ? ((const struct iggy_fetch_messages_req *)r->in)->wait_us == 0
                              : r->wanted == IGGY_CMD_poll_messages_deferred;
    return ST_OK;
}
