#include "backend/embedded/namesakes.h"

#include "backend/stream_report.h"
#include "base/mem.h"
#include "store/store_namesakes.h"

void namesakes_announce(struct store *store, struct str served) {
    struct stream_names others = {0};
    struct stream_info *streams = NULL;
    int32_t count = 0;
    const enum status st = store_streams(store, &streams, &count);

    for (int32_t i = 0; !st && i < count; i++)
        if (!str_equal(str_of(streams[i].name), served))
            stream_names_add(&others, str_of(streams[i].name));
    mem_free(streams);

    if (st || others.count > 0)
        stream_report_served("store", served, &(struct stream_names){0}, st ? NULL : &others,
                             status_text(st));
}

void namesakes_check(struct store *store, struct str served, struct str topic, bool was_created) {
    struct stream_info other;
    if (topic.len <= 0 || !store_stream_with_topic(store, served, topic, &other))
        return;

    const struct namesake n = {
        .topic = topic, .served = served, .stream = str_of(other.name), .was_created = was_created};
    stream_report_namesake("store", &n);
}
