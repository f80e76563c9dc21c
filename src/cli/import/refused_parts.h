/*
 * Partitions whose records the target has not taken. One failure ends the producer of all partitions, so the
 * following runs leave these out, and the others get through.
 */
#ifndef CLI_IMPORT_REFUSED_PARTS_H
#define CLI_IMPORT_REFUSED_PARTS_H

#include "cli/import/run.h"

/* A final error (side_error_is_final) lasts as long as the process. The first error of a partition counts. */
void refused_parts_add(struct import_job *job, const struct import_part *p, rd_kafka_resp_err_t error);

/* Stops or defers those partitions. */
void refused_parts_apply(struct import_run *r);

/* After a complete run: the next one tries the deferred partitions again. */
void refused_parts_expire(struct import_job *job);
#endif
