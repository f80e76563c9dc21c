#include "store/backup_list.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/le.h"
#include "base/mem.h"
#include "base/search.h"
#include "store/core/run_file.h"
#include "store/file_kinds.h"
#include "store/journal/journal_format.h"
#include "store/offsets/offsets_file.h"

#define HEADER_BYTES 8
#define SIZE_BYTES   8
#define ENTRY_BYTES  (SIZE_BYTES + 1) /* without the path */
#define SUM_BYTES    8

static_assert(PARTITION_PATH_BYTES <= UINT8_MAX, "the length of a path has one byte");

static const uint8_t header[HEADER_BYTES] = {'I', 'G', 'K', 'L', 1};

/* ---- the files of a directory ---- */

struct tree_listing {
    bool (*selects)(const char *name); /* of files; the directories of partitions are always entered */
    backup_file_fn *fn;
    void *user;
    bool passes_closed;              /* a directory without permissions is no error */
    char path[PARTITION_PATH_BYTES]; /* of the folder that is listed: empty, or with a slash at its end */
};

static enum status list_name(void *listing, int folder_fd, const char *name) {
    struct tree_listing *l = listing;
    const size_t len = strlen(l->path), room = sizeof l->path - len;
    const bool is_entered = len == 0 ? strcmp(name, "topics") == 0 : !name[strspn(name, "0123456789")];
    if ((!is_entered && !l->selects(name)) || strlen(name) + 1 >= room)
        return ST_OK;

    struct stat file;
    enum status st = fstatat(folder_fd, name, &file, 0) == 0 ? ST_OK : file_status(errno);
    snprintf(l->path + len, room, "%s%s", name, is_entered ? "/" : "");
    if (!st && is_entered && S_ISDIR(file.st_mode))
        st = file_each_name(folder_fd, name, list_name, l);
    else if (!st && !is_entered)
        st = l->fn(l->user, l->path, file.st_size);

    /* The partition reports a wrong permission itself, and recovers from it without a restart. */
    l->path[len] = '\0';
    return st == ST_NOT_FOUND || (st == ST_READ_ONLY && l->passes_closed) ? ST_OK : st;
}

static bool is_in_backup(const char *name) {
    return strcmp(name, RUN_FILE_INCOMPLETE) != 0 && strcmp(name, STORE_PAUSE_FILE) != 0;
}

static bool is_segment(const char *name) {
    return file_name_offset(name, SEGMENT_LOG) >= 0;
}

static bool is_listed_at_stop(const char *name) {
    return is_segment(name) || file_name_offset(name, PARTITION_START) >= 0 ||
           file_name_offset(name, PARTITION_EPOCH) >= 0 || strcmp(name, OFFSETS_FILE) == 0;
}

/* Whether a file from after a backup would change the backup's records. */
static bool changes_records(const char *name) {
    uint64_t seed;
    return is_segment(name) || file_name_offset(name, PARTITION_START) >= 0 ||
           journal_seed_of_name(name, &seed);
}

enum status backup_list_each_segment(int dir_fd, backup_file_fn *fn, void *user) {
    struct tree_listing listing = {.selects = is_segment, .fn = fn, .user = user, .passes_closed = true};
    return file_each_name(dir_fd, ".", list_name, &listing);
}

/* ---- writing ---- */

struct list_writer {
    uint8_t *bytes; /* owned */
    int32_t len, room;
    const char *replaced; /* a path that put_other_file leaves out */
};

static enum status put(struct list_writer *w, const void *bytes, size_t size) {
    if (w->len > INT32_MAX / 2 || !MEM_RESERVE(w->bytes, w->room, w->len + (int32_t)size))
        return ST_NO_MEMORY;
    memcpy(w->bytes + w->len, bytes, size);
    w->len += (int32_t)size;
    return ST_OK;
}

static enum status put_file(void *writer, const char *path, int64_t size_bytes) {
    uint8_t entry[ENTRY_BYTES];
    le_set64(entry, (uint64_t)size_bytes);
    entry[SIZE_BYTES] = (uint8_t)strlen(path);

    const enum status st = put(writer, entry, sizeof entry);
    return st ? st : put(writer, path, entry[SIZE_BYTES]);
}

static enum status put_sum(struct list_writer *w) {
    uint8_t sum[SUM_BYTES];
    le_set64(sum, XXH3_64bits(w->bytes, (size_t)w->len));
    return put(w, sum, sizeof sum);
}

static enum status make_list(int dir_fd, bool (*selects)(const char *name), struct file_image *out) {
    struct list_writer w = {0};
    struct tree_listing listing = {.selects = selects, .fn = put_file, .user = &w};
    enum status st = put(&w, header, sizeof header);
    if (!st)
        st = file_each_name(dir_fd, ".", list_name, &listing);

    if (!st)
        st = put_sum(&w);
    *out = (struct file_image){w.bytes, (size_t)w.len};
    return st;
}

enum status backup_list_make(int dir_fd, struct file_image *out) {
    return make_list(dir_fd, is_in_backup, out);
}

enum status backup_list_save(int dir_fd) {
    struct file_image list = {0};
    enum status st = make_list(dir_fd, is_listed_at_stop, &list);
    if (!st)
        st = file_replace(dir_fd, BACKUP_LIST_FILE, &list, 1);

    mem_free(list.bytes);
    return st;
}

static enum status put_other_file(void *writer, const char *path, int64_t size_bytes) {
    const struct list_writer *w = writer;
    return strcmp(path, w->replaced) == 0 ? ST_OK : put_file(writer, path, size_bytes);
}

enum status backup_list_allow(int dir_fd, const char *path) {
    struct list_writer w = {.replaced = path};
    struct file_image old = {0};
    enum status st = file_read_image(dir_fd, BACKUP_LIST_FILE, INT32_MAX, &old);
    if (!st)
        st = put(&w, header, sizeof header);
    if (!st)
        st = backup_list_read(&old, put_other_file, &w);

    if (!st)
        st = put_file(&w, path, 0);
    if (!st)
        st = put_sum(&w);
    if (!st)
        st = file_replace(dir_fd, BACKUP_LIST_FILE, &(struct file_image){w.bytes, (size_t)w.len}, 1);

    mem_free(old.bytes);
    mem_free(w.bytes);
    return st;
}

/* ---- reading ---- */

enum status backup_list_read(const struct file_image *list, backup_file_fn *fn, void *user) {
    if (list->len < HEADER_BYTES + SUM_BYTES || memcmp(list->bytes, header, HEADER_BYTES) != 0)
        return ST_CORRUPT;
    const size_t end = list->len - SUM_BYTES;
    if (le_get64(list->bytes + end) != XXH3_64bits(list->bytes, end))
        return ST_CORRUPT;

    enum status st = ST_OK;
    for (size_t at = HEADER_BYTES; !st && at < end;) {
        char path[PARTITION_PATH_BYTES] = "";
        const uint8_t *entry = list->bytes + at;
        const size_t len = end - at > ENTRY_BYTES ? entry[SIZE_BYTES] : 0;
        if (len == 0 || len >= sizeof path || len > end - at - ENTRY_BYTES)
            return ST_CORRUPT;

        memcpy(path, entry + ENTRY_BYTES, len);
        st = fn(user, path, (int64_t)le_get64(entry));
        at += ENTRY_BYTES + len;
    }
    return st;
}

static int compare_paths(const void *a, const void *b) {
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

struct listed_file *backup_list_next(const struct backup_list *list, const char *prefix,
                                     struct listed_file *last) {
    const size_t count = (size_t)list->count;
    const size_t i = last ? (size_t)(last - list->files) + 1
                          : search_place(&prefix, list->files, count, sizeof *list->files, compare_paths);
    return i < count && strncmp(list->files[i].path, prefix, strlen(prefix)) == 0 ? &list->files[i] : NULL;
}

struct listed_file *backup_list_find(const struct backup_list *list, const char *path) {
    return search_find(&path, list->files, (size_t)list->count, sizeof *list->files, compare_paths);
}

/* ---- comparing ---- */

struct list_check {
    int dir_fd;
    struct backup_list *list;
    size_t sorted_count;
};

static enum status add_file(struct backup_list *list, struct listed_file file) {
    file.path = arena_text(&list->texts, str_of(file.path)).ptr;
    if (!file.path || !MEM_RESERVE(list->files, list->room, list->count + 1))
        return ST_NO_MEMORY;

    list->files[list->count++] = file;
    return ST_OK;
}

static void sort_files(struct list_check *c) {
    c->sorted_count = (size_t)c->list->count;
    if (c->sorted_count > 0)
        qsort(c->list->files, c->sorted_count, sizeof *c->list->files, compare_paths);
}

/* A longer file is no problem: `users passwd` of an older program changes the catalog, and leaves the list. */
static enum status check_file(void *check, const char *path, int64_t size_bytes) {
    const struct list_check *c = check;
    struct listed_file listed = {.path = path, .size_bytes = size_bytes};
    struct stat file;
    if (path[0] == '/' || strstr(path, ".."))
        return ST_CORRUPT;

    if (fstatat(c->dir_fd, path, &file, 0) == 0) {
        listed.found_bytes = file.st_size;
        listed.fault = file.st_size < size_bytes ? LISTED_SHORT : LISTED_OK;
    } else if (errno == ENOENT || errno == ENOTDIR) {
        listed.fault = LISTED_MISSING;
    } else if (errno != EACCES) {
        return file_status(errno);
    }
    return add_file(c->list, listed);
}

static enum status add_if_extra(void *check, const char *path, int64_t size_bytes) {
    const struct list_check *c = check;
    if (search_find(&path, c->list->files, c->sorted_count, sizeof *c->list->files, compare_paths))
        return ST_OK;
    return add_file(c->list,
                    (struct listed_file){.path = path, .found_bytes = size_bytes, .fault = LISTED_EXTRA});
}

enum status backup_list_check(int dir_fd, const struct catalog_snapshot *catalog, struct backup_list *out) {
    struct list_check check = {.dir_fd = dir_fd, .list = out};
    struct file_image content = {0};
    *out = (struct backup_list){0};
    arena_init(&out->texts, NULL, 0, SIZE_MAX);

    /* The programs without a seal leave the list of a backup that they start. */
    if (!catalog->may_be_backup && !catalog->found.is_sealed)
        return ST_OK;

    enum status st = file_written_ms(dir_fd, BACKUP_LIST_FILE, &out->written_ms);
    if (!st)
        st = file_read_image(dir_fd, BACKUP_LIST_FILE, INT32_MAX, &content);
    if (file_is_unreadable(st))
        st = ST_CORRUPT;
    if (!st)
        st = backup_list_read(&content, check_file, &check);
    mem_free(content.bytes);

    /* Each program that can copy a sealed catalog writes a list. */
    if (st == ST_NOT_FOUND && !(catalog->has_sum && catalog->found.is_sealed))
        return ST_OK;
    if (st == ST_NOT_FOUND || st == ST_CORRUPT) {
        out->count = 0;
        return add_file(out,
                        (struct listed_file){.path = BACKUP_LIST_FILE,
                                             .fault = st == ST_CORRUPT ? LISTED_DAMAGED : LISTED_MISSING});
    }
    if (st)
        return st;

    sort_files(&check);
    out->is_present = true;
    out->is_of_backup = backup_list_find(out, CATALOG_FILE) && file_exists(dir_fd, CATALOG_SUM_FILE);

    struct tree_listing listing = {.selects = out->is_of_backup ? changes_records : is_segment,
                                   .fn = add_if_extra,
                                   .user = &check,
                                   .passes_closed = true};
    st = file_each_name(dir_fd, ".", list_name, &listing);
    sort_files(&check);
    return st;
}

void backup_list_release(struct backup_list *list) {
    arena_release(&list->texts);
    mem_free(list->files);
    *list = (struct backup_list){0};
}

const char *listed_file_problem(const struct listed_file *file, char out[BACKUP_PROBLEM_BYTES]) {
    static const char *const texts[] = {[LISTED_MISSING] = "is missing",
                                        [LISTED_DAMAGED] = "is damaged",
                                        [LISTED_EXTRA] =
                                            ("is not in " BACKUP_LIST_FILE ", so it is from another copy")};
    assert(file->fault != LISTED_OK);

    if (file->fault == LISTED_SHORT)
        snprintf(out, BACKUP_PROBLEM_BYTES, "the file has only %" PRId64 " of %" PRId64 " bytes",
                 file->found_bytes, file->size_bytes);
    else
        snprintf(out, BACKUP_PROBLEM_BYTES, "the file %s", texts[file->fault]);
    return out;
}
