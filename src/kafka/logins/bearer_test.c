#include "kafka/logins/bearer.h"

#include "testing/test.h"

#define ONE "\x01"

/* The example of RFC 7628, with a shorter token. */
#define EXAMPLE \
    STR("n,a=user@example.com," ONE "host=server.example.com" ONE "port=143" ONE "auth=Bearer vF9d" ONE ONE)

TEST(a_first_message_gives_its_token_and_every_cut_is_refused) {
    struct bearer_message m = {0};
    CHECK(bearer_split(EXAMPLE, &m) && str_equal(m.token, STR("vF9d")));
    CHECK(bearer_acts_as(&m, STR("user@example.com")) && !bearer_acts_as(&m, STR("user")));

    for (int32_t len = 0; len < EXAMPLE.len; len++)
        CHECK(!bearer_split((struct str){EXAMPLE.ptr, len}, &m));
}

TEST(a_message_needs_a_header_and_exactly_one_bearer_token) {
    static const char *const malformed[] = {
        "n,," ONE ONE,
        "n," ONE "auth=Bearer t" ONE ONE,
        "p=tls-unique,," ONE "auth=Bearer t" ONE ONE,
        "n,b=x," ONE "auth=Bearer t" ONE ONE,
        "n,," ONE "auth=Basic t" ONE ONE,
        "n,," ONE "auth=Bearer " ONE ONE,
        "n,," ONE "auth=Bearer t" ONE "auth=Bearer u" ONE ONE,
        "n,," ONE "auth=Bearer t" ONE ONE ONE,
    };
    struct bearer_message m = {0};

    for (size_t i = 0; i < COUNT_OF(malformed); i++)
        CHECK(!bearer_split(str_of(malformed[i]), &m));
    CHECK(bearer_split(STR("y,," ONE "auth=bearer  t" ONE ONE), &m) && bearer_acts_as(&m, STR("any")));
}
