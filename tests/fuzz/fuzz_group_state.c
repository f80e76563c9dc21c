/* Any bytes as a stored group. A restored group serves its members, and its export can be restored again. */
#include "base/be.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "coordinator/state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void no_random(void *, uint8_t out[16]) {
    memset(out, 0, 16);
}

static bool topic_find(void *, struct str, struct group_topic *out) {
    out->parts_count = -1;
    return false;
}

static enum group_pattern pattern_find(void *, struct str, struct group_matches *) {
    return GROUP_PATTERN_NOT_KNOWN_YET;
}

static void done(struct group_call *) {
}

static void heartbeat(struct coordinator *c, struct str member) {
    struct group_consumer_heartbeat h = {.call.done = done,
                                         .group = STR("g"),
                                         .member = member,
                                         .instance = STR_NULL,
                                         .rack = STR_NULL,
                                         .topics_count = -1,
                                         .assignor = STR_NULL};
    coordinator_consumer_heartbeat(c, &h, 0);
}

static void use(struct coordinator *c, struct arena *arena) {
    struct bytes state;
    ASSERT_ALWAYS(!coordinator_export(c, STR("g"), arena, &state));
    if (group_find(c, STR("g"))->epoch < INT32_MAX / 2)
        ASSERT_ALWAYS(coordinator_restore(c, STR("copy"), state, 0) != ST_CORRUPT);

    heartbeat(c, STR("new"));
    const struct group *g = group_find(c, STR("g"));
    if (g && g->members.count > 0)
        heartbeat(c, arena_text(arena, member_at(g, 0)->names.id));

    (void)coordinator_tick(c, INT32_MAX);
    ASSERT_ALWAYS(c->members_count == 0 || coordinator_due_ms(c) < INT64_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct coordinator_settings settings;
    struct coordinator *c;
    coordinator_settings_default(&settings);
    settings.bytes_max = 1 << 18;
    settings.random = no_random;
    settings.topic_find = topic_find;
    settings.pattern_find = pattern_find;
    if (size < STATE_HEADER_BYTES || coordinator_new(&settings, &c))
        return 0;

    struct arena arena;
    arena_init(&arena, NULL, 0, SIZE_MAX);
    uint8_t *state = memcpy(mem_take(size), data, size);
    be_set(state + 1, 4, crc32c(0, state + STATE_HEADER_BYTES, size - STATE_HEADER_BYTES));
    enum status st = coordinator_restore(c, STR("g"), (struct bytes){state, (int32_t)size}, 0);
    mem_free(state);
    if (st == ST_OK)
        use(c, &arena);

    coordinator_shutdown(c, 0);
    ASSERT_ALWAYS(c->bytes == 0);
    coordinator_free(c);
    arena_release(&arena);
    return 0;
}
