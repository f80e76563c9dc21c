/*
 * How a login shows that the server is this program's own Iggy listener (L-13, D2-90). The listener appends a
 * mark to its release. To semantic versioning, the mark is build metadata, and Iggy's SDKs only log the text.
 */
#ifndef IGGY_OWN_LISTENER_H
#define IGGY_OWN_LISTENER_H

/* Gateways of other releases look for this text, so it must never change. */
#define OWN_LISTENER_MARK "+iggy-gateway-kafka"

/* server_version: of the response to a login. Any thread. */
bool own_listener_has_version(const char *server_version);
#endif
