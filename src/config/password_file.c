#include "config/password_file.h"

#include <stdio.h>
#include <sys/stat.h>

#include "base/logging.h"
#include "config/text.h"

static bool reread_failed(const char *path, const char *why) {
    log_line_limited(LOG_WARN, "app", "can't read the password file again", LTEXT("file", path),
                     LTEXT("reason", why));
    return false;
}

bool password_file_reread(const char *path, char out[IGGY_OWN_PASSWORD_BYTES]) {
    /* The start has consumed a pipe, and a second read could wait for ever. */
    struct stat file;
    if (stat(path, &file) == 0 && !S_ISREG(file.st_mode))
        return reread_failed(path, "it is not a regular file");

    char *text;
    const char *why;
    if (text_file_read(path, &text, &why))
        return reread_failed(path, why);

    const struct str password = text_clean((struct str){text, (int32_t)strcspn(text, "\r\n")});
    const bool fits = password.len > 0 && password.len < IGGY_OWN_PASSWORD_BYTES;
    if (fits)
        snprintf(out, IGGY_OWN_PASSWORD_BYTES, "%.*s", password.len, password.ptr);
    text_free(text);
    return fits || reread_failed(path, "its first line must be 1 to 255 bytes long");
}
