#include "kafka/admin.h"

#include <stdatomic.h>
#include <stdio.h>

#include "base/logging.h"
#include "base/random.h"
#include "kafka/brokers.h"

#define WAIT_MS_MIN   1000
#define WAIT_MS_MAX   600000
#define LISTING_BYTES ((size_t)64 << 20)

int64_t admin_deadline_ms(const struct request *r, int32_t timeout_ms) {
    return r->arrived_ms + (timeout_ms < WAIT_MS_MIN   ? WAIT_MS_MIN
                            : timeout_ms > WAIT_MS_MAX ? WAIT_MS_MAX
                                                       : timeout_ms);
}

void admin_allow_listing(struct request *r) {
    r->arena.bytes_max += LISTING_BYTES;
}

bool admin_defaults(struct request *r, struct setting_list *out) {
    enum status st = backend_defaults(r->kafka->settings.backend, &r->arena, out);
    if (st)
        request_close(r, status_text(st));
    return !st;
}

struct str admin_assignment_problem(const struct request *r, struct int32s brokers, int32_t replicas_count) {
    struct broker found;
    if (brokers.count <= 0)
        return STR("The manual partition assignment includes an empty replica list.");
    for (int32_t i = 0; i < brokers.count; i++)
        if (!broker_find(r, brokers.items[i], &found))
            return STR("The manual partition assignment includes a broker that is not registered.");

    /* All ids are those of brokers, so a long list has a repetition near its start. */
    for (int32_t i = 0; i < brokers.count; i++)
        for (int32_t k = 0; k < i; k++)
            if (brokers.items[k] == brokers.items[i])
                return STR("The manual partition assignment includes a broker more than once.");
    return brokers.count == replicas_count
               ? STR_NULL
               : STR("The manual partition assignment has partitions with different numbers of replicas.");
}

struct str admin_node_problem(struct request *r, struct str name, bool any) {
    char own[16];
    bool is_number = name.len > 0;
    snprintf(own, sizeof own, "%d", (int)r->kafka->node_id);
    if ((any && name.len == 0) || str_equal(name, str_of(own)))
        return STR_NULL;
    for (int32_t i = 0; i < name.len; i++)
        is_number &= name.ptr[i] >= '0' && name.ptr[i] <= '9';
    struct str problem =
        is_number
            ? arena_printf(&r->arena, "Unexpected broker id, expected %s, but received %.*s", own, name.len,
                           name.ptr)
            : arena_printf(&r->arena, "Node id must be an integer, but it is: %.*s", name.len, name.ptr);
    return problem.ptr ? problem : STR("Unexpected broker id.");
}

void admin_warn_of_settings(const struct request *r, struct str topic, const struct backend_setting *settings,
                            int32_t count) {
    static atomic_flag is_logged = ATOMIC_FLAG_INIT;
    for (int32_t i = 0; i < count; i++)
        if (str_equal(settings[i].key, STR("min.insync.replicas")) && settings[i].value.len > 0 &&
            !str_equal(settings[i].value, STR("1")) && !atomic_flag_test_and_set(&is_logged))
            log_line(LOG_WARN, "kafka", "min.insync.replicas has no effect", LSTR("topic", topic));

    struct topic_rules rules = topic_rules_standard();
    topic_rules_set_all(&rules, (struct setting_list){settings, count});
    if (rules.compacts && !r->kafka->settings.keeps_log)
        log_line(LOG_WARN, "kafka", "cleanup.policy=compact is accepted, but this server does not compact",
                 LSTR("topic", topic));
}

struct str admin_message(enum status st) {
    switch (st) {
    case ST_OK:
    case ST_TIMED_OUT:
    case ST_CANCELED:
        return STR_NULL;
    case ST_NOT_FOUND:
        return STR("This server does not host this topic-partition.");
    case ST_UNKNOWN_ID:
        return STR("This server does not host this topic ID.");
    case ST_DENIED:
        return refusal_text(KERR_TOPIC_AUTHORIZATION_FAILED);
    case ST_BAD_NAME:
        return STR("The topic is internal, or the storage behind this server does not allow its name.");
    case ST_BAD_REPLICAS:
        return STR("The replication factor must be -1, or from 1 to the number of nodes of the Iggy server. "
                   "IGGY_KAFKA_ACCEPT_ANY_REPLICATION accepts any factor.");
    default:
        return str_of(status_text(st));
    }
}

struct uuid admin_random_uuid(void) {
    struct uuid id;
    random_fill(id.b, sizeof id.b);
    id.b[6] = (uint8_t)((id.b[6] & 0x0f) | 0x40);
    id.b[8] = (uint8_t)((id.b[8] & 0x3f) | 0x80);
    return id;
}
