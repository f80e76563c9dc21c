/* The file of --from-config or --to-config, with the stores that it names. */
#ifndef IMPORT_CLIENT_FILE_H
#define IMPORT_CLIENT_FILE_H

#include "base/arena.h"
#include "cli/client/side.h"

/*
 * Sets side->properties, and side->address if it is NULL and the file has one. The texts are in the arena.
 * path is NULL if side->overrides are the only properties. Converted stores are files in memory, which stay
 * open until the process ends. Call it before any client exists. False: an error has been printed.
 */
MUST_USE bool client_file_read(struct arena *a, struct import_side *side, const char *path);
#endif
