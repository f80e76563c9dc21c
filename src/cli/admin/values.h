/* Values in the syntax of Kafka's tools. Each function returns false or NULL for a text that is not valid. */
#ifndef CLI_ADMIN_VALUES_H
#define CLI_ADMIN_VALUES_H

#include "base/arena.h"

/* A decimal number from min to max. */
bool admin_parse_number(const char *text, int64_t min, int64_t max, int64_t *out);

/* 2026-05-01T12:00:00.000, then nothing for UTC, Z, or a zone such as +02:00. */
bool admin_parse_datetime(const char *text, int64_t *wall_ms_out);

/* PnDTnHnMnS of ISO 8601. */
bool admin_parse_duration(const char *text, int64_t *ms_out);

/* The list for librdkafka. A prefix such as PLAINTEXT:// is dropped, because Java ignores it. */
const char *admin_parse_addresses(struct arena *a, const char *text);

/* Translates --topic to an extended regular expression of POSIX. Refuses syntax that would change its meaning. */
const char *admin_parse_pattern(struct arena *a, const char *text);

/* A line of --from-file: [GROUP,]TOPIC,PARTITION,OFFSET. */
struct planned_offset {
    const char *group, *topic; /* group: NULL if the line has none */
    int64_t partition, offset;
};

/* Changes the line, and *out points into it. */
bool admin_parse_plan_line(char *line, struct planned_offset *out);
#endif
