/* Numbers and addresses in the options of import, topics and groups. No I/O; any thread. */
#ifndef CLI_CLIENT_OPTION_VALUES_H
#define CLI_CLIENT_OPTION_VALUES_H

#include "base/arena.h"

/* False: the text is not a decimal number from min to max. */
bool option_parse_number(const char *text, int64_t min, int64_t max, int64_t *out);

/*
 * HOST:PORT, or several with commas, as a list for librdkafka in the arena. NULL: the text is not valid.
 * As in Java's clients, a prefix such as PLAINTEXT:// is ignored, and an empty host is localhost. An empty
 * entry is skipped, as in those of Kafka 3.9, whose files the import reads too.
 */
const char *option_parse_addresses(struct arena *a, const char *text);
#endif
