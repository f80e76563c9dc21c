/* A protection that the settings or the data directory ask for applies, or the start stops. */
#ifndef APP_PROTECTIONS_H
#define APP_PROTECTIONS_H

#include "app/parts.h"

/*
 * After parts_build, and before any client is served. Blocks. Logs one error line on failure, and sets
 * p->has_wrong_file if other settings are needed. Statuses: ST_INVALID for that case; those of the store.
 */
MUST_USE enum status protections_apply(struct parts *p);

/* For --check-config. Changes nothing, and also works beside a running broker. False after an error line. */
MUST_USE bool protections_check(const struct config *c);
#endif
