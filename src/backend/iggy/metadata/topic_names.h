/*
 * The names of topic ids that any loop has seen. Iggy finds a topic only by its name, and a client learns an
 * id on one connection and uses it on another, so each loop would otherwise list all topics (D2-50).
 *
 * A name may be outdated: only get_topic shows whether it still belongs to the id. Any thread.
 */
#ifndef BACKEND_IGGY_TOPIC_NAMES_H
#define BACKEND_IGGY_TOPIC_NAMES_H

#include "iggy/iggy.h"

#define SHARED_NAMES_MAX 16384 /* then a new name replaces the oldest one */

struct topic_names;

/* name: Kafka's; it is copied. Without memory the id has no name afterwards. */
void topic_names_put(struct topic_names *names, const struct uuid *id, struct str name);

/* Returns a copy in `text`, or null if the id has no name here. */
struct str topic_names_find(struct topic_names *names, const struct uuid *id, char text[IGGY_NAME_BYTES_MAX]);

void topic_names_remove(struct topic_names *names, const struct uuid *id);

MUST_USE enum status topic_names_new(struct topic_names **out); /* ST_NO_MEMORY */
void topic_names_free(struct topic_names *names);               /* takes NULL */
#endif
