/*
 * Keeps the target's retention.bytes above the size of the records that the source still has. Records grow on
 * the way: Iggy stores them uncompressed, and a log gets them in other batches with another codec. See run.h
 * for the results.
 */
#ifndef CLI_IMPORT_RETENTION_H
#define CLI_IMPORT_RETENTION_H

#include "cli/import/reader.h"

/* Sets the sizes of topics with a limit on either side. Reads copied records that no run has counted. */
MUST_USE bool retention_measure(struct import_run *r);

/* Counts a record or the end of a span, before it is sent. Each offset counts once. */
void retention_count(struct import_run *r, const struct read_event *event);

/* Saves the partition's size, and raises the topic's retention.bytes if its records would not fit. */
MUST_USE bool retention_make_room(struct import_run *r, struct import_part *p);

/* Names the limits that this run has raised. */
void retention_note_raised(const struct import_run *r);

/* For --verify: marks a topic whose next retention pass on the target can delete what the source keeps. */
void retention_verify(struct import_run *r, struct import_topic *t);
#endif
