#include "cli/admin/values.h"

#include <stdio.h>

#include "testing/test.h"

TEST(a_time_must_exist_and_not_be_before_1970) {
    int64_t ms = -1;
    CHECK(admin_parse_datetime("1970-01-01T00:00:00.000", &ms) && ms == 0);
    CHECK(admin_parse_datetime("1970-01-01T14:00:59.001+14:00", &ms) && ms == 59001);
    CHECK(admin_parse_datetime("1969-12-31T11:00:00.000-13:00", &ms) && ms == 0);

    static const char *const wrong[] = {
        "26-12-31T12:00:00.000",         "1969-12-31T23:59:59.999", "1970-01-01T00:00:00.000+02:00",
        "2026-02-30T00:00:00.000",       "2026-01-01T00:00:60.000", "2026-01-01T00:00:00.000+15:00",
        "2026-01-01T00:00:00.000-14:00",
    };
    for (size_t i = 0; i < COUNT_OF(wrong); i++)
        if (admin_parse_datetime(wrong[i], &ms))
            fail_msg("%s", wrong[i]);
}

TEST(a_line_of_a_plan_has_no_negative_number_and_no_broken_quotes) {
    struct planned_offset planned;
    char line[40] = "\"a,\"\"b\",\"orders\" ,1,0\r\n";
    CHECK(admin_parse_plan_line(line, &planned) && planned.partition == 1 && planned.offset == 0);
    CHECK_TEXT(planned.group, "a,\"b");
    CHECK_TEXT(planned.topic, "orders");

    static const char *const wrong[] = {"t,0,-1",  "g,t,0,-2",   "t,-1,0",      "0,1",
                                        "\"t,0,1", "\"t\"x,0,1", "\"g\"x,t,0,1"};
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        snprintf(line, sizeof line, "%s", wrong[i]);
        if (admin_parse_plan_line(line, &planned))
            fail_msg("%s", wrong[i]);
    }
}

TEST(brackets_keep_commas_and_equals_signs_in_the_value_of_a_setting) {
    struct arena a;
    struct setting_list list;
    arena_init(&a, NULL, 0, SIZE_MAX);
    CHECK(admin_parse_settings(&a, "a=0, b = [x=1,y] ,c=,a=1,,", &list) && list.count == 3);
    CHECK_TEXT(setting_value(list, STR("a")).ptr, "1");
    CHECK_TEXT(setting_value(list, STR("b")).ptr, "x=1,y");
    CHECK_TEXT(setting_value(list, STR("c")).ptr, "");

    static const char *const wrong[] = {"", ",", "a", "a=x,y", "a=1=2", "a=[x,y", "a=1,,b=2"};
    for (size_t i = 0; i < COUNT_OF(wrong); i++)
        if (admin_parse_settings(&a, wrong[i], &list))
            fail_msg("%s", wrong[i]);
    arena_release(&a);
}
