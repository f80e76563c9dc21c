/* What several handlers share: streams, topics and partitions as responses show them. */
#ifndef IGGY_SERVER_DESCRIBE_H
#define IGGY_SERVER_DESCRIBE_H

#include "iggy_server/command.h"

/* Results are in the command's arena. ST_NO_MEMORY. Allowed on a loop. */
enum status describe_topic(struct command *cmd, struct topic *t, struct iggy_topic *out) MUST_USE;
enum status describe_topics(struct command *cmd, struct topic *const *topics, int32_t count,
                            struct iggy_topic **out) MUST_USE;
/* Only the fields with options. out has its partitions_count. */
enum status describe_topic_options(struct command *cmd, const struct topic *t,
                                   struct iggy_topic *out) MUST_USE;
/* Of cmd->topic. */
enum status describe_partitions(struct command *cmd, uint32_t count, struct iggy_partition **out) MUST_USE;
/* topics: all of the stream. */
enum status describe_stream(struct command *cmd, const struct stream_info *s, struct topic **topics,
                            int32_t count, struct iggy_stream *out) MUST_USE;

/* Releases what store_topics_in returned. */
void topics_release(struct topic **topics, int32_t count);

/* As store_topics_in, without the topics that an ACL hides from the client. */
enum status topics_shown(struct command *cmd, uint32_t stream_id, struct topic ***out,
                         int32_t *count_out) MUST_USE;
#endif
