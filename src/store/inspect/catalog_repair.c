#include "store/inspect/catalog_repair.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "store/catalog/catalog_copy.h"
#include "store/catalog/catalog_salvage.h"
#include "store/catalog/catalog_witness.h"
#include "store/inspect/catalog_mend.h"
#include "store/store_impl.h"

#define MARK_BYTES 64

/* ---- storing ---- */

/*
 * Among the originals, it names a catalog that was rebuilt with losses, by its number of changes. It holds
 * catalog_rebuild.source_count. The first start after a repair changes the epoch.
 */
static void mark_of(const struct folder_walk *w, const struct catalog_snapshot *c, char out[MARK_BYTES]) {
    snprintf(out, MARK_BYTES, "rebuilt-catalog-%" PRId64 "-%" PRId64, c->found.changes_count,
             (int64_t)w->run.epoch);
}

/* False: no repair has rebuilt this catalog with losses since the last start, or *st_out is an error. */
static bool find_rebuild(const struct folder_walk *w, const struct catalog_snapshot *c,
                         struct marked_originals *out, enum status *st_out) {
    char mark[MARK_BYTES];
    mark_of(w, c, mark);
    const enum status st = repair_files_find(w->dir_fd, mark, out);
    *st_out = st == ST_NOT_FOUND ? ST_OK : st;
    return !st;
}

/* All at once and before the mark, so that an interrupted repair does not leave them in two directories. */
static enum status keep_originals(const struct folder_walk *w) {
    /* NOLINTNEXTLINE(bugprone-suspicious-missing-comma): the macros join literals */
    static const char *const names[] = {CATALOG_COPY_FILE, CATALOG_WITNESS_FILE, CATALOG_WAL_FILE,
                                        CATALOG_FILE, CATALOG_SUM_FILE};
    enum status st = ST_OK;
    for (size_t i = 0; !st && !w->has_written_catalog && i < COUNT_OF(names); i++)
        st = repair_files_keep(w->files, names[i]);
    return st;
}

static enum status replace_file(const struct folder_walk *w, const char *name, struct file_image content) {
    return file_replace(w->dir_fd, name, &content, 1);
}

/* The copy is written first. A repeated repair then has it, whatever became of the other files. */
static enum status write_catalog(struct folder_walk *w) {
    uint8_t witness[CATALOG_WITNESS_BYTES], sum[CATALOG_SUM_BYTES];
    catalog_witness_encode(w->catalog.found.changes_count, witness);
    catalog_snapshot_sum(&w->catalog.image, sum);

    enum status st = w->files->has_gone_back ? repair_files_begin(w->files) : ST_OK;
    if (!st && w->repair->is_paused)
        st = file_make_empty(w->dir_fd, STORE_PAUSE_FILE);
    if (!st)
        st = file_sync_folder(w->dir_fd, ".");
    if (!st)
        st = catalog_copy_save(w->dir_fd, &w->catalog);

    if (!st)
        st = replace_file(w, CATALOG_WITNESS_FILE, (struct file_image){witness, sizeof witness});
    if (!st)
        st = repair_files_set_aside(w->files, CATALOG_WAL_FILE);
    if (!st)
        st = replace_file(w, CATALOG_FILE, w->catalog.image);
    if (!st && file_exists(w->dir_fd, CATALOG_SUM_FILE))
        st = replace_file(w, CATALOG_SUM_FILE, (struct file_image){sum, sizeof sum});

    w->has_written_catalog = true;
    return st;
}

/* Make c the walk's catalog, and that of the directory unless this is a plan. c may be the walk's present one. */
static enum status take_catalog(struct folder_walk *w, struct catalog *c, int64_t changes_count) {
    struct catalog_snapshot sealed;
    enum status st = catalog_seal_as(c, changes_count, &sealed);
    catalog_snapshot_release(&w->catalog);
    w->catalog = sealed;
    if (st || !w->files)
        return st;

    const struct catalog_rebuild *r = &w->rebuild;
    char mark[MARK_BYTES];
    mark_of(w, &w->catalog, mark);

    st = keep_originals(w);
    if (!st && r->is_open)
        st = repair_files_mark(w->files, r->originals[0] ? r->originals : NULL, mark, r->source_count);
    return st ? st : write_catalog(w);
}

/* ---- a corrupt catalog ---- */

/* Unreadable sectors become zeros, and a missing file is empty. The caller frees *out also after an error. */
static enum status read_what_is_left(int dir_fd, const char *name, struct file_image *out) {
    int64_t size = 0;
    int fd = -1;
    enum status st = file_open(dir_fd, name, O_RDONLY, &fd);
    if (!st)
        st = file_size(fd, &size);

    if (!st) {
        out->len = (size_t)(size < INT32_MAX ? size : INT32_MAX);
        out->bytes = mem_take(out->len + 1);
        st = out->bytes ? file_read_or_zeros(fd, out->bytes, out->len, 0) : ST_NO_MEMORY;
    }
    file_close(&fd);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static enum status read_files(const struct folder_walk *w, int dir_fd, const struct catalog_snapshot *copy,
                              struct catalog_salvage *s) {
    struct file_image wal = {0}, witness = {0};
    bool is_wal_damaged = false;
    enum status st = read_what_is_left(dir_fd, CATALOG_FILE, &s->image);
    if (!st)
        st = read_what_is_left(dir_fd, CATALOG_WAL_FILE, &wal);
    if (!st)
        st = read_what_is_left(dir_fd, CATALOG_WITNESS_FILE, &witness);
    s->witnessed_count = st ? -1 : catalog_witness_decode(witness.bytes, witness.len);
    if (!st)
        st = catalog_wal_apply(&wal, &s->image, &is_wal_damaged);

    /* A witness that has gone back itself proves nothing. */
    if (catalog_copy_changes(dir_fd) > s->witnessed_count)
        s->witnessed_count = -1;

    /* A stop leaves no log that could be lost. So a whole catalog that agrees with its copy needs no witness. */
    const struct catalog_found *found = &w->catalog.found;
    if (s->witnessed_count < 0 && walk_is_stopped(w) && copy->catalog &&
        found->changes_count == copy->found.changes_count)
        s->witnessed_count = found->changes_count;

    mem_free(wal.bytes);
    mem_free(witness.bytes);
    return st == ST_CORRUPT ? ST_OK : st;
}

static enum status note_if_recreated(void *walk, const struct catalog_topic *topic) {
    if (topic->created_us == 0)
        walk_note(walk,
                  "lost: the id of topic %.*s, with its committed offsets and its records in the journal",
                  topic->name.len, topic->name.ptr);
    return ST_OK;
}

/* The cluster id shows whether a backup is of this directory. */
static enum status check_backup(const struct folder_walk *w, struct catalog *own) {
    if (!w->source || !own || catalog_is_related(own, w->source->catalog.catalog))
        return ST_OK;
    return store_refuse(&w->call->error, ST_INVALID,
                        "%s is a backup of another server: the cluster ids differ", w->repair->backup_dir);
}

/* earlier_count: the changes of a rebuilt catalog that this one replaces, or 0. */
static enum status take_inexact(struct folder_walk *w, const struct catalog_salvage *s,
                                const char *older_name, int64_t earlier_count) {
    bool has_users = false;
    enum status st = catalog_mend(s->catalog, w->repair, s->may_lack_users, &has_users);
    if (st)
        return st;

    w->repair->is_paused = w->call->has_other_loss = true;
    walk_note(w, "rebuilt from what is left of it%s%s", s->older ? " and from " : "",
              s->older ? older_name : "");
    w->rebuild.is_open = true;
    w->rebuild.source_count = s->older ? s->older->found.changes_count : 0;
    walk_note(w,
              "a repair --from a%s backup can still restore names, ids, users and ACLs, but only before "
              "the next start",
              s->older ? " newer" : "");
    if (s->broken_tables[0])
        walk_note(w, "lost: rows of the tables %s", s->broken_tables);
    walk_note(w, "lost: possibly changes of topics, settings, users, passwords and ACLs. Access may be wider "
                 "than it was");
    if (!has_users)
        walk_note(w, "it has no users. A start that needs them creates the root user, as a first start does");
    if (s->may_lack_users)
        walk_note(w, "a certificate whose name has ACLs but no user is refused, until that user is created");

    st = catalog_each_topic(s->catalog, note_if_recreated, w);
    const int64_t known_count = MAX(MAX(s->changes_count, s->witnessed_count), earlier_count);
    return st ? st : take_catalog(w, s->catalog, known_count + 1);
}

static enum status take_exact(struct folder_walk *w, const struct catalog_salvage *s, int64_t changes_count) {
    walk_note(w, "rebuilt from rows that match its checksum; nothing is lost");
    return take_catalog(w, s->catalog, changes_count);
}

/* The reason, without its advice. */
static void report_catalog_fault(const struct folder_walk *w) {
    const char *reason = w->catalog.reason, *advice = strstr(reason, ". ");
    walk_report(w, CATALOG_FILE ": %.*s", (int)(advice ? (size_t)(advice - reason) : strlen(reason)), reason);
}

/* The copy or the backup, whichever is newer. NULL: there is neither. */
static const struct catalog_snapshot *choose_older(const struct folder_walk *w,
                                                   const struct catalog_salvage *s,
                                                   const struct catalog_snapshot *copy) {
    /* A backup with more changes than the witness has is from a server that went on with a copy. */
    const struct catalog_snapshot *backup = w->source ? &w->source->catalog : NULL;
    const bool is_backup_better =
        backup && backup->found.changes_count > copy->found.changes_count &&
        (s->witnessed_count < 0 || backup->found.changes_count <= s->witnessed_count);
    return !copy->catalog || is_backup_better ? backup : copy;
}

static enum status take_salvaged(struct folder_walk *w, struct catalog_salvage *s,
                                 const struct catalog_snapshot *copy) {
    if (strcmp(w->catalog.reason, CATALOG_NEWER_REASON) == 0)
        return store_refuse(&w->call->error, ST_INVALID, "%s/" CATALOG_FILE ": " CATALOG_NEWER_REASON,
                            w->call->data_dir);

    s->older = choose_older(w, s, copy);
    w->rebuild.is_from_backup = s->older && s->older != copy;

    enum status st = catalog_salvage_run(s);
    if (!st && !copy->catalog)
        st = check_backup(w, s->catalog);
    if (st)
        return st;

    report_catalog_fault(w);
    if (!s->is_exact)
        return take_inexact(w, s, s->older == copy ? CATALOG_COPY_FILE : "the backup", 0);
    return take_exact(w, s, s->changes_count);
}

/* Repeats an earlier repair from its originals, if the backup is newer than the source of that one. */
static enum status rebuild_again(struct folder_walk *w, int originals_fd) {
    struct catalog_snapshot copy;
    const struct catalog_snapshot *backup = &w->source->catalog;
    const int64_t earlier_count = w->catalog.found.changes_count;
    struct catalog_salvage s = {.older = backup};
    if (backup->found.changes_count <= w->rebuild.source_count)
        return ST_OK;

    (void)catalog_copy_load(originals_fd, CATALOG_COPY_FILE, &copy); /* without one, the backup is better */
    enum status st = read_files(w, originals_fd, &copy, &s);
    const bool is_better = !st && choose_older(w, &s, &copy) == backup;
    if (is_better)
        st = catalog_salvage_run(&s);

    if (!st && is_better) {
        walk_report(w, CATALOG_FILE ": an earlier repair has rebuilt it %s",
                    w->rebuild.source_count > 0 ? "from older rows than the backup has" : "without a backup");
        w->rebuild.is_from_backup = true;
        w->rebuild.is_open = false;
        st = s.is_exact ? take_exact(w, &s, MAX(earlier_count + 1, s.changes_count))
                        : take_inexact(w, &s, "the backup", earlier_count);
    }

    catalog_close(s.catalog);
    mem_free(s.image.bytes);
    catalog_snapshot_release(&copy);
    return st;
}

/* Nothing has changed the result of an earlier rebuild, as long as its mark is found. */
static enum status continue_rebuild(struct folder_walk *w) {
    struct marked_originals originals;
    enum status st;
    if (!find_rebuild(w, &w->catalog, &originals, &st))
        return st;

    w->rebuild = (struct catalog_rebuild){.is_open = true, .source_count = originals.number};
    memcpy(w->rebuild.originals, originals.name, sizeof originals.name);
    st = w->source ? rebuild_again(w, originals.fd) : ST_OK;
    file_close(&originals.fd);
    return st;
}

static enum status replace_catalog(struct folder_walk *w, const struct catalog_snapshot *copy) {
    struct catalog_salvage s = {0};
    struct marked_originals originals = {.fd = -1};
    enum status st = read_files(w, w->dir_fd, copy, &s);
    const bool is_rebuilt = !st && copy->catalog && find_rebuild(w, copy, &originals, &st);
    file_close(&originals.fd);

    if (is_rebuilt || (!st && copy->catalog && copy->found.changes_count == s.witnessed_count)) {
        report_catalog_fault(w);
        walk_note(w, "restored from " CATALOG_COPY_FILE ", which %s",
                  is_rebuilt ? "an earlier repair has rebuilt" : "has all changes; nothing is lost");
        st = take_catalog(w, copy->catalog, copy->found.changes_count);
    } else if (!st) {
        st = take_salvaged(w, &s, copy);
    }

    catalog_close(s.catalog);
    mem_free(s.image.bytes);
    return !st && is_rebuilt ? continue_rebuild(w) : st;
}

enum status catalog_repair_run(struct folder_walk *w) {
    struct catalog_snapshot copy;
    enum status st = catalog_copy_load(w->dir_fd, CATALOG_COPY_FILE, &copy);
    if (st == ST_NOT_FOUND || st == ST_CORRUPT || file_is_unreadable(st))
        st = ST_OK;

    const enum status found = st ? st : catalog_snapshot_take(w->dir_fd, false, &w->catalog);
    st = found && found != ST_CORRUPT ? found : check_backup(w, found ? copy.catalog : w->catalog.catalog);

    const bool has_gone_back = !found && w->catalog.has_gone_back;
    w->repair->is_paused = has_gone_back || file_exists(w->dir_fd, STORE_PAUSE_FILE);
    if (w->files)
        w->files->has_gone_back = has_gone_back;

    if (!st && found)
        st = replace_catalog(w, &copy);
    else if (!st)
        st = continue_rebuild(w);
    catalog_snapshot_release(&copy);
    return walk_failed(w, st, CATALOG_FILE);
}

/* ---- adoption ---- */

enum status catalog_adoption_add(struct catalog_adoption *a, struct topic_number topic, int32_t partition) {
    char name[CATALOG_NAME_BYTES];
    struct folder_walk *w = a->walk;
    enum status st = ST_OK;
    if (a->count++ == 0) {
        /* The newer copy gets its other name only at the first change of the directory. */
        const bool is_copy_newer = catalog_copy_changes(w->dir_fd) > w->catalog.found.changes_count;
        (void)catalog_copy_load(w->dir_fd, is_copy_newer ? CATALOG_COPY_FILE : CATALOG_FORMER_FILE,
                                &a->former);
    }

    struct catalog *const others[] = {a->former.catalog, w->source ? w->source->catalog.catalog : NULL};
    for (size_t i = 0; !st && i < COUNT_OF(others); i++)
        st = others[i] ? catalog_copy_topic(others[i], topic, w->catalog.catalog) : ST_OK;

    int32_t known_count = 0;
    if (!st)
        st = catalog_snapshot_partitions(&w->catalog, topic, &known_count);
    if (!st)
        st = catalog_adopt(w->catalog.catalog, topic, partition + 1, name);
    if (st)
        return st;

    walk_note(w, "adopted as topic %s with %d or more partitions", name, partition + 1);
    if (known_count < 0)
        walk_note(w, "lost: its name and id, with its committed offsets and its records in the journal. ACLs "
                     "for the old name do not apply");
    else
        walk_note(w, "its ACLs can be missing. After a start without it, so can its commits and the "
                     "journal's records");
    w->call->has_other_loss = true;
    return ST_OK;
}

enum status catalog_adoption_finish(struct catalog_adoption *a, enum status st) {
    struct folder_walk *w = a->walk;
    catalog_snapshot_release(&a->former);
    if (st || a->count == 0)
        return st;

    w->repair->is_paused = true;
    st = catalog_add_streams(w->catalog.catalog, w->repair->stream);
    return st ? st : take_catalog(w, w->catalog.catalog, w->catalog.found.changes_count + 1);
}
