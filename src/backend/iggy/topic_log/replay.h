/*
 * One reader of a topic log: where it reads next, its table, and what it must append to keep the log short.
 * No I/O, no clock and no locks. docs/internals/TOPIC_LOG.md explains the rules.
 *
 *   REPLAY_BEGIN -> REPLAY_SEARCH -> REPLAY_RESTORE -> REPLAY_EXACT     a log with a checkpoint
 *        |                `-------> REPLAY_PLAIN ---> REPLAY_EXACT      a log without one that is usable
 *        `------------------------------------------> REPLAY_EXACT      a short log that was never trimmed
 *
 * The caller polls at replay_from, passes each message to replay_add, and then calls replay_end_page.
 */
#ifndef BACKEND_IGGY_REPLAY_H
#define BACKEND_IGGY_REPLAY_H

#include "backend/iggy/topic_log/labels.h"
#include "backend/iggy/topic_log/table_kind.h"

#define REPLAY_WINDOW_BYTES  ((int64_t)256 << 10)     /* with twice the table: the distance of checkpoints */
#define REPLAY_SPAN_MESSAGES 16                       /* the first range that is searched for a checkpoint */
#define REPLAY_FLUSH_MS      ((int64_t)2 * 60 * 1000) /* until a message that is not synced is on disk */

struct log_message {
    uint64_t offset;
    int64_t wall_us; /* by its writer's clock */
    struct bytes payload;
    struct log_label label;
    int64_t bytes;       /* as Iggy stores it; the first message of a batch also has that header */
    int64_t batch_bytes; /* of its batch */
    bool begins_page;
};

enum replay_phase {
    REPLAY_BEGIN,   /* nothing was read */
    REPLAY_SEARCH,  /* looks for the last checkpoint, in ranges that go back from the end */
    REPLAY_RESTORE, /* applies the range of that checkpoint */
    REPLAY_PLAIN,   /* applies all messages */
    REPLAY_EXACT,   /* the table is that of the whole log before `next`; copies are only checked */
};

/* A range of the log that has been applied to a table, copies too. */
struct replay_range {
    uint64_t base, hash;
    int64_t bytes_before; /* log_replay.bytes at its base */
    bool has_begun;
};

struct replay_search {
    uint64_t from, until; /* the present range */
    uint64_t span;        /* the length of the next one; 0: no search has begun */
    bool is_untrimmed;    /* the log begins at offset 0 */
    int64_t bytes;
    struct log_label found; /* LABEL_NONE: nothing */
    uint64_t found_at;
    uint64_t rejected_from, rejected_until; /* checkpoints at these offsets did not fit the log */
};

struct log_replay {
    const struct table_kind *kind;
    int64_t window_bytes; /* REPLAY_WINDOW_BYTES and REPLAY_SPAN_MESSAGES; a test lowers them */
    uint64_t span_messages;
    void *table; /* owned */
    enum replay_phase phase;
    uint64_t next;  /* the first offset that was not read */
    uint64_t steps; /* rises with each progress */

    /* Each read begins with the last message of the one before, which shows that the log is the same. */
    uint64_t last_hash, gap_at;
    bool has_last, is_checked;
    bool is_overtaken; /* the check has failed because the log begins later now */
    bool is_diverged;  /* the check has found another message */
    struct replay_search search;

    /* The table of a reader that begins at range.base and applies copies. Also the range of a restore. */
    void *shadow; /* owned */
    struct replay_range range;
    size_t copy_rows_left; /* log_copies.rows_left of the last copies that were sent; the caller sets it */
    uint64_t stale_from, stale_until; /* these offsets have outdated copies, which no checkpoint covers */
    bool has_unknown;                 /* a message has a later version, so this reader cannot copy all rows */

    int64_t bytes;            /* of the messages that were read */
    int64_t checkpoint_bytes; /* that number at the last checkpoint */
    int64_t batch_max;
    int64_t changed_wall_ms; /* as in struct log_checkpoint */
    int64_t unread_wall_ms;  /* the same for the messages that this reader has skipped */

    /* Only ranges that this reader has verified itself allow a trim. */
    struct replay_range offered, newest, aging, flushed;
    int64_t aging_ms;
    uint64_t nonce; /* of the last checkpoint or claim that was offered */
    struct trim_claim claim;
    bool owns_claim; /* the last claim that was offered has counted */
};

/* Call replay_release also after ST_NO_MEMORY. */
MUST_USE enum status replay_init(struct log_replay *r, const struct table_kind *kind);
void replay_release(struct log_replay *r); /* r may be zeroed, or released already */
void replay_reset(struct log_replay *r);   /* as after replay_init */

/* ---- reading ---- */

/* The next page may come from another node or a later time, so it must repeat the last message. */
void replay_recheck(struct log_replay *r);

/* The offset to poll at, and how many messages are of use at most. */
uint64_t replay_from(const struct log_replay *r);
uint64_t replay_wanted(const struct log_replay *r);

/*
 * outcome_out  the result of table_kind.apply for r->table; ST_NOT_FOUND: the message was not applied
 * ST_AGAIN: skip the rest of the page. ST_NO_MEMORY: the table is damaged; call replay_reset.
 */
MUST_USE enum status replay_add(struct log_replay *r, const struct log_message *m, enum status *outcome_out);

/* last_offset: of the partition, as the page shows it. Returns whether the table has all of that. */
bool replay_end_page(struct log_replay *r, uint64_t last_offset);

/* ---- keeping the log short; only after replay_end_page has returned true ---- */

/* Whether the log needs a checkpoint: it has grown, or has an outdated copy. */
bool replay_is_due(const struct log_replay *r);

/* The copies that must be appended and read before a checkpoint. ST_NO_MEMORY. */
MUST_USE enum status replay_copy(const struct log_replay *r, struct log_copies *out);

/* The label of the next checkpoint. Only if replay_copy has just given no copies. */
struct log_label replay_offer_checkpoint(struct log_replay *r, uint64_t nonce);

/*
 * The part of the log that must stay. False: all of it. Without is_persisted, a checkpoint counts only after
 * REPLAY_FLUSH_MS, so that a power cut cannot lose copies whose originals were deleted. now_ms: monotonic.
 */
MUST_USE bool replay_need(struct log_replay *r, bool is_persisted, int64_t now_ms, struct trim_need *out);

/* The label for a claim of trim_plan. r->owns_claim is set when the claim has been read and has counted. */
struct log_label replay_offer_claim(struct log_replay *r, const struct trim_claim *claim, uint64_t nonce);
#endif
