/* What the files of backend/embedded share. */
#ifndef BACKEND_EMBEDDED_EMBEDDED_IMPL_H
#define BACKEND_EMBEDDED_EMBEDDED_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "backend/coordination.h"
#include "backend/embedded/cleaner.h"
#include "backend/embedded/embedded.h"
#include "backend/embedded/gathering.h"
#include "backend/embedded/producers.h"
#include "backend/embedded/read_ahead.h"
#include "backend/embedded/refused_batches.h"
#include "backend/embedded/shared_pages.h"
#include "backend/embedded/uptime.h"
#include "backend/topic_use.h"
#include "base/histogram.h"
#include "base/logging.h"
#include "base/sorted.h"
#include "net/timer.h"
#include "net/work.h"
#include "wire/compress.h"

#define UPKEEP_MS ((int64_t)60 * 1000) /* between two looks at the disk, retention and compaction */

/* Periodic work on all partitions, one run at a time. */
struct background {
    struct work work;
    struct timer timer; /* on the home loop */
    int64_t period_ms;
    enum work_kind kind;
    struct embedded *backend;
    void (*run)(struct embedded *b);
    _Atomic bool busy; /* queued or running */
};

/* Changes of committed offsets, in the order of the calls (group_offsets.c). One job writes them, another one syncs what has been written. */
struct offset_changes {
    pthread_mutex_t lock;          /* for the following; never held over I/O */
    struct link queue, unsynced;   /* offset_change */
    struct link writing, syncing;  /* taken by a job */
    bool is_writing, is_syncing;   /* a job is queued or runs */
    struct link deferred, opening; /* as queue and writing, for the job that opens partitions */
    bool is_opening;
    _Atomic int32_t deferred_counts[1024]; /* changes in these two lists, by a hash of their group */
    struct work write_work, open_work, sync_work;
    int64_t (*now_ms)(void);         /* monotonic; tests replace it */
    int64_t start_ms, wall_ahead_ms; /* by now_ms; the wall clock minus now_ms at the start */
    struct uptime earlier_runs;      /* constant after the start */
    _Atomic int64_t reset_wall_ms;   /* of the last offset_ages_reset; INT64_MIN: none */
};

#define CHECKPOINT_HELPERS 3 /* more syncs at a time would delay the journal's on a disk with a quota */

/* A job that takes a part of a checkpoint's syncs. */
struct checkpoint_helper {
    struct work work;
    struct store *store;
    _Atomic bool is_busy; /* queued or running */
};

/* The partitions that wait for the journal, and its jobs (sync.c). */
struct journal_jobs {
    pthread_mutex_t lock;   /* for the next three; never held over I/O */
    struct loop *submitter; /* runs submit_op at the end of its iteration; NULL: none */
    struct link queue;      /* partition_writer.sync_work.link */
    bool is_writing;        /* the job is queued or runs */
    struct work write_work, checkpoint_work;
    struct op submit_op;
    struct gathering gathering;
    _Atomic bool is_checkpointing; /* the same for the other job */
    enum status checkpoint_status; /* of the last one; only that job uses this */
    struct checkpoint_helper helpers[CHECKPOINT_HELPERS];
};

/* Settings of consumer groups (group_settings.c). */
struct configured_groups {
    pthread_mutex_t changes; /* held over a change of the catalog; only in the work pool */
    pthread_mutex_t lock;    /* for the rows; taken after `changes`, never held over I/O */
    struct sorted rows;      /* struct configured_group *, by name; owned */
};

/* Members of groups (group_members.c). */
struct stored_groups {
    struct coordination coordination;
    struct link loaded; /* struct loaded_group, in the arena, until the coordinator is attached */
    struct arena arena;
    pthread_mutex_t saving; /* held over a save, and for the following */
    bool is_failing;        /* the last save of groups has failed */
    int64_t saved_run_ms;   /* so much of this run is in the stored uptime */
};

/* Settings that clients have set on brokers (rules.c). */
struct stored_defaults {
    pthread_mutex_t changes; /* held over a change of the catalog */
    pthread_mutex_t lock;    /* for the next three; taken after `changes`, never held over I/O */
    struct arena arena;
    struct setting_list list; /* in the arena */
    struct topic_rules rules; /* of a Kafka topic without settings */
    _Atomic uint64_t version; /* grows after each change */
};

struct embedded {
    struct backend base;
    struct store *store;
    struct embedded_settings settings; /* texts owned */
    struct str stream;
    char *cluster_id;    /* owned */
    struct uuid cluster; /* topic ids are derived from it */
    struct op start_op;  /* starts the timers on the home loop */
    struct background upkeep, sync, compaction;
    struct cleaner cleaner;
    int disk_steps; /* of report_disk */
    struct journal_jobs journal;
    _Atomic int32_t syncing_count; /* partitions with a sync job */
    struct refused_batches refused;
    struct shared_pages pages;
    struct read_ahead ahead;
    int64_t expired_producers_count; /* since the last mem_trim; only upkeep uses this */
    _Atomic int64_t slow_until_us;   /* monotonic; until then no loop writes records */
    struct offset_changes offset_changes;
    struct configured_groups configured_groups;
    struct stored_groups stored_groups;
    struct stored_defaults defaults;
    _Atomic bool stopping;
    _Atomic bool disk_was_full;                   /* a write of records found no space; see disk_is_full */
    struct histogram syncs;                       /* of records */
    struct counter failed_appends, damaged_reads; /* since the start */
    _Atomic int64_t skipped_count; /* messages that reads left out, because they cannot be records (H-15) */
};

static inline struct embedded *embedded_of(struct backend *b) {
    return container_of(b, struct embedded, base);
}

/* ---- calls.c ---- */

/* Run a call of backend.h in the work pool, and complete it. call begins with its struct op. Blocks only if there is no memory. */
void job_start(enum work_kind kind, struct backend *b, void *call,
               void (*run)(struct embedded *b, void *call));

/* access_ask for a topic, and for a name without a topic. */
enum status topic_may(struct embedded *b, const struct access_user *user, enum user_action action,
                      const struct topic *t);
enum status missing_topic_may(struct embedded *b, const struct access_user *user, enum user_action action,
                              struct str name);

/*
 * Find a part's topic, held, and its partition unless partition_out is NULL. part begins with a struct backend_part. Returns NULL after setting the
 * part's status: ST_NOT_FOUND, ST_UNKNOWN_ID, or as access_may.
 */
struct topic *part_topic(struct embedded *b, const struct access_user *user, enum user_action action,
                         void *part, struct partition **partition_out);

/* Whether such a part has no error, and its partition exists but is not open yet. Allowed on a loop. */
bool part_needs_opening(struct embedded *b, const void *part);

/* Set the status of each part to the result of change, for topics on which the user may do the action. */
typedef enum status topic_change(struct embedded *b, struct topic *t, void *call, void *part);
void change_topics(struct embedded *b, const struct access_user *user, enum user_action action, void *call,
                   void *parts, int32_t count, size_t part_bytes, topic_change *change);
#define CHANGE_TOPICS(b, action, call, change)                                             \
    change_topics((b), (call)->user, (action), (call), (call)->parts, (call)->parts_count, \
                  sizeof *(call)->parts, (change))

/* Call fn for all partitions, of Iggy clients' streams as well. */
void each_partition(struct embedded *b,
                    void (*fn)(struct embedded *b, struct topic *t, struct partition *p, void *user),
                    void *user);

/* The free and total bytes of the file system at path. False: unknown. */
bool disk_measure(const char *path, int64_t *free_bytes_out, int64_t *size_bytes_out);

/* Whether records are refused for lack of space, or will be at once. Blocks. */
bool disk_is_full(struct embedded *b);

/* ---- rules.c ---- */

/* What the settings of a topic and the defaults demand now. Any thread; allowed on a loop. */
struct topic_rules rules_of_topic(struct embedded *b, const struct topic *t);
/* The same if the topic were in Kafka's stream, or in another one. */
struct topic_rules rules_in_stream(struct embedded *b, const struct topic *t, bool is_kafkas);
/* At least 1, and grows when the rules change. Read the version before the rules. */
uint64_t rules_version(const struct embedded *b, const struct topic *t);
/* Log the topics that keeps_all excludes from compaction. ST_NO_MEMORY. */
MUST_USE enum status rules_report_kept(struct embedded *b);

/* The texts stay borrowed. NULL: out of memory. */
MUST_USE struct backend_setting *settings_to_backend(const struct store_topic_settings *from,
                                                     struct arena *a);
/* Make one change. s has room for an item that is added. ST_AGAIN: the value is not `before`; ST_NO_MEMORY. */
MUST_USE enum status settings_change(struct store_topic_settings *s, struct arena *a,
                                     const struct backend_change *change);

void defaults_init(struct stored_defaults *d); /* on zeroed memory */
void defaults_release(struct stored_defaults *d);
/* Load the defaults, store all changes or none, and apply the result. Blocks. Statuses as store_topic_set. */
MUST_USE enum status defaults_update(struct embedded *b, const struct backend_change *changes, int32_t count);
enum status embedded_defaults(struct backend *b, struct arena *a, struct setting_list *out);

/* ---- stream_change.c ---- */

/*
 * At the start, after defaults_update: if the last run had another stream as Kafka's, the topics of both
 * streams keep the rules that delete less (L-35). Blocks. Statuses as store_topic_set.
 */
MUST_USE enum status stream_change_settle(struct embedded *b);

/* ---- append.c ---- */

/* The writer of a partition, in the memory beside the struct partition (partition_user). */
struct partition_writer {
    pthread_mutex_t lock;        /* for the next seven; never held over I/O */
    struct link queue, unsynced; /* append_item: to write; written and to sync */
    struct link readers;         /* awaited_end, see sync.c */
    struct link watchers;        /* watched_partition, see watch.c */
    bool is_writing, is_syncing; /* a job is queued or runs */
    bool write_waits;            /* the write job has ended, and the sync job submits it again */
    _Atomic bool has_producers;  /* the sync job does not only serve readers */
    struct work write_work, sync_work;
    struct op write_op;       /* the write job while it is on a loop */
    struct link syncing;      /* append_item: taken from unsynced by the sync job */
    struct embedded *backend; /* set with the first job, as partition */
    struct partition *partition;
    struct topic *write_topic, *sync_topic; /* held while is_writing, is_syncing */
    _Atomic int failure;                    /* enum status of the last append, for embedded_check */
    _Atomic int64_t failure_ms;             /* when an append last failed */
    _Atomic int64_t awaited_ms;             /* monotonic; when a reader's wait for a sync last ended */
    int64_t next_blocked_report_ms;         /* only for report_blocked_retention */
    struct work writeback_work;
    struct topic *_Atomic writeback_topic; /* held while that work is queued or runs; otherwise NULL */
    struct cleaner_entry cleaning;
    struct partition_producers producers;
    struct partition_pages pages;
    /* Used only by the write job: */
    bool holds_producers; /* it has their lock */
    struct topic_rules rules;
    uint64_t rules_version;        /* 0: not read yet */
    struct log_limit damage_limit; /* of report_damage */
};

void writer_init(void *writer);    /* store_settings.user_init */
void writer_release(void *writer); /* store_settings.user_release */

static inline struct partition_writer *writer_of(struct partition *p) {
    return partition_user(p);
}

/* ---- sync.c ---- */

/* Sync the partition soon, in the work pool, unless it has a sync job. Any thread. */
void writer_sync(struct embedded *b, struct topic *t, struct partition *p);

/* A call that waits until records of its partitions are visible. Zeroed, it waits for nothing. */
struct sync_wait {
    struct op op;               /* the caller initializes it before sync_wait_end */
    _Atomic int32_t left_count; /* of its ends, plus 1 from the first sync_wait_add to sync_wait_end */
};

/* One partition of such a call. */
struct awaited_end {
    struct link link; /* in partition_writer.readers */
    struct sync_wait *wait;
    int64_t offset;
};

/*
 * Make the records before the offset, which is at most partition_end, visible. This shares the sync of any
 * producer. `end` must stay in place until the wait has ended. One thread at a time for a wait.
 */
void sync_wait_add(struct embedded *b, struct sync_wait *wait, struct topic *t, struct partition *p,
                   int64_t offset, struct awaited_end *end);

/*
 * False: nothing was added. Otherwise wait->op runs on its loop when each end is visible, or its sync has
 * failed, and the caller must not use the wait before that.
 */
MUST_USE bool sync_wait_end(struct sync_wait *wait);

void journal_jobs_init(struct journal_jobs *jobs);    /* on zeroed memory */
void journal_jobs_release(struct journal_jobs *jobs); /* while no job runs */

/* Submit a checkpoint of the journal if one is due, and helpers for a long one. Any thread. */
void journal_jobs_check(struct embedded *b);

/* ---- watch.c ---- */

/* Wake the watches of a partition: those that have enough data now, or all if the partition was deleted. Any thread. */
void watchers_wake(struct partition_writer *w, bool deleted);

/* ---- read.c ---- */

/* Release the records of a read, but keep its topics and partitions. */
void read_drop_records(struct backend_read *r);

/* The partition that a part was read from. NULL: the part has an error. */
struct partition *read_partition(const struct backend_read *r, int32_t part);

/* ---- gaps.c ---- */

/*
 * As partition_read_visible, but without the batches that compaction has left without a record from offset on. Some
 * clients crash on those, or ask for them again and again. Only the last batch of the log always stays.
 * is_first: of its response, so one batch may exceed bytes_max.
 */
MUST_USE enum status gaps_read(struct partition *p, int64_t offset, int64_t bytes_max, bool is_first,
                               bool wait, struct store_read *out);

/* An offset from which an open partition has count records, or its start. Blocks. As partition_read. */
MUST_USE enum status gaps_find_last(struct partition *p, int64_t count, int64_t *offset_out);

/* ---- report.c: log lines ---- */

/*
 * The field `stream`, for each line whose topic can be in any stream: Kafka's tools would find another topic
 * of that name. The field borrows from `memory`, and is empty if the stream was deleted.
 */
struct log_field report_stream_field(const struct topic *t, struct stream_info *memory);
#define LSTREAM(t) report_stream_field((t), &(struct stream_info){0})

/* Log that something failed with st in this thread. At most one line a second for all partitions. */
void report_failure(const struct topic *t, const struct partition *p, const char *what, enum status st);

/* In the upkeep: warn if future timestamps block retention. At most one line a day for a partition. */
void report_blocked_retention(const struct topic *t, struct partition *p, int64_t retention_ms);

/*
 * The field `solution` of the lines about corrupt records. The backup comes first, because it saves
 * what the journal has of them, and shows what else is corrupt.
 */
#define REPAIR_SOLUTION                                                                                 \
    "with the server's settings, run iggy-gateway-kafka backup NEW_DIR, and only then stop the server " \
    "and run " STORE_REPAIR_COMMAND " --from=NEW_DIR"

/* store_settings.on_read_failure. At most one line a second of each kind. */
void report_read_failure(const char *path, const char *cause, bool is_rebuilt);

/* store_settings.on_journal_stunted. */
void report_journal_stunted(const char *data_dir, const char *cause);

/* store_settings.on_journal_kept. */
void report_journal_kept(const char *path);

/* store_settings.on_files_exceeded. */
void report_files_exceeded(int32_t files_max);

/* Count a call that returned ST_CORRUPT, and log the place of the damage, at most once a minute for each partition. */
void report_damage(struct embedded *b, const struct topic *t, struct partition *p);

/* Log st, the result of a change of committed offsets in this thread, if it is a fault of the disk. */
void report_offsets(const struct embedded *b, enum status st);

/* Return store_catalog_failed, and log that failure. Blocks. */
bool report_catalog(const struct embedded *b);

/* For upkeep: check for STORE_PAUSE_FILE, and log an error while it exists; log a failed store_catalog_copy. */
void report_pause(const struct embedded *b);
void report_catalog_copy(const struct embedded *b, enum status st);

/* Log that store_open has upgraded the catalog. */
void report_conversion(const char *data_dir, int64_t from_version, int64_t to_version);

/* Log how store_open has ended an interrupted restore. */
void report_restore(const char *data_dir, const struct restore_outcome *outcome);

/* Log what store_open has repaired after a crash. */
void report_recovery(const struct store *s);

/* Warn when the free space of the disk falls below 10 %, and again below 5 %. *steps: the warnings given so far; 0 at first. */
void report_disk(const char *path, int64_t free_bytes, int64_t total_bytes, int *steps);

/* ---- the functions of backend.h ---- */

#define CALL(name) void embedded_##name(struct backend *b, struct backend_##name *call);
BACKEND_CALLS(CALL)
#undef CALL
void embedded_read_release(struct backend *b, struct backend_read *r);
bool embedded_group_has_offsets(struct backend *b, struct str group);
struct backend_group_settings embedded_group_settings(struct backend *b, struct str group);
enum status embedded_configured_groups(struct backend *b, struct arena *a, struct str **out,
                                       int32_t *count_out);
uint32_t embedded_stream_id(struct backend *b);
bool topic_is_kafkas(struct embedded *b, const struct topic *t); /* in the stream that Kafka clients see */
void embedded_write_limits(const struct backend *b, FILE *to);
void embedded_write_metrics(const struct backend *b, const struct access_user *user, FILE *to);

/* ---- group_settings.c ---- */

void configured_groups_init(struct configured_groups *c);
/* Load the settings of the store. ST_NO_MEMORY, ST_CORRUPT, ST_IO. */
MUST_USE enum status configured_groups_load(struct configured_groups *c, struct store *s);
void configured_groups_change(struct embedded *b, void *call); /* backend_configure_groups. Blocks */
void configured_groups_write_limit(struct configured_groups *c, FILE *to); /* any thread */
void configured_groups_release(struct configured_groups *c);

/* ---- group_members.c ---- */

/* Read the groups of the store. The caller releases the arena, also after ST_NO_MEMORY, ST_CORRUPT, ST_IO. */
MUST_USE enum status stored_groups_load(struct embedded *b);

/* Stores the uptime if at least unsaved_ms of this run are missing in it. Blocks. A later call retries. */
void stored_groups_save_uptime(struct embedded *b, int64_t unsaved_ms);

/* ---- group_offsets.c ---- */

/* The age of offsets is counted from now on: start_ms by now_ms, and wall_ms by the wall clock. */
void offset_changes_init(struct offset_changes *c, int64_t (*now_ms)(void), int64_t wall_ms);
void offset_changes_release(struct offset_changes *c); /* while no change is in progress */

/* The time in which offsets have aged until now. Any thread. */
struct uptime offset_ages_uptime(const struct offset_changes *c);

/* The age of all offsets begins again, for this run. Any thread. */
void offset_ages_reset(struct offset_changes *c);

/* The same for one group, and stored but not synced. Blocks. The rest is as for store_offsets_touch. */
MUST_USE enum status offset_ages_reset_group(struct embedded *b, struct str group, int32_t *count_out);
#endif
