/* The limits on users, ACLs, former names and tokens, and their used shares. */
#include "users/users_impl.h"

/* With this many, every name that a user can have counts as a former one. */
#define FORMER_NAMES_MAX 100000

struct limit users_limit = {.name = "users", .max = USERS_MAX};
struct limit acls_limit = {.name = "acls", .max = ACLS_MAX};
struct limit former_names_limit = {.name = "former_user_names", .max = FORMER_NAMES_MAX};
struct limit tokens_limit = {.name = "user_tokens", .max = USERS_TOKENS_MAX};

/* With `lock` held. Expired tokens do not count, because the user's next token removes them. */
static int64_t count_valid_tokens(const struct users *u, const struct user *user, int64_t now_us) {
    int64_t count = 0;
    size_t first;

    for (size_t i = user_tokens(u, user->row.id, &first); i-- > 0;) {
        const struct store_token *token = u->tokens_by_name.rows[first + i];
        count += token->expires_us > now_us;
    }
    return count;
}

void users_write_limits(struct users *u, FILE *to) {
    pthread_rwlock_rdlock(&u->lock);
    const size_t users_count = u->by_id.count;
    const size_t acls_count = u->bindings.by_name.count;
    const size_t former_names_count = u->former_names.count;
    pthread_rwlock_unlock(&u->lock);

    /* The lock is taken for one user at a time, because a waiting writer stops the event loops. */
    const int64_t now_us = u->now_us();
    int64_t most_tokens = 0;
    for (size_t i = 0; i < users_count; i++) {
        pthread_rwlock_rdlock(&u->lock);
        const int64_t count = i < u->by_id.count ? count_valid_tokens(u, u->by_id.rows[i], now_us) : 0;
        pthread_rwlock_unlock(&u->lock);
        most_tokens = count > most_tokens ? count : most_tokens;
    }

    limit_write(&users_limit, (int64_t)users_count, to);
    limit_write(&acls_limit, (int64_t)acls_count, to);
    limit_write(&former_names_limit, (int64_t)former_names_count, to);
    limit_write(&tokens_limit, most_tokens, to);
}
