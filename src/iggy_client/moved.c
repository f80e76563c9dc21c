#include "iggy_client/moved.h"

#include "base/logging.h"
#include "iggy/errors.h"
#include "iggy_client/client_impl.h"

static _Atomic bool *mark_of(struct iggy_cluster *c, const struct iggy_get_partition_route_req *partition) {
    return &c->moved[target_key(partition) % COUNT_OF(c->moved)];
}

void moved_note(const struct iggy_request *r) {
    assert(r->code == IGGY_ERR_EPOCH_ROUTES_REQUIRED);
    struct iggy_get_partition_route_req target;
    const bool has_target = target_of(r->wanted, r->in, &target);
    const struct log_field none = {0};

    /* The refusal of a whole FetchMessages does not say which of its partitions has moved. */
    const struct iggy_fetch_messages_req *fetch = r->in;
    const bool is_of_several = has_target && r->wanted == IGGY_CMD_fetch_messages &&
                               r->action == ROUTING_SEND && fetch->partitions_count > 1;
    const bool has_partition = has_target && !is_of_several;
    if (has_partition)
        atomic_store(mark_of(r->client->settings.cluster, &target), true);

    log_line_limited(LOG_WARN, "iggy",
                     "Iggy has moved a partition to other nodes, and the gateway cannot follow it",
                     has_target ? LSTR("stream", target.stream.name) : none,
                     has_target ? LSTR("topic", target.topic.name) : none,
                     has_partition ? LINT("partition", target.partition_id) : none,
                     LTEXT("command", r->call.command->name));
}

bool moved_is_marked(struct iggy_cluster *c, const struct iggy_get_partition_route_req *partition) {
    return atomic_load(mark_of(c, partition));
}

void moved_unmark(struct iggy_cluster *c, const struct iggy_get_partition_route_req *partition) {
    atomic_store(mark_of(c, partition), false);
}
