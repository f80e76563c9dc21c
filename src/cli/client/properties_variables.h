/* References to Kafka's config providers in a client's properties: ${env:NAME}. No I/O. */
#ifndef IMPORT_PROPERTIES_VARIABLES_H
#define IMPORT_PROPERTIES_VARIABLES_H

#include "cli/client/properties.h"

/* Terminated texts. The last two are NULL if there is nothing to report. */
struct resolved_value {
    struct str value;
    const char *problem, *note;
};

/*
 * Replaces the references in a terminated value of the file `all`. As in Kafka, a reference to a provider
 * that config.providers does not list is ordinary text. Only a file without that key differs: there
 * ${env:NAME} is replaced if the variable is set.
 */
struct resolved_value properties_resolve(struct arena *a, const struct properties_context *context,
                                         struct setting_list all, struct str value);
#endif
