#include "cli/import/topics.h"

#include <unistd.h>

#include "base/clock.h"
#include "cli/import/setting_changes.h"
#include "cli/import/settings.h"
#include "cli/import/survey.h"
#include "cli/import/topic_calls.h"
#include "cli/import/topic_notes.h"

/* Kafka describes a new setting a moment before its log obeys it. */
#define SETTINGS_PAUSE_US 100000

static struct topic_errands errands_new(struct import_run *r, enum topic_action action) {
    return (struct topic_errands){.action = action,
                                  .items = NEEDED_ARRAY(&r->arena, struct topic_errand, r->topics_count)};
}

static void errands_add(struct topic_errands *e, struct import_topic *t, struct setting_list settings) {
    const bool has_partitions = e->action == TOPIC_CREATE || e->action == TOPIC_GROW;
    e->items[e->count++] = (struct topic_errand){.topic = t,
                                                 .name = t->name,
                                                 .partitions_count = has_partitions ? t->parts_count : 0,
                                                 .settings = settings};
}

/* Stops or defers the topics with an error, and leaves those without an error in the list. */
static bool sort_out(struct import_run *r, const struct import_side *side, struct topic_errands *e) {
    static const char *const verbs[] = {[TOPIC_DESCRIBE] = "describe",
                                        [TOPIC_CREATE] = "create",
                                        [TOPIC_GROW] = "add partitions to",
                                        [TOPIC_ALTER] = "change the settings of"};
    static const char *const permissions[] = {[TOPIC_DESCRIBE] = " (the user needs DescribeConfigs)",
                                              [TOPIC_CREATE] = " (the user needs Create)",
                                              [TOPIC_GROW] = " (the user needs Alter)",
                                              [TOPIC_ALTER] = " (the user needs AlterConfigs)"};
    int32_t kept = 0;

    for (const struct topic_errand *item = e->items; item < e->items + e->count; item++) {
        if (!item->error) {
            e->items[kept++] = *item;
        } else if (side_error_is_final(item->error)) {
            run_stop_topic(
                r, item->topic, "the %s refuses to %s it: %s%s", side->name, verbs[e->action], item->reason,
                item->error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ? permissions[e->action] : "");
        } else if (side_error_is_of_server(item->error)) {
            /* A topic that exists but was not listed is new, or hidden from this user. */
            const bool may_be_hidden = item->error == RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS;
            run_defer(r, &item->topic->row, "the %s does not %s the topic %s: %s%s", side->name,
                      verbs[e->action], item->name, item->reason,
                      may_be_hidden ? " (the user needs Describe to see it)" : "");
            topic_skip(item->topic);
        } else {
            run_repeat(r, "the %s does not %s the topic %s: %s", side->name, verbs[e->action], item->name,
                       item->reason);
        }
    }

    e->count = kept;
    return !r->trouble;
}

static bool ask(struct import_run *r, struct import_side *side, struct topic_errands *e) {
    topic_errands_run(side, &r->arena, e);
    return sort_out(r, side, e);
}

static void set_effective(struct import_run *r, struct import_topic *t, struct setting_list changes) {
    t->effective = settings_with_all(&r->arena, t->effective, changes);
    t->target_rules = settings_rules(t->effective);
    t->own_rules = t->target_rules;
    topic_rules_set_all(&t->own_rules, t->own);
}

bool topics_describe(struct import_run *r) {
    struct topic_errands source = errands_new(r, TOPIC_DESCRIBE), target = errands_new(r, TOPIC_DESCRIBE);
    for (struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        if (t->is_stopped)
            continue;

        errands_add(&source, t, (struct setting_list){0});
        if (t->target_parts_count > 0)
            errands_add(&target, t, (struct setting_list){0});
    }
    if (!ask(r, &r->job->source, &source) || !ask(r, &r->job->target, &target))
        return false;

    for (const struct topic_errand *e = source.items; e < source.items + source.count; e++) {
        struct import_topic *t = e->topic;
        t->source_rules = settings_rules(e->effective);
        t->carried = t->wanted = r->job->restored_settings
                                     ? *r->job->restored_settings
                                     : settings_with_time_limit(&r->arena, e->carried, &t->source_rules);
    }
    for (const struct topic_errand *e = target.items; e < target.items + target.count; e++) {
        struct import_topic *t = e->topic;
        t->own = t->saved.aside ? settings_parse(&r->arena, t->saved.aside) : e->own;
        set_effective(r, t, e->effective);
    }
    return true;
}

/* Repeats a description until no topic is unknown and, with waits_for_opening, until all are open. */
static bool await_settings(struct import_run *r, struct topic_errands *e, bool waits_for_opening) {
    const int64_t deadline_ms = clock_ms() + side_call_ms(&r->job->target);
    e->action = TOPIC_DESCRIBE;

    for (const struct topic_errand *late = e->items; late;) {
        topic_errands_run(&r->job->target, &r->arena, e);
        late = NULL;
        for (const struct topic_errand *item = e->items; item < e->items + e->count; item++)
            if (item->error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ||
                (!item->error && waits_for_opening && settings_to_open(&r->arena, item->effective).count > 0))
                late = item;

        if (late && !side_may_repeat(late->error, deadline_ms))
            return run_repeat(r, "the target does not show the new settings of the topic %s", late->name);
    }
    return sort_out(r, &r->job->target, e);
}

/* ---- creating and changing ---- */

/* The topic's own settings on the target, without those that came from the source. */
static struct setting_list settings_of_target(struct import_run *r, const struct import_topic *t) {
    const struct setting_list former = settings_parse(&r->arena, t->saved.carried ? t->saved.carried : "");
    struct setting_list list = t->own;

    for (int32_t i = 0; i < former.count; i++)
        list = settings_with(&r->arena, list, (struct backend_setting){former.items[i].key, STR_NULL});
    return list;
}

/* Finds the settings that the target accepts, by adding them one at a time. Leaves any other error in *e. */
static void leave_out_refused(struct import_run *r, enum topic_action action, struct topic_errand *e) {
    const struct topic_errands one = {.action = action, .only_validates = true, .items = e, .count = 1};
    const struct import_topic *t = e->topic;
    struct setting_list accepted = e->settings = settings_of_target(r, t);
    topic_errands_run(&r->job->target, &r->arena, &one);

    for (int32_t i = 0; i < t->wanted.count && !e->error; i++) {
        const struct backend_setting s = t->wanted.items[i];
        e->settings = settings_with(&r->arena, accepted, s);
        topic_errands_run(&r->job->target, &r->arena, &one);

        /* Without "compact", retention would delete the newest record of a key. */
        if (!e->error) {
            accepted = e->settings;
        } else if (side_error_is_final(e->error) && !str_equal(s.key, STR(TOPIC_KEY_POLICY))) {
            topic_notes_add(r, t->name, ": %.*s=%.*s does not carry over: %s", s.key.len, s.key.ptr,
                            s.value.len, s.value.ptr, e->reason);
            e->error = RD_KAFKA_RESP_ERR_NO_ERROR;
        }
    }
    e->settings = accepted;
}

static bool validate(struct import_run *r, struct topic_errands *e) {
    e->only_validates = true;
    topic_errands_run(&r->job->target, &r->arena, e);
    e->only_validates = false;

    for (struct topic_errand *item = e->items; item < e->items + e->count; item++)
        if (side_error_is_final(item->error))
            leave_out_refused(r, e->action, item);
    return sort_out(r, &r->job->target, e);
}

/* The target has got these settings as the topics' own. */
static void remember(struct import_run *r, const struct topic_errands *e) {
    for (const struct topic_errand *item = e->items; item < e->items + e->count; item++) {
        struct import_topic *t = item->topic;
        t->own = item->settings;
        t->saved = (struct state_topic){t->name, settings_text(&r->arena, t->carried), NULL};
        state_save_topic(r->job->state, t->saved);
    }
    state_commit(r->job->state);
}

static bool apply_settings(struct import_run *r, struct topic_errands *e) {
    const bool is_whole = ask(r, &r->job->target, e);
    remember(r, e);
    if (!is_whole || e->count == 0)
        return is_whole;

    /* A broker may still describe the old settings, so those that were sent count above them. */
    if (!await_settings(r, e, false))
        return false;
    for (const struct topic_errand *item = e->items; item < e->items + e->count; item++) {
        set_effective(r, item->topic, item->effective);
        set_effective(r, item->topic, item->topic->own);
        if (!r->job->restored_settings)
            setting_changes_note_stricter(r, item->topic);
    }
    return true;
}

/* A shorter retention could delete the records that have stopped a partition. */
static bool must_keep_settings(struct import_run *r, const struct import_topic *t) {
    bool has_stopped_part = false;
    for (int32_t i = 0; i < t->parts_count; i++)
        has_stopped_part |= t->parts[i].is_stopped;
    if (!has_stopped_part || !t->saved.carried)
        return has_stopped_part;

    const struct topic_rules former = settings_rules(settings_parse(&r->arena, t->saved.carried));
    return settings_keep_less(&t->source_rules, &t->own_rules) ||
           settings_size_limit(&t->source_rules) < settings_size_limit(&former);
}

/* Waits for the leaders of new partitions. Each must still be empty. */
static bool await_partitions(struct import_run *r) {
    for (struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++)
        if (!t->is_stopped && t->target_parts_count < t->parts_count)
            t->target_parts_count = t->parts_count;

    if (!survey_offsets(r, &r->job->target, ASK_END, r->parts, r->parts_count))
        return false;
    for (const struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (!p->is_stopped && p->target.end != p->saved.progress.planned)
            return run_repeat(r, "the end of the topic %s moves on the target", p->topic->name);
    return true;
}

bool topics_prepare(struct import_run *r) {
    struct topic_errands create = errands_new(r, TOPIC_CREATE), alter = errands_new(r, TOPIC_ALTER);
    struct topic_errands grow = errands_new(r, TOPIC_GROW);

    for (struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        if (t->is_stopped)
            continue;
        if (t->target_parts_count == 0) {
            errands_add(&create, t, t->carried);
            continue;
        }

        if (t->target_parts_count < t->parts_count)
            errands_add(&grow, t, (struct setting_list){0});

        const bool is_new =
            !t->saved.carried || strcmp(t->saved.carried, settings_text(&r->arena, t->carried)) != 0;
        if (is_new && !must_keep_settings(r, t)) {
            setting_changes_plan(r, t);
            errands_add(&alter, t, settings_with_all(&r->arena, settings_of_target(r, t), t->wanted));
        } else if (!t->saved.carried) {
            row_worsen(&t->row, ROW_BEHIND, "the topic's first copy needs all its partitions");
            topic_skip(t);
        }
    }

    grow.only_validates = !job_writes(r->job);
    if (!validate(r, &create) || !validate(r, &alter) || !ask(r, &r->job->target, &grow))
        return false;
    if (!job_writes(r->job))
        return true;

    /* A map of an earlier topic with the same name must not outlast a kill after the creation. */
    for (int32_t i = 0; i < create.count; i++) {
        state_forget_partitions(r->job->state, create.items[i].name);
        state_save_topic(r->job->state, create.items[i].topic->saved);
    }
    state_commit(r->job->state);

    /* The producer may have sequence numbers of an earlier topic with the same name. */
    if (create.count > 0 && r->job->copied_count > 0)
        side_drop(&r->job->target, SIDE_WRITER);
    if (!apply_settings(r, &create) || !apply_settings(r, &alter))
        return false;
    return create.count + grow.count == 0 || await_partitions(r);
}

/* ---- putting settings aside ---- */

bool topics_open(struct import_run *r, struct import_topic **topics, int32_t count) {
    struct topic_errands e = {.action = TOPIC_ALTER,
                              .items = NEEDED_ARRAY(&r->arena, struct topic_errand, count)};
    for (int32_t i = 0; i < count; i++) {
        struct import_topic *t = topics[i];
        const struct setting_list lifted =
            t->saved.aside ? settings_lifted(&r->arena, t->effective) : (struct setting_list){0};
        t->saved.aside = settings_text(&r->arena, t->own);
        state_save_topic(r->job->state, t->saved);

        /* An earlier run may have opened a part of the settings, which its own ones would close again. */
        const struct setting_list closed = settings_with_all(&r->arena, t->effective, t->own);
        const struct setting_list changes =
            settings_with_all(&r->arena, lifted, settings_to_open(&r->arena, closed));
        errands_add(&e, t, settings_with_all(&r->arena, t->own, changes));
    }
    state_commit(r->job->state);

    topic_errands_run(&r->job->target, &r->arena, &e);
    for (const struct topic_errand *item = e.items; item < e.items + e.count; item++) {
        if (side_error_is_final(item->error)) {
            item->topic->saved.aside = NULL;
            state_save_topic(r->job->state, item->topic->saved);
        }
    }
    if (!sort_out(r, &r->job->target, &e))
        return false;

    for (int i = 0; i < r->target_metadata->broker_cnt; i++) {
        e.broker = &r->target_metadata->brokers[i].id;
        if (!await_settings(r, &e, true))
            return false;
    }
    for (const struct topic_errand *item = e.items; item < e.items + e.count; item++)
        set_effective(r, item->topic, item->effective);

    usleep(SETTINGS_PAUSE_US);
    return true;
}

bool topics_raise_limit(struct import_run *r, struct import_topic *t, int64_t limit_bytes) {
    assert(limit_bytes > t->own_rules.retention_bytes);
    t->own = settings_with_number(&r->arena, t->own, STR("retention.bytes"), limit_bytes);
    t->own_rules.retention_bytes = limit_bytes;

    struct topic_errand item = {.topic = t, .name = t->name, .settings = t->own};
    struct topic_errands one = {.action = TOPIC_ALTER, .items = &item, .count = 1};
    t->is_raised = t->saved.aside ? topics_open(r, &t, 1) : ask(r, &r->job->target, &one);
    return t->is_raised;
}

/* Returns the error, after it has been reported. */
static rd_kafka_resp_err_t restore(struct import_run *r, struct state_topic t) {
    struct import_job *job = r->job;
    struct arena *a = &r->arena;
    struct topic_errand item = {.name = t.name, .settings = settings_parse(a, t.aside)};
    const struct topic_errands one = {.action = TOPIC_ALTER, .items = &item, .count = 1};
    const int64_t deadline_ms = clock_ms() + side_call_ms(&job->target);

    do
        topic_errands_run(&job->target, a, &one);
    while (item.error && item.error != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART &&
           side_may_repeat(item.error, deadline_ms));

    if (item.error && item.error != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
        run_fail(r,
                 "the topic %s still has the settings for the copy on the target, and others may: %s. Run "
                 "this command again before applications use them",
                 t.name, item.reason);
        return item.error;
    }

    t.aside = NULL;
    state_save_topic(job->state, t);
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

void topics_restore(struct import_run *r) {
    struct import_state *state = r->job->state;
    for (struct state_topic t = state_next_aside(state, &r->arena, ""); t.name;
         t = state_next_aside(state, &r->arena, t.name)) {
        const rd_kafka_resp_err_t error = restore(r, t);
        if (error && !side_error_is_final(error))
            break;
    }

    state_commit(state);
}
