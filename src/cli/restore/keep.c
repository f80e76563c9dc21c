/*
 * The copy of the live topic, before its deletion. The first program runs the broker that stores it.
 *
 *   open -> import without retention -> compare -> give the copy the topic's retention -> seal
 *
 * That broker neither deletes nor compacts. The limits are lifted only because the import would raise them,
 * and its comparison would object to expired records.
 */
#include <stdlib.h>
#include <sys/socket.h>

#include "cli/import/job/job.h"
#include "cli/import/topic_calls.h"
#include "cli/restore/plan.h"

/* NULL: the first program has printed an error. */
static const char *ask_parent(struct restore_plan *p, struct keep_request request) {
    char *path = NEEDED_ARRAY(&p->tool.arena, char, PATH_MAX);
    memcpy(request.cluster_id, p->cluster_id, sizeof request.cluster_id);
    fflush(stdout);

    const bool has_response = send(p->facts.link_fd, &request, sizeof request, MSG_NOSIGNAL) > 0 &&
                              recv(p->facts.link_fd, path, PATH_MAX, 0) == PATH_MAX;
    return has_response && path[0] ? path : NULL;
}

bool plan_place_copy(struct restore_plan *p) {
    if (!p->facts.keeps_in_data_dir || plan_owns_data_dir(p))
        return true;

    const char *path = ask_parent(p, (struct keep_request){.step = KEEP_LEAVE});
    if (path)
        memcpy(p->facts.keep_dir, path, sizeof p->facts.keep_dir);
    return path != NULL;
}

static bool run_import(struct import_job *job, enum import_mode mode) {
    job->mode = mode;
    const bool has_succeeded = job_run(job) == EXIT_SUCCESS;

    for (enum side_role role = 0; role < SIDE_ROLES; role++) {
        side_drop(&job->source, role);
        side_drop(&job->target, role);
    }
    return has_succeeded;
}

/* The other settings are taken from the copy, because the import has left out any that it cannot store. */
static bool return_retention(struct restore_plan *p, struct import_side *copy) {
    struct arena *a = &p->tool.arena;
    struct topic_errand item = {.name = p->name};
    topic_errands_run(copy, a, &(struct topic_errands){.action = TOPIC_DESCRIBE, .items = &item, .count = 1});

    const struct str keys[] = {STR("retention.ms"), STR("retention.bytes")};
    item.settings = item.own;
    for (size_t i = 0; i < COUNT_OF(keys); i++)
        item.settings = settings_with(
            a, item.settings, (struct backend_setting){keys[i], setting_value(p->broker.topic.own, keys[i])});

    if (!item.error)
        topic_errands_run(copy, a,
                          &(struct topic_errands){.action = TOPIC_ALTER, .items = &item, .count = 1});
    if (item.error)
        report_error("the copy does not take the topic's settings: %s", item.reason);
    side_drop(copy, SIDE_READER);
    return !item.error;
}

bool plan_keep_live(struct restore_plan *p) {
    static struct import_job job;
    static struct setting_list lifted;
    assert(plan_keeps_live(p));

    const char *directory = ask_parent(p, (struct keep_request){.step = KEEP_OPEN});
    if (!directory)
        return false;

    lifted = plan_without_retention(p, p->broker.topic.own);
    job.source = plan_broker_side(p);
    plan_private_side(p, directory, &job.target, "copy");
    plan_prepare_import(p, &job, &lifted, RESTORE_KEEP_STATE_FILE);

    const bool is_copied =
        run_import(&job, IMPORT_COPY) && run_import(&job, IMPORT_VERIFY) && return_retention(p, &job.target);

    /* A producer also makes the comparison fail, but this names the cause. */
    if (import_is_interrupted || !plan_check_idle(p))
        return false;
    if (!is_copied) {
        report_error("the live topic can't be copied");
        report_note("--discard-live restores without that copy, which loses the present records");
        return false;
    }

    const char *path = ask_parent(p, (struct keep_request){.step = KEEP_SEAL});
    if (path)
        printf("The live topic is copied and verified in %s.\n", path);
    return path != NULL;
}
