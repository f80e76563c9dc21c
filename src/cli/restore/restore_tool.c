/*
 *   survey both sides -> print the plan -> check -> [--execute] check again -> delete -> create -> import
 *
 * No state outlasts the process. A repetition deletes the topic again, and so leaves no record twice.
 */
#include "cli/restore/restore_tool.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "cli/client/client_file.h"
#include "cli/import/job/job.h"
#include "cli/import/topic_calls.h"
#include "cli/restore/plan.h"
#include "cli/restore/restore_files.h"

#define CREATIONS_MAX 5

static void connect_sides(struct restore_plan *p) {
    struct admin_tool *t = &p->tool;
    tool_connect(t);
    p->job.target = (struct import_side){.name = t->side.name,
                                         .option = t->side.option,
                                         .address = t->side.address,
                                         .properties = t->side.properties,
                                         .timeout_ms = t->side.timeout_ms,
                                         .client_id = t->side.client_id};

    p->job.source =
        (struct import_side){.name = "backup", .option = "--backup", .timeout_ms = t->side.timeout_ms};
    if (!client_file_read(&t->arena, &p->job.source,
                          TOOL_TEXT(t, "%s/" RESTORE_CLIENT_FILE, p->scratch_path)))
        report_fatal("the backup can't be read" UNCHANGED);
}

/* The import selects by patterns. Of the characters in a topic's name, only the dot means something there. */
static const struct name_pattern *pattern_of_name(struct restore_plan *p) {
    struct name_pattern *pattern = NEEDED_ARRAY(&p->tool.arena, struct name_pattern, 1);
    char *text = NEEDED_ARRAY(&p->tool.arena, char, 2 * strlen(p->name) + 1), *at = text;
    for (const char *c = p->name; *c; c++) {
        if (*c == '.')
            *at++ = '\\';
        *at++ = *c;
    }

    const char *refusal = name_pattern_compile(&p->tool.arena, text, PATTERN_POSIX, pattern);
    if (refusal || !name_pattern_matches(pattern, p->name))
        report_fatal("%s is no name of a topic" UNCHANGED, p->name);
    return pattern;
}

/* The plan has warned of the records that retention deletes during the copy, and of replaced times. */
static void prepare_import(struct restore_plan *p) {
    struct import_job *job = &p->job;
    job->mode = IMPORT_COPY;
    job->topics = job->accepted_gaps = job->replaced_times = pattern_of_name(p);
    job->restored_settings = &p->own;
    job->state_path = TOOL_TEXT(&p->tool, "%s/" RESTORE_STATE_FILE, p->scratch_path);

    const char *problem = state_open(job->state_path, STATE_WRITE, &job->state);
    if (problem)
        report_fatal("%s can't be written: %s. Name another directory in TMPDIR" UNCHANGED, job->state_path,
                     problem);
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

    printf("\nRestoring %s. If this is interrupted, run the same command again.\n", p->name);
    fflush(stdout);
    bool is_restored = recreate_topic(p);

    /* These clients have the metadata of the deleted topic. */
    for (enum side_role role = 0; role < SIDE_ROLES; role++)
        side_drop(&p->job.target, role);
    report_omit_options();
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

    connect_sides(p);
    plan_survey(p);
    plan_print(p);

    const bool executes = p->tool.args.value[ARG_RESTORE_EXECUTE] != NULL;
    prepare_import(p);
    if (!plan_check(p) || (executes && !plan_check_again(p)))
        report_fatal("the topic can't be restored yet" UNCHANGED);
    if (executes)
        return execute(p);

    puts("\nNothing was changed. To restore the topic, stop its producers and consumers, and add --execute.");
    return EXIT_SUCCESS;
}
