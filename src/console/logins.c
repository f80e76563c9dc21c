#include "console/logins.h"

#include <openssl/hmac.h>

#include "base/clock.h"
#include "base/random.h"
#include "console/console.h"
#include "kafka/server.h"
#include "kafka/service/ask.h"

#define RECENT_MS 60000

static int http_status_of(enum status login) {
    if (login == ST_OK)
        return 200;
    if (login == ST_LOGIN_REFUSED)
        return 401;
    return login == ST_POLICY ? 429 : 503;
}

int console_log_in(struct kafka *k, const struct http_request *r, struct str name, struct str password,
                   struct access_user *out) {
    struct ask a = {.login = {.name = name,
                              .password = password,
                              .is_forwarded = r->is_forwarded,
                              .is_public = r->is_public,
                              .peer = r->peer}};
    ask(k, &a, ask_login);

    if (!a.op.status)
        *out = a.login.user;
    return http_status_of(a.op.status);
}

void recent_logins_init(struct recent_logins *l) {
    *l = (struct recent_logins){0};
    random_fill(l->key, sizeof l->key);
    pthread_mutex_init(&l->lock, NULL);
}

void recent_logins_release(struct recent_logins *l) {
    pthread_mutex_destroy(&l->lock);
}

/* Sets login->user by the name and login->proof. */
static bool recent_logins_find(struct recent_logins *l, struct str name, struct recent_login *login) {
    const int64_t now_ms = clock_ms();
    bool is_found = false;

    pthread_mutex_lock(&l->lock);
    for (const struct recent_login *row = l->rows; !is_found && row < l->rows + RECENT_LOGINS_MAX; row++) {
        is_found = now_ms < row->until_ms && str_equal(name, str_of(row->user.name)) &&
                   CRYPTO_memcmp(row->proof, login->proof, sizeof row->proof) == 0 &&
                   access_is_active(&row->user);
        if (is_found)
            login->user = row->user;
    }
    pthread_mutex_unlock(&l->lock);
    return is_found;
}

/* A block holds for the right password too. Otherwise a blocked client could go on guessing. */
static void ask_block(struct kafka *k, struct ask *a) {
    access_log_in_checked(k->access, &a->login, a->login.user.id, ST_OK);
}

int recent_logins_check(struct recent_logins *l, struct kafka *k, const struct http_request *r,
                        struct str name, struct str password, struct access_user *out) {
    struct recent_login login = {.until_ms = clock_ms() + RECENT_MS};
    if (access_has_users(k->access) ||
        !HMAC(EVP_sha256(), l->key, sizeof l->key, (const uint8_t *)password.ptr, (size_t)password.len,
              login.proof, NULL))
        return console_log_in(k, r, name, password, out);

    if (recent_logins_find(l, name, &login)) {
        struct ask a = {
            .login = {.name = name, .is_forwarded = r->is_forwarded, .peer = r->peer, .user = login.user}};
        ask(k, &a, ask_block);
        login.user.host = a.login.user.host;
        if (!a.op.status)
            *out = login.user;
        return http_status_of(a.op.status);
    }

    const int status = console_log_in(k, r, name, password, out);
    if (status != 200)
        return status;

    login.user = *out;
    pthread_mutex_lock(&l->lock);
    l->rows[l->added_count++ % RECENT_LOGINS_MAX] = login;
    pthread_mutex_unlock(&l->lock);
    return status;
}
