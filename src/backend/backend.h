/*
 * Stores and reads records. The interface has three implementations: backend/embedded, backend/iggy and backend/stub.
 *
 * backend_append(b, &call) starts a struct backend_append, and so on for each call. A call handles a whole Kafka request, with one part for each topic or
 * partition, and is asynchronous (net/op.h). op.status is ST_OK, or ST_CANCELED after op_cancel; each part has a status of its own:
 *
 *   before the call    ST_OK: handle this part. Anything else: skip it and keep its status
 *   ST_OK              done
 *   ST_DENIED          the user may not do this, or the topic does not exist and the user may not know that
 *   ST_NOT_FOUND       no topic has this name, or the topic has no such partition
 *   ST_UNKNOWN_ID      no topic has this id. The same for all users, because ids cannot be guessed
 *   ST_UNAVAILABLE     not done; a retry is safe
 *   ST_TIMED_OUT       not finished at deadline_ms; a change may still have been made
 *   ST_NOT_CONTROLLER  this backend does not manage topics
 *   ST_NOT_COORDINATOR, ST_LOADING  calls about a group whose place is not PLACE_HERE (coordination.h)
 *   ST_NO_SPACE, ST_READ_ONLY, ST_IO, ST_CORRUPT, ST_NO_MEMORY  not done, because the storage or this machine failed
 *   ST_AGAIN           a value has changed since the caller read it; nothing was changed. Read it and call again
 *   ST_INVALID, ST_BAD_..., ST_TOO_BIG, ST_POLICY, ST_OUT_OF_RANGE  refused; the call says why
 *
 * Calls about topics have a user (access/access.h), borrowed until done; NULL may do everything. The backend asks access_may for each topic, so no caller
 * can forget it. A call for all topics returns those that the user may see.
 *
 *   ACTION_DESCRIBE_TOPIC   offsets, committed, usage; topics, unless topic_use.h names another action
 *   ACTION_CREATE_TOPIC     create, and topics when it creates one
 *   ACTION_DELETE_TOPIC     delete
 *   ACTION_GROW_TOPIC       grow
 *   ACTION_CONFIGURE_TOPIC  configure
 *   ACTION_DELETE_RECORDS   trim
 *   ACTION_SEND             append
 *   ACTION_POLL             read, commit, producers
 *
 * deadline_ms is monotonic. Results are in the call's arena, which the caller keeps until done.
 */
#ifndef BACKEND_BACKEND_H
#define BACKEND_BACKEND_H

#include <stdio.h>

#include "backend/topic_settings.h"
#include "base/arena.h"
#include "base/crc32c.h"
#include "net/op.h"

struct access_user;
struct coordination;
struct group_locks;
struct reservation;

/* The work for a call's further parts takes turns with that of other calls, in each queue that they share (B-74). */
#define BACKEND_BULK_AFTER 16

/* The beginning of most calls. Its fields are fields of the call (-fms-extensions). */
struct backend_call {
    struct op op;
    const struct access_user *user;
    struct arena *arena; /* for results, if the call has any */
    int64_t deadline_ms;

    /*
     * For topics, create, delete, grow, configure and configure_groups. Not NULL: a part that would get ST_UNAVAILABLE is repeated
     * until deadline_ms, or until any thread sets this flag (F-1). Borrowed until done.
     */
    const _Atomic bool *waits_unless;
};

/* The beginning of every part that is about a topic. */
struct backend_part {
    struct str topic; /* Kafka's name, 1 to 249 bytes; len -1: find the topic by id */
    struct uuid id;
    int32_t partition; /* if the call is about partitions */
    enum status status;
};

/* Give all parts that still have ST_OK this status. They begin with a struct backend_part. size_bytes: of one part. */
static inline void parts_fail(void *parts, int32_t count, size_t size_bytes, enum status st) {
    for (int32_t i = 0; i < count; i++) {
        struct backend_part *part = (void *)((char *)parts + (size_t)i * size_bytes);
        if (!part->status)
            part->status = st;
    }
}
#define PARTS_FAIL(call, st) parts_fail((call)->parts, (call)->parts_count, sizeof *(call)->parts, (st))

/* ---- topics ---- */

/* The replicas that must have a write before Iggy acknowledges it. replicas_count: at least 1. */
static inline int32_t replicas_write_quorum(int32_t replicas_count) {
    return replicas_count == 1 ? 1 : replicas_count < 5 ? 2 : 3;
}

/* Of the replicas that Iggy keeps of a partition. Zeroed: all are in sync. */
struct backend_partition_health {
    uint8_t missing_count; /* not in sync */
    uint8_t down_count;    /* of those, the ones to show as offline replicas */
    bool is_offline;       /* too few have been in sync for longer than an election takes */
};

/* Numbers of partitions, in all topics. The offline ones are also under-replicated. */
struct backend_health {
    bool is_known; /* false also for a backend without replicas */
    int64_t under_replicated_count, offline_count;
};

struct backend_topic {
    struct str name;
    struct uuid id; /* zero: the backend has none */
    int32_t partitions_count;
    int16_t replicas_count;       /* as accepted at its creation: 1 to BACKEND_REPLICAS_MAX */
    int8_t copies_count;          /* that Iggy keeps; only on the bridge */
    bool is_internal;             /* the backend's own: appends and changes get ST_BAD_NAME */
    uint32_t stream_id, topic_id; /* for access_may */
    /* Only with with_settings. settings: what clients have set. defaults: those of the storage that differ from this server's. */
    struct backend_setting *settings, *defaults;
    int32_t settings_count, defaults_count;
    /* Only with with_replicas: one for each partition. NULL: all replicas are in sync. */
    const struct backend_partition_health *health;
};

/* Find topics, or list them all in name order. Statuses also as backend_create. */
struct backend_topics_part {
    struct backend_part;
    bool must_exist;            /* do not create this one */
    struct backend_topic found; /* valid with ST_OK */
};
struct backend_topics {
    struct backend_call;
    bool all;           /* list topics; there are no parts */
    bool with_settings; /* fill in settings and defaults */
    bool
        with_replicas; /* replicas_count and backend_assignment must be current, also for a new topic of another gateway */
    bool for_change; /* the caller will add partitions, or with with_settings change the settings */
    bool for_delete; /* the caller will delete the topics */
    int32_t
        create_max; /* create missing topics (Kafka's auto-creation), at most this many, until deadline_ms. Counts down */
    int32_t partitions_default;
    struct backend_topics_part *parts;
    int32_t parts_count;
    struct backend_topic *topics; /* with all */
    int32_t topics_count;
    enum status status; /* with all: ST_OK if the list is complete */
    /* With with_settings; the caller sets ST_OK. Otherwise the settings of groups are unknown, too. */
    enum status settings_status;
};

/* Create topics. ST_EXISTS, ST_BAD_NAME; ST_BAD_REPLICAS: the backend does not allow this number. */
struct backend_create_part {
    struct backend_part;      /* out: id */
    int32_t partitions_count; /* at least 1 */
    int32_t replicas_count;   /* 0: the backend chooses, and fills it in unless validate_only */
    struct backend_setting *settings;
    int32_t settings_count;
    const char *reason; /* with ST_POLICY: static text, or NULL */
};
struct backend_create {
    struct backend_call;
    struct backend_create_part *parts;
    int32_t parts_count;
    bool validate_only; /* only set the statuses */
};

/* Delete topics. The name of a topic that was given by id is filled in. */
struct backend_delete_part {
    struct backend_part;
};
struct backend_delete {
    struct backend_call;
    struct backend_delete_part *parts;
    int32_t parts_count;
};

/* Add partitions. ST_INVALID: partitions_count is not above partitions_before, the number that the topic has. */
struct backend_grow_part {
    struct backend_part;
    int32_t partitions_count, partitions_before;
    const char *reason; /* with ST_POLICY: static text, or NULL */
};
struct backend_grow {
    struct backend_call;
    struct backend_grow_part *parts;
    int32_t parts_count;
    bool validate_only;
};

/*
 * Change settings of topics (Kafka AlterConfigs, IncrementalAlterConfigs, KIP-339). A part changes the settings that it names, all or none; the
 * others stay, also when another client changes them at the same time.
 * ST_OK: the changes survive a crash, and retention follows them within a minute. ST_INVALID: the backend cannot store them, see reason.
 */
struct backend_change {
    struct str key, value; /* value len -1: remove the setting */
    bool check_before;     /* ST_AGAIN unless the value is still `before` (len -1: not set) */
    struct str before;
};
struct backend_configure_part {
    struct backend_part;
    const struct backend_change *changes; /* each key once; borrowed until done */
    int32_t changes_count;
    /* Change the list of backend_defaults instead of a topic. The caller has checked the user's right. */
    bool is_defaults;
    const char *reason; /* static text, or NULL */
};
struct backend_configure {
    struct backend_call;
    struct backend_configure_part *parts;
    int32_t parts_count;
    bool validate_only;
};

/* ---- records ---- */

/* A caller gets the format that it asks for, whatever is stored. Offsets are the same in both. */
enum backend_format {
    FORMAT_KAFKA, /* record batches, magic 2 */
    FORMAT_IGGY,  /* Iggy batches (iggy/batch.h); embedded log only */
};

/*
 * Append one record batch for each part (Kafka Produce, Iggy SendMessages). Appends to a partition that were started on one loop are stored in the order
 * of the calls. The backend checks Kafka batches (wire/records.h batch_check) and returns those statuses as well. FORMAT_IGGY: the caller has checked the
 * batch as sent (iggy_batch_check); partition, offset and append time are filled in.
 *
 * ST_TOO_BIG    over the limit for one message or batch (D1-16)
 * ST_NO_KEY     the topic is compacted, and a record has no key (embedded log)
 * ST_TIMED_OUT  the batch may have been stored; a retry may store it twice
 * The arena is used only on the caller's loop, before the call returns.
 */
struct backend_append_part {
    struct backend_part;
    struct bytes records; /* offsets are written into these bytes; borrowed until done */
    int64_t base_offset;  /* of the first record; -1: unknown */
    int64_t start_offset; /* of the partition; -1: unknown, or refused before the records were read (K2-1) */
    int64_t append_ms;    /* time of all records with message.timestamp.type=LogAppendTime; otherwise -1 */
    const char *reason;   /* static text for error_message, or NULL */
    const char *size_setting; /* with ST_TOO_BIG: static name of the limit; NULL: that of a request */
    int64_t timestamp_min, timestamp_max; /* with ST_BAD_TIMESTAMP: those of struct batch_limits */
};
struct backend_append {
    struct backend_call;
    enum backend_format format;
    struct backend_append_part *parts;
    int32_t parts_count;
    bool durable; /* acks -1: done when the records are as safe as the backend's settings say */
    bool zstd_allowed;
    bool overlaps;   /* the client may send later batches before it reads the result of these */
    bool is_refused; /* only with CLUSTER=on: the parts fail with ST_UNAVAILABLE (D4-32) */
    /* A number for the client's connection, higher for a newer one; 0: none. A producer on a new connection knows what failed on the old one. */
    uint64_t connection;
    const bool *client_has_left; /* NULL, or borrowed: true once the connection or its input has ended */
    void *backend_state;
};

/*
 * Read whole batches from each part's offset on. The first batch may begin before offset, and may be larger than the limits (KIP-74).
 * ST_OUT_OF_RANGE: no such offset. ST_UNMAPPABLE: the message at offset cannot be a Kafka record (H-15).
 */
struct backend_read_part {
    struct backend_part;
    int32_t bytes_max;
    bool is_fenced; /* the client gets an error about its leader epoch instead of the result */
    int64_t offset;
    /* Each has one or more batches. Valid until the next backend_read, backend_watch or backend_read_release with the same struct. */
    struct bytes *records;
    int32_t records_count;
    int64_t bytes;       /* of all records; 0: none yet */
    int64_t saved_bytes; /* by may_compress; they count towards a full response and min_bytes */
    int64_t high_watermark, start_offset; /* -1 with an error */
    int64_t beyond_count; /* ST_UNAVAILABLE because offset is so far beyond the end (D2-26); otherwise 0 */
};
struct backend_read {
    struct backend_call;
    enum backend_format format;
    struct backend_read_part *parts;
    int32_t parts_count;
    int64_t bytes_max, bytes, saved_bytes; /* of all parts */
    /*
     * Borrowed; it has bytes_max. NULL: memory is not counted. If reservation_fit refuses a larger first batch,
     * the call returns no records, and the parts that have some get ST_UNAVAILABLE.
     */
    struct reservation *memory;
    /* A backend that stores records uncompressed may apply the topic's codec, or else gzip (D2-52). */
    bool may_compress, has_all_codecs;
    /* The client waits for any record and then fetches again, so a record that arrives now may be left for the next read. */
    bool comes_back;
    /* Otherwise the embedded log may end a part after about 1 MiB, so that the read can stay on the loop. */
    bool fills_parts;
    bool is_immediate;   /* the client does not wait, and takes an empty result for the end */
    uint64_t connection; /* as in backend_append */
    /* For backend_read_release: the part with which the next read will probably begin. NULL: unknown. */
    const struct backend_read_part *next_part;
    void *backend_state;
};

/* Of the name of the part's topic, or else of its id. A client can choose names with equal hashes. */
static inline uint32_t read_part_topic_hash(const struct backend_read_part *part) {
    if (part->topic.len < 0)
        return crc32c(0, part->id.b, sizeof part->id.b);
    return crc32c(0, part->topic.ptr, (size_t)part->topic.len);
}

/*
 * Wait until the parts of a read may have at least bytes_min bytes of new records, or until deadline_ms (op.status ST_TIMED_OUT). The call can end early.
 * It releases the read's records at once, so that waiting requests hold no memory. Can be cancelled.
 */
struct backend_watch {
    struct op op;
    struct backend_read *read;
    int64_t bytes_min;
    int64_t records_min; /* above 0: so many offsets in all parts are enough, too; embedded log only */
    int64_t deadline_ms;
    void *backend_state;
};

/* What follows for reads from the round trip to the storage. */
struct backend_distance {
    int64_t wait_us;   /* that a read of any size may spend on the network */
    int64_t window_us; /* a read should have the records that its consumer takes in this time; below 1 s */
};

enum backend_offset_kind {
    OFFSET_EARLIEST,
    OFFSET_LATEST,
    OFFSET_BY_TIME,
    OFFSET_MAX_TIME,
    OFFSET_BY_APPEND, /* the first batch that Iggy clients see as appended at append_us or later; embedded log only */
    OFFSET_BY_COUNT,  /* where the last `count` records begin; embedded log only */
    OFFSET_EPOCH_END, /* the end of a leader epoch before the current one; with CLUSTER=on of any (D4-11) */
};

/* Find offsets. ST_OK with offset -1: no record matches. */
struct backend_offset_part {
    struct backend_part;
    enum backend_offset_kind kind;
    bool validates;       /* the client compares its position with the result (KIP-320) */
    int32_t leader_epoch; /* in for EPOCH_END, otherwise 0; out: of the offset */
    int64_t timestamp_ms; /* in for BY_TIME; out: of the record that was found, -1 for EARLIEST and LATEST */
    uint64_t append_us;   /* for BY_APPEND; wall clock */
    int64_t count;        /* for BY_COUNT; at least 1 */
    int64_t offset;
    int64_t searched_end; /* out of BY_APPEND: records from here on were appended during the search */
};
struct backend_offsets {
    struct backend_call;
    struct backend_offset_part *parts;
    int32_t parts_count;
    uint64_t connection; /* of a ListOffsets, as in backend_append (D2-54); otherwise 0 */
};

/*
 * Delete the records before an offset, also after a crash (Kafka DeleteRecords, KIP-107). A batch that contains the offset is still read as a whole.
 * ST_OUT_OF_RANGE: offset is after the end, or below -1. ST_POLICY: the topic has cleanup.policy=compact.
 */
struct backend_trim_part {
    struct backend_part;
    int64_t offset;       /* -1: delete all records. At or before the start: nothing changes */
    int64_t start_offset; /* out; -1 with an error */
};
struct backend_trim {
    struct backend_call;
    struct backend_trim_part *parts;
    int32_t parts_count;
};

/* An idempotent producer of a partition, after its latest batch. */
struct backend_producer {
    int64_t id;
    int32_t epoch, last_sequence;
    int64_t timestamp_ms; /* the greatest in that batch; -1: unknown */
};

/* List the idempotent producers that the backend remembers, in no order (Kafka DescribeProducers, D18-4). */
struct backend_producers_part {
    struct backend_part;
    struct backend_producer *producers; /* set only with ST_OK, as the count */
    int32_t producers_count;
};
struct backend_producers {
    struct backend_call;
    struct backend_producers_part *parts;
    int32_t parts_count;
};

/* ---- committed offsets of consumer groups ---- */

#define BACKEND_GROUP_BYTES_MAX 32767 /* a group's name has 1 to this many bytes (D12-3) */

/*
 * Commit offsets of one group. They are on stable storage when the call is done (bridge: as the Iggy server says). Commits of a group for one partition that
 * were started on one loop are made in that order. ST_UNAVAILABLE: not started at deadline_ms. ST_TOO_BIG: the metadata. ST_POLICY: a limit for stored offsets is reached.
 * That order holds among commits by name, and among commits by id. An offset by id never reaches a later topic of the same name (D12-1).
 */
struct backend_commit_part {
    struct backend_part;
    int64_t offset; /* as the client sends it, without a range check; negative: delete the committed offset */
    /* Stored by the embedded log, and with CLUSTER=on. Otherwise as D12-43 says. */
    int32_t leader_epoch;
    struct str metadata;
};
struct backend_commit {
    struct backend_call;
    struct str group;
    struct backend_commit_part *parts;
    int32_t parts_count;
    bool is_copy; /* bridge: the caller keeps the offsets, so a refusal is not logged */
    /* Embedded log and CLUSTER=on only. */
    int64_t age_min_ms;     /* not 0: only delete offsets, and only those that are at least this old now */
    int32_t deleted_count;  /* out, with age_min_ms */
    int64_t keep_longer_ms; /* at least 0: the age of the offsets begins this much later */
};

/*
 * Read committed offsets. ST_OK with offset -1: the group has no committed offset for the partition, or no
 * topic has this name (D12-12). With another status the offset is unknown (D12-13).
 * All parts of a call have names, or all have ids. The results of `all` have both.
 */
struct backend_committed_part {
    struct backend_part;
    int32_t leader_epoch;
    int64_t offset;
    int64_t age_ms; /* with all, for expiry: since the commit, or the last save without members */
    struct str metadata;
};
struct backend_committed {
    struct backend_call;
    struct str group;
    bool all; /* out: parts, for all partitions with an offset, in topic and partition order */
    struct backend_committed_part *parts;
    int32_t parts_count;
    enum status status; /* with all: ST_OK if the list is complete; a part can still fail (D12-44) */
    int64_t asked_ms;   /* with all: a topic whose first commit is later may be left out; monotonic, 0: now */
};

/* List the groups that have committed offsets, in name order. Or delete all offsets of one group (Kafka DeleteGroups); ST_NO_GROUP: it has none. */
struct backend_groups {
    struct op op;
    struct arena *arena;
    struct str to_delete; /* len -1: list */
    /* List only these groups; D11-68 has the cost. In name order, each once. NULL: all. */
    const struct str *wanted;
    int32_t wanted_count;
    struct str *groups;
    int32_t groups_count;
    enum status status; /* ST_UNSUPPORTED: the backend cannot list them */
    int64_t deadline_ms;
    /* Not with `wanted`: also read all offsets of the groups, in their order. Each has its own status. */
    bool with_offsets;
    struct backend_committed *offsets;
    /* A backend that needs a request for each group reads these first, in this order. Any names; borrowed. */
    const struct str *urgent;
    int32_t urgent_count;
};

/* ---- settings of consumer groups ---- */

#define BACKEND_CONFIGURED_GROUPS_MAX 10000

/* Settings of a group of the consumer protocol. 0: not set. The group need not exist. */
struct backend_group_settings {
    int32_t session_ms, heartbeat_ms;
};

/*
 * Change settings of groups (D9-14). ST_OK: they survive a crash, and backend_group_settings returns them. ST_AGAIN: the settings are no longer `before`.
 * ST_POLICY: BACKEND_CONFIGURED_GROUPS_MAX groups have settings. ST_INVALID: the backend cannot store them, see reason.
 */
struct backend_group_change {
    struct str group; /* 1 to BACKEND_GROUP_BYTES_MAX bytes */
    struct backend_group_settings before, settings;
    enum status status;
    const char *reason; /* static text, or NULL */
};
struct backend_configure_groups {
    struct backend_call;
    struct backend_group_change *parts;
    int32_t parts_count;
};

/* ---- health ---- */

#define BACKEND_PROBLEM_BYTES 512

/* Check whether records can be stored and read now. */
struct backend_check {
    struct op op;
    int64_t deadline_ms; /* an Iggy server without an answer by then is not reachable */
    const char *summary; /* a clause without names and addresses, static text; NULL: no problem */
    char problem[BACKEND_PROBLEM_BYTES]; /* the same with all details */
    bool has_reached_iggy;        /* of the bridge: the server has answered, and a cluster has its quorum */
    struct backend_health health; /* only the bridge sets it */
};

struct backend_partition_usage {
    int64_t start, end; /* offsets of the first record, and after the last one */
    int64_t size_bytes;
};
struct backend_topic_usage {
    struct str name;
    struct uuid id; /* only on the bridge, as replicas_count */
    int32_t replicas_count;
    int64_t partitions_count;
    struct backend_partition_usage *partitions;
    /*
     * The bridge derives a start from Iggy's count, so with gaps the first record is earlier. For each partition,
     * it is not before this offset. NULL: all starts are exact.
     */
    int64_t *least_starts;
    int64_t size_bytes, records;  /* of all partitions; records: from start to end. See sums_only */
    uint32_t stream_id, topic_id; /* for access_may */
    /* By clients of any kind since the start; only with counts_clients. */
    int64_t appended_records, appended_bytes, read_bytes;
};

/* Measure how much the topics contain now. */
struct backend_usage {
    struct backend_call;
    bool all; /* topics; otherwise those with these names */
    /*
     * With all: `partitions` may stay NULL, which saves the bridge a request for each topic. The sums of a topic
     * that Iggy may still be loading are -1.
     */
    bool sums_only;
    const struct str *names; /* in name order, each once */
    int32_t names_count;
    enum status status;
    struct str place;                   /* the data folder, or the address of the Iggy server */
    struct backend_topic_usage *topics; /* in name order */
    int32_t topics_count;
    bool counts_clients;
    int64_t disk_free_bytes, disk_size_bytes; /* of the file system with the log; 0 on the bridge */
    int64_t segments_count;
    int64_t closed_partitions; /* refuse records until the next start, because the disk failed */
};

/* ---- calls ---- */

/* All asynchronous calls. Each X has a struct backend_X above, a function backend_X and a field in struct backend_ops. */
/* clang-format off */
#define BACKEND_CALLS(CALL) \
    CALL(topics) CALL(create) CALL(delete) CALL(grow) CALL(configure) \
    CALL(append) CALL(read) CALL(watch) CALL(offsets) CALL(trim) CALL(producers) \
    CALL(commit) CALL(committed) CALL(groups) CALL(configure_groups) \
    CALL(check) CALL(usage)
/* clang-format on */

struct backend;
struct backend_ops {
    const char *name;
    bool controller; /* false: this server does not manage topics (stub) */
#define CALL(name) void (*name)(struct backend * b, struct backend_##name * call);
    BACKEND_CALLS(CALL) /* trim may be NULL: not supported; configure_groups without controller */
#undef CALL
    void (*read_release)(struct backend *b, struct backend_read *r);
    /* The others may be NULL. */
    enum status (*defaults)(struct backend *b, struct arena *a, struct setting_list *out);
    enum status (*assignment)(struct backend *b, const struct uuid *id, struct arena *a, struct str *out);
    struct str (*topic_name)(struct backend *b, const struct uuid *id, struct arena *a);
    bool (*topic_number)(struct backend *b, struct str name, uint32_t *out);
    const char *(*own_user)(struct backend *b);
    bool (*group_has_offsets)(struct backend *b, struct str group);
    struct backend_group_settings (*group_settings)(struct backend *b, struct str group);
    enum status (*configured_groups)(struct backend *b, struct arena *a, struct str **out,
                                     int32_t *count_out);
    void (*producer_issued)(struct backend *b, int64_t id);
    void (*write_metrics)(const struct backend *b, const struct access_user *user, FILE *to);
    void (*write_limits)(const struct backend *b, FILE *to);
    uint32_t (*stream_id)(struct backend *b);
    uint32_t (*stream_id_of)(struct backend *b, struct str topic);
    const char *(*iggy_protocol)(struct backend *b);
    struct backend_distance (*distance)(struct backend *b);
};
struct backend {
    const struct backend_ops *ops;
    struct coordination *coordination; /* coordination.h; NULL: the backend stores no members */
    struct group_locks *locks;         /* group_locks.h; NULL: no other server has the same groups */
    int32_t
        leader_epoch; /* of all partitions; constant (D4-1). With CLUSTER=on, coordination has the epoch */
};

#define CALL(name)                                                                      \
    static inline void backend_##name(struct backend *b, struct backend_##name *call) { \
        b->ops->name(b, call);                                                          \
    }
BACKEND_CALLS(CALL)
#undef CALL

/* Release the records of a read. Once, at the end; also for a read that was never started. */
static inline void backend_read_release(struct backend *b, struct backend_read *r) {
    b->ops->read_release(b, r);
}

/* The functions below return at once and may be called on any thread. */

/*
 * Copy the settings that clients have set on brokers to the arena: `stored` of topic_rules_set_defaults.
 * Changes through other gateways are included after a backend_topics with with_settings. ST_NO_MEMORY.
 */
static inline enum status backend_defaults(struct backend *b, struct arena *a, struct setting_list *out) {
    *out = (struct setting_list){0};
    return b->ops->defaults ? b->ops->defaults(b, a, out) : ST_OK;
}
/* Copy a topic's TOPIC_KEY_ASSIGNMENT to the arena; null without one, or without CLUSTER=on. ST_NO_MEMORY. */
static inline enum status backend_assignment(struct backend *b, const struct uuid *id, struct arena *a,
                                             struct str *out) {
    *out = STR_NULL;
    return b->ops->assignment ? b->ops->assignment(b, id, a, out) : ST_OK;
}
/* For reports: the name of a topic that a call has used, in the arena. Checks no permission. Null: not known. */
static inline struct str backend_topic_name(struct backend *b, const struct uuid *id, struct arena *a) {
    return b->ops->topic_name ? b->ops->topic_name(b, id, a) : STR_NULL;
}
/* The same for topic_id of access_may, on the loop of that call. False: the topic is missing or not known. */
static inline bool backend_topic_number(struct backend *b, struct str name, uint32_t *out) {
    return b->ops->topic_number && b->ops->topic_number(b, name, out);
}
/* The name of the gateway's own Iggy user; NULL: another backend. */
static inline const char *backend_own_user(struct backend *b) {
    return b->ops->own_user ? b->ops->own_user(b) : NULL;
}
/* Whether a group has committed offsets. Only if ops->group_has_offsets is set. */
static inline bool backend_group_has_offsets(struct backend *b, struct str group) {
    return b->ops->group_has_offsets(b, group);
}
/* Changes through other gateways are included as with backend_defaults, or else a little later (D9-19). */
static inline struct backend_group_settings backend_group_settings(struct backend *b, struct str group) {
    return b->ops->group_settings ? b->ops->group_settings(b, group) : (struct backend_group_settings){0};
}
/* Copy the names of the groups that have settings into the arena. ST_NO_MEMORY. */
static inline enum status backend_configured_groups(struct backend *b, struct arena *a, struct str **out,
                                                    int32_t *count_out) {
    *count_out = 0;
    return b->ops->configured_groups ? b->ops->configured_groups(b, a, out, count_out) : ST_OK;
}
/* A client is about to get this new producer id, so no earlier batch has it (G-41). On a loop. */
static inline void backend_producer_issued(struct backend *b, int64_t id) {
    if (b->ops->producer_issued)
        b->ops->producer_issued(b, id);
}
/* Write the metrics of this kind of backend (base/metrics.h). */
static inline void backend_write_metrics(const struct backend *b, const struct access_user *user, FILE *to) {
    if (b->ops->write_metrics)
        b->ops->write_metrics(b, user, to);
}
/* Call metric_limit for each limit of this backend, and write nothing else. Any thread. */
static inline void backend_write_limits(const struct backend *b, FILE *to) {
    if (b->ops->write_limits)
        b->ops->write_limits(b, to);
}
/* The id of the stream that new Kafka topics belong to, for access_may. */
#define BACKEND_NO_STREAM UINT32_MAX /* it does not exist yet: only global permissions apply */
static inline uint32_t backend_stream_id(struct backend *b) {
    return b->ops->stream_id ? b->ops->stream_id(b) : BACKEND_NO_STREAM;
}

/* The same for one name, which the topic map can assign to another stream. Any thread. */
static inline uint32_t backend_stream_id_of(struct backend *b, struct str topic) {
    return b->ops->stream_id_of ? b->ops->stream_id_of(b, topic) : backend_stream_id(b);
}

/* The protocol of the Iggy server, such as "0.11": a static text, which is empty for the other backends. */
static inline const char *backend_iggy_protocol(struct backend *b) {
    return b->ops->iggy_protocol ? b->ops->iggy_protocol(b) : "";
}

/* Zeroed: the storage is near (D2-3). */
static inline struct backend_distance backend_distance(struct backend *b) {
    return b->ops->distance ? b->ops->distance(b) : (struct backend_distance){0};
}
#endif
