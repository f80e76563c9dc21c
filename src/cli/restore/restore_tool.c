/*
 *   survey both sides -> print the plan -> check
 *   [--execute] -> check again -> copy the live topic aside -> check again -> delete -> create -> import
 *
 * A repetition copies and deletes the topic again, and so leaves no record twice.
 */
#include "cli/restore/restore_tool.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "cli/import/job/job.h"
#include "cli/import/topic_calls.h"
#include "cli/restore/plan.h"

#define CREATIONS_MAX 5

[[noreturn]] static void give_up(void) {
    report_fatal("the topic can't be restored yet" UNCHANGED);
}

static void read_facts(struct restore_plan *p) {
    FILE *file = fopen(TOOL_TEXT(&p->tool, "%s/" RESTORE_FACTS_FILE, p->scratch_path), "re");
    if (!file || fread(&p->facts, sizeof p->facts, 1, file) != 1)
        report_fatal("the backup can't be read. Keep both programs of one release together" UNCHANGED);
    fclose(file);
}

/* A topic that does not exist is no error. */
static rd_kafka_resp_err_t delete_topic(struct restore_plan *p) {
    rd_kafka_DeleteTopic_t *request = needed(rd_kafka_DeleteTopic_new(p->name));
    struct admin_call call = admin_call_begin(&p->job.target);
    rd_kafka_DeleteTopics(call.client, &request, 1, call.options, call.queue);

    size_t count = 0;
    rd_kafka_resp_err_t error = admin_call_wait(&call);
    const rd_kafka_topic_result_t **results =
        error ? NULL : rd_kafka_DeleteTopics_result_topics(call.result, &count);
    if (!error)
        error = count == 1 ? rd_kafka_topic_result_error(results[0]) : RD_KAFKA_RESP_ERR__PARTIAL;

    admin_call_release(&call);
    rd_kafka_DeleteTopic_destroy(request);
    return error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ? RD_KAFKA_RESP_ERR_NO_ERROR : error;
}

/*
 * An idle client can create the topic automatically after the deletion, with other partitions. So the creation
 * follows at once, and is not left to the import, which would use such a topic. False: the error is printed.
 */
static bool recreate_topic(struct restore_plan *p) {
    const bool existed = p->broker.topic.parts_count > 0;
    struct topic_errand item = {
        .name = p->name, .partitions_count = p->backup.topic.parts_count, .settings = p->own};

    for (int i = 0; i < CREATIONS_MAX; i++) {
        const rd_kafka_resp_err_t error = existed ? delete_topic(p) : RD_KAFKA_RESP_ERR_NO_ERROR;
        if (error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED && i == 0)
            report_fatal("the user needs Delete on the topic %s" UNCHANGED, p->name);
        if (error) {
            report_error("the broker does not delete the topic: %s", rd_kafka_err2str(error));
            return false;
        }

        topic_errands_run(&p->job.target, &p->tool.arena,
                          &(struct topic_errands){.action = TOPIC_CREATE, .items = &item, .count = 1});
        if (item.error != RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS)
            break;
        if (!existed) /* the plan has promised no deletion */
            report_fatal("another client has just created the topic %s. Stop it" UNCHANGED, p->name);
    }

    if (item.error)
        report_error("the broker does not create the topic: %s", item.reason);
    return !item.error;
}

/* Ctrl-C arrives twice, from the terminal and from the parent. That process handles a second Ctrl-C. */
static void on_signal(int) {
    import_is_interrupted = 1;
}

static int execute(struct restore_plan *p) {
    const int64_t begin_ms = clock_ms();
    const struct sigaction action = {.sa_handler = on_signal};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    signal(SIGPIPE, SIG_IGN);

    if (!plan_check_write(p) || !plan_check_idle(p))
        give_up();

    report_omit_options();
    if (plan_keeps_live(p)) {
        printf("\nCopying the live topic %s aside.\n", p->name);
        if (!plan_keep_live(p) || !plan_check_room_again(p) || !plan_check_idle(p))
            give_up();
    }
    if (import_is_interrupted)
        report_fatal("interrupted" UNCHANGED);

    printf("\nRestoring %s. If this is interrupted, run the same command again.\n", p->name);
    fflush(stdout);
    bool is_restored = recreate_topic(p);

    /* These clients have the metadata of the deleted topic. */
    for (enum side_role role = 0; role < SIDE_ROLES; role++)
        side_drop(&p->job.target, role);
    is_restored = is_restored && job_run(&p->job) == EXIT_SUCCESS;

    if (!is_restored) {
        report_error(
            "the topic %s is not completely restored. Keep its clients stopped, remove the cause, and "
            "run the same command again",
            p->name);
        return EXIT_FAILURE;
    }

    printf("Restored %s with %" PRId64 " record%s and %" PRId64 " committed offset%s in %.1f s.\n", p->name,
           p->records_count, p->records_count == 1 ? "" : "s", p->job.positions_set_count,
           p->job.positions_set_count == 1 ? "" : "s", (double)(clock_ms() - begin_ms) / 1000);
    return EXIT_SUCCESS;
}

int restore_tool_run(char **words) {
    static struct restore_plan plan;
    struct restore_plan *p = &plan;
    p->backup_path = words[1];
    p->scratch_path = words[2];
    words[2] = words[0];

    tool_init(&p->tool, words + 2, "Error: ");
    p->name = p->tool.args.value[ARG_RESTORE_TOPIC];
    if (!p->name)
        tool_refuse(&p->tool, "--topic is missing");

    read_facts(p);
    tool_connect(&p->tool);
    p->job.target = plan_broker_side(p);
    plan_private_side(p, p->scratch_path, &p->job.source, "backup");
    plan_survey(p);
    if (!plan_place_copy(p))
        give_up();
    plan_print(p);

    plan_prepare_import(p, &p->job, &p->own, RESTORE_STATE_FILE);
    if (!plan_check(p))
        give_up();
    if (p->tool.args.value[ARG_RESTORE_EXECUTE])
        return execute(p);

    puts("\nNothing was changed. To restore the topic, stop its producers and consumers, and add --execute.");
    return EXIT_SUCCESS;
}
