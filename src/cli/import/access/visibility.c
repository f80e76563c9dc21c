/*
 * A server leaves out of its lists what a user may not describe, but refuses a request for such a name, whether
 * it exists or not.
 *
 *   list the ACLs -> one Metadata request for the unlisted topics -> the offsets of the unlisted groups
 */
#include "cli/import/access/visibility.h"

#include "cli/import/access/acl_calls.h"
#include "cli/import/access/name_probes.h"
#include "cli/import/group_calls.h"

#define OFFSETS_TOPIC "__consumer_offsets"

struct name_scope visibility_scope(struct import_run *r, int8_t resource) {
    const struct import_job *job = r->job;
    const bool is_topic = resource == ACL_TOPIC;
    const struct name_pattern *included = is_topic ? job->topics : job->groups;
    const struct name_pattern *excluded = is_topic ? job->excluded_topics : job->excluded_groups;

    return (struct name_scope){.included = name_branches_of(&r->arena, included ? included->text : ".*"),
                               .excluded = name_branches_of(&r->arena, excluded ? excluded->text : NULL),
                               .selects = is_topic ? job_selects_topic : job_selects_group,
                               .job = job};
}

/* A listed name needs no probe. If its records or positions are refused, the step that reads them says so. */
static struct name_probes unlisted(struct import_run *r, int8_t resource,
                                   const struct acl_evidence *evidence) {
    const struct name_scope scope = visibility_scope(r, resource);
    const struct name_probes all = name_probes_plan(&r->arena, &scope, resource, evidence);
    struct name_probes kept = {all.items, 0};

    for (const struct name_probe *p = all.items; p < all.items + all.count; p++) {
        const bool is_listed = resource == ACL_TOPIC
                                   ? listed_topic_named(r->source_metadata, p->asked) != NULL
                                   : group_names_find(r->listed_groups, p->asked) != NULL;
        if (p->is_prefix || !is_listed)
            kept.items[kept.count++] = *p;
    }
    return kept;
}

/* A probe that fails must not hold up the records, so it does not end the run. */
static void defer_list(struct import_run *r, const char *list, rd_kafka_resp_err_t error) {
    if (error && !import_is_interrupted)
        run_defer(r, run_new_row(r, ROW_LIST, list),
                  "the source does not say which %s this user may describe: %s", list,
                  rd_kafka_err2str(error));
}

/* Only Metadata needs just Describe. The library asks for all topics that have a handle, and creates none. */
static void ask_topics(struct import_run *r, struct name_probes probes) {
    if (probes.count == 0)
        return;

    rd_kafka_t *client = side_client(&r->job->source, SIDE_PEEKER);
    rd_kafka_topic_t **handles = NEEDED_ARRAY(&r->arena, rd_kafka_topic_t *, probes.count);
    for (int32_t i = 0; i < probes.count; i++)
        handles[i] = needed(rd_kafka_topic_new(client, probes.items[i].asked, NULL));

    const rd_kafka_metadata_t *metadata = NULL;
    rd_kafka_resp_err_t error =
        rd_kafka_metadata(client, 0, NULL, &metadata, side_attempt_ms(&r->job->source));
    for (int32_t i = 0; i < probes.count; i++)
        rd_kafka_topic_destroy(handles[i]);

    for (struct name_probe *p = probes.items; !error && p < probes.items + probes.count; p++) {
        const rd_kafka_metadata_topic_t *topic = listed_topic_named(metadata, p->asked);
        const rd_kafka_resp_err_t answer = topic ? topic->err : RD_KAFKA_RESP_ERR__PARTIAL;

        p->is_refused = answer == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
        if (answer != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART && !side_error_is_final(answer))
            error = answer;

        /* It was created, or the user has got the permission, after the run has listed the topics. */
        if (!answer && p->is_specific && !listed_topic_named(r->source_metadata, p->asked))
            run_defer(r, run_new_row(r, ROW_TOPIC, p->asked),
                      "topic %s: the source has it, but has not listed it", p->asked);
    }

    if (metadata)
        rd_kafka_metadata_destroy(metadata);
    defer_list(r, "topics", error);
}

static void ask_groups(struct import_run *r, struct name_probes probes) {
    struct moved_group *groups = NEEDED_ARRAY(&r->arena, struct moved_group, probes.count);
    for (int32_t i = 0; i < probes.count; i++)
        groups[i].name = probes.items[i].asked;
    group_calls_read(r, &r->job->source, groups, probes.count);

    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;
    for (int32_t i = 0; i < probes.count; i++) {
        probes.items[i].is_refused = groups[i].error == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED;
        if (groups[i].error && !side_error_is_final(groups[i].error))
            error = groups[i].error;
        if (error || (probes.items[i].is_refused && probes.items[i].is_specific))
            r->has_all_groups = false;
    }

    defer_list(r, "groups", error);
}

static void report_hidden(struct import_run *r, enum verdict_kind kind, const struct name_probe *p) {
    const char *noun = kind == ROW_TOPIC ? "topic" : "group";
    const char *name =
        needed((char *)arena_printf(&r->arena, "%s%s", p->subject.ptr, p->is_prefix ? "*" : "").ptr);

    run_add_row(
        r, kind, name, ROW_UNKNOWN,
        "%s %s: the source does not let this user describe %s, so it would hide such a %s. Grant the user of "
        "--from-config %s, or add --exclude-%ss=%s",
        noun, name, p->is_prefix ? "names with this prefix" : "this name", noun,
        kind == ROW_TOPIC ? "Read and DescribeConfigs" : "Describe", noun,
        name_as_pattern(&r->arena, p->subject, p->is_prefix));
}

static void report_list(struct import_run *r, enum verdict_kind kind, struct name_probes probes,
                        const struct acl_evidence *evidence) {
    for (const struct name_probe *p = probes.items; p < probes.items + probes.count; p++)
        if (p->is_refused && p->is_specific)
            report_hidden(r, kind, p);

    const char *list = kind == ROW_TOPIC ? "topics" : "groups";
    const enum acl_standing standing = acl_evidence_standing(evidence);
    const enum list_proof proof = name_probes_proof(probes, standing);

    if (proof == PROOF_LACKS_NAMES)
        run_unproven(
            r, list, true,
            "the user of --from-config has no permission for all %s. Those that it may not describe are left "
            "out. For a proof, grant it Describe on all %s%s, or list the names: --%s='a|b'",
            list, list, standing == ACLS_UNPROVEN ? " and on the cluster" : "", list);
    else if (proof == PROOF_LACKS_ACLS && acl_evidence_may_be_empty(evidence))
        run_unproven(
            r, list, false,
            "the source has no ACLs, or shows the user of --from-config none, and one may hide %s. For a "
            "proof, list the names (--%s='a|b'), load librdkafka 2.3 or newer, or add one ACL on an unused "
            "topic",
            list, list);
    else if (proof == PROOF_LACKS_ACLS)
        run_unproven(
            r, list, acl_evidence_is_restricted(evidence),
            "an ACL that the user of --from-config cannot list may hide %s. For a proof, grant it %s on the "
            "cluster, or list the names: --%s='a|b'",
            list, acl_evidence_lacks(evidence), list);
}

static bool probe_lists(struct import_run *r) {
    struct acl_evidence evidence = {0};
    if (unlisted(r, ACL_TOPIC, &evidence).count + unlisted(r, ACL_GROUP, &evidence).count == 0)
        return true;

    if (!acl_calls_survey(r, &r->job->source, ROW_LIST, &evidence)) {
        /* A hidden group may need records that the source has deleted. */
        r->has_all_groups &= unlisted(r, ACL_GROUP, &evidence).count == 0;
        return !import_is_interrupted;
    }
    if (acl_evidence_standing(&evidence) == ACLS_NO_AUTHORIZER)
        return true;

    const struct name_probes topics = unlisted(r, ACL_TOPIC, &evidence);
    const struct name_probes groups = unlisted(r, ACL_GROUP, &evidence);
    const bool asks_offsets = groups.count > 0 && !evidence.lists_offsets_topic;
    struct name_probe *offsets = &topics.items[topics.count];
    *offsets = (struct name_probe){.asked = OFFSETS_TOPIC};

    ask_topics(r, (struct name_probes){topics.items, topics.count + asks_offsets});
    report_list(r, ROW_TOPIC, topics, &evidence);

    /* Kafka lists all groups to a user who may list its ACLs. Both need Describe on the cluster. */
    const bool lists_all = acl_evidence_is_kafka(&evidence) && acl_evidence_standing(&evidence) == ACLS_WHOLE;
    const bool is_unavailable = !r->has_all_groups && r->deferred_count > 0;
    if (!lists_all && !is_unavailable) {
        ask_groups(r, groups);
        report_list(r, ROW_GROUP, groups, &evidence);
    }

    if (offsets->is_refused)
        run_unproven(r, "groups", true,
                     "the user of --from-config may not describe the topic " OFFSETS_TOPIC
                     ", so the groups of a broker "
                     "that is down would be missed. For a proof, grant it Describe on that topic");
    return !import_is_interrupted;
}

/* ---- names of --topics that the source lacks ---- */

/* A dot without a backslash stands for any character. */
static bool is_like(const char *topic, const struct name_branch *b) {
    if (b->tail == TAIL_NONE)
        return strcmp(topic, b->name) == 0;

    const char *at = b->name;
    for (; *topic && (*at == *topic || *at == '.'); topic++)
        at++;
    return !*topic && !*at;
}

static bool is_listed(const struct import_run *r, const struct name_branch *b) {
    const rd_kafka_metadata_t *source = r->source_metadata;
    for (int i = 0; i < source->topic_cnt; i++) {
        const char *topic = source->topics[i].topic;
        if (b->name ? is_like(topic, b) : str_begins_with(str_of(topic), b->head))
            return true;
    }
    return false;
}

/* A hidden or deleted topic has its own error. */
static bool has_row(const struct import_run *r, const struct name_branch *b) {
    for (const struct other_row *other = r->other_rows; other; other = other->next)
        if (other->row.kind == ROW_TOPIC && other->row.state >= ROW_UNKNOWN &&
            str_begins_with(str_of(other->row.name), b->head))
            return true;
    return false;
}

/* A misspelled name must not pass for a copied topic. A pattern may select nothing, and --follow waits for topics. */
static void report_unmatched(struct import_run *r) {
    const struct name_scope scope = visibility_scope(r, ACL_TOPIC);
    const bool may_come = r->job->mode == IMPORT_FOLLOW && !import_is_ending;

    for (const struct name_branch *b = scope.included.items; b < scope.included.items + scope.included.count;
         b++) {
        const bool is_selected =
            b->name ? job_selects_topic(r->job, b->name) : name_scope_reaches(&scope, b->head);
        if (b->head.len == 0 || !is_selected || is_listed(r, b) || has_row(r, b))
            continue;

        if (!b->name)
            report_note("--topics: the source shows no topic that begins with %s", b->head.ptr);
        else if (may_come)
            report_note("--topics: the source shows no topic named %s", b->name);
        else
            run_add_row(r, ROW_TOPIC, b->name, ROW_UNKNOWN,
                        "--topics: the source shows no topic named %s. Correct the name, or leave it out",
                        b->name);
    }
}

bool visibility_check(struct import_run *r) {
    if (!probe_lists(r))
        return false;

    if (r->topics_count > 0 && r->deferred_count == 0)
        report_unmatched(r);
    return true;
}
