/*
 * The files of the journal: creation, checkpoints, and those that a crash has left. A file is renamed or
 * deleted only after all segments with entries in it were synced. It gets blocks only after its name was synced.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/random.h"
#include "store/core/file.h"
#include "store/journal.h"
#include "store/partition.h"
#include "store/store_impl.h"

#define ZEROS_BYTES   (256 * 1024)
#define RETRY_MS      1000
#define KEPT_RETRY_MS 60000 /* each check reads the whole journal */

void journal_init(struct journal *j) {
    pthread_mutex_init(&j->write_lock, NULL);
    pthread_mutex_init(&j->checkpoint_lock, NULL);
    fair_lock_init(&j->earlier_lock);
    fair_lock_init(&j->syncs.lock);
    atomic_init(&j->round, 1); /* a new partition has 0 */

    for (int i = 0; i < JOURNAL_FILES_MAX; i++)
        j->files[i].fd = -1;
}

void journal_release(struct journal *j) {
    for (int i = 0; i < JOURNAL_FILES_MAX; i++)
        file_close(&j->files[i].fd);
    journal_index_release(&j->earlier);
    mem_free(j->memory);

    pthread_rwlock_destroy(&j->syncs.lock);
    pthread_rwlock_destroy(&j->earlier_lock);
    pthread_mutex_destroy(&j->checkpoint_lock);
    pthread_mutex_destroy(&j->write_lock);
}

static enum status remove_name(const struct store *s, const char *name) {
    return unlinkat(s->env.dir_fd, name, 0) == 0 || errno == ENOENT ? ST_OK : file_status(errno);
}

/* ---- the partitions of a checkpoint ---- */

/* Zeroed is empty. */
struct partition_list {
    struct topic **topics; /* owned, each held */
    int32_t topics_count;
    struct partition **items; /* owned; of these topics */
    int32_t count, room;
};

/* All partitions for which is_listed is true. Release the list also after an error (ST_NO_MEMORY). */
static enum status list_partitions(struct store *s, bool (*is_listed)(struct partition *p),
                                   struct partition_list *out) {
    const enum status st = store_topics_in(s, UINT32_MAX, &out->topics, &out->topics_count);

    for (int32_t i = 0; i < out->topics_count; i++) {
        struct partition *p;
        for (int32_t index = 0; (p = topic_partition(out->topics[i], index)); index++) {
            if (!is_listed(p))
                continue;
            if (!mem_reserve(&out->items, &out->room, out->count + 1, sizeof(struct partition *)))
                return ST_NO_MEMORY;
            out->items[out->count++] = p;
        }
    }
    return st;
}

static void partition_list_release(struct partition_list *list) {
    for (int32_t i = 0; i < list->topics_count; i++)
        topic_unref(list->topics[i]);
    mem_free(list->topics);
    mem_free(list->items);
}

/* `between` is as for journal_sync_all. */
static enum status sync_journaled(struct store *s, void (*between)(struct store *s)) {
    struct partition_list list = {0};
    enum status st = list_partitions(s, partition_is_journaled, &list);
    if (!st)
        st = journal_sync_all(s, list.items, list.count, between);

    partition_list_release(&list);
    return st;
}

/* ST_CORRUPT: a repair needs these entries. A check that cannot be made keeps nothing. */
static enum status check_entries(struct store *s, const struct journal_index *x) {
    const enum status st = journal_check_segments(s, x);
    s->journal.is_kept = st != ST_OK;
    return st;
}

/* The same for the files of this run. */
static enum status check_files(struct store *s) {
    struct journal_index x = {0};
    const enum status st = journal_index_load(&x, s->env.dir_fd) ? ST_OK : check_entries(s, &x);
    journal_index_release(&x);
    return st;
}

static bool has_damage(struct partition *p) {
    struct store_damage damage;
    return partition_damage(p, &damage);
}

/* A checkpoint must be cheap, so it checks the segments only after a read has met corruption. */
static enum status check_files_after_damage(struct store *s) {
    struct partition_list list = {0};
    enum status st = list_partitions(s, has_damage, &list);
    if (!st && list.count > 0)
        st = check_files(s);

    partition_list_release(&list);
    return st;
}

/* ---- the files of earlier runs ---- */

/* The topic of an entry, held. NULL: the topic is deleted, or the entry before is of the same partition. */
static struct topic *topic_of_entry(struct store *s, int32_t i) {
    const struct journal_entry *e = &s->journal.earlier.entries[i];
    if (i > 0 && e->range.partition == e[-1].range.partition &&
        uuid_equal(&e->range.topic, &e[-1].range.topic))
        return NULL;
    return store_topic_by_id(s, &e->range.topic);
}

enum status journal_open(struct store *s) {
    struct journal *j = &s->journal;
    const enum status st = journal_index_load(&j->earlier, s->env.dir_fd);
    if (st)
        return st;
    atomic_store(&j->has_earlier, j->earlier.files_count > 0);

    for (int32_t i = 0; i < j->earlier.count; i++) {
        struct topic *t = topic_of_entry(s, i);
        if (t && j->earlier.entries[i].range.partition >= topic_partitions_count(t))
            t->has_stale_entries = true;
        topic_unref(t);
    }

    for (int32_t i = 0; i < j->earlier.files_count; i++)
        j->was_torn |= j->earlier.files[i].is_torn;

    for (int32_t i = 0; i < j->earlier.files_count && !j->damage.file[0]; i++) {
        const struct indexed_file *file = &j->earlier.files[i];
        j->damage =
            (struct store_damage){.offset = -1, .byte = file->damaged_byte, .error = file->read_error};
        if (file->damaged_byte >= 0)
            snprintf(j->damage.file, sizeof j->damage.file, "%s/%s", s->data_dir, file->name);
    }
    return ST_OK;
}

bool store_journal_damage(const struct store *s, struct store_damage *out) {
    *out = s->journal.damage;
    return out->file[0] != '\0';
}

bool store_journal_was_torn(const struct store *s) {
    return s->journal.was_torn;
}

enum status journal_replay(const struct partition *p, int64_t segment_base, int64_t from, int fd,
                           int64_t *end_out) {
    struct journal *j = &container_of(p->env, struct store, env)->journal;
    const struct journal_range range = {.topic = *p->topic_id,
                                        .segment_base = segment_base,
                                        .partition = p->index,
                                        .position = (uint32_t)from};

    pthread_rwlock_rdlock(&j->earlier_lock);
    const enum status st = journal_index_apply(&j->earlier, &range, fd, end_out);
    pthread_rwlock_unlock(&j->earlier_lock);
    return st;
}

int64_t journal_later_segment(const struct partition *p, int64_t from) {
    struct journal *j = &container_of(p->env, struct store, env)->journal;
    const struct journal_range range = {.topic = *p->topic_id, .segment_base = from, .partition = p->index};

    pthread_rwlock_rdlock(&j->earlier_lock);
    const struct journal_range *found = journal_index_first(&j->earlier, &range);
    const int64_t base = found ? found->segment_base : -1;
    pthread_rwlock_unlock(&j->earlier_lock);
    return base;
}

static bool has_earlier_entries(struct partition *p) {
    return journal_later_segment(p, 0) >= 0;
}

/* The sync opens each partition, and the opening replays its entries. */
static enum status remove_earlier(struct store *s) {
    struct journal *j = &s->journal;
    struct partition_list list = {0};
    if (!atomic_load(&j->has_earlier))
        return ST_OK;

    enum status st = list_partitions(s, has_earlier_entries, &list);
    if (!st)
        st = journal_sync_all(s, list.items, list.count, NULL);
    for (int32_t i = 0; !st && i < list.count; i++)
        if (!partition_deleted(list.items[i]) && list.items[i]->lacks_segment)
            st = ST_CORRUPT;
    partition_list_release(&list);
    if (!st && !s->accepts_loss) /* a damaged journal would stop the next start again */
        st = check_entries(s, &j->earlier);

    for (int32_t i = 0; !st && i < j->earlier.files_count; i++)
        st = remove_name(s, j->earlier.files[i].name);
    if (!st)
        st = file_sync_folder(s->env.dir_fd, ".");
    if (st)
        return st;

    pthread_rwlock_wrlock(&j->earlier_lock);
    journal_index_release(&j->earlier);
    pthread_rwlock_unlock(&j->earlier_lock);
    atomic_store(&j->has_earlier, false);
    return ST_OK;
}

/* ---- the files of this run, with checkpoint_lock ---- */

static void plan_make(struct store *s, struct journal_plan *out) {
    struct journal *j = &s->journal;
    const int64_t now_ms = clock_ms();
    *out = (struct journal_plan){.partitions_count = atomic_load(&j->partitions_count),
                                 .last_partitions_count = j->last_partitions_count,
                                 .free_bytes = file_free_bytes(s->env.dir_fd),
                                 .is_disk_full = now_ms < atomic_load(&j->full_until_ms),
                                 .is_growth_refused = j->is_growth_refused};

    for (int i = 0; i < JOURNAL_FILES_MAX; i++) {
        const struct journal_file *file = &j->files[i];
        const enum journal_state state = (enum journal_state)atomic_load(&file->state);
        out->files[i] =
            (struct planned_file){.state = state,
                                  .size_bytes = file->size_bytes,
                                  .used_bytes = state == JOURNAL_CLOSED ? file->used_bytes : 0,
                                  .entries_count = state == JOURNAL_CLOSED ? file->entries_count : 0,
                                  .idle_ms = now_ms - atomic_load(&file->used_ms)};
    }
}

static int files_count(const struct journal *j) {
    int count = 0;
    for (int i = 0; i < JOURNAL_FILES_MAX; i++)
        count += j->files[i].fd >= 0;
    return count;
}

enum status journal_file_write(const struct journal_file *file, const void *pages, int32_t bytes,
                               int32_t position) {
    enum status st = file_write_flat(file->fd, pages, (size_t)bytes, position);

    /* The disk's sectors or the machine's pages are larger than ours, so this file uses the page cache. */
    if (st && file_last_error() == EINVAL && fcntl(file->fd, F_SETFL, 0) == 0)
        st = file_write_flat(file->fd, pages, (size_t)bytes, position);
    return st;
}

/* The zeros are written, not only allocated. Otherwise each later sync would have to write metadata too. */
static enum status extend(struct journal_file *file, int32_t size_bytes) {
    static alignas(JOURNAL_PAGE_BYTES) uint8_t zeros[ZEROS_BYTES];
    enum status st = ST_OK;
    assert(size_bytes % ZEROS_BYTES == 0 && size_bytes <= JOURNAL_FILE_BYTES_MAX);

    for (int32_t at = file->size_bytes; !st && at < size_bytes; at += ZEROS_BYTES)
        st = journal_file_write(file, zeros, ZEROS_BYTES, at);
    if (!st)
        st = file_sync(file->fd);

    if (!st)
        file->size_bytes = size_bytes;
    return st;
}

static enum status remove_file(const struct store *s, struct journal_file *file) {
    char name[JOURNAL_NAME_BYTES];
    journal_name(file->seed, name);
    file_close(&file->fd);
    file->size_bytes = file->used_bytes = file->entries_count = 0;

    atomic_store(&file->state, JOURNAL_ABSENT);
    return remove_name(s, name);
}

static void make_ready(struct journal *j, struct journal_file *file) {
    assert(file->used_bytes == 0 && file->entries_count == 0);
    atomic_fetch_add(&j->usable_count, 1);
    atomic_store(&file->state, JOURNAL_READY);
}

static enum status create(struct store *s, int32_t size_bytes) {
    struct journal *j = &s->journal;
    char name[JOURNAL_NAME_BYTES];
    ASSERT_ALWAYS(files_count(j) < JOURNAL_FILES_MAX && !atomic_load(&j->has_earlier));
    struct journal_file *file = j->files;
    while (file->fd >= 0)
        file++;

    if (!j->memory) {
        j->memory = mem_take(JOURNAL_BLOCK_BYTES_MAX + JOURNAL_PAGE_BYTES);
        if (!j->memory)
            return ST_NO_MEMORY;
        j->block = j->memory + JOURNAL_PAGE_BYTES - (uintptr_t)j->memory % JOURNAL_PAGE_BYTES;
    }

    random_fill(&file->seed, sizeof file->seed);
    journal_name(file->seed, name);
    enum status st = file_open(s->env.dir_fd, name, O_WRONLY | O_CREAT | O_EXCL, &file->fd);
    if (st)
        return st;

    /* Where the file system cannot write past the page cache, this fails, and writes cost more CPU time. */
    fcntl(file->fd, F_SETFL, O_DIRECT);
    st = extend(file, size_bytes);
    if (!st)
        st = file_sync_folder(s->env.dir_fd, ".");

    atomic_store(&file->used_ms, clock_ms());
    if (st)
        (void)remove_file(s, file);
    else
        make_ready(j, file);
    return st;
}

/*
 * After the sync of its partitions. A file that cannot grow keeps its size. After an error it stays CLOSED,
 * because a power cut may bring back its old name.
 */
static enum status recycle(struct store *s, int i) {
    struct journal_file *file = &s->journal.files[i];
    char old_name[JOURNAL_NAME_BYTES], name[JOURNAL_NAME_BYTES];
    struct journal_plan plan;
    uint64_t seed;
    random_fill(&seed, sizeof seed);
    journal_name(file->seed, old_name);
    journal_name(seed, name);

    if (renameat(s->env.dir_fd, old_name, s->env.dir_fd, name) != 0)
        return file_status(errno);
    file->seed = seed;

    plan_make(s, &plan);
    if (journal_plan_doubles(&plan, i))
        (void)extend(file, 2 * file->size_bytes);
    file->used_bytes = file->entries_count = 0;

    const enum status st = file_sync_folder(s->env.dir_fd, ".");
    if (!st)
        make_ready(&s->journal, file);
    return st;
}

/* ---- growing and shrinking, with checkpoint_lock ---- */

/* The deletion needs no sync: a READY file that comes back after a power cut has no valid block. */
static void shrink(struct store *s) {
    struct journal *j = &s->journal;
    struct journal_plan plan;
    plan_make(s, &plan);

    for (int i; (i = journal_plan_surplus(&plan)) >= 0; plan_make(s, &plan)) {
        int expected = JOURNAL_READY;
        if (!atomic_compare_exchange_strong(&j->files[i].state, &expected, JOURNAL_ABSENT))
            continue;

        /* A file that cannot be deleted stays in use. Otherwise no later call would delete it. */
        char name[JOURNAL_NAME_BYTES];
        journal_name(j->files[i].seed, name);
        if (remove_name(s, name)) {
            atomic_store(&j->files[i].state, JOURNAL_READY);
            return;
        }
        atomic_fetch_sub(&j->usable_count, 1);
        file_close(&j->files[i].fd);
        j->files[i].size_bytes = 0;
    }
}

/* A journal that cannot grow only needs its checkpoints earlier, so no call fails. */
static void grow(struct store *s) {
    struct journal *j = &s->journal;
    struct journal_plan plan;
    int32_t size_bytes = 0;
    plan_make(s, &plan);
    const enum journal_growth growth = journal_plan_growth(&plan, &size_bytes);
    if (growth == GROWTH_NONE)
        return;

    const enum status st = growth == GROWTH_DUE ? create(s, size_bytes) : ST_NO_SPACE;
    if (st && !j->is_growth_refused && s->env.settings.on_journal_stunted)
        s->env.settings.on_journal_stunted(s->data_dir,
                                           growth == GROWTH_DUE ? store_cause(st) : "too little free space");
    j->is_growth_refused = st != ST_OK;

    if (growth == GROWTH_DUE && st == ST_NO_SPACE)
        store_journal_make_room(s);
}

static void resize(struct store *s) {
    shrink(s);
    grow(s);
}

/* The syncs of a checkpoint can take seconds, in which the writer needs further files. */
static void resize_after_news(struct store *s) {
    if (atomic_exchange(&s->journal.has_news, false))
        resize(s);
}

/* ---- checkpoints ---- */

/* A file that is closed during the syncs can have later entries, so it waits for the next checkpoint. */
static enum status recycle_closed(struct store *s) {
    struct journal *j = &s->journal;
    int closed[JOURNAL_FILES_MAX], count = 0;
    for (int i = 0; i < JOURNAL_FILES_MAX; i++)
        if (atomic_load(&j->files[i].state) == JOURNAL_CLOSED)
            closed[count++] = i;
    if (count == 0)
        return ST_OK;

    j->last_partitions_count = atomic_exchange(&j->partitions_count, 0);
    atomic_fetch_add(&j->round, 1);

    enum status st = sync_journaled(s, resize_after_news);
    if (!st)
        st = check_files_after_damage(s);
    for (int i = 0; !st && i < count; i++)
        st = recycle(s, closed[i]);
    return st;
}

static bool needs_checkpoint(struct store *s) {
    struct journal_plan plan;
    plan_make(s, &plan);
    return journal_plan_needs_checkpoint(&plan);
}

static bool lacks_first_files(struct journal *j) {
    return atomic_load(&j->is_wanted) && files_count(j) < JOURNAL_FILES_MIN;
}

static bool may_begin(struct store *s) {
    struct journal_plan plan;
    plan_make(s, &plan);
    return journal_plan_may_begin(&plan);
}

bool store_journal_is_due(struct store *s) {
    struct journal *j = &s->journal;
    return (atomic_load(&j->has_earlier) || atomic_load(&j->has_news)) &&
           clock_ms() >= atomic_load(&j->retry_ms);
}

void store_journal_review(struct store *s) {
    if (atomic_load(&s->journal.is_wanted))
        atomic_store(&s->journal.has_news, true);
}

void store_journal_make_room(struct store *s) {
    atomic_store(&s->journal.full_until_ms, clock_ms() + JOURNAL_IDLE_MS);
    store_journal_review(s);
}

enum status store_journal_checkpoint(struct store *s) {
    struct journal *j = &s->journal;
    pthread_mutex_lock(&j->checkpoint_lock);
    atomic_store(&j->has_news, false);
    j->is_kept = false;

    enum status st = remove_earlier(s);
    if (!st)
        resize(s);
    if (!st && needs_checkpoint(s)) {
        st = recycle_closed(s);
        shrink(s);
    }
    while (!st && lacks_first_files(j) && may_begin(s))
        st = create(s, JOURNAL_FILE_BYTES_MIN);

    const bool must_retry = st || lacks_first_files(j);
    if (must_retry)
        atomic_store(&j->retry_ms, clock_ms() + (j->is_kept ? KEPT_RETRY_MS : RETRY_MS));
    if (must_retry || needs_checkpoint(s))
        atomic_store(&j->has_news, true);
    pthread_mutex_unlock(&j->checkpoint_lock);
    return st;
}

enum status journal_empty(struct store *s) {
    struct journal *j = &s->journal;
    pthread_mutex_lock(&j->checkpoint_lock);

    pthread_mutex_lock(&j->write_lock);
    if (j->current && j->current->used_bytes > 0)
        journal_close_current(j);
    pthread_mutex_unlock(&j->write_lock);

    enum status st = remove_earlier(s);
    if (!st)
        st = recycle_closed(s);
    store_journal_review(s);
    pthread_mutex_unlock(&j->checkpoint_lock);
    return st;
}

enum status journal_remove(struct store *s) {
    struct journal *j = &s->journal;
    enum status st = remove_earlier(s);
    if (st || !j->memory)
        return st;

    st = sync_journaled(s, NULL);
    if (!st)
        st = check_files(s);
    for (int i = 0; !st && i < JOURNAL_FILES_MAX; i++)
        if (j->files[i].fd >= 0)
            st = remove_file(s, &j->files[i]);
    return st ? st : file_sync_folder(s->env.dir_fd, ".");
}
