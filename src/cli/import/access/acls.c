/*
 *   list both sides -> plan (acl_plan.h) -> create stage by stage -> wait until the target lists them
 */
#include "cli/import/access/acls.h"

#include "base/clock.h"
#include "cli/import/access/acl_calls.h"
#include "cli/import/access/acl_plan.h"
#include "cli/import/access/name_line.h"
#include "cli/import/access/visibility.h"

#define REFUSALS_MAX 20 /* that get a row of their own */
#define LIST_SOURCE  "iggy-gateway-kafka acls --list --bootstrap-server SOURCE --command-config FILE"

static const char *in_words(struct import_run *r, const struct acl_set *sets, int sets_count) {
    struct name_line line = {0};
    for (const struct acl_set *set = sets; set < sets + sets_count; set++)
        for (int32_t i = 0; i < set->count; i++)
            name_line_add(&line, acl_in_words(&r->arena, &set->items[i]));
    return needed_text(&r->arena, line.text).ptr;
}

/* ---- the sides ---- */

/* A part of the source's ACLs could lack a denial, so only a whole list is copied. */
static bool check_source(struct import_run *r, const struct acl_evidence *source) {
    const enum acl_standing standing = acl_evidence_standing(source);

    if (standing == ACLS_NO_AUTHORIZER)
        report_note(
            "--acls: the source has no authorizer, and so no ACLs. On a target with logins, grant the "
            "applications their permissions");
    else if (standing == ACLS_NOT_SERVED)
        run_add_row(r, ROW_ACLS, ACLS_ROW_NAME, ROW_UNKNOWN,
                    "--acls: the source serves no stored ACLs at this address. Use a listener with logins, "
                    "or leave out --acls");
    else if (standing == ACLS_UNPROVEN && acl_evidence_may_be_empty(source))
        run_add_row(r, ROW_ACLS, ACLS_ROW_NAME, ROW_UNKNOWN,
                    "--acls: the source has no ACLs, or shows this user none. Check it with " LIST_SOURCE
                    ". Then leave out --acls, or grant Describe on the cluster");
    else if (standing == ACLS_UNPROVEN)
        run_add_row(r, ROW_ACLS, ACLS_ROW_NAME, ROW_UNKNOWN,
                    "--acls: the %s does not show all ACLs to this user. Grant it %s on the cluster",
                    "source", acl_evidence_lacks(source));
    else if (source->listed.count == 0)
        report_note(
            "--acls: the source lists no ACLs, so none are copied or compared. librdkafka also gives an "
            "empty list after an error. Check it with " LIST_SOURCE);

    /* --verify also looks for ACLs that only the target has. */
    return standing == ACLS_WHOLE || (standing == ACLS_NO_AUTHORIZER && r->job->mode == IMPORT_VERIFY);
}

static bool check_target(struct import_run *r, const struct acl_evidence *target, bool needs_acls) {
    const enum acl_standing standing = acl_evidence_standing(target);

    if (standing == ACLS_UNPROVEN)
        run_add_row(r, ROW_ACLS, ACLS_ROW_NAME, ROW_UNKNOWN,
                    "--acls: the %s does not show all ACLs to this user. Grant it %s on the cluster",
                    "target", "Alter");
    else if (standing != ACLS_WHOLE && needs_acls)
        run_add_row(
            r, ROW_ACLS, ACLS_ROW_NAME, ROW_STOPPED,
            "--acls: the target stores no ACLs at this address. The embedded log needs a listener with "
            "logins, "
            "and Kafka an authorizer. In front of Iggy, grant Iggy's permissions, and leave out --acls");
    return standing == ACLS_WHOLE;
}

static struct str target_principal(struct import_run *r) {
    const struct str user = setting_value(r->job->target.properties, STR("sasl.username"));
    return user.len > 0 ? str_of(needed((char *)arena_printf(&r->arena, "User:%.*s", user.len, user.ptr).ptr))
                        : STR("");
}

/* ---- differences that no copy removes ---- */

static void note_left_out(struct import_run *r, const struct acl_plan *plan) {
    if (plan->unselected.count > 0)
        report_note("--acls: these ACLs stay behind, because they are for no selected topic or group: %s",
                    in_words(r, &plan->unselected, 1));
    if (plan->needless.count > 0)
        report_note(
            "--acls: librdkafka %s cannot copy these ACLs of transactional ids, tokens or users, which "
            "iggy-gateway-kafka does not need: %s",
            rd_kafka_version_str(), in_words(r, &plan->needless, 1));
}

static void note_other_rules(struct import_run *r, const struct acl_facts *facts,
                             const struct acl_plan *plan) {
    struct name_line topics = {0}, unenforced = {0};
    for (int32_t i = 0; i < r->topics_count; i++)
        if (!acl_set_covers(facts->source, ACL_TOPIC, r->topics[i].name))
            name_line_add(&topics, r->topics[i].name);
    if (topics.count > 0)
        report_note(
            "--acls: super.users and allow.everyone.if.no.acl.found do not carry over. Grant access to the "
            "applications of these topics, which have no ACL: %s",
            topics.text);
    if (facts->target_is_kafka)
        return;

    for (int32_t i = 0; i < plan->wanted.count; i++)
        if (acl_is_unenforced(&plan->wanted.items[i]))
            name_line_add(&unenforced, acl_in_words(&r->arena, &plan->wanted.items[i]));
    if (unenforced.count > 0)
        report_note(
            "--acls: iggy-gateway-kafka applies ACLs only to users with a login, and to IP addresses. These "
            "have no effect there: %s",
            unenforced.text);
}

/* ---- creating ---- */

/* Returns the number of reasons. */
static int32_t report_refusals(struct import_run *r, struct acl_set acls, const char *const *reasons) {
    int32_t count = 0;
    for (int32_t i = 0; i < acls.count; i++) {
        if (!reasons[i] || count++ >= REFUSALS_MAX)
            continue;

        const char *words = acl_in_words(&r->arena, &acls.items[i]);
        run_add_row(
            r, ROW_ACLS, words, ROW_STOPPED,
            "--acls: the target refuses \"%s\" (%s). Remove that cause, or change the ACL on the source",
            words, reasons[i]);
    }
    return count;
}

/* Sets the number of ACLs that are not created. A dry run predicts it. */
static bool create_stage(struct import_run *r, const struct acl_facts *facts, struct acl_set acls,
                         int32_t *failed_out) {
    struct acl_set sent = {NEEDED_ARRAY(&r->arena, struct acl, acls.count), 0};
    const char **refusals = NEEDED_ARRAY(&r->arena, const char *, acls.count);
    int32_t obstacles_count = 0;

    for (const struct acl *acl = acls.items; acl < acls.items + acls.count; acl++) {
        const char *obstacle = acl_plan_obstacle(facts, acl);
        if (!obstacle) {
            sent.items[sent.count++] = *acl;
        } else if (obstacles_count++ < REFUSALS_MAX) {
            const char *words = acl_in_words(&r->arena, acl);
            run_add_row(r, ROW_ACLS, words, ROW_STOPPED, "--acls: \"%s\" is not copied: %s", words, obstacle);
        }
    }

    if (job_writes(r->job) && !acl_calls_create(r, sent, refusals))
        return false;
    for (int32_t i = 0; !job_writes(r->job) && !facts->target_is_kafka && i < sent.count; i++)
        refusals[i] = acl_problem(&sent.items[i]);

    *failed_out = obstacles_count + report_refusals(r, sent, refusals);
    return true;
}

/* Kafka's brokers get new ACLs after the response. */
static void await_listed(struct import_run *r, struct acl_facts facts, const struct acl_plan *plan) {
    const int64_t deadline_ms = clock_ms() + side_call_ms(&r->job->target);

    /* Each list stays in the arena, so the pauses grow. */
    for (int pauses = 1;; pauses *= 2) {
        struct acl_evidence target;
        if (!acl_calls_survey(r, &r->job->target, ROW_ACLS, &target))
            return;

        facts.target = target.listed;
        if (acl_plan_of(&r->arena, &facts).missing_count == 0)
            break;

        for (int i = 0; i < pauses; i++) {
            if (side_may_repeat(RD_KAFKA_RESP_ERR_NO_ERROR, deadline_ms))
                continue;
            run_add_row(r, ROW_ACLS, ACLS_ROW_NAME, ROW_UNKNOWN,
                        "--acls: the target has accepted the ACLs, but does not list them. If they have "
                        "locked this user "
                        "out, put the root user or a super user into --to-config");
            return;
        }
    }

    report_note("--acls: created %d of %d ACLs. Their users need logins with the same names on the target",
                (int)plan->missing_count, (int)plan->wanted.count);
    run_new_row(r, ROW_ACLS, ACLS_ROW_NAME);
}

static void create_missing(struct import_run *r, const struct acl_facts *facts, const struct acl_plan *plan) {
    int32_t later_count = plan->missing_count;

    for (int stage = 0; stage < ACL_STAGES; stage++) {
        int32_t failed_count = 0;
        if (!create_stage(r, facts, plan->missing[stage], &failed_count))
            return;

        later_count -= plan->missing[stage].count;
        if (failed_count > 0) {
            report_note("--acls: %d of %d ACLs are not copied. Until the error is removed, the target can "
                        "allow more than the source: it may lack denials",
                        (int)(failed_count + later_count), (int)plan->wanted.count);
            return;
        }
    }
    assert(later_count == 0);

    if (job_writes(r->job))
        await_listed(r, *facts, plan);
    else
        report_note("--acls: a run would create %d of %d ACLs: %s", (int)plan->missing_count,
                    (int)plan->wanted.count, in_words(r, plan->missing, ACL_STAGES));
}

static void carry_over(struct import_run *r) {
    struct import_job *job = r->job;
    struct acl_evidence source, target;
    assert(job->copies_acls);

    if (!acl_calls_survey(r, &job->source, ROW_ACLS, &source))
        return;
    if (!check_source(r, &source))
        return;
    if (!acl_calls_survey(r, &job->target, ROW_ACLS, &target))
        return;
    if (!check_target(r, &target, source.authorizer != AUTHORIZER_EMPTY))
        return;

    const struct acl_facts facts = {.source = source.listed,
                                    .target = target.listed,
                                    .topics = visibility_scope(r, ACL_TOPIC),
                                    .groups = visibility_scope(r, ACL_GROUP),
                                    .takes_others = !job->topics,
                                    .target_is_kafka = acl_evidence_is_kafka(&target),
                                    .principal = target_principal(r)};
    const struct acl_plan plan = acl_plan_of(&r->arena, &facts);
    note_left_out(r, &plan);
    if (source.authorizer != AUTHORIZER_EMPTY)
        note_other_rules(r, &facts, &plan);
    if (plan.extra.count > 0)
        run_accept(r, run_new_row(r, ROW_ACLS, ACLS_ROW_NAME),
                   "only the target has these ACLs, and the import deletes none: %s",
                   in_words(r, &plan.extra, 1));

    if (plan.missing_count == 0) {
        report_note("--acls: the target has all %d ACLs", (int)plan.wanted.count);
        run_new_row(r, ROW_ACLS, ACLS_ROW_NAME);
    } else if (job->mode == IMPORT_VERIFY) {
        run_add_row(r, ROW_ACLS, ACLS_ROW_NAME, ROW_BEHIND,
                    "--acls: the target lacks %d of %d ACLs: %s. Copy again with --acls",
                    (int)plan.missing_count, (int)plan.wanted.count, in_words(r, plan.missing, ACL_STAGES));
    } else if (target.alter != ALTER_ALLOWED) {
        run_add_row(r, ROW_ACLS, ACLS_ROW_NAME, ROW_STOPPED,
                    "--acls: the target does not let this user create ACLs. Grant it Alter on the cluster");
    } else {
        create_missing(r, &facts, &plan);
    }
}

bool acls_carry_over(struct import_run *r) {
    carry_over(r);
    return !import_is_interrupted;
}
