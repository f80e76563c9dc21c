/* Warnings and metrics about the expiry of each certificate that this server depends on (H-27). */
#ifndef APP_CERTIFICATES_H
#define APP_CERTIFICATES_H

#include <stdio.h>

#include "app/listen_tls.h"

/* Logs each near or past date of a context of t that has just read its files. Takes NULL. Main thread. */
void certificates_warn_of(struct listen_tls *t, const struct config *c, const struct tls *context);

/* Repeats those warnings once a day, and logs a date that has changed since the last call. Main thread. */
void certificates_warn(struct listen_tls *t, const struct config *c);

/* As in base/metrics.h. Any thread. */
void certificates_write_metrics(const struct listen_tls *t, const struct config *c, FILE *to);
#endif
