#include "iggy/own_listener.h"

#include "base/base.h"
#include "testing/test.h"

TEST(our_listener_is_recognized_whatever_its_release) { /* D2-90 */
    static const char *const versions[] = {"0.8.0+iggy-gateway-kafka", "0.9.0+iggy-gateway-kafka",
                                           "0.10.0+iggy-gateway-kafka", "1.0.0+iggy-gateway-kafka"};
    for (size_t i = 0; i < COUNT_OF(versions); i++)
        CHECK(own_listener_has_version(versions[i]));
}

TEST(no_server_of_apaches_is_taken_for_our_listener) { /* D2-90 */
    static const char *const versions[] = {"0.7.1-edge.1", "0.8.0", "0.8.2-edge.1", "0.9.0", "0.10.0",
                                           "10.7.0",       "1.0.0", "1.0.0+build",  ""};
    for (size_t i = 0; i < COUNT_OF(versions); i++)
        CHECK(!own_listener_has_version(versions[i]));
}
