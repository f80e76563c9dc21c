#include "backend/iggy/settings/group_settings.h"

#include "testing/test.h"

TEST(a_stored_number_that_is_malformed_counts_as_not_set) {
    const struct {
        struct str value;
        int32_t session_ms, heartbeat_ms;
    } cases[] = {
        {STR("50000,6000"), 50000, 6000},
        {STR("0,6000"), 0, 6000},
        {STR("50000,6000,later"), 50000, 6000},
        {STR("50000,"), 50000, 0},
        {STR("50000"), 50000, 0},
        {STR("-1,6x"), 0, 0},
        {STR("2147483647,2147483648"), INT32_MAX, 0},
        {STR("99999999999999999999999,7"), 0, 7},
        {STR(""), 0, 0},
        {STR_NULL, 0, 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct backend_group_settings found = group_settings_parse(cases[i].value);
        CHECK_EQ(found.session_ms, cases[i].session_ms);
        CHECK_EQ(found.heartbeat_ms, cases[i].heartbeat_ms);
    }
}
