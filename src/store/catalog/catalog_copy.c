#include "store/catalog/catalog_copy.h"

#include <errno.h>
#include <stdio.h>

#include "base/mem.h"
#include "store/catalog/catalog_witness.h"

int64_t catalog_copy_changes(int dir_fd) {
    struct file_image header = {0};
    const enum status st = file_read_image(dir_fd, CATALOG_COPY_FILE, CATALOG_WITNESS_BYTES, &header);
    const int64_t count = st ? -1 : catalog_witness_decode(header.bytes, header.len);

    mem_free(header.bytes);
    return count;
}

static enum status read_database(int dir_fd, const char *name, struct file_image *out) {
    const enum status st = file_read_image(dir_fd, name, INT32_MAX, out);
    if (st || out->len < CATALOG_WITNESS_BYTES)
        return st ? st : ST_CORRUPT;

    out->len -= CATALOG_WITNESS_BYTES;
    memmove(out->bytes, out->bytes + CATALOG_WITNESS_BYTES, out->len);
    return ST_OK;
}

enum status catalog_copy_load(int dir_fd, const char *name, struct catalog_snapshot *out) {
    *out = (struct catalog_snapshot){0};
    const enum status st = read_database(dir_fd, name, &out->image);
    return st ? st : catalog_snapshot_open_sealed(out);
}

enum status catalog_copy_save(int dir_fd, const struct catalog_snapshot *from) {
    uint8_t witness[CATALOG_WITNESS_BYTES];
    struct file_image stored = {0};
    ASSERT_ALWAYS(from->found.is_sealed && !from->found.is_seal_broken);

    const bool is_stored = catalog_copy_changes(dir_fd) == from->found.changes_count &&
                           !read_database(dir_fd, CATALOG_COPY_FILE, &stored) &&
                           stored.len == from->image.len &&
                           memcmp(stored.bytes, from->image.bytes, stored.len) == 0;
    mem_free(stored.bytes);
    if (is_stored)
        return ST_OK;

    catalog_witness_encode(from->found.changes_count, witness);
    return file_replace(dir_fd, CATALOG_COPY_FILE,
                        (struct file_image[]){{witness, sizeof witness}, from->image}, 2);
}

enum status catalog_copy_retire(int dir_fd) {
    if (file_exists(dir_fd, STORE_PAUSE_FILE) && file_exists(dir_fd, CATALOG_FORMER_FILE))
        return file_remove(dir_fd, CATALOG_COPY_FILE);

    enum status st =
        file_exists(dir_fd, CATALOG_COPY_FILE) ? file_remove(dir_fd, CATALOG_FORMER_FILE) : ST_OK;
    if (!st)
        st = file_make_empty(dir_fd, STORE_PAUSE_FILE);
    if (!st)
        st = file_sync_folder(dir_fd, ".");

    if (!st && renameat(dir_fd, CATALOG_COPY_FILE, dir_fd, CATALOG_FORMER_FILE) != 0 && errno != ENOENT)
        st = file_status(errno);
    return st ? st : file_sync_folder(dir_fd, ".");
}
