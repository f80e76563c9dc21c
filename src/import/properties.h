/* A client's properties, in Java's form or in librdkafka's, as settings of librdkafka. No I/O. */
#ifndef IMPORT_PROPERTIES_H
#define IMPORT_PROPERTIES_H

#include "backend/topic_settings.h"
#include "base/arena.h"

#define PROPERTIES_BYTES_MAX (1 << 20)
#define PROPERTIES_COUNT_MAX 1000

/*
 * Takes the keys for the connection, the login and TLS. Keys of producers and consumers are left out,
 * because they could break the copy's guarantees.
 * out  terminated texts in the arena
 * Returns NULL, or what to change in the file. That text never has a value from the file.
 */
const char *properties_read(struct arena *a, struct str text, struct setting_list *out) MUST_USE;
#endif
