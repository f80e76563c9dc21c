/*
 * Explains why a certificate or key file is not usable PEM. OpenSSL reports "no start line" for most
 * other formats, and skips a malformed block without an error, even a revocation list.
 */
#ifndef NET_PEM_H
#define NET_PEM_H

#include "base/base.h"

#define PEM_FILE_BYTES_MAX (64 << 20) /* of a larger file, only OpenSSL checks the form */

enum pem_need { PEM_NEEDS_CERTIFICATE, PEM_NEEDS_KEY };

/* The cause and its remedy, as a static text. NULL: the form is right. The blocks are not decoded. */
const char *pem_problem(struct str content, enum pem_need need);

/* As pem_problem, for a file. NULL also for a pipe, and for a file that cannot be read. Blocks. */
const char *pem_file_problem(const char *file, enum pem_need need);
#endif
