/* The output of three tools of Kafka that health checks use. Only the image's scripts start this command. */
#include <ctype.h>
#include <stdio.h>

#include "cli/admin/admin.h"
#include "cli/admin/requests.h"

static struct metadata_res describe_cluster(struct admin_tool *t) {
    struct metadata_res cluster;
    tool_request(t, ANY_BROKER, metadata_req_schema(), &(struct metadata_req){}, &cluster);
    return cluster;
}

/* ---- kafka-broker-api-versions.sh ---- */

/* "ListOffsets" for the schema list_offsets_req. */
static void print_api_name(const struct schema *schema) {
    if (!schema) {
        printf("UNKNOWN");
        return;
    }

    const char *name = schema->name, *end = strrchr(name, '_');
    for (const char *at = name; at < end; at++)
        if (*at != '_')
            putchar(at == name || at[-1] == '_' ? toupper((unsigned char)*at) : *at);
}

static void print_api(struct api_versions_res_api api) {
    const struct schema *schema = kmsg_request(api.api_key);
    putchar('\t');
    print_api_name(schema);

    printf("(%d): %d", api.api_key, api.min_version);
    if (api.max_version != api.min_version)
        printf(" to %d", api.max_version);
    if (schema && api.min_version <= schema->versions.last)
        printf(" [usable: %d]",
               api.max_version < schema->versions.last ? api.max_version : schema->versions.last);
}

static void print_api_versions(struct admin_tool *t) {
    const struct metadata_res cluster = describe_cluster(t);
    const struct api_versions_req request = {STR("iggy-gateway-kafka"), STR("1"), STR_NULL, -1};

    for (const struct metadata_res_broker *b = cluster.brokers; b < cluster.brokers + cluster.brokers_count;
         b++) {
        /* A container often cannot reach the address that its only broker advertises. */
        struct api_versions_res versions;
        if (!tool_request(t, cluster.brokers_count == 1 ? ANY_BROKER : b->node_id, api_versions_req_schema(),
                          &request, &versions))
            continue;
        if (versions.error_code) {
            tool_fail(t, "%s", tool_error_text(t, versions.error_code, STR_NULL));
            continue;
        }

        printf("%s:%d (id: %d rack: %s isFenced: false) -> (\n", tool_shown(t, b->host), (int)b->port,
               (int)b->node_id, tool_shown(t, b->rack));
        for (int32_t i = 0; i < versions.api_keys_count; i++) {
            print_api(versions.api_keys[i]);
            puts(i + 1 < versions.api_keys_count ? "," : "");
        }
        puts(")");
    }
}

/* ---- kafka-metadata-quorum.sh describe --status ---- */

static void print_endpoints(struct admin_tool *t, const struct describe_quorum_res_node *node) {
    for (int32_t i = 0; i < node->listeners_count; i++) {
        const struct describe_quorum_res_listener *l = &node->listeners[i];
        const char *host = tool_shown(t, l->host);
        printf("%s\"%s://%s:%d\"", i == 0 ? ", \"endpoints\": [" : ", ", tool_shown(t, l->name),
               strchr(host, ':') ? TOOL_TEXT(t, "[%s]", host) : host, (uint16_t)l->port);
    }
    printf("%s", node->listeners_count > 0 ? "]" : "");
}

static void print_replicas(struct admin_tool *t, const struct describe_quorum_res *quorum, const char *label,
                           const struct describe_quorum_res_replica *replicas, int32_t count) {
    printf("%-24s[", label);
    for (int32_t i = 0; i < count; i++) {
        printf("%s{\"id\": %d", i > 0 ? ", " : "", (int)replicas[i].replica_id);

        char directory[UUID_TEXT_BYTES];
        uuid_text(&replicas[i].replica_directory_id, directory);
        if (!uuid_is_zero(&replicas[i].replica_directory_id))
            printf(", \"directoryId\": \"%s\"", directory);

        for (int32_t k = 0; k < quorum->nodes_count; k++)
            if (quorum->nodes[k].node_id == replicas[i].replica_id)
                print_endpoints(t, &quorum->nodes[k]);
        putchar('}');
    }
    puts("]");
}

/* The lag of the slowest voter behind the leader. A time of -1 is unknown. */
static void print_lag(const struct describe_quorum_res_partition *p) {
    const struct describe_quorum_res_replica *leader = nullptr, *slowest = nullptr;
    for (int32_t i = 0; i < p->current_voters_count; i++) {
        const struct describe_quorum_res_replica *voter = &p->current_voters[i];
        leader = voter->replica_id == p->leader_id ? voter : leader;
        slowest = !slowest || voter->log_end_offset < slowest->log_end_offset ? voter : slowest;
    }
    if (!leader)
        report_fatal("the quorum has no leader");

    const int64_t leader_ms = leader->last_caught_up_timestamp,
                  slowest_ms = slowest->last_caught_up_timestamp;
    const int64_t lag_ms = leader_ms < 0 || slowest_ms < 0 ? -1 : leader_ms - slowest_ms;
    printf("MaxFollowerLag:         %" PRId64 "\n", leader->log_end_offset - slowest->log_end_offset);
    printf("MaxFollowerLagTimeMs:   %" PRId64 "\n", leader == slowest ? 0 : lag_ms);
}

static void print_quorum(struct admin_tool *t) {
    struct describe_quorum_req_partition first = {};
    struct describe_quorum_req_topic log = {STR("__cluster_metadata"), &first, 1};
    struct describe_quorum_res quorum;
    tool_request(t, ANY_BROKER, describe_quorum_req_schema(), &(struct describe_quorum_req){&log, 1},
                 &quorum);
    if (quorum.error_code) {
        tool_fail(t, "%s", tool_error_text(t, quorum.error_code, quorum.error_message));
        return;
    }

    tool_expect_results(quorum.topics_count, 1);
    tool_expect_results(quorum.topics[0].partitions_count, 1);
    const struct describe_quorum_res_partition *p = quorum.topics[0].partitions;
    if (p->error_code) {
        tool_fail(t, "%s", tool_error_text(t, p->error_code, p->error_message));
        return;
    }

    printf("ClusterId:              %s\n", tool_shown(t, describe_cluster(t).cluster_id));
    printf("LeaderId:               %d\n", (int)p->leader_id);
    printf("LeaderEpoch:            %d\n", (int)p->leader_epoch);
    printf("HighWatermark:          %" PRId64 "\n", p->high_watermark);
    print_lag(p);
    print_replicas(t, &quorum, "CurrentVoters:", p->current_voters, p->current_voters_count);
    print_replicas(t, &quorum, "CurrentObservers:", p->observers, p->observers_count);
}

int cluster_tool_run(char **words) {
    static struct admin_tool tool;
    tool_init(&tool, words, "Error: ");
    tool_connect(&tool);

    if (strcmp(tool.command, "kafka-broker-api-versions") == 0)
        print_api_versions(&tool);
    else if (strcmp(tool.command, "kafka-metadata-quorum") == 0)
        print_quorum(&tool);
    else
        printf("Cluster ID: %s\n", tool_shown(&tool, describe_cluster(&tool).cluster_id));
    return tool.has_failed;
}
