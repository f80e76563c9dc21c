#include "backend/iggy/core/stalls.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/logging.h"
#include "net/loop.h"

#define STALLS_MAX 10000  /* of a loop; at the limit, the oldest one is removed */
#define LASTING_MS 3000   /* longer than the correction of a false end takes (END_MISSING_US) */
#define EXPIRY_MS  300000 /* after this time without an empty page, the next one begins a new stall */

struct read_stall {
    int64_t lasting_ms, expiry_ms;
};

void stall_report(struct str topic, uint32_t partition, int64_t offset, const char *cause) {
    log_line_limited(LOG_WARN, "iggy", "Iggy does not return stored messages", LNAME("topic", topic),
                     LINT("partition", partition), LINT("offset", offset), LTEXT("response", cause));
}

void stall_note(const struct poll_request *poll, int64_t offset) {
    struct bridge_loop *l = poll->loop;
    assert(loop_current() == l->loop && offset >= 0);

    const struct str stream = poll->body.stream.name, topic = poll->body.topic.name;
    const uint64_t place[] = {XXH3_64bits(stream.ptr, (size_t)stream.len),
                              XXH3_64bits(topic.ptr, (size_t)topic.len), poll->body.partition.id,
                              (uint64_t)offset};
    const XXH128_hash_t hash = XXH3_128bits(place, sizeof place);

    const struct cache_key key = {hash.low64, hash.high64};
    struct read_stall *stall = cache_take(&l->stalls, key, sizeof *stall, STALLS_MAX);
    if (!stall)
        return;

    const int64_t now_ms = loop_now_ms(l->loop);
    if (now_ms >= stall->expiry_ms)
        stall->lasting_ms = now_ms + LASTING_MS;
    stall->expiry_ms = now_ms + EXPIRY_MS;

    if (now_ms >= stall->lasting_ms)
        stall_report(topic, poll->body.partition.id, offset, "empty");
}
