/* The error for a trust store or key store that cannot be used. No I/O. */
#ifndef IMPORT_CERT_STORE_ADVICE_H
#define IMPORT_CERT_STORE_ADVICE_H

#include "cli/client/cert_store.h"

/* How a client file names a store. */
struct cert_store_origin {
    const char *side; /* "source"; begins the name of a converted file */
    const char *path;
    struct str type; /* may be null */
};

/*
 * The cause and the remedy, in the arena. If a command converts the store, the text ends with it. The command
 * has no password, and writes a file that only its owner can read.
 */
const char *cert_store_advice(struct arena *a, const struct cert_store *store,
                              struct cert_store_origin origin, enum cert_store_outcome outcome);
#endif
