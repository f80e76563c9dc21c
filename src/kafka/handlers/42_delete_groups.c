/*
 * DeleteGroups, v0-v3: deletes groups without members, and their committed offsets. A group with members gets 68, an unknown one 69. A group that is
 * named twice is answered once. D11-62.
 *
 *   delete_groups_handle -> backend_groups -> delete_on_listed -> [coordinator's loop] delete_begin -> delete_on_back
 *     -> delete_next -> [each group with offsets: backend_groups -> delete_on_deleted -> delete_next] -> answer
 */
#include "kafka/errors.h"
#include "kafka/groups/committed.h"
#include "kafka/names.h"
#include "net/loop.h"

struct deleting_groups {
    struct request *request;
    struct backend_groups listed, offsets;
    struct groups_job job;
    struct delete_groups_res out;
    int32_t next;
};

static void delete_on_deleted(struct op *op);

static void delete_done(struct group_call *) {
    /* A deletion never waits: all are done when delete_begin ends. */
}

static void delete_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct deleting_groups *d = container_of(job, struct deleting_groups, job);
    int16_t problem = committed_groups_error(d->request, &d->listed);
    struct str deleted = STR(""); /* the groups share one save */
    for (int32_t i = 0; i < d->out.results_count; i++) {
        struct delete_groups_res_group *out = &d->out.results[i];
        struct group_delete deletion = {.call.done = delete_done,
                                        .group = out->group_id,
                                        .has_offsets = committed_groups_have(&d->listed, out->group_id)};
        out->error_code = request_refusal(d->request, out->group_id);
        if (!out->error_code)
            out->error_code = problem; /* otherwise the group's offsets could stay */
        if (!out->error_code)
            out->error_code = kerr_of_group(job->locks.outcomes[i]);
        if (out->error_code)
            continue;
        coordinator_delete(c, &deletion, now_ms);
        out->error_code = kerr_of_group(deletion.call.outcome);
        if (!out->error_code)
            deleted = out->group_id;
    }
    groups_job_end_saved(job, deleted);
}

/* Deletes the offsets of the next deleted group. Answers after the last one. */
static void delete_next(struct deleting_groups *d) {
    struct request *r = d->request;
    while (d->next < d->out.results_count &&
           (d->out.results[d->next].error_code != KERR_NONE ||
            !committed_groups_have(&d->listed, d->out.results[d->next].group_id)))
        d->next++;
    if (d->next == d->out.results_count) {
        delete_groups_reply(r, &d->out);
        return;
    }
    d->offsets = (struct backend_groups){.arena = &r->arena,
                                         .to_delete = d->out.results[d->next].group_id,
                                         .deadline_ms = loop_now_ms(r->loop) + GROUP_BACKEND_WAIT_MS};
    op_init(&d->offsets.op, r->loop, delete_on_deleted);
    backend_groups(r->kafka->settings.backend, &d->offsets);
}

static void delete_on_deleted(struct op *op) {
    struct deleting_groups *d = container_of(op, struct deleting_groups, offsets.op);
    if (d->offsets.status != ST_OK && d->offsets.status != ST_NO_GROUP)
        d->out.results[d->next].error_code = kerr_of_offsets(d->offsets.status);
    d->next++;
    delete_next(d);
}

static void delete_on_back(struct op *op) {
    delete_next(container_of(op, struct deleting_groups, job.op));
}

static void delete_on_listed(struct op *op) {
    struct deleting_groups *d = container_of(op, struct deleting_groups, listed.op);
    groups_submit(d->request->kafka->groups, &d->job, delete_begin, d->request->loop, delete_on_back);
}

void delete_groups_handle(struct request *r) {
    const struct strs *names = &delete_groups_in(r)->groups_names;
    const struct name_place *places = names_place_at(r, names->items, sizeof *names->items, 0, names->count);
    struct deleting_groups *d = request_array(r, struct deleting_groups, 1);
    struct str *allowed = request_array(r, struct str, names->count);
    enum group_outcome *outcomes = request_array(r, enum group_outcome, names->count);
    struct delete_groups_res_group *results = request_array(r, struct delete_groups_res_group, names->count);
    if (!results)
        return;
    d->request = r;
    d->out.results = results;
    for (int32_t i = 0; i < names->count; i++)
        if (places[i].first == i)
            results[d->out.results_count++] =
                (struct delete_groups_res_group){.group_id = names->items[i], .error_message = STR_NULL};

    for (int32_t i = 0; i < d->out.results_count; i++)
        allowed[i] = request_refusal(r, results[i].group_id) ? STR("") : results[i].group_id;
    d->job.locks = (struct job_locks){.groups = allowed,
                                      .count = d->out.results_count,
                                      .deadline_ms = r->arrived_ms + GROUP_BACKEND_WAIT_MS,
                                      .elsewhere = GROUP_NON_EMPTY,
                                      .outcomes = outcomes};
    committed_groups_find(r, names->items, names->count, &d->listed, delete_on_listed);
}
