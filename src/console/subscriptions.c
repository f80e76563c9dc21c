#include "console/subscriptions.h"

#include <sys/param.h>

#include "coordinator/subscription.h"
#include "kafka/groups/patterns.h"

/* Copies the text. In a full list, an entry without a topic displaces the last one that has a topic. */
static void list_add(struct subscribed_list *list, struct subscribed_entry entry, struct visit *v) {
    int32_t at = list->count;
    while (entry.topics_count == 0 && at > 0 && list->entries[at - 1].topics_count != 0)
        at--;
    list->total++;
    if (at == SUBSCRIBED_SHOWN_MAX)
        return;

    entry.text = arena_text(&v->arena, entry.text);
    list->count = MIN(list->count + 1, SUBSCRIBED_SHOWN_MAX);
    assert(at < list->count);
    memmove(list->entries + at + 1, list->entries + at, (size_t)(list->count - at - 1) * sizeof entry);
    list->entries[at] = entry;
}

static bool list_has(const struct subscribed_list *list, const struct subscribed_entry *entry) {
    for (const struct subscribed_entry *e = list->entries; e < list->entries + list->count; e++)
        if (e->is_pattern == entry->is_pattern && str_equal(e->text, entry->text))
            return true;
    return false;
}

/* own: the member's list; NULL: the member is not shown. */
static void reader_add(struct subscriptions_reader *r, struct subscribed_list *own,
                       struct subscribed_entry entry) {
    entry.text.len = MIN(entry.text.len, SHOWN_NAME_BYTES);
    if (own)
        list_add(own, entry, r->visit);
    if (entry.topics_count == 0 && !list_has(&r->unmatched, &entry))
        list_add(&r->unmatched, entry, r->visit);
}

/* False: the limit is reached, which keeps a huge group from blocking the coordinator's loop. */
static bool reader_add_name(struct subscriptions_reader *r, struct subscribed_list *own, struct str name) {
    int64_t *names_count = own ? &r->shown_names_count : &r->other_names_count;
    if (++*names_count > SUBSCRIBED_READ_MAX)
        return false;

    const struct backend_topic_usage *topic = usage_find(r->topics, name);
    if (visit_sees_name(r->visit, topic, name))
        reader_add(r, own, (struct subscribed_entry){name, false, topic != NULL});
    return true;
}

static bool reader_add_classic(struct subscriptions_reader *r, struct subscribed_list *own,
                               struct bytes metadata) {
    struct subscription names = subscription_of(metadata);
    for (struct str name; subscription_next(&names, &name);)
        if (!reader_add_name(r, own, name))
            return false;
    return names.is_whole;
}

static bool reader_add_consumer(struct subscriptions_reader *r, struct subscribed_list *own,
                                const struct group_member_view *m) {
    /* A pattern is matched with its user's permissions, so another user's reveals forbidden topics. */
    const struct str text = group_patterns_text(m->pattern);
    if (text.len > 0 && (r->sees_all || group_patterns_is_of(m->pattern, r->visit->user)))
        reader_add(r, own, (struct subscribed_entry){text, true, group_member_matches_count(m)});

    for (int32_t i = 0; i < m->topics_count; i++)
        if (!reader_add_name(r, own, group_member_topic(m, i)))
            return false;
    return true;
}

const struct subscribed_list *subscriptions_read(struct subscriptions_reader *r,
                                                 const struct group_describe *g,
                                                 const struct group_member_view *member, bool is_shown) {
    if (!str_equal(g->protocol_type, STR(CONSUMER_TYPE)))
        return NULL;

    struct subscribed_list *own = is_shown ? visit_take(r->visit, 1, sizeof *own) : NULL;
    const bool is_whole = g->type == GROUP_CONSUMER ? reader_add_consumer(r, own, member)
                                                    : reader_add_classic(r, own, member->metadata);
    return is_whole ? own : NULL;
}

json_t *subscribed_list_show(const struct subscribed_list *list) {
    json_t *shown = json_array();
    for (const struct subscribed_entry *e = list->entries; e < list->entries + list->count; e++)
        shown_append(&shown,
                     SHOWN_OBJECT({"name", shown_name(e->text)}, {"is_pattern", json_boolean(e->is_pattern)},
                                  {"topics", shown_count(e->topics_count)}));
    return shown;
}
