/*
 * Regular expressions: of consumers for names of topics (KIP-848), and for subjects of certificates. They are RE2's, whose syntax and meaning are those of
 * Kafka's RE2/J, and whose time is linear in the text.
 */
#ifndef KAFKA_PATTERN_H
#define KAFKA_PATTERN_H

#include "base/base.h"

#ifdef __cplusplus
extern "C" {
#endif

#define PATTERN_BYTES_MAX  4096        /* of the text of a pattern */
#define PATTERN_MEMORY_MAX (512 << 10) /* of a compiled pattern; if RE2 needs more to match, it is slower */
#define PATTERN_GROUPS_MAX 10

struct pattern;

/*
 * Compiles a pattern, which takes a millisecond or two. text: UTF-8; copied. has_groups: for pattern_match_groups.
 * ST_INVALID: problem_out says why, in RE2/J's words; static text. ST_NO_MEMORY. Any thread.
 */
MUST_USE enum status pattern_new(struct str text, bool has_groups, struct pattern **out,
                                 const char **problem_out);
void pattern_free(struct pattern *p); /* takes NULL */

/* Whether the pattern matches the whole text. ST_NO_MEMORY. Any thread. */
MUST_USE enum status pattern_match(const struct pattern *p, struct str text, bool *out);

/*
 * Matches the whole text, and returns the text of each group. Group 0 is the whole text; a group without a match is empty. Groups after PATTERN_GROUPS_MAX are
 * left out. ST_NOT_FOUND: no match; ST_NO_MEMORY. Any thread.
 */
MUST_USE enum status pattern_match_groups(const struct pattern *p, struct str text,
                                          struct str groups_out[PATTERN_GROUPS_MAX], int *count_out);

#ifdef __cplusplus
}
#endif
#endif
