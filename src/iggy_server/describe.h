/* What several handlers share: streams, topics and partitions as responses show them. */
#ifndef IGGY_SERVER_DESCRIBE_H
#define IGGY_SERVER_DESCRIBE_H

#include "iggy_server/command.h"

/* Results are in the command's arena. ST_NO_MEMORY. Allowed on a loop. */
MUST_USE enum status describe_topic(struct command *cmd, struct topic *t, struct iggy_topic *out);
MUST_USE enum status describe_topics(struct command *cmd, struct topic *const *topics, int32_t count,
                                     struct iggy_topic **out);
/* Only the fields with options. out has its partitions_count. */
MUST_USE enum status describe_topic_options(struct command *cmd, const struct topic *t,
                                            struct iggy_topic *out);
/*
 * Before a response with the ends of cmd->topic's partitions, from `first` to before `end`: calls `then` when all
 * their acknowledged messages are visible, which may be at once. Or refuses the command. On the loop.
 */
void describe_await_ends(struct command *cmd, int32_t first, int32_t end, void (*then)(struct command *cmd));
/* The same for all its partitions. Call it from the handler itself: a command that waits runs alone. */
void describe_await_topic(struct command *cmd, void (*then)(struct command *cmd));
/* Of cmd->topic, as far as its messages are visible. */
MUST_USE enum status describe_partitions(struct command *cmd, uint32_t count, struct iggy_partition **out);
/* topics: all of the stream. */
MUST_USE enum status describe_stream(struct command *cmd, const struct stream_info *s, struct topic **topics,
                                     int32_t count, struct iggy_stream *out);

/* Releases what store_topics_in returned. */
void topics_release(struct topic **topics, int32_t count);

/* As store_topics_in, without the topics that an ACL hides from the client. */
MUST_USE enum status topics_shown(struct command *cmd, uint32_t stream_id, struct topic ***out,
                                  int32_t *count_out);
#endif
