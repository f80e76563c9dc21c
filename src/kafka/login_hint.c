#include "kafka/login_hint.h"

#include "base/address.h"
#include "base/log_window.h"
#include "base/logging.h"

#define ATTEMPTS_MIN 3 /* one after the other, before the hint */

/* A race, or two clients in one slot, only makes the hint come earlier or later. */
struct login_attempts {
    _Atomic bool is_open;   /* a connection has begun since the last one was counted */
    _Atomic uint32_t count; /* since the client's last other request */
};

static struct login_attempts *attempts_of(const struct session *s) {
    static struct login_attempts slots[1024];
    assert(s->may_expect_logins);

    return &slots[log_key(log_key(0, address_parse(s->peer).host), str_of(s->name)) % COUNT_OF(slots)];
}

void login_hint_on_versions(const struct session *s) {
    atomic_store(&attempts_of(s)->is_open, true);
}

void login_hint_on_request(const struct session *s) {
    atomic_store(&attempts_of(s)->count, 0);
}

void login_hint_on_leave(const struct session *s) {
    struct login_attempts *attempts = attempts_of(s);
    if (!atomic_exchange(&attempts->is_open, false) ||
        atomic_fetch_add(&attempts->count, 1) + 1 < ATTEMPTS_MIN)
        return;

    log_line_limited(LOG_INFO, "kafka",
                     "a client has left after ApiVersions again and again, as it does if it wants to log in; "
                     "this listener has no logins",
                     LSTR("client", str_of(s->name)), LTEXT("peer", s->peer),
                     LTEXT("setting", LOGINS_SETTING));
}
