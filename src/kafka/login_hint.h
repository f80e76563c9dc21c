/*
 * Recognizes a librdkafka that is set up for SASL at a listener without logins. It leaves after ApiVersions
 * without a word, and connects again. A healthy client also closes connections that it has never used, but it
 * sends other requests between them. Clients with the same host and client id count as one. Any thread.
 */
#ifndef KAFKA_LOGIN_HINT_H
#define KAFKA_LOGIN_HINT_H

#include "kafka/session.h"

/* Each needs a session with may_expect_logins. */
void login_hint_on_versions(const struct session *s); /* its ApiVersions is answered */
void login_hint_on_request(const struct session *s);  /* it sends a further request */
void login_hint_on_leave(const struct session *s);    /* it ends; may log the hint */
#endif
