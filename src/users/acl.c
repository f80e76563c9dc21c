#include "users/acl.h"

#include <arpa/inet.h>
#include <assert.h>

#include "base/address.h"

#define IPV4_BITS 32
#define IPV4_AT   12 /* bytes before an IPv4 address */

static const struct acl_host ipv4_start = {.ip = {[10] = 0xff, [11] = 0xff}};

/* ---- hosts ---- */

/* Returns the bits of the address as it is written; 0: the text is no address, and out is unchanged. */
static int host_parse(struct str from, struct acl_host *out) {
    char text[INET6_ADDRSTRLEN] = "";
    struct acl_host host = ipv4_start;
    if (from.len <= 0 || from.len >= (int32_t)sizeof text || memchr(from.ptr, '\0', (size_t)from.len))
        return 0;

    memcpy(text, from.ptr, (size_t)from.len);
    bool is_ipv4 = inet_pton(AF_INET, text, host.ip + IPV4_AT) == 1;
    if (!is_ipv4 && inet_pton(AF_INET6, text, host.ip) != 1)
        return 0;

    *out = host;
    return is_ipv4 ? IPV4_BITS : ACL_HOST_BITS;
}

struct acl_host acl_host_of(const char *peer) {
    struct acl_host host = {0};
    if (!host_parse(str_of(peer), &host))
        host_parse(address_parse(peer).host, &host);
    return host;
}

struct acl_network acl_network_around(struct acl_host host, uint8_t bits) {
    struct acl_network network = {.bits = bits};
    assert(bits <= ACL_HOST_BITS);

    memcpy(network.first.ip, host.ip, bits / 8);
    if (bits % 8 != 0)
        network.first.ip[bits / 8] = (uint8_t)(host.ip[bits / 8] & (0xff00 >> bits % 8));
    return network;
}

/* -1: the text is not a number of one to three digits. */
static int bits_parse(const char *at, const char *end) {
    int bits = at < end && end - at <= 3 ? 0 : -1;
    for (; bits >= 0 && at < end; at++)
        bits = *at >= '0' && *at <= '9' ? bits * 10 + (*at - '0') : -1;
    return bits;
}

static const char *find_byte(struct str text, char byte) {
    return text.len > 0 ? memchr(text.ptr, byte, (size_t)text.len) : NULL;
}

struct acl_network acl_network_of(struct str host) {
    struct acl_host address = {0};
    if (str_equal(host, STR("*")))
        return (struct acl_network){.bits = 0};

    const char *slash = find_byte(host, '/');
    int written = host_parse(slash ? (struct str){host.ptr, (int32_t)(slash - host.ptr)} : host, &address);
    int bits = slash ? bits_parse(slash + 1, host.ptr + host.len) : written;
    bool is_ipv4_as_ipv6 = written == ACL_HOST_BITS && memcmp(address.ip, ipv4_start.ip, IPV4_AT) == 0;
    if (written == 0 || (slash && is_ipv4_as_ipv6) || bits < 0 || bits > written)
        return (struct acl_network){.bits = ACL_HOST_BITS + 1};

    return acl_network_around(address, (uint8_t)(ACL_HOST_BITS - written + bits));
}

/* ---- checks ---- */

const char *acl_filter_problem(const struct acl *filter) {
    if (filter->resource < ACL_ANY_RESOURCE || filter->resource >= ACL_RESOURCES ||
        filter->pattern < ACL_ANY_PATTERN || filter->pattern > ACL_PREFIXED)
        return "Unknown resource type or pattern type.";
    if (filter->operation < ACL_ANY || filter->operation >= ACL_OPERATIONS ||
        filter->permission < ACL_ANY_PERMISSION || filter->permission > ACL_ALLOW)
        return "Unknown operation or permission type.";
    return NULL;
}

bool acl_matches_no_client(const struct acl *acl) {
    return acl_network_of(acl->host).bits > ACL_HOST_BITS || acl_user(acl->principal).len < 0;
}

const char *acl_problem(const struct acl *acl) {
    const char *unknown = acl_filter_problem(acl);
    if (unknown)
        return unknown;
    if (acl->resource == ACL_ANY_RESOURCE || acl->pattern < ACL_LITERAL || acl->operation == ACL_ANY ||
        acl->permission == ACL_ANY_PERMISSION)
        return "ANY and MATCH are only valid in filters.";

    if (acl->resource == ACL_CLUSTER && !str_equal(acl->name, STR(ACL_CLUSTER_NAME)))
        return "The only valid name for the CLUSTER resource is " ACL_CLUSTER_NAME;
    if (acl->name.len <= 0)
        return "Invalid empty resource name";
    if (!find_byte(acl->principal, ':'))
        return "The principal must have the form User:NAME.";

    if (acl->host.len <= 0)
        return "Host pattern cannot be null or empty";
    if (find_byte(acl->host, '/') && acl_network_of(acl->host).bits > ACL_HOST_BITS)
        return "Invalid CIDR notation: a network has the form 10.0.0.0/8 or 2001:db8::/32.";

    if (acl->name.len > ACL_TEXT_BYTES_MAX || acl->principal.len > ACL_TEXT_BYTES_MAX ||
        acl->host.len > ACL_TEXT_BYTES_MAX)
        return "The name, the principal and the host of an ACL can have at most 255 bytes each.";
    return NULL;
}

/* ---- comparing ---- */

struct str acl_user(struct str principal) {
    const struct str prefix = STR("User:");
    bool is_user = principal.len > prefix.len && str_begins_with(principal, prefix);
    return is_user ? (struct str){principal.ptr + prefix.len, principal.len - prefix.len} : STR_NULL;
}

static bool text_is_selected(struct str filter, struct str text) {
    return filter.len < 0 || str_equal(filter, text);
}

static bool pattern_is_selected(const struct acl *filter, const struct acl *acl) {
    if (text_is_selected(filter->name, acl->name))
        return filter->pattern <= ACL_MATCH || filter->pattern == acl->pattern;
    if (filter->pattern != ACL_MATCH)
        return false;
    return acl->pattern == ACL_PREFIXED ? str_begins_with(filter->name, acl->name)
                                        : str_equal(acl->name, STR("*"));
}

bool acl_selects(const struct acl *filter, const struct acl *acl) {
    return (filter->resource == ACL_ANY_RESOURCE || filter->resource == acl->resource) &&
           (filter->operation == ACL_ANY || filter->operation == acl->operation) &&
           (filter->permission == ACL_ANY_PERMISSION || filter->permission == acl->permission) &&
           text_is_selected(filter->principal, acl->principal) && text_is_selected(filter->host, acl->host) &&
           pattern_is_selected(filter, acl);
}

int acl_compare(const void *a, const void *b) {
    const struct acl *x = a, *y = b;
    int order = x->resource != y->resource ? x->resource - y->resource : x->pattern - y->pattern;
    if (order == 0)
        order = str_compare(x->name, y->name);
    if (order == 0)
        order = str_compare(x->principal, y->principal);
    if (order == 0)
        order = str_compare(x->host, y->host);
    if (order == 0)
        order = x->operation - y->operation;
    return order != 0 ? order : x->permission - y->permission;
}
