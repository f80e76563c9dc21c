/* A client's properties, in Java's form or in librdkafka's, as settings of librdkafka. No I/O. */
#ifndef IMPORT_PROPERTIES_H
#define IMPORT_PROPERTIES_H

#include "properties/syntax.h"

/* What the result depends on besides the file. */
struct properties_context {
    struct str features; /* builtin.features of the loaded librdkafka */

    /* A variable of the environment. NULL: it is not set, or allowlist is a pattern that does not match. */
    const char *(*variable)(const char *name, const char *allowlist);

    struct setting_list overrides; /* terminated texts that replace or add to the keys of the file */
};

/* Terminated texts in the arena. */
struct client_properties {
    struct setting_list settings;
    struct setting_list all;     /* each key of the file and the overrides, untranslated */
    struct setting_list notes;   /* a key, and how its effect differs from what the file suggests */
    const char *address;         /* bootstrap.servers, as option_parse_addresses returns it; NULL: none */
    const char *address_problem; /* why the broker that the file names cannot be used; or NULL */
};

/*
 * Takes the keys for the connection, the login and TLS. Keys of producers and consumers are left out,
 * because they could break the copy's guarantees. The location, password and type of ssl.truststore and
 * ssl.keystore keep their names: the caller opens these stores.
 * text: as from properties_file_read.
 * Returns NULL, or what to change in the file. Of a value, that text has at most the name of a variable.
 */
MUST_USE const char *properties_read(struct arena *a, const struct properties_context *context,
                                     struct str text, struct client_properties *out);

/* Whether the key is set and its value, which is terminated, has the part. Case is ignored. */
bool properties_value_has(struct setting_list list, const char *key, const char *part);
#endif
