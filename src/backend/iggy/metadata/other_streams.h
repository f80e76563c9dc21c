/*
 * Finds topics of the same name in the streams that Kafka clients do not see, for a line in the log
 * (backend/stream_report.h). All loops share one index of these topics. It is read when a client names a
 * missing topic, and then not again for some seconds, so clients cannot multiply the requests to Iggy.
 */
#ifndef BACKEND_IGGY_OTHER_STREAMS_H
#define BACKEND_IGGY_OTHER_STREAMS_H

#include "backend/iggy/core/iggy_impl.h"
#include "iggy_client/blocking.h"

/* Logs the served streams and the others. Blocks until deadline_ms at most; a failure is part of the line. */
void other_streams_announce(const struct bridge *b, struct blocking *server, int64_t deadline_ms);

/*
 * A client has asked for this Kafka topic, which does not exist, or has created it. Returns at once; the line
 * can follow later. name is copied. On the loop l.
 */
void other_streams_check(struct bridge_loop *l, struct str name, bool was_created);

/* ST_NO_MEMORY. */
MUST_USE enum status other_streams_new(struct other_streams **out);
void other_streams_free(struct other_streams *o); /* after the loops have stopped; takes NULL */
#endif
