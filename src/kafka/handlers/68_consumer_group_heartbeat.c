/*
 * ConsumerGroupHeartbeat, v0-v1 (KIP-848): a member joins a consumer group, reports its subscription and its partitions, gets its assignment, and leaves.
 * D11-90 to D11-99.
 *
 *   consumer_group_heartbeat_handle -> heartbeat_on_turn -> [a pattern: the work pool heartbeat_check -> heartbeat_on_checked]
 *     -> heartbeat_look_up -> [topic names: backend_topics -> heartbeat_on_topics]
 *     -> [coordinator's loop] heartbeat_begin -> heartbeat_on_back: answer
 *
 * - Earlier requests of the connection are answered first, as for JoinGroup (D12-22).
 * - The coordinator does not wait for topic metadata. A heartbeat brings that of the topics it names; the rest is refreshed regularly (groups/topics.h).
 * - The coordinator does not compile patterns either, which may take milliseconds. Later heartbeats use the topics that they match (groups/patterns.h).
 * - An error response has no member id and no interval, as on Kafka. From v1 on, clients create the member id (KIP-1082).
 */
#include "kafka/errors.h"
#include "kafka/groups/answer.h"
#include "kafka/groups/groups.h"
#include "kafka/groups/patterns.h"
#include "kafka/pattern.h"
#include "kafka/request.h"
#include "kafka/topic_name.h"
#include "net/work.h"

#define LOOK_UP_WAIT_MS  3000
#define MEMBER_ID_FROM   1
#define NAMES_BYTES_MAX  (1 << 20) /* with longer names, the topics are looked up later (groups/topics.h) */
#define ANSWER_BYTES_MAX ((size_t)16 << 20)

struct consumer_beating {
    struct request *request;
    struct op checked; /* its status is that of pattern_new */
    struct work work;
    const char *pattern_problem;
    struct backend_topics topics; /* that the request names */
    struct groups_job job;
    struct group_consumer_heartbeat heartbeat;
    struct group_answer answer;
    struct consumer_group_heartbeat_res out;
    struct consumer_group_heartbeat_res_assignment assignment;
};

/* ---- errors, with Kafka's texts where the reason is known ---- */

/* What is wrong with a heartbeat that joins; NULL: nothing. */
static const char *joining_problem(const struct request *r) {
    const struct consumer_group_heartbeat_req *in = consumer_group_heartbeat_in(r);
    if (in->rebalance_timeout_ms == -1)
        return "RebalanceTimeoutMs must be provided in first request.";
    if (in->topic_partitions_count != 0)
        return "TopicPartitions must be empty when (re-)joining.";
    if (in->subscribed_topic_names.count < 0 && in->subscribed_topic_regex.len < 0)
        return "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.";
    return NULL;
}

/* What is wrong with the fields, checked in Kafka's order (D11-90); NULL: nothing. */
static const char *shape_problem(const struct request *r) {
    const struct consumer_group_heartbeat_req *in = consumer_group_heartbeat_in(r);
    bool needs_id = r->version >= MEMBER_ID_FROM || in->member_epoch != 0;
    if (needs_id && in->member_id.len == 0)
        return "MemberId can't be empty.";
    if (in->group_id.len == 0)
        return "GroupId can't be empty.";
    if (in->instance_id.len == 0)
        return "InstanceId can't be empty.";
    if (in->rack_id.len == 0)
        return "RackId can't be empty.";
    if (in->member_epoch == 0)
        return joining_problem(r);
    if (in->member_epoch == -2 && in->instance_id.len < 0)
        return "InstanceId can't be null.";
    return in->member_epoch < -2 ? "MemberEpoch is invalid." : NULL;
}

static struct str error_text(const struct consumer_beating *b) {
    struct request *r = b->request;
    const struct consumer_group_heartbeat_req *in = consumer_group_heartbeat_in(r);
    struct arena *a = &r->arena;
    switch (b->out.error_code) {
    case KERR_UNKNOWN_MEMBER_ID:
        return arena_printf(a, "Member %.*s is not a member of group %.*s.", (int)in->member_id.len,
                            in->member_id.ptr, (int)in->group_id.len, in->group_id.ptr);
    case KERR_GROUP_ID_NOT_FOUND:
        assert(b->heartbeat.upgrade_problem);
        return arena_printf(a, "Cannot upgrade classic group %.*s to consumer group because %s.",
                            (int)in->group_id.len, in->group_id.ptr, b->heartbeat.upgrade_problem);
    case KERR_UNSUPPORTED_ASSIGNOR:
        return arena_printf(a, "ServerAssignor %.*s is not supported. Supported assignors: uniform, range.",
                            (int)in->server_assignor.len, in->server_assignor.ptr);
    case KERR_FENCED_MEMBER_EPOCH:
        return STR(
            "The member epoch is not the one known by the group coordinator. The member must abandon all its "
            "partitions and rejoin.");
    case KERR_UNRELEASED_INSTANCE_ID:
        return STR("The instance id is owned by another member, which has not left.");
    case KERR_FENCED_INSTANCE_ID:
        return STR("The instance id belongs to another member.");
    case KERR_GROUP_MAX_SIZE_REACHED:
        return STR("The consumer group has reached its maximum capacity.");
    case KERR_INVALID_REGULAR_EXPRESSION:
        return arena_printf(a, "SubscribedTopicRegex `%.*s` is not a valid regular expression: %s.",
                            (int)in->subscribed_topic_regex.len, in->subscribed_topic_regex.ptr,
                            b->pattern_problem ? b->pattern_problem : "matching takes too long");
    case KERR_INVALID_REQUEST:
        return STR("The heartbeat is larger than this server allows.");
    default:
        return STR_NULL;
    }
}

static void heartbeat_refuse(struct request *r, int16_t code, struct str message) {
    consumer_group_heartbeat_reply(
        r, &(struct consumer_group_heartbeat_res){
               .error_code = code, .error_message = kerr_message_cut(message), .member_id = STR_NULL});
}

/* ---- the answer ---- */

static void heartbeat_on_back(struct op *op) {
    struct consumer_beating *b = container_of(op, struct consumer_beating, job.op);
    struct request *r = b->request;
    r->failure.setting = b->job.setting;
    if (b->answer.no_memory)
        request_close(r, status_text(ST_NO_MEMORY));
    else if (b->job.refusal)
        heartbeat_refuse(r, kerr_of_group(b->job.refusal), STR_NULL);
    else if (b->out.error_code)
        heartbeat_refuse(r, b->out.error_code, error_text(b));
    else
        consumer_group_heartbeat_reply(r, &b->out);
}

/* ---- on the coordinator's loop ---- */

static void assignment_copy(struct consumer_beating *b) {
    struct group_parts parts = b->heartbeat.assignment;
    struct consumer_group_heartbeat_topic *topic = NULL;
    struct group_part part;
    int32_t topics_count, count;
    group_parts_count(parts, &topics_count, &count);
    b->assignment.topic_partitions =
        group_answer_take(&b->answer, topics_count, sizeof *b->assignment.topic_partitions);
    int32_t *indexes = group_answer_take(&b->answer, count, sizeof *indexes);
    while (!b->answer.no_memory && group_parts_next(&parts, &part)) {
        if (!topic || !uuid_equal(&topic->topic_id, &part.topic_id)) {
            topic = &b->assignment.topic_partitions[b->assignment.topic_partitions_count++];
            *topic = (struct consumer_group_heartbeat_topic){.topic_id = part.topic_id,
                                                             .partitions.items = indexes};
        }
        topic->partitions.count++;
        *indexes++ = part.part;
    }
    b->out.assignment = &b->assignment;
}

static void heartbeat_done(struct group_call *call) {
    struct consumer_beating *b = container_of(call, struct consumer_beating, heartbeat.call);
    const struct group_consumer_heartbeat *h = &b->heartbeat;
    b->out = (struct consumer_group_heartbeat_res){
        .error_code = kerr_of_group(call->outcome), .error_message = STR_NULL, .member_id = STR_NULL};
    if (call->outcome != GROUP_OK)
        return;
    b->out.member_id = group_answer_text(&b->answer, h->member_id);
    b->out.member_epoch = h->member_epoch;
    b->out.heartbeat_interval_ms = h->heartbeat_ms;
    if (h->has_assignment)
        assignment_copy(b);
}

static void heartbeat_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct consumer_beating *b = container_of(job, struct consumer_beating, job);
    struct group_topics *topics = b->request->kafka->group_topics;
    struct group_patterns *patterns = group_topics_patterns(topics);
    group_topics_put(topics, c, b->topics.parts, b->topics.parts_count, now_ms);
    group_patterns_prepare(patterns, b->heartbeat.regex, b->checked.status, now_ms);
    coordinator_consumer_heartbeat(c, &b->heartbeat, now_ms);  /* never waits */
    group_patterns_prepare(patterns, STR_NULL, ST_OK, now_ms); /* the request's text is freed soon */
    group_topics_refresh(topics, now_ms);
    groups_job_end_saved(job, b->heartbeat.call.save_first); /* the text is the request's */
}

/* ---- before ---- */

static void heartbeat_on_topics(struct op *op) {
    struct consumer_beating *b = container_of(op, struct consumer_beating, topics.op);
    for (int32_t i = 0; i < b->topics.parts_count; i++)
        if (b->topics.parts[i].status == ST_DENIED) {
            b->request->failure.topic = arena_text(&b->request->arena, b->topics.parts[i].topic);
            heartbeat_refuse(b->request, KERR_TOPIC_AUTHORIZATION_FAILED, STR_NULL);
            return;
        }
    groups_submit(b->request->kafka->groups, &b->job, heartbeat_begin, b->request->loop, heartbeat_on_back);
}

/* Looks up the topics that the request names, unless the member leaves. */
static void heartbeat_look_up(struct consumer_beating *b) {
    struct request *r = b->request;
    const struct strs *names = &consumer_group_heartbeat_in(r)->subscribed_topic_names;
    int64_t bytes = 0;
    for (int32_t i = 0; i < names->count; i++)
        bytes += names->items[i].len;
    if (names->count <= 0 || bytes > NAMES_BYTES_MAX || b->heartbeat.epoch < 0) {
        groups_submit(r->kafka->groups, &b->job, heartbeat_begin, r->loop, heartbeat_on_back);
        return;
    }
    b->topics = (struct backend_topics){.user = r->user,
                                        .arena = &b->answer.arena,
                                        .parts = request_array(r, struct backend_topics_part, names->count),
                                        .parts_count = names->count,
                                        .deadline_ms = r->arrived_ms + LOOK_UP_WAIT_MS};
    if (!b->topics.parts)
        return;
    for (int32_t i = 0; i < names->count; i++) {
        b->topics.parts[i].topic = names->items[i];
        b->topics.parts[i].status = topic_name_is_valid(names->items[i]) ? ST_OK : ST_BAD_NAME;
    }
    op_init(&b->topics.op, r->loop, heartbeat_on_topics);
    backend_topics(r->kafka->settings.backend, &b->topics);
}

static void heartbeat_on_checked(struct op *op) {
    heartbeat_look_up(container_of(op, struct consumer_beating, checked));
}

/* In the work pool. */
static void heartbeat_check(struct work *work) {
    struct consumer_beating *b = container_of(work, struct consumer_beating, work);
    struct pattern *p = NULL;
    enum status st = pattern_new(consumer_group_heartbeat_in(b->request)->subscribed_topic_regex, false, &p,
                                 &b->pattern_problem);
    pattern_free(p);
    op_complete(&b->checked, st);
}

static void heartbeat_on_turn(struct request *r) {
    const struct consumer_group_heartbeat_req *in = consumer_group_heartbeat_in(r);
    const char *problem = shape_problem(r);
    if (problem) {
        heartbeat_refuse(r, KERR_INVALID_REQUEST, str_of(problem));
        return;
    }
    int32_t count = in->topic_partitions_count > 0 ? in->topic_partitions_count : 0;
    struct consumer_beating *b = request_array(r, struct consumer_beating, 1);
    struct group_topic_parts *owned = request_array(r, struct group_topic_parts, count);
    if (!owned)
        return;
    struct str pattern = group_patterns_of(&r->arena, r->user, in->subscribed_topic_regex);
    if (pattern.len < 0 && in->subscribed_topic_regex.len >= 0) {
        request_close(r, status_text(ST_NO_MEMORY));
        return;
    }
    for (int32_t i = 0; i < count; i++)
        owned[i] = (struct group_topic_parts){.topic_id = in->topic_partitions[i].topic_id,
                                              .parts = in->topic_partitions[i].partitions.items,
                                              .parts_count = in->topic_partitions[i].partitions.count};
    b->request = r;
    b->heartbeat = (struct group_consumer_heartbeat){
        .call.done = heartbeat_done,
        .group = in->group_id,
        .member = in->member_id,
        .instance = in->instance_id,
        .rack = in->rack_id,
        .client_id = r->client_id,
        .host = request_client_host(r),
        .epoch = in->member_epoch,
        .rebalance_ms = in->rebalance_timeout_ms,
        .topics = in->subscribed_topic_names.items,
        .topics_count = in->subscribed_topic_names.count,
        .regex = pattern,
        .assignor = in->server_assignor,
        .owned = owned,
        .owned_count = in->topic_partitions_count,
    };
    if (in->member_epoch == 0)
        b->job.locks = job_locks_of_join(&b->heartbeat.group, r->arrived_ms);
    group_answer_init(&b->answer, r, ANSWER_BYTES_MAX);
    if (pattern.len <= 0 || in->member_epoch < 0) {
        heartbeat_look_up(b);
        return;
    }
    op_init(&b->checked, r->loop, heartbeat_on_checked);
    op_start(&b->checked, NULL);
    work_submit(WORK_RECORDS, &b->work, heartbeat_check);
}

void consumer_group_heartbeat_handle(struct request *r) {
    int16_t refusal = request_refusal(r, consumer_group_heartbeat_in(r)->group_id);
    if (refusal)
        heartbeat_refuse(r, refusal, STR_NULL);
    else if (request_has_turn(r, heartbeat_on_turn))
        heartbeat_on_turn(r);
}
