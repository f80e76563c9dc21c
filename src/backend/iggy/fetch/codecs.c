/*
 * Which codec the batches of a topic get (D2-52), and how recent its settings must be for that (D9-32).
 *
 *   read_topic_awaits_settings -> [topic_on_settings -> read_topic_ask]
 */
#include "backend/iggy/fetch/reads.h"
#include "net/loop.h"

/* After this time the known settings apply. The records are the same with any codec. */
#define SETTINGS_WAIT_MS 250

enum codec read_topic_codec(const struct read_topic *t) {
    const struct reading *r = t->reading;
    assert(t->metadata);
    if (!r->call->may_compress)
        return CODEC_NONE;

    const struct topic_rules *rules = settings_cached_rules(r->loop->bridge->settings_log, t->metadata);
    if (!rules->recodes)
        return CODEC_NONE;

    /* gzip is the only codec that clients read without a further library. */
    return rules->codec != CODEC_NONE && !r->call->has_all_codecs ? CODEC_GZIP : rules->codec;
}

static void topic_on_settings(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, settings.op);
    struct reading *r = t->reading;
    t->is_looking = t->awaits_settings = false;
    if (!reading_resume(r))
        return;

    read_topic_ask(t);
    reading_rest(r);
}

static bool topic_has_backlog(const struct read_topic *t) {
    for (const struct read_part *p = t->parts; p < t->parts + t->parts_count; p++)
        if (p->is_due && read_part_exists(p) && p->call->offset < read_part_end(p).offset)
            return true;
    return false;
}

/*
 * Responses with records keep the settings recent. So a consumer of a backlog waits for them only after a
 * second without such a response, and never while they cannot be read.
 */
bool read_topic_awaits_settings(struct read_topic *t) {
    struct reading *r = t->reading;
    assert(t->metadata && !t->is_looking);
    if (!r->call->may_compress || r->has_watched || t->settings.op.done ||
        settings_cover(r->loop, t->metadata) || settings_are_failing(r->loop) || !topic_has_backlog(t))
        return false;

    t->is_looking = t->awaits_settings = true;
    r->pending++;
    settings_read_start(r->loop, &t->settings, SETTINGS_TO_APPLY,
                        loop_now_ms(r->loop->loop) + SETTINGS_WAIT_MS, topic_on_settings);
    return true;
}
