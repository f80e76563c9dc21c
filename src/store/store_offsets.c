#include "store/store_offsets.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "store/core/file.h"
#include "store/offsets.h"
#include "store/store_impl.h"
#include "store/store_limits.h"

/* ---- open and close ---- */

uint64_t offsets_seed(void) {
    uint64_t seed;
    if (getrandom(&seed, sizeof seed, GRND_NONBLOCK) != (ssize_t)sizeof seed)
        seed = (uint64_t)clock_wall_ms() << 20 ^ (uint64_t)getpid();
    return seed;
}

static void offsets_free(struct offsets *o) {
    file_close(&o->file.fd);
    offset_table_release(&o->table);
    pthread_rwlock_destroy(&o->lock);
    pthread_mutex_destroy(&o->sync_lock);
    pthread_mutex_destroy(&o->write_lock);
    mem_free(o);
}

/* Iterate over the owner with this name, or over all owners (len -1). last: the previous one; NULL: begin. */
static struct offset_owner *next_owner(const struct offset_table *t, struct str name,
                                       const struct offset_owner *last) {
    if (name.len >= 0)
        return last ? NULL : offset_table_owner(t, name);
    return last ? last->hh.next : t->owners;
}

/* Remove offsets, owner by owner. lock (may be NULL) is taken for one owner at a time, so that readers wait only shortly. */
static int64_t remove_matches(struct offset_table *t, const struct offset_match *m, pthread_rwlock_t *lock) {
    int64_t count = 0;
    for (struct offset_owner *owner = next_owner(t, m->owner, NULL), *next; owner; owner = next) {
        next = next_owner(t, m->owner, owner);
        if (!offset_owner_has(owner, m))
            continue;
        if (lock)
            pthread_rwlock_wrlock(lock);
        count += offset_owner_remove(t, owner, m);
        if (lock)
            pthread_rwlock_unlock(lock);
    }
    return count;
}

enum status offsets_apply_change(void *user, const struct offsets_change *change) {
    struct offset_table *t = user;
    if (change->is_removal) {
        remove_matches(t, &change->removed, NULL);
        return ST_OK;
    }
    struct offset_owner *owner = offset_table_ensure_owner(t, change->set.owner);
    struct offset_node *n = owner ? offset_node_new(&change->set) : NULL;
    if (!n)
        return ST_NO_MEMORY;
    offset_table_put(t, owner, n);
    return ST_OK;
}

/* An earlier run may have seen a sync fail, so what it has not confirmed is written again (file.h). */
static enum status confirm(struct offsets *o) {
    struct reserve_use use = {.reserve = o->reserve, .share = RESERVE_ALL};
    enum status st;
    do
        st = file_write_again(o->file.fd, atomic_load(&o->synced_end), o->file.end);
    while (reserve_retry(&use, st));

    o->is_unconfirmed = st != ST_OK;
    atomic_fetch_add(&o->written, !st); /* so that the next sync is not left out */
    return st == ST_CORRUPT ? ST_IO : st;
}

static enum status load(struct offsets *o, int64_t synced_bytes, char *reason) {
    struct offsets_load in = {.apply = offsets_apply_change, .user = &o->table, .synced_bytes = synced_bytes};
    enum status st = offsets_file_load(&o->file, &in);
    if (st == ST_CORRUPT)
        snprintf(reason, OFFSETS_REASON_BYTES, "%s", in.reason);
    if (!st && in.torn_bytes > 0)
        st = file_cut(o->file.fd, o->file.end);
    if (st)
        return st;
    o->torn_bytes = in.torn_bytes;
    o->ends_marked = in.ends_marked;
    atomic_store(&o->end, o->file.end);
    atomic_store(&o->synced_end, in.synced_end);

    st = confirm(o);
    if (st) /* the first change tries again */
        return st == ST_NO_SPACE ? ST_OK : st;
    atomic_store(&o->synced_end, o->file.end);
    atomic_store(&o->synced, atomic_load(&o->written));
    return file_sync(o->file.fd);
}

/* Remove the owner's offsets of deleted topics and partitions, and with the last one the owner. */
static void remove_deleted(struct offset_table *t, struct offset_owner *owner,
                           int32_t (*partitions_of)(void *user, const struct uuid *topic), void *user) {
    for (const struct uuid *next = offset_owner_next_topic(owner, NULL); next;) {
        struct uuid topic = *next;
        struct offset_match deleted = {STR_NULL, &topic, partitions_of(user, &topic), INT32_MAX};
        next = offset_owner_next_topic(owner, &topic);
        if (offset_owner_has(owner, &deleted))
            offset_owner_remove(t, owner, &deleted);
    }
}

enum status offsets_open(struct reserve *reserve, int64_t synced_bytes,
                         int32_t (*partitions_of)(void *user, const struct uuid *topic), void *user,
                         struct offsets **out, char reason[OFFSETS_REASON_BYTES]) {
    struct offsets *o = mem_take_zeroed(1, sizeof *o);
    if (!o) {
        snprintf(reason, OFFSETS_REASON_BYTES, "%s", status_text(ST_NO_MEMORY));
        return ST_NO_MEMORY;
    }
    const int dir_fd = o->dir_fd = reserve->dir_fd;
    o->reserve = reserve;
    o->file.fd = -1;
    o->memory_max = limit_max(&store_offsets_limit);
    pthread_mutex_init(&o->write_lock, NULL);
    pthread_mutex_init(&o->sync_lock, NULL);
    fair_lock_init(&o->lock);
    offset_table_init(&o->table, offsets_seed());
    reason[0] = '\0';
    unlinkat(dir_fd, OFFSETS_FILE_NEW, 0); /* a crash has interrupted a rewrite; the old file is complete */
    enum status st = file_open(dir_fd, OFFSETS_FILE, O_RDWR, &o->file.fd);
    if (!st)
        st = load(o, synced_bytes, reason);
    else if (st == ST_NOT_FOUND)
        st = ST_OK;
    if (st) {
        char why[OFFSETS_REASON_BYTES / 2];
        snprintf(why, sizeof why, "%s", reason[0] ? reason : store_cause(st));
        const bool needs_repair = st == ST_CORRUPT && strcmp(why, OFFSETS_NEWER_REASON) != 0;
        snprintf(reason, OFFSETS_REASON_BYTES, OFFSETS_FILE ": the committed offsets can't be read: %s%s",
                 why, needs_repair ? ". Run `" STORE_REPAIR_COMMAND "`" : "");
        offsets_free(o);
        return st;
    }
    struct offset_owner *owner, *next;
    HASH_ITER(hh, o->table.owners, owner, next) {
        remove_deleted(&o->table, owner, partitions_of, user);
    }
    *out = o;
    return ST_OK;
}

static enum status offsets_sync(struct offsets *o) {
    int64_t wanted = atomic_load(&o->written);
    enum status st = ST_OK;
    pthread_mutex_lock(&o->sync_lock);
    if (atomic_load(&o->synced) < wanted) {
        /* This sync serves the waiting callers as well. `end` is read last, so it includes the counted changes. */
        int64_t upto = atomic_load(&o->written), end = atomic_load(&o->end);
        st = atomic_load(&o->closed) ? ST_IO : file_sync(o->file.fd);
        if (!st) {
            atomic_store(&o->synced, upto);
            atomic_store(&o->synced_end, end);
        } else {
            atomic_store(&o->closed, true);
            st = ST_IO;
        }
    }
    pthread_mutex_unlock(&o->sync_lock);
    return st;
}

/* An empty entry says that everything before it was synced, so that a bad byte there is recognized as damage. */
void offsets_note_synced(struct offsets *o) {
    const struct offsets_entry none = {0};
    pthread_mutex_lock(&o->write_lock);
    if (o->file.fd >= 0 && !o->ends_marked && !o->is_unconfirmed && !offsets_sync(o) &&
        !atomic_load(&o->closed)) {
        o->ends_marked = !offsets_file_append(&o->file, &none, o->file.end);
        if (!o->ends_marked && file_cut(o->file.fd, o->file.end))
            atomic_store(&o->closed, true);
        atomic_store(&o->end, o->file.end);
    }
    pthread_mutex_unlock(&o->write_lock);
}

bool offsets_sync_all(struct offsets *o) {
    offsets_note_synced(o);
    return o->file.fd < 0 || (!atomic_load(&o->closed) && !o->is_unconfirmed && !file_sync(o->file.fd));
}

void offsets_close(struct offsets *o) {
    if (!o)
        return;
    offsets_note_synced(o);
    offsets_free(o);
}

/* ---- changes, with write_lock ---- */

enum status offsets_replace_file(struct offsets *o, struct offsets_file *with) {
    if (renameat(o->dir_fd, OFFSETS_FILE_NEW, o->dir_fd, OFFSETS_FILE) != 0)
        return file_status(errno) == ST_NO_SPACE ? ST_NO_SPACE : ST_IO;
    file_close(&o->file.fd);
    o->file = *with;
    with->fd = -1;
    o->ends_marked = o->is_unconfirmed = false;
    atomic_store(&o->end, o->file.end);
    atomic_store(&o->synced_end, o->file.end);
    if (file_sync_folder(o->dir_fd, ".")) {
        atomic_store(&o->closed, true); /* after a power cut, the old file may be back */
        return ST_IO;
    }
    atomic_store(&o->synced, atomic_load(&o->written));
    return ST_OK;
}

static enum status make_file(struct offsets *o) {
    struct offsets_file made;
    enum status st = offsets_file_make(o->dir_fd, offsets_seed(), &made);
    if (!st)
        st = offsets_file_finish(&made);
    if (!st) {
        pthread_mutex_lock(&o->sync_lock);
        st = offsets_replace_file(o, &made);
        pthread_mutex_unlock(&o->sync_lock);
    }
    if (made.fd >= 0)
        unlinkat(o->dir_fd, OFFSETS_FILE_NEW, 0);
    file_close(&made.fd);
    return st == ST_NOT_FOUND ? ST_IO : st;
}

static enum status write_once(struct offsets *o, const struct offsets_entry *e) {
    if (atomic_load(&o->closed))
        return ST_IO;
    enum status st = o->file.fd < 0 ? make_file(o) : o->is_unconfirmed ? confirm(o) : ST_OK;
    if (st)
        return st;
    st = offsets_file_append(&o->file, e, atomic_load(&o->synced_end));
    if (st) {
        /* If the written part cannot be cut off, it would follow later, shorter entries. */
        if (file_cut(o->file.fd, o->file.end))
            atomic_store(&o->closed, true);
        return st;
    }
    o->ends_marked = false;
    atomic_store(&o->end, o->file.end);
    atomic_fetch_add(&o->written, 1);
    return ST_OK;
}

static enum status write_entry(struct offsets *o, const struct offsets_entry *e, enum reserve_share share) {
    struct reserve_use use = {.reserve = o->reserve, .share = share};
    enum status st;
    do
        st = write_once(o, e);
    while (reserve_retry(&use, st));
    return st;
}

/* Release write_lock, and rewrite the file if that is due. */
static void unlock_change(struct offsets *o) {
    bool due = offsets_rewrite_is_due(o);
    o->rewriting = o->rewriting || due;
    pthread_mutex_unlock(&o->write_lock);
    if (due)
        offsets_rewrite(o);
}

/* ---- setting ---- */

/* An offset that is ready to be put into the table. */
struct pending {
    struct offset_node *node;   /* owned until it is put */
    struct offset_owner *owner; /* borrowed */
};

static enum status prepare_nodes(const struct store_offset *offsets, int32_t count, struct pending *pending,
                                 struct offsets_entry *e) {
    enum status st = ST_OK;
    for (int32_t i = 0; !st && i < count; i++) {
        const struct store_offset *o = &offsets[i];
        bool valid = o->owner.len >= 1 && o->owner.len <= STORE_OWNER_BYTES_MAX &&
                     o->metadata.len <= STORE_METADATA_BYTES_MAX && o->partition >= 0;
        st = valid ? offsets_entry_set(e, o) : ST_INVALID;
        if (!st && !(pending[i].node = offset_node_new(&offsets[i])))
            st = ST_NO_MEMORY;
    }
    return st;
}

/*
 * Whether the offsets fit into memory. Those that add nothing fit even above the limit. A shorter one makes no
 * room for the others, because it may occur twice.
 */
static bool fits(const struct offsets *o, const struct pending *pending, int32_t count) {
    const int64_t free_bytes = o->memory_max - o->table.memory_bytes;
    int64_t added_bytes = 0;
    for (int32_t i = 0; i < count; i++)
        added_bytes += offset_node_bytes(pending[i].node);

    for (int32_t i = 0; added_bytes > free_bytes && i < count; i++) {
        const struct offset_node *n = pending[i].node;
        const struct offset_node *old = offset_owner_find(pending[i].owner, &n->topic, n->partition);
        if (old)
            added_bytes -= offset_node_bytes(old->metadata_len < n->metadata_len ? old : n);
    }

    assert(added_bytes >= 0);
    return added_bytes == 0 || added_bytes <= free_bytes;
}

static enum status prepare_owners(struct offsets *o, const struct store_offset *offsets, int32_t count,
                                  struct pending *pending) {
    for (int32_t i = 0; i < count; i++) {
        if (i > 0 && str_equal(offsets[i].owner, offsets[i - 1].owner)) {
            pending[i].owner = pending[i - 1].owner;
            continue;
        }
        pending[i].owner = offset_table_owner(&o->table, offsets[i].owner);
        if (pending[i].owner)
            continue;
        pthread_rwlock_wrlock(&o->lock);
        pending[i].owner = offset_table_ensure_owner(&o->table, offsets[i].owner);
        pthread_rwlock_unlock(&o->lock);
        if (!pending[i].owner)
            return ST_NO_MEMORY;
    }
    return ST_OK;
}

/* Remove owners that were created for a failed change. Each is looked up, because an owner may occur several times. */
static void drop_empty_owners(struct offsets *o, const struct store_offset *offsets, int32_t count) {
    pthread_rwlock_wrlock(&o->lock);
    for (int32_t i = 0; i < count; i++) {
        struct offset_owner *owner = offset_table_owner(&o->table, offsets[i].owner);
        if (owner)
            offset_table_drop_if_empty(&o->table, owner);
    }
    pthread_rwlock_unlock(&o->lock);
}

static enum status set_locked(struct offsets *o, const struct store_offset *offsets, int32_t count,
                              struct pending *pending, const struct offsets_entry *e,
                              enum reserve_share share) {
    enum status st = prepare_owners(o, offsets, count, pending);
    if (!st && !fits(o, pending, count)) {
        limit_warn(&store_offsets_limit, LINT("offsets", count));
        st = ST_POLICY;
    }
    if (!st)
        st = write_entry(o, e, share);
    if (st) {
        drop_empty_owners(o, offsets, count);
        return st;
    }
    pthread_rwlock_wrlock(&o->lock);
    for (int32_t i = 0; i < count; i++) {
        offset_table_put(&o->table, pending[i].owner, pending[i].node);
        pending[i].node = NULL;
    }
    pthread_rwlock_unlock(&o->lock);
    return ST_OK;
}

/* With write_lock: whether the stored offset is at least this one. */
static bool is_reached(const struct offsets *o, const struct store_offset *offset) {
    const struct offset_owner *owner = offset_table_owner(&o->table, offset->owner);
    const struct offset_node *n = owner ? offset_owner_find(owner, &offset->topic, offset->partition) : NULL;
    return n && n->offset >= offset->offset;
}

static enum status set_or_advance(struct offsets *o, const struct store_offset *offsets, int32_t count,
                                  enum reserve_share share, bool only_ahead) {
    assert(!only_ahead || count == 1);

    struct offsets_entry e = {0};
    if (count <= 0)
        return count == 0 ? ST_OK : ST_INVALID;
    struct pending *pending = mem_take_zeroed((size_t)count, sizeof *pending);
    enum status st = pending ? prepare_nodes(offsets, count, pending, &e) : ST_NO_MEMORY;
    if (!st) {
        pthread_mutex_lock(&o->write_lock);
        st = only_ahead && is_reached(o, offsets) ? ST_OK : set_locked(o, offsets, count, pending, &e, share);
        unlock_change(o);
    }
    for (int32_t i = 0; pending && i < count; i++)
        mem_free(pending[i].node);
    mem_free(pending);
    offsets_entry_release(&e);
    return st;
}

enum status offsets_set(struct offsets *o, const struct store_offset *offsets, int32_t count,
                        enum reserve_share share) {
    return set_or_advance(o, offsets, count, share, false);
}

enum status store_offset_advance(struct store *s, const struct store_offset *offset) {
    return set_or_advance(s->offsets, offset, 1, RESERVE_HALF, true);
}

enum status store_offsets_set(struct store *s, const struct store_offset *offsets, int32_t count) {
    return offsets_set(s->offsets, offsets, count, RESERVE_HALF);
}

struct offsets_touch {
    struct offset_owner *owner;
    int64_t wall_ms;
    struct offsets_entry entry;
};

static enum status touch_record(void *user, const struct store_offset *o) {
    struct offsets_touch *t = user;
    struct store_offset touched = *o;
    touched.committed_ms = t->wall_ms;
    return o->committed_ms < t->wall_ms ? offsets_entry_set(&t->entry, &touched) : ST_OK;
}

static enum status touch_node(void *user, const struct store_offset *o) {
    const struct offsets_touch *t = user;
    if (o->committed_ms < t->wall_ms)
        offset_owner_find(t->owner, &o->topic, o->partition)->committed_ms = t->wall_ms;
    return ST_OK;
}

enum status store_offsets_touch(struct store *s, struct str owner, int64_t wall_ms, int32_t *count_out) {
    struct offsets *o = s->offsets;
    pthread_mutex_lock(&o->write_lock);
    struct offsets_touch t = {.owner = offset_table_owner(&o->table, owner), .wall_ms = wall_ms};
    enum status st = t.owner ? offset_owner_each(t.owner, touch_record, &t) : ST_OK;
    if (!st && t.entry.count > 0)
        st = write_entry(o, &t.entry, RESERVE_HALF);

    if (!st && t.entry.count > 0) {
        pthread_rwlock_wrlock(&o->lock);
        st = offset_owner_each(t.owner, touch_node, &t);
        pthread_rwlock_unlock(&o->lock);
    }
    unlock_change(o);

    if (!st)
        *count_out = (int32_t)t.entry.count;
    offsets_entry_release(&t.entry);
    return st;
}

bool store_offsets_failed(const struct store *s) {
    return atomic_load(&s->offsets->closed);
}

enum status store_offsets_sync(struct store *s) {
    return offsets_sync(s->offsets);
}

/* ---- removing ---- */

static bool any_matches(const struct offset_table *t, const struct offset_match *m) {
    for (const struct offset_owner *owner = next_owner(t, m->owner, NULL); owner;
         owner = next_owner(t, m->owner, owner))
        if (offset_owner_has(owner, m))
            return true;
    return false;
}

/* anyway: remove the offsets from memory even if the file cannot be written. */
static enum status offsets_remove(struct offsets *o, const struct offset_match *m, bool anyway,
                                  int64_t *count_out) {
    struct offsets_entry e = {0};
    int64_t count = 0;
    enum status st = offsets_entry_remove(&e, m);
    if (st && !anyway)
        return st;
    pthread_mutex_lock(&o->write_lock);
    if (any_matches(&o->table, m)) {
        if (!st)
            st = write_entry(o, &e, RESERVE_HALF);
        if (!st || anyway)
            count = remove_matches(&o->table, m, &o->lock);
    }
    unlock_change(o);
    offsets_entry_release(&e);
    *count_out = count;
    return st;
}

enum status store_offsets_remove(struct store *s, struct str owner, const struct uuid *topic,
                                 int32_t partition, int32_t *count_out) {
    int64_t count = 0;
    struct offset_match m = {owner, topic, partition, partition};
    if (partition == -1) {
        m.first = 0;
        m.last = INT32_MAX;
    }
    if ((owner.len < 0 && !topic) || (partition >= 0 && !topic) || partition < -1)
        return ST_INVALID;
    enum status st = ST_OK;
    if (owner.len != 0 && owner.len <= STORE_OWNER_BYTES_MAX)
        st = offsets_remove(s->offsets, &m, false, &count);
    if (!st && count_out)
        *count_out = count < INT32_MAX ? (int32_t)count : INT32_MAX;
    return st;
}

/* Whether the offset has expired. *out matches it. */
static bool match_expired(const struct offset_table *t, const struct store_offset *o, int64_t before_ms,
                          struct offset_match *out) {
    const struct offset_owner *owner = o->owner.len > 0 ? offset_table_owner(t, o->owner) : NULL;
    const struct offset_node *n = owner ? offset_owner_find(owner, &o->topic, o->partition) : NULL;
    *out = (struct offset_match){o->owner, &o->topic, o->partition, o->partition};
    return n && n->committed_ms <= before_ms;
}

enum status store_offsets_expire(struct store *s, const struct store_offset *offsets, int32_t count,
                                 int64_t before_ms, int32_t *count_out) {
    struct offsets *o = s->offsets;
    struct offsets_entry e = {0};
    struct offset_match m;
    int64_t expired = 0;
    enum status st = ST_OK;
    pthread_mutex_lock(&o->write_lock);
    for (int32_t i = 0; !st && i < count; i++)
        if (match_expired(&o->table, &offsets[i], before_ms, &m))
            st = offsets_entry_remove(&e, &m);
    if (!st && e.count > 0)
        st = write_entry(o, &e, RESERVE_HALF);
    for (int32_t i = 0; !st && e.count > 0 && i < count; i++)
        if (match_expired(&o->table, &offsets[i], before_ms, &m))
            expired += remove_matches(&o->table, &m, &o->lock);
    unlock_change(o);
    offsets_entry_release(&e);
    *count_out = (int32_t)expired;
    return st;
}

void offsets_partitions_gone(struct offsets *o, const struct uuid *topic, int32_t first) {
    struct offset_match m = {STR_NULL, topic, first, INT32_MAX};
    int64_t count;
    (void)offsets_remove(o, &m, true, &count);
}

/* The file can still have offsets that are gone from the table, so the removal is written in any case. */
enum status offsets_partitions_new(struct offsets *o, const struct uuid *topic, int32_t first) {
    const struct offset_match m = {STR_NULL, topic, first, INT32_MAX};
    struct offsets_entry e = {0};
    enum status st = offsets_entry_remove(&e, &m);

    pthread_mutex_lock(&o->write_lock);
    if (!st && o->file.fd >= 0)
        st = write_entry(o, &e, RESERVE_HALF);
    if (!st)
        remove_matches(&o->table, &m, &o->lock);
    unlock_change(o);

    offsets_entry_release(&e);
    return st ? st : offsets_sync(o);
}

/* ---- reading ---- */

enum status store_offset_get(struct store *s, struct str owner, const struct uuid *topic, int32_t partition,
                             struct arena *a, struct store_offset *out) {
    struct offsets *o = s->offsets;
    enum status st = ST_NOT_FOUND;
    struct store_offset found;
    if (owner.len < 1)
        return ST_NOT_FOUND;
    pthread_rwlock_rdlock(&o->lock);
    const struct offset_owner *of = offset_table_owner(&o->table, owner);
    const struct offset_node *n = of ? offset_owner_find(of, topic, partition) : NULL;
    if (n) {
        offset_view(of, n, &found);
        found.owner = owner;
        found.metadata = found.metadata.len > 0 ? arena_text(a, found.metadata) : STR("");
        st = found.metadata.len < 0 ? ST_NO_MEMORY : ST_OK;
    }
    pthread_rwlock_unlock(&o->lock);
    if (!st)
        *out = found;
    return st;
}

enum status store_offsets_each(struct store *s, struct str owner,
                               enum status (*fn)(void *, const struct store_offset *), void *user) {
    struct offsets *o = s->offsets;
    enum status st = ST_OK;
    pthread_rwlock_rdlock(&o->lock);
    for (const struct offset_owner *at = next_owner(&o->table, owner, NULL); !st && at;
         at = next_owner(&o->table, owner, at))
        st = offset_owner_each(at, fn, user);
    pthread_rwlock_unlock(&o->lock);
    return st;
}

enum status store_offsets_owners_in(struct store *s, const struct uuid *topic,
                                    enum status (*fn)(void *, struct str owner), void *user) {
    struct offsets *o = s->offsets;
    const struct offset_match m = {STR_NULL, topic, 0, INT32_MAX};
    enum status st = ST_OK;

    pthread_rwlock_rdlock(&o->lock);
    for (const struct offset_owner *at = o->table.owners; !st && at; at = at->hh.next)
        if (at->root && (!topic || offset_owner_has(at, &m))) /* without a root, a change is being prepared */
            st = fn(user, (struct str){at->name, at->name_len});
    pthread_rwlock_unlock(&o->lock);
    return st;
}

enum status store_offsets_owners(struct store *s, enum status (*fn)(void *, struct str owner), void *user) {
    return store_offsets_owners_in(s, NULL, fn, user);
}

int64_t store_offsets_cut_bytes(const struct store *s) {
    return s->offsets->torn_bytes;
}
