/* The backend's calls for producers. lanes.h describes the path of a batch. */
#ifndef BACKEND_IGGY_PRODUCE_PRODUCE_H
#define BACKEND_IGGY_PRODUCE_PRODUCE_H

#include "backend/backend.h"

/* As in backend.h. */
void iggy_append_op(struct backend *b, struct backend_append *a);
void iggy_producers_op(struct backend *b, struct backend_producers *call);
void iggy_producer_issued_op(struct backend *b, int64_t id);
#endif
