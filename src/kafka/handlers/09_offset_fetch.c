/*
 * OffsetFetch, v1-v10: the committed offsets from which a group continues.
 *
 *   offset_fetch_handle -> offset_fetch_on_turn -> [v9 with members: the coordinator's loop checks_begin -> offset_fetch_on_checked]
 *                       -> offset_fetch_next -> backend_committed -> offset_fetch_on_read
 *                                ^                                        |
 *                                +--- the next group (v8+) ---------------+--> after the last one: answer
 *
 * - Earlier requests of the connection are answered first, so a client that commits and then fetches gets what it has committed.
 * - A partition without a committed offset gets -1 and no error (D12-12). An offset that could not be read must not look like that, because the consumer
 *   would start again. It is an error for the whole group: at the top from v2 on, on each partition in v1 (D12-13).
 *   No error of a partition lets a consumer start with the others and ask again for this one.
 * - Only tools ask for all offsets. There an offline partition has its own error, and the others have their offsets (D12-44).
 * - The empty group id has no offsets, and is no error: a consumer with that id asks before it reads (D12-12).
 * - Null topics (v2+) ask for all committed offsets of the group (D12-11).
 * - v9: a member of a consumer group that names itself must exist and have this epoch (D11-95). require_stable (v7+) has no effect (D12-14).
 * - v10 names topics by id. The partitions of an unknown id get UNKNOWN_TOPIC_ID (D12-12).
 */
#include <sys/param.h>

#include "base/clock.h"
#include "kafka/admin.h"
#include "kafka/errors.h"
#include "kafka/groups/groups.h"
#include "kafka/request.h"
#include "kafka/topic_name.h"

#define FETCH_WAIT_MS       3000 /* D12-20 */
#define ALL_GROUPS_WAIT_MS  15000
#define SEVERAL_GROUPS_FROM 8
#define TOP_CODE_FROM       2
#define MEMBERS_FROM        9
#define IDS_FROM            10

struct offset_fetch {
    struct request *request;
    struct offset_fetch_req_group only;          /* the group of v1-v7 */
    const struct offset_fetch_req_group *groups; /* of the request, or `only` */
    struct offset_fetch_res_group *answers;      /* for each group */
    int32_t groups_count, at;
    struct groups_job job;
    struct group_check *checks;         /* for each group; NULL: no group names a member */
    struct backend_committed committed; /* of the group at `at` */
    int64_t asked_ms, deadline_ms;
};

static void offset_fetch_next(struct offset_fetch *f);

/* ---- the answer ---- */

static void offset_fetch_answer(struct offset_fetch *f) {
    const struct offset_fetch_res_group *first = f->answers;
    struct offset_fetch_res out = {.groups = f->answers, .groups_count = f->groups_count};
    if (f->request->version < SEVERAL_GROUPS_FROM)
        out = (struct offset_fetch_res){
            .topics = first->topics, .topics_count = first->topics_count, .error_code = first->error_code};
    offset_fetch_reply(f->request, &out);
}

/* Whether the status is an error of the partition alone, and not of its group. */
static bool is_partition_error(enum status st) {
    return st == ST_DENIED || st == ST_UNKNOWN_ID;
}

/* The partitions that a group asks for, with their parts; parts NULL: all with the same error. False: the request has been closed. */
static bool group_fill(struct offset_fetch *f, const struct backend_committed_part *parts, int16_t code) {
    const struct offset_fetch_req_group *group = &f->groups[f->at];
    struct offset_fetch_res_group *out = &f->answers[f->at];
    out->topics = request_array(f->request, struct offset_fetch_res_topic, group->topics_count);
    if (!out->topics)
        return false;
    out->topics_count = group->topics_count;
    for (int32_t t = 0; t < group->topics_count; t++) {
        const struct int32s *asked = &group->topics[t].partition_indexes;
        struct offset_fetch_res_partition *to =
            request_array(f->request, struct offset_fetch_res_partition, asked->count);
        if (!to)
            return false;
        out->topics[t] = (struct offset_fetch_res_topic){.name = group->topics[t].name,
                                                         .topic_id = group->topics[t].topic_id,
                                                         .partitions = to,
                                                         .partitions_count = asked->count};
        for (int32_t i = 0; i < asked->count; i++, to++) {
            *to = (struct offset_fetch_res_partition){asked->items[i], -1, -1, STR(""), code};
            if (!parts)
                continue;
            *to = (struct offset_fetch_res_partition){
                asked->items[i], parts->offset, parts->leader_epoch, parts->metadata,
                is_partition_error(parts->status) ? kerr_of_offsets(parts->status) : code};
            parts++;
        }
    }
    return true;
}

/* All committed offsets of a group, which come in the order of topics. False: the request has been closed. */
static bool list_fill(struct offset_fetch *f) {
    const struct backend_committed *c = &f->committed;
    struct offset_fetch_res_group *out = &f->answers[f->at];
    struct offset_fetch_res_topic *topic = NULL;
    out->topics = request_array(f->request, struct offset_fetch_res_topic, c->parts_count);
    struct offset_fetch_res_partition *to =
        request_array(f->request, struct offset_fetch_res_partition, c->parts_count);
    if (!to)
        return false;
    for (int32_t i = 0; i < c->parts_count; i++, to++) {
        const struct backend_committed_part *part = &c->parts[i];
        *to = (struct offset_fetch_res_partition){part->partition, part->offset, part->leader_epoch,
                                                  part->metadata,
                                                  part->status ? KERR_LEADER_NOT_AVAILABLE : KERR_NONE};
        if (!topic || !str_equal(topic->name, part->topic)) {
            topic = &out->topics[out->topics_count++];
            *topic =
                (struct offset_fetch_res_topic){.name = part->topic, .topic_id = part->id, .partitions = to};
        }
        topic->partitions_count++;
    }
    return true;
}

/* An error for the whole group. False: the request has been closed. */
static bool group_refuse(struct offset_fetch *f, int16_t code) {
    f->answers[f->at].error_code = code;
    return f->request->version >= TOP_CODE_FROM || group_fill(f, NULL, code);
}

/* ---- one group after the other ---- */

static void offset_fetch_on_read(struct op *op) {
    struct offset_fetch *f = container_of(op, struct offset_fetch, committed.op);
    const struct backend_committed *c = &f->committed;
    enum status st = c->all ? c->status : ST_OK;
    for (int32_t i = 0; !c->all && !st && i < c->parts_count; i++)
        if (c->parts[i].status != ST_NOT_FOUND && !is_partition_error(c->parts[i].status))
            st = c->parts[i].status;
    bool is_open = st       ? group_refuse(f, kerr_of_offsets(st))
                   : c->all ? list_fill(f)
                            : group_fill(f, c->parts, KERR_NONE);
    if (!is_open)
        return;

    /* Only a backend that makes no progress fails the later groups. */
    if (!st)
        f->deadline_ms = MIN(clock_ms() + FETCH_WAIT_MS, f->asked_ms + ALL_GROUPS_WAIT_MS);
    f->at++;
    offset_fetch_next(f);
}

/* The results that need no backend. A partition that cannot exist has no offset (D12-12). */
static enum status part_problem(const struct backend_committed_part *part) {
    if (part->topic.len < 0)
        return uuid_is_zero(&part->id) ? ST_UNKNOWN_ID : ST_OK;
    return topic_name_is_valid(part->topic) && part->partition >= 0 ? ST_OK : ST_NOT_FOUND;
}

static void offset_fetch_read(struct offset_fetch *f, const struct offset_fetch_req_group *group) {
    struct request *r = f->request;
    struct backend_committed *c = &f->committed;
    int32_t count = 0;
    for (int32_t t = 0; t < group->topics_count; t++)
        count += group->topics[t].partition_indexes.count;
    struct backend_committed_part *part = request_array(r, struct backend_committed_part, count);
    if (!part)
        return;
    *c = (struct backend_committed){.user = r->user,
                                    .arena = &r->arena,
                                    .group = group->group_id,
                                    .all = group->topics_count < 0,
                                    .parts = part,
                                    .parts_count = count,
                                    .asked_ms = f->asked_ms,
                                    .deadline_ms = f->deadline_ms};
    for (int32_t t = 0; t < group->topics_count; t++)
        for (int32_t i = 0; i < group->topics[t].partition_indexes.count; i++, part++) {
            *part = (struct backend_committed_part){.topic = r->version >= IDS_FROM ? STR_NULL
                                                                                    : group->topics[t].name,
                                                    .id = group->topics[t].topic_id,
                                                    .partition = group->topics[t].partition_indexes.items[i],
                                                    .leader_epoch = -1,
                                                    .offset = -1,
                                                    .metadata = STR("")};
            if (!request_has_stub(r))
                part->status = part_problem(part);
        }
    op_init(&c->op, r->loop, offset_fetch_on_read);
    backend_committed(r->kafka->settings.backend, c);
}

static void offset_fetch_next(struct offset_fetch *f) {
    for (; f->at < f->groups_count; f->at++) {
        struct str id = f->groups[f->at].group_id;
        int16_t code = request_refusal(f->request, id);
        f->answers[f->at].group_id = id;
        if (!code && id.len == 0 && !request_has_stub(f->request)) {
            if (f->groups[f->at].topics_count > 0 && !group_fill(f, NULL, KERR_NONE))
                return;
            continue;
        }

        if (!code && (id.len < 1 || id.len > BACKEND_GROUP_BYTES_MAX))
            code = KERR_INVALID_GROUP_ID;
        if (!code && f->checks)
            code = kerr_of_group(f->checks[f->at].call.outcome);
        if (!code) {
            offset_fetch_read(f, &f->groups[f->at]);
            return;
        }
        if (!group_refuse(f, code))
            return;
    }
    offset_fetch_answer(f);
}

/* ---- whether the members may fetch ---- */

static void offset_fetch_on_checked(struct op *op) {
    offset_fetch_next(container_of(op, struct offset_fetch, job.op));
}

static void check_done(struct group_call *) {
    /* A check never waits: all are done when checks_begin ends. */
}

static void checks_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct offset_fetch *f = container_of(job, struct offset_fetch, job);
    for (int32_t i = 0; i < f->groups_count; i++) {
        f->checks[i] = (struct group_check){.call.done = check_done,
                                            .group = f->groups[i].group_id,
                                            .member = f->groups[i].member_id,
                                            .instance = STR_NULL,
                                            .generation = f->groups[i].member_epoch,
                                            .fetch = true,
                                            .knows_epochs = true};
        coordinator_check(c, &f->checks[i], now_ms);
    }
    groups_job_end(job);
}

static void offset_fetch_on_turn(struct request *r) {
    struct offset_fetch *f = r->state;
    bool has_members = false;
    for (int32_t i = 0; r->version >= MEMBERS_FROM && i < f->groups_count; i++)
        has_members |= f->groups[i].member_id.len > 0 || f->groups[i].member_epoch >= 0;
    f->asked_ms = clock_ms();
    f->deadline_ms = f->asked_ms + FETCH_WAIT_MS;
    if (!has_members)
        offset_fetch_next(f);
    else if ((f->checks = request_array(r, struct group_check, f->groups_count)))
        groups_submit(r->kafka->groups, &f->job, checks_begin, r->loop, offset_fetch_on_checked);
}

void offset_fetch_handle(struct request *r) {
    const struct offset_fetch_req *in = offset_fetch_in(r);
    bool has_several = r->version >= SEVERAL_GROUPS_FROM;
    struct offset_fetch *f = request_array(r, struct offset_fetch, 1);
    if (!f)
        return;
    f->request = r;
    f->only = (struct offset_fetch_req_group){
        .group_id = in->group_id, .topics = in->topics, .topics_count = in->topics_count};
    f->groups = has_several ? in->groups : &f->only;
    f->groups_count = has_several ? in->groups_count : 1;
    f->answers = request_array(r, struct offset_fetch_res_group, f->groups_count);
    if (!f->answers)
        return;
    r->state = f;
    admin_allow_listing(r);
    if (request_has_turn(r, offset_fetch_on_turn))
        offset_fetch_on_turn(r);
}
