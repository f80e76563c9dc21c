/* The topics in which Kafka or a gateway keeps its own state. Any thread. */
#ifndef BASE_INTERNAL_TOPICS_H
#define BASE_INTERNAL_TOPICS_H

#include "base/base.h"

/* Metadata marks these topics, and never creates them. The commands leave them out of patterns and imports. */
static inline bool topic_name_is_internal(struct str name) {
    return str_begins_with(name, STR("__")) &&
           str_list_has(STR("__consumer_offsets, __transaction_state, __share_group_state, "
                            "__cluster_metadata, __remote_log_metadata, __kafka_offsets"),
                        name);
}
#endif
