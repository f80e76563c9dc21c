#include "base/limit.h"

#include <stdlib.h>

#include "testing/test.h"

TEST(a_test_can_only_lower_the_limit_that_it_names) {
    CHECK_EQ(setenv("KGW_TEST_LIMITS", "users_too=1,,users=5,high=11,zero=0,text=x,bare", 1), 0);
    CHECK_EQ(limit_of("users", 10), 5);

    static const char *const unchanged[] = {"user", "too", "high", "zero", "text", "bare"};
    for (size_t i = 0; i < COUNT_OF(unchanged); i++)
        CHECK_EQ(limit_of(unchanged[i], 10), 10);

    CHECK_EQ(unsetenv("KGW_TEST_LIMITS"), 0);
    CHECK_EQ(limit_of("users", 10), 10);
}
