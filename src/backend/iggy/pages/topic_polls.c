#include "backend/iggy/pages/topic_polls.h"

#include "backend/iggy/core/abilities.h"
#include "base/clock.h"

void poll_start(struct poll_request *p, struct bridge_loop *l, const struct topic_metadata *metadata,
                uint32_t partition, op_fn *done) {
    const struct iggy_place place = {metadata->stream, metadata->topic};
    poll_start_at(p, l, &place, partition, &metadata->partitions[partition].context, done);
}

void poll_start_exact(struct poll_request *p, struct bridge_loop *l, const struct topic_metadata *metadata,
                      uint32_t partition, op_fn *done) {
    const int64_t end = ends_get(l->bridge->ends, metadata, (int32_t)partition).offset;
    const bool is_behind_only_message =
        end == 1 && p->body.strategy.kind == IGGY_FROM_OFFSET && p->body.strategy.value > 0;
    if (!protocol_has_fetch_messages(metadata->version) || is_behind_only_message)
        p->zero_check = ZERO_UNCHECKED;
    else
        p->zero_check = end == 0 ? ZERO_CHECK_FIRST : ZERO_CHECK_AFTER;

    poll_start(p, l, metadata, partition, done);
}

enum end_source page_source(struct bridge *b, const struct topic_metadata *metadata) {
    if (iggy_cluster_nodes_count(b->settings.cluster) == 1)
        return END_ONLY_NODE;
    return protocol_polls_at_primary(metadata->version) ? END_PRIMARY : END_COPY;
}

bool topic_is_loaded(struct bridge *b, const struct topic_metadata *metadata) {
    const int64_t calm_us = clock_us() - 1000 * iggy_cluster_troubled_ms(b->settings.cluster);
    return calm_us >= END_PRIMARY_US || metadata->facts.created_us > (uint64_t)(clock_wall_us() - calm_us);
}

int64_t page_report(struct bridge *b, const struct topic_metadata *metadata, int32_t partition,
                    const struct message_page *page) {
    struct end_report report = {page_source(b, metadata), page->asked_us, clock_us(), .end = page_end(page)};
    struct page_head head;
    if (page_head(page, &head)) {
        report.first = head.offset;
        report.appended_us = head.appended_us;
    }
    return ends_report(b->ends, metadata, partition, &report);
}

uint32_t poll_count(const struct partition_metadata *partition, int64_t bytes, uint32_t count_max) {
    int64_t count = bytes / metadata_message_bytes(partition);
    return count < 1 ? 1 : count < count_max ? (uint32_t)count : count_max;
}
