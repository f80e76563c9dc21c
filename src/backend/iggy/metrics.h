/* The metrics of the bridge: the sums of all loops, and the metrics of its folders. */
#ifndef BACKEND_IGGY_METRICS_H
#define BACKEND_IGGY_METRICS_H

#include "backend/backend.h"

/* As in backend.h. */
void iggy_write_metrics(const struct backend *b, const struct access_user *user, FILE *to);
void iggy_write_limits(const struct backend *b, FILE *to);
#endif
