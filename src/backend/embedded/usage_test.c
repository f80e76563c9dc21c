#include <pthread.h>

#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/rig_test.h"
#include "testing/test.h"

#define PARTITIONS 100
#define SHRINKS    test_count(20, 100)
#define CHECKS     32 /* between two reads of the metrics */

static void begin_check(struct backend *b, void *call) {
    backend_check(b, call);
}

static void begin_usage(struct backend *b, void *call) {
    backend_usage(b, call);
}

struct shrinking {
    struct store *store;
    _Atomic bool ended;
};

static void *shrink_and_grow(void *arg) {
    struct shrinking *s = arg;
    struct topic *t = store_topic_find(s->store, STR("kafka"), STR("orders"));
    for (uint32_t i = 0; i < SHRINKS; i++) {
        CHECK_EQ(store_topic_shrink(s->store, t, 1), ST_OK);
        CHECK_EQ(store_topic_grow(s->store, t, PARTITIONS), ST_OK);
    }
    CHECK_EQ(store_topic_delete(s->store, t), ST_OK);
    topic_unref(t);
    atomic_store(&s->ended, true);
    return NULL;
}

TEST_COSTLY(health_checks_and_metrics_survive_a_topic_that_shrinks_and_is_deleted) {
    struct rig rig;
    pthread_t thread;
    rig_open(&rig, test_dir(), false);
    make_topic(&rig, "orders", PARTITIONS);
    struct shrinking s = {.store = embedded_store(rig.backend)};
    CHECK_EQ(pthread_create(&thread, NULL, shrink_and_grow, &s), 0);
    while (!atomic_load(&s.ended)) {
        struct turn turns[CHECKS];
        struct backend_check checks[CHECKS];
        struct arena arena;
        arena_init(&arena, NULL, 0, 1 << 20);
        struct backend_usage usage = {.arena = &arena, .all = true};
        for (int i = 0; i < CHECKS; i++)
            turn_start(&turns[i], &rig, 0, &checks[i].op, &checks[i], begin_check);
        for (int i = 0; i < CHECKS; i++) {
            turn_wait(&turns[i]);
            CHECK(!checks[i].summary);
        }
        RUN(&rig, usage, &usage);
        CHECK_EQ(usage.status, ST_OK);
        arena_release(&arena);
    }
    pthread_join(thread, NULL);
    rig_close(&rig);
}
