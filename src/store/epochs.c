#include "store/epochs.h"

#include <assert.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/search.h"
#include "store/core/file.h"
#include "store/file_kinds.h"

/* False: the name is not one that epochs_save writes. */
static bool start_of_name(const char *name, struct epoch_start *out) {
    struct file_name found;
    if (!file_name_read(name, &found) || found.kind != PARTITION_EPOCH)
        return false;

    *out = (struct epoch_start){(int32_t)found.number, found.offset};
    return found.number > 0 && found.number <= INT32_MAX;
}

static enum status add(struct epochs *e, struct epoch_start start) {
    if (!MEM_RESERVE(e->starts, e->room, e->count + 1))
        return ST_NO_MEMORY;
    e->starts[e->count++] = start;
    return ST_OK;
}

enum status epochs_add_name(struct epochs *e, const char *name) {
    struct epoch_start start;
    return start_of_name(name, &start) ? add(e, start) : ST_OK;
}

enum status epochs_settle(struct epochs *e, int32_t current, int64_t end) {
    e->is_unsaved = current > 0;
    for (int32_t i = 0; i < e->count; i++)
        if (e->starts[i].epoch == current && e->starts[i].offset <= end)
            e->is_unsaved = false;
    enum status st = e->is_unsaved ? add(e, (struct epoch_start){current, end}) : ST_OK;
    if (st || e->count == 0)
        return st;

    /* An epoch has no records left if a later epoch begins at or before its start. */
    int32_t kept = 0;
    qsort(e->starts, (size_t)e->count, sizeof *e->starts, compare_i32);
    for (int32_t i = 0; i < e->count; i++) {
        const struct epoch_start start = e->starts[i];
        if (start.epoch > current || start.offset > end)
            continue;
        while (kept > 0 && e->starts[kept - 1].offset >= start.offset)
            kept--;
        e->starts[kept++] = start;
    }

    e->count = kept < EPOCHS_MAX ? kept : EPOCHS_MAX;
    memmove(e->starts, e->starts + (kept - e->count), (size_t)e->count * sizeof *e->starts);
    assert(epochs_at(e, end) == current);
    return ST_OK;
}

static enum status remove_if_outdated(void *user, int folder_fd, const char *name) {
    const struct epochs *e = user;
    struct epoch_start start;
    if (!start_of_name(name, &start))
        return ST_OK;

    for (int32_t i = 0; i < e->count; i++)
        if (e->starts[i].epoch == start.epoch && e->starts[i].offset == start.offset)
            return ST_OK;
    unlinkat(folder_fd, name, 0);
    return ST_OK;
}

enum status epochs_save(struct epochs *e, int dir_fd, const char *folder) {
    char path[PARTITION_PATH_BYTES];
    assert(e->is_unsaved && e->count > 0);
    const struct epoch_start last = e->starts[e->count - 1];
    file_name_path(folder, (struct file_name){PARTITION_EPOCH, last.offset, last.epoch}, path);

    enum status st = file_make_empty(dir_fd, path);
    if (!st)
        st = file_sync_folder(dir_fd, folder);
    if (st)
        return st;
    e->is_unsaved = false;

    /* An outdated file that stays does no harm: epochs_settle drops its start again. */
    (void)file_each_name(dir_fd, folder, remove_if_outdated, e);
    return ST_OK;
}

int32_t epochs_at(const struct epochs *e, int64_t offset) {
    for (int32_t i = e->count - 1; i >= 0; i--)
        if (e->starts[i].offset <= offset)
            return e->starts[i].epoch;
    return 0;
}

int64_t epochs_end(const struct epochs *e, int32_t epoch, int64_t end) {
    for (int32_t i = 0; i < e->count; i++)
        if (e->starts[i].epoch > epoch)
            return e->starts[i].offset;
    return end;
}

void epochs_release(struct epochs *e) {
    mem_free(e->starts);
    *e = (struct epochs){0};
}
