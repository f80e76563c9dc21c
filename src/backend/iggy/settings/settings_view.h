/* The settings of a topic as Kafka clients see them: the stored ones, corrected by Iggy's own values. */
#ifndef BACKEND_IGGY_SETTINGS_VIEW_H
#define BACKEND_IGGY_SETTINGS_VIEW_H

#include "backend/iggy/settings/settings_log.h"

/*
 * Sets settings and defaults of out, in the arena (D9-31). Any thread. ST_NO_MEMORY.
 * entry  of the topic, borrowed by out. With revision 0, all settings are derived from Iggy's
 */
MUST_USE enum status settings_view(const struct bridge *b, const struct topic_facts *f,
                                   const struct settings_entry *entry, struct arena *a,
                                   struct backend_topic *out);

/*
 * The list after changes, without nulls. The new array is in the arena, and borrows all texts.
 * ST_AGAIN: a change expects another value before it; ST_NO_MEMORY.
 */
MUST_USE enum status settings_after(struct setting_list before, const struct backend_change *changes,
                                    int32_t count, struct arena *a, struct setting_list *out);

/*
 * Notes in the list that Iggy gets the limits of these rules: those that `update` sets, or with NULL both.
 * So the view can tell a value of an Iggy client from one that an earlier default gave. ST_NO_MEMORY.
 */
MUST_USE enum status settings_note_limits(struct setting_list *list, const struct topic_rules *rules,
                                          const struct topic_update *update, struct arena *a);
#endif
