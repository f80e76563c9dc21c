/*
 * Log lines about stored messages that Iggy does not return (G-62). Iggy 0.10 answers a read of a corrupt
 * batch with an error. Iggy 0.9 answers it with an empty page, as it does after a passing I/O error.
 */
#ifndef BACKEND_IGGY_CORE_STALLS_H
#define BACKEND_IGGY_CORE_STALLS_H

#include "backend/iggy/core/polls.h"

/* Logs at most one line a second. offset -1: it is not known. cause: Iggy's response. Any thread. */
void stall_report(struct str topic, uint32_t partition, int64_t offset, const char *cause);

/*
 * The partition of this poll, which has ended, has returned an empty page at an offset below its end. That
 * is logged if it happens again at this offset some seconds later. Call it on the loop of the poll.
 */
void stall_note(const struct poll_request *poll, int64_t offset);
#endif
