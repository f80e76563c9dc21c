#include "backend/iggy/meta_topic.h"

#include <stdio.h>

void meta_stream_name(const struct bridge *b, char out[META_STREAM_BYTES]) {
    snprintf(out, META_STREAM_BYTES, "%s.meta", b->settings.topic_map->default_stream.ptr);
}

struct topic_plan meta_plan_keep_all(void) {
    static const struct backend_setting settings[] = {{{"retention.ms", 12}, {"-1", 2}},
                                                      {{"retention.bytes", 15}, {"-1", 2}},
                                                      {{"flush.messages", 14}, {"1", 1}},
                                                      {{"segment.bytes", 13}, {"1048576", 7}}};
    return (struct topic_plan){.settings = settings,
                               .settings_count = COUNT_OF(settings),
                               .partitions_count = 1,
                               .save_at_once = true};
}

static enum status request_topic(const struct bridge *b, struct blocking *server,
                                 struct iggy_create_topic_req topic, struct topic_plan *plan,
                                 int64_t deadline_ms) {
    uint8_t options[TOPIC_OPTIONS_BYTES_MAX] = {0};
    do {
        topic.options = (struct bytes){options, topic_options_write(b, plan, options)};
        blocking_call(server, IGGY_CMD_create_topic, &topic, deadline_ms);
    } while (topic_plan_adapt(plan, &server->request));
    return bridge_status(&server->request, IGGY_CALL_ADMIN);
}

enum status meta_topic_create(const struct bridge *b, struct blocking *server, struct str name,
                              struct topic_plan *plan, int64_t deadline_ms) {
    char stream_name[META_STREAM_BYTES];
    meta_stream_name(b, stream_name);
    const struct iggy_create_stream_req stream = {.name = str_of(stream_name)};
    const struct iggy_create_topic_req topic = {.stream = iggy_by_name(stream.name),
                                                .partitions_count = (uint32_t)plan->partitions_count,
                                                .name = name};

    enum status st = request_topic(b, server, topic, plan, deadline_ms);
    if (st == ST_NOT_FOUND) {
        blocking_call(server, IGGY_CMD_create_stream, &stream, deadline_ms);
        st = bridge_status(&server->request, IGGY_CALL_ADMIN);
        if (!st || st == ST_EXISTS)
            st = request_topic(b, server, topic, plan, deadline_ms);
    }
    return st == ST_EXISTS ? ST_OK : st;
}
