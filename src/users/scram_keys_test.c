/* The SCRAM keys of users on a real store. */
#include <sqlite3.h>

#include "iggy/errors.h"
#include "testing/test.h"
#include "users/root_test.h"
#include "users/users_impl.h"

#define ROOT     "iggy"
#define PASSWORD "correct horse"

/* A store and its users; opened again they are what the disk kept. */
struct fixture {
    const char *dir;
    struct store *store;
    struct users *users;
};

static void fixture_open(struct fixture *f, const char *dir) {
    struct store_settings settings = {.data_dir = dir, .segment_bytes = 1 << 20};
    struct store_error error;
    char generated[USERS_PASSWORD_BYTES];
    *f = (struct fixture){.dir = dir};
    CHECK_EQ(store_open(&settings, &f->store, &error), ST_OK);
    CHECK_EQ(users_open(f->store, ROOT, PASSWORD, &f->users, generated), ST_OK);
}

static void fixture_close(struct fixture *f) {
    users_close(f->users);
    store_close(f->store);
}

static void fixture_reopen(struct fixture *f) {
    fixture_close(f);
    fixture_open(f, f->dir);
}

static uint32_t login(struct fixture *f, const char *name, const char *password) {
    uint32_t id;
    return users_login(f->users, str_of(name), str_of(password), &id);
}

/* Whether a client with this password passes a login by SCRAM, by both mechanisms or by none. */
static bool fits_scram(struct fixture *f, const char *name, const char *password) {
    int fits = 0;
    for (int i = 0; i < SCRAM_MECHANISMS; i++) {
        struct scram_keys keys, own;
        uint32_t id;
        CHECK_EQ(users_scram_keys(f->users, str_of(name), i, &keys, &id), ST_OK);
        CHECK_EQ(keys.iterations, SCRAM_ITERATIONS);
        CHECK_EQ(keys.salt_bytes, SCRAM_SALT_BYTES);
        own = keys;
        CHECK_EQ(scram_keys_make(&scram_mechanisms[i], str_of(password), &own), ST_OK);
        fits += memcmp(&own, &keys, sizeof own) == 0;
    }
    CHECK(fits == 0 || fits == SCRAM_MECHANISMS);
    return fits > 0;
}

TEST_COSTLY(scram_keys_are_made_wherever_a_password_is_set) {
    struct fixture f;
    struct iggy_identifier id = iggy_by_name(STR("alice"));
    const struct iggy_create_user_req alice = {
        .username = STR("alice"), .password = STR(PASSWORD), .status = IGGY_USER_ACTIVE};
    uint32_t user_id;
    fixture_open(&f, test_dir());
    CHECK_EQ(users_create(f.users, &alice, &user_id), 0);
    CHECK(fits_scram(&f, ROOT, PASSWORD));
    CHECK(fits_scram(&f, "alice", PASSWORD));
    CHECK(!fits_scram(&f, "alice", "correct hors"));
    CHECK_EQ(users_change_password(f.users, &id, STR(PASSWORD), STR("battery staple")), 0);
    fixture_reopen(&f);
    CHECK(fits_scram(&f, "alice", "battery staple"));
    CHECK(!fits_scram(&f, "alice", PASSWORD));
    CHECK_EQ(users_update(f.users, &id, STR_NULL, IGGY_USER_INACTIVE), 0);
    CHECK(!fits_scram(&f, "alice", "battery staple"));
    CHECK_EQ(users_update(f.users, &id, STR_NULL, IGGY_USER_ACTIVE), 0);
    CHECK(fits_scram(&f, "alice", "battery staple"));
    fixture_close(&f);
}

/* Makes the catalog what version 3 of its tables was: the last one without SCRAM keys. */
static void make_older(const char *dir) {
    char path[256];
    sqlite3 *db;
    snprintf(path, sizeof path, "%s/catalog.db", dir);
    CHECK_EQ(sqlite3_open(path, &db), SQLITE_OK);
    CHECK_EQ(
        sqlite3_exec(db,
                     "ALTER TABLE users DROP COLUMN scram_keys; DELETE FROM meta WHERE key LIKE 'scram.%';"
                     "DROP TABLE acls; DROP TABLE group_members; DROP TABLE seal; PRAGMA user_version = 3",
                     NULL, NULL, NULL),
        SQLITE_OK);
    CHECK_EQ(sqlite3_close(db), SQLITE_OK);

    snprintf(path, sizeof path, "%s/catalog.witness", dir);
    CHECK_EQ(remove(path), 0);
    snprintf(path, sizeof path, "%s/catalog.copy", dir);
    CHECK_EQ(remove(path), 0);
}

TEST_COSTLY(a_user_of_an_older_version_gets_scram_keys_at_the_next_login) {
    struct fixture f;
    fixture_open(&f, test_dir_with_root(ROOT, PASSWORD));
    const char *dir = f.dir;
    fixture_close(&f);
    make_older(dir);
    fixture_open(&f, dir);
    CHECK(!fits_scram(&f, ROOT, PASSWORD));
    CHECK_EQ(login(&f, ROOT, "correct hors"), IGGY_ERR_INVALID_CREDENTIALS);
    CHECK(!fits_scram(&f, ROOT, PASSWORD));
    CHECK_EQ(login(&f, ROOT, PASSWORD), 0);
    CHECK(fits_scram(&f, ROOT, PASSWORD));
    fixture_reopen(&f);
    CHECK(fits_scram(&f, ROOT, PASSWORD));
    CHECK_EQ(login(&f, ROOT, PASSWORD), 0);
    fixture_close(&f);
}

TEST(the_scram_salt_of_a_user_who_does_not_exist_stays_the_same) {
    struct fixture f;
    struct scram_keys first, again, other;
    uint32_t id;
    fixture_open(&f, test_dir_with_root(ROOT, PASSWORD));
    CHECK_EQ(users_scram_keys(f.users, STR("nobody"), SCRAM_SHA_256, &first, &id), ST_OK);
    CHECK_EQ(id, UINT32_MAX);
    fixture_reopen(&f);
    CHECK_EQ(users_scram_keys(f.users, STR("nobody"), SCRAM_SHA_256, &again, &id), ST_OK);
    CHECK_MEM(first.salt, again.salt, sizeof first.salt);
    CHECK(memcmp(first.stored_key, again.stored_key, sizeof first.stored_key) != 0);
    CHECK_EQ(users_scram_keys(f.users, STR("nobody"), SCRAM_SHA_512, &other, &id), ST_OK);
    CHECK(memcmp(first.salt, other.salt, sizeof first.salt) != 0);
    CHECK_EQ(users_scram_keys(f.users, STR("somebody"), SCRAM_SHA_256, &other, &id), ST_OK);
    CHECK(memcmp(first.salt, other.salt, sizeof first.salt) != 0);
    fixture_close(&f);
}

/* ---- keys that an administrator sets ---- */

#define OTHER "battery staple"

static struct scram_keys keys_of(int mechanism, const char *password) {
    struct scram_keys keys = {.iterations = 4096, .salt_bytes = SCRAM_SALT_BYTES_MAX};
    memset(keys.salt, 's', sizeof keys.salt);
    CHECK_EQ(scram_keys_make(&scram_mechanisms[mechanism], str_of(password), &keys), ST_OK);
    return keys;
}

static uint32_t set_scram(struct fixture *f, const char *name, int mechanism, const char *password) {
    const struct scram_keys keys = keys_of(mechanism, password ? password : "");
    struct scram_update update = {0};
    update.set[mechanism] = password ? &keys : NULL;
    update.remove[mechanism] = !password;
    return users_set_scram(f->users, USERS_ROOT_ID, str_of(name), &update);
}

static bool fits_one(struct fixture *f, const char *name, int mechanism, const char *password) {
    struct scram_keys keys, own;
    uint32_t id;
    CHECK_EQ(users_scram_keys(f->users, str_of(name), mechanism, &keys, &id), ST_OK);
    CHECK(keys.iterations >= 4096 && keys.salt_bytes > 0);
    own = keys;
    CHECK_EQ(scram_keys_make(&scram_mechanisms[mechanism], str_of(password), &own), ST_OK);
    return memcmp(&own, &keys, sizeof own) == 0 && id != UINT32_MAX;
}

static void expect_iterations(struct fixture *f, const char *name, int32_t sha_256, int32_t sha_512) {
    int32_t iterations[SCRAM_MECHANISMS];
    CHECK_EQ(users_scram_iterations(f->users, str_of(name), iterations), ST_OK);
    CHECK_EQ(iterations[SCRAM_SHA_256], sha_256);
    CHECK_EQ(iterations[SCRAM_SHA_512], sha_512);
}

TEST_COSTLY(new_scram_keys_end_the_old_password) {
    struct fixture f;
    uint32_t id;
    fixture_open(&f, test_dir_with_root(ROOT, PASSWORD));
    CHECK_EQ(login(&f, ROOT, PASSWORD), 0);
    CHECK_EQ(set_scram(&f, ROOT, SCRAM_SHA_256, OTHER), 0);
    CHECK(!users_login_recent(f.users, STR(ROOT), STR(PASSWORD), &id));

    fixture_reopen(&f);
    CHECK_EQ(login(&f, ROOT, PASSWORD), IGGY_ERR_INVALID_CREDENTIALS);
    CHECK_EQ(login(&f, ROOT, OTHER), 0);
    CHECK(users_login_recent(f.users, STR(ROOT), STR(OTHER), &id));
    expect_iterations(&f, ROOT, 4096, 0);
    CHECK(fits_one(&f, ROOT, SCRAM_SHA_256, OTHER));
    fixture_close(&f);
}

static int64_t fake_us;

static int64_t fake_now_us(void) {
    return fake_us;
}

TEST(the_second_mechanism_joins_a_password_only_for_a_short_time) {
    struct fixture f;
    const struct iggy_identifier alice = iggy_by_name(STR("alice"));
    fixture_open(&f, test_dir_with_root(ROOT, PASSWORD));
    f.users->now_us = fake_now_us;
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_256, PASSWORD), 0);
    CHECK_EQ(users_set_permissions(f.users, &alice, NULL), 0);
    fake_us += USERS_PAIRING_US - 1;
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_512, PASSWORD), 0);
    expect_iterations(&f, "alice", 4096, 4096);

    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_256, OTHER), 0);
    expect_iterations(&f, "alice", 4096, 0);

    fake_us += USERS_PAIRING_US;
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_512, PASSWORD), 0);
    expect_iterations(&f, "alice", 0, 4096);
    fixture_close(&f);
}

TEST(a_password_is_checked_against_the_newest_keys) {
    struct fixture f;
    fixture_open(&f, test_dir_with_root(ROOT, PASSWORD));
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_512, PASSWORD), 0);
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_256, OTHER), 0);
    fixture_reopen(&f);
    CHECK_EQ(login(&f, "alice", PASSWORD), IGGY_ERR_INVALID_CREDENTIALS);
    CHECK_EQ(login(&f, "alice", OTHER), 0);
    fixture_close(&f);
}

TEST_COSTLY(a_password_ends_with_its_last_keys_but_root_keeps_one) {
    struct fixture f;
    fixture_open(&f, test_dir_with_root(ROOT, PASSWORD));
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_256, OTHER), 0);
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_512, OTHER), 0);
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_512, NULL), 0);
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_512, NULL), IGGY_ERR_RESOURCE_NOT_FOUND);
    CHECK_EQ(login(&f, "alice", OTHER), 0);
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_256, NULL), 0);
    CHECK_EQ(login(&f, "alice", OTHER), IGGY_ERR_INVALID_CREDENTIALS);

    CHECK_EQ(set_scram(&f, ROOT, SCRAM_SHA_256, NULL), 0);
    CHECK_EQ(set_scram(&f, ROOT, SCRAM_SHA_512, NULL), 0);
    CHECK_EQ(login(&f, ROOT, PASSWORD), 0);
    expect_iterations(&f, ROOT, 0, 0);
    CHECK_EQ(set_scram(&f, ROOT, SCRAM_SHA_256, OTHER), 0);
    CHECK_EQ(set_scram(&f, ROOT, SCRAM_SHA_256, NULL), IGGY_ERR_CANNOT_MODIFY_ROOT_USER);
    CHECK_EQ(login(&f, ROOT, OTHER), 0);
    fixture_close(&f);
}

TEST(a_check_that_began_before_a_new_password_changes_nothing) {
    struct fixture f;
    struct password_secrets checked;
    fixture_open(&f, test_dir_with_root(ROOT, PASSWORD));
    CHECK_EQ(set_scram(&f, ROOT, SCRAM_SHA_256, PASSWORD), 0);
    user_secrets(user_by_id(f.users, USERS_ROOT_ID), &checked);
    CHECK_EQ(set_scram(&f, ROOT, SCRAM_SHA_256, OTHER), 0);
    CHECK_EQ(password_replace(f.users, USERS_ROOT_ID, &checked, &checked), IGGY_ERR_INVALID_CREDENTIALS);
    fixture_close(&f);
}

static void put_keys(struct password_secrets *s, int mechanism, const char *password) {
    const struct scram_keys keys = keys_of(mechanism, password);
    scram_put(s->scram, mechanism, &keys);
}

TEST_COSTLY(a_user_of_catalog_4_without_a_hash_needs_the_password_of_all_keys) {
    struct password_secrets s = {.hash = "$argon2id$v=19$m=19456,t=2,p=1$MTIzNDU2Nzg5MGFiY2RlZg$"
                                         "bm8gcGFzc3dvcmQgZXZlciBjb21lcyB0byB0aGlzLi4"};
    put_keys(&s, SCRAM_SHA_256, PASSWORD);
    CHECK(!password_secrets_are_mixed(&s));
    CHECK_EQ(password_secrets_check(&s, STR(PASSWORD)), ST_OK);

    put_keys(&s, SCRAM_SHA_512, OTHER);
    CHECK_EQ(password_secrets_check(&s, STR(PASSWORD)), ST_LOGIN_REFUSED);
    CHECK_EQ(password_secrets_check(&s, STR(OTHER)), ST_LOGIN_REFUSED);
}

TEST_COSTLY(a_user_of_catalog_4_with_a_hash_and_newer_keys_keeps_both_passwords) {
    struct password_secrets s;
    CHECK_EQ(password_secrets_make(STR(PASSWORD), &s), ST_OK);
    CHECK(!password_secrets_are_mixed(&s));

    put_keys(&s, SCRAM_SHA_256, OTHER);
    CHECK(password_secrets_are_mixed(&s));
    CHECK_EQ(password_secrets_check(&s, STR(PASSWORD)), ST_OK);
    CHECK_EQ(password_secrets_check(&s, STR(OTHER)), ST_OK);
}

TEST(a_user_made_by_scram_keys_has_that_password_and_no_permissions) {
    struct fixture f;
    struct iggy_identifier alice = iggy_by_name(STR("alice"));
    int32_t none[SCRAM_MECHANISMS];
    fixture_open(&f, test_dir_with_root(ROOT, PASSWORD));
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_512, NULL), IGGY_ERR_RESOURCE_NOT_FOUND);
    CHECK_EQ(users_scram_iterations(f.users, STR("alice"), none), ST_NOT_FOUND);
    CHECK_EQ(set_scram(&f, "al", SCRAM_SHA_512, OTHER), IGGY_ERR_INVALID_USERNAME);
    CHECK_EQ(set_scram(&f, "alice", SCRAM_SHA_512, OTHER), 0);
    fixture_reopen(&f);
    expect_iterations(&f, "alice", 0, 4096);
    CHECK(fits_one(&f, "alice", SCRAM_SHA_512, OTHER));
    CHECK(!fits_one(&f, "alice", SCRAM_SHA_256, OTHER));
    CHECK_EQ(login(&f, "alice", OTHER), 0);
    CHECK(!users_may(f.users, 1, ACTION_POLL, 1, 1));
    CHECK_EQ(users_delete(f.users, &alice), 0);
    fixture_close(&f);
}

TEST(only_root_sets_the_scram_keys_of_root) {
    struct fixture f;
    const struct scram_keys keys = keys_of(SCRAM_SHA_256, OTHER);
    fixture_open(&f, test_dir_with_root(ROOT, PASSWORD));
    CHECK_EQ(users_set_scram(f.users, 1, STR(ROOT), &(struct scram_update){.set = {&keys}}),
             IGGY_ERR_CANNOT_MODIFY_ROOT_USER);
    CHECK_EQ(users_set_scram(f.users, 1, STR(ROOT), &(struct scram_update){.remove = {true}}),
             IGGY_ERR_CANNOT_MODIFY_ROOT_USER);
    CHECK(fits_scram(&f, ROOT, PASSWORD));
    fixture_close(&f);
}
