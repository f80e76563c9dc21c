/* The clients of this broker, and their errors, as the user of a visit may see them. On the visit's thread. */
#ifndef CONSOLE_CLIENTS_H
#define CONSOLE_CLIENTS_H

#include "console/visit.h"

/* The latest refusals; null for a user who may not see other users' clients. NULL: no memory. */
json_t *refusals_show(struct visit *v);
#endif
