/* Reads one document over HTTP or HTTPS, with libcurl (libraries.h). */
#ifndef OAUTH_DOWNLOAD_H
#define OAUTH_DOWNLOAD_H

#include <stdatomic.h>

#include "base/base.h"

#define DOWNLOAD_REASON_BYTES 512
#define DOWNLOAD_MS_MAX       5000

/* The caller sets the fields up to the empty line. All pointers are borrowed. */
struct download {
    const char *url;
    const char *ca_file;         /* NULL: the authorities of the system */
    const _Atomic bool *is_over; /* ends the download within a second */
    char *text;                  /* gets the document, without a terminator */
    int32_t bytes_max;

    int32_t bytes;
};

/* Loads the library for the life of the process. Not beside another call. ST_NOT_FOUND, with a reason. */
MUST_USE enum status download_setup(char reason[DOWNLOAD_REASON_BYTES]);

/*
 * Blocks for up to DOWNLOAD_MS_MAX, or as long as a name server does. Follows redirects only to HTTPS, and
 * uses the proxy of the variable https_proxy. ST_UNAVAILABLE, with a reason.
 */
MUST_USE enum status download_run(struct download *d, char reason[DOWNLOAD_REASON_BYTES]);
#endif
