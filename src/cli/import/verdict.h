/*
 * The table with which a run ends: a row for each topic, partition and group. The last line, the lag and the
 * exit code follow from it alone. All functions are pure.
 */
#ifndef CLI_IMPORT_VERDICT_H
#define CLI_IMPORT_VERDICT_H

#include "base/base.h"

enum import_mode { IMPORT_COPY, IMPORT_FOLLOW, IMPORT_VERIFY, IMPORT_DRY_RUN };

enum verdict_kind {
    ROW_TOPIC,
    ROW_PARTITION,
    ROW_GROUP,
    ROW_ACLS,
    ROW_LIST, /* a list of topics or groups that may be incomplete */
    ROW_RUN,  /* the run has ended early */
    ROW_KINDS
};

/* A later state is worse, and replaces an earlier one. */
enum verdict_state {
    ROW_COPIED,
    ROW_EXCLUDED,
    ROW_BEHIND,  /* a further run copies the rest */
    ROW_UNKNOWN, /* it could not be read */
    ROW_STOPPED, /* the operator must act */
    ROW_STATES
};

/* Texts are borrowed. */
struct verdict_row {
    enum verdict_kind kind;
    const char *name;
    int32_t partition;

    enum verdict_state state;
    const char *reason;   /* for that state; may be NULL */
    const char *accepted; /* gaps and changes that the operator has chosen; NULL: none */
    int32_t errors_count;
    bool is_deferred;   /* ROW_UNKNOWN: a repetition may help */
    bool is_unproven;   /* ROW_UNKNOWN: no name is known to be missing, but the user cannot prove that */
    bool is_restricted; /* is_unproven, and the source has denied this user something */

    int64_t lag;          /* of a partition: offsets that the target is known to lack */
    int64_t target_bytes; /* of a topic in a dry run: the estimated size of the records to copy */
};

struct verdict_table {
    enum import_mode mode;
    const struct verdict_row *rows;
    int32_t rows_count;
    int64_t copied_count, compared_count, positions_set_count, elapsed_ms; /* of the whole command */
};

#define VERDICT_TEXT_BYTES 1024
#define EXIT_UNPROVEN      3 /* a comparison has found no difference, but the source may hide names */

struct import_verdict {
    const char *word; /* static; for scripts */
    int exit_code;
    int64_t lag;
    char last_line[VERDICT_TEXT_BYTES];
    char status[VERDICT_TEXT_BYTES]; /* for --follow */
};

struct import_verdict verdict_of(const struct verdict_table *table);

/* Static texts: "topic", "behind". */
const char *verdict_kind_word(enum verdict_kind kind);
const char *verdict_state_word(enum verdict_state state);
#endif
