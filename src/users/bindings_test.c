/* Hosts, the index against a plain scan, and ACLs in the catalog. Decisions against Kafka's: tests/server/acls. */
#include "users/bindings.h"

#include "testing/test.h"
#include "users/users.h"

static bool host_matches(struct str host, struct acl_host client) {
    const struct acl_network network = acl_network_of(host);
    if (network.bits > ACL_HOST_BITS)
        return false;

    const struct acl_network around = acl_network_around(client, network.bits);
    return memcmp(&around, &network, sizeof network) == 0;
}

TEST(a_host_matches_as_an_address_in_any_spelling) {
    static const struct {
        const char *host, *peer;
        bool matches;
    } rows[] = {
        {"*", "[::1]:1", true},
        {"10.0.0.1", "10.0.0.1:9", true},
        {"10.0.0.1", "10.0.0.10:9", false},
        {"10.0.0.1", "[::ffff:10.0.0.1]:9", true},
        {"0:0:0:0:0:0:0:1", "[::1]:9", true},
        {"::1", "::1", true},
        {"::1", "127.0.0.1:9", false},
        {"10.0.0.5/30", "10.0.0.7:9", true},
        {"10.0.0.5/30", "10.0.0.8:9", false},
        {"0.0.0.0/0", "10.0.0.1", true},
        {"0.0.0.0/0", "[2001:db8::1]:9", false},
        {"2001:DB8::/32", "[2001:db8:1::1]:9", true},
        {"2001:db8::/32", "[2001:db9::1]:9", false},
        {"::ffff:10.0.0.0/104", "10.0.0.1:9", false},
        {"localhost", "127.0.0.1:9", false},
        {"10.0.0.1/", "10.0.0.1:9", false},
        {"10.0.0.1/33", "10.0.0.1:9", false},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        CHECK_EQ(host_matches(str_of(rows[i].host), acl_host_of(rows[i].peer)), rows[i].matches);
}

/* ---- the index ---- */

#define ROUNDS 300
#define ROWS   40

static const char *const names[] = {"*", "a", "aa", "aab", "ab", "aba", "abab", "abb", "b", "ba"};
static const char *const peers[] = {"10.0.0.1", "10.0.0.2", "10.0.1.1", "::1", "unknown"};
static uint32_t seed = 1;

static size_t below(size_t count) {
    seed = seed * 1664525 + 1013904223;
    return (seed >> 16) % count;
}

static struct acl random_acl(void) {
    static const char *const principals[] = {"User:al",    "User:bob", "User:bob",
                                             "User:bobby", "User:*",   "Group:bob"};
    static const char *const hosts[] = {"*",           "10.0.0.1", "10.0.0.2", "10.0.0.0/24",
                                        "10.0.1.0/24", "::1",      "name"};
    struct acl acl = {.resource = below(4) ? ACL_TOPIC : ACL_GROUP};
    acl.pattern = below(2) ? ACL_LITERAL : ACL_PREFIXED;
    acl.operation = below(2) ? ACL_READ : ACL_WRITE;
    acl.permission = below(2) ? ACL_ALLOW : ACL_DENY;
    acl.name = str_of(names[below(COUNT_OF(names))]);
    acl.principal = str_of(principals[below(COUNT_OF(principals))]);
    acl.host = str_of(hosts[below(COUNT_OF(hosts))]);
    return acl;
}

static bool applies_to(const struct acl *a, struct acl_host host) {
    if (!host_matches(STR("::"), host))
        return host_matches(a->host, host);
    return a->permission == ACL_DENY ? !str_equal(a->host, STR("name")) : str_equal(a->host, STR("*"));
}

static struct acl_match scan_for_bob(const struct acl acls[ROWS], struct acl_host host, struct str name) {
    const struct acl filter = {ACL_TOPIC, ACL_MATCH, ACL_ANY, ACL_ANY_PERMISSION, name, STR_NULL, STR_NULL};
    struct acl_match match = {0};

    for (const struct acl *a = acls; a < acls + ROWS; a++) {
        if (!acl_selects(&filter, a))
            continue;
        match.is_named |= a->pattern == ACL_PREFIXED || !str_equal(a->name, STR("*"));
        bool is_bob = str_equal(a->principal, STR("User:bob")) || str_equal(a->principal, STR("User:*"));
        if (is_bob && applies_to(a, host))
            *(a->permission == ACL_DENY ? &match.denied : &match.allowed) |= 1U << a->operation;
    }
    return match;
}

static void check_lookups(const struct bindings *set, const struct acl acls[ROWS], const char *peer) {
    const struct acl_client bob = {STR("bob"), acl_host_of(peer)};
    uint32_t somewhere = 0;

    /* Each name, and a longer one that only prefixes match; "z" instead of "*". */
    for (size_t i = 0; i < 2 * COUNT_OF(names); i++) {
        char text[] = "zzzzzzzz";
        const struct str base = str_of(names[i / 2]), name = {text, base.len + (int32_t)(i % 2)};
        if (i > 0)
            memcpy(text, base.ptr, (size_t)base.len);

        const struct acl_match found = bindings_match(set, &bob, ACL_TOPIC, name);
        const struct acl_match expected = scan_for_bob(acls, bob.host, name);
        CHECK_EQ(found.allowed, expected.allowed ? expected.allowed | OPERATION(DESCRIBE) : 0);
        CHECK_EQ(found.denied, expected.denied);
        CHECK_EQ(found.is_named, expected.is_named);
        somewhere |= expected.allowed & ~expected.denied;
    }
    CHECK_EQ(bindings_allow_some_topic(set, &bob, ACL_READ), (somewhere & OPERATION(READ)) != 0);
}

TEST(the_index_finds_what_a_scan_finds_after_any_changes) {
    struct bindings set = {0};
    struct acl acls[ROWS];
    for (int i = 0; i < ROWS; i++)
        acls[i] = random_acl();

    for (int round = 0; round < ROUNDS; round++) {
        for (size_t i = below(ROWS); i > 0; i--) {
            struct acl *replaced = &acls[below(ROWS)];
            bindings_mark(&set, replaced);
            *replaced = random_acl();
        }
        bindings_sweep(&set);

        struct bindings batch = {0};
        for (int i = 0; i < 2 * ROWS; i++)
            CHECK_EQ(bindings_collect(&batch, &acls[i % ROWS]), ST_OK);
        bindings_prepare(&set, &batch);
        CHECK_EQ(bindings_reserve(&set, &batch), ST_OK);
        bindings_merge(&set, &batch);
        bindings_release(&batch);

        CHECK(set.by_name.count <= ROWS);
        for (size_t i = 0; i < COUNT_OF(peers); i++)
            check_lookups(&set, acls, peers[i]);
    }
    bindings_release(&set);
}

/* ---- the catalog ---- */

static struct store *store;
static struct users *users;

static enum status count_acl(void *count, const struct acl *) {
    ++*(int *)count;
    return ST_OK;
}

static void add_and_remove(void) {
    const struct acl all = {ACL_ANY_RESOURCE, ACL_ANY_PATTERN, ACL_ANY, ACL_ANY_PERMISSION,
                            STR_NULL,         STR_NULL,        STR_NULL};
    const struct acl acls[] = {
        {ACL_GROUP, ACL_LITERAL, ACL_READ, ACL_DENY, STR("a\0b"), STR("User:*"), STR("*")},
        {ACL_GROUP, ACL_LITERAL, ACL_READ, ACL_DENY, STR("a\0c"), STR("User:*"), STR("*")}};
    int in_memory = 0, stored = 0;
    enum status st = users_add_acls(users, acls, COUNT_OF(acls));

    CHECK_EQ(users_each_acl(users, &all, count_acl, &in_memory), ST_OK);
    CHECK_EQ(store_each_acl(store, count_acl, &stored), ST_OK);
    CHECK_EQ(in_memory, st == ST_NO_MEMORY ? 0 : 2);
    CHECK_EQ(stored, in_memory);
    CHECK_EQ(users_remove_acls(users, acls, COUNT_OF(acls)), ST_OK);
}

TEST(without_memory_no_acl_of_a_batch_is_added) {
    const struct store_settings settings = {.data_dir = test_dir(), .segment_bytes = 1 << 20};
    struct store_error error;
    char generated[USERS_PASSWORD_BYTES];
    CHECK_EQ(store_open(&settings, &store, &error), ST_OK);
    CHECK_EQ(users_open(store, "iggy", "correct horse", &users, generated), ST_OK);

    add_and_remove(); /* the index keeps its room, which test_oom would count as a leak */
    test_oom(add_and_remove);

    users_close(users);
    store_close(store);
}
