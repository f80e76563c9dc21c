#include "kafka/service/survey.h"

#include "base/clock.h"
#include "base/condition.h"
#include "base/mem.h"
#include "kafka/server.h"

#define FRESH_MS    1000
#define METRICS_MS  5000  /* as FRESH_MS, for SURVEY_METRICS */
#define PATIENCE_MS 300   /* for a new snapshot, after which a request takes the old one */
#define STALE_MS    60000 /* a snapshot that has not been fresh for so long is dropped */

/* A larger snapshot stays fresh for longer, so that its share of the server's time does not grow. */
#define FRESH_US_PER_ROW     1000
#define FRESH_US_PER_REQUEST 3000 /* to the Iggy server */

void surveys_init(struct surveys *s, struct kafka *k) {
    *s = (struct surveys){.kafka = k, .kinds = {{.all = s}, {.all = s}, {.all = s}}};
    pthread_mutex_init(&s->lock, NULL);

    condition_init_monotonic(&s->ended);
}

void surveys_stop(struct surveys *s) {
    pthread_mutex_lock(&s->lock);
    s->is_stopped = true;
    pthread_mutex_unlock(&s->lock);

    for (int i = 0; i < SURVEY_KINDS; i++)
        if (s->kinds[i].has_thread)
            pthread_join(s->kinds[i].thread, NULL);
}

void surveys_release(struct surveys *s) {
    assert(s->is_stopped);
    for (int i = 0; i < SURVEY_KINDS; i++)
        survey_unref(s->kinds[i].last);
    pthread_cond_destroy(&s->ended);
    pthread_mutex_destroy(&s->lock);
}

void survey_unref(struct survey *s) {
    if (!s || --s->refs > 0)
        return;
    snapshot_release(&s->snapshot);
    mem_free(s);
}

static enum status survey_take(struct kafka *k, enum survey_kind kind, struct snapshot *out) {
    if (kind == SURVEY_TOPICS)
        return snapshot_take_topics(k, out);
    if (kind == SURVEY_GROUPS)
        return snapshot_take_groups(k, out);

    snapshot_take(k, out);
    return ST_OK;
}

static void *surveyor_run(void *surveyor) {
    struct surveyor *one = surveyor;
    struct surveys *all = one->all;
    struct survey *s = mem_take_zeroed(1, sizeof *s);
    if (s) {
        s->refs = 1;
        s->taken_wall_ms = clock_wall_ms();
        s->status = survey_take(all->kafka, (enum survey_kind)(one - all->kinds), &s->snapshot);
        s->ended_ms = clock_ms();
    }

    pthread_mutex_lock(&all->lock);
    survey_unref(one->last);
    one->last = s;
    one->is_running = false;
    pthread_cond_broadcast(&all->ended);
    pthread_mutex_unlock(&all->lock);
    return NULL;
}

/* A bridge without CLUSTER=on finds groups by asking Iggy about every topic. */
static int64_t fresh_until_ms(const struct surveys *s, enum survey_kind kind) {
    const struct kafka_settings *server = &s->kafka->settings;
    const struct survey *last = s->kinds[kind].last, *topics = s->kinds[SURVEY_TOPICS].last;
    if (kind == SURVEY_METRICS)
        return last->ended_ms + METRICS_MS;

    int64_t rows = (int64_t)last->snapshot.usage.topics_count + last->snapshot.stored.groups_count;
    if (kind == SURVEY_GROUPS && !server->backend->coordination && topics && !last->status)
        rows += topics->snapshot.usage.topics_count;

    const bool asks_iggy = kind == SURVEY_GROUPS && !server->keeps_log;
    return last->ended_ms + FRESH_MS + rows * (asks_iggy ? FRESH_US_PER_REQUEST : FRESH_US_PER_ROW) / 1000;
}

struct survey *surveys_get(struct surveys *s, enum survey_kind kind, bool is_needed) {
    struct surveyor *one = &s->kinds[kind];
    pthread_mutex_lock(&s->lock);
    const int64_t now_ms = clock_ms(), late_ms = one->last ? now_ms - fresh_until_ms(s, kind) : 0;
    if (late_ms > (kind == SURVEY_METRICS ? 0 : STALE_MS)) {
        survey_unref(one->last);
        one->last = NULL;
    }

    if (late_ms >= 0 && !one->is_running && !s->is_stopped) {
        if (one->has_thread)
            pthread_join(one->thread, NULL);
        one->began_ms = now_ms;
        one->has_thread = one->is_running = pthread_create(&one->thread, NULL, surveyor_run, one) == 0;
    }

    const int64_t until_ms = one->began_ms + PATIENCE_MS;
    const struct timespec until = {until_ms / 1000, until_ms % 1000 * 1000000};
    while (one->is_running && pthread_cond_timedwait(&s->ended, &s->lock, &until) == 0)
        continue;
    while (one->is_running && is_needed && !one->last)
        pthread_cond_wait(&s->ended, &s->lock);

    struct survey *found = one->last;
    if (found)
        found->refs++;
    pthread_mutex_unlock(&s->lock);
    return found;
}
