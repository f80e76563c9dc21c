#include "kafka/named_topics.h"

#include "kafka/admin.h"
#include "kafka/topic_name.h"

struct named_topics {
    struct backend_topics call;
    struct request *request;
    named_topics_fn *done;
};

static void named_topics_on_found(struct op *op) {
    struct named_topics *n = container_of(op, struct named_topics, call.op);
    n->done(n->request, n->call.parts);
}

void named_topics_find(struct request *r, const void *elements, size_t element_bytes, int32_t count,
                       int32_t timeout_ms, named_topics_fn *done) {
    assert(count >= 0 && element_bytes >= sizeof(struct str));
    struct named_topics *n = request_array(r, struct named_topics, 1);
    struct backend_topics_part *parts = request_array(r, struct backend_topics_part, count);
    if (!parts)
        return;

    for (int32_t i = 0; i < count; i++) {
        memcpy(&parts[i].topic, (const char *)elements + (size_t)i * element_bytes, sizeof(struct str));
        parts[i].status = topic_name_is_valid(parts[i].topic) ? ST_OK : ST_NOT_FOUND;
    }

    *n = (struct named_topics){.request = r, .done = done};
    n->call = (struct backend_topics){.arena = &r->arena,
                                      .with_replicas = true,
                                      .parts = parts,
                                      .parts_count = count,
                                      .waits_unless = request_end_flag(r),
                                      .deadline_ms = admin_deadline_ms(r, timeout_ms)};
    op_init(&n->call.op, r->loop, named_topics_on_found);
    backend_topics(r->kafka->settings.backend, &n->call);
}

enum status named_topic_has(const struct backend_topics_part *topic, int32_t partition) {
    if (topic->status)
        return topic->status;
    return partition >= 0 && partition < topic->found.partitions_count ? ST_OK : ST_NOT_FOUND;
}
