#include "oauth/download.h"

#include <dlfcn.h>
#include <stdio.h>

#define CURL_DISABLE_TYPECHECK /* its macros cannot call through a pointer */
#include <curl/curl.h>
#include <openssl/x509.h>

#include "oauth/libraries.h"

#define CURL_LIBRARY  "libcurl.so.4"
#define REDIRECTS_MAX 3L
#define HTTP_OK       200

static_assert(DOWNLOAD_REASON_BYTES >= CURL_ERROR_SIZE, "libcurl writes the reason");

static struct {
    typeof(curl_global_init) *global_init;
    typeof(curl_easy_init) *init;
    typeof(curl_easy_setopt) *set;
    typeof(curl_easy_perform) *perform;
    typeof(curl_easy_getinfo) *get;
    typeof(curl_easy_cleanup) *cleanup;
    typeof(curl_easy_strerror) *text;
} curl;

enum status download_setup(char reason[DOWNLOAD_REASON_BYTES]) {
    const struct library_function functions[] = {
        {"curl_global_init", &curl.global_init}, {"curl_easy_init", &curl.init},
        {"curl_easy_setopt", &curl.set},         {"curl_easy_perform", &curl.perform},
        {"curl_easy_getinfo", &curl.get},        {"curl_easy_cleanup", &curl.cleanup},
        {"curl_easy_strerror", &curl.text}};

    if (!library_load(CURL_LIBRARY, functions, COUNT_OF(functions))) {
        (void)snprintf(reason, DOWNLOAD_REASON_BYTES, "a URL needs libcurl: %s", dlerror());
        return ST_NOT_FOUND;
    }

    const CURLcode code = curl.global_init(CURL_GLOBAL_DEFAULT);
    (void)snprintf(reason, DOWNLOAD_REASON_BYTES, "libcurl: %s", curl.text(code));
    return code ? ST_NOT_FOUND : ST_OK;
}

static size_t download_on_data(const char *data, size_t size, size_t count, void *user) {
    struct download *d = user;
    assert(size == 1 && d->bytes <= d->bytes_max);
    if (count > (size_t)(d->bytes_max - d->bytes))
        return 0;

    memcpy(d->text + d->bytes, data, size * count);
    d->bytes += (int32_t)count;
    return count;
}

static int download_on_progress(void *user, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
    return atomic_load(((const struct download *)user)->is_over);
}

/* The same authorities as for the other connections: libcurl's own paths are those of its distribution. */
static CURLcode trust(CURL *handle, const char *ca_file) {
    const char *file = ca_file ? ca_file : getenv(X509_get_default_cert_file_env());
    const char *folder = ca_file ? NULL : getenv(X509_get_default_cert_dir_env());
    if (!file && !folder)
        return CURLE_OK;

    const CURLcode code = curl.set(handle, CURLOPT_CAINFO, file);
    return code ? code : curl.set(handle, CURLOPT_CAPATH, folder);
}

static bool download_configure(struct download *d, CURL *handle, char *reason) {
#if LIBCURL_VERSION_NUM >= 0x075500
    const CURLcode limited = curl.set(handle, CURLOPT_REDIR_PROTOCOLS_STR, "https");
#else
    const CURLcode limited = curl.set(handle, CURLOPT_REDIR_PROTOCOLS, (long)CURLPROTO_HTTPS);
#endif
    const bool is_plain = strncasecmp(d->url, "http:", strlen("http:")) == 0;

    return !limited && !trust(handle, d->ca_file) && !curl.set(handle, CURLOPT_URL, d->url) &&
           !(is_plain && curl.set(handle, CURLOPT_PROXY, "")) && /* a proxy could change the keys */
           !curl.set(handle, CURLOPT_FOLLOWLOCATION, 1L) &&
           !curl.set(handle, CURLOPT_MAXREDIRS, REDIRECTS_MAX) &&
           !curl.set(handle, CURLOPT_TIMEOUT_MS, (long)DOWNLOAD_MS_MAX) &&
           !curl.set(handle, CURLOPT_NOSIGNAL, 1L) && !curl.set(handle, CURLOPT_ERRORBUFFER, reason) &&
           !curl.set(handle, CURLOPT_USERAGENT, "iggy-gateway-kafka/" KGW_VERSION) &&
           !curl.set(handle, CURLOPT_WRITEFUNCTION, download_on_data) &&
           !curl.set(handle, CURLOPT_WRITEDATA, d) && !curl.set(handle, CURLOPT_NOPROGRESS, 0L) &&
           !curl.set(handle, CURLOPT_XFERINFOFUNCTION, download_on_progress) &&
           !curl.set(handle, CURLOPT_XFERINFODATA, d);
}

enum status download_run(struct download *d, char reason[DOWNLOAD_REASON_BYTES]) {
    assert(curl.init);
    d->bytes = 0;
    reason[0] = '\0';

    long status = 0;
    CURL *handle = curl.init();
    CURLcode code =
        handle && download_configure(d, handle, reason) ? curl.perform(handle) : CURLE_FAILED_INIT;
    if (!code)
        code = curl.get(handle, CURLINFO_RESPONSE_CODE, &status);
    curl.cleanup(handle);

    if (code == CURLE_WRITE_ERROR)
        (void)snprintf(reason, DOWNLOAD_REASON_BYTES, "the response has more than %d bytes", d->bytes_max);
    else if (code && !reason[0])
        (void)snprintf(reason, DOWNLOAD_REASON_BYTES, "%s", curl.text(code));
    else if (!code)
        (void)snprintf(reason, DOWNLOAD_REASON_BYTES, "the response has the status %ld", status);
    return !code && status == HTTP_OK ? ST_OK : ST_UNAVAILABLE;
}
