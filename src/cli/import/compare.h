/* Compares the records of both sides along the map. decide_record says what is equal. See run.h. */
#ifndef CLI_IMPORT_COMPARE_H
#define CLI_IMPORT_COMPARE_H

#include "cli/import/run.h"

enum compare_purpose {
    COMPARE_DOUBTFUL,   /* from decide_doubt_start on, before a run goes on */
    COMPARE_TOMBSTONES, /* after the copy: compacted partitions with needs_check or --accept-gaps */
    COMPARE_ALL,        /* for --verify: also sets first_missing. --verify-new skips verified records */
};

/* Stops each partition at its first difference, and reports that. No target may be longer than its map. */
MUST_USE bool compare_records(struct import_run *r, enum compare_purpose purpose);
#endif
