/* The groups of a snapshot as one user sees them, for all routes that show groups. */
#ifndef CONSOLE_GROUPS_H
#define CONSOLE_GROUPS_H

#include "console/visit.h"

#define GROUP_ID_BYTES 34

struct group_row {
    struct str name;
    const char *state;
    int64_t members_count; /* -1: hidden */
    int64_t topics_count, recent_rebalances;
    struct lag lag;
    bool may_lag_more; /* it has no known offsets, one beyond the end, or records to read without one */
    int32_t coordinator;
};

/* In the visit's arena. */
struct group_rows {
    struct group_row *all; /* by name */
    int64_t count;
    int32_t *readers; /* for each topic of the snapshot's usage: the groups that read it */
};

/* s: of SURVEY_GROUPS. topic: only groups and lag of this topic; len -1: of all. Empty after a failure. */
struct group_rows group_rows_of(struct visit *v, const struct snapshot *s, struct str topic);
void group_rows_sort_by_lag(struct group_rows *rows);
void group_rows_sort_by_rebalances(struct group_rows *rows);

/* A shown_row_fn for group_rows.all. */
json_t *group_row_show(const void *rows, int64_t index);

/* The name itself, or a hash in `room` if JSON or a URL cannot carry the name. */
struct str group_id_of(struct str name, char room[GROUP_ID_BYTES]);
#endif
