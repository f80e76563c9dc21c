/* The syntax of java.util.Properties, and of a JAAS entry. Any thread. */
#ifndef PROPERTIES_SYNTAX_H
#define PROPERTIES_SYNTAX_H

#include "backend/topic_settings.h"
#include "base/arena.h"

#define PROPERTIES_COUNT_MAX 1000
#define PROPERTIES_BYTES_MAX (1 << 20)

/* A file or a pipe as UTF-8 in the arena. Returns NULL, or a constant text with the error. Blocks. */
MUST_USE const char *properties_file_read(struct arena *a, const char *path, struct str *out);

/*
 * Keys and trimmed values, as terminated texts in the arena. Returns NULL, or a constant text with the error.
 * After a wrong escape, *out is set too. text: UTF-8 without a zero byte.
 */
MUST_USE const char *properties_parse(struct arena *a, struct str text, struct setting_list *out);

/* Appends to items, which has room for it, or replaces the key's earlier value. */
void properties_put(struct backend_setting *items, int32_t *count, struct str key, struct str value);

/*
 * The last value of name="..." in a JAAS entry, which is terminated; null if it has none.
 * room  3 * entry.len + 2 bytes, into which the result points
 */
struct str properties_jaas_option(struct str entry, const char *name, char *room);
#endif
