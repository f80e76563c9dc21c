/*
 * The embedded log: streams, topics and partitions in one data folder. Calls block, unless they are allowed on a loop, and may be made on any thread.
 *
 * A partition is a series of segments. A segment is a file of batches, each with a small header of ours: format, length, offset, checksum. The store does not
 * interpret the batches. The catalog (names, ids, settings) is a SQLite file. Files and recovery: docs/internals/STORE.md.
 */
#ifndef STORE_STORE_H
#define STORE_STORE_H

#include "base/arena.h"
#include "base/base.h"
#include "store/core/common.h"

struct store;
struct topic;
struct partition;
struct store_state;

#define STORE_FORMAT_KAFKA 2 /* a Kafka record batch, magic 2 */
#define STORE_FORMAT_IGGY  3 /* an Iggy batch */

struct store_settings {
    const char *data_dir;
    bool catalog_only; /* for users and single values: no topic is loaded, and no crash is recovered */
    /* For topics without the settings segment.bytes and segment.ms: */
    int64_t segment_bytes; /* seal a segment before an append that would exceed this */
    int64_t segment_ms;    /* or when its first batch is older than this; <= 0: never */
    int32_t files_max;     /* unused active segments that stay open; the least recently used one is closed */
    bool hides_unsynced;   /* partition_visible_end is the end of the durable records */
    /* Memory beside each partition for the caller (partition_user). The functions may be NULL. */
    size_t user_bytes;
    void (*user_init)(void *user);    /* on zeroed memory, before the partition can be found */
    void (*user_gone)(void *user);    /* the partition was deleted. Short; any thread */
    void (*user_release)(void *user); /* before the memory is freed */
    int64_t (*now_wall_ms)(void);     /* tests: the clock for the age of segments; NULL: clock_wall_ms */

    /*
     * Optional: fill in the state for all batches of an open partition (partition_state.h). The offset is at
     * least partition_end at the time of the call. It may read the partition, but must not change it. Any
     * thread; may block.
     */
    enum status (*user_state)(struct partition *p, struct store_state *out);

    /* Optional. store_open calls it right after an upgrade of the catalog, and can still fail later. */
    void (*on_converted)(const char *data_dir, int64_t from_version, int64_t to_version);

    /* Optional. store_open has found an interrupted restore, and has ended it. It can still fail later. */
    void (*on_restore_ended)(const char *data_dir, const struct restore_outcome *outcome);

    /*
     * Optional: a file of a partition could not be opened or read, and partition_damage does not show that.
     * is_rebuilt: the file is derived from the log, so no call fails. Any thread; it must not call the store.
     */
    void (*on_read_failure)(const char *path, const char *cause, bool is_rebuilt);

    /* Optional, and as the last one: the journal needs a further file, and has not got it. Once until it grows. */
    void (*on_journal_stunted)(const char *data_dir, const char *cause);

    /* Optional, and as the last one: the journal stays, because it has records that are corrupt in this file. */
    void (*on_journal_kept)(const char *path);

    /* Optional, and as the last one: more than files_max partitions have got appends in this run. Only once. */
    void (*on_files_exceeded)(int32_t files_max);
};

/* Why a store did not open: one sentence with the path and the cause. A long path loses its middle. */
struct store_error {
    char text[768];
};

/*
 * Open the data folder, and create it if it is missing. Partitions are opened when they are first used, so the time does not grow with the log.
 * Only after a crash, the journal is read, and some partitions with committed offsets are opened at once
 * (rewind.h).
 * ST_IN_USE: by another process; ST_INVALID: not a folder; ST_CORRUPT: the catalog or the journal is damaged, or of a newer version; ST_READ_ONLY; ST_NO_SPACE; ST_IO;
 * ST_NO_MEMORY. All of them fill in error.
 */
MUST_USE enum status store_open(const struct store_settings *settings, struct store **out,
                                struct store_error *error);

/* Sync and close everything. Topics must have been released, and no call may be running. Takes NULL. */
void store_close(struct store *s);

/*
 * Whether the catalog takes no changes, because its files can't be written or synced. After a failure, each call
 * tries them again. Records are refused too while a deletion that has failed may take effect at the next start.
 */
bool store_catalog_failed(struct store *s);

/*
 * Bring the catalog's second copy up to date. Call this about once a minute, in one thread at a time.
 * ST_CORRUPT: the catalog is; ST_NO_SPACE; ST_IO; ST_NO_MEMORY. After an error the old copy stays.
 */
MUST_USE enum status store_catalog_copy(struct store *s);

/*
 * Whether STORE_PAUSE_FILE exists. store_is_paused returns the result of the last store_check_pause, or of the
 * start, and is allowed on a loop.
 */
bool store_check_pause(struct store *s);
bool store_is_paused(const struct store *s);

/* Whether the last run had no clean shutdown, or a repair has followed it. False for a backup. Any thread. */
bool store_follows_crash(const struct store *s);

/* Folders of deleted topics that store_open removed, because a crash had interrupted the deletion. */
int32_t store_leftovers_removed(const struct store *s);

/* The leader epoch of all partitions in this run: 0 at first, and one more after each crash. */
int32_t store_leader_epoch(const struct store *s);

/*
 * Whether appends are refused because the store has used its reserve of disk space, and cannot get it back yet.
 * The other calls that make room work meanwhile.
 */
bool store_lacks_reserve(struct store *s);

/* Whether a file could grow by so many bytes now. Unlike statvfs, this also shows a quota. Blocks. */
bool store_has_room(struct store *s, int64_t bytes);

/* Call this about once a minute. Blocks. */
void store_upkeep(struct store *s);

/* Bytes that partition_retain has deleted since the start. */
int64_t store_retired_bytes(const struct store *s);

/* How often a file of a partition could not be opened for a read, or not be read, since the start. */
int64_t store_failed_reads(const struct store *s);

/* Values in the catalog. The second is the setting CLUSTER_ID of the last start, or empty, and hides the first. */
#define STORE_CLUSTER_ID_KEY    "cluster.id"
#define STORE_CONFIGURED_ID_KEY "cluster.id.configured"

/* Single values in the catalog, for example the cluster id. *out: owned by the caller (mem_free); NULL: not set. Statuses as store_topic_create. */
MUST_USE enum status store_value_get(struct store *s, const char *key, char **out);
MUST_USE enum status store_value_set(struct store *s, const char *key, const char *value);

/* ---- streams ---- */

struct stream_info {
    uint32_t id;             /* from 1, never used again */
    int64_t created_us;      /* wall clock */
    uint64_t created_change; /* the store_change that created the stream; 0: before the start */
    char name[256];          /* terminated */
};

#define STORE_STREAMS_MAX 100000

/* Names have 1 to 255 bytes, none of them zero: ST_BAD_NAME. Others as store_topic_create. */
MUST_USE enum status store_stream_ensure(struct store *s, struct str name); /* create it if it is missing */
/* ST_EXISTS; ST_POLICY: there are STORE_STREAMS_MAX. out may be NULL. */
MUST_USE enum status store_stream_create(struct store *s, struct str name, struct stream_info *out);
/* ST_NOT_FOUND; ST_EXISTS: another stream has the name. */
MUST_USE enum status store_stream_rename(struct store *s, uint32_t id, struct str name);
/* ST_NOT_FOUND; ST_IN_USE: the stream has topics. */
MUST_USE enum status store_stream_delete(struct store *s, uint32_t id);

/* False: there is none. Allowed on a loop. */
bool store_stream_by_name(struct store *s, struct str name, struct stream_info *out);
bool store_stream_by_id(struct store *s, uint32_t id, struct stream_info *out);

/* All streams in the order of their ids. *out: owned by the caller (mem_free). ST_NO_MEMORY. */
MUST_USE enum status store_streams(struct store *s, struct stream_info **out, int32_t *count_out);

/* ---- topics ---- */

/* Never changes, and is valid as long as the topic is held. After a rename, topic_info returns another one. */
struct topic_info {
    const char *name; /* terminated */
    struct str name_str;
    struct uuid id;
    uint32_t stream_id, topic_id; /* Iggy's numbers */
    int64_t created_us;           /* wall clock */
    uint64_t created_change;      /* as in stream_info */
};

/* Names and partitions of all topics together, including renamed and removed ones of existing topics. They use half a GiB of memory. */
#define STORE_PARTS_MAX 500000

/*
 * Create a topic in an existing stream, completely or not at all, also after a crash.
 * out  held for the caller (topic_unref); may be NULL
 * ST_EXISTS; ST_NOT_FOUND: no such stream; ST_BAD_NAME; ST_INVALID: a negative count; ST_POLICY: STORE_PARTS_MAX; ST_IO, ST_NO_SPACE, ST_READ_ONLY,
 * ST_CORRUPT, ST_NO_MEMORY: nothing has changed
 */
struct store_topic_new {
    struct str stream, name;
    int32_t partitions_count;
    const struct store_setting *settings; /* borrowed */
    int32_t settings_count;
    struct uuid cluster; /* a part of the topic's id, which is a hash */
};
MUST_USE enum status store_topic_create(struct store *s, const struct store_topic_new *topic,
                                        struct topic **out);

/* Delete the topic and its files. Threads that hold it get ST_NOT_FOUND from now on. ST_NOT_FOUND. Others as store_topic_create. */
MUST_USE enum status store_topic_delete(struct store *s, struct topic *t);

/* ST_NOT_FOUND; ST_EXISTS; ST_BAD_NAME; ST_POLICY: renamed 10,000 times since the start, or STORE_PARTS_MAX. Others as store_topic_create. */
MUST_USE enum status store_topic_rename(struct store *s, struct topic *t, struct str name);

/*
 * Add partitions. ST_INVALID: the topic has as many already; ST_NOT_FOUND; ST_POLICY: STORE_PARTS_MAX, or over
 * 10,000 were removed since the start, whose memory is freed with the topic. Others as store_topic_create.
 */
MUST_USE enum status store_topic_grow(struct store *s, struct topic *t, int32_t partitions_count);

/*
 * Remove partitions from the end, with their records and committed offsets. Their readers and writers get ST_NOT_FOUND.
 * ST_INVALID: the topic does not have more; ST_NOT_FOUND. Others as store_topic_create.
 */
MUST_USE enum status store_topic_shrink(struct store *s, struct topic *t, int32_t partitions_count);

/* Find and hold a topic. NULL: there is none. Allowed on a loop. */
struct topic *store_topic_find(struct store *s, struct str stream, struct str name);
struct topic *store_topic_in(struct store *s, uint32_t stream_id, struct str name);
struct topic *store_topic_by_id(struct store *s, const struct uuid *id);
struct topic *store_topic_by_number(struct store *s, uint32_t stream_id, uint32_t topic_id);

/* All topics of a stream by name, or by id (stream_id UINT32_MAX: of all streams). *out: owned by the caller (mem_free), each topic held. ST_NO_MEMORY. */
MUST_USE enum status store_topics(struct store *s, struct str stream, struct topic ***out,
                                  int32_t *count_out);
MUST_USE enum status store_topics_in(struct store *s, uint32_t stream_id, struct topic ***out,
                                     int32_t *count_out);

/* The following are allowed on a loop. */
struct topic *topic_ref(struct topic *t);
void topic_unref(struct topic *t); /* takes NULL */
const struct topic_info *topic_info(const struct topic *t);
bool topic_stream(const struct topic *t, struct stream_info *out); /* false: the stream was deleted */
bool topic_deleted(const struct topic *t);
int32_t topic_partitions_count(const struct topic *t);
/* valid while the topic is held. NULL: none */
struct partition *topic_partition(struct topic *t, int32_t index);

/* Records and bytes that were appended to a topic, and bytes that clients have read, since the start. */
struct topic_appended {
    int64_t records, bytes;
};
void topic_add_appended(struct topic *t, struct topic_appended more);
struct topic_appended topic_appended(const struct topic *t);
void topic_add_read(struct topic *t, int64_t bytes);
int64_t topic_read_bytes(const struct topic *t);

/* The next one of `count` partitions, for writes that leave the choice to the server. It is 0 after a start. */
uint32_t topic_next_turn(struct topic *t, uint32_t count);

/* Whether a setting has exactly this value. Does not allocate. */
bool topic_setting_is(const struct topic *t, const char *key, const char *value);
/* Call fn for each setting with the topic locked. fn must be short, and must not call the store. */
void topic_settings_each(const struct topic *t, void (*fn)(void *user, const char *key, const char *value),
                         void *user);

/* All settings of a topic at one moment. */
struct store_topic_settings {
    struct store_setting *items;
    int32_t count;
    uint64_t version; /* topic_settings_version */
};
/* Copy them to the arena, with room for `more` items behind them. ST_NO_MEMORY. */
MUST_USE enum status topic_settings_copy(const struct topic *t, struct arena *a, int32_t more,
                                         struct store_topic_settings *out);
uint64_t topic_settings_version(const struct topic *t); /* at least 1; grows with each change */
/* Replace all settings. ST_AGAIN: their version has changed. ST_NOT_FOUND. Others as store_topic_create. Blocks. */
MUST_USE enum status store_topic_set(struct store *s, struct topic *t,
                                     const struct store_topic_settings *settings);

/* Settings that belong to no topic. As the calls for a topic, but without a version. Both block. */
MUST_USE enum status store_defaults_get(struct store *s, struct arena *a, int32_t more,
                                        struct store_topic_settings *out);
MUST_USE enum status store_defaults_set(struct store *s, const struct store_topic_settings *settings);
/* Replace segment_bytes and segment_ms of store_settings, also for existing topics. Blocks. */
void store_segment_defaults(struct store *s, int64_t segment_bytes, int64_t segment_ms);

/* ---- changes of streams and topics ---- */

#define STORE_CHANGES_MAX 4096 /* that are kept: up to 1.5 MB of memory */

enum store_change_kind {
    STORE_STREAM_CREATED,
    STORE_STREAM_RENAMED,
    STORE_STREAM_DELETED,
    STORE_TOPIC_CREATED,
    STORE_TOPIC_CHANGED, /* its name or its settings */
    STORE_TOPIC_DELETED,
    STORE_TOPIC_RESIZED, /* the number of partitions */
};

/* A change, and the state after it. The topic's fields are 0 for a stream. */
struct store_change {
    uint64_t number; /* 1 is the first one since the start */
    int64_t time_us; /* wall clock */
    enum store_change_kind kind;
    uint32_t stream_id, topic_id;
    uint64_t stream_change, topic_change; /* created_change of the stream and the topic */
    int64_t created_us;                   /* of the stream or the topic */
    int32_t partitions_before, partitions_count;
    uint64_t settings_version;
    char name[256]; /* of the stream or the topic; terminated */
};

/* The numbers of the changes that are kept; oldest is newest + 1 if there are none. A change is visible before its number is here. Allowed on a loop. */
void store_changes_known(struct store *s, uint64_t *oldest_out, uint64_t *newest_out);
/* False: this change is not kept. Allowed on a loop. */
bool store_change(struct store *s, uint64_t number, struct store_change *out);

/* ---- partitions ---- */

/*
 * Open the partition, unless it is open: check the end of the last segment, and cut off a batch that a crash left incomplete. The other calls that block
 * do this as well. cut_bytes_out may be NULL.
 * ST_CORRUPT: damaged; batches before the damage can be read, and nothing is appended; ST_NOT_FOUND: deleted; ST_IO; ST_NO_MEMORY.
 */
MUST_USE enum status partition_open(struct partition *p, int64_t *cut_bytes_out);

/* The following are allowed on a loop. */

#define STORE_PATH_BYTES 1024

void *partition_user(struct partition *p); /* user_bytes long; valid as long as the partition */
int32_t partition_index(const struct partition *p);
void partition_path(const struct partition *p, char out[STORE_PATH_BYTES]); /* cut to the buffer */
int64_t
partition_start(const struct partition *p);       /* the first offset that can be read; 0 until it is open */
int64_t partition_end(const struct partition *p); /* the offset after the last record; 0 until it is open */
/* The end that clients may see: with hides_unsynced, no power cut removes a record before it. Never falls. */
int64_t partition_visible_end(const struct partition *p);
/*
 * The end that a reader may expect: it includes the records that were acknowledged without a sync, and those of
 * earlier runs. If it is beyond the visible end, a sync makes it visible. Not so after a failed sync.
 */
int64_t partition_acked_end(const struct partition *p);
/* For the one writer: all appended records are about to be acknowledged without a sync. */
void partition_note_acked(struct partition *p);
int64_t partition_size_bytes(struct partition *p);
int32_t partition_segments_count(struct partition *p);
int64_t partition_unsynced_bytes(const struct partition *p);
bool partition_is_open(const struct partition *p);
bool partition_deleted(const struct partition *p); /* with its topic, or by shrinking */
/* Of an open partition: the leader epoch of the record at an offset; from the end on, the current epoch. */
int32_t partition_epoch_at(const struct partition *p, int64_t offset);
/* Of an open partition: the offset after the last record that remains of this epoch and earlier ones. */
int64_t partition_epoch_end(const struct partition *p, int32_t epoch);
/* How many commits the opening has moved back to the end of the log. Later calls return 0. */
int32_t partition_take_rewound(struct partition *p);
/* The last segment could not be opened for writing. Each append tries again. */
bool partition_is_read_only(const struct partition *p);
/* Nothing is appended until the next start, because a sync failed, or an incomplete batch could not be cut off. */
bool partition_write_failed(const struct partition *p);
/* Nothing is appended because of that, or because the last segment is damaged. */
bool partition_is_closed(const struct partition *p);
/* Whether partition_append would wait for a partition_sync that runs now: the first sync of a new segment. */
bool partition_sync_blocks_appends(const struct partition *p);
/* Whether enough bytes are dirty that the caller should run partition_write_back soon. */
bool partition_writeback_is_due(const struct partition *p);

struct store_damage {
    int64_t offset;              /* of the first record that cannot be read */
    char file[STORE_PATH_BYTES]; /* path */
    int64_t byte;                /* position of the damaged batch in the file */
    int error; /* the errno if the bytes are unreadable or the file is missing; 0: they fail a check */
};
const char *store_damage_cause(const struct store_damage *damage); /* for the log; static */
/* The last damage that was found since the start. False: none. */
bool partition_damage(struct partition *p, struct store_damage *out);

/* Blocking calls again. */

/* Whether the permissions of files and folders allow appends now. Statuses as partition_append. */
MUST_USE enum status partition_check_writable(struct partition *p);

struct store_batch {
    struct bytes payload;
    int64_t base_offset;   /* partition_end plus the records before it in the same call */
    int64_t max_timestamp; /* milliseconds; INT64_MIN: none. For the time index and retention */
    int32_t records_count; /* offsets that it uses; at least 1 */
    uint8_t format;        /* STORE_FORMAT_* */
};

/*
 * Append batches in order, all or none. The caller allows only one writer at a time. Readers see the batches when the call returns. They are not on stable
 * storage yet (partition_sync).
 * ST_NO_SPACE, ST_READ_ONLY, ST_IO: nothing was appended; ST_CORRUPT: closed to appends because of damage or a failed sync; ST_NOT_FOUND: deleted;
 * ST_INVALID: an impossible base_offset or count; ST_TOO_BIG: more than 4 GiB in one call.
 */
MUST_USE enum status partition_append(struct partition *p, const struct store_batch *batches, int32_t count);

/*
 * Make the next partition_append of the one writer a single write to the page cache, so that a loop may call
 * it: for at most `count` batches with these bytes, and at least one byte for each record. The same thread
 * must call partition_unreserve soon. Allowed on a loop. Undoing a failed write may block.
 * False: the append would wait for a lock or a sync, or open a file.
 */
MUST_USE bool partition_reserve(struct partition *p, int32_t count, int64_t payload_bytes);
void partition_unreserve(struct partition *p);

/*
 * Bring all that was appended before the call to stable storage. May run at the same time as
 * partition_append. A second sync of the partition waits for the first one.
 * ST_IO: the content of the disk is unknown, so the partition is closed to appends until the next start
 * (fsyncgate), which partition_write_failed shows. After any other failure (file_status) it can be repeated.
 */
MUST_USE enum status partition_sync(struct partition *p);

/*
 * Let the kernel start to write the appended bytes of an open partition, so that a later sync is short. Appends
 * continue meanwhile. Nothing is durable because of this call, and the next sync reports any failure.
 */
void partition_write_back(struct partition *p);

/*
 * Write into the index of an open partition how far it is synced. A start after a power cut then takes a bad
 * batch before that position for damage, and does not cut it off.
 */
void partition_note_synced(struct partition *p);

/* Consecutive batches of one format, contiguous in memory. Each contains its offset, as its format defines. */
struct store_run {
    struct bytes bytes;
    uint8_t format;
};

/* Zeroed is empty. */
struct store_read {
    uint8_t *memory; /* owned */
    size_t memory_bytes;
    struct store_run *runs; /* owned */
    int32_t runs_count;
    int64_t bytes;       /* in all runs */
    int64_t next_offset; /* after the last batch */
};

/* The memory of a read without `wait`: 1 MiB of payloads, which takes about 120 us. */
#define STORE_NOWAIT_BYTES_MAX ((int64_t)1088 << 10)

/*
 * Read whole batches, beginning with the one that contains offset.
 *
 * offset     partition_start to partition_end; at the end: ST_OK without runs
 * bytes_max  of payloads; the first batch may be larger (KIP-74)
 * wait       false: read at most about 1 MiB, and only from the page cache. Allowed on a loop. ST_AGAIN: not possible
 * out        set on ST_OK only; store_read_release
 * ST_OUT_OF_RANGE; ST_CORRUPT: the batch at offset is damaged, unreadable, or in a missing file; ST_NOT_FOUND: deleted; ST_IO; ST_NO_MEMORY
 */
MUST_USE enum status partition_read(struct partition *p, int64_t offset, int64_t bytes_max, bool wait,
                                    struct store_read *out);
void store_read_release(struct store_read *r);

/*
 * The same for a client: only batches before partition_visible_end, and none from there to the end.
 * is_strict: bytes_max also limits the first batch. ST_OVER_BUDGET: its header shows that it is larger.
 */
MUST_USE enum status partition_read_visible(struct partition *p, int64_t offset, int64_t bytes_max,
                                            bool is_strict, bool wait, struct store_read *out);

/*
 * As partition_read, but also for batches before the start that have not been removed yet: from partition_stored_start
 * up to the end. Blocks. After ST_CORRUPT, out->next_offset is where the damage ends, or 0 if that is unknown.
 */
MUST_USE enum status partition_read_stored(struct partition *p, int64_t offset, int64_t bytes_max,
                                           struct store_read *out);
int64_t partition_stored_start(struct partition *p); /* 0 until it is open */

/* Bytes of batches from offset to the end, as far as the index knows: at least what one more read would return. Allowed on a loop. */
int64_t partition_bytes_after(struct partition *p, int64_t offset);

/*
 * At least the size of the batch that contains offset, from the index alone: with the other batches that begin
 * within the same 32 KiB.
 * 0: unknown. Blocks, because it may open the segment.
 */
int64_t partition_batch_bytes(struct partition *p, int64_t offset);

/* The first offset of the active segment. Compaction changes no batch from there on. Allowed on a loop. */
int64_t partition_active_start(struct partition *p);

/* Changes whenever compaction replaces batches. Allowed on a loop. */
uint32_t partition_merges_count(const struct partition *p);

/*
 * Find the first batch that ends after `from` and after the start, and whose greatest timestamp is at least timestamp_ms. INT64_MAX: the first one with the
 * greatest timestamp of all. That timestamp may belong to a record before `from`. The batch is read as one run. ST_NOT_FOUND. Others as partition_read.
 */
MUST_USE enum status partition_find_time(struct partition *p, int64_t from, int64_t timestamp_ms,
                                         int64_t *base_offset_out, struct store_read *out);

struct store_search {
    int64_t from, to;     /* the batch ends after `from`, and begins before `to` */
    int64_t timestamp_ms; /* its greatest timestamp is at least this; INT64_MIN: any */
    uint8_t format;       /* STORE_FORMAT_*; 0: any */
};
/*
 * As partition_find_time, with more conditions. A search for a format reads the headers that neither this run nor
 * the index knows, once. ST_AGAIN: it has read 64 MiB, and the next call continues.
 */
MUST_USE enum status partition_search(struct partition *p, const struct store_search *wanted,
                                      int64_t *base_offset_out, struct store_read *out);

/*
 * An offset before which all batches of an open partition were written before wall_ms, according to the times of
 * the files. A copy of the files can have other times, so one before the topic's creation counts as unknown.
 */
int64_t partition_written_since(struct partition *p, int64_t wall_ms, int64_t created_wall_ms);

/* Negative: not limited. */
struct store_retention {
    int64_t ms;    /* delete segments whose records are all older */
    int64_t bytes; /* delete the oldest sealed segments while the others have at least this size */

    /*
     * Optional: when the Iggy batch with this offset was appended, by the wall clock. Iggy batches then have the
     * age of their append, and not that of their timestamp. It may read the partition.
     * ST_NOT_FOUND: the batch is Kafka's. After another error, the file's time counts.
     */
    enum status (*appended_ms)(struct partition *p, int64_t offset, int64_t *out);
};
/* Delete expired segments. Also seals an active segment that is too old, or whose records have all expired. */
MUST_USE enum status partition_retain(struct partition *p, const struct store_retention *keep,
                                      int64_t now_wall_ms, int32_t *segments_out);

/* The first segments of a log, which have timestamps in the future. */
struct store_blocker {
    int64_t timestamp_ms; /* their greatest one */
    int64_t end_offset;
};
/*
 * After partition_retain: whether timestamps after future_wall_ms keep records that were written before
 * expired_wall_ms (D9-9). False also if a file cannot be read. May block.
 */
bool partition_retention_is_blocked(struct partition *p, int64_t expired_wall_ms, int64_t future_wall_ms,
                                    struct store_blocker *out);

/*
 * Delete the `count` oldest sealed segments, or all records (count -1); offsets continue. segments_out may be NULL.
 * ST_OK: also after a crash. ST_IO: some segments may be left, or a sync failed (as partition_sync); ST_CORRUPT, ST_READ_ONLY, with count -1: closed to
 * appends, nothing was deleted; ST_NOT_FOUND: deleted; ST_NO_SPACE, ST_NO_MEMORY: nothing was deleted.
 */
MUST_USE enum status partition_drop(struct partition *p, int32_t count, int32_t *segments_out);

/* The same for a count of at least 0, but only segments whose records are all before the offset. */
MUST_USE enum status partition_drop_before(struct partition *p, int64_t offset, int32_t count,
                                           int32_t *segments_out);

/*
 * Move the start of the log to an offset, also within a segment or a batch; -1: to the end (Kafka's DeleteRecords, KIP-107). Records before it cannot be read
 * or found any more, but a batch that contains the offset is still read as a whole. Sealed segments before it are deleted now, the active one by
 * the next partition_retain. An offset at or before the start changes nothing. start_out: the new start.
 * ST_OK: also after a crash. ST_OUT_OF_RANGE: after the end, or below -1; ST_CORRUPT, ST_READ_ONLY: closed to appends; ST_NOT_FOUND: deleted;
 * ST_NO_SPACE, ST_IO, ST_NO_MEMORY: not moved that far, but it may be after the next start.
 */
MUST_USE enum status partition_trim(struct partition *p, int64_t offset, int64_t *start_out);
#endif
