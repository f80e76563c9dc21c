#include "store/catalog/catalog_snapshot.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/le.h"
#include "base/mem.h"
#include "store/catalog/catalog_impl.h"
#include "store/file.h"
#include "store/run_file.h"

#define WAL_FILE          CATALOG_FILE "-wal"
#define READS_MAX         100
#define DAMAGED_READS_MAX 5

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
    return st ? st : run_file_find(dir_fd, &out->run);
}

static bool is_same_generation(const struct catalog_generation *a, const struct catalog_generation *b) {
    return memcmp(a->wal_header, b->wal_header, WAL_HEADER_BYTES) == 0 && a->has_wal == b->has_wal &&
           a->db_written_ms == b->db_written_ms && a->run.state == b->run.state;
}

static enum status read_once(int dir_fd, struct catalog_snapshot *s) {
    struct catalog_generation before, after;
    struct file_image wal = {0};
    enum status st = read_generation(dir_fd, &before);
    if (!st)
        st = file_read_image(dir_fd, CATALOG_FILE, INT32_MAX, &s->image);
    if (!st && before.has_wal) {
        st = file_read_image(dir_fd, WAL_FILE, INT32_MAX, &wal);
        st = st == ST_NOT_FOUND ? ST_AGAIN : st;
    }
    if (!st)
        st = read_generation(dir_fd, &after);
    if (!st && !is_same_generation(&before, &after))
        st = ST_AGAIN;

    if (!st)
        st = !before.has_wal && before.run.state == RUN_RUNNING ? ST_CORRUPT
                                                                : catalog_wal_apply(&wal, &s->image);
    mem_free(wal.bytes);

    if (st == ST_CORRUPT)
        snprintf(s->reason, sizeof s->reason, WAL_FILE " is %s", before.has_wal ? "damaged" : "missing");
    else if (st)
        snprintf(s->reason, sizeof s->reason, "%s", store_cause(st));
    return st;
}

void catalog_snapshot_sum(const struct file_image *image, uint8_t out[CATALOG_SUM_BYTES]) {
    le_set64(out, XXH3_64bits(image->bytes, image->len));
}

/* An older program leaves the checksum in a backup that it starts. Each start creates the lock file. */
static enum status check_sum(int dir_fd, struct catalog_snapshot *s) {
    uint8_t sum[CATALOG_SUM_BYTES];
    struct file_image stored = {0};
    catalog_snapshot_sum(&s->image, sum);

    enum status st = file_read_image(dir_fd, CATALOG_SUM_FILE, sizeof sum, &stored);
    if (!st && (stored.len != sizeof sum || memcmp(stored.bytes, sum, sizeof sum) != 0))
        st = ST_CORRUPT;
    mem_free(stored.bytes);
    if (!st || st == ST_NOT_FOUND || faccessat(dir_fd, "lock", F_OK, 0) == 0)
        return ST_OK;

    snprintf(s->reason, sizeof s->reason, "%s",
             st == ST_CORRUPT ? "it does not match " CATALOG_SUM_FILE : store_cause(st));
    return st;
}

enum status catalog_snapshot_take(int dir_fd, struct catalog_snapshot *out) {
    enum status st = ST_AGAIN;
    *out = (struct catalog_snapshot){0};

    /* A log also looks damaged if the server's writes have overtaken the read. */
    for (int reads = 0, damaged = 0; st == ST_AGAIN && reads < READS_MAX; reads++) {
        catalog_snapshot_release(out);
        st = read_once(dir_fd, out);
        if (st == ST_CORRUPT && ++damaged < DAMAGED_READS_MAX)
            st = ST_AGAIN;
    }

    if (!st)
        st = check_sum(dir_fd, out);
    return st ? st
              : catalog_open_image((struct bytes){out->image.bytes, (int32_t)out->image.len}, &out->catalog,
                                   out->reason);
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

void catalog_snapshot_stream_name(const struct catalog_snapshot *s, uint32_t stream_id, char *out,
                                  size_t room) {
    sqlite3_stmt *q = NULL;
    enum status st =
        catalog_query(s->catalog, &q, "SELECT name FROM streams WHERE stream_id = ?", "n", stream_id);
    const struct str name = catalog_next(s->catalog, q, &st) ? catalog_column_str(q, 0) : STR("");
    snprintf(out, room, "%.*s", name.len, name.ptr);
    sqlite3_finalize(q);
}
