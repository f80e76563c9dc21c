/*
 *   reassign_start -> backend_topics -> reassign_on_found -> backend_configure -> reassign_on_stored
 *                          ^-------------- another client has changed a topic's choices --------+
 */
#include "kafka/reassign.h"

#include <sys/param.h>

#include "kafka/admin.h"
#include "kafka/assignment.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "net/loop.h"

/* Each array has an element for each topic. Only topics with the status ST_AGAIN take part in a round. */
struct reassignment {
    struct request *request;
    struct reassign_topic *topics;
    struct backend_topics lookup;
    struct backend_configure configure;
    struct backend_change *changes;
    reassign_fn *done;
    void *user;
};

static void reassign_look_up(struct reassignment *job);

int16_t reassign_error(enum status st) {
    return kerr_of(st == ST_TOO_BIG || st == ST_INVALID ? ST_POLICY : st);
}

struct str reassign_message(enum status st) {
    return st == ST_TOO_BIG || st == ST_INVALID ? STR("The replica assignment is too large to be stored.")
                                                : admin_message(st);
}

/* Leaders may change, so the text asks for a higher epoch than the topic has shown. */
static enum status change_plan(struct request *r, const struct reassign_topic *topic,
                               const struct backend_topic *found, struct backend_change *out) {
    struct assignment next;
    struct str text;
    enum status st = backend_assignment(r->kafka->settings.backend, &found->id, &r->arena, &text);
    if (!st)
        st = assignment_read(text, found->partitions_count, &r->arena, &next);
    if (st)
        return st;

    for (int32_t i = 0; i < topic->choices_count; i++) {
        if (topic->choices[i].partition >= next.count) /* a follower of Iggy may not have it yet */
            return ST_UNAVAILABLE;
        next.choices[topic->choices[i].partition] = topic->choices[i].brokers;
    }

    const int32_t shown = MAX(next.epoch, brokers_epoch(r, -1));
    next.epoch = MIN(shown + 2 - shown % 2, ASSIGNMENT_EPOCH_MAX);
    *out = (struct backend_change){.key = STR(TOPIC_KEY_ASSIGNMENT), .check_before = true, .before = text};
    return assignment_write(&next, &r->arena, &out->value);
}

static void reassign_on_stored(struct op *op) {
    struct reassignment *job = container_of(op, struct reassignment, configure.op);
    for (int32_t i = 0; i < job->configure.parts_count; i++)
        if (job->topics[i].status == ST_AGAIN)
            job->topics[i].status = job->configure.parts[i].status;
    reassign_look_up(job);
}

static void reassign_on_found(struct op *op) {
    struct reassignment *job = container_of(op, struct reassignment, lookup.op);
    struct request *r = job->request;
    for (int32_t i = 0; i < job->lookup.parts_count; i++) {
        const struct backend_topics_part *known = &job->lookup.parts[i];
        struct backend_configure_part *part = &job->configure.parts[i];
        *part = (struct backend_configure_part){
            .topic = known->topic, .status = known->status, .changes = &job->changes[i], .changes_count = 1};
        if (!part->status)
            part->status = change_plan(r, &job->topics[i], &known->found, &job->changes[i]);
    }

    op_init(&job->configure.op, r->loop, reassign_on_stored);
    backend_configure(r->kafka->settings.backend, &job->configure);
}

static void reassign_look_up(struct reassignment *job) {
    struct request *r = job->request;
    const bool is_late = loop_now_ms(r->loop) >= job->lookup.deadline_ms;
    bool is_needed = false;
    for (int32_t i = 0; i < job->lookup.parts_count; i++) {
        struct reassign_topic *topic = &job->topics[i];
        if (topic->status == ST_AGAIN && is_late)
            topic->status = ST_TIMED_OUT;

        is_needed |= topic->status == ST_AGAIN;
        job->lookup.parts[i] = (struct backend_topics_part){
            .topic = topic->name, .status = topic->status == ST_AGAIN ? ST_OK : ST_CANCELED};
    }
    if (!is_needed) {
        job->done(job->user);
        return;
    }

    op_init(&job->lookup.op, r->loop, reassign_on_found);
    backend_topics(r->kafka->settings.backend, &job->lookup);
}

void reassign_start(struct request *r, struct reassign_topic *topics, int32_t count, int64_t deadline_ms,
                    reassign_fn *done, void *user) {
    struct reassignment *job = request_array(r, struct reassignment, 1);
    struct backend_topics_part *found = request_array(r, struct backend_topics_part, count);
    struct backend_configure_part *parts = request_array(r, struct backend_configure_part, count);
    struct backend_change *changes = request_array(r, struct backend_change, count);
    if (!changes)
        return;

    *job =
        (struct reassignment){.request = r, .topics = topics, .changes = changes, .done = done, .user = user};
    job->lookup = (struct backend_topics){.arena = &r->arena,
                                          .with_settings = true,
                                          .parts = found,
                                          .parts_count = count,
                                          .waits_unless = request_end_flag(r),
                                          .deadline_ms = deadline_ms};
    job->configure = (struct backend_configure){.arena = &r->arena,
                                                .parts = parts,
                                                .parts_count = count,
                                                .waits_unless = request_end_flag(r),
                                                .deadline_ms = deadline_ms};

    for (int32_t i = 0; i < count; i++)
        topics[i].status = topics[i].choices_count > 0 ? ST_AGAIN : ST_OK;
    reassign_look_up(job);
}
