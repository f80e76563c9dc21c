#include "backend/iggy/metadata/meta_topic.h"

#include <stdio.h>

#include "backend/iggy/metadata/topic_create.h"

void meta_stream_name(const struct bridge *b, char out[META_STREAM_BYTES]) {
    snprintf(out, META_STREAM_BYTES, "%s.meta", b->settings.topic_map->default_stream.ptr);
}

struct topic_plan meta_plan_keep_all(void) {
    static const struct backend_setting settings[] = {{{"retention.ms", 12}, {"-1", 2}},
                                                      {{"retention.bytes", 15}, {"-1", 2}},
                                                      {{"flush.messages", 14}, {"1", 1}},
                                                      {{"segment.bytes", 13}, {"1048576", 7}}};
    return (struct topic_plan){
        .settings = settings, .settings_count = COUNT_OF(settings), .partitions_count = 1};
}

enum status meta_topic_create(const struct bridge *b, struct blocking *server, struct str name,
                              struct topic_plan *plan, int64_t deadline_ms) {
    char stream[META_STREAM_BYTES];
    meta_stream_name(b, stream);
    struct topic_creation creation;
    topic_creation_init(&creation, b, &(struct iggy_place){str_of(stream), name}, plan);

    enum status st = ST_OK;
    do
        blocking_call(server, creation.code, creation.body, deadline_ms);
    while (topic_creation_continue(&creation, &server->request, &st));
    return st == ST_EXISTS ? ST_OK : st;
}
