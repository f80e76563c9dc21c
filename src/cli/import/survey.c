#include "cli/import/survey.h"

#include <stdlib.h>

#include "base/internal_topics.h"
#include "cli/import/topic_notes.h"

#define FIRST_CONTACT_MS 10000
#define WAVE_PARTITIONS  1000

/* ---- the clusters ---- */

static bool connect_side(struct import_run *r, struct import_side *side, const rd_kafka_metadata_t **out) {
    const bool is_first = !r->job->has_answered && side->timeout_ms > FIRST_CONTACT_MS;
    *out = side_metadata(side, SIDE_READER, is_first ? FIRST_CONTACT_MS : side->timeout_ms);
    if (*out || import_is_interrupted)
        return *out != NULL;

    side_report_failure(side);
    row_worsen(
        &r->row, ROW_UNKNOWN,
        needed((char *)arena_printf(&r->arena, "no connection to the %s: %s", side->name, side->last_reason)
                   .ptr));
    r->errors_count++;
    r->is_out_of_time = !side->refuses_login && r->job->has_answered;
    return false;
}

const char *survey_cluster_id(struct import_run *r, struct import_side *side) {
    rd_kafka_t *client = side_client(side, SIDE_READER);
    char *id = rd_kafka_clusterid(client, 0);
    const char *copy = needed_text(&r->arena, id ? id : "").ptr;

    if (id)
        rd_kafka_mem_free(client, id);
    return copy;
}

static bool share_a_broker(const rd_kafka_metadata_t *a, const rd_kafka_metadata_t *b) {
    for (int i = 0; i < a->broker_cnt; i++)
        for (int k = 0; k < b->broker_cnt; k++)
            if (a->brokers[i].port == b->brokers[k].port && !strcmp(a->brokers[i].host, b->brokers[k].host))
                return true;
    return false;
}

static bool share_a_topic(const struct import_run *r) {
    for (const struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++)
        if (t->target_parts_count > 0)
            return true;
    return false;
}

static bool check_clusters(struct import_run *r) {
    struct import_job *job = r->job;
    const struct state_clusters now = {survey_cluster_id(r, &job->source),
                                       survey_cluster_id(r, &job->target)};
    const struct state_clusters saved = state_clusters(job->state, &r->arena);

    if (share_a_broker(r->source_metadata, r->target_metadata)) {
        run_fail(r,
                 "--from and --to lead to the same server. If not, check the addresses that both advertise");
    } else if (!saved.source && now.source[0] && strcmp(now.source, now.target) == 0 && share_a_topic(r)) {
        /* Two listeners of one server. The advice to delete a topic on the target would delete the source's. */
        run_fail(
            r,
            "--from and --to seem to lead to the same server: both have the cluster id %s, and topics with "
            "the same name. If they are two servers, give the target another cluster id",
            now.source);
    } else if (saved.source &&
               (strcmp(saved.source, now.source) != 0 || strcmp(saved.target, now.target) != 0)) {
        run_fail(r,
                 "the state file %s is of an import from the cluster %s to %s, not from %s to %s. Give this "
                 "import a file of its own with --state",
                 job->state_path, saved.source, saved.target, now.source, now.target);
    } else if (!saved.source && job->mode == IMPORT_VERIFY) {
        run_fail(r, "no import has written the state file %s. Name the right one with --state",
                 job->state_path);
    } else if (!saved.source && job_writes(job) && r->topics_count > 0) {
        state_save_clusters(job->state, now);
        state_commit(job->state);
    }
    return r->errors_count == 0;
}

/* ---- topics ---- */

static int compare_topics(const void *a, const void *b) {
    return strcmp(((const struct import_topic *)a)->name, ((const struct import_topic *)b)->name);
}

static struct import_topic *find_topic(const struct import_run *r, const char *name) {
    const struct import_topic key = {.name = name};
    return bsearch(&key, r->topics, (size_t)r->topics_count, sizeof key, compare_topics);
}

struct import_part *survey_find_part(const struct import_run *r, const char *topic, int32_t index) {
    const struct import_topic *t = find_topic(r, topic);
    return t && index >= 0 && index < t->parts_count ? &t->parts[index] : NULL;
}

static void exclude_topic(struct import_run *r, const char *name) {
    const bool is_default = job_excludes_by_default(r->job, name);
    row_worsen(run_new_row(r, ROW_TOPIC, name), ROW_EXCLUDED,
               is_default ? "it belongs to the platform" : "by --topics or --exclude-topics");

    if (is_default)
        topic_notes_add(r, name, " belongs to the platform, and is left out. --topics='.*' includes it");
}

static void list_topics(struct import_run *r) {
    const rd_kafka_metadata_t *source = r->source_metadata, *target = r->target_metadata;
    r->topics = NEEDED_ARRAY(&r->arena, struct import_topic, source->topic_cnt);

    for (const rd_kafka_metadata_topic_t *t = source->topics; t < source->topics + source->topic_cnt; t++) {
        if (job_selects_topic(r->job, t->topic)) {
            r->topics[r->topics_count++] =
                (struct import_topic){.name = t->topic,
                                      .parts_count = t->partition_cnt,
                                      .row = {.kind = ROW_TOPIC, .name = t->topic}};
            r->parts_count += t->partition_cnt;
        } else if (!topic_name_is_internal(str_of(t->topic))) {
            exclude_topic(r, t->topic);
        }
    }
    qsort(r->topics, (size_t)r->topics_count, sizeof *r->topics, compare_topics);

    for (const rd_kafka_metadata_topic_t *t = target->topics; t < target->topics + target->topic_cnt; t++) {
        struct import_topic *topic = find_topic(r, t->topic);
        if (topic)
            topic->target_parts_count = t->partition_cnt;
    }
}

static void defer_unavailable(struct import_run *r, const struct import_side *side,
                              const rd_kafka_metadata_t *metadata) {
    for (const rd_kafka_metadata_topic_t *t = metadata->topics; t < metadata->topics + metadata->topic_cnt;
         t++) {
        struct import_topic *topic = find_topic(r, t->topic);
        if (topic && (t->err || t->partition_cnt == 0)) {
            run_defer(r, &topic->row, "the %s does not list the partitions of the topic %s: %s", side->name,
                      t->topic, rd_kafka_err2str(t->err));
            topic_skip(topic);
        }
    }
    survey_defer_leaderless(r, side, metadata);
}

static void load_parts(struct import_run *r) {
    struct import_part *p = r->parts = NEEDED_ARRAY(&r->arena, struct import_part, r->parts_count);

    for (struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        const bool is_on_target = t->target_parts_count > 0;
        t->parts = p;

        /* The later runs of --follow are short, and new clients would be new logins and producer ids. */
        t->wave = 1 + (r->job->has_caught_up ? 0 : (int32_t)(p - r->parts) / WAVE_PARTITIONS);
        t->saved = is_on_target ? state_topic(r->job->state, &r->arena, t->name)
                                : (struct state_topic){.name = t->name};

        /* The state of a topic that was deleted on the target is removed when the topic is created again. */
        for (int32_t i = 0; i < t->parts_count; i++, p++) {
            *p = (struct import_part){.topic = t,
                                      .index = i,
                                      .row = {.kind = ROW_PARTITION, .name = t->name, .partition = i},
                                      .first_missing = OFFSET_NONE,
                                      .deleted_from = INT64_MAX,
                                      .saved.progress = COPY_PROGRESS_NEW};
            if (is_on_target)
                p->saved = state_partition(r->job->state, t->name, i);
        }
    }
    assert(p == r->parts + r->parts_count);
}

static void check_missing_topics(struct import_run *r) {
    const rd_kafka_metadata_t *target = r->target_metadata;
    for (const rd_kafka_metadata_topic_t *t = target->topics; t < target->topics + target->topic_cnt; t++)
        if (job_selects_topic(r->job, t->topic) && !find_topic(r, t->topic) &&
            state_topic(r->job->state, &r->arena, t->topic).carried)
            run_add_row(
                r, ROW_TOPIC, t->topic, ROW_STOPPED,
                "topic %s: the source no longer shows it, and its last records may not have been copied. "
                "Keep it with --exclude-topics, or delete it on the target, which may have the only "
                "copy.",
                t->topic);
}

static rd_kafka_resp_err_t ask_for_storage(struct import_side *side, const rd_kafka_metadata_t *metadata) {
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_BROKER_NOT_AVAILABLE;
    for (int i = 0; error && i < metadata->broker_cnt && !import_is_interrupted; i++)
        error = side_find_storage(side, metadata->brokers[i].id);
    return error;
}

static bool find_storage(struct import_run *r) {
    const rd_kafka_resp_err_t error = ask_for_storage(&r->job->target, r->target_metadata);
    return !error || run_repeat(r, "the target does not describe its brokers: %s", rd_kafka_err2str(error));
}

bool survey_topics(struct import_run *r) {
    struct import_job *job = r->job;

    /*
     * A client connects as soon as it exists. The first of a side tries the login alone, because each wrong
     * password can make a server block the user for longer.
     */
    if (!connect_side(r, &job->source, &r->source_metadata))
        return false;
    side_client(&job->source, SIDE_PEEKER);
    if (!connect_side(r, &job->target, &r->target_metadata))
        return false;

    list_topics(r);
    load_parts(r);
    if (!check_clusters(r)) {
        job->has_answered = false;
        return false;
    }

    /* A source of unknown storage can be copied too. */
    if (!job->source.is_described)
        job->source.is_described = !ask_for_storage(&job->source, r->source_metadata);
    if (!job->has_answered && !find_storage(r))
        return false;
    if (job_writes(job))
        side_client(&job->target, SIDE_WRITER);

    job->has_answered = true;

    /* A wrong pattern or a missing permission must not pass for a finished copy. --follow waits for topics. */
    const char *which = job->topics            ? "that matches --topics "
                        : job->excluded_topics ? "outside --exclude-topics "
                                               : "";
    if (r->topics_count == 0 && job->mode == IMPORT_FOLLOW && !import_is_ending)
        report_note("the source shows no topic %sto this user", which);
    else if (r->topics_count == 0)
        run_fail(r, "the source shows no topic %sto this user", which);
    if (r->errors_count > 0)
        return false;

    check_missing_topics(r);
    defer_unavailable(r, &job->source, r->source_metadata);
    defer_unavailable(r, &job->target, r->target_metadata);
    return true;
}
