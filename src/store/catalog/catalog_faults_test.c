/* The catalog with damaged files, failed writes and syncs, and a long path. */
#include "testing/test.h"

#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "store/catalog/catalog_witness.h"
#include "store/core/file.h"
#include "store/inspect/store_inspect.h"
#include "store/log_fixture_test.h"
#include "store/store_acls.h"
#include "store/store_members.h"
#include "store/store_users.h"

#define MIB         (1 << 20)
#define DB          "catalog.db"
#define WAL         "catalog.db-wal"
#define FRAME_BYTES (24 + 4096)

/* ---- helpers ---- */

static const struct acl denial = {2, 3, 3, 2, {"orders", 6}, {"User:mallory", 12}, {"*", 1}};

static struct file_image read_file(const char *dir, const char *name) {
    char path[256];
    struct file_image image = {0};
    path_in(dir, name, path);
    const enum status st = file_read_image(AT_FDCWD, path, INT32_MAX, &image);
    CHECK(st == ST_OK || st == ST_NOT_FOUND);
    return image;
}

/* A zeroed image removes the file. */
static void write_file(const char *dir, const char *name, struct file_image image) {
    char path[256];
    int fd = -1;
    path_in(dir, name, path);
    unlink(path);
    if (!image.bytes)
        return;

    CHECK_EQ(file_open(AT_FDCWD, path, O_WRONLY | O_CREAT, &fd), ST_OK);
    CHECK_EQ(file_write_flat(fd, image.bytes, image.len, 0), ST_OK);
    file_close(&fd);
}

/* The files of a catalog at one moment. Those of an open store are what a kill leaves. */
enum { AT_DB, AT_WAL, AT_WITNESS, FILES_COUNT };
static const char *const names[FILES_COUNT] = {DB, WAL, CATALOG_WITNESS_FILE};
struct moment {
    struct file_image files[FILES_COUNT];
};

static struct moment moment_take(const char *dir) {
    struct moment m;
    for (int i = 0; i < FILES_COUNT; i++)
        m.files[i] = read_file(dir, names[i]);
    return m;
}

static void moment_put(const struct moment *m, const char *dir) {
    for (int i = 0; i < FILES_COUNT; i++)
        write_file(dir, names[i], m->files[i]);
}

static void moment_release(struct moment *m) {
    for (int i = 0; i < FILES_COUNT; i++)
        mem_free(m->files[i].bytes);
}

static enum status count_denial(void *count, const struct acl *acl) {
    *(int *)count += str_equal(acl->principal, denial.principal) && str_equal(acl->name, denial.name) &&
                     acl->permission == denial.permission;
    return ST_OK;
}

static bool has_denial(struct store *s) {
    int count = 0;
    CHECK_EQ(store_each_acl(s, count_denial, &count), ST_OK);
    return count == 1;
}

static bool has_topic(struct store *s, const char *name) {
    struct topic *t = store_topic_find(s, STR("kafka"), str_of(name));
    topic_unref(t);
    return t != NULL;
}

/* A topic, then the denial as the last change. */
static struct moment history(const char *dir, bool is_killed) {
    struct store *s = store_in(dir);
    topic_unref(fixture_topic(s, "t", 1));
    CHECK_EQ(store_acls_add(s, &denial, 1), ST_OK);
    if (!is_killed)
        store_close(s);

    const struct moment m = moment_take(dir);
    if (is_killed)
        store_close(s);
    return m;
}

static enum status verify(const char *dir) {
    return store_verify(&(struct store_inspection){.data_dir = dir, .files_max = 1});
}

/* NULL: the start has the whole history. Otherwise the static text of a refusal that has changed no file. */
static const char *start_on(const struct moment *m, const char *dir) {
    static struct store_error error;
    struct store *s = NULL;
    const struct store_settings settings = fixture_settings(dir, MIB);
    moment_put(m, dir);
    const enum status verified = verify(dir), st = store_open(&settings, &s, &error);
    CHECK_EQ(st, verified);
    if (!st) {
        CHECK(has_topic(s, "t") && has_denial(s));
        store_close(s);
        return NULL;
    }

    struct moment after = moment_take(dir);
    CHECK_EQ(st, ST_CORRUPT);
    for (int i = 0; i < FILES_COUNT; i++) {
        CHECK_EQ(after.files[i].len, m->files[i].len);
        CHECK(after.files[i].len == 0 ||
              memcmp(after.files[i].bytes, m->files[i].bytes, after.files[i].len) == 0);
    }
    moment_release(&after);
    return error.text;
}

static void check_refused(const struct moment *m, const char *dir, const char *reason) {
    const char *text = start_on(m, dir);
    CHECK(text && strstr(text, reason));
}

static const char *start_with_wrong_bit(struct moment *m, const char *dir, int file, size_t bit) {
    m->files[file].bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
    const char *text = start_on(m, dir);
    m->files[file].bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
    return text;
}

static size_t position_of(struct file_image image, const char *text) {
    const uint8_t *at = memmem(image.bytes, image.len, text, strlen(text));
    CHECK(at != NULL);
    return (size_t)(at - image.bytes);
}

/* ---- damage ---- */

TEST_COSTLY(no_wrong_bit_in_the_catalog_undoes_a_change) {
    uint64_t random = test_number("CATALOG_SEED", 1);
    for (int round = 0; round < 2; round++) {
        const char *dir = log_dir();
        const int file = round == 0 ? AT_DB : AT_WAL;
        struct moment m = history(dir, file == AT_WAL);
        int refusals = 0;

        /* Most bytes of a page are unused zeros. */
        for (uint64_t left = test_number("CATALOG_FLIPS", test_count(10, 40)); left > 0;) {
            random = random * 6364136223846793005U + 1442695040888963407U;
            const size_t bit = (random >> 24) % (m.files[file].len * 8);
            if (m.files[file].bytes[bit / 8] != 0 || random >> 58 == 0) {
                refusals += start_with_wrong_bit(&m, dir, file, bit) != NULL;
                left--;
            }
        }
        CHECK(refusals > 0);
        moment_release(&m);
    }
}

TEST(a_wrong_bit_in_a_denial_refuses_the_start) {
    const char *dir = log_dir();
    struct moment m = history(dir, false);
    const char *text = start_with_wrong_bit(&m, dir, AT_DB, position_of(m.files[AT_DB], "mallory") * 8);
    CHECK(text && strstr(text, "do not match their checksum"));
    moment_release(&m);
}

TEST_COSTLY(a_log_without_its_last_change_refuses_the_start) {
    const char *dir = log_dir();
    struct moment m = history(dir, true);
    struct file_image *wal = &m.files[AT_WAL];
    const size_t len = wal->len, last = position_of(*wal, "mallory");
    const char *text = start_with_wrong_bit(&m, dir, AT_WAL, last * 8);
    CHECK(text && strstr(text, "it has only 3 of 4 changes, so catalog.db-wal is damaged"));

    const int64_t cuts = (int64_t)last / (FRAME_BYTES / 2) + 1;
    for (int64_t cut = 0; cut < cuts; cut++) {
        wal->len = (size_t)cut * (FRAME_BYTES / 2);
        if (!test_skips(cut, cuts, 7))
            check_refused(&m, dir, "catalog.db-wal is damaged");
    }
    wal->len = len;
    CHECK(!start_on(&m, dir));

    memset(wal->bytes, 0, len);
    check_refused(&m, dir, "catalog.db-wal is damaged");
    moment_release(&m);
}

TEST(a_damaged_or_missing_witness_refuses_the_start) {
    const char *dir = log_dir();
    struct moment m = history(dir, false);
    for (size_t byte = 0; byte < CATALOG_WITNESS_BYTES; byte++) {
        if (test_skips((int64_t)byte, CATALOG_WITNESS_BYTES, 4))
            continue;

        const char *text = start_with_wrong_bit(&m, dir, AT_WITNESS, byte * 8 + 7);
        CHECK(text && strstr(text, "catalog.witness is damaged"));
    }

    mem_free(m.files[AT_WITNESS].bytes);
    m.files[AT_WITNESS] = (struct file_image){0};
    check_refused(&m, dir, "catalog.witness is missing");

    accept_loss(dir);
    store_close(store_in(dir));
    CHECK_EQ(verify(dir), ST_OK);
    moment_release(&m);
}

TEST(a_witness_has_its_documented_bytes_and_no_cut_of_them_is_valid) {
    uint8_t content[CATALOG_WITNESS_BYTES];
    catalog_witness_encode(0x102, content);
    CHECK_MEM(content, "IGKW\1\0\0\0\2\1\0\0\0\0\0\0", 16);
    for (size_t size = 0; size <= sizeof content; size++)
        CHECK_EQ(catalog_witness_decode(content, size), size == sizeof content ? 0x102 : -1);
}

TEST(a_crash_between_a_commit_and_its_witness_is_no_damage) {
    const char *dir = log_dir();
    struct moment m = history(dir, true);
    struct file_image *witness = &m.files[AT_WITNESS];
    const int64_t count = catalog_witness_decode(witness->bytes, witness->len);
    catalog_witness_encode(count - 1, witness->bytes);
    CHECK(!start_on(&m, dir));

    struct file_image now = read_file(dir, CATALOG_WITNESS_FILE); /* clients have now seen the change */
    CHECK_EQ(catalog_witness_decode(now.bytes, now.len), count);
    mem_free(now.bytes);
    moment_release(&m);
}

static void tear_witness(int64_t changes_count, size_t written, uint8_t out[CATALOG_WITNESS_BYTES]) {
    uint8_t after[CATALOG_WITNESS_BYTES];
    catalog_witness_encode(changes_count - 1, out);
    catalog_witness_encode(changes_count, after);
    memcpy(out, after, written);
}

/* Saves of members do not sync the witness, so the torn write need not be the last one. */
TEST(a_torn_witness_is_no_damage_if_the_catalog_has_its_change) {
    const char *dir = log_dir();
    struct moment m = history(dir, true);
    struct file_image *witness = &m.files[AT_WITNESS];
    const int64_t count = catalog_witness_decode(witness->bytes, witness->len);

    for (int64_t torn = count - 2; torn <= count + 1; torn++) {
        tear_witness(torn, 12, witness->bytes);
        const char *text = start_on(&m, dir);
        CHECK(torn <= count ? !text : text && strstr(text, "catalog.witness is damaged"));
    }
    moment_release(&m);
}

TEST(a_witness_can_be_torn_at_each_byte_and_inside_a_carry) {
    static const int64_t counts[] = {1, 7, 0x100, 0x2300, 0x10000, 0x500000000, (int64_t)1 << 56};
    uint8_t content[CATALOG_WITNESS_BYTES];

    for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
        for (size_t written = 0; written <= sizeof content; written++) {
            tear_witness(counts[i], written, content);
            if (catalog_witness_decode(content, sizeof content) >= 0)
                continue;

            CHECK(catalog_witness_is_torn(content, sizeof content, counts[i]));
            CHECK(catalog_witness_is_torn(content, sizeof content, counts[i] + 300));
            CHECK(!catalog_witness_is_torn(content, sizeof content, counts[i] - 1));
        }
    }
}

TEST(an_older_copy_of_the_catalog_starts_only_with_consent_which_counts_once) {
    const char *dir = log_dir();
    struct moment old = history(dir, false);
    for (int round = 0; round < 2; round++) {
        struct store *s = store_in(dir);
        topic_unref(fixture_topic(s, "later", 1));
        store_close(s);

        mem_free(old.files[AT_WITNESS].bytes);
        old.files[AT_WITNESS] = read_file(dir, CATALOG_WITNESS_FILE);
        check_refused(&old, dir,
                      "is an older copy. Run `iggy-gateway-kafka repair`, restore a backup, or create the "
                      "empty file accept-loss");

        accept_loss(dir);
        CHECK_EQ(verify(dir), ST_CORRUPT);
        s = store_in(dir);
        CHECK(has_topic(s, "t") && !has_topic(s, "later") && !exists(dir, "accept-loss"));
        store_close(s);
    }
    moment_release(&old);
}

TEST(a_damaged_log_of_a_version_without_a_seal_refuses_the_start) {
    const char *dir = log_dir();
    struct moment m = history(dir, false);
    moment_release(&m);
    write_file(dir, CATALOG_WITNESS_FILE, (struct file_image){0});
    write_file(dir, "catalog.copy", (struct file_image){0});
    run_sql(dir, "DROP TABLE seal; PRAGMA user_version = 8");
    write_file(dir, WAL, (struct file_image){(uint8_t[1]){0}, 0});
    run_sql(dir, "INSERT INTO meta VALUES ('first', ''); INSERT INTO meta VALUES ('second', '')");

    m = moment_take(dir);
    const char *text = start_with_wrong_bit(&m, dir, AT_WAL, position_of(m.files[AT_WAL], "first") * 8);
    CHECK(text && strstr(text, "catalog.db-wal is damaged"));
    CHECK(!start_on(&m, dir));
    moment_release(&m);
}

TEST(another_program_cannot_change_an_open_catalog) {
    const char *dir = log_dir();
    char path[256];
    sqlite3 *db = NULL;
    struct store *s = store_in(dir);
    path_in(dir, DB, path);

    CHECK_EQ(sqlite3_open(path, &db), SQLITE_OK);
    CHECK_EQ(sqlite3_exec(db, "DELETE FROM streams", NULL, NULL, NULL), SQLITE_BUSY);
    sqlite3_close(db);
    store_close(s);
}

/* ---- errors ---- */

static void end_faults(void) {
    for (enum file_call call = 0; call < FILE_CALLS; call++)
        file_fail_at(call, 0, 0);
}

/* Whether a start after a kill at this moment has the denial. Releases the moment. */
static bool has_denial_after_kill(struct moment *m) {
    const char *copy = test_dir();
    moment_put(m, copy);
    moment_release(m);

    struct store *s = store_in(copy);
    const bool has = has_denial(s);
    store_close(s);
    return has;
}

TEST(a_change_takes_effect_exactly_if_it_was_acknowledged) {
    for (enum file_call call = FILE_WRITE; call <= FILE_SYNC; call++) {
        const char *dir = log_dir();
        struct store *s = store_in(dir);
        enum status st = ST_IO;
        for (int nth = 1; st; nth++) {
            file_fail_at(call, nth, EIO);
            st = store_acls_add(s, &denial, 1);
            struct moment killed = moment_take(dir);
            CHECK(store_catalog_failed(s)); /* in the last round, because of the witness */
            CHECK_EQ(has_denial(s), !st);

            end_faults();
            CHECK_EQ(has_denial_after_kill(&killed), !st);
            CHECK(!store_catalog_failed(s));
        }
        store_close(s);
    }
}

TEST(no_record_is_acknowledged_while_a_failed_deletion_may_take_effect) {
    for (int is_shrink = 0; is_shrink < 2; is_shrink++) {
        struct log l = log_open(log_dir(), MIB);
        log_append_many(&l, 1, 10);
        file_fail_at(FILE_SYNC, 1, EIO);
        file_fail_at(FILE_CUT, 1, EIO);
        CHECK_EQ(is_shrink ? store_topic_shrink(l.s, l.t, 0) : store_topic_delete(l.s, l.t), ST_IO);

        file_fail_at(FILE_SYNC, 0, 0);
        CHECK(store_catalog_failed(l.s));
        CHECK_EQ(log_append(&l, 1, 10, 1), ST_IO);
        CHECK(!partition_reserve(l.p, 1, 10));

        end_faults();
        CHECK(!store_catalog_failed(l.s));
        CHECK_EQ(log_append(&l, 1, 10, 1), ST_OK);
        log_close(&l);
    }
}

TEST(a_start_writes_the_log_again_if_its_last_sync_may_have_failed) {
    const char *dir = log_dir();
    char path[256];
    struct stat wal;
    struct moment m = history(dir, true);
    struct file_image *witness = &m.files[AT_WITNESS];
    catalog_witness_encode(catalog_witness_decode(witness->bytes, witness->len) - 1, witness->bytes);
    moment_put(&m, dir);
    moment_release(&m);
    path_in(dir, WAL, path);
    CHECK_EQ(utimensat(AT_FDCWD, path, (struct timespec[2]){{0}}, 0), 0);

    struct store *s = store_in(dir);
    CHECK_EQ(stat(path, &wal), 0);
    CHECK(wal.st_mtim.tv_sec > 0);
    store_close(s);
}

static struct store_members members_at(const void *state, int32_t) {
    return (struct store_members){STR("g"), {state, sizeof(int)}};
}

TEST(a_save_of_members_needs_one_sync) {
    struct store *s = store_in(log_dir());
    CHECK_EQ(store_members_save(s, members_at, &(int){1}, 1), ST_OK);

    file_fail_at(FILE_SYNC, 2, EIO);
    CHECK_EQ(store_members_save(s, members_at, &(int){2}, 1), ST_OK);
    CHECK(!store_catalog_failed(s));
    end_faults();
    store_close(s);
}

TEST(the_log_is_reused_and_the_seal_follows_replaced_rows) {
    const char *dir = log_dir();
    char path[256], value[16];
    struct store *s = store_in(dir);
    for (int i = 0; i < 200; i++) {
        snprintf(value, sizeof value, "%d", i);
        CHECK_EQ(store_value_set(s, "key", value), ST_OK);
    }

    path_in(dir, WAL, path);
    CHECK(file_bytes(path) < (int64_t)140 * FRAME_BYTES);
    CHECK_EQ(verify(dir), ST_OK);
    store_close(s);
}

/* ---- long paths ---- */

TEST(a_folder_with_a_long_path_starts_and_its_errors_have_their_cause) {
    char dir[3001];
    struct store *s = NULL, *second = NULL;
    struct store_error error;
    size_t len = (size_t)snprintf(dir, sizeof dir, "%s", log_dir());
    for (; len + 1 < sizeof dir; len++)
        dir[len] = len % 100 == 70 ? '/' : 'd';
    dir[len] = '\0';

    const struct store_settings settings = fixture_settings(dir, MIB);
    CHECK_EQ(store_open(&settings, &s, &error), ST_OK);
    CHECK_EQ(store_open(&settings, &second, &error), ST_IN_USE);
    CHECK(strstr(error.text, "ddd: another process uses this data folder"));
    store_close(s);
}
