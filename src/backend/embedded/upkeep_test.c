/* The periodic work on all partitions. */
#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/rig_test.h"
#include "base/mem.h"
#include "testing/test.h"

TEST(a_lack_of_memory_does_not_apply_the_retention_of_the_server_to_a_topic_that_keeps_all) {
    struct store_setting keep_all[] = {{"retention.ms", "-1"}, {"cleanup.policy", "compact"}};
    struct rig rig;
    rig_open(&rig, test_dir(), false);
    make_topic(&rig, "orders", 1);
    append_records(&rig, "orders", 0, 3, 10, TIMESTAMP_MS);
    rig_stop(&rig);

    struct embedded *b = embedded_of(rig.backend);
    struct topic *t = store_topic_find(b->store, b->stream, STR("orders"));
    b->defaults.rules.retention_ms = 1;
    atomic_store(&b->stopping, false);
    for (size_t i = 0; i < COUNT_OF(keep_all); i++) {
        const struct store_topic_settings own = {&keep_all[i], 1, topic_settings_version(t)};
        CHECK_EQ(store_topic_set(b->store, t, &own), ST_OK);
        for (int64_t nth = 1; !mem_fail_pending(); nth++) {
            mem_fail_at(nth);
            b->upkeep.run(b);
            CHECK_EQ(partition_start(topic_partition(t, 0)), 0);
        }
        mem_fail_at(0);
    }

    const struct store_topic_settings none = {keep_all, 0, topic_settings_version(t)};
    CHECK_EQ(store_topic_set(b->store, t, &none), ST_OK);
    b->upkeep.run(b);
    CHECK_EQ(partition_start(topic_partition(t, 0)), 3);
    topic_unref(t);
    rig_release(&rig);
}
