/* Addresses as text: "host:port", "127.0.0.1:9093", "[::1]:9093", also without a port. */
#ifndef BASE_ADDRESS_H
#define BASE_ADDRESS_H

#include <sys/socket.h>

#include "base/base.h"

struct address {
    struct str host; /* without brackets; points into the text */
    int port;        /* -1: the text has no valid port */
    int family;      /* AF_INET or AF_INET6; AF_UNSPEC: host is not an IP address */
    uint8_t ip[16];  /* network order; IPv4 uses the first 4 bytes */
};

/* Brackets are only valid around an IPv6 address. Otherwise they stay part of host. */
struct address address_parse(const char *text);

#define ADDRESS_TEXT_BYTES 264 /* a host of 255 bytes in brackets, a port, and the terminator */

/*
 * Copies the next entry of a list that is separated by commas, without white space around it, and moves *list
 * on. An entry that is too long becomes empty. False: there are no more.
 */
bool address_list_next(struct str *list, char out[ADDRESS_TEXT_BYTES]);

/* "host:port", with brackets around an IPv6 address, cut to out_bytes. */
void address_print(struct str host, int port, char *out, size_t out_bytes);

/* For bind and connect, and back to "IP:port". a->family is not AF_UNSPEC. Returns the length of out. */
socklen_t address_to_socket(const struct address *a, struct sockaddr_storage *out);
void address_print_socket(const struct sockaddr *from, char *out, size_t out_bytes);

bool address_is_wildcard(const char *text); /* 0.0.0.0 or [::] */
bool address_is_loopback(const char *text); /* 127.0.0.0/8 or [::1] */
#endif
