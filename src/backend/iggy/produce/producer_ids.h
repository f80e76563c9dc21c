/*
 * Producer ids in the form that Iggy's SDKs use with a server of 0.12: the number of a session, and an index in the low 20 bits. A session
 * belongs to one client, so no other client of the Iggy server uses the same ids. When half of the indexes are used, the gateway logs in again
 * to get another session.
 */
#ifndef BACKEND_IGGY_PRODUCER_IDS_H
#define BACKEND_IGGY_PRODUCER_IDS_H

#include "backend/iggy/core/iggy_impl.h"

/* Uses this session for new ids. Any thread. */
void producer_ids_use(struct producer_ids *ids, uint64_t session);

/* The loop stops: ends its login for another session. On the loop. */
void producer_ids_stop(struct producer_ids *ids, struct bridge_loop *l);
#endif
