/* Reads the configuration file and the topic map, with toml++. */
#ifndef CONFIG_TOML_H
#define CONFIG_TOML_H

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

#define TOML_QUOTES_ADVICE "put the value in quotes: key = \"...\""

enum toml_form {
    TOML_FORM_GOOD,       /* a text, a whole number or a boolean */
    TOML_FORM_BARE,       /* not TOML, but it would be in quotes */
    TOML_FORM_OTHER_TYPE, /* a fraction, a date or a time */
    TOML_FORM_LIST,
    TOML_FORM_OTHER,
};

/*
 * Receives one top-level key. The texts are valid during the call. Each form but the first is an error, which
 * the function must report.
 * text  the value as in an environment variable, or as it was typed; NULL for the last two forms
 * line  from 1
 */
typedef void toml_key_fn(void *user, const char *key, const char *text, enum toml_form form, int line);

/*
 * Call each for every key in the content of a file, in any order; a key with TOML_FORM_BARE is the only one.
 * Returns 0, or -1 if it is not TOML for another reason; then error has one sentence with path and line, and
 * each may have been called for some keys.
 */
int toml_read(const char *path, const char *content, toml_key_fn *each, void *user, char *error,
              size_t error_bytes);

/*
 * Receives one key of a file with tables [topics.NAME].
 * topic  NAME; NULL: a top-level key
 * text   NULL for a value that is no text, and for a key that does not belong into such a file
 */
typedef void toml_row_fn(void *user, const char *topic, const char *key, const char *text, int line);

/* As toml_read, for such a file. The keys of one topic follow each other. */
int toml_read_topics(const char *path, const char *content, toml_row_fn *each, void *user, char *error,
                     size_t error_bytes);

#ifdef __cplusplus
}
#endif
#endif
