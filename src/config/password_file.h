/* Reads IGGY_PASSWORD_FILE while the gateway runs (G-61). */
#ifndef CONFIG_PASSWORD_FILE_H
#define CONFIG_PASSWORD_FILE_H

#include "iggy_client/password.h"

/* An iggy_password_read_fn: the first line of a regular file, after text_clean. */
MUST_USE bool password_file_reread(const char *path, char out[IGGY_OWN_PASSWORD_BYTES]);
#endif
