/*
 * ListConfigResources, v0 and v1: the resources that have settings (D18-9). v0 asks only for subscriptions to
 * client metrics, which this server does not have.
 *
 *   list_config_resources_handle -> [groups: backend_topics updates the settings] -> resources_list
 *                                -> [topics: backend_topics] -> resources_answer
 */
#include "kafka/admin.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"

#define WAIT_MS 20000

/* The number of each type is a bit of its own. */
#define ALL_TYPES \
    (RESOURCE_TOPIC | RESOURCE_BROKER | RESOURCE_BROKER_LOGGER | RESOURCE_CLIENT_METRICS | RESOURCE_GROUP)

struct config_resources {
    struct request *request;
    unsigned types;
    struct backend_topics settings, topics;
    struct list_config_resources_res out;
};

static void resources_refuse(struct request *r, int16_t code) {
    list_config_resources_reply(r, &(struct list_config_resources_res){.error_code = code});
}

static void resource_add(struct config_resources *c, enum resource_type type, struct str name) {
    if (c->types & type)
        c->out.config_resources[c->out.config_resources_count++] =
            (struct list_config_resources_res_resource){name, (int8_t)type};
}

static void resources_answer(struct op *op) {
    struct config_resources *c = container_of(op, struct config_resources, topics.op);
    struct request *r = c->request;
    struct str *groups = NULL;
    int32_t groups_count = 0;
    enum status st = c->topics.status;
    if (!st && (c->types & RESOURCE_GROUP))
        st = backend_configured_groups(r->kafka->settings.backend, &r->arena, &groups, &groups_count);
    if (st) {
        resources_refuse(r, kerr_of(st));
        return;
    }

    struct brokers brokers;
    if (!brokers_list(r, &brokers))
        return;
    const int32_t count_max = groups_count + 2 * brokers.count + c->topics.topics_count;
    c->out.config_resources = request_array(r, struct list_config_resources_res_resource, count_max);
    if (!c->out.config_resources)
        return;

    for (int32_t i = 0; i < brokers.count; i++) {
        const struct str id = arena_printf(&r->arena, "%d", (int)brokers.all[i].node_id);
        if (id.len < 0) {
            request_close(r, status_text(ST_NO_MEMORY));
            return;
        }
        resource_add(c, RESOURCE_BROKER, id);
        resource_add(c, RESOURCE_BROKER_LOGGER, id);
    }
    for (int32_t i = 0; i < groups_count; i++)
        resource_add(c, RESOURCE_GROUP, groups[i]);
    for (int32_t i = 0; i < c->topics.topics_count; i++)
        resource_add(c, RESOURCE_TOPIC, c->topics.topics[i].name);

    assert(c->out.config_resources_count <= count_max);
    list_config_resources_reply(r, &c->out);
}

static void resources_list(struct op *op) {
    struct config_resources *c = container_of(op, struct config_resources, settings.op);
    if (c->settings.settings_status)
        resources_refuse(c->request, kerr_of(c->settings.settings_status));
    else if (c->types & RESOURCE_TOPIC)
        backend_topics(c->request->kafka->settings.backend, &c->topics);
    else
        resources_answer(&c->topics.op);
}

/* 0: the request names an unknown type. */
static unsigned types_asked(const struct request *r) {
    const struct int8s asked = list_config_resources_in(r)->resource_types;
    if (asked.count == 0)
        return r->version == 0 ? RESOURCE_CLIENT_METRICS : ALL_TYPES;

    unsigned types = 0;
    for (int32_t i = 0; i < asked.count; i++) {
        const unsigned type = (uint8_t)asked.items[i];
        if (!(type & ALL_TYPES) || __builtin_popcount(type) != 1)
            return 0;
        types |= type;
    }
    return types;
}

void list_config_resources_handle(struct request *r) {
    const int16_t refusal = request_refusal(r, STR_NULL);
    struct config_resources *c = request_array(r, struct config_resources, 1);
    if (!c)
        return;

    admin_allow_listing(r);
    *c = (struct config_resources){.request = r, .types = types_asked(r)};
    c->topics = (struct backend_topics){.user = r->user,
                                        .arena = &r->arena,
                                        .all = true,
                                        .waits_unless = request_end_flag(r),
                                        .deadline_ms = r->arrived_ms + WAIT_MS};
    op_init(&c->topics.op, r->loop, resources_answer);
    c->settings = (struct backend_topics){.user = r->user,
                                          .arena = &r->arena,
                                          .with_settings = true,
                                          .waits_unless = request_end_flag(r),
                                          .deadline_ms = c->topics.deadline_ms};
    op_init(&c->settings.op, r->loop, resources_list);

    if (refusal)
        resources_refuse(r, refusal);
    else if (!c->types)
        resources_refuse(r, KERR_UNSUPPORTED_VERSION);
    else if (c->types & RESOURCE_GROUP)
        backend_topics(r->kafka->settings.backend, &c->settings);
    else
        resources_list(&c->settings.op);
}
