/* The committed offsets in a walk. A corrupt file is written again from its valid entries.
 * A further repair can still take the lost commits from a better backup. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/search.h"
#include "store/inspect/folder_walk.h"
#include "store/inspect/offsets_seed.h"
#include "store/offsets.h"
#include "store/rewind.h"
#include "store/store_impl.h"

#define LOST_COMMITS_MARK "lost-commits"

/* ---- commits by partition ---- */

static int compare_commits(const void *a, const void *b) {
    const struct offset_node *x = ((const struct walk_commit *)a)->node,
                             *y = ((const struct walk_commit *)b)->node;
    const int order = memcmp(x->topic.b, y->topic.b, sizeof x->topic.b);
    return order != 0 ? order : compare_i32(&x->partition, &y->partition);
}

static struct walk_commit find_commit(const struct offset_table *t, const struct store_offset *o) {
    const struct offset_owner *owner = offset_table_owner(t, o->owner);
    return (struct walk_commit){owner ? offset_owner_find(owner, &o->topic, o->partition) : NULL, owner};
}

static enum status each_commit(struct offset_table *t, offset_fn *fn, void *user) {
    offset_table_begin(t);
    return offset_table_continue(t, fn, user);
}

static enum status list_commit(void *walk, const struct store_offset *o) {
    struct folder_walk *w = walk;
    if (!MEM_RESERVE(w->commits, w->commits_room, w->commits_count + 1))
        return ST_NO_MEMORY;

    w->commits[w->commits_count++] = find_commit(&w->offsets, o);
    return ST_OK;
}

const struct walk_commit *walk_next_commit(const struct folder_walk *w, const struct walk_commit *last) {
    const struct offset_node node = {.topic = w->topic->id, .partition = w->partition};
    const struct walk_commit key = {.node = &node};
    if (!last)
        return search_find(&key, w->commits, (size_t)w->commits_count, sizeof key, compare_commits);
    return last + 1 < w->commits + w->commits_count && compare_commits(&key, last + 1) == 0 ? last + 1 : NULL;
}

int64_t walk_committed_end(const struct folder_walk *w) {
    int64_t end = 0;
    for (const struct walk_commit *c = walk_next_commit(w, NULL); c; c = walk_next_commit(w, c)) {
        struct store_offset o;
        offset_view(c->owner, c->node, &o);
        end = end_known_from(&o) > end ? end_known_from(&o) : end;
    }
    return end;
}

/* ---- a corrupt file ---- */

struct offsets_repair {
    struct folder_walk *walk;
    struct offset_table *valid; /* gets the valid entries; borrowed */
    struct offsets_salvage salvage;
    struct offset_table parsed; /* from corrupt entries */
    struct offset_table latest; /* set behind the last corruption, so nothing lost has replaced them */
    struct offset_table backup;
    int64_t latest_lost_bytes; /* of the salvage, when `latest` was begun */
    int64_t restored_count;
    int64_t repaired_ms; /* wall clock: of an earlier repair */
};

static void clear_table(struct offset_table *t) {
    offset_table_release(t);
    offset_table_init(t, offsets_seed());
}

/* A commit of the backup does not count if the file has it or a later one, or removes it behind the corruption. */
static enum status outdate_backup(struct offsets_repair *r, const struct offsets_change *change) {
    if (change->is_removal)
        return r->salvage.lost_bytes > 0 ? offsets_apply_change(&r->backup, change) : ST_OK;

    const struct store_offset *o = &change->set;
    const struct offset_node *saved = find_commit(&r->backup, o).node;
    const struct offsets_change removal = {.is_removal = true,
                                           .removed = {o->owner, &o->topic, o->partition, o->partition}};
    const bool is_outdated =
        saved && (saved->committed_ms < o->committed_ms ||
                  (saved->committed_ms == o->committed_ms && saved->offset == o->offset));
    return is_outdated ? offsets_apply_change(&r->backup, &removal) : ST_OK;
}

static enum status apply_valid(void *repair, const struct offsets_change *change) {
    struct offsets_repair *r = repair;
    if (r->latest_lost_bytes != r->salvage.lost_bytes)
        clear_table(&r->latest);
    r->latest_lost_bytes = r->salvage.lost_bytes;

    enum status st = outdate_backup(r, change);
    if (!st)
        st = offsets_apply_change(&r->latest, change);
    return st ? st : offsets_apply_change(r->valid, change);
}

static enum status restore_commit(void *repair, const struct store_offset *o) {
    struct offsets_repair *r = repair;
    if (find_commit(&r->latest, o).node)
        return ST_OK;

    r->restored_count++;
    return offsets_apply_change(&r->walk->offsets, &(struct offsets_change){.set = *o});
}

static enum status require_in(void *table, const struct store_offset *o) {
    return find_commit(table, o).node ? ST_OK : ST_NOT_FOUND;
}

/* The corruption can be in a parsed commit's own topic or partition. */
static enum status require_if_real(void *walk, const struct store_offset *o) {
    struct folder_walk *w = walk;
    const struct walk_commit found = find_commit(&w->offsets, o);
    if (found.node || !found.owner)
        return found.node ? ST_OK : ST_NOT_FOUND;
    return o->partition < catalog_snapshot_partitions_by_id(&w->catalog, &o->topic) ? ST_NOT_FOUND : ST_OK;
}

static void note_loss(struct offsets_repair *r) {
    struct folder_walk *w = r->walk;
    int64_t count = 0;
    w->call->has_other_loss = true;
    walk_note(w,
              "lost: commits in the corrupt or missing bytes, unless later ones have replaced them. %" PRId64
              " committed offsets stay. A group without one starts at its auto.offset.reset",
              w->offsets.count);
    if (r->restored_count > 0)
        walk_note(w, "restored from the backup: %" PRId64 " of these committed offsets", r->restored_count);

    for (const struct offset_owner *o = r->parsed.owners; o; o = o->hh.next)
        if (offset_owner_each(o, require_if_real, w))
            walk_note_group(w, o, "has probably lost a committed offset; set it before the group starts",
                            &count);
    for (const struct offset_owner *o = w->offsets.owners; o; o = o->hh.next)
        if (offset_owner_each(o, require_in, &r->latest))
            walk_note_group(w, o, "may have an earlier commit again, also one from before a reset", &count);
    walk_note_more_groups(w, count);
}

static enum status salvage_file(struct offsets_file *f, struct offsets_salvage *s) {
    const enum status st = f->fd >= 0 ? offsets_seed_find(f) : ST_OK;
    return st || f->fd < 0 ? st : offsets_file_salvage(f, s);
}

/* Fill the tables of r from a corrupt file and from the backup. Call salvage_release also after an error. */
static enum status salvage_tables(struct offsets_repair *r, struct offsets_file *file) {
    struct offsets_file of_backup = {.fd = r->walk->source ? r->walk->source->offsets_fd : -1};
    r->salvage = (struct offsets_salvage){.valid = {.apply = apply_valid, .user = r},
                                          .unchecked = {.apply = offsets_apply_change, .user = &r->parsed}};
    offset_table_init(&r->parsed, offsets_seed());
    offset_table_init(&r->latest, offsets_seed());
    offset_table_init(&r->backup, offsets_seed());

    /* A backup has the seed of its source, until that file is rewritten. */
    enum status st = salvage_file(
        &of_backup, &(struct offsets_salvage){.valid = {.apply = offsets_apply_change, .user = &r->backup}});
    file->seed = of_backup.seed;
    if (!st)
        st = salvage_file(file, &r->salvage);
    if (r->latest_lost_bytes != r->salvage.lost_bytes)
        clear_table(&r->latest);
    return st;
}

static void salvage_release(struct offsets_repair *r) {
    offset_table_release(&r->parsed);
    offset_table_release(&r->latest);
    offset_table_release(&r->backup);
}

/* Fill w->offsets from the valid entries, and from the backup. is_cut: the end of the file is missing. */
static enum status salvage_commits(struct folder_walk *w, struct offsets_file *file, bool is_cut) {
    struct offsets_repair r = {.walk = w, .valid = &w->offsets};
    clear_table(&w->offsets);
    enum status st = salvage_tables(&r, file);
    if (is_cut)
        clear_table(&r.latest);

    const bool has_loss = is_cut || r.salvage.lost_bytes > 0 || r.salvage.valid_bytes == 0;
    if (!st && has_loss)
        st = each_commit(&r.backup, restore_commit, &r);
    if (!st && has_loss)
        note_loss(&r);
    else if (!st)
        walk_note(w, "all commits are valid");

    if (!st && has_loss && w->files)
        st = repair_files_mark(w->files, NULL, LOST_COMMITS_MARK, 0);
    salvage_release(&r);
    return st;
}

static enum status write_commits(struct folder_walk *w) {
    const int dir_fd = w->target ? w->target->dir_fd : w->dir_fd;
    struct offsets_file to;
    offset_table_begin(&w->offsets);

    enum status st = offsets_file_make(dir_fd, offsets_seed(), &to);
    if (!st)
        st = offsets_copy_table(&w->offsets, NULL, &to);
    if (!st)
        st = offsets_file_append(&to, &(struct offsets_entry){0}, to.end);
    if (!st)
        st = offsets_file_finish(&to);
    file_close(&to.fd);

    if (!st && w->files)
        st = repair_files_replace(w->files, OFFSETS_FILE, OFFSETS_FILE_NEW);
    else if (!st && renameat(dir_fd, OFFSETS_FILE_NEW, dir_fd, OFFSETS_FILE) != 0)
        st = file_status(errno);
    if (st)
        unlinkat(dir_fd, OFFSETS_FILE_NEW, 0);

    /* The new file is shorter, which a repeated repair must not take for a loss. */
    return !st && w->files && w->list.is_present ? backup_list_allow(dir_fd, OFFSETS_FILE) : st;
}

/* ---- a better backup, after the file was repaired ---- */

/* A server may have run since the repair. Its commits stay, and those in a later backup were never lost. */
static enum status restore_late(void *repair, const struct store_offset *o) {
    struct offsets_repair *r = repair;
    const struct offset_node *now = find_commit(&r->walk->offsets, o).node;
    const bool has_partition = o->partition < catalog_snapshot_partitions_by_id(&r->walk->catalog, &o->topic);
    if (!has_partition || o->committed_ms > r->repaired_ms || (now && now->committed_ms >= o->committed_ms))
        return ST_OK;

    const int64_t count_before = r->restored_count;
    const enum status st = restore_commit(r, o);
    return st || r->restored_count == count_before
               ? st
               : offsets_apply_change(r->valid, &(struct offsets_change){.set = *o});
}

static void note_restored_late(struct offsets_repair *r) {
    int64_t count = 0;
    walk_report(r->walk,
                OFFSETS_FILE ": the backup has committed offsets that an earlier repair can have lost");
    walk_note(r->walk, "restored from the backup: %" PRId64 " committed offsets", r->restored_count);

    for (const struct offset_owner *o = r->valid->owners; o; o = o->hh.next)
        walk_note_group(r->walk, o, "gets a commit of the backup, also if the group was deleted since",
                        &count);
    walk_note_more_groups(r->walk, count);
}

/* Compares the backup with the corrupt file that the earlier repair has kept. */
static enum status restore_after_repair(struct folder_walk *w, int originals_fd) {
    struct offset_table restored;
    struct offsets_repair r = {.walk = w, .valid = &restored};
    struct offsets_file original = {.fd = -1};
    enum status st = file_written_ms(originals_fd, LOST_COMMITS_MARK, &r.repaired_ms);
    if (!st)
        st = file_open(originals_fd, OFFSETS_FILE, O_RDONLY, &original.fd);
    if (st && st != ST_NOT_FOUND)
        return st;

    offset_table_init(&restored, offsets_seed());
    st = salvage_tables(&r, &original);
    clear_table(&restored);
    if (r.salvage.lost_bytes == 0) /* so its end was missing */
        clear_table(&r.latest);

    if (!st)
        st = each_commit(&r.backup, restore_late, &r);
    if (!st && r.restored_count > 0)
        note_restored_late(&r);
    if (!st && r.restored_count > 0 && w->files)
        st = write_commits(w);

    salvage_release(&r);
    offset_table_release(&restored);
    file_close(&original.fd);
    return st;
}

static enum status consult_backup(struct folder_walk *w) {
    struct marked_originals originals;
    enum status st = repair_files_find(w->dir_fd, LOST_COMMITS_MARK, &originals);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;

    st = restore_after_repair(w, originals.fd);
    file_close(&originals.fd);
    return st;
}

/* ---- the check ---- */

/* ST_CORRUPT: see load->reason. */
static enum status check_file(struct folder_walk *w, struct offsets_file *file, struct offsets_load *load,
                              bool *is_cut_out) {
    enum status st = file_open(w->dir_fd, OFFSETS_FILE, O_RDONLY, &file->fd);
    walk_check_list(w);
    struct listed_file *listed = backup_list_find(&w->list, OFFSETS_FILE);
    load->synced_bytes = listed ? listed->size_bytes : 0;
    if (!st)
        st = offsets_file_load(file, load);
    if (st && st != ST_CORRUPT && st != ST_NOT_FOUND)
        return st;

    /* No server deletes the file, so a backup also shows that it is missing. */
    const bool is_listed_longer = listed && listed->fault != LISTED_OK;
    const bool is_missing = st == ST_NOT_FOUND && w->source && w->source->offsets_fd >= 0;
    *is_cut_out = is_listed_longer || is_missing || (load->torn_bytes == 0 && file->end < load->synced_end);
    if (is_listed_longer) {
        listed->is_reported = true;
        listed_file_problem(listed, load->reason);
    } else if (is_missing) {
        snprintf(load->reason, sizeof load->reason, "the file is missing");
    } else if (!st && load->torn_bytes >= OFFSETS_ENTRY_HEADER_BYTES && walk_is_stopped(w)) {
        snprintf(load->reason, sizeof load->reason,
                 "the end is damaged from byte %" PRId64 " on; a start cuts it off", file->end);
    }
    return load->reason[0] ? ST_CORRUPT : ST_OK;
}

enum status walk_offsets(struct folder_walk *w) {
    struct offsets_file file = {.fd = -1};
    struct offsets_load load = {.apply = offsets_apply_change, .user = &w->offsets};
    bool is_cut = false;

    enum status st = check_file(w, &file, &load, &is_cut);
    if (st == ST_CORRUPT) {
        walk_report(w, OFFSETS_FILE ": %s", load.reason);
        st = salvage_commits(w, &file, is_cut);
        if (st == ST_INVALID)
            st = store_refuse(&w->call->error, st, "%s: " OFFSETS_FILE " was " OFFSETS_NEWER_REASON,
                              w->call->data_dir);
        if (!st && (w->target || w->files))
            st = write_commits(w);
    } else if (!st && w->target && file.fd >= 0) {
        st = backup_target_offsets(w->target, &file);
    } else if (!st && w->source && w->source->offsets_fd >= 0) {
        st = consult_backup(w);
    }
    file_close(&file.fd);

    if (!st)
        st = each_commit(&w->offsets, list_commit, w);
    if (!st && w->commits_count > 0)
        qsort(w->commits, (size_t)w->commits_count, sizeof *w->commits, compare_commits);
    return walk_failed(w, st, OFFSETS_FILE);
}
