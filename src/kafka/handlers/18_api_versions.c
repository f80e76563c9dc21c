/*
 * ApiVersions, v0-v5: the APIs and versions that this server serves. Clients send it first.
 *
 * - An unsupported version gets 35 in a response of version 0, which every client can read, and the connection stays open (KIP-511, B-32).
 * - v3: an invalid name or version of the client's software gets 42 and no list, as on Kafka.
 * - v5: a client that expects another cluster or node must bootstrap again (KIP-1242).
 * - v3 lists the features of kafka/features.h (B-35).
 */
#include <ctype.h>

#include "base/utf8.h"
#include "kafka/brokers.h"
#include "kafka/features.h"
#include "kafka/login_hint.h"
#include "kafka/session.h"

/* Letters and digits, and '-' and '.' between them (KIP-511). */
static bool software_is_valid(struct str s) {
    for (int32_t i = 0; i < s.len; i++)
        if (!isalnum((unsigned char)s.ptr[i]) &&
            (i == 0 || i == s.len - 1 || (s.ptr[i] != '-' && s.ptr[i] != '.')))
            return false;
    return s.len > 0;
}

static int16_t api_versions_error(const struct request *r) {
    const struct api_versions_req *in = api_versions_in(r);
    if (!in)
        return KERR_UNSUPPORTED_VERSION;
    if (r->version >= 3 &&
        (!software_is_valid(in->client_software_name) || !software_is_valid(in->client_software_version)))
        return KERR_INVALID_REQUEST;
    bool is_other_cluster = in->cluster_id.len >= 0 && !str_equal(in->cluster_id, r->kafka->cluster_id);
    bool is_other_node = in->node_id >= 0 && in->node_id != r->kafka->node_id;
    return is_other_cluster || is_other_node ? KERR_REBOOTSTRAP_REQUIRED : KERR_NONE;
}

/* False: the request has been closed. */
static bool features_fill(struct request *r, struct api_versions_res *out) {
    const int32_t count = COUNT_OF(kafka_features);
    out->supported_features = request_array(r, struct api_versions_res_supported_feature, count);
    out->finalized_features = request_array(r, struct api_versions_res_finalized_feature, count);
    if (!out->finalized_features)
        return false;

    for (int32_t i = 0; i < count; i++) {
        const struct str name = str_of(kafka_features[i].name);
        const int16_t level = kafka_features[i].level;
        out->supported_features[i] = (struct api_versions_res_supported_feature){name, level, level};
        out->finalized_features[i] = (struct api_versions_res_finalized_feature){name, level, level};
    }
    out->supported_features_count = out->finalized_features_count = count;
    out->finalized_features_epoch = 0;
    return true;
}

/* librdkafka and the clients around it end a connection without a word if SaslHandshake is not listed. */
static bool is_librdkafka(const struct request *r) {
    const struct str name = api_versions_in(r)->client_software_name;
    return r->version >= 3 &&
           (str_equal(name, STR("librdkafka")) || str_begins_with(name, STR("confluent-kafka")));
}

static void note_library(struct request *r) {
    const struct api_versions_req *in = api_versions_in(r);
    struct session *s = r->session;
    s->is_librdkafka = is_librdkafka(r);

    /* A gateway that is cut off names one coordinator after another, so clients drop unused connections. */
    s->may_expect_logins = !r->listener->has_logins && s->is_librdkafka && !brokers_are_cut_off(r);
    if (s->may_expect_logins)
        login_hint_on_versions(s);
    utf8_copy(in->client_software_name, s->library, sizeof s->library);
    utf8_copy(in->client_software_version, s->library_version, sizeof s->library_version);
}

void api_versions_handle(struct request *r) {
    struct api_versions_res out = {.error_code = api_versions_error(r), .finalized_features_epoch = -1};
    if (out.error_code == KERR_UNSUPPORTED_VERSION) {
        const struct api *self = api_find(r->api->key);
        struct api_versions_res_api served = {self->key, self->version_min, self->version_max};
        out.api_keys = &served;
        out.api_keys_count = 1;
        request_reply_as(r, 0, &out);
        return;
    }
    if (out.error_code == KERR_NONE) {
        if (r->loop == r->conn_loop)
            note_library(r);

        int32_t count;
        const struct api *rows = api_all(&count);
        out.api_keys = request_array(r, struct api_versions_res_api, count);
        if (!out.api_keys || !features_fill(r, &out))
            return;
        for (const struct api *a = rows; a < rows + count; a++) {
            /* A client that sees the APIs of logins expects to log in. */
            bool is_login = a->handle == sasl_handshake_handle || a->handle == sasl_authenticate_handle;
            if (api_is_served(a, r) && (!is_login || r->listener->has_logins))
                out.api_keys[out.api_keys_count++] =
                    (struct api_versions_res_api){a->key, a->listed_min, a->version_max};
        }
    }
    api_versions_reply(r, &out);
}
