/* Several containers would be unrelated brokers. A container cannot see the others, so each sign of one counts. */
#include <stdlib.h>

#include "config/image/container.h"

#define ROLES     "KAFKA_PROCESS_ROLES"
#define VOTERS    "KAFKA_CONTROLLER_QUORUM_VOTERS"
#define BOOTSTRAP "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS"

static void refuse_sign(struct container *c, const char *sign, const char *remedy) {
    container_refuse(c, "%s names a cluster, but this server is one broker. Keep one container, and %s", sign,
                     remedy);
}

/* 0.5.0 has accepted these signs under IMAGE_RUN. */
static void report_sign(struct container *c, const char *sign, const char *remedy) {
    if (c->is_implicit && !c->keeps_old_settings)
        refuse_sign(c, sign, remedy);
    else if (c->directory.path[0])
        container_warn(c,
                       "this broker shares no records with other containers: %s names a cluster. Keep one "
                       "container, and %s",
                       sign, remedy);
}

static bool names_other_host(struct container *c, const char *addresses) {
    if (!addresses[0] || strchr(addresses, ','))
        return addresses[0];

    const char *host = container_text(c, arena_text(&c->plan->arena, address_parse(addresses).host));
    const char *in_listener = container_printf(c, "://%s:", host);
    return !strstr(container_value(c, "KAFKA_LISTENERS"), in_listener) &&
           !strstr(container_value(c, "KAFKA_ADVERTISED_LISTENERS"), in_listener) &&
           !c->call->system->is_own_host(host);
}

/* ZooKeeper itself is no sign. Testcontainers expects it in the container of its only broker. */
static bool may_share_zookeeper(struct container *c) {
    const char *address = container_value(c, "KAFKA_ZOOKEEPER_CONNECT");
    return c->call->entry == ENTRY_DEFAULT ? address[0] : names_other_host(c, address);
}

void single_node_check(struct container *c) {
    const char *roles = container_value(c, ROLES), *voters = container_value(c, VOTERS);
    if (roles[0] && !strstr(roles, "broker")) {
        container_refuse(c,
                         ROLES " has no broker. This server needs no controllers, so remove this container");
        return;
    }
    if (strchr(voters, ',')) {
        refuse_sign(c, VOTERS, "one voter");
        return;
    }

    const char *id_name = container_value(c, "KAFKA_NODE_ID")[0] ? "KAFKA_NODE_ID" : "KAFKA_BROKER_ID";
    const int64_t id = container_value(c, id_name)[0] ? container_number(c, id_name) : -1;
    if (roles[0] && !strstr(roles, "controller"))
        report_sign(c, ROLES " without a controller", "give it the roles broker,controller");
    if (voters[0] && id >= 0 && strtoll(voters, NULL, 10) != id)
        report_sign(c, VOTERS " with another node's id", "remove this variable");
    if (id > 1 && !roles[0] && !c->directory.has_log && may_share_zookeeper(c))
        report_sign(c, container_printf(c, "%s above 1", id_name), "give it the id 1");

    if (strchr(container_value(c, "KAFKA_INITIAL_CONTROLLERS"), ','))
        report_sign(c, "KAFKA_INITIAL_CONTROLLERS", "remove this variable");
    if (names_other_host(c, container_value(c, BOOTSTRAP)))
        report_sign(c, BOOTSTRAP, "remove this variable");

    static const char *const factors[] = {"KAFKA_DEFAULT_REPLICATION_FACTOR",
                                          "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR"};
    for (size_t i = 0; i < COUNT_OF(factors); i++)
        if (container_number(c, factors[i]) > 1)
            report_sign(c, factors[i], "set this variable to 1");
}
