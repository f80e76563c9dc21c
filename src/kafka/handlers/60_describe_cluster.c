/*
 * DescribeCluster, v0-v2: the brokers and the controller, as in Metadata.
 *
 * v1 asks for brokers or controllers (KIP-919). This port answers for brokers only; controllers get 114, and other types 115.
 */
#include "kafka/admin.h"
#include "kafka/brokers.h"

enum endpoint_type { ENDPOINT_BROKER = 1, ENDPOINT_CONTROLLER = 2 };

void describe_cluster_handle(struct request *r) {
    const struct describe_cluster_req *in = describe_cluster_in(r);
    const struct kafka *k = r->kafka;
    struct brokers brokers;
    struct describe_cluster_res out = {.error_message = STR_NULL,
                                       .endpoint_type = ENDPOINT_BROKER,
                                       .controller_id = -1,
                                       .cluster_authorized_operations = OPERATIONS_NOT_ASKED};
    if (in->endpoint_type == ENDPOINT_BROKER) {
        if (!brokers_list(r, &brokers))
            return;
        out.brokers = request_array(r, struct describe_cluster_res_broker, brokers.listed_count);
        if (!out.brokers)
            return;

        out.cluster_id = k->cluster_id;
        out.controller_id = brokers.all[0].node_id;
        for (const struct broker *b = brokers.all; b < brokers.all + brokers.listed_count; b++)
            out.brokers[out.brokers_count++] = (struct describe_cluster_res_broker){
                .broker_id = b->node_id, .host = b->host, .port = b->port, .rack = b->rack};
        if (in->include_cluster_authorized_operations)
            out.cluster_authorized_operations = operations_on_cluster(r);
    } else if (in->endpoint_type == ENDPOINT_CONTROLLER) {
        out.error_code = KERR_MISMATCHED_ENDPOINT_TYPE;
        out.error_message = STR("The request was sent to an endpoint of type BROKER, but we wanted an "
                                "endpoint of type CONTROLLER");
    } else {
        out.error_code = KERR_UNSUPPORTED_ENDPOINT_TYPE;
        out.error_message = STR("Unsupported endpoint type");
    }
    describe_cluster_reply(r, &out);
}
