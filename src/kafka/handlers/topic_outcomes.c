#include "kafka/handlers/topic_outcomes.h"

#include "kafka/admin.h"
#include "kafka/errors.h"
#include "kafka/groups/topics.h"
#include "kafka/names.h"

static struct backend_part *part_at(const struct topic_outcomes *o, int32_t i) {
    return (struct backend_part *)(void *)(o->parts + (size_t)i * o->part_bytes);
}

bool topic_outcomes_init(struct topic_outcomes *o, struct request *r, void *parts, size_t part_bytes,
                         int32_t count) {
    admin_allow_listing(r); /* outcomes and responses may need more memory than the request itself */
    struct name_key *keys = request_array(r, struct name_key, count);
    o->items = request_array(r, struct topic_outcome, count);
    if (!o->items)
        return false;
    o->request = r;
    o->parts = parts;
    o->part_bytes = part_bytes;
    o->count = count;
    for (int32_t i = 0; i < count; i++) {
        const struct backend_part *part = part_at(o, i);
        bool has_name = part->topic.len >= 0;
        keys[i] = (struct name_key){has_name ? part->topic : name_of_id(&part->id), has_name};
        o->items[i] = (struct topic_outcome){.name = part->topic, .id = part->id, .error_message = STR_NULL};
    }
    const struct name_place *places = names_place(r, keys, count);
    for (int32_t i = 0; places && i < count; i++) {
        o->items[i].is_repeated = places[i].repeated;
        o->items[i].is_answered = places[i].first == i;
    }
    return places != NULL;
}

void topic_outcomes_refuse(struct topic_outcomes *o, int32_t i, int16_t code, struct str message) {
    o->items[i].error_code = code;
    o->items[i].error_message = message;
    part_at(o, i)->status = ST_INVALID;
}

void topic_outcomes_refuse_missing(struct topic_outcomes *o, int32_t i, enum missing_feature feature) {
    assert(feature == MISSING_PARTITIONS || feature == MISSING_REPLICAS);
    missing_warn(o->request, feature);

    if (feature == MISSING_PARTITIONS)
        topic_outcomes_refuse(o, i, KERR_INVALID_PARTITIONS, ADMIN_TOO_MANY_PARTITIONS);
    else
        topic_outcomes_refuse(o, i, KERR_INVALID_REPLICATION_FACTOR,
                              STR("The replication factor must be 1 or -1: this server keeps one copy. "
                                  "IGGY_KAFKA_ACCEPT_ANY_REPLICATION accepts any factor."));
}

void topic_outcomes_refuse_open(struct topic_outcomes *o, int16_t code, struct str message) {
    for (int32_t i = 0; i < o->count; i++)
        if (!part_at(o, i)->status)
            topic_outcomes_refuse(o, i, code, message);
}

void topic_outcomes_refuse_request(struct topic_outcomes *o, int16_t code, struct str message) {
    for (int32_t i = 0; i < o->count; i++) {
        topic_outcomes_refuse(o, i, code, message);
        o->items[i].is_answered = true;
    }
}

bool topic_outcomes_look_up(struct topic_outcomes *o, int64_t deadline_ms) {
    struct request *r = o->request;
    o->known = (struct backend_topics){.user = r->user,
                                       .arena = &r->arena,
                                       .parts = request_array(r, struct backend_topics_part, o->count),
                                       .parts_count = o->count,
                                       .waits_unless = request_end_flag(r),
                                       .deadline_ms = deadline_ms};
    for (int32_t i = 0; o->known.parts && i < o->count; i++) {
        const struct backend_part *part = part_at(o, i);
        o->known.parts[i].topic = part->topic;
        o->known.parts[i].id = part->id;
        o->known.parts[i].status = part->status;
    }
    return o->known.parts != NULL;
}

void topic_outcomes_finish(struct topic_outcomes *o, bool validate_only) {
    for (int32_t i = 0; i < o->count; i++) {
        enum status st = part_at(o, i)->status;
        if (st == ST_BAD_REPLICAS)
            missing_warn(o->request, MISSING_REPLICAS);
        if (st && !o->items[i].error_code)
            topic_outcomes_refuse(o, i, kerr_of(st), admin_message(st));
    }
    if (!validate_only)
        group_topics_invalidate(o->request->kafka->group_topics);
}
