/*
 * CreateTopics, v2-v7.
 *
 *   create_topics_handle -> [a name must be looked up: backend_topics -> create_topics_on_known] -> backend_create -> create_topics_on_created: answer
 *
 * - Each topic has its own outcome. The checks have this order: a repeated name (42), the name (42, 17), configs (40), partitions and assignments (37, 42,
 *   39), replication factor (38). If one of the last three fails and the topic exists, the error is 36: Kafka Connect relies on it (D6-2). A name that
 *   differs from an existing one only in '.' and '_' gets 17.
 * - A partition count or replication factor of -1 is the default, in every version, as on Kafka 4.
 * - A timeout of 0 or less gives 7 for all topics, as on Kafka; otherwise see D6-7.
 * - The response has the new topic's settings from v5 (KIP-525), and its id from v7 (KIP-516). With validate_only the id is random.
 */
#include <stdlib.h>

#include "base/search.h"
#include "kafka/admin.h"
#include "kafka/brokers.h"
#include "kafka/configs/defaults.h"
#include "kafka/errors.h"
#include "kafka/handlers/topic_outcomes.h"
#include "kafka/reassign.h"
#include "kafka/topic_name.h"

#define CONFIGS_FROM 5

struct create_topics {
    struct topic_outcomes outcomes;
    struct backend_create create;
    struct setting_list stored; /* backend_defaults */
    bool *is_usable;            /* a topic can have this name, and the request has it once */
};

/* ---- checks without the backend; the texts are Kafka's ---- */

static void check_configs(struct create_topics *c, int32_t i) {
    struct request *r = c->outcomes.request;
    const struct create_topics_req_topic *topic = &create_topics_in(r)->topics[i];
    struct backend_create_part *part = &c->create.parts[i];
    struct str problem = STR_NULL;
    if (topic->configs_count == 0)
        return;
    struct backend_setting *asked = arena_take_array(&r->arena, struct backend_setting, topic->configs_count);
    part->settings = arena_take_array(&r->arena, struct backend_setting, topic_configs_count());
    enum status st = asked && part->settings ? ST_OK : ST_NO_MEMORY;
    for (int32_t s = 0; !st && s < topic->configs_count; s++)
        asked[s] = (struct backend_setting){topic->configs[s].name, topic->configs[s].value};

    struct kafka_settings settings = r->kafka->settings;
    int32_t factor =
        topic->assignments_count > 0 ? topic->assignments[0].broker_ids.count : topic->replication_factor;
    if (factor > 0 && factor < settings.replicas_max)
        settings.replicas_max = factor;
    if (!st)
        st = topic_configs_check(&settings, &r->arena, asked, topic->configs_count, part->settings,
                                 &part->settings_count, &problem);
    for (int32_t s = 0; st == ST_INVALID && s < topic->configs_count; s++)
        missing_warn(r, topic_config_missing(&settings, &r->arena, &asked[s]));
    if (!st) {
        const struct topic_rules before = default_rules(r->kafka, c->stored);
        struct topic_rules after = before;
        topic_rules_set_all(&after, (struct setting_list){part->settings, part->settings_count});
        st = topic_rules_check(&r->arena, &before, &after, &problem);
    }
    if (st)
        topic_outcomes_refuse(&c->outcomes, i, st == ST_INVALID ? KERR_INVALID_CONFIG : kerr_of(st), problem);
}

/* Adds the chosen brokers to the settings of the new topic. */
static enum status part_assign(struct backend_create_part *part, const struct assignment *chosen,
                               struct arena *a) {
    struct backend_setting *settings = arena_take_array(a, struct backend_setting, part->settings_count + 1);
    if (!settings)
        return ST_NO_MEMORY;

    for (int32_t i = 0; i < part->settings_count; i++)
        settings[i] = part->settings[i];
    part->settings = settings;

    struct backend_setting *last = &settings[part->settings_count++];
    last->key = STR(TOPIC_KEY_ASSIGNMENT);
    return assignment_write(chosen, a, &last->value);
}

/* Each index from 0 on must be there once, and all on equally many brokers (D6-4). */
static void check_assignments(struct create_topics *c, int32_t i) {
    struct request *r = c->outcomes.request;
    const struct create_topics_req_topic *topic = &create_topics_in(r)->topics[i];
    const int32_t count = topic->assignments_count, factor = topic->assignments[0].broker_ids.count;
    struct assignment chosen;
    if (assignment_read(STR_NULL, count, &r->arena, &chosen)) {
        topic_outcomes_refuse(&c->outcomes, i, kerr_of(ST_NO_MEMORY), STR_NULL);
        return;
    }
    for (int32_t a = 0; a < count; a++) {
        int32_t index = topic->assignments[a].partition_index;
        struct str problem = admin_assignment_problem(r, topic->assignments[a].broker_ids, factor);
        if (problem.len < 0 && (index < 0 || index >= count))
            problem = STR("partitions should be a consecutive 0-based integer sequence");
        else if (problem.len < 0 && chosen.choices[index].count > 0)
            problem = STR("Found multiple manual partition assignments for a partition");
        if (problem.len >= 0) {
            topic_outcomes_refuse(&c->outcomes, i, KERR_INVALID_REPLICA_ASSIGNMENT, problem);
            return;
        }
        chosen.choices[index] = topic->assignments[a].broker_ids;
    }
    c->create.parts[i].partitions_count = count;
    c->create.parts[i].replicas_count = factor;

    const enum status st =
        brokers_are_several(r) ? part_assign(&c->create.parts[i], &chosen, &r->arena) : ST_OK;
    if (st)
        topic_outcomes_refuse(&c->outcomes, i, reassign_error(st), reassign_message(st));
}

/* The partition count is checked before the replication factor (K6-2). */
static void check_counts(struct create_topics *c, int32_t i) {
    const struct create_topics_req_topic *topic = &create_topics_in(c->outcomes.request)->topics[i];
    const struct kafka_settings *settings = &c->outcomes.request->kafka->settings;
    int32_t partitions = topic->num_partitions == -1 ? settings->partitions_default : topic->num_partitions;
    int16_t factor = topic->replication_factor;
    if (partitions <= 0)
        topic_outcomes_refuse(&c->outcomes, i, KERR_INVALID_PARTITIONS,
                              STR("Number of partitions was set to an invalid non-positive value."));
    else if (partitions > ADMIN_PARTITIONS_MAX)
        topic_outcomes_refuse_missing(&c->outcomes, i, MISSING_PARTITIONS);
    else if (factor == 0 || factor < -1)
        topic_outcomes_refuse(
            &c->outcomes, i, KERR_INVALID_REPLICATION_FACTOR,
            STR("Replication factor must be larger than 0, or -1 to use the default value."));
    else if (factor > 1 && !settings->replicates && !settings->accept_any_replication)
        topic_outcomes_refuse_missing(&c->outcomes, i, MISSING_REPLICAS);
    c->create.parts[i].partitions_count = partitions;
    if (factor > BACKEND_REPLICAS_MAX && settings->accept_any_replication) {
        missing_warn_of_cut(c->outcomes.request, "replication.factor", factor, BACKEND_REPLICAS_MAX);
        factor = BACKEND_REPLICAS_MAX;
    }
    c->create.parts[i].replicas_count = factor > 0 ? factor : settings->replicates ? 0 : 1;
}

static void check_topic(struct create_topics *c, int32_t i) {
    struct request *r = c->outcomes.request;
    const struct create_topics_req_topic *topic = &create_topics_in(r)->topics[i];
    const enum status *st = &c->create.parts[i].status;
    const int16_t refusal = request_refusal(r, topic->name);
    if (c->outcomes.items[i].is_repeated)
        topic_outcomes_refuse(&c->outcomes, i, KERR_INVALID_REQUEST, STR("Duplicate topic name."));
    else if (str_equal(topic->name, STR("__cluster_metadata")))
        topic_outcomes_refuse(&c->outcomes, i, KERR_INVALID_REQUEST,
                              STR("Creation of internal topic __cluster_metadata is prohibited."));
    else if (refusal)
        topic_outcomes_refuse(&c->outcomes, i, refusal, STR("Authorization failed."));
    else if (!topic_name_is_valid(topic->name))
        topic_outcomes_refuse(&c->outcomes, i, KERR_INVALID_TOPIC_EXCEPTION,
                              topic_name_problem(&r->arena, topic->name));
    c->is_usable[i] = !*st;
    if (!*st)
        check_configs(c, i);
    if (*st)
        return;
    if (topic->assignments_count == 0)
        check_counts(c, i);
    else if (topic->num_partitions == -1 && topic->replication_factor == -1)
        check_assignments(c, i);
    else
        topic_outcomes_refuse(
            &c->outcomes, i, KERR_INVALID_REQUEST,
            arena_printf(&r->arena, "A manual partition assignment was specified, but %s was not set to -1.",
                         topic->num_partitions != -1 ? "numPartitions" : "replication factor"));
}

/* ---- the answer ---- */

/* The settings of a new topic. False: the request has been closed. */
static bool configs_fill(struct create_topics *c, int32_t i, struct config_entry *shown,
                         struct create_topics_res_topic *out) {
    struct request *r = c->outcomes.request;
    const struct backend_create_part *part = &c->create.parts[i];
    const int32_t nodes_count = r->kafka->settings.replicas_max, factor = part->replicas_count;
    const struct backend_topic made = {
        .copies_count = (int8_t)(factor > 0 && factor < nodes_count ? factor : nodes_count),
        .settings = part->settings,
        .settings_count = part->settings_count};
    int32_t count = topic_configs_count();
    if (topic_configs_show(r->kafka, &r->arena, c->stored, &made, shown) != ST_OK) {
        request_close(r, status_text(ST_NO_MEMORY));
        return false;
    }
    out->configs = request_array(r, struct create_topics_res_config, count);
    if (!out->configs)
        return false;
    for (; out->configs_count < count; out->configs_count++, shown++)
        out->configs[out->configs_count] = (struct create_topics_res_config){
            .name = shown->name, .value = shown->value, .config_source = shown->source};
    return true;
}

static void create_topics_answer(struct create_topics *c) {
    struct request *r = c->outcomes.request;
    struct config_entry *shown = request_array(r, struct config_entry, topic_configs_count());
    struct create_topics_res out = {.topics =
                                        request_array(r, struct create_topics_res_topic, c->outcomes.count)};
    if (!out.topics)
        return;
    for (int32_t i = 0; i < c->outcomes.count; i++) {
        const struct topic_outcome *from = &c->outcomes.items[i];
        const struct backend_create_part *part = &c->create.parts[i];
        if (!from->is_answered)
            continue;
        struct create_topics_res_topic *to = &out.topics[out.topics_count++];
        *to = (struct create_topics_res_topic){.name = from->name,
                                               .error_code = from->error_code,
                                               .error_message = from->error_message,
                                               .num_partitions = -1,
                                               .replication_factor = -1};
        if (from->error_code)
            continue;
        to->topic_id = c->create.validate_only ? admin_random_uuid() : part->id;
        to->topic_config_error_code = right_refusal(r, RIGHT_READ_NEW_SETTINGS, from->name);
        if (to->topic_config_error_code)
            continue;
        to->num_partitions = part->partitions_count;
        if (part->replicas_count > 0)
            to->replication_factor = (int16_t)part->replicas_count;
        if (r->version >= CONFIGS_FROM && !configs_fill(c, i, shown, to))
            return;
    }
    create_topics_reply(r, &out);
}

/* ---- existing topics, and creation ---- */

static void refuse_existing(struct create_topics *c, int32_t i) {
    struct str name = c->create.parts[i].topic;
    topic_outcomes_refuse(
        &c->outcomes, i, KERR_TOPIC_ALREADY_EXISTS,
        arena_printf(&c->outcomes.request->arena, "Topic '%.*s' already exists.", (int)name.len, name.ptr));
}

static void create_topics_on_created(struct op *op) {
    struct create_topics *c = container_of(op, struct create_topics, create.op);
    for (int32_t i = 0; i < c->create.parts_count; i++) {
        const struct backend_create_part *part = &c->create.parts[i];
        if (part->status == ST_EXISTS)
            refuse_existing(c, i);
        else if (part->status == ST_POLICY && part->reason)
            topic_outcomes_refuse(&c->outcomes, i, KERR_POLICY_VIOLATION, str_of(part->reason));
        else if (!part->status && !c->create.validate_only)
            admin_warn_of_settings(c->outcomes.request, part->topic, part->settings, part->settings_count);
    }
    topic_outcomes_finish(&c->outcomes, c->create.validate_only);
    create_topics_answer(c);
}

static void create_topics_store(struct create_topics *c) {
    struct request *r = c->outcomes.request;
    op_init(&c->create.op, r->loop, create_topics_on_created);
    backend_create(r->kafka->settings.backend, &c->create);
}

/* Names that differ only in '.' and '_' are equal. */
static int compare_metric_names(const void *a, const void *b) {
    return topic_name_compare_metric(((const struct backend_topic *)a)->name,
                                     ((const struct backend_topic *)b)->name);
}

static void create_topics_on_known(struct op *op) {
    struct create_topics *c = container_of(op, struct create_topics, outcomes.known.op);
    const struct backend_topics *known = &c->outcomes.known;
    const size_t count = (size_t)known->topics_count;
    if (known->all && known->status)
        topic_outcomes_refuse_open(&c->outcomes, kerr_of(known->status), admin_message(known->status));
    for (int32_t i = 0; i < c->outcomes.count; i++) {
        const struct backend_topic topic = {.name = c->create.parts[i].topic};
        if (c->is_usable[i] &&
            (known->all ? search_find(&topic.name, known->topics, count, sizeof topic, compare_str) != NULL
                        : !known->parts[i].status))
            refuse_existing(c, i);
    }
    if (count > 0)
        qsort(known->topics, count, sizeof *known->topics, compare_metric_names);
    for (int32_t i = 0; i < c->outcomes.count; i++) {
        const struct backend_topic topic = {.name = c->create.parts[i].topic};
        if (!c->is_usable[i] || c->outcomes.items[i].error_code == KERR_TOPIC_ALREADY_EXISTS)
            continue;
        const struct backend_topic *other =
            search_find(&topic, known->topics, count, sizeof topic, compare_metric_names);
        if (other)
            topic_outcomes_refuse(
                &c->outcomes, i, KERR_INVALID_TOPIC_EXCEPTION,
                arena_printf(&c->outcomes.request->arena, "Topic '%.*s' collides with existing topic: %.*s",
                             (int)topic.name.len, topic.name.ptr, (int)other->name.len, other->name.ptr));
    }
    create_topics_store(c);
}

/* Looks up the topics if a failed check or a collision of names depends on them. */
static void create_topics_look_up(struct create_topics *c) {
    struct request *r = c->outcomes.request;
    bool is_needed = false, can_collide = false;
    for (int32_t i = 0; i < c->outcomes.count; i++) {
        is_needed |= c->is_usable[i] && c->create.parts[i].status;
        can_collide |= c->is_usable[i] && topic_name_can_collide(c->create.parts[i].topic);
    }
    if (request_has_stub(r) || (!is_needed && !can_collide)) {
        create_topics_store(c);
        return;
    }
    struct backend_topics *known = &c->outcomes.known;
    if (!topic_outcomes_look_up(&c->outcomes, c->create.deadline_ms))
        return;
    for (int32_t i = 0; i < c->outcomes.count; i++)
        known->parts[i].status = c->is_usable[i] ? ST_OK : ST_BAD_NAME;
    if (request_has_acls(r)) /* a name also collides with topics that the user may not see */
        known->user = NULL;
    known->all = can_collide;
    if (known->all)
        known->parts_count = 0;
    op_init(&known->op, r->loop, create_topics_on_known);
    backend_topics(r->kafka->settings.backend, known);
}

void create_topics_handle(struct request *r) {
    const struct create_topics_req *in = create_topics_in(r);
    const int32_t count = in->topics_count;
    struct create_topics *c = request_array(r, struct create_topics, 1);
    struct backend_create_part *parts = request_array(r, struct backend_create_part, count);
    bool *is_usable = request_array(r, bool, count);
    if (!is_usable)
        return;
    for (int32_t i = 0; i < count; i++)
        parts[i].topic = in->topics[i].name;
    c->is_usable = is_usable;
    c->create = (struct backend_create){.user = r->user,
                                        .parts = parts,
                                        .parts_count = count,
                                        .validate_only = in->validate_only,
                                        .waits_unless = request_end_flag(r),
                                        .deadline_ms = admin_deadline_ms(r, in->timeout_ms)};
    if (!topic_outcomes_init(&c->outcomes, r, parts, sizeof *parts, count) || !admin_defaults(r, &c->stored))
        return;
    if (in->timeout_ms <= 0) {
        topic_outcomes_refuse_request(&c->outcomes, KERR_REQUEST_TIMED_OUT, STR_NULL);
        create_topics_answer(c);
        return;
    }
    int64_t partitions = 0;
    for (int32_t i = 0; i < count; i++) {
        check_topic(c, i);
        partitions += parts[i].status ? 0 : parts[i].partitions_count;
    }
    if (partitions > ADMIN_REQUEST_PARTITIONS_MAX)
        topic_outcomes_refuse_open(&c->outcomes, KERR_POLICY_VIOLATION,
                                   STR("Excessively large number of partitions per request."));
    create_topics_look_up(c);
}
