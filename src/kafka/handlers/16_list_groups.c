/*
 * ListGroups, v0-v5: all groups in the order of their ids, also those that only have committed offsets (Empty). Filters by state (v4) and type (v5) ignore
 * upper and lower case; an unknown value matches nothing. D11-61.
 *
 *   list_groups_handle -> list_on_turn -> backend_groups -> list_on_listed -> [coordinator's loop] list_begin -> list_on_back: answer
 *
 * The list may have many megabytes, so a connection has only one such response at a time.
 */
#include <strings.h>

#include "access/access.h"
#include "base/logging.h"
#include "kafka/errors.h"
#include "kafka/groups/answer.h"
#include "kafka/groups/committed.h"

#define GROUP_LIST_BYTES_MAX ((size_t)256 << 20)

struct listing_groups {
    struct request *request;
    struct backend_groups listed;
    struct groups_job job;
    struct group_list list;
    struct group_answer answer;
    struct list_groups_res out;
    int32_t room;
    int32_t stored_at; /* in listed.groups */
};

/* An empty filter matches everything. */
static bool filter_matches(const struct strs *filter, const char *text) {
    for (int32_t i = 0; i < filter->count; i++) {
        struct str value = str_trimmed(filter->items[i]);
        if (str_equal_ignoring_case(value, str_of(text)))
            return true;
    }
    return filter->count <= 0;
}

/* The names of stored groups are in the answer's memory already. Call it in name order. */
static struct str list_keep_name(struct listing_groups *l, struct str name) {
    for (; l->stored_at < l->listed.groups_count; l->stored_at++) {
        const struct str stored = l->listed.groups[l->stored_at];
        const int order = stored.ptr == name.ptr ? 0 : str_compare(stored, name);
        if (order == 0)
            return l->listed.groups[l->stored_at++];
        if (order > 0)
            break;
    }
    return group_answer_text(&l->answer, name);
}

static void list_done(struct group_call *call) {
    struct listing_groups *l = container_of(call, struct listing_groups, list.call);
    const struct list_groups_req *in = list_groups_in(l->request);
    const struct question all = {.action = ACTION_LIST_ALL_GROUPS};
    const bool sees_all = access_verdict(l->request->user, &all) == VERDICT_ALLOWED;
    struct group_listed group;
    l->out.error_code =
        call->outcome ? kerr_of_group(call->outcome) : committed_groups_error(l->request, &l->listed);
    while (!l->answer.no_memory && call->outcome == GROUP_OK && group_list_next(&l->list, &group)) {
        const char *state = group_state_text(group.state), *type = group_type_text(group.type);
        if (!filter_matches(&in->states_filter, state) || !filter_matches(&in->types_filter, type) ||
            (!sees_all && request_refusal(l->request, group.group)))
            continue;

        assert(l->out.groups_count < l->room);
        l->out.groups[l->out.groups_count++] = (struct list_groups_res_group){
            list_keep_name(l, group.group),
            group.protocol_type.len > 0 ? group_answer_text(&l->answer, group.protocol_type) : STR(""),
            str_of(state), str_of(type)};
    }
    groups_job_end(&l->job);
}

static void list_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct listing_groups *l = container_of(job, struct listing_groups, job);
    struct coordinator_counts known;
    coordinator_count(c, &known);

    l->room = known.groups + l->listed.groups_count;
    l->out.groups = group_answer_take(&l->answer, l->room, sizeof *l->out.groups);
    coordinator_list(c, &l->list, now_ms);
}

static void list_on_back(struct op *op) {
    struct listing_groups *l = container_of(op, struct listing_groups, job.op);
    if (l->answer.no_memory || l->listed.status == ST_NO_MEMORY)
        log_line_limited(LOG_WARN, "kafka", "not enough memory for the list of groups",
                         LSTR("client", l->request->client_id));

    if (l->answer.no_memory)
        request_close(l->request, status_text(ST_NO_MEMORY));
    else
        list_groups_reply(l->request, &l->out);
}

static void list_on_listed(struct op *op) {
    struct listing_groups *l = container_of(op, struct listing_groups, listed.op);
    l->list = (struct group_list){.call.done = list_done,
                                  .with_offsets = l->listed.groups,
                                  .with_offsets_count = l->listed.groups_count};
    groups_submit(l->request->kafka->groups, &l->job, list_begin, l->request->loop, list_on_back);
}

static void list_on_turn(struct request *r) {
    struct listing_groups *l = container_of(r->state, struct listing_groups, answer);
    committed_groups_list(r, &l->answer.arena, &l->listed, list_on_listed);
}

void list_groups_handle(struct request *r) {
    int16_t refusal = request_has_acls(r) ? KERR_NONE : request_refusal(r, STR_NULL);
    if (refusal) { /* as on Kafka, a user who may use no groups gets an empty list */
        bool denied = refusal == KERR_GROUP_AUTHORIZATION_FAILED;
        list_groups_reply(r, &(struct list_groups_res){.error_code = denied ? KERR_NONE : refusal});
        return;
    }
    struct listing_groups *l = request_array(r, struct listing_groups, 1);
    if (!l)
        return;
    l->request = r;
    group_answer_init(&l->answer, r, GROUP_LIST_BYTES_MAX);
    if (request_has_turn(r, list_on_turn))
        list_on_turn(r);
}
