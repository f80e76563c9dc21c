#include "cli/admin/requests.h"

#include <unistd.h>

#include "base/clock.h"
#include "cli/admin/broker_link.h"
#include "wire/codec.h"
#include "wire/header.h"

#define FRAME_BYTES_MAX (100 << 20)
#define ELEMENTS_MAX    1000000 /* of a list in a response */
#define PAUSE_US        250000  /* before a new connection */
#define SILENT_MS       2000    /* of the wait for a connection, before a note and new metadata */
#define NOT_VALID       "the broker's response is not valid. Check that --bootstrap-server names a Kafka broker"

static struct {
    bool is_open;
    int32_t broker_id;
    const char *address;
    uint32_t correlation_id;
    struct api_versions_res versions;
} peer;

/* ---- one request. These functions return NULL, or why the connection is lost ---- */

static const char *send_frame(struct admin_tool *t, const struct schema *schema, int16_t version,
                              const void *request, int64_t deadline_ms) {
    const struct str client_id = str_of(t->side.client_id);
    struct wbuf w;
    wbuf_init(&w, FRAME_BYTES_MAX);
    if (wbuf_put_be(&w, 0, 4) || wbuf_put_be(&w, (uint16_t)schema->api_key, 2) ||
        wbuf_put_be(&w, (uint16_t)version, 2) || wbuf_put_be(&w, ++peer.correlation_id, 4) ||
        wbuf_put_be(&w, (uint16_t)client_id.len, 2) || wbuf_put(&w, client_id.ptr, (size_t)client_id.len) ||
        (kmsg_is_flexible(schema, version) && wbuf_put_be(&w, 0, 1)) ||
        kmsg_encode(schema, version, request, &w))
        report_fatal("the request is too large. Give no name or value of more than 32767 bytes");

    const size_t size_bytes = w.bytes;
    uint8_t *frame = NEEDED_ARRAY(&t->arena, uint8_t, size_bytes);
    wbuf_flatten(&w, frame);
    wbuf_release(&w);

    be_set(frame, 4, size_bytes - 4);
    return broker_link_send(frame, size_bytes, deadline_ms);
}

static const char *receive_frame(struct admin_tool *t, int64_t deadline_ms, struct rbuf *out) {
    uint8_t head[4];
    const char *problem = broker_link_receive(head, sizeof head, deadline_ms);
    if (problem)
        return problem;

    const size_t size_bytes = be_get(head, sizeof head);
    if (size_bytes == 0 || size_bytes > FRAME_BYTES_MAX)
        report_fatal(NOT_VALID);

    uint8_t *frame = NEEDED_ARRAY(&t->arena, uint8_t, size_bytes);
    *out = (struct rbuf){frame, frame + size_bytes};
    return broker_link_receive(frame, size_bytes, deadline_ms);
}

static const char *exchange(struct admin_tool *t, const struct schema *schema, int16_t version,
                            const void *request, int64_t deadline_ms, void *response_out) {
    struct rbuf in = {0};
    const char *problem = send_frame(t, schema, version, request, deadline_ms);
    if (!problem)
        problem = receive_frame(t, deadline_ms, &in);
    if (problem)
        return problem;

    /* The protocol defines no tagged field for the header. */
    const struct decode_limits limits = {ELEMENTS_MAX, FRAME_BYTES_MAX};
    uint64_t id = 0;
    uint32_t tags_count = 0;
    if (rbuf_be(&in, 4, &id) || id != peer.correlation_id ||
        (response_header_version(schema->api_key, version) > 0 && rbuf_uvarint(&in, &tags_count)) ||
        tags_count > 0 ||
        kmsg_decode(kmsg_response(schema->api_key), version, &limits, &in, &t->arena, response_out))
        report_fatal(NOT_VALID);
    return NULL;
}

/* ---- the connection ---- */

/* NULL: the broker is not in the cluster. */
static const char *address_of(struct admin_tool *t, int32_t broker_id) {
    for (int i = 0; i < t->metadata->broker_cnt; i++) {
        const rd_kafka_metadata_broker_t *b = &t->metadata->brokers[i];
        if (b->id == broker_id)
            return strchr(b->host, ':') ? TOOL_TEXT(t, "[%s]:%d", b->host, b->port)
                                        : TOOL_TEXT(t, "%s:%d", b->host, b->port);
    }
    return broker_id == ANY_BROKER ? t->side.address : NULL;
}

/* Ends the process at the deadline. False: new metadata lacks the broker, or has another address for it. */
static bool take_stall(struct admin_tool *t, const char *problem, int64_t deadline_ms) {
    const bool may_change = !(t->args.action & (DO_LIST | DO_DESCRIBE));
    if (clock_ms() >= deadline_ms)
        report_fatal("no response to a request from the broker at %s: %s. Check that it runs, its advertised "
                     "address and its log%s",
                     peer.address, problem,
                     may_change ? ". The change may have been made; repeat the command" : "");

    if (t->stalls_count++ == 0)
        report_note("waiting for the broker at %s: %s", peer.address, problem);
    peer.is_open = false;
    usleep(PAUSE_US);

    const rd_kafka_metadata_t *metadata =
        peer.broker_id == ANY_BROKER ? NULL : side_metadata(&t->side, SIDE_PEEKER, SILENT_MS);
    if (!metadata)
        return true;

    rd_kafka_metadata_destroy(t->metadata);
    t->metadata = metadata;
    const char *address = address_of(t, peer.broker_id);
    return address && strcmp(address, peer.address) == 0;
}

/* False: the broker is no longer at this address. */
static bool open_link(struct admin_tool *t, int64_t deadline_ms) {
    broker_link_start(&t->side, peer.address);
    for (;;) {
        const int64_t until_ms = clock_ms() + SILENT_MS;
        if (broker_link_wait(&t->side, until_ms < deadline_ms ? until_ms : deadline_ms))
            return true;

        if (t->side.refuses_login) {
            side_report_failure(&t->side);
            fflush(stdout);
            _exit(1);
        }
        if (!take_stall(t, t->side.last_reason[0] ? t->side.last_reason : "timed out", deadline_ms))
            return false;
    }
}

/* False: the broker is not in the cluster. */
static bool connect_to(struct admin_tool *t, int32_t broker_id, int64_t deadline_ms) {
    while (!peer.is_open || peer.broker_id != broker_id) {
        peer.is_open = false;
        peer.broker_id = broker_id;
        peer.address = address_of(t, broker_id);
        if (!peer.address)
            return false;
        if (!open_link(t, deadline_ms))
            continue;

        struct rbuf for_library;
        const char *problem = receive_frame(t, deadline_ms, &for_library);
        if (!problem)
            problem = exchange(t, api_versions_req_schema(), 0, &(struct api_versions_req){0}, deadline_ms,
                               &peer.versions);

        peer.is_open = true;
        if (problem)
            take_stall(t, problem, deadline_ms);
    }
    return true;
}

static int16_t common_version(const struct schema *schema) {
    for (int32_t i = 0; i < peer.versions.api_keys_count; i++) {
        const struct api_versions_res_api api = peer.versions.api_keys[i];
        const int highest = api.max_version < schema->versions.last ? api.max_version : schema->versions.last;
        if (api.api_key == schema->api_key && highest >= api.min_version && highest >= schema->versions.first)
            return (int16_t)highest;
    }
    return -1;
}

int16_t tool_request_version(struct admin_tool *t, const struct schema *schema) {
    connect_to(t, ANY_BROKER, clock_ms() + t->side.timeout_ms);
    return common_version(schema);
}

bool tool_request(struct admin_tool *t, int32_t broker_id, const struct schema *schema, const void *request,
                  void *response_out) {
    assert(t->metadata);
    const int64_t deadline_ms = clock_ms() + t->side.timeout_ms;

    while (connect_to(t, broker_id, deadline_ms)) {
        const int16_t version = common_version(schema);
        if (version < 0)
            report_fatal(
                "the broker does not serve the request with API key %d. %s", schema->api_key,
                schema == create_acls_req_schema() || schema == delete_acls_req_schema()
                    ? "The Iggy backend stores no ACLs; change the user's permissions in Iggy instead"
                    : "Use Kafka 2.3 or newer, or the tools of the broker's own version");

        const char *problem = exchange(t, schema, version, request, deadline_ms, response_out);
        if (!problem)
            return true;
        take_stall(t, problem, deadline_ms);
    }

    assert(broker_id != ANY_BROKER);
    return false;
}

/* ---- responses ---- */

void tool_expect_results(int32_t results_count, int32_t parts_count) {
    if (results_count != parts_count)
        report_fatal(NOT_VALID);
}

const char *tool_error_text(struct admin_tool *t, int16_t code, struct str message) {
    assert(code != KERR_NONE);

    /* Kafka's message for a denial can be a dump of the whole request. */
    if (code == KERR_CLUSTER_AUTHORIZATION_FAILED || code == KERR_TOPIC_AUTHORIZATION_FAILED ||
        code == KERR_GROUP_AUTHORIZATION_FAILED)
        return TOOL_TEXT(t, "%s. Name a user with this permission in --command-config",
                         rd_kafka_err2str((rd_kafka_resp_err_t)code));
    return message.len > 0 ? tool_shown(t, message)
                           : TOOL_TEXT(t, "%s", rd_kafka_err2str((rd_kafka_resp_err_t)code));
}

const char *tool_shown(struct admin_tool *t, struct str text) {
    char *copy = needed((char *)arena_text(&t->arena, text.len < 0 ? STR("null") : text).ptr);
    for (int32_t i = 0; i < text.len; i++)
        if (!copy[i])
            copy[i] = '?';

    report_hide_controls(copy);
    return copy;
}
