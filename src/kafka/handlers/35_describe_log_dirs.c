/*
 * DescribeLogDirs, v1-v5: the size of each partition. There is one log dir: the data folder, or the Iggy server.
 *
 *   describe_log_dirs_handle -> backend_usage -> describe_log_dirs_on_usage: answer
 *
 * Topics and partitions that do not exist are left out, as on Kafka, and so are those whose replicas do
 * not include this broker (D17-1).
 */
#include <stdlib.h>

#include "base/search.h"
#include "kafka/admin.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/topic_name.h"

#define WAIT_MS ((int64_t)15000)

struct describe_log_dirs {
    struct request *request;
    struct backend_usage usage;
};

static bool is_replica(const struct request *r, const struct topic_leaders *leaders, int32_t partition) {
    const struct int32s replicas = topic_leaders_replicas(leaders, partition);
    bool found = leaders->brokers->count == 1;
    for (int32_t i = 0; i < replicas.count; i++)
        found |= replicas.items[i] == r->kafka->node_id;
    return found;
}

/* asked: partitions; NULL: all. False: the request has been closed. */
static bool topic_fill(struct request *r, const struct brokers *brokers, const struct backend_topic_usage *t,
                       const struct int32s *asked, struct describe_log_dirs_res_topic *out) {
    const struct backend_topic topic = {.id = t->id, .replicas_count = (int16_t)t->replicas_count};
    struct topic_leaders leaders;
    if (!topic_leaders_of(r, brokers, &topic, &leaders))
        return false;
    int32_t count = asked ? asked->count : (int32_t)t->partitions_count;
    *out = (struct describe_log_dirs_res_topic){
        .name = t->name, .partitions = request_array(r, struct describe_log_dirs_res_partition, count)};
    for (int32_t i = 0; out->partitions && i < count; i++) {
        int32_t index = asked ? asked->items[i] : i;
        if (index >= 0 && index < t->partitions_count && is_replica(r, &leaders, index))
            out->partitions[out->partitions_count++] = (struct describe_log_dirs_res_partition){
                .partition_index = index, .partition_size = t->partitions[index].size_bytes};
    }
    return out->partitions != NULL;
}

static void describe_log_dirs_on_usage(struct op *op) {
    const struct describe_log_dirs *d = container_of(op, struct describe_log_dirs, usage.op);
    struct request *r = d->request;
    const struct describe_log_dirs_req *in = describe_log_dirs_in(r);
    const struct backend_usage *u = &d->usage;
    bool has_size = u->disk_size_bytes > 0;
    int32_t count = u->status ? 0 : u->all ? u->topics_count : in->topics_count;
    struct describe_log_dirs_res_dir dir = {.error_code = kerr_of(u->status),
                                            .log_dir = u->place.len < 0 ? STR("") : u->place,
                                            .topics =
                                                request_array(r, struct describe_log_dirs_res_topic, count),
                                            .total_bytes = has_size ? u->disk_size_bytes : -1,
                                            .usable_bytes = has_size ? u->disk_free_bytes : -1};
    struct brokers brokers;
    if (!dir.topics || !brokers_list(r, &brokers))
        return;
    for (int32_t i = 0; i < count; i++) {
        const struct backend_topic_usage *t =
            u->all ? &u->topics[i]
                   : search_find(&in->topics[i].topic, u->topics, (size_t)u->topics_count, sizeof *u->topics,
                                 compare_str);
        struct describe_log_dirs_res_topic *out = &dir.topics[dir.topics_count];
        if (t && !topic_fill(r, &brokers, t, u->all ? NULL : &in->topics[i].partitions, out))
            return;
        dir.topics_count += t && out->partitions_count > 0;
    }
    describe_log_dirs_reply(r, &(struct describe_log_dirs_res){.results = &dir, .results_count = 1});
}

void describe_log_dirs_handle(struct request *r) {
    const struct describe_log_dirs_req *in = describe_log_dirs_in(r);
    int16_t refusal = request_refusal(r, STR_NULL);
    if (refusal) {
        describe_log_dirs_reply(r, &(struct describe_log_dirs_res){.error_code = refusal});
        return;
    }
    int32_t asked = in->topics_count > 0 ? in->topics_count : 0, count = 0;
    admin_allow_listing(r);
    struct describe_log_dirs *d = request_array(r, struct describe_log_dirs, 1);
    struct str *names = request_array(r, struct str, asked);
    if (!names)
        return;
    for (int32_t i = 0; i < asked; i++)
        names[i] = in->topics[i].topic;
    qsort(names, (size_t)asked, sizeof *names, compare_str);
    for (int32_t i = 0; i < asked; i++)
        if (topic_name_is_valid(names[i]) && (count == 0 || !str_equal(names[count - 1], names[i])))
            names[count++] = names[i];
    d->request = r;
    d->usage = (struct backend_usage){.user = r->user,
                                      .arena = &r->arena,
                                      .all = in->topics_count < 0,
                                      .names = names,
                                      .names_count = count,
                                      .deadline_ms = r->arrived_ms + WAIT_MS};
    op_init(&d->usage.op, r->loop, describe_log_dirs_on_usage);
    backend_usage(r->kafka->settings.backend, &d->usage);
}
