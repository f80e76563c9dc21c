/* The health check of the bridge. */
#ifndef BACKEND_IGGY_CHECK_H
#define BACKEND_IGGY_CHECK_H

#include "backend/backend.h"

/* As in backend.h. */
void iggy_check_op(struct backend *b, struct backend_check *c);
#endif
