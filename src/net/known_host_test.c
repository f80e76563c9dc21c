/* G-60 */
#include "net/known_host.h"

#include "testing/test.h"

#define NAME "iggy:8090"

static struct known_host host;
static struct host_addresses got;

/* Each letter stands for an address. */
static bool store(const char *letters) {
    struct host_addresses found = {.error = letters[0] ? 0 : -1};
    for (; *letters; letters++)
        found.all[found.count++].v4.sin_port = (in_port_t)*letters;
    return known_host_store(&host, NAME, &found);
}

static enum host_step next(int64_t now_ms) {
    return known_host_next(&host, NAME, false, now_ms, &got);
}

static void expect(int64_t now_ms, const char *letters) {
    CHECK_EQ(next(now_ms), HOST_CONNECT);
    CHECK_EQ(got.count, (int32_t)strlen(letters));
    for (int32_t i = 0; i < got.count; i++)
        CHECK_EQ(got.all[i].v4.sin_port, letters[i]);
}

static void begin(void) {
    host = (struct known_host){0};
    CHECK_EQ(next(0), HOST_LOOK_UP);
}

static void fail_connection(bool has_answered) {
    known_host_invalidate(&host, has_answered);
    CHECK_EQ(next(0), HOST_LOOK_UP);
}

TEST(a_host_has_one_lookup_whose_late_result_counts) {
    begin();
    known_host_invalidate(&host, false);
    CHECK_EQ(next(60000), HOST_WAIT);
    store("a");
    expect(INT32_MAX, "a");
}

TEST(a_host_without_an_address_fails_its_waiters_and_is_looked_up_again) {
    begin();
    CHECK(!store(""));
    CHECK_EQ(known_host_next(&host, NAME, true, 0, &got), HOST_CONNECT);
    CHECK(got.count == 0 && got.error == -1);
    CHECK_EQ(next(0), HOST_LOOK_UP);
}

TEST(a_host_keeps_its_addresses_while_lookups_hang_or_fail) {
    begin();
    store("a");
    fail_connection(true);
    CHECK_EQ(next(HOST_LOOKUP_WAIT_MS - 1), HOST_WAIT);
    expect(HOST_LOOKUP_WAIT_MS, "a");
    CHECK(store(""));
    expect(0, "a");
}

TEST(a_host_prefers_an_address_until_it_fails_or_leaves_the_name) {
    begin();
    store("abc");
    expect(0, "abc");
    known_host_prefer(&host, &got.all[2]);
    expect(0, "cab");

    fail_connection(true);
    store("bac");
    expect(0, "cba");

    fail_connection(false);
    store("abc");
    expect(0, "abc");

    known_host_prefer(&host, &got.all[1]);
    fail_connection(true);
    store("de");
    expect(0, "de");
}

TEST(a_host_with_a_new_name_ignores_the_lookup_of_the_old_one) {
    begin();
    CHECK_EQ(known_host_next(&host, "other:8090", false, 0, &got), HOST_LOOK_UP);
    store("a");
    CHECK_EQ(known_host_next(&host, "other:8090", true, 60000, &got), HOST_WAIT);
}

TEST(a_host_has_a_limited_number_of_addresses) {
    union host_address one = {0};
    struct addrinfo endless = {.ai_addr = &one.any, .ai_addrlen = sizeof one.v4, .ai_next = &endless};
    CHECK_EQ(host_addresses_of(&endless, 0).count, HOST_ADDRESSES_MAX);
}
