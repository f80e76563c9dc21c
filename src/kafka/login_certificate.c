/*
 * The certificate of a client names its user (D13-28).
 *
 *   users of the embedded log:  the connection opens -> access_find_principal
 *   users of an Iggy server:    the first request -> access_log_in -> that request runs
 */
#include "base/logging.h"
#include "kafka/login.h"
#include "kafka/principals.h"
#include "kafka/session.h"
#include "net/refusals.h"

#define NO_USER    "there is no active user with this name"
#define LOCKED_OUT NO_USER ", and the name needs one: it is or may be that of an inactive or former user"
#define TOO_LONG   "the name is too long for an ACL; shorten it with IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES"

struct certificate_names {
    char subject[CONN_SUBJECT_BYTES], user[PRINCIPAL_BYTES];
};

struct certificate_lookup {
    struct access_login login;
    struct request *request;
    struct certificate_names names;
};

/* Returns why the certificate gives no user name, or NULL. */
static const char *names_read(const struct session *s, struct certificate_names *out) {
    out->subject[0] = out->user[0] = '\0';
    if (conn_subject(s->conn, out->subject))
        return "the subject is not valid";
    if (principals_map(s->listener->principals, str_of(out->subject), out->user))
        return "no rule of IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES matches the subject";
    return NULL;
}

static void log_refusal(const struct session *s, const struct certificate_names *names, const char *reason) {
    refusals_add(session_peer(s), s->name, names->user, reason);
    static struct log_limit limit;
    int64_t suppressed;
    if (session_may_log_refusal(s, &limit, reason, &suppressed))
        log_line(LOG_WARN, "kafka", "refused the certificate of a Kafka client",
                 LTEXT("subject", names->subject), LTEXT("user", names->user), LTEXT("peer", session_peer(s)),
                 LTEXT("reason", reason), LSTR("client", str_of(s->name)), LINT("suppressed", suppressed));
}

void certificate_on_open(struct session *s) {
    struct certificate_names names;
    s->login.user = access_anonymous(s->kafka->access);
    if (conn_subject(s->conn, names.subject) == ST_NOT_FOUND)
        return;

    const char *problem = names_read(s, &names);
    enum status st =
        problem ? ST_INVALID : access_find_principal(s->kafka->access, str_of(names.user), &s->login.user);
    s->login.user.host = acl_host_of(conn_peer(s->conn));

    if (st == ST_UNSUPPORTED) {
        s->login.state = LOGIN_CERTIFICATE;
    } else if (st) {
        log_refusal(s, &names, problem ? problem : st == ST_TOO_BIG ? TOO_LONG : LOCKED_OUT);
        conn_close(s->conn);
    }
}

static void lookup_on_done(struct op *op) {
    struct certificate_lookup *lookup = container_of(op, struct certificate_lookup, login.op);
    struct request *r = lookup->request;
    struct session *s = r->session;
    r->parked = NULL;

    if (op->status == ST_LOGIN_REFUSED)
        log_refusal(s, &lookup->names, NO_USER);
    else if (op->status == ST_DENIED)
        log_refusal(s, &lookup->names, "the gateway's own Iggy user lacks the permission read_users");
    if (op->status || !s->conn) {
        request_close(r, op->status == ST_LOGIN_REFUSED
                             ? "the certificate was refused"
                             : "the user of the certificate could not be looked up");
        return;
    }

    if (!login_set_user(r, &lookup->login.user))
        return;
    s->login.state = LOGIN_DONE;
    request_run(r);
}

void certificate_on_request(struct request *r) {
    assert(r->session->login.state == LOGIN_CERTIFICATE && r->session->in_flight == 1);
    struct certificate_lookup *lookup = request_array(r, struct certificate_lookup, 1);
    if (!lookup)
        return;
    const char *problem = names_read(r->session, &lookup->names);
    if (problem) {
        request_close(r, problem);
        return;
    }

    lookup->request = r;
    lookup->login.name = str_of(lookup->names.user);
    lookup->login.by_certificate = true;
    lookup->login.peer = session_peer(r->session);
    op_init(&lookup->login.op, r->loop, lookup_on_done);
    r->parked = &lookup->login.op;
    access_log_in(r->kafka->access, &lookup->login);
}
