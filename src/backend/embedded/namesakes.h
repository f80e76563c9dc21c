/* Log lines about the streams of Iggy clients, whose topics Kafka clients do not see (backend/stream_report.h). */
#ifndef BACKEND_EMBEDDED_NAMESAKES_H
#define BACKEND_EMBEDDED_NAMESAKES_H

#include "store/store.h"

/* Logs the served stream and the others, if there are others. At the start. */
void namesakes_announce(struct store *store, struct str served);

/* A Kafka client has asked for this topic, which does not exist, or has created it. Allowed on a loop. */
void namesakes_check(struct store *store, struct str served, struct str topic, bool was_created);
#endif
