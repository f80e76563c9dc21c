/* Where the provider's keys come from: a URL or a file. */
#ifndef OAUTH_KEY_SOURCE_H
#define OAUTH_KEY_SOURCE_H

#include "oauth/download.h"
#include "oauth/key_set.h"

enum key_source_kind {
    KEY_SOURCE_FILE,   /* a path, or a URL with the scheme file */
    KEY_SOURCE_URL,    /* HTTPS, or HTTP to a loopback address */
    KEY_SOURCE_PLAIN,  /* HTTP to another address, which the operator must allow */
    KEY_SOURCE_UNSAFE, /* any other URL, and one with a user name or password */
};

enum key_source_kind key_source_kind(const char *source);

/*
 * Blocks. A URL needs download_setup; ca_file and is_over are those of struct download.
 * All errors write a reason: ST_UNAVAILABLE; those of key_set_new.
 */
MUST_USE enum status key_source_load(const char *source, const char *ca_file, const _Atomic bool *is_over,
                                     struct key_set **out, char reason[DOWNLOAD_REASON_BYTES]);
#endif
