/*
 * The settings of topics: which are copied, and which would disturb the copy. Results are in the arena, or
 * borrow from the arguments. The functions do no I/O.
 */
#ifndef IMPORT_SETTINGS_H
#define IMPORT_SETTINGS_H

#include "backend/topic_settings.h"
#include "base/arena.h"

#define IMPORT_BATCH_BYTES 500000 /* the producer's batch.size */

enum setting_origin { ORIGIN_TOPIC, ORIGIN_BROKER, ORIGIN_DEFAULT };

/* Whether the target gets a setting that the source's topic has from there. */
bool settings_is_carried(struct str key, enum setting_origin origin);

/* The list with this value for the key. A null value removes the key. */
struct setting_list settings_with(struct arena *a, struct setting_list list, struct backend_setting setting);

/* The same for all of `more`. */
struct setting_list settings_with_all(struct arena *a, struct setting_list list, struct setting_list more);

/* Sorted lines "key=value", terminated, so equal lists have equal texts. */
const char *settings_text(struct arena *a, struct setting_list list);

/* The other way. The list borrows the text. */
struct setting_list settings_parse(struct arena *a, const char *text);

/* What all effective settings of a topic mean. A limit that the server does not list does not exist. */
struct topic_rules settings_rules(struct setting_list effective);

/* A record, as far as a topic's rules can refuse it. */
struct record_shape {
    int64_t size_bytes, time_ms;
    bool has_key;
};

/* Whether the rules would refuse or change any record. */
bool settings_disturb_all(const struct topic_rules *rules);

/* Whether they might do so with this record. */
bool settings_disturb(const struct topic_rules *rules, struct record_shape record, int64_t now_wall_ms);

/* The changes with which a topic takes every record as it is, and loses none by them. Empty: it does so. */
struct setting_list settings_to_open(struct arena *a, struct setting_list effective);
#endif
