/* Reads the configuration file and the topic map, with toml++. */
#ifndef CONFIG_TOML_H
#define CONFIG_TOML_H

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

/*
 * Receives one top-level key. The texts are valid during the call.
 * text  the value as in an environment variable; NULL: not a text, a whole number or a boolean
 * line  from 1
 */
typedef void toml_key_fn(void *user, const char *key, const char *text, int line);

/*
 * Call each for every key in the content of a file, in any order. Returns 0, or -1 if it is not TOML; then error has one sentence with path
 * and line, and each may have been called for some keys.
 */
int toml_read(const char *path, const char *content, toml_key_fn *each, void *user, char *error,
              size_t error_bytes);

/*
 * Receives one key of a file with tables [topics.NAME].
 * topic  NAME; NULL: a top-level key
 * text   as above; also NULL for a key that does not belong into such a file
 */
typedef void toml_row_fn(void *user, const char *topic, const char *key, const char *text, int line);

/* As toml_read, for such a file. The keys of one topic follow each other. */
int toml_read_topics(const char *path, const char *content, toml_row_fn *each, void *user, char *error,
                     size_t error_bytes);

#ifdef __cplusplus
}
#endif
#endif
