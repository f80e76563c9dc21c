#include "iggy_server/option_units.h"

#include "iggy/iggy.h"
#include "testing/test.h"

#define DAY_US (UINT64_C(86400) * 1000000)

struct written_quantity {
    const char *text;
    uint64_t value;
};

static void check_all(bool (*read)(struct str, uint64_t *), const struct written_quantity *rows,
                      size_t count) {
    for (size_t i = 0; i < count; i++) {
        uint64_t value = 12345;
        CHECK(read(str_of(rows[i].text), &value));
        CHECK_EQ(value, rows[i].value);
    }
}

TEST(durations_have_the_units_of_iggy) {
    static const struct written_quantity rows[] = {
        {"7 days", 7 * DAY_US},
        {"2days 30m", 2 * DAY_US + 1800000000},
        {"1h30min", 5400000000},
        {" 1 WEEK ", 7 * DAY_US},
        {"1month", 2630016000000},
        {"1M", 2630016000000},
        {"1m", 60000000},
        {"1y", 31557600000000},
        {"1.5d", DAY_US * 3 / 2},
        {"1500ns", 1},
        {"999ns", 0},
        {"none", IGGY_NEVER},
        {"Unlimited", IGGY_NEVER},
        {"default", 0},
    };
    check_all(option_expiry_us, rows, COUNT_OF(rows));
}

TEST(sizes_have_the_units_of_iggy) {
    static const struct written_quantity rows[] = {
        {"1.5 GB", 1500000000},
        {"3000000000", 3000000000},
        {"20 GiB", UINT64_C(20) << 30},
        {"2G", 2000000000},
        {"1 gb", 1000000000},
        {"8 Gbit", 1000000000},
        {"1.1 B", 2},
        {"0.5 EiB", UINT64_C(1) << 59},
        {"unlimited", IGGY_NEVER},
        {"none", 0},
        {"server_default", 0},
    };
    check_all(option_limit_bytes, rows, COUNT_OF(rows));
}

TEST(texts_without_a_number_or_beyond_64_bits_are_refused) {
    static const char *const texts[] = {
        "",
        " ",
        "days",
        "1.",
        ".5h",
        "1..5 GB",
        "-1s",
        "1 dog",
        "1 h x",
        "16 EiB",
        "600000 years",
        "18446744073709551616 b",
        "18446744073709551615 b 1 b",
    };
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        uint64_t value = 0;
        CHECK(!option_expiry_us(str_of(texts[i]), &value));
        CHECK(!option_bytes(str_of(texts[i]), &value));
    }
}
