/*
 * SaslHandshake, v0 and v1: the client chooses a SASL mechanism (KIP-152). kafka/login.h has the states of a login.
 *
 * - After v0, the tokens travel without Kafka's headers.
 * - After the login, and on a server without logins: 34, and the connection stays open, as on Kafka. If logins expire, it starts the next one.
 */
#include "base/logging.h"
#include "kafka/login.h"
#include "kafka/session.h"
#include "net/refusals.h"

#define NO_LOGINS "the client tries to log in, and this listener has no logins"

static void warn_of_mechanism(struct request *r, const struct sasl_handshake_res *out) {
    const struct str asked = sasl_handshake_in(r)->mechanism;
    const bool lacks_scram = str_begins_with(asked, STR("SCRAM-SHA-")) && !access_has_scram(r->kafka->access);
    const bool lacks_oauth = str_equal(asked, STR("OAUTHBEARER")) && !r->kafka->settings.oauth;
    const bool is_switched_off = !lacks_scram && login_mechanism_exists(asked);

    struct str served = STR("");
    for (int32_t i = 0; i < out->mechanisms.count && served.len >= 0; i++)
        served = arena_printf(&r->arena, "%.*s%s%.*s", served.len, served.ptr, i > 0 ? "," : "",
                              out->mechanisms.items[i].len, out->mechanisms.items[i].ptr);

    session_warn(r->session, &(struct session_warning){
                                 .why = lacks_scram ? "SCRAM needs the embedded log: Iggy has no keys for it"
                                                    : "this SASL mechanism is not served",
                                 .setting = lacks_oauth ? "IGGY_KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL"
                                            : is_switched_off ? "IGGY_KAFKA_SASL_MECHANISMS"
                                                              : NULL,
                                 .api = r->api->name,
                                 .version = r->version,
                                 .asked = asked,
                                 .served = served});
}

void sasl_handshake_handle(struct request *r) {
    struct sasl_handshake_res out = {.error_code = KERR_ILLEGAL_SASL_STATE};
    const struct login *l = &r->session->login;
    const struct login_mechanism *served[LOGIN_MECHANISMS_MAX], *chosen = NULL;
    struct str names[LOGIN_MECHANISMS_MAX];
    if (!r->listener->has_logins) {
        refusals_add(session_peer(r->session), r->session->name, "", NO_LOGINS);
        static struct log_limit limit;
        int64_t suppressed;
        if (session_may_log_refusal(r->session, &limit, NO_LOGINS, &suppressed))
            log_line(LOG_WARN, "kafka", NO_LOGINS, LSTR("client", r->client_id),
                     LTEXT("peer", session_peer(r->session)), LTEXT("setting", LOGINS_SETTING),
                     LINT("suppressed", suppressed));
    }
    if (l->state == LOGIN_DONE && l->expires_ms == 0) {
        sasl_handshake_reply(r, &out);
        return;
    }
    out.mechanisms.items = names;
    out.mechanisms.count = login_mechanisms(r->kafka, served);
    for (int32_t i = 0; i < out.mechanisms.count; i++) {
        names[i] = served[i]->name;
        if (str_equal(names[i], sasl_handshake_in(r)->mechanism))
            chosen = served[i];
    }
    if (chosen) {
        out.error_code = KERR_NONE;
        login_choose(r, chosen);
        sasl_handshake_reply(r, &out);
        return;
    }
    out.error_code = KERR_UNSUPPORTED_SASL_MECHANISM;
    warn_of_mechanism(r, &out);
    request_reply_last(r, &out);
}
