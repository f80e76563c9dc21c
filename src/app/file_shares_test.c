#include "app/file_shares.h"

#include "testing/test.h"

TEST(partitions_get_a_quarter_of_a_small_and_of_a_large_limit_on_open_files) {
    const int32_t limits[] = {1024, 20000, 65536, 524288, INT32_MAX};
    for (size_t i = 0; i < COUNT_OF(limits); i++) {
        const struct file_shares shares = file_shares_of(limits[i], 8, 1, 10000);
        CHECK_EQ(shares.partitions, limits[i] / 4);
        CHECK(shares.partitions + shares.kafka_connections + shares.iggy_connections < limits[i]);
    }
}

TEST(beyond_10000_open_files_of_partitions_the_connections_come_first) {
    struct file_shares shares = file_shares_of(65536, 8, 1, 40000);
    CHECK_EQ(shares.partitions, 10000);
    CHECK_EQ(shares.kafka_connections, 40000);

    shares = file_shares_of(65536, 8, 4, 10000);
    CHECK(shares.partitions > 10000 && shares.partitions < 65536 / 4);
    CHECK_EQ(shares.kafka_connections, 10000);
    CHECK_EQ(shares.iggy_connections, 10000);
}

TEST(a_small_limit_on_open_files_gives_a_listener_64_connections_or_its_maximum) {
    CHECK_EQ(file_shares_of(300, 8, 1, 10000).kafka_connections, 64);
    CHECK_EQ(file_shares_of(300, 8, 1, 10).kafka_connections, 10);
    CHECK_EQ(file_shares_of(300, 8, 1, 10).iggy_connections, 10);
}

/* The advice in docs/reference/SETTINGS.md. */
TEST(the_advised_limit_on_open_files_is_enough_for_12000_partitions) {
    CHECK_EQ(file_shares_of(4 * 12000, 8, 1, 10000).partitions, 10000);
    CHECK_EQ(file_shares_of(12000 + 4 * 10000 + 256, 8, 3, 10000).partitions, 12000);
}
