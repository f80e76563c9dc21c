#include <stdio.h>

#include "base/address.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"
#include "iggy/codec.h"
#include "iggy/own_listener.h"
#include "iggy_client/client_impl.h"

#define NODES_BYTES_MAX ((size_t)64 * 1024) /* of a decoded list */

/* Returns their number; 0: the text is not valid. */
static int32_t seeds_parse(struct str text, struct iggy_address out[IGGY_NODES_MAX]) {
    int32_t count = 0;
    for (char one[ADDRESS_TEXT_BYTES]; address_list_next(&text, one); count++) {
        const struct address a = address_parse(one);
        if (count == IGGY_NODES_MAX || a.port < 0 || a.host.len < 1 || a.host.len > IGGY_HOST_BYTES_MAX)
            return 0;

        out[count] = (struct iggy_address){.port = (uint16_t)a.port};
        memcpy(out[count].host, a.host.ptr, (size_t)a.host.len);
    }
    return count;
}

enum status iggy_cluster_new(const struct iggy_cluster_settings *settings, struct iggy_cluster **out) {
    struct iggy_address seeds[IGGY_NODES_MAX];
    int32_t count = seeds_parse(str_of(settings->addresses), seeds);
    if (count == 0)
        return ST_INVALID;

    size_t text_bytes = strlen(settings->addresses) + 1;
    struct iggy_cluster *c = mem_take_zeroed(1, sizeof *c + text_bytes);
    if (!c)
        return ST_NO_MEMORY;

    uint64_t random;
    random_fill(&random, sizeof random);
    routing_init(&c->routing, seeds, count, random);
    pthread_mutex_init(&c->lock, NULL);
    memcpy(c->addresses, settings->addresses, text_bytes);
    c->troubled_ms = clock_ms();
    c->tls = settings->tls;
    c->tls_name = settings->tls_name;
    *out = c;
    return ST_OK;
}

void iggy_cluster_free(struct iggy_cluster *c) {
    if (!c)
        return;
    routing_release(&c->routing);
    explicit_bzero(c->password.text, sizeof c->password.text);
    pthread_mutex_destroy(&c->lock);
    mem_free(c);
}

const char *iggy_cluster_addresses(const struct iggy_cluster *c) {
    return c->addresses;
}

uint32_t iggy_cluster_version(struct iggy_cluster *c) {
    uint32_t version = cluster_lock(c)->version;
    cluster_unlock(c);
    return version;
}

bool iggy_cluster_is_own_listener(struct iggy_cluster *c) {
    return atomic_load(&c->is_own_listener);
}

int64_t iggy_cluster_round_trip_us(struct iggy_cluster *c) {
    return atomic_load_explicit(&c->round_trip_us, memory_order_relaxed);
}

int32_t iggy_cluster_nodes_count(struct iggy_cluster *c) {
    int32_t count = cluster_lock(c)->members_count;
    cluster_unlock(c);
    return count > 0 ? count : 1;
}

static const char *node_state(const struct routing *r, int32_t node) {
    const struct routing_node *n = &r->nodes[node];
    if (!routing_watches(r, node) && !r->nodes[r->last_node].is_down)
        return "unknown"; /* no request tries it while another address works */
    if (n->is_down)
        return "down";
    if (n->is_member)
        return n->is_outvoted ? "outvoted" : "up";
    return node == r->last_node ? "up" : "unknown";
}

int32_t iggy_cluster_nodes(struct iggy_cluster *c, struct iggy_node_view out[IGGY_NODES_MAX]) {
    const struct routing *r = cluster_lock(c);
    int32_t count = 0;

    for (int32_t i = 0; i < r->nodes_count && count < IGGY_NODES_MAX; i++) {
        const struct routing_node *n = &r->nodes[i];
        if (r->members_count > 0 ? !n->is_member : !n->is_seed)
            continue;
        address_print(str_of(n->address.host), n->address.port, out[count].address, sizeof out->address);
        out[count].replica = n->replica;
        out[count++].state = node_state(r, i);
    }
    cluster_unlock(c);
    return count;
}

uint32_t iggy_cluster_restarted(struct iggy_cluster *c, int64_t since_ms) {
    const uint32_t ids = routing_restarted(cluster_lock(c), since_ms);
    cluster_unlock(c);
    return ids;
}

bool iggy_cluster_has_quorum(struct iggy_cluster *c, char *why_out, size_t why_bytes) {
    int64_t now_ms = clock_ms();
    const struct routing *r = cluster_lock(c);
    bool has_quorum = routing_has_quorum(r, now_ms);
    int32_t answering = routing_members_answering(r, now_ms), count = r->members_count;
    cluster_unlock(c);

    if (!has_quorum)
        snprintf(why_out, why_bytes,
                 "the Iggy cluster has no quorum that this gateway can reach: %d of %d nodes answer%s",
                 answering, count,
                 answering * 2 > count ? ", but they have no common leader that answers" : "");
    return has_quorum;
}

bool iggy_cluster_may_be_electing(struct iggy_cluster *c, int64_t since_ms) {
    const bool may = routing_may_be_electing(cluster_lock(c), since_ms, clock_ms());
    cluster_unlock(c);
    return may;
}

struct iggy_reach iggy_cluster_reach(struct iggy_cluster *c) {
    const struct iggy_reach reach = routing_reach(cluster_lock(c), clock_ms());
    cluster_unlock(c);
    return reach;
}

void iggy_cluster_set_contact(struct iggy_cluster *c, enum iggy_contact contact) {
    routing_on_contact(cluster_lock(c), contact, clock_ms());
    cluster_unlock(c);
}

int64_t iggy_cluster_troubled_ms(struct iggy_cluster *c) {
    return c->troubled_ms;
}

int64_t iggy_cluster_restored_ms(struct iggy_cluster *c) {
    return c->restored_ms;
}

void iggy_cluster_failure(struct iggy_cluster *c, char out[IGGY_FAILURE_BYTES]) {
    (void)cluster_lock(c);
    memcpy(out, c->failure, IGGY_FAILURE_BYTES);
    cluster_unlock(c);
}

struct iggy_address cluster_address(struct iggy_cluster *c, int32_t node) {
    const struct iggy_address address = cluster_lock(c)->nodes[node].address;
    cluster_unlock(c);
    return address;
}

void cluster_take_server_version(struct iggy_cluster *c, int32_t node, const char *version,
                                 const char *protocol) {
    assert(node >= 0 && node < ROUTING_NODES_MAX && version[0]);
    const struct iggy_address address = cluster_lock(c)->nodes[node].address;
    bool is_new = true, is_first = true;
    for (int32_t i = 0; i < ROUTING_NODES_MAX; i++) {
        is_new &= strcmp(c->server_versions[i], version) != 0;
        is_first &= !c->server_versions[i][0];
    }
    snprintf(c->server_versions[node], sizeof c->server_versions[node], "%s", version);
    atomic_store(&c->is_own_listener, own_listener_has_version(version));
    cluster_unlock(c);

    if (is_new)
        log_line(LOG_INFO, "iggy", "the Iggy server's version", LSTR("version", str_of(version)),
                 LTEXT("protocol", protocol), LTEXT("host", address.host), LINT("port", address.port));
    if (is_new && !is_first)
        log_line(LOG_WARN, "iggy",
                 "Iggy runs another version now; if it has a new data directory, restart all gateways and "
                 "then their clients");
}

bool cluster_take_nodes(struct iggy_cluster *c, int32_t node, uint32_t version, struct bytes payload,
                        int64_t now_ms) {
    struct iggy_get_cluster_metadata_res res;
    struct arena a;
    int32_t unusable = 0;
    arena_init(&a, NULL, 0, NODES_BYTES_MAX);

    bool is_valid = payload.len > 0 && iggy_decode_body(iggy_get_cluster_metadata_res_schema(), version,
                                                        payload, &a, &res) == ST_OK;
    if (is_valid) {
        int32_t count = routing_on_nodes(cluster_lock(c), node, &res, now_ms);
        unusable = count == c->unusable_count ? 0 : count;
        c->unusable_count = count;
        cluster_unlock(c);
    }
    arena_release(&a);

    if (unusable > 0)
        log_line_limited(LOG_WARN, "iggy", "the Iggy cluster lists nodes without a usable TCP address",
                         LINT("nodes", unusable));
    return is_valid;
}
