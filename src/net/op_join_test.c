#include "net/op_join.h"

#include "testing/test.h"

TEST(a_join_without_branches_completes_when_its_starter_arrives) {
    struct op_join join;
    op_join_init(&join);
    CHECK(op_join_arrive(&join));
}

TEST(only_the_last_branch_completes_a_join) {
    struct op_join join;
    op_join_init(&join);
    op_join_add(&join);
    op_join_add(&join);

    CHECK(!op_join_arrive(&join));
    CHECK(!op_join_arrive(&join));
    CHECK(op_join_arrive(&join));
}

TEST(branches_that_end_at_once_do_not_complete_a_join_before_its_starter) {
    struct op_join join;
    op_join_init(&join);
    for (int i = 0; i < 3; i++) {
        op_join_add(&join);
        CHECK(!op_join_arrive(&join));
    }

    CHECK(op_join_arrive(&join));
}
