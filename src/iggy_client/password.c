/* password_on_refusal -> work pool: password_on_work -> client_refusal lets the waiting requests continue */
#include "iggy_client/password.h"

#include <stdio.h>

#include "base/logging.h"
#include "iggy/errors.h"
#include "iggy_client/client_impl.h"

static struct own_password *password_lock(struct iggy_cluster *c) {
    (void)cluster_lock(c);
    return &c->password;
}

void iggy_password_follow(struct iggy_cluster *c, iggy_password_read_fn *read, const char *path,
                          const char *first) {
    struct own_password *p = password_lock(c);
    assert(!p->read && strlen(first) < sizeof p->text);
    p->read = read;
    p->path = path;
    p->is_followed = true;
    snprintf(p->text, sizeof p->text, "%s", first);
    cluster_unlock(c);
}

void iggy_password_unfollow(struct iggy_cluster *c) {
    if (!c)
        return;

    password_lock(c)->is_followed = false;
    cluster_unlock(c);
}

uint32_t iggy_password_copy(struct iggy_cluster *c, char out[IGGY_OWN_PASSWORD_BYTES]) {
    const struct own_password *p = password_lock(c);
    const uint32_t generation = p->generation;
    if (generation > 0)
        memcpy(out, p->text, sizeof p->text);
    cluster_unlock(c);
    return generation;
}

bool iggy_password_is_refused(struct iggy_cluster *c) {
    const bool is_refused = password_lock(c)->is_refused;
    cluster_unlock(c);
    return is_refused;
}

/* ---- the results of logins ---- */

bool refusal_is_about_credentials(uint32_t code) {
    static const uint32_t codes[] = {0,                        /* cannot be sent */
                                     IGGY_ERR_UNAUTHENTICATED, /* the user is inactive */
                                     IGGY_ERR_INVALID_CREDENTIALS,
                                     IGGY_ERR_INVALID_USERNAME,
                                     IGGY_ERR_INVALID_PASSWORD,
                                     IGGY_ERR_USER_INACTIVE};
    for (size_t i = 0; i < COUNT_OF(codes); i++)
        if (codes[i] == code)
            return true;
    return false;
}

static void password_on_work(struct work *w) {
    struct iggy_cluster *c = container_of(w, struct iggy_cluster, password.work);
    char text[IGGY_OWN_PASSWORD_BYTES] = "";
    const bool is_read = c->password.read(c->password.path, text);

    struct own_password *p = password_lock(c);
    const bool is_new = is_read && strcmp(text, p->text) != 0;
    if (is_new) {
        memcpy(p->text, text, sizeof text);
        p->generation++;
    }
    assert(p->is_reading);
    p->is_reading = false;
    cluster_unlock(c);

    explicit_bzero(text, sizeof text);
    if (is_new)
        log_line(LOG_INFO, "iggy", "read a new password", LTEXT("file", p->path));
}

void password_on_refusal(const struct iggy_connection *k, uint32_t code) {
    struct iggy_cluster *c = k->client->settings.cluster;
    if (!k->client->is_own_user || !k->attempt.logs_in)
        return;

    struct own_password *p = password_lock(c);
    const bool is_current = k->password_generation == p->generation;
    p->is_refused |= is_current && refusal_is_about_credentials(code);

    /* Any code counts from then on, because a server may block the old password (L-12). */
    if (is_current && p->is_refused && p->is_followed && !p->is_reading) {
        p->is_reading = true;
        work_submit(WORK_ADMIN, &p->work, password_on_work);
    }
    cluster_unlock(c);
}

void password_on_success(const struct iggy_connection *k) {
    struct iggy_cluster *c = k->client->settings.cluster;
    if (!k->client->is_own_user || !k->attempt.logs_in)
        return;

    struct own_password *p = password_lock(c);
    if (k->password_generation == p->generation)
        p->is_refused = false;
    cluster_unlock(c);
}

enum refusal_state client_refusal(const struct iggy_client *c, int64_t now_ms) {
    if (now_ms >= c->refused_ms)
        return REFUSAL_NONE;
    if (!c->is_own_user)
        return REFUSAL_FINAL;

    const struct own_password *p = password_lock(c->settings.cluster);
    enum refusal_state state = p->is_reading ? REFUSAL_PENDING : REFUSAL_FINAL;
    if (p->generation != c->refused_generation)
        state = REFUSAL_NONE;
    cluster_unlock(c->settings.cluster);
    return state;
}
