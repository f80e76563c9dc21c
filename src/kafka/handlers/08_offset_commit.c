/*
 * OffsetCommit, v2-v10: stores how far a group has read.
 *
 *   offset_commit_handle -> [for -2: backend_offsets -> starts_on_found] -> [coordinator's loop] check_begin
 *     -> offset_commit_on_checked -> backend_commit -> offset_commit_on_stored: answer
 *
 * - With CLUSTER=on backend_commit starts inside the check, so that the group cannot move between the two.
 * - The response has no error for the whole request, so such an error is set for every partition (D12-4).
 * - Each entry of the request has its own error code, in the same order. If a partition has several entries, only the last offset is stored (D12-6).
 * - The offset -2 stores the log's start, and any other negative one deletes the stored offset. A retention time (v2-v4) can only keep an offset longer (D12-3).
 * - v10 names topics by id. The backend gets only the id, so the offset cannot reach a recreated topic (D12-1).
 */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/coordination.h"
#include "base/random.h"
#include "kafka/errors.h"
#include "kafka/groups/groups.h"
#include "kafka/metrics.h"
#include "kafka/request.h"
#include "kafka/topic_name.h"
#include "net/loop.h"

#define COMMIT_WAIT_MS     3000 /* D12-20 */
#define LOCK_WAIT_MS       500  /* of that time (D11-131) */
#define METADATA_BYTES_MAX 4096 /* Kafka's offset.metadata.max.bytes */
#define OFFSET_OF_START    -2   /* as KafkaJS commits it */
#define EPOCHS_FROM        9
#define IDS_FROM           10
#define KEEP_LONGER_MS_MAX ((int64_t)100 * 365 * 24 * 3600 * 1000) /* sums of times cannot overflow */

struct offset_commit {
    struct request *request;
    struct groups_job job;
    struct group_check check;
    struct backend_commit commit;
    struct backend_offsets
        starts; /* a part for each part of commit with OFFSET_OF_START, in the same order */
    bool is_in_cluster;
    int32_t *part_of_entry; /* for each entry of the request: its index in commit.parts */
    int32_t *latest;        /* by hash of topic and partition: 1 + index of the newest part; 0: none */
    uint32_t latest_mask;
    uint64_t seed; /* of the hash, so that clients cannot choose names that collide */
};

/* Each entry gets the error of its part; o NULL: all get the same one. */
static void offset_commit_answer(struct request *r, const struct offset_commit *o, int16_t code) {
    const int32_t *part = o ? o->part_of_entry : NULL;
    const struct offset_commit_req *in = offset_commit_in(r);
    struct offset_commit_res out = {.topics =
                                        request_array(r, struct offset_commit_res_topic, in->topics_count),
                                    .topics_count = in->topics_count};
    if (!out.topics)
        return;
    for (int32_t t = 0; t < in->topics_count; t++) {
        const struct offset_commit_req_topic *topic = &in->topics[t];
        struct offset_commit_res_partition *to =
            request_array(r, struct offset_commit_res_partition, topic->partitions_count);
        if (!to)
            return;
        out.topics[t] = (struct offset_commit_res_topic){.name = topic->name,
                                                         .topic_id = topic->topic_id,
                                                         .partitions = to,
                                                         .partitions_count = topic->partitions_count};
        for (int32_t i = 0; i < topic->partitions_count; i++, to++) {
            to->partition_index = topic->partitions[i].partition_index;
            to->error_code = o ? kerr_of_offsets(o->commit.parts[*part++].status) : code;
        }
    }
    offset_commit_reply(r, &out);
}

static void offset_commit_on_stored(struct op *op) {
    struct offset_commit *o = container_of(op, struct offset_commit, commit.op);
    int64_t stored = 0;
    for (int32_t i = 0; i < o->commit.parts_count; i++)
        stored += o->commit.parts[i].status == ST_OK;
    metrics_commits(request_metrics(o->request), stored);
    offset_commit_answer(o->request, o, KERR_NONE);
}

/* The errors that need no backend. Without a backend, all partitions get the same one anyway (D12-7). */
static enum status partition_problem(const struct request *r, const struct backend_part *place,
                                     const struct offset_commit_req_partition *partition) {
    if (request_has_stub(r))
        return ST_OK;
    if (place->topic.len < 0 && uuid_is_zero(&place->id))
        return ST_UNKNOWN_ID;
    if (place->topic.len >= 0 && !topic_name_is_valid(place->topic))
        return ST_BAD_NAME;
    if (place->topic.len >= 0 && partition->partition_index < 0) /* an unknown id would count first */
        return ST_NOT_FOUND;
    return partition->committed_metadata.len > METADATA_BYTES_MAX ? ST_TOO_BIG : ST_OK;
}

/* How much longer than usual the offsets are kept. */
static int64_t keep_longer_ms(const struct request *r) {
    int64_t asked_ms = offset_commit_in(r)->retention_time_ms,
            usual_ms = r->kafka->settings.offsets_retention_ms;
    if (usual_ms <= 0 || asked_ms <= usual_ms)
        return 0;
    return asked_ms - usual_ms < KEEP_LONGER_MS_MAX ? asked_ms - usual_ms : KEEP_LONGER_MS_MAX;
}

/*
 * The part for an entry of the request: that of an earlier entry for the same partition, or a new one. When the hashes of two partitions
 * collide, a repeated partition can get a new part. Then both offsets are written, in the right order.
 */
static struct backend_commit_part *part_for(struct offset_commit *o, const struct backend_part *place,
                                            uint64_t topic_hash) {
    struct backend_commit *c = &o->commit;
    int32_t *latest = &o->latest[((uint32_t)topic_hash + (uint32_t)place->partition) & o->latest_mask];
    const struct backend_commit_part *earlier = *latest > 0 ? &c->parts[*latest - 1] : NULL;
    if (!earlier || earlier->partition != place->partition || !str_equal(earlier->topic, place->topic) ||
        !uuid_equal(&earlier->id, &place->id))
        *latest = ++c->parts_count;
    return &c->parts[*latest - 1];
}

static void parts_fill(struct offset_commit *o) {
    const struct offset_commit_req *in = offset_commit_in(o->request);
    const bool by_id = o->request->version >= IDS_FROM;
    int32_t *part_of_entry = o->part_of_entry;
    for (int32_t t = 0; t < in->topics_count; t++) {
        struct backend_part place = {.topic = by_id ? STR_NULL : in->topics[t].name,
                                     .id = in->topics[t].topic_id};
        uint64_t hash = by_id ? XXH3_64bits_withSeed(place.id.b, sizeof place.id.b, o->seed)
                              : XXH3_64bits_withSeed(place.topic.ptr, (size_t)place.topic.len, o->seed);
        for (int32_t i = 0; i < in->topics[t].partitions_count; i++) {
            const struct offset_commit_req_partition *from = &in->topics[t].partitions[i];
            place.partition = from->partition_index;
            enum status problem = partition_problem(o->request, &place, from);
            struct backend_commit_part *part =
                problem ? &o->commit.parts[o->commit.parts_count++] : part_for(o, &place, hash);
            *part = (struct backend_commit_part){
                .topic = place.topic,
                .id = place.id,
                .partition = place.partition,
                .status = problem,
                .leader_epoch = from->committed_leader_epoch,
                .offset = from->committed_offset,
                .metadata = from->committed_metadata.len < 0 ? STR("") : from->committed_metadata};
            *part_of_entry++ = (int32_t)(part - o->commit.parts);
        }
    }
}

/* False: the request has been closed. */
static bool commit_prepare(struct offset_commit *o) {
    struct request *r = o->request;
    const struct offset_commit_req *in = offset_commit_in(r);
    int32_t count = 0;
    uint32_t places = 1;
    for (int32_t t = 0; t < in->topics_count; t++)
        count += in->topics[t].partitions_count;
    while (places < (uint32_t)count)
        places *= 2;
    o->commit = (struct backend_commit){.user = r->user,
                                        .group = in->group_id,
                                        .parts = request_array(r, struct backend_commit_part, count),
                                        .keep_longer_ms = keep_longer_ms(r),
                                        .deadline_ms = r->arrived_ms + COMMIT_WAIT_MS};
    o->part_of_entry = request_array(r, int32_t, count);
    o->latest = request_array(r, int32_t, places);
    if (!o->latest)
        return false;
    o->latest_mask = places - 1;
    random_fill(&o->seed, sizeof o->seed);
    parts_fill(o);
    return true;
}

static void commit_start(struct offset_commit *o, op_fn *done) {
    op_init(&o->commit.op, loop_current(), done);
    backend_commit(o->request->kafka->settings.backend, &o->commit);
}

static int16_t check_error(const struct offset_commit *o) {
    if (o->check.group.len < 1 || o->check.group.len > BACKEND_GROUP_BYTES_MAX)
        return KERR_INVALID_GROUP_ID;
    return kerr_of_group(o->job.refusal ? o->job.refusal : o->check.call.outcome);
}

static void offset_commit_on_checked(struct op *op) {
    struct offset_commit *o = container_of(op, struct offset_commit, job.op);
    int16_t code = check_error(o);
    if (code)
        offset_commit_answer(o->request, NULL, code);
    else if (o->is_in_cluster)
        offset_commit_on_stored(&o->commit.op);
    else
        commit_start(o, offset_commit_on_stored);
}

/* ---- on the coordinator's loop: whether the member may commit ---- */

static void check_on_stored(struct op *op) {
    groups_job_end(&container_of(op, struct offset_commit, commit.op)->job);
}

static void check_done(struct group_call *call) {
    struct offset_commit *o = container_of(call, struct offset_commit, check.call);
    if (o->is_in_cluster && !check_error(o))
        commit_start(o, check_on_stored);
    else
        groups_job_end(&o->job);
}

static struct group_commit_part check_part_at(const struct group_check *check, int32_t index) {
    const struct backend_commit *commit = &container_of(check, const struct offset_commit, check)->commit;
    const struct backend_commit_part *part = &commit->parts[index];
    return (struct group_commit_part){part->topic, part->id, part->partition};
}

static void check_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    coordinator_check(c, &container_of(job, struct offset_commit, job)->check, now_ms);
}

static void check_submit(struct offset_commit *o) {
    struct request *r = o->request;
    const struct offset_commit_req *in = offset_commit_in(r);
    o->check = (struct group_check){
        .call.done = check_done,
        .group = in->group_id,
        .member = in->member_id,
        .instance = in->group_instance_id,
        .generation = in->generation_id_or_member_epoch,
        .knows_epochs = r->version >= EPOCHS_FROM,
        .parts_count = o->commit.parts_count,
        .part_at = check_part_at,
    };
    o->is_in_cluster = coordination_is_cluster(r->kafka->settings.backend->coordination);
    if (o->check.generation < 0)
        o->job.locks = (struct job_locks){.groups = &o->check.group,
                                          .count = 1,
                                          .deadline_ms = r->arrived_ms + LOCK_WAIT_MS,
                                          .elsewhere = GROUP_UNKNOWN_MEMBER};
    groups_submit(r->kafka->groups, &o->job, check_begin, r->loop, offset_commit_on_checked);
}

/* ---- the offset -2 ---- */

static bool part_wants_start(const struct backend_commit_part *part) {
    return part->status == ST_OK && part->offset == OFFSET_OF_START;
}

static void starts_on_found(struct op *op) {
    struct offset_commit *o = container_of(op, struct offset_commit, starts.op);
    const struct backend_offset_part *start = o->starts.parts;
    for (int32_t i = 0; i < o->commit.parts_count; i++) {
        struct backend_commit_part *part = &o->commit.parts[i];
        if (!part_wants_start(part))
            continue;
        assert(start->status != ST_OK || start->offset >= 0);
        part->status = start->status;
        part->offset = start->offset;
        part->leader_epoch = -1;
        start++;
    }
    assert(start == o->starts.parts + o->starts.parts_count);
    check_submit(o);
}

static void starts_find(struct offset_commit *o, int32_t count) {
    struct request *r = o->request;
    o->starts = (struct backend_offsets){.user = r->user,
                                         .parts = request_array(r, struct backend_offset_part, count),
                                         .deadline_ms = o->commit.deadline_ms};
    if (!o->starts.parts)
        return;

    for (int32_t i = 0; i < o->commit.parts_count; i++) {
        const struct backend_commit_part *part = &o->commit.parts[i];
        if (part_wants_start(part))
            o->starts.parts[o->starts.parts_count++] = (struct backend_offset_part){
                .topic = part->topic, .id = part->id, .partition = part->partition, .kind = OFFSET_EARLIEST};
    }
    op_init(&o->starts.op, r->loop, starts_on_found);
    backend_offsets(r->kafka->settings.backend, &o->starts);
}

void offset_commit_handle(struct request *r) {
    const struct offset_commit_req *in = offset_commit_in(r);
    int16_t refusal = request_refusal(r, in->group_id);
    if (refusal) {
        offset_commit_answer(r, NULL, refusal);
        return;
    }
    struct offset_commit *o = request_array(r, struct offset_commit, 1);
    if (!o)
        return;
    o->request = r;
    if (!commit_prepare(o))
        return;

    int32_t starts_count = 0;
    for (int32_t i = 0; i < o->commit.parts_count; i++)
        starts_count += part_wants_start(&o->commit.parts[i]);

    /* The lookup takes time, in which a later commit of the connection must not overtake this one. */
    if (starts_count == 0 || request_has_stub(r))
        check_submit(o);
    else if (request_go_alone(r))
        starts_find(o, starts_count);
}
