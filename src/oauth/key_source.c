#include "oauth/key_source.h"

#include <errno.h>
#include <stdio.h>

#include "base/address.h"
#include "base/mem.h"

/* What follows the prefix, in any case. NULL: the text does not begin with it. */
static const char *after(const char *text, const char *prefix) {
    return strncasecmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

enum key_source_kind key_source_kind(const char *source) {
    const char *secure = after(source, "https://"), *rest = secure ? secure : after(source, "http://");
    if (!rest)
        return after(source, "file:///") || !strstr(source, "://") ? KEY_SOURCE_FILE : KEY_SOURCE_UNSAFE;

    char authority[ADDRESS_TEXT_BYTES];
    const size_t len = strcspn(rest, "/?#");
    if (len == 0 || len >= sizeof authority || memchr(rest, '@', len))
        return KEY_SOURCE_UNSAFE;
    memcpy(authority, rest, len);
    authority[len] = '\0';

    const bool is_local = address_is_loopback(authority) ||
                          str_equal_ignoring_case(address_parse(authority).host, STR("localhost"));
    return secure || is_local ? KEY_SOURCE_URL : KEY_SOURCE_PLAIN;
}

static enum status read_file(struct download *d, char reason[DOWNLOAD_REASON_BYTES]) {
    const char *path = after(d->url, "file://");
    if (!path)
        path = after(d->url, "file:");

    FILE *file = fopen(path ? path : d->url, "re");
    d->bytes = file ? (int32_t)fread(d->text, 1, (size_t)d->bytes_max, file) : 0;
    const int error = !file || ferror(file) ? errno : d->bytes == d->bytes_max ? EFBIG : 0;
    if (file)
        (void)fclose(file);

    (void)snprintf(reason, DOWNLOAD_REASON_BYTES, "%s", strerror(error));
    return error ? ST_UNAVAILABLE : ST_OK;
}

enum status key_source_load(const char *source, const char *ca_file, const _Atomic bool *is_over,
                            struct key_set **out, char reason[DOWNLOAD_REASON_BYTES]) {
    const enum key_source_kind kind = key_source_kind(source);
    assert(kind != KEY_SOURCE_UNSAFE);

    struct download d = {.url = source,
                         .ca_file = ca_file,
                         .is_over = is_over,
                         .text = mem_take(KEY_SET_BYTES_MAX),
                         .bytes_max = KEY_SET_BYTES_MAX};
    char problem[KEY_SET_PROBLEM_BYTES] = "";
    enum status st = ST_NO_MEMORY;
    if (d.text)
        st = kind == KEY_SOURCE_FILE ? read_file(&d, reason) : download_run(&d, reason);
    if (!st)
        st = key_set_new((struct str){d.text, d.bytes}, out, problem);
    mem_free(d.text);

    if (st == ST_INVALID)
        (void)snprintf(
            reason, DOWNLOAD_REASON_BYTES, "this is no JWKS: %s%s", problem,
            kind == KEY_SOURCE_FILE
                ? ""
                : ". The provider's /.well-known/openid-configuration names the right URL as jwks_uri");
    else if (st != ST_UNAVAILABLE)
        (void)snprintf(reason, DOWNLOAD_REASON_BYTES, "%s", status_text(st));
    return st;
}
