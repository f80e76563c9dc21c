#include "backend/iggy/core/polls.h"

#include "testing/test.h"

TEST(a_read_that_a_rolled_back_iggy_lacks_is_retriable) {
    const struct iggy_request request = {.op.status = ST_UNSUPPORTED};
    CHECK_EQ(bridge_status(&request, IGGY_CALL_READ), ST_UNAVAILABLE);
    CHECK_EQ(bridge_status(&request, IGGY_CALL_ADMIN), ST_REFUSED);
}
