#include "iggy_server/describe.h"

#include "backend/embedded/embedded.h"
#include "base/mem.h"
#include "iggy/tlv.h"
#include "iggy_server/client.h"
#include "iggy_server/topic_options.h"

struct ends_lookup {
    struct backend_offsets call;
    struct command *cmd;
    void (*then)(struct command *cmd);
    struct backend_offset_part parts[];
};

/* A partition with an error shows the end that is visible. The backend has logged the error. */
static void ends_on_found(struct op *op) {
    const struct ends_lookup *lookup = container_of(op, struct ends_lookup, call.op);
    lookup->then(lookup->cmd);
}

static bool end_is_pending(struct topic *t, int32_t index) {
    const struct partition *p = topic_partition(t, index);
    return p && (!partition_is_open(p) || partition_acked_end(p) > partition_visible_end(p));
}

void describe_await_ends(struct command *cmd, int32_t first, int32_t end, void (*then)(struct command *cmd)) {
    while (first < end && !end_is_pending(cmd->topic, first))
        first++;
    if (first == end) {
        then(cmd);
        return;
    }

    struct ends_lookup *lookup =
        command_take(cmd, 1, sizeof *lookup + (size_t)(end - first) * sizeof lookup->parts[0]);
    if (!lookup)
        return;
    lookup->cmd = cmd;
    lookup->then = then;
    lookup->call.parts = lookup->parts;
    for (int32_t i = first; i < end; i++)
        if (end_is_pending(cmd->topic, i))
            lookup->parts[lookup->call.parts_count++] = (struct backend_offset_part){
                .topic = STR_NULL, .id = topic_info(cmd->topic)->id, .partition = i, .kind = OFFSET_LATEST};

    op_init(&lookup->call.op, cmd->loop, ends_on_found);
    backend_offsets(cmd->server->settings.backend, &lookup->call);
}

void describe_await_topic(struct command *cmd, void (*then)(struct command *cmd)) {
    const int32_t count = topic_partitions_count(cmd->topic);
    for (int32_t i = 0; i < count; i++) {
        if (end_is_pending(cmd->topic, i)) {
            client_run_alone(cmd->client, cmd); /* a later change of the topic must not overtake it */
            describe_await_ends(cmd, i, count, then);
            return;
        }
    }
    then(cmd);
}

static void add_size(struct partition *p, int64_t end, uint64_t *size_bytes, uint64_t *messages_count) {
    const int64_t start = partition_start(p);
    *size_bytes += (uint64_t)partition_size_bytes(p);
    *messages_count += (uint64_t)(end > start ? end - start : 0);
}

static void add_topic_size(struct topic *t, uint64_t *size_bytes, uint64_t *messages_count) {
    for (int32_t i = 0; i < topic_partitions_count(t); i++) {
        struct partition *p = topic_partition(t, i);
        if (p)
            add_size(p, partition_acked_end(p), size_bytes, messages_count);
    }
}

enum status describe_topic(struct command *cmd, struct topic *t, struct iggy_topic *out) {
    const struct topic_info *info = topic_info(t);
    *out = (struct iggy_topic){
        .id = info->topic_id,
        .created_at_us = (uint64_t)info->created_us,
        .partitions_count = (uint32_t)topic_partitions_count(t),
        .name = info->name_str,
    };
    add_topic_size(t, &out->size_bytes, &out->messages_count);
    return describe_topic_options(cmd, t, out);
}

enum status describe_topic_options(struct command *cmd, const struct topic *t, struct iggy_topic *out) {
    const struct topic_rules rules = embedded_topic_rules(cmd->server->settings.backend, t);
    return topic_options_show(t, &rules, cmd->version, &cmd->arena, out);
}

enum status describe_topics(struct command *cmd, struct topic *const *topics, int32_t count,
                            struct iggy_topic **out) {
    *out = arena_take_array(&cmd->arena, struct iggy_topic, count);
    enum status st = *out ? ST_OK : ST_NO_MEMORY;
    for (int32_t i = 0; !st && i < count; i++)
        st = describe_topic(cmd, topics[i], &(*out)[i]);
    return st;
}

enum status describe_partitions(struct command *cmd, uint32_t count, struct iggy_partition **out) {
    static const uint8_t this_node[] = {0};
    struct iggy_partition *partitions = arena_take_array(&cmd->arena, struct iggy_partition, count);
    if (!partitions)
        return ST_NO_MEMORY;
    for (uint32_t i = 0; i < count; i++) {
        struct partition *p = topic_partition(cmd->topic, (int32_t)i);
        partitions[i] = (struct iggy_partition){
            .id = i,
            .created_at_us = (uint64_t)topic_info(cmd->topic)->created_us,
            .context = partition_context(cmd, i),
            .members = {this_node, sizeof this_node},
            .in_sync = {this_node, sizeof this_node},
        };
        if (!p)
            continue;
        int64_t end = partition_visible_end(p);
        const int32_t segments_count = partition_segments_count(p); /* the first append creates a file */
        partitions[i].segments_count = segments_count > 0 ? (uint32_t)segments_count : 1;
        partitions[i].current_offset = end > 0 ? (uint64_t)end - 1 : 0;
        add_size(p, end, &partitions[i].size_bytes, &partitions[i].messages_count);
    }
    *out = partitions;
    return ST_OK;
}

enum status describe_stream(struct command *cmd, const struct stream_info *s, struct topic **topics,
                            int32_t count, struct iggy_stream *out) {
    /* SDKs read from this option that messages are not encrypted. */
    static const char key[] = "encryption_key_source", value[] = "none";
    const struct tlv_entry e = {.key_kind = TLV_STRING,
                                .value_kind = TLV_STRING,
                                .key = {(const uint8_t *)key, sizeof key - 1},
                                .value = {(const uint8_t *)value, sizeof value - 1}};
    uint8_t *derived = arena_take(&cmd->arena, tlv_bytes(sizeof key - 1, sizeof value - 1));
    if (!derived)
        return ST_NO_MEMORY;
    *out = (struct iggy_stream){
        .id = s->id,
        .created_at_us = (uint64_t)s->created_us,
        .topics_count = (uint32_t)count,
        .name = arena_text(&cmd->arena, str_of(s->name)),
        .derived = {derived, (int32_t)(tlv_write(derived, &e) - derived)},
    };
    for (int32_t i = 0; i < count; i++)
        add_topic_size(topics[i], &out->size_bytes, &out->messages_count);
    return out->name.len < 0 ? ST_NO_MEMORY : ST_OK;
}

enum status topics_shown(struct command *cmd, uint32_t stream_id, struct topic ***out, int32_t *count_out) {
    int32_t count;
    enum status st = store_topics_in(cmd->server->settings.store, stream_id, out, &count);
    if (st)
        return st;

    struct topic **topics = *out;
    *count_out = 0;
    for (int32_t i = 0; i < count; i++)
        if (command_is_denied(cmd, ACTION_SHOW_TOPIC, topics[i]))
            topic_unref(topics[i]);
        else
            topics[(*count_out)++] = topics[i];
    return ST_OK;
}

void topics_release(struct topic **topics, int32_t count) {
    for (int32_t i = 0; i < count; i++)
        topic_unref(topics[i]);
    mem_free(topics);
}
