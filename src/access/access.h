/*
 * Logins of clients of both protocols, and what their users may do.
 *
 *   access_log_in -> waits for a slot -> checked in the work pool -> refused: the response is delayed -> done
 *
 * A check is expensive, so only a few run at the same time, for all listeners together. A refused login blocks its name at its address for a
 * time that doubles with each refusal (access/peers.h). The response to it is sent when that time is over, so the client can retry at once.
 */
#ifndef ACCESS_ACCESS_H
#define ACCESS_ACCESS_H

#include <stdio.h>

#include "base/base.h"
#include "base/scram_keys.h"
#include "net/op.h"
#include "net/timer.h"
#include "net/work.h"
#include "users/explanation.h"
#include "users/users.h"

#define ACCESS_NAME_BYTES 51 /* of a user, terminated */
#define ACCESS_PRINCIPAL_BYTES \
    (ACL_TEXT_BYTES_MAX - 4)     /* the same of a name that an ACL can have after "User:" */
#define ACCESS_DELAY_MS_MAX 4000 /* clients time out if a response takes much longer */

/* For the log, when a login ends with ST_POLICY. */
#define ACCESS_BLOCKED_TEXT "wrong passwords from this address block this login for up to 30 s"

struct access;

#define ACCESS_ANONYMOUS  UINT32_MAX
#define ACCESS_NO_USER    (UINT32_MAX - 1) /* a name from a certificate, which has only the rights of its ACLs */
#define ACCESS_READ_WRITE (UINT32_MAX - 2) /* a client without a login that may only produce and consume */
struct access_user {
    struct access *access; /* that accepted the login */
    uint32_t id;           /* of an Iggy user, or one of the above; ACCESS_ANONYMOUS has no permissions */
    uint64_t created_us;   /* of a user of an Iggy server, which gives the id of a deleted user to the next */
    char name[ACCESS_PRINCIPAL_BYTES];
    struct acl_host host; /* of the client */
};

/*
 * One login. The caller sets the fields up to the empty line. What they point to must stay valid until op is done. op.status:
 *   ST_OK             user is set
 *   ST_LOGIN_REFUSED  the name, password or token is wrong
 *   ST_POLICY         the name is blocked at this address; or the address is, and the name is new or its password wrong
 *   ST_TIMED_OUT      not checked: no slot was free in time
 *   others            not checked; the client should retry
 */
struct access_login {
    struct op op;
    struct str name, password;
    bool by_token;       /* password is an access token, and name is ignored */
    bool by_certificate; /* name is proved: no password, block or delay. ST_DENIED: users are not readable */
    bool is_forwarded;   /* peer is a proxy: the user's host is unknown, and a separate block list applies */
    bool is_public;      /* the listener is not on a loopback address: see access_refuse_well_known */
    bool excludes_root;  /* the first user and access_settings.own_name are refused */
    const char *peer;    /* "IP:port" or an IP address; only needed until access_log_in returns */

    struct access_user user;
    uint32_t code;      /* of ST_LOGIN_REFUSED: the reason as an Iggy error code */
    int64_t blocked_ms; /* of ST_LOGIN_REFUSED: the length of the block */
    bool names_root;    /* of ST_LOGIN_REFUSED: excludes_root was the reason */

    struct access *access; /* private, as the next ones */
    uint64_t address;
    int history; /* enum peer_history: its queue for a slot */
    struct link link;
    struct timer timer;
    struct work work;
    struct op hop;
    enum status checked;
    bool delayed, canceled;
};

/* Where users come from. ctx is that of access_settings. Only `check` may block; it runs in the work pool, the others also on event loops. */
struct access_source {
    bool is_remote; /* another server does the check, and may delay a refusal for seconds */
    /* Whether the same login succeeded a short time ago; sets user.id. NULL: every login is checked. */
    bool (*recall)(void *ctx, struct access_login *login);
    /* As users_scram_keys. NULL: no SCRAM. */
    enum status (*scram_keys)(void *ctx, struct str name, int mechanism, struct scram_keys *out,
                              uint32_t *user_id_out);
    /* An active user, without a password. ST_NOT_FOUND. NULL: `check` looks up the users of certificates. */
    enum status (*find_active)(void *ctx, struct str name, uint32_t *user_id_out);
    /* Sets user.id, or code; returns a status as in access_login. */
    enum status (*check)(void *ctx, struct access_login *login);
    /* As access_may, by Iggy's permissions alone. NULL: every user may do everything. */
    enum status (*may)(void *ctx, const struct access_user *user, enum user_action action, uint32_t stream_id,
                       uint32_t topic_id);
    /* As access_name_is_taken. NULL: always false. */
    bool (*has_user)(void *ctx, struct str name);
    /* As access_is_active. NULL: always true. */
    bool (*is_active)(void *ctx, const struct access_user *user);
    /* As access_hold and access_drop. Both NULL: no user expires. */
    enum status (*hold)(void *ctx, uint32_t user_id);
    void (*drop)(void *ctx, uint32_t user_id);
    /* As users_find; finds at least the user who asks, by id. NULL: permissions cannot be shown. */
    enum status (*find)(void *ctx, const struct iggy_identifier *id, struct arena *a,
                        struct iggy_user_details *out);
};

struct access_settings {
    const struct access_source *source; /* borrowed, as ctx and users */
    void *ctx;
    struct users *users;  /* that administrators can list and change; NULL: none */
    const char *own_name; /* of the gateway's Iggy user, who can do all that a client can; NULL: none */
    int64_t checks_max;   /* slots: checks at the same time */
    int64_t wait_ms;      /* for a slot */
    bool by_gateway;      /* AUTHORIZATION=gateway: see access_may */
};

/* ST_NO_MEMORY. */
MUST_USE enum status access_new(const struct access_settings *settings, struct access **out);
void access_free(struct access *a); /* after the loops have stopped; takes NULL */

/* From now on, root's logins with is_public and WELL_KNOWN_PASSWORD are refused. Call it before any login. */
void access_refuse_well_known(struct access *a);

/* Starts a login, on login->op.loop. op_cancel ends its waits. */
void access_log_in(struct access *a, struct access_login *login);

/* The same for a name that is proved, with the users of access_find_principal. Sets by_certificate. */
void access_log_in_proved(struct access *a, struct access_login *login);

/* Counts a login that has ended before it reached this module; st is as in access_login. Any thread. */
void access_count_login(struct access *a, enum status st);

/* The keys for a SCRAM login, as users_scram_keys. The caller checks them, and calls access_log_in_checked. ST_UNSUPPORTED: no SCRAM; ST_NO_MEMORY. */
MUST_USE enum status access_scram_keys(struct access *a, struct str name, int mechanism,
                                       struct scram_keys *out, uint32_t *user_id_out);

/* Whether users can log in by SCRAM. */
bool access_has_scram(const struct access *a);

/* As access_log_in, for a login that the caller has checked, with the status `checked`. It needs no slot, and no password. */
void access_log_in_checked(struct access *a, struct access_login *login, uint32_t user_id,
                           enum status checked);

/* The user of clients that need no login. */
struct access_user access_anonymous(struct access *a);

/* The same with ANONYMOUS_RIGHTS=read-write. No ACL applies to this user. Any thread. */
struct access_user access_read_write(struct access *a);

/* The active user with this name. ST_NOT_FOUND; ST_UNSUPPORTED: use access_log_in with by_certificate. */
MUST_USE enum status access_find_active(struct access *a, struct str name, struct access_user *out);

/*
 * As access_find_active, for a name that a certificate has proved. If the embedded log has never had such a user,
 * the result is ACCESS_NO_USER. ST_TOO_BIG: no ACL can have that name.
 */
MUST_USE enum status access_find_principal(struct access *a, struct str name, struct access_user *out);

/*
 * Whether a user may do something now. Any thread; does not block.
 * user       NULL: the server has no logins, and everything is allowed
 * stream_id  with the embedded log the id in Iggy, in front of an Iggy server topic_map_stream_number
 * topic_id   the id in Iggy; ACCESS_NO_TOPIC: only permissions for the whole stream count; ACCESS_ANY_TOPIC: a permission for one topic is enough
 * With access_settings.by_gateway, only changes of existing topics need a right, and this must be a global one; everything else about topics
 * and the server is allowed, unless an ACL denies it.
 * ST_OK; ST_DENIED; ST_UNAVAILABLE: the user's permissions are not known, so the client should try again.
 */
MUST_USE enum status access_ask(const struct access_user *user, const struct question *q);

/* access_ask without a name: for the server itself, and for the bridge, which has no ACLs. */
MUST_USE enum status access_may(const struct access_user *user, enum user_action action, uint32_t stream_id,
                                uint32_t topic_id);

/* Why access_ask has returned ST_DENIED. Any thread; does not block. */
void access_explain(const struct access_user *user, const struct question *q, struct explanation *out);

/* As users_decide. VERDICT_NO_RULE without a user of the embedded log. Any thread; does not block. */
enum verdict access_verdict(const struct access_user *user, const struct question *q);

/* Whether a user has this name, which contains a dot. Inactive users count. Any thread; does not block. */
bool access_name_is_taken(const struct access *a, struct str name);

/*
 * Keeps the user of an accepted login from expiring, until one call of access_drop. Any thread; neither
 * blocks. ST_NOT_FOUND: the user has expired since the login, which must be repeated.
 */
MUST_USE enum status access_hold(const struct access_user *user);
void access_drop(const struct access_user *user);

/*
 * False: the user was deleted or deactivated after the login, so the connection must be closed. Without
 * access_hold, the user may also have expired. Any thread; does not block.
 */
bool access_is_active(const struct access_user *user /* NULL, and a client without a user: true */);

/* ---- users, for administrators: these block ---- */

/* Whether users can see their own permissions; whether administrators can list and change users. These two do not block. */
bool access_shows_permissions(const struct access *a);
bool access_has_users(const struct access *a);

/* The users of the embedded log, for their ACLs; NULL without access_has_users. */
struct users *access_users(const struct access *a);

/* Parameters as in users/users.h. root is shown with all permissions. ST_NOT_FOUND; ST_NO_MEMORY. */
MUST_USE enum status access_find_user(const struct access *a, const struct iggy_identifier *id,
                                      struct arena *arena, struct iggy_user_details *out);
MUST_USE enum status access_list_users(const struct access *a, struct arena *arena,
                                       struct iggy_get_users_res *out);
/* ST_NOT_FOUND; ST_DENIED: root; ST_INVALID: invalid name; ST_TOO_BIG: too many permissions; ST_POLICY: too many users; ST_NO_MEMORY; ST_IO. */
MUST_USE enum status access_change_permissions(const struct access *a, uint32_t user_id,
                                               permissions_change_fn *change, void *arg);
MUST_USE enum status access_scram_iterations(const struct access *a, struct str name,
                                             int32_t out[SCRAM_MECHANISMS]);
MUST_USE enum status access_set_scram(const struct access *a, uint32_t by, struct str name,
                                      const struct scram_update *update);

/* Write the metrics of logins (base/metrics.h). Any thread. */
void access_write_metrics(const struct access *a, FILE *to);
#endif
