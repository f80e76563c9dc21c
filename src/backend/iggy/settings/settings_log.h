/*
 * Kafka's settings of topics, in the Iggy topic `<default stream>.meta/topic_settings` (D9-30 to D9-33).
 *
 * The topic is a topic log (topic_log/topic_log.h) on the first loop. All loops share its table.
 * Until settings_log_load, the table is empty and writes end with ST_DENIED.
 */
#ifndef BACKEND_IGGY_SETTINGS_LOG_H
#define BACKEND_IGGY_SETTINGS_LOG_H

#include "backend/iggy/metadata/topic_metadata.h"
#include "backend/iggy/settings/settings_table.h"
#include "backend/iggy/topic_log/topic_log.h"

#define SETTINGS_TOPIC "topic_settings"

/* How a read ends while Iggy does not answer. A table that was never loaded is no substitute. */
enum settings_need {
    SETTINGS_CURRENT,  /* with an error */
    SETTINGS_TO_SHOW,  /* with the known table, after a few seconds */
    SETTINGS_TO_APPLY, /* with the known table, after a second; at once if the outage is known */
};

/* The calls below start on any loop, and cannot be cancelled. Only op is public. */
struct settings_read {
    struct op op, begin;
    struct settings_log *log;
    enum settings_need need;
    int64_t deadline_ms;
    struct topic_log_call round;
};
struct settings_write {
    struct op op, begin;
    struct settings_log *log;
    struct link link;
    struct bytes record;
    struct uuid id;
    uint64_t nonce;
    int64_t deadline_ms;
    int32_t sends_count;
    enum status outcome;
    struct topic_log_append append;
    struct topic_log_call round;
};

/* Adds all records to the table that were stored before the call. op.status: ST_UNAVAILABLE. */
void settings_read_start(struct bridge_loop *l, struct settings_read *read, enum settings_need need,
                         int64_t deadline_ms, op_fn *done);

/*
 * Encodes the record for settings_write_start, into an arena that stays until the write is done.
 * ST_POLICY: the record is too large, or would enlarge a full table; ST_NO_MEMORY.
 */
MUST_USE enum status settings_write_prepare(struct settings_log *log, struct settings_entry entry,
                                            struct arena *a, struct settings_write *out);

/*
 * Stores the record, and updates the table.
 * op.status  ST_AGAIN: another record with this revision came first; ST_DENIED: the gateway may not store
 *            settings, which is logged once; ST_TIMED_OUT: the record may have been stored
 */
void settings_write_start(struct bridge_loop *l, struct settings_write *write, int64_t deadline_ms,
                          op_fn *done);

/* Copies an entry as settings_table_find returns it. Any thread. ST_NO_MEMORY. */
MUST_USE enum status settings_log_entry(struct settings_log *log, const struct uuid *id, struct arena *a,
                                        struct settings_entry *out);

/* The rules of a topic. id NULL: of a topic without own settings. Any thread. */
struct topic_rules settings_log_rules(struct settings_log *log, const struct uuid *id);

/* The replication factor that was accepted for a topic, or else the number of its copies. Any thread. */
int32_t settings_log_replicas(struct settings_log *log, const struct topic_facts *facts);

/*
 * When an entry was last added or removed; monotonic, 0: never. Older metadata may have the id of a topic
 * that was recreated since. Any thread.
 */
int64_t settings_topics_changed_ms(struct settings_log *log);

/* Whether the table was read in the last second, and since the loop has known the topic. On l. */
bool settings_cover(const struct bridge_loop *l, const struct topic_metadata *metadata);

/* Whether the last read of the table has failed, or has outlasted a caller. Any thread. */
bool settings_are_failing(const struct bridge_loop *l);

/* Renews an aging table in the background, at most twice a second. On l. */
void settings_keep_recent(struct bridge_loop *l);

/* Whether a producer can use the table without a read: settings_cover, and then settings_keep_recent. */
bool settings_are_recent(struct bridge_loop *l, const struct topic_metadata *metadata);

/* settings_log_rules, cached in the metadata. On the loop of the metadata; valid until the next call. */
const struct topic_rules *settings_cached_rules(struct settings_log *log, struct topic_metadata *metadata);

/* For backend_ops.write_limits. Returns whether half of the limit is used. Any thread. */
bool settings_log_write_limits(struct settings_log *log, FILE *to);

/* As iggy_backend_load_settings. Blocks, so do not call it on a loop. */
void settings_log_load(struct settings_log *log);

MUST_USE enum status settings_log_new(struct bridge_loop *l, struct settings_log **out); /* ST_NO_MEMORY */
void settings_log_stop(struct settings_log *log, const struct bridge_loop *l);           /* on each loop */
void settings_log_free(struct settings_log *log);                                        /* takes NULL */
#endif
