/*
 * The addresses of one host name, shared by all connections to it (G-60). The name has one lookup at a time,
 * and a further one only after a failure. Any thread; no function does I/O.
 */
#ifndef NET_KNOWN_HOST_H
#define NET_KNOWN_HOST_H

#include <netdb.h>

#include "base/address.h"

#define HOST_ADDRESSES_MAX  32  /* further addresses of a name are not tried */
#define HOST_LOOKUP_WAIT_MS 500 /* after this time of a lookup, connections use the previous addresses */

/* With its port. Unused bytes are zero. */
union host_address {
    struct sockaddr_in6 v6;
    struct sockaddr_in v4;
    struct sockaddr any;
};

/* The result of a lookup, in the order in which to try it. */
struct host_addresses {
    union host_address all[HOST_ADDRESSES_MAX];
    int32_t count;
    int error; /* of libuv; why there are none */
};

/* Zeroed memory is valid. The fields are private. */
struct known_host {
    char name[ADDRESS_TEXT_BYTES];
    struct host_addresses addresses;
    bool is_current;    /* no connection has failed since the last lookup */
    bool has_preferred; /* the first address has worked, and stays the first after a lookup */
    bool is_looking_up;
    int64_t lookup_ms; /* when the lookup began */
};

enum host_step {
    HOST_CONNECT, /* to the addresses, of which there may be none */
    HOST_LOOK_UP, /* the caller must start a lookup, and pass its result to known_host_store */
    HOST_WAIT,    /* for a lookup: ask again soon */
};

/* Copies a result of getaddrinfo, which may be NULL. */
struct host_addresses host_addresses_of(const struct addrinfo *found, int error);

/*
 * The next step of an attempt to connect. out is set with HOST_CONNECT.
 * name        "host:port". A changed name discards the cached addresses
 * has_waited  the attempt has asked before, so it accepts the result of the last lookup
 */
MUST_USE enum host_step known_host_next(struct known_host *h, const char *name, bool has_waited,
                                        int64_t now_ms, struct host_addresses *out);

/* Ends the lookup, however late. True: it has failed, and the previous addresses stay in use. */
bool known_host_store(struct known_host *h, const char *name, const struct host_addresses *found);

/* This address has accepted a connection, so it is tried first from now on. */
void known_host_prefer(struct known_host *h, const union host_address *address);

/*
 * A connection has failed, so the next one looks up the name. has_answered: the server had answered on it.
 * Otherwise the resolver's order applies again, because an address may accept connections and not serve them.
 */
void known_host_invalidate(struct known_host *h, bool has_answered);
#endif
