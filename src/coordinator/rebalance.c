/*
 * The history of a group's rebalances. It is not stored, and has a memory limit of its own, so that it never
 * takes the room of a member. Without memory, an event is still counted and reported.
 */
#include "base/mem.h"
#include "coordinator/group.h"

#define MINUTE_MS 60000

static const struct {
    const char *name, *text;
} causes[REBALANCE_CAUSES_COUNT] = {
    [REBALANCE_JOINED] = {"joined", "a member joined"},
    [REBALANCE_RETURNED] = {"returned", "a static member returned"},
    [REBALANCE_REQUESTED] = {"requested", "a member asked for a new assignment"},
    [REBALANCE_SUBSCRIPTION] = {"subscription", "a member changed its subscription"},
    [REBALANCE_ASSIGNOR] = {"assignor", "a member changed its assignor"},
    [REBALANCE_LEFT] = {"left", "a member left"},
    [REBALANCE_REMOVED] = {"removed", "an admin client removed a member"},
    [REBALANCE_REPLACED] = {"replaced", "another client took a member's id"},
    [REBALANCE_DISCONNECTED] = {"disconnected", "a new member disconnected"},
    [REBALANCE_REFUSED] = {"refused", "a new member was refused"},
    [REBALANCE_SESSION_TIMEOUT] = {"session_timeout", "a member's session expired without a heartbeat"},
    [REBALANCE_JOIN_TIMEOUT] = {"join_timeout", "a member did not rejoin in time"},
    [REBALANCE_SYNC_TIMEOUT] = {"sync_timeout", "a member did not send SyncGroup in time"},
    [REBALANCE_REVOKE_TIMEOUT] = {"revoke_timeout", "a member did not release its partitions in time"},
    [REBALANCE_TOPIC_FOUND] = {"topic_found", "a subscribed topic was found or created"},
    [REBALANCE_TOPIC_DELETED] = {"topic_deleted", "a subscribed topic was deleted"},
    [REBALANCE_PARTITIONS] = {"partitions", "the number of a topic's partitions changed"},
    [REBALANCE_PATTERN] = {"pattern", "the topics that match a pattern changed"},
    [REBALANCE_UPGRADE] = {"upgrade", "the group changed to the consumer protocol"},
    [REBALANCE_DOWNGRADE] = {"downgrade", "the group changed to the classic protocol"},
    [REBALANCE_NO_MEMORY] = {"no_memory", "the broker had no memory for the leader's assignment"},
    [REBALANCE_RESTORED] = {"restored", "the broker loaded the group during a rebalance"},
};

const char *rebalance_cause_name(enum rebalance_cause cause) {
    assert(cause < REBALANCE_CAUSES_COUNT && causes[cause].name);
    return causes[cause].name;
}

const char *rebalance_cause_text(enum rebalance_cause cause) {
    assert(cause < REBALANCE_CAUSES_COUNT && causes[cause].text);
    return causes[cause].text;
}

struct rebalance_reason member_reason(const struct group_member *m, enum rebalance_cause cause,
                                      struct str client_reason) {
    struct rebalance_reason reason = {.cause = cause,
                                      .member = m->names.id,
                                      .instance = m->names.instance,
                                      .client_id = m->names.client_id,
                                      .host = m->names.host,
                                      .client_reason = client_reason};

    if (cause == REBALANCE_SESSION_TIMEOUT)
        reason.timeout_ms = m->session_ms;
    if (cause == REBALANCE_JOIN_TIMEOUT || cause == REBALANCE_SYNC_TIMEOUT ||
        cause == REBALANCE_REVOKE_TIMEOUT)
        reason.timeout_ms = m->rebalance_ms;
    return reason;
}

/* ---- counts ---- */

static void history_count(struct rebalance_history *h, int64_t now_ms) {
    const int64_t minute = now_ms / MINUTE_MS, passed = h->total > 0 ? minute - h->last_minute : 0;
    assert(passed >= 0);
    for (int64_t age = REBALANCE_RECENT_MINUTES - 1; age >= 0; age--)
        h->by_age[age] = age >= passed ? h->by_age[age - passed] : 0;

    h->last_minute = minute;
    h->by_age[0]++;
    h->total++;
}

struct rebalance_counts group_rebalance_counts(const struct group *g) {
    const struct rebalance_history *h = &g->history;
    const int64_t passed = g->c->now_ms / MINUTE_MS - h->last_minute;

    struct rebalance_counts counts = {.total = h->total};
    for (int64_t age = 0; h->total > 0 && age + passed < REBALANCE_RECENT_MINUTES; age++)
        counts.recent += h->by_age[age];
    return counts;
}

/* ---- events ---- */

struct kept_event {
    struct rebalance_event event;
    struct link in_group, in_coordinator;
    int64_t size_bytes;
    char texts[];
};

static void kept_event_free(struct coordinator *c, struct kept_event *kept) {
    list_remove(&kept->in_group);
    list_remove(&kept->in_coordinator);
    c->events_bytes -= kept->size_bytes;
    assert(c->events_bytes >= 0);
    mem_free(kept);
}

/* NULL: out of memory. */
static struct kept_event *kept_event_new(struct rebalance_event event) {
    struct rebalance_reason *r = &event.reason;
    struct str *const texts[] = {&r->member, &r->instance,      &r->client_id,
                                 &r->host,   &r->client_reason, &r->topic};
    size_t size_bytes = sizeof(struct kept_event);
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        *texts[i] = texts[i]->len > 0 ? *texts[i] : STR("");
        size_bytes += (size_t)texts[i]->len;
    }

    struct kept_event *kept = mem_take(size_bytes);
    if (!kept)
        return NULL;

    char *at = kept->texts;
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        texts[i]->ptr = memcpy(at, texts[i]->ptr, (size_t)texts[i]->len);
        at += texts[i]->len;
    }
    kept->event = event;
    kept->size_bytes = (int64_t)size_bytes;
    return kept;
}

/* A rebalance keeps one event for each cause, so that many joins do not evict the event that started it. */
static void group_keep_event(struct group *g, const struct rebalance_event *event) {
    struct coordinator *c = g->c;
    struct link *events = &g->history.events;
    int32_t count = 0;
    for (struct link *l = events->next; l != events; l = l->next, count++) {
        struct rebalance_event *old = &container_of(l, struct kept_event, in_group)->event;
        if (old->number == event->number && old->reason.cause == event->reason.cause) {
            old->others_count++;
            return;
        }
    }

    struct kept_event *kept = kept_event_new(*event);
    if (!kept)
        return;
    list_push_tail(events, &kept->in_group);
    list_push_tail(&c->events, &kept->in_coordinator);
    c->events_bytes += kept->size_bytes;

    if (count == REBALANCE_EVENTS_MAX)
        kept_event_free(c, container_of(events->next, struct kept_event, in_group));
    while (c->events_bytes > REBALANCE_EVENTS_BYTES_MAX)
        kept_event_free(c, container_of(c->events.next, struct kept_event, in_coordinator));
}

void group_record(struct group *g, struct rebalance_reason reason) {
    const struct coordinator *c = g->c;
    const bool is_classic = g->type == GROUP_CLASSIC;
    assert(reason.cause != REBALANCE_NONE);
    if (!is_classic || g->state != GROUP_STATE_PREPARING_REBALANCE || reason.cause == REBALANCE_RESTORED)
        history_count(&g->history, c->now_ms);

    reason.member = text_cut(reason.member);
    reason.instance = text_cut(reason.instance);
    reason.client_reason = text_cut(reason.client_reason);
    reason.topic = text_cut(reason.topic);
    const struct rebalance_event event = {
        .reason = reason, .at_ms = c->now_ms, .number = g->history.total, .is_classic = is_classic};

    group_keep_event(g, &event);
    if (c->settings.rebalanced)
        c->settings.rebalanced(c->settings.ctx, g->id, &event);
}

int32_t group_rebalance_events(const struct group_describe *describe,
                               struct rebalance_event out[REBALANCE_EVENTS_MAX]) {
    const struct group *g = describe->members.group;
    if (!g)
        return 0;

    int32_t count = 0;
    for (struct link *l = g->history.events.prev; l != &g->history.events; l = l->prev) {
        assert(count < REBALANCE_EVENTS_MAX);
        out[count++] = container_of(l, struct kept_event, in_group)->event;
    }
    return count;
}

void rebalance_history_move(struct rebalance_history *from, struct rebalance_history *to) {
    *to = *from;
    list_init(&to->events);
    list_move_all(&to->events, &from->events);
}

void rebalance_history_release(struct rebalance_history *h, struct coordinator *c) {
    while (!list_empty(&h->events))
        kept_event_free(c, container_of(h->events.next, struct kept_event, in_group));
}
