/*
 * What the members of a group subscribe to, as one user may see it. A name that the user may not describe is
 * left out, whether or not the topic exists. For one thread at a time.
 */
#ifndef CONSOLE_SUBSCRIPTIONS_H
#define CONSOLE_SUBSCRIPTIONS_H

#include "console/visit.h"

#define SUBSCRIBED_SHOWN_MAX 10     /* entries of one list */
#define SUBSCRIBED_READ_MAX  100000 /* names of the page's members, and as many of the other members */

struct subscribed_entry {
    struct str text; /* valid as long as the visit */
    bool is_pattern;
    int32_t topics_count; /* existing topics with this name or pattern; -1: not known yet */
};

/* Entries without a topic come first. */
struct subscribed_list {
    struct subscribed_entry entries[SUBSCRIBED_SHOWN_MAX];
    int32_t count, total;
};

/* The caller sets the first three fields, and zeroes the rest. */
struct subscriptions_reader {
    struct visit *visit;
    const struct backend_usage *topics;
    bool sees_all; /* the user may describe every topic */

    struct subscribed_list unmatched; /* of all members so far: the entries without a topic, each once */
    int64_t shown_names_count, other_names_count;
};

/*
 * Reads one member, in the callback of the call g. The result is in the visit's arena. NULL: is_shown is
 * false, the subscription is not known, or the visit has failed.
 */
const struct subscribed_list *subscriptions_read(struct subscriptions_reader *r,
                                                 const struct group_describe *g,
                                                 const struct group_member_view *member, bool is_shown);

/* The entries as an array, with the result of the functions in values.h. */
json_t *subscribed_list_show(const struct subscribed_list *list);
#endif
