/*
 * AlterReplicaLogDirs, v1 and v2: there is one log dir, so no replica moves (D18-3). kafka-reassign-partitions
 * sends this request for a plan that names log dirs, as the plan that it prints for a rollback does.
 *
 *   alter_replica_log_dirs_handle -> backend_usage -> dirs_answer
 */
#include "base/search.h"
#include "kafka/admin.h"
#include "kafka/errors.h"

#define WAIT_MS 20000

struct moving_replicas {
    struct request *request;
    struct backend_usage usage;
    int16_t refusal;
};

static int16_t move_error(const struct moving_replicas *m, struct str path, struct str topic,
                          int32_t partition) {
    const struct backend_usage *u = &m->usage;
    if (m->refusal)
        return m->refusal;
    if (u->status)
        return kerr_of(u->status);
    if (!str_equal(path, u->place))
        return KERR_LOG_DIR_NOT_FOUND;

    const struct backend_topic_usage *t =
        search_find(&topic, u->topics, (size_t)u->topics_count, sizeof *u->topics, compare_str);
    return t && partition >= 0 && partition < t->partitions_count ? KERR_NONE
                                                                  : KERR_UNKNOWN_TOPIC_OR_PARTITION;
}

/* False: the request has been closed. */
static bool topic_fill(const struct moving_replicas *m, struct str path,
                       const struct alter_replica_log_dirs_req_topic *asked,
                       struct alter_replica_log_dirs_res_result *out) {
    out->topic_name = asked->name;
    out->partitions_count = asked->partitions.count;
    out->partitions =
        request_array(m->request, struct alter_replica_log_dirs_res_partition, out->partitions_count);
    if (!out->partitions)
        return false;

    for (int32_t i = 0; i < out->partitions_count; i++) {
        out->partitions[i].partition_index = asked->partitions.items[i];
        out->partitions[i].error_code = move_error(m, path, asked->name, asked->partitions.items[i]);
    }
    return true;
}

static void dirs_answer(struct op *op) {
    const struct moving_replicas *m = container_of(op, struct moving_replicas, usage.op);
    const struct alter_replica_log_dirs_req *in = alter_replica_log_dirs_in(m->request);
    int32_t count = 0;
    for (int32_t d = 0; d < in->dirs_count; d++)
        count += in->dirs[d].topics_count;

    struct alter_replica_log_dirs_res out = {
        .results = request_array(m->request, struct alter_replica_log_dirs_res_result, count)};
    if (!out.results)
        return;

    for (int32_t d = 0; d < in->dirs_count; d++)
        for (int32_t t = 0; t < in->dirs[d].topics_count; t++)
            if (!topic_fill(m, in->dirs[d].path, &in->dirs[d].topics[t], &out.results[out.results_count++]))
                return;
    alter_replica_log_dirs_reply(m->request, &out);
}

void alter_replica_log_dirs_handle(struct request *r) {
    struct moving_replicas *m = request_array(r, struct moving_replicas, 1);
    if (!m)
        return;

    *m = (struct moving_replicas){.request = r, .refusal = request_refusal(r, STR_NULL)};
    if (m->refusal) {
        dirs_answer(&m->usage.op);
        return;
    }

    admin_allow_listing(r);
    m->usage =
        (struct backend_usage){.arena = &r->arena, .all = true, .deadline_ms = r->arrived_ms + WAIT_MS};
    op_init(&m->usage.op, r->loop, dirs_answer);
    backend_usage(r->kafka->settings.backend, &m->usage);
}
