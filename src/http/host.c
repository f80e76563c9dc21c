#include "http/host.h"

#include "base/address.h"

#include <arpa/inet.h>
#include <fnmatch.h>
#include <stdio.h>

bool http_host_is_safe(struct str host) {
    char text[INET6_ADDRSTRLEN + sizeof "[]:65535"];
    if (host.len < 0)
        return true;
    if (host.len >= (int32_t)sizeof text || memchr(host.ptr, '\0', (size_t)host.len))
        return false;
    snprintf(text, sizeof text, "%.*s", (int)host.len, host.ptr);
    const struct address a = address_parse(text);
    return (a.host.len == 9 && strncasecmp(text, "localhost", 9) == 0) || a.family == AF_INET ||
           (a.family == AF_INET6 && text[0] == '[');
}

bool http_host_is_inner(struct str host) {
    return http_host_is_safe(host) || (host.len > 0 && !memchr(host.ptr, '.', (size_t)host.len));
}

bool http_header_is_of_proxy(const char *name) {
    static const char *const patterns[] = {"Via",          "Forwarded",        "X-Forwarded-*",
                                           "X-Original-*", "X-Envoy-*",        "*-Real-IP",
                                           "*-Client-IP",  "CF-Connecting-IP", "CDN-Loop"};
    for (size_t i = 0; i < COUNT_OF(patterns); i++)
        if (fnmatch(patterns[i], name, FNM_CASEFOLD) == 0)
            return true;
    return false;
}

bool http_peer_is_loopback(const struct sockaddr *peer, char *text_out, size_t text_bytes) {
    char text[64];
    address_print_socket(peer, text, sizeof text);
    struct str ip = address_parse(text).host;
    if (strncmp(ip.ptr, "::ffff:", 7) == 0 && strchr(ip.ptr, '.')) /* an IPv4 client of a listener on [::] */
        ip = (struct str){ip.ptr + 7, ip.len - 7};
    snprintf(text_out, text_bytes, "%.*s", (int)ip.len, ip.ptr);
    return address_is_loopback(text_out);
}
