/* The steps for records that one side has deleted too early. See run.h for the results. */
#ifndef CLI_IMPORT_GAPS_H
#define CLI_IMPORT_GAPS_H

#include "cli/import/run.h"

/*
 * Stops the partitions in which the target has deleted records that the source has, unless they had expired
 * or --accept-gaps names the topic. Only a comparison can judge a compacted partition: it gets `deleted_from`.
 */
MUST_USE bool gaps_check_target(struct import_run *r);

/* Whether --accept-gaps names the partition's topic. A copy then records the gap. A comparison accepts none. */
bool gaps_accept(struct import_run *r, const struct import_part *p, struct accepted_span gap);

/* The same for the target's records from `first` to its start. */
bool gaps_accept_on_target(struct import_run *r, struct import_part *p, int64_t first);

/*
 * Stops the partitions in which the source has deleted records before they were copied, if a group had yet to
 * read them or the topic is compacted, and --accept-gaps does not name the topic. The groups must have been read after the source's starts.
 */
void gaps_check_source(struct import_run *r);

/* Sets `expired_below`, by the record of the target that each partition's slowest group reads next. */
MUST_USE bool gaps_find_expired(struct import_run *r);

/* Gives the rows all that this run and earlier ones have accepted. */
void gaps_list_accepted(struct import_run *r);
#endif
