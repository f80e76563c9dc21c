#include "base/address.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>

static int port_parse(const char *digits) {
    size_t len = strspn(digits, "0123456789");
    long port = len > 0 && len <= 5 && digits[len] == '\0' ? strtol(digits, NULL, 10) : -1;
    return port <= UINT16_MAX ? (int)port : -1;
}

static int ip_parse(struct str host, uint8_t ip[16]) {
    char text[INET6_ADDRSTRLEN];
    if (host.len >= (int32_t)sizeof text)
        return AF_UNSPEC;
    snprintf(text, sizeof text, "%.*s", (int)host.len, host.ptr);
    int family = strchr(text, ':') ? AF_INET6 : AF_INET;
    return inet_pton(family, text, ip) == 1 ? family : AF_UNSPEC;
}

struct address address_parse(const char *text) {
    struct address a = {.host = str_of(text), .port = -1};
    const char *colon = strrchr(text, ':');
    /* An IPv6 address without brackets has several colons, and no port. */
    if (colon && (text[0] == '[' ? colon[-1] == ']' : strchr(text, ':') == colon)) {
        a.host.len = (int32_t)(colon - text);
        a.port = port_parse(colon + 1);
    }
    if (a.host.len > 2 && text[0] == '[' && text[a.host.len - 1] == ']') {
        struct str inner = {text + 1, a.host.len - 2};
        a.family = ip_parse(inner, a.ip);
        if (a.family == AF_INET6)
            a.host = inner;
        else
            a.family = AF_UNSPEC;
    } else {
        a.family = ip_parse(a.host, a.ip);
    }
    return a;
}

bool address_list_next(struct str *list, char out[ADDRESS_TEXT_BYTES]) {
    struct str entry;
    if (!str_next_part(list, ',', &entry))
        return false;

    entry = str_trimmed(entry);
    snprintf(out, ADDRESS_TEXT_BYTES, "%.*s", entry.len < ADDRESS_TEXT_BYTES ? (int)entry.len : 0, entry.ptr);
    return true;
}

void address_print(struct str host, int port, char *out, size_t out_bytes) {
    bool is_ipv6 = memchr(host.ptr, ':', (size_t)host.len) != NULL;
    snprintf(out, out_bytes, is_ipv6 ? "[%.*s]:%d" : "%.*s:%d", (int)host.len, host.ptr, port);
}

socklen_t address_to_socket(const struct address *a, struct sockaddr_storage *out) {
    struct sockaddr_in *ip4 = (void *)out;
    struct sockaddr_in6 *ip6 = (void *)out;
    bool is_ip4 = a->family == AF_INET;
    memset(out, 0, sizeof *out);
    out->ss_family = (sa_family_t)a->family;
    ip4->sin_port = htons((uint16_t)a->port); /* sin6_port has the same offset */
    memcpy(is_ip4 ? (void *)&ip4->sin_addr : &ip6->sin6_addr, a->ip, is_ip4 ? 4 : 16);
    return is_ip4 ? sizeof *ip4 : sizeof *ip6;
}

void address_print_socket(const struct sockaddr *from, char *out, size_t out_bytes) {
    const struct sockaddr_in *ip4 = (const void *)from;
    const struct sockaddr_in6 *ip6 = (const void *)from;
    char ip[INET6_ADDRSTRLEN] = "?";
    inet_ntop(from->sa_family, from->sa_family == AF_INET ? (const void *)&ip4->sin_addr : &ip6->sin6_addr,
              ip, sizeof ip);
    address_print(str_of(ip), ntohs(ip4->sin_port), out, out_bytes);
}

bool address_is_wildcard(const char *text) {
    static const uint8_t zero[16];
    const struct address a = address_parse(text);
    return a.family != AF_UNSPEC && memcmp(a.ip, zero, a.family == AF_INET ? 4 : 16) == 0;
}

bool address_is_loopback(const char *text) {
    static const uint8_t one[16] = {[15] = 1};
    const struct address a = address_parse(text);
    return a.family == AF_INET ? a.ip[0] == 127 : a.family == AF_INET6 && memcmp(a.ip, one, sizeof one) == 0;
}
