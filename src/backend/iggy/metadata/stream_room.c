/* room_count -> GetStream -> room_on_stream -> [nearly full, without OFFSETS_TOPIC: create it] -> room_end */
#include "backend/iggy/metadata/stream_room.h"

#include <sys/param.h>

#include "backend/iggy/metadata/meta_topic.h"
#include "backend/iggy/metadata/topic_create.h"
#include "base/limit.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "net/loop.h"

#define STREAM_TOPICS_MAX 4096 /* Iggy's limit */
#define NEAR_PERCENT      80   /* as the alert IggyKafkaNearLimit */
#define COUNTS_PER_FILL   64   /* while this gateway alone fills an empty stream */
#define COUNT_PAUSE_MS    ((int64_t)300000)
#define ANSWER_BYTES_MAX  ((size_t)64 << 20)

struct stream_room {
    struct bridge_loop *loop;
    int64_t topics_max, pause_ms;
    _Atomic int64_t topics_count, creations_count;

    /* Only on the loop. */
    bool is_busy;  /* a count or the creation is under way */
    bool is_stale; /* another count follows at once */
    bool has_warned;
    struct call_pause pause;
    struct iggy_stream_req body;
    struct iggy_request request;
    struct topic_create create;
};

static void room_count(struct stream_room *room);

static bool room_is_short(const struct stream_room *room) {
    return atomic_load(&room->topics_count) * 100 >= room->topics_max * NEAR_PERCENT;
}

static void room_end(struct stream_room *room) {
    assert(room->is_busy);
    room->is_busy = false;
    if (room->is_stale)
        room_count(room);
}

/* ---- the topic of committed offsets ---- */

/* After a failure the next count tries again. A commit that fails for it logs the cause. */
static void room_on_created(struct op *op) {
    struct stream_room *room = container_of(op, struct stream_room, create.op);
    room->is_stale |= op->status == ST_OK;
    room_end(room);
}

/* Also true if the topic map puts that topic into another stream. */
static bool offsets_have_place(const struct bridge *b, const struct iggy_get_stream_res *res) {
    struct iggy_place place;
    topic_map_find(b->settings.topic_map, STR(OFFSETS_TOPIC), &place);

    for (uint32_t i = 0; i < res->stream.topics_count; i++)
        if (str_equal(res->topics[i].name, place.topic))
            return true;
    return !str_equal(place.stream, b->settings.topic_map->default_stream);
}

/* ---- a count ---- */

static void room_set_count(struct stream_room *room, int64_t count) {
    atomic_store(&room->topics_count, count);
    if (room_is_short(room) && !room->has_warned)
        log_line(LOG_WARN, "iggy", "the gateway's stream nears Iggy's limit on topics",
                 LSTR("stream", room->loop->bridge->settings.topic_map->default_stream),
                 LINT("topics", count), LINT("max", room->topics_max));
    room->has_warned = room_is_short(room);
}

/* Without a response, the last count stays. */
static void room_on_stream(struct op *op) {
    struct stream_room *room = container_of(op, struct stream_room, request.op);
    struct iggy_get_stream_res res = {.found = false};
    struct arena a;
    arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
    const bool is_read =
        !op->status && room->request.code == 0 && iggy_request_decode(&room->request, &a, &res) == ST_OK;

    if (is_read)
        room_set_count(room, res.found ? res.stream.topics_count : 0);
    const bool creates = is_read && room_is_short(room) && !offsets_have_place(room->loop->bridge, &res);
    arena_release(&a);
    iggy_request_release(&room->request);
    if (!creates || room->loop->stopping) {
        room_end(room);
        return;
    }

    room->create = (struct topic_create){.name = STR(OFFSETS_TOPIC),
                                         .plan = meta_plan_keep_all(),
                                         .deadline_ms = loop_now_ms(op->loop) + CALL_MS};
    topic_create_start(room->loop, &room->create, room_on_created);
}

static void room_count(struct stream_room *room) {
    struct bridge_loop *l = room->loop;
    room->is_stale = room->is_busy;
    if (room->is_busy || l->stopping)
        return;

    room->is_busy = true;
    room->body =
        (struct iggy_stream_req){.stream = iggy_by_name(l->bridge->settings.topic_map->default_stream)};
    bridge_control_call(l, &room->request, loop_now_ms(l->loop) + CALL_MS, IGGY_CMD_get_stream, &room->body,
                        room_on_stream);
}

/* ---- when to count ---- */

static void room_on_time(struct call_pause *pause);

/* It fails when the loop stops. Without memory for the timer, only creations cause further counts. */
static void room_pause(struct stream_room *room) {
    const int64_t due_ms = loop_now_ms(room->loop->loop) + room->pause_ms;
    (void)call_pause_start(room->loop, &room->pause, due_ms, room_on_time);
}

static void room_on_time(struct call_pause *pause) {
    struct stream_room *room = container_of(pause, struct stream_room, pause);
    room_count(room);
    room_pause(room);
}

static void room_on_watch(struct bridge_loop *l, struct str, int32_t) {
    struct stream_room *room = l->bridge->stream_room;
    if (room_is_short(room))
        room_count(room);
    room_pause(room);
}

static void room_on_creations(struct bridge_loop *l, struct str, int32_t) {
    room_count(l->bridge->stream_room);
}

void stream_room_watch(struct bridge *b) {
    bridge_run_on(b->stream_room->loop, room_on_watch, STR(""), 0);
}

void stream_room_note_creation(struct bridge *b) {
    struct stream_room *room = b->stream_room;
    const int64_t step = MAX(room->topics_max / COUNTS_PER_FILL, 1);
    if ((atomic_fetch_add(&room->creations_count, 1) + 1) % step == 0)
        bridge_run_on(room->loop, room_on_creations, STR(""), 0);
}

/* ---- the rest ---- */

void stream_room_write_limit(const struct bridge *b, FILE *to) {
    metric_limit(to, "stream_topics", atomic_load(&b->stream_room->topics_count), b->stream_room->topics_max);
}

enum status stream_room_new(struct bridge *b) {
    struct stream_room *room = mem_take_zeroed(1, sizeof *room);
    if (!room)
        return ST_NO_MEMORY;

    room->loop = &b->per_loop[0];
    room->topics_max = limit_of("stream_topics", STREAM_TOPICS_MAX);
    room->pause_ms = limit_of("stream_count_ms", COUNT_PAUSE_MS);
    atomic_store(&room->topics_count, b->stream_topics_count);
    b->stream_room = room;
    return ST_OK;
}

void stream_room_free(struct stream_room *room) {
    mem_free(room);
}
