#include "kafka/brokers.h"

#include <sys/param.h>
#include <xxhash.h>

#include "backend/coordination.h"
#include "base/logging.h"

/* Without CLUSTER=on the list is empty. */
static struct gateways gateways_of(const struct request *r) {
    struct coordination *c = r->kafka->settings.backend->coordination;
    return coordination_is_cluster(c) ? c->gateways(c) : (struct gateways){0};
}

bool brokers_are_several(const struct request *r) {
    return coordination_is_cluster(r->kafka->settings.backend->coordination);
}

bool brokers_have_others(const struct request *r) {
    const struct gateways live = gateways_of(r);
    return live.count + live.standby_count > 1 || (live.count == 1 && live.all->node_id != r->kafka->node_id);
}

bool brokers_are_cut_off(const struct request *r) {
    return gateways_of(r).is_cut_off;
}

int32_t brokers_epoch(const struct request *r, int32_t asked) {
    if (!brokers_are_several(r))
        return r->kafka->settings.backend->leader_epoch;

    const int32_t epoch = gateways_of(r).epoch;
    return asked >= 0 && asked <= epoch + 1 && asked % 2 != 0 ? asked : epoch;
}

static struct broker broker_here(const struct request *r) {
    const char *rack = r->kafka->settings.rack;
    return (struct broker){r->kafka->node_id, r->listener->advertised_host, r->listener->advertised_port,
                           rack ? str_of(rack) : STR_NULL};
}

/* False, with a warning: the gateway lacks the client's listener. */
static bool broker_at(const struct request *r, const struct gateway *gateway, struct broker *out) {
    const struct str name = r->listener->name;
    for (int32_t i = 0; i < gateway->listeners_count; i++) {
        const struct gateway_listener *l = &gateway->listeners[i];
        if (str_equal_ignoring_case(l->name, name)) {
            *out = (struct broker){gateway->node_id, l->host, l->port,
                                   gateway->rack.len > 0 ? gateway->rack : STR_NULL};
            return true;
        }
    }

    log_line_limited(LOG_WARN, "kafka", "another gateway has no listener with this name",
                     LINT("node_id", gateway->node_id), LSTR("listener", name));
    return false;
}

static bool is_live(const struct brokers *b, int32_t node_id) {
    for (int32_t i = 0; i < b->count; i++)
        if (b->all[i].node_id == node_id)
            return true;
    return false;
}

bool brokers_list(struct request *r, struct brokers *out) {
    const struct gateways live = gateways_of(r);
    struct brokers b = {.all = request_array(r, struct broker, live.count + live.standby_count + 1),
                        .is_cut_off = live.is_cut_off,
                        .rotation = live.rotation};
    b.ring = request_array(r, int32_t, live.count + BACKEND_REPLICAS_MAX);
    if (!b.all || !b.ring)
        return false;

    for (int32_t i = 0; i < live.count; i++)
        if (broker_at(r, &live.all[i], &b.all[b.count]))
            b.count++;
    if (b.count == 0)
        b.all[b.count++] = broker_here(r);

    /* The leaders may all die, and a client keeps only the brokers of the last response. */
    b.listed_count = b.count;
    for (int32_t i = 0; i < live.standby_count; i++)
        b.listed_count += broker_at(r, &live.all[live.count + i], &b.all[b.listed_count]);
    if (!is_live(&b, r->kafka->node_id))
        b.all[b.listed_count++] = broker_here(r);

    for (int32_t i = 0; i < b.count - 1 + BACKEND_REPLICAS_MAX; i++)
        b.ring[i] = b.all[i % b.count].node_id;
    *out = b;
    return true;
}

/* False: the request has been closed. */
static bool keep_live(struct request *r, const struct brokers *b, struct int32s *choice) {
    int32_t *ids = request_array(r, int32_t, choice->count), kept = 0;
    for (int32_t i = 0; ids && i < choice->count; i++)
        if (is_live(b, choice->items[i]))
            ids[kept++] = choice->items[i];

    *choice = (struct int32s){ids, kept};
    return ids != NULL;
}

bool topic_leaders_of(struct request *r, const struct brokers *b, const struct backend_topic *topic,
                      struct topic_leaders *out) {
    *out = (struct topic_leaders){.brokers = b,
                                  .id = topic->id,
                                  .replicas_count = topic->replicas_count,
                                  .epoch = brokers_epoch(r, -1),
                                  .health = topic->health};
    struct str text;
    if (backend_assignment(r->kafka->settings.backend, &topic->id, &r->arena, &text) ||
        assignment_read(text, 0, &r->arena, &out->chosen)) {
        request_close(r, status_text(ST_NO_MEMORY));
        return false;
    }
    for (int32_t i = 0; i < out->chosen.count; i++)
        if (!keep_live(r, b, &out->chosen.choices[i]))
            return false;

    /* Until a view has the epoch of a new choice, the odd one below is shown. So that view outranks it. */
    if (out->chosen.epoch > out->epoch && brokers_are_several(r)) {
        struct coordination *c = r->kafka->settings.backend->coordination;
        out->epoch = out->chosen.epoch - 1;
        c->raise_epoch(c, out->chosen.epoch);
    }
    return true;
}

/* Rendezvous hashing: a broker that joins or leaves moves only its own partitions. */
struct int32s topic_leaders_replicas(const struct topic_leaders *t, int32_t partition) {
    const struct brokers *b = t->brokers;
    assert(b->count > 0 && partition >= 0 && t->replicas_count <= BACKEND_REPLICAS_MAX);
    if (b->rotation == 0 && partition < t->chosen.count && t->chosen.choices[partition].count > 0)
        return t->chosen.choices[partition];

    int32_t leader = 0;
    uint64_t greatest = 0;

    for (int32_t i = 0; b->count > 1 && i < b->count; i++) {
        const uint64_t seed = (uint64_t)partition << 32 | (uint32_t)b->all[i].node_id;
        const uint64_t weight = XXH64(t->id.b, sizeof t->id.b, seed);
        if (weight > greatest) {
            greatest = weight;
            leader = i;
        }
    }
    return (struct int32s){&b->ring[(leader + b->rotation) % b->count], t->replicas_count};
}

struct partition_brokers topic_leaders_partition(const struct topic_leaders *t, int32_t partition) {
    const struct int32s all = topic_leaders_replicas(t, partition);
    assert(all.count > 0);

    /* A gateway that is cut off has old reports, and must name a leader to send its clients away (D4-27). */
    const struct backend_partition_health health =
        t->health ? t->health[partition] : (struct backend_partition_health){};
    const bool is_offline = health.is_offline && !t->brokers->is_cut_off;
    const int32_t missing_count = is_offline ? all.count : MIN(health.missing_count, all.count - 1);
    const int32_t down_count = MIN(health.down_count, missing_count);

    return (struct partition_brokers){.leader = is_offline ? -1 : all.items[0],
                                      .replicas = all,
                                      .in_sync = {all.items, all.count - missing_count},
                                      .offline = {all.items + all.count - down_count, down_count}};
}

bool broker_find(const struct request *r, int32_t node_id, struct broker *out) {
    if (node_id == r->kafka->node_id) {
        *out = broker_here(r);
        return true;
    }

    const struct gateways live = gateways_of(r);
    for (int32_t i = 0; i < live.count; i++)
        if (live.all[i].node_id == node_id)
            return broker_at(r, &live.all[i], out);
    return false;
}

bool broker_of_group(const struct request *r, struct str group, struct broker *out) {
    struct coordination *c = r->kafka->settings.backend->coordination;
    return broker_find(r, coordination_is_cluster(c) ? c->owner(c, group) : r->kafka->node_id, out);
}
