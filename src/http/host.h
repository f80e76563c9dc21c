#ifndef HTTP_HOST_H
#define HTTP_HOST_H

#include <sys/socket.h>

#include "base/base.h"

/* Whether a Host header is an IP address or localhost, which no web page can have as its name. host.len -1: no header; browsers always send one. */
bool http_host_is_safe(struct str host);

/* The same, or a name without a dot, as containers have. Nobody can register such a name in the public DNS. */
bool http_host_is_inner(struct str host);

/* Whether only proxies add a header of this name, in any case of letters. */
bool http_header_is_of_proxy(const char *name);

/* Whether a peer has a loopback address. text_out: its IP address as text, cut to text_bytes. */
bool http_peer_is_loopback(const struct sockaddr *peer, char *text_out, size_t text_bytes);
#endif
