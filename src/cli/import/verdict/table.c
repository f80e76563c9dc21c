#include "cli/import/verdict/table.h"

#include "base/clock.h"
#include "cli/import/groups.h"

static struct verdict_row finished(const struct import_run *r, struct verdict_row row) {
    if (!r->is_complete && row.state == ROW_COPIED)
        row_worsen(&row, ROW_UNKNOWN, "the run has not finished");
    return row;
}

static struct verdict_row part_row(const struct import_run *r, const struct import_part *p) {
    struct verdict_row row = finished(r, p->row);

    /* A comparison has read the offsets that are left, and found no committed record. */
    if (r->job->mode == IMPORT_VERIFY && row.state == ROW_COPIED)
        return row;

    row.lag = part_lag(p);
    if (row.lag > 0)
        row_worsen(&row, ROW_BEHIND, "the source has offsets that are not copied yet");
    return row;
}

struct verdict_table table_of(struct import_run *r) {
    const struct import_job *job = r->job;
    const int32_t count_max = r->topics_count + r->parts_count + r->groups_count + r->other_rows_count + 1;
    struct verdict_row *rows = NEEDED_ARRAY(&r->arena, struct verdict_row, count_max), *at = rows;

    for (const struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        struct verdict_row *topic = at++;
        *topic = finished(r, t->row);
        for (int32_t i = 0; i < t->parts_count; i++, at++) {
            *at = part_row(r, &t->parts[i]);
            row_worsen(topic, at->state, at->reason);
        }
    }
    for (int32_t i = 0; i < r->groups_count; i++)
        *at++ = finished(r, r->groups[i].row);

    /* The list has the newest row first. */
    int32_t left = r->other_rows_count;
    for (const struct other_row *other = r->other_rows; other; other = other->next)
        at[--left] = finished(r, other->row);
    at += r->other_rows_count;

    *at = finished(r, r->row);
    at += at->state != ROW_COPIED;
    assert(left == 0 && at - rows <= count_max);

    return (struct verdict_table){.mode = job->mode,
                                  .rows = rows,
                                  .rows_count = (int32_t)(at - rows),
                                  .copied_count = job->copied_count,
                                  .compared_count = job->compared_count,
                                  .positions_set_count = job->positions_set_count,
                                  .elapsed_ms = clock_ms() - job->begin_ms};
}
