/* Kafka's ssl.principal.mapping.rules: maps the subject of a certificate or of a token to the name of a user. */
#ifndef KAFKA_PRINCIPALS_H
#define KAFKA_PRINCIPALS_H

#include "base/base.h"

#define PRINCIPAL_RULES_MAX 32
#define PRINCIPAL_BYTES     1024 /* of a name, terminated */

struct principals;

/*
 * rules  "RULE:^CN=([^,]+),.*$/$1/L, DEFAULT": a regular expression (RE2) for the whole subject, its replacement, and L or U for lower or upper case (ASCII
 *        only). The first rule that matches is used. DEFAULT matches every subject, and changes nothing. "\/" is a slash
 * ST_INVALID: problem_out says why; static text. ST_NO_MEMORY.
 */
MUST_USE enum status principals_new(const char *rules, struct principals **out, const char **problem_out);
void principals_free(struct principals *p); /* takes NULL */

/* Any thread. ST_NOT_FOUND: no rule matches; ST_INVALID: the name is too long; ST_NO_MEMORY. */
MUST_USE enum status principals_map(const struct principals *p, struct str subject,
                                    char out[PRINCIPAL_BYTES]);
#endif
