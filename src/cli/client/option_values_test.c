#include "cli/client/option_values.h"

#include "testing/test.h"

TEST(a_number_is_decimal_whole_and_within_its_bounds) {
    int64_t number = 0;
    CHECK(option_parse_number("+010", 10, 10, &number) && number == 10);
    CHECK(option_parse_number("-4", INT64_MIN, 0, &number) && number == -4);
    CHECK(!option_parse_number("11", 0, 10, &number));

    static const char *const wrong[] = {"", "-1", "5s", "0x1", "1.0", "9223372036854775808"};
    for (size_t i = 0; i < COUNT_OF(wrong); i++)
        CHECK(!option_parse_number(wrong[i], 0, INT64_MAX, &number));
}

TEST(addresses_lose_their_prefixes_and_need_ports) {
    struct arena a;
    arena_init(&a, NULL, 0, SIZE_MAX);
    CHECK_TEXT(option_parse_addresses(&a, "SASL_SSL://a:1, :2,[::1]:3"), "a:1,localhost:2,[::1]:3");
    CHECK_TEXT(option_parse_addresses(&a, ",a:1,,b:2, "), "a:1,b:2");
    CHECK(!option_parse_addresses(&a, " , "));

    static const char *const wrong[] = {"", "a", "a:0", "a:65536", "a:1,b", "a:1/", "SSL://alice@a:1"};
    for (size_t i = 0; i < COUNT_OF(wrong); i++)
        CHECK(!option_parse_addresses(&a, wrong[i]));
    arena_release(&a);
}
