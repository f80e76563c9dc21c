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
