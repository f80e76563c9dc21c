/*
 * The settings of topics: which are copied, and which would disturb the copy. Results are in the arena, or
 * borrow from the arguments. The functions do no I/O.
 */
#ifndef CLI_IMPORT_SETTINGS_H
#define CLI_IMPORT_SETTINGS_H

#include "backend/topic_settings.h"
#include "base/arena.h"
#include "cli/client/side.h"

enum setting_origin { ORIGIN_TOPIC, ORIGIN_BROKER, ORIGIN_DEFAULT };

/* Whether the target gets a setting that the source's topic has from there. */
bool settings_is_carried(struct str key, enum setting_origin origin);

/* The list with this value for the key. A null value removes the key. */
struct setting_list settings_with(struct arena *a, struct setting_list list, struct backend_setting setting);

/* The same for a number. */
struct setting_list settings_with_number(struct arena *a, struct setting_list list, struct str key,
                                         int64_t value);

/* The same for all of `more`. */
struct setting_list settings_with_all(struct arena *a, struct setting_list list, struct setting_list more);

/* Sorted lines "key=value", terminated, so equal lists have equal texts. */
const char *settings_text(struct arena *a, struct setting_list list);

/* The other way. The list borrows the text. */
struct setting_list settings_parse(struct arena *a, const char *text);

/* What all effective settings of a topic mean. A limit that the server does not list does not exist. */
struct topic_rules settings_rules(struct setting_list effective);

/* retention.bytes and retention.ms. INT64_MAX: the topic has no such limit. */
int64_t settings_size_limit(const struct topic_rules *rules);
int64_t settings_age_limit(const struct topic_rules *rules);

/* Whether the first rules remove records by age or by compaction that the others keep. */
bool settings_keep_less(const struct topic_rules *rules, const struct topic_rules *others);

/* Retention may have deleted records with an earlier time, also on a server whose clock is a little ahead. */
int64_t settings_expiry_ms(const struct topic_rules *rules, int64_t now_wall_ms);

/* `carried`, with the source's limit for times in the future if that is wider than Kafka's default since 4.0. */
struct setting_list settings_with_time_limit(struct arena *a, struct setting_list carried,
                                             const struct topic_rules *source);

/* A record, as far as a topic's rules can refuse it. */
struct record_shape {
    int64_t size_bytes, time_ms;
    bool has_key;
    int32_t headers_count;
};

/* Of size_bytes: lengths, offset and time at the most. */
#define RECORD_OVERHEAD_BYTES 40
#define HEADER_OVERHEAD_BYTES 10

/* A record's usual size on the target without compression, and its largest. Unknown storage counts as Iggy. */
int64_t record_stored_bytes(struct record_shape record, enum target_storage storage);
int64_t record_stored_bytes_max(struct record_shape record, enum target_storage storage);

/* Whether the rules would refuse or change any record. */
bool settings_disturb_all(const struct topic_rules *rules);

/* Whether they might do so with this record. */
bool settings_disturb(const struct topic_rules *rules, struct record_shape record, int64_t now_wall_ms);

/* The changes with which a topic takes every record as it is, and loses none by them. Empty: it does so. */
struct setting_list settings_to_open(struct arena *a, struct setting_list effective);

/* The limits that an opened topic has lifted. A change that omits them would bring back their defaults. */
struct setting_list settings_lifted(struct arena *a, struct setting_list effective);
#endif
