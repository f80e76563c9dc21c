/* Changes of one user from several threads. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "iggy/errors.h"
#include "testing/test.h"
#include "users/users.h"

static bool add_stream(void *arg, struct arena *a, struct iggy_permissions *p) {
    struct iggy_stream_permissions *streams =
        arena_take_array(a, struct iggy_stream_permissions, (size_t)p->streams_count + 1);
    if (p->streams_count > 0)
        memcpy(streams, p->streams, p->streams_count * sizeof *streams);
    streams[p->streams_count++] =
        (struct iggy_stream_permissions){.stream_id = *(uint32_t *)arg, .poll_messages = true};
    p->streams = streams;
    return true;
}

static bool change_nothing(void *, struct arena *, struct iggy_permissions *p) {
    p->manage_users = true;
    return false;
}

static void *adds_streams(void *users) {
    struct iggy_identifier id = iggy_by_name(STR("busy"));
    static _Atomic uint32_t last;
    for (int i = 0; i < 20; i++) {
        uint32_t stream_id = atomic_fetch_add(&last, 1) + 1;
        if (users_change_permissions(users, &id, add_stream, &stream_id) != 0)
            abort();
    }
    return NULL;
}

TEST_COSTLY(changes_of_permissions_at_the_same_time_are_all_kept) {
    struct store_settings settings = {.data_dir = test_dir(), .segment_bytes = 1 << 20};
    struct store_error error;
    char generated[USERS_PASSWORD_BYTES];
    struct store *store;
    struct users *users;
    const struct iggy_create_user_req new_user = {
        .username = STR("busy"), .password = STR("correct horse"), .status = IGGY_USER_ACTIVE};
    uint32_t id;
    pthread_t threads[2];
    CHECK_EQ(store_open(&settings, &store, &error), ST_OK);
    CHECK_EQ(users_open(store, "iggy", "correct horse", &users, generated), ST_OK);
    CHECK_EQ(users_create(users, &new_user, &id), 0);
    struct iggy_identifier busy = iggy_by_name(STR("busy")), nobody = iggy_by_name(STR("nobody")),
                           root = iggy_by_id(USERS_ROOT_ID);
    for (size_t i = 0; i < COUNT_OF(threads); i++)
        CHECK_EQ(pthread_create(&threads[i], NULL, adds_streams, users), 0);
    for (size_t i = 0; i < COUNT_OF(threads); i++)
        CHECK_EQ(pthread_join(threads[i], NULL), 0);
    for (uint32_t stream_id = 1; stream_id <= 40; stream_id++)
        CHECK(users_may(users, id, ACTION_POLL, stream_id, 1));
    CHECK_EQ(users_change_permissions(users, &busy, change_nothing, NULL), 0);
    CHECK(!users_may(users, id, ACTION_MANAGE_USERS, 0, 0));
    CHECK_EQ(users_change_permissions(users, &nobody, change_nothing, NULL), IGGY_ERR_RESOURCE_NOT_FOUND);
    CHECK_EQ(users_change_permissions(users, &root, change_nothing, NULL),
             IGGY_ERR_CANNOT_CHANGE_PERMISSIONS);
    users_close(users);
    store_close(store);
}
