#include "cli/import/access/left_behind.h"

#include <dlfcn.h>
#include <stdlib.h>

#include "base/search.h"
#include "cli/import/access/acl_calls.h"
#include "cli/import/access/name_line.h"
#include "cli/import/group_calls.h"
#include "cli/import/survey.h"

#define GROUPS_MAX 200 /* in one request */

/* DescribeConfigs: a group's resource type, and the source of a setting that is its own. */
#define GROUP_RESOURCE_TYPE 32
#define GROUP_CONFIG_SOURCE 8

/* From this version on, librdkafka translates resource types. Earlier ones send the number. */
#define VERSION_WITH_GROUP_CONFIGS 0x020a0000

static void note_replicas(const struct import_run *r) {
    const rd_kafka_metadata_t *source = r->source_metadata;
    for (const rd_kafka_metadata_topic_t *t = source->topics; t < source->topics + source->topic_cnt; t++)
        if (survey_find_part(r, t->topic, 0) && t->partition_cnt > 0 && t->partitions[0].replica_cnt > 1)
            report_note("replication factors do not carry over: a new topic gets the target's default");
}

/* ---- ACLs and users ---- */

static void note_acls(struct import_run *r, const struct acl_evidence *evidence) {
    const struct acl_set acls = evidence->listed;
    const enum acl_standing standing = acl_evidence_standing(evidence);
    if (standing == ACLS_NOT_SERVED) {
        report_note("the source serves no stored ACLs at this address. Other permissions, such as Iggy's, do "
                    "not carry over");
        return;
    }

    struct str *names = NEEDED_ARRAY(&r->arena, struct str, acls.count);
    for (int32_t i = 0; i < acls.count; i++)
        names[i] = acls.items[i].principal;
    qsort(names, (size_t)acls.count, sizeof *names, compare_str);

    struct name_line principals = {0};
    for (int32_t i = 0; i < acls.count; i++)
        if (i == 0 || !str_equal(names[i - 1], names[i]))
            name_line_add(&principals, names[i].ptr);

    if (acls.count > 0)
        report_note("the source shows %d ACL%s%s. Principals: %s", (int)acls.count,
                    acls.count == 1 ? "" : "s",
                    r->job->copies_acls ? ""
                    : acls.count == 1   ? ", which does not carry over without --acls"
                                        : ", which do not carry over without --acls",
                    principals.text);
    if (standing == ACLS_UNPROVEN && !r->job->copies_acls)
        report_note("ACLs do not carry over without --acls, and this user may not list all of them. That "
                    "needs %s on the cluster",
                    acl_evidence_lacks(evidence));
}

/* The functions are looked up, because librdkafka has them only from 2.2 on. */
static void find_scram_users(struct import_side *source, struct name_line *out) {
    void (*describe)(rd_kafka_t *, const char **, size_t, const rd_kafka_AdminOptions_t *,
                     rd_kafka_queue_t *) = dlsym(RTLD_DEFAULT, "rd_kafka_DescribeUserScramCredentials");
    const void **(*users_of)(const rd_kafka_event_t *, size_t *) =
        dlsym(RTLD_DEFAULT, "rd_kafka_DescribeUserScramCredentials_result_descriptions");
    const char *(*name_of)(const void *) =
        dlsym(RTLD_DEFAULT, "rd_kafka_UserScramCredentialsDescription_user");
    if (!describe || !users_of || !name_of)
        return;

    struct admin_call call = admin_call_begin(source);
    describe(call.client, NULL, 0, call.options, call.queue);

    size_t count = 0;
    const void **users = admin_call_wait(&call) ? NULL : users_of(call.result, &count);
    for (size_t i = 0; i < count; i++)
        name_line_add(out, name_of(users[i]));
    admin_call_release(&call);
}

static void note_users(struct import_run *r) {
    struct name_line users = {0};
    find_scram_users(&r->job->source, &users);

    report_note("users, their passwords and quotas do not carry over, nor does super.users. List users and "
                "quotas with "
                "kafka-configs.sh --describe and --entity-type users, clients or ips");
    if (users.count > 0)
        report_note("the source shows these users with SCRAM: %s", users.text);
}

/* ---- groups ---- */

static void take_group_settings(struct import_run *r, const rd_kafka_ConfigResource_t *group,
                                struct name_line *out) {
    size_t count = 0;
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(group, &count);

    for (size_t i = 0; i < count; i++) {
        const char *value = rd_kafka_ConfigEntry_value(entries[i]);
        if (!value || (int)rd_kafka_ConfigEntry_source(entries[i]) != GROUP_CONFIG_SOURCE)
            continue;

        const struct str text = arena_printf(&r->arena, "%s=%s of %s", rd_kafka_ConfigEntry_name(entries[i]),
                                             value, rd_kafka_ConfigResource_name(group));
        name_line_add(out, needed((char *)text.ptr));
    }
}

/* Destroys the groups. False: the source has not shown the settings of each. */
static bool find_group_settings(struct import_run *r, rd_kafka_ConfigResource_t **groups, size_t count,
                                struct name_line *out) {
    struct admin_call call = admin_call_begin(&r->job->source);
    rd_kafka_DescribeConfigs(call.client, groups, count, call.options, call.queue);
    rd_kafka_ConfigResource_destroy_array(groups, count);

    size_t results_count = 0, shown_count = 0;
    const rd_kafka_ConfigResource_t **results =
        admin_call_wait(&call) ? NULL
                               : rd_kafka_DescribeConfigs_result_resources(call.result, &results_count);
    for (size_t i = 0; i < results_count; i++) {
        if (!results[i] || rd_kafka_ConfigResource_error(results[i]))
            continue;
        take_group_settings(r, results[i], out);
        shown_count++;
    }

    admin_call_release(&call);
    return shown_count == count;
}

static void note_group_settings(struct import_run *r) {
    const rd_kafka_ResourceType_t type = rd_kafka_version() >= VERSION_WITH_GROUP_CONFIGS
                                             ? RD_KAFKA_RESOURCE_GROUP
                                             : (rd_kafka_ResourceType_t)GROUP_RESOURCE_TYPE;
    struct name_line settings = {0};
    bool is_whole = true;

    for (int32_t i = 0; is_whole && i < r->listed_groups.count;) {
        rd_kafka_ConfigResource_t *groups[GROUPS_MAX];
        size_t count = 0;
        for (; i < r->listed_groups.count && count < GROUPS_MAX; i++) {
            const char *name = r->listed_groups.items[i].name;
            if (name[0] && job_selects_group(r->job, name))
                groups[count++] = needed(rd_kafka_ConfigResource_new(type, name));
        }
        is_whole = count == 0 || find_group_settings(r, groups, count, &settings);
    }

    if (settings.count > 0)
        report_note("group settings do not carry over: %s", settings.text);
    if (!is_whole)
        report_note("group settings do not carry over, and the source does not show them all. Kafka has them "
                    "from 4.0 "
                    "on, and needs DescribeConfigs on the groups");
    else if (settings.count == 0)
        report_note("group settings do not carry over. The selected groups have none");
}

/* librdkafka gives no group's type. Share and streams groups are neither in this list, nor have a classic state. */
static void note_other_groups(struct import_run *r) {
    const struct group_names all = r->listed_groups;
    bool *is_consumer = NEEDED_ARRAY(&r->arena, bool, all.count);
    struct admin_call call = admin_call_begin(&r->job->source);
    rd_kafka_ListConsumerGroups(call.client, call.options, call.queue);

    size_t count = 0;
    const rd_kafka_resp_err_t error = admin_call_wait(&call);
    const rd_kafka_ConsumerGroupListing_t **listed =
        error ? NULL : rd_kafka_ListConsumerGroups_result_valid(call.result, &count);
    for (size_t i = 0; i < count; i++) {
        const struct moved_group *g =
            group_names_find(all, rd_kafka_ConsumerGroupListing_group_id(listed[i]));
        if (g)
            is_consumer[g - all.items] = true;
    }
    admin_call_release(&call);

    struct name_line others = {0};
    for (int32_t i = 0; !error && i < all.count; i++)
        if (!is_consumer[i] && !all.items[i].is_active && !all.items[i].is_idle &&
            job_selects_group(r->job, all.items[i].name))
            name_line_add(&others, all.items[i].name);

    if (others.count > 0 || listed_topic_named(r->source_metadata, "__share_group_state"))
        report_note("share groups do not carry over, and of streams groups only the positions do%s%s",
                    others.count > 0 ? ". These groups are of one of the two types: " : "", others.text);
}

/* ---- schemas ---- */

static void note_schemas(const struct import_run *r) {
    if (survey_find_part(r, "_schemas", 0))
        report_note("the topic _schemas has the schemas of a schema registry, and is copied. Stop the "
                    "registry with the "
                    "applications, and start it with the target's address");
    else if (listed_topic_named(r->source_metadata, "_schemas"))
        report_note("the topic _schemas has the schemas of a schema registry, and is not selected. Records "
                    "that refer "
                    "to a schema cannot be decoded without it");
    else
        report_note(
            "a hosted schema registry does not carry over. If the applications use one, keep it, or move its "
            "schemas with their ids");
}

bool left_behind_note(struct import_run *r) {
    struct acl_evidence evidence;
    assert(r->job->mode == IMPORT_DRY_RUN);

    note_replicas(r);
    if (acl_calls_survey(r, &r->job->source, ROW_ACLS, &evidence))
        note_acls(r, &evidence);
    note_users(r);
    note_group_settings(r);
    note_other_groups(r);
    note_schemas(r);
    return !import_is_interrupted;
}
