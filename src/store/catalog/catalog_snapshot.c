#include "store/catalog/catalog_snapshot.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/be.h"
#include "base/le.h"
#include "base/mem.h"
#include "store/catalog/catalog_copy.h"
#include "store/catalog/catalog_impl.h"
#include "store/catalog/catalog_witness.h"
#include "store/core/file.h"
#include "store/core/run_file.h"
#include "store/offsets/offsets_file.h"

#define WAL_FILE          CATALOG_WAL_FILE
#define READS_MAX         100
#define DAMAGED_READS_MAX 5
#define EMPTY_BYTES       4096 /* one page of SQLite: a catalog without tables */

#define AT_VERSION            60 /* in SQLite's header */
#define FIRST_RELEASE_VERSION 4

#define RESTORE_TEXT RUN_REPAIR_TEXT ", restore a backup" ACCEPT_LOSS_TEXT

/* ---- reading ---- */

/* While these values stay the same, the log only grows, and has every page that changes in catalog.db. */
struct catalog_generation {
    uint8_t wal_header[WAL_HEADER_BYTES];
    bool has_wal;
    int64_t db_written_ms;
    struct run_file run;
};

static enum status read_generation(int dir_fd, struct catalog_generation *out) {
    struct file_image header = {0};
    enum status st = file_read_image(dir_fd, WAL_FILE, WAL_HEADER_BYTES, &header);
    *out = (struct catalog_generation){.has_wal = !st};
    if (header.len > 0)
        memcpy(out->wal_header, header.bytes, header.len);
    mem_free(header.bytes);

    if (!st || st == ST_NOT_FOUND)
        st = file_written_ms(dir_fd, CATALOG_FILE, &out->db_written_ms);
    return st && st != ST_NOT_FOUND ? st : run_file_find(dir_fd, &out->run);
}

static bool is_same_generation(const struct catalog_generation *a, const struct catalog_generation *b) {
    return memcmp(a->wal_header, b->wal_header, WAL_HEADER_BYTES) == 0 && a->has_wal == b->has_wal &&
           a->db_written_ms == b->db_written_ms && a->run.state == b->run.state;
}

/* What the folder has beside catalog.db. */
struct catalog_evidence {
    int dir_fd;
    bool accepts_loss;
    enum run_state run;
    bool has_db, has_wal, has_witness, has_records;
    bool is_from_backup; /* CATALOG_SUM_FILE exists, so a newer second copy does not refuse the start */
    struct file_image wal, witness;
    int64_t witnessed_count; /* of changes; -1: the witness is missing or damaged */
    int64_t copied_count;    /* the same of the second copy */
};

static enum status read_if_there(int dir_fd, const char *name, bool *exists_out, struct file_image *out) {
    const enum status st = file_read_image(dir_fd, name, INT32_MAX, out);
    *exists_out = st != ST_NOT_FOUND;
    return *exists_out ? st : ST_OK;
}

static enum status stop_at_name(void *, int, const char *) {
    return ST_EXISTS;
}

/* A server writes the witness after the commit, so that file is read first. */
static enum status read_files(struct catalog_evidence *e, struct catalog_snapshot *s) {
    struct catalog_generation before, after;

    e->copied_count = catalog_copy_changes(e->dir_fd);
    enum status st = file_each_name(e->dir_fd, "topics", stop_at_name, NULL);
    e->has_records = st == ST_EXISTS;
    if (!st || st == ST_EXISTS || st == ST_NOT_FOUND)
        st = read_if_there(e->dir_fd, CATALOG_WITNESS_FILE, &e->has_witness, &e->witness);
    e->witnessed_count = catalog_witness_decode(e->witness.bytes, e->witness.len);

    if (!st)
        st = read_generation(e->dir_fd, &before);
    if (!st)
        st = read_if_there(e->dir_fd, CATALOG_FILE, &e->has_db, &s->image);
    if (!st)
        st = read_if_there(e->dir_fd, WAL_FILE, &e->has_wal, &e->wal);
    if (!st)
        st = read_generation(e->dir_fd, &after);
    if (st)
        return st;

    /* A start removes this file before its run begins. */
    e->run = after.run.state;
    e->is_from_backup = file_exists(e->dir_fd, CATALOG_SUM_FILE);
    return is_same_generation(&before, &after) && e->has_wal == after.has_wal ? ST_OK : ST_AGAIN;
}

/* ---- checks ---- */

__attribute__((format(printf, 2, 3))) static enum status refuse(struct catalog_snapshot *s,
                                                                const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(s->reason, sizeof s->reason, format, args);
    va_end(args);
    return ST_CORRUPT;
}

static bool may_have_file(const struct catalog_evidence *e, const char *name) {
    return file_find(e->dir_fd, name) != ST_NOT_FOUND;
}

static bool has_witnessed_changes(const struct catalog_evidence *e) {
    return (e->witnessed_count > 0 || (e->copied_count > 0 && !e->is_from_backup)) && !e->accepts_loss;
}

static bool was_used(const struct catalog_evidence *e) {
    return e->has_records || has_witnessed_changes(e) || may_have_file(e, RESERVE_FILE) ||
           may_have_file(e, OFFSETS_FILE);
}

static enum status check_presence(const struct catalog_evidence *e, struct catalog_snapshot *s) {
    const char *state = e->has_db ? "empty" : "missing";
    if (s->image.len == 0 && (e->has_records || (e->wal.len > 0 && was_used(e))))
        return refuse(s, CATALOG_FILE " is %s, but there is data in %s", state,
                      e->has_records ? "topics/" : WAL_FILE);
    if (!e->has_wal && e->run == RUN_RUNNING && !e->accepts_loss)
        return refuse(s, WAL_FILE
                      " is missing, which has the latest changes of topics and users. Copy the whole data "
                      "folder, run `" STORE_REPAIR_COMMAND "`" ACCEPT_LOSS_TEXT);
    if (s->image.len > 0)
        return ST_OK;

    s->is_new = !has_witnessed_changes(e);
    return refuse(s, CATALOG_FILE " is %s" RESTORE_TEXT, state);
}

void catalog_snapshot_sum(const struct file_image *image, uint8_t out[CATALOG_SUM_BYTES]) {
    le_set64(out, XXH3_64bits(image->bytes, image->len));
}

/* The first release does not rename the epoch file of a backup that it starts, but it creates the lock file. */
static bool may_be_backup(const struct catalog_evidence *e, const struct file_image *image) {
    const bool is_first =
        image->len >= EMPTY_BYTES && be_get(image->bytes + AT_VERSION, 4) <= FIRST_RELEASE_VERSION;
    return (e->run == RUN_BACKUP || e->run == RUN_NONE) && !(is_first && file_exists(e->dir_fd, "lock"));
}

static enum status check_sum(const struct catalog_evidence *e, struct catalog_snapshot *s) {
    uint8_t sum[CATALOG_SUM_BYTES];
    struct file_image stored = {0};
    enum status st = read_if_there(e->dir_fd, CATALOG_SUM_FILE, &s->has_sum, &stored);

    if (!st && s->has_sum) {
        catalog_snapshot_sum(&s->image, sum);
        if (stored.len != sizeof sum || memcmp(stored.bytes, sum, sizeof sum) != 0)
            st = refuse(s, "it does not match " CATALOG_SUM_FILE RESTORE_TEXT);
    }
    mem_free(stored.bytes);
    return st;
}

/* With a seal, the witness decides: the rests of several crashes can make a log look damaged that lacks nothing. */
static enum status check_whole(const struct catalog_evidence *e, bool is_wal_damaged,
                               struct catalog_snapshot *s) {
    if (s->found.changes_count < e->witnessed_count)
        return refuse(s,
                      "it has only %" PRId64 " of %" PRId64 " changes, so " WAL_FILE
                      " is %s, or " CATALOG_FILE " is an older copy" RESTORE_TEXT,
                      s->found.changes_count, e->witnessed_count, e->has_wal ? "damaged" : "missing");
    if (s->found.changes_count < e->copied_count && !e->is_from_backup)
        return refuse(s,
                      "it has fewer changes than " CATALOG_COPY_FILE ", so it is an older copy" RESTORE_TEXT);
    if (!s->found.is_sealed)
        return is_wal_damaged ? refuse(s, WAL_FILE " is damaged" RESTORE_TEXT) : ST_OK;

    if (s->found.is_seal_broken)
        return refuse(s, "its rows do not match their checksum, so it is damaged or was edited" RESTORE_TEXT);
    if (e->witnessed_count < 0 &&
        !catalog_witness_is_torn(e->witness.bytes, e->witness.len, s->found.changes_count))
        return refuse(s, CATALOG_WITNESS_FILE " is %s, so lost changes would not be noticed" RESTORE_TEXT,
                      e->has_witness ? "damaged" : "missing");
    return ST_OK;
}

static enum status check(const struct catalog_evidence *e, struct catalog_snapshot *s) {
    bool is_wal_damaged = false;
    enum status st = check_presence(e, s);
    if (st)
        return st;
    st = catalog_wal_apply(&e->wal, &s->image, &is_wal_damaged);
    if (st)
        return st == ST_CORRUPT ? refuse(s, WAL_FILE " is damaged") : st;

    /* A crash has interrupted the first start. SQLite repairs that page with its rollback journal. */
    s->is_new = s->image.len <= EMPTY_BYTES && !was_used(e);
    s->may_be_backup = may_be_backup(e, &s->image);
    if (s->may_be_backup && !e->accepts_loss)
        st = check_sum(e, s);
    s->is_new &= !s->has_sum;

    if (!st)
        st = catalog_open_image((struct bytes){s->image.bytes, (int32_t)s->image.len}, &s->catalog, &s->found,
                                s->reason);
    if (st == ST_CORRUPT && is_wal_damaged)
        return refuse(s, WAL_FILE " is damaged");

    s->is_synced = s->found.is_sealed && s->found.changes_count == e->witnessed_count;
    s->has_gone_back = s->found.changes_count < e->copied_count ||
                       (e->is_from_backup && s->found.is_sealed && !s->may_be_backup);
    return st || e->accepts_loss ? st : check_whole(e, is_wal_damaged, s);
}

enum status catalog_snapshot_open_sealed(struct catalog_snapshot *s) {
    const enum status st = catalog_open_image((struct bytes){s->image.bytes, (int32_t)s->image.len},
                                              &s->catalog, &s->found, s->reason);
    if (st || (s->found.is_sealed && !s->found.is_seal_broken))
        return st;

    catalog_close(s->catalog);
    s->catalog = NULL;
    return ST_CORRUPT;
}

/* A copy in two passes keeps the log of the first pass. That log would undo changes of a complete catalog.db. */
static bool take_without_wal(const struct catalog_evidence *e, struct catalog_snapshot *out) {
    struct catalog_evidence alone = *e;
    struct catalog_snapshot s = {.is_wal_stale = true};
    alone.wal.len = 0;

    const bool is_whole = e->wal.len > 0 && !e->accepts_loss &&
                          !file_read_image(e->dir_fd, CATALOG_FILE, INT32_MAX, &s.image) &&
                          !check(&alone, &s) && s.is_synced;
    catalog_snapshot_release(is_whole ? out : &s);
    if (is_whole)
        *out = s;
    return is_whole;
}

enum status catalog_snapshot_take(int dir_fd, bool accepts_loss, struct catalog_snapshot *out) {
    enum status st = ST_AGAIN;
    *out = (struct catalog_snapshot){0};

    /* A file also looks damaged if the server's writes have overtaken the read. */
    for (int reads = 0, damaged = 0; st == ST_AGAIN && reads < READS_MAX; reads++) {
        struct catalog_evidence evidence = {.dir_fd = dir_fd, .accepts_loss = accepts_loss};
        catalog_snapshot_release(out);
        st = read_files(&evidence, out);
        if (!st)
            st = check(&evidence, out);
        if (st == ST_CORRUPT && take_without_wal(&evidence, out))
            st = ST_OK;
        if (file_is_unreadable(st))
            st = refuse(out, "one of its files is unreadable: %s", store_cause(st));
        mem_free(evidence.wal.bytes);
        mem_free(evidence.witness.bytes);

        if (st == ST_CORRUPT && !out->is_new && ++damaged < DAMAGED_READS_MAX)
            st = ST_AGAIN;
    }

    out->is_new &= st == ST_CORRUPT;
    if (st && !out->reason[0])
        snprintf(out->reason, sizeof out->reason, "%s", store_cause(st));

    /* SQLite quotes the bytes of a corrupt schema. */
    const size_t len = strlen(out->reason);
    for (size_t i = 0; i < len; i++)
        if (out->reason[i] < ' ' || out->reason[i] > '~')
            out->reason[i] = '?';

    if (st == ST_CORRUPT && !strstr(out->reason, STORE_REPAIR_COMMAND) &&
        strcmp(out->reason, CATALOG_NEWER_REASON) != 0)
        snprintf(out->reason + len, sizeof out->reason - len, RUN_REPAIR_TEXT);
    return st;
}

void catalog_snapshot_release(struct catalog_snapshot *s) {
    catalog_close(s->catalog);
    mem_free(s->image.bytes);
    *s = (struct catalog_snapshot){0};
}

enum status catalog_snapshot_partitions(const struct catalog_snapshot *s, struct topic_number topic,
                                        int32_t *count_out) {
    sqlite3_stmt *q = NULL;
    enum status st =
        catalog_query(s->catalog, &q,
                      "SELECT partitions_count FROM topics WHERE stream_id = ? AND topic_id = ?", "t", topic);
    *count_out = catalog_next(s->catalog, q, &st) ? sqlite3_column_int(q, 0) : -1;
    sqlite3_finalize(q);
    return st;
}

int32_t catalog_snapshot_partitions_by_id(const struct catalog_snapshot *s, const struct uuid *id) {
    sqlite3_stmt *q = NULL;
    enum status st =
        catalog_query(s->catalog, &q, "SELECT partitions_count FROM topics WHERE uuid = ?", "u", id);
    const int32_t count = catalog_next(s->catalog, q, &st) ? sqlite3_column_int(q, 0) : -1;

    sqlite3_finalize(q);
    return count;
}

void catalog_snapshot_stream_name(const struct catalog_snapshot *s, uint32_t stream_id, char *out,
                                  size_t room) {
    sqlite3_stmt *q = NULL;
    enum status st =
        catalog_query(s->catalog, &q, "SELECT name FROM streams WHERE stream_id = ?", "n", stream_id);
    const struct str name = catalog_next(s->catalog, q, &st) ? catalog_column_str(q, 0) : STR("");
    snprintf(out, room, "%.*s", name.len, name.ptr);
    sqlite3_finalize(q);
}

void catalog_snapshot_topic_name(const struct catalog_snapshot *s, struct topic_number topic, char *out,
                                 size_t room) {
    sqlite3_stmt *q = NULL;
    enum status st = catalog_query(
        s->catalog, &q, "SELECT name FROM topics WHERE stream_id = ? AND topic_id = ?", "t", topic);
    const struct str name = catalog_next(s->catalog, q, &st) ? catalog_column_str(q, 0) : STR("");

    snprintf(out, room, "%.*s", name.len, name.ptr);
    sqlite3_finalize(q);
}
