/* The limits of a token's times, and every cut. tests/server/oauth has tokens with real signatures. */
#include "oauth/key_set.h"
#include "oauth/key_source.h"
#include "oauth/libraries.h"
#include "testing/test.h"

#define NOW_MS     ((int64_t)1000000)
#define TEXT_BYTES 400

static const struct token_rules rules = {"i", "other, a", "sub", 30000};

/* times: members of the claims. The text is valid until the next call. */
static struct str token_with(const char *times) {
    static char text[TEXT_BYTES];
    char claims[TEXT_BYTES / 2], encoded[TEXT_BYTES] = "";
    const int len = snprintf(claims, sizeof claims, "{\"iss\":\"i\",\"aud\":\"a\",\"sub\":\"n\",%s}", times);
    CHECK(jose_library()->encode(claims, (size_t)len, encoded, sizeof encoded - 1) < sizeof encoded);

    CHECK(snprintf(text, sizeof text, "eyJhbGciOiJSUzI1NiJ9.%s.AAAA", encoded) < TEXT_BYTES);
    return str_of(text);
}

TEST(the_clock_skew_extends_a_token_at_both_ends_but_not_a_usual_session) {
    static const struct {
        const char *times;
        enum token_fault fault;
        int64_t session_ms;
    } cases[] = {
        {"\"exp\":1100", TOKEN_VALID, 100000},
        {"\"exp\":1000.5", TOKEN_VALID, 2000},
        {"\"exp\":971", TOKEN_VALID, 1000},
        {"\"exp\":970", TOKEN_EXPIRED, 0},
        {"\"exp\":-1e308", TOKEN_EXPIRED, 0},
        {"\"exp\":1e308", TOKEN_VALID, INT32_MAX},
        {"\"exp\":1100,\"nbf\":1030", TOKEN_VALID, 100000},
        {"\"exp\":1100,\"nbf\":1031", TOKEN_NOT_YET_VALID, 0},
        {"\"exp\":1100,\"nbf\":\"0\"", TOKEN_MALFORMED, 0},
        {"\"exp\":null", TOKEN_NO_EXPIRY, 0},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct token token;
        CHECK_EQ(token_read(token_with(cases[i].times), &rules, NOW_MS, &token), cases[i].fault);
        CHECK_EQ(token.session_ms, cases[i].session_ms);
    }
}

TEST(every_cut_before_the_signature_is_refused) {
    const struct str whole = token_with("\"exp\":1100");
    struct token token;
    for (int32_t len = 0; len <= whole.len - STR("AAAA").len; len++)
        CHECK(token_read((struct str){whole.ptr, len}, &rules, NOW_MS, &token) != TOKEN_VALID);
}

TEST(plain_http_is_safe_only_for_a_loopback_address) {
    static const char *const urls[] = {"https://a", "HTTP://localhost:1/k", "http://127.0.0.2/",
                                       "http://[::1]:1"};
    static const char *const plain[] = {"http://a/", "http://localhost.a/", "http://a#@localhost/"};
    static const char *const unsafe[] = {"http://localhost:1@a/", "https://", "file://host/k",
                                         "ldap://127.0.0.1/"};

    for (size_t i = 0; i < COUNT_OF(urls); i++)
        CHECK_EQ(key_source_kind(urls[i]), KEY_SOURCE_URL);
    for (size_t i = 0; i < COUNT_OF(plain); i++)
        CHECK_EQ(key_source_kind(plain[i]), KEY_SOURCE_PLAIN);
    for (size_t i = 0; i < COUNT_OF(unsafe); i++)
        CHECK_EQ(key_source_kind(unsafe[i]), KEY_SOURCE_UNSAFE);
    CHECK_EQ(key_source_kind("file:/k"), KEY_SOURCE_FILE);
}

TEST_OOM(a_set_leaves_out_secret_and_broken_keys) {
    struct key_set *set = NULL;
    char problem[KEY_SET_PROBLEM_BYTES];
    const enum status st = key_set_new(STR("{\"keys\":[{\"kty\":\"oct\",\"k\":\"AAAA\"},{\"kty\":\"RSA\"},"
                                           "{\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"AQ\",\"y\":\"AQ\"}]}"),
                                       &set, problem);
    CHECK(st == ST_NO_MEMORY || key_set_count(set) == 0);
    key_set_free(set);
}
