/*
 * The topics that match the patterns (SubscribedTopicRegex) of consumer groups, for the coordinator, which must not wait (D11-99).
 *
 *   heartbeat with a pattern: pattern_new in the pool -> [coordinator's loop] group_patterns_prepare -> the coordinator calls group_patterns_find
 *   any heartbeat: [coordinator's loop] group_patterns_refresh -> backend_topics: all topics -> in the pool: match each pattern with them
 *                                        -> [coordinator's loop] the results replace the old ones
 *
 * Groups with the same pattern share one row. A pattern is matched again only after topics were created or deleted. It is compiled in the pool for each
 * match; between matches a row has only one bit for each topic. All functions must be called on the coordinator's loop.
 */
#ifndef KAFKA_GROUP_PATTERNS_H
#define KAFKA_GROUP_PATTERNS_H

#include "kafka/groups/topics.h"

#define GROUP_PATTERNS_MAX 1000 /* of all groups; for others GROUP_PATTERN_NOT_AVAILABLE */
#define GROUP_PATTERNS_LIST_MS \
    5000 /* after this time topics are listed again; consumers send heartbeats as often */
#define GROUP_PATTERNS_CHANGED_MS 500              /* the same after a change through this server */
#define GROUP_PATTERNS_TOPICS_MAX GROUP_TOPICS_MAX /* the first ones by name; others do not match */

/* CPU time for matching one pattern with all topics. A pattern that takes longer is refused. */
#define GROUP_PATTERNS_MATCH_US       50000
#define GROUP_PATTERNS_MATCH_TOPIC_US 20 /* more for each topic */

struct access_user;

/* A pattern matches only topics that the member's user may see, so the coordinator gets the pattern together with its user: in the arena; len -1: no memory. */
struct str group_patterns_of(struct arena *a, const struct access_user *user, struct str text);
struct str group_patterns_text(struct str pattern); /* without the user */

/* Whether the pattern is that of this stored user, from any host. user NULL: false. */
bool group_patterns_is_of(struct str pattern, const struct access_user *user);

/* Matched topics are put into `topics`, which is borrowed. ST_NO_MEMORY. */
MUST_USE enum status group_patterns_new(const struct group_topics_settings *settings,
                                        struct group_topics *topics, struct group_patterns **out);
void group_patterns_free(struct group_patterns *t); /* after the loops have stopped; takes NULL */

/*
 * The pattern of the heartbeat that the coordinator handles next, and the result of pattern_new for it. Borrowed until the next call. Other patterns count
 * as valid. Call this also with a null pattern: it sets the time for group_patterns_find.
 */
void group_patterns_prepare(struct group_patterns *t, struct str pattern, enum status st, int64_t now_ms);

/* coordinator_settings.pattern_find. The next group_patterns_refresh matches a new pattern. */
enum group_pattern group_patterns_find(struct group_patterns *t, struct str pattern,
                                       struct group_matches *out);

/* Matches new patterns, or all of them after some time, one round at a time. group_topics_refresh calls this. */
void group_patterns_refresh(struct group_patterns *t, int64_t now_ms);
#endif
