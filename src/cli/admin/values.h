/* Values in the syntax of Kafka's tools. Each function returns false for a text that is not valid. */
#ifndef CLI_ADMIN_VALUES_H
#define CLI_ADMIN_VALUES_H

#include "properties/syntax.h"

/* 2026-05-01T12:00:00.000, then nothing for UTC, Z, or a zone such as +02:00. Not before 1970. */
bool admin_parse_datetime(const char *text, int64_t *wall_ms_out);

/* PnDTnHnMnS of ISO 8601. */
bool admin_parse_duration(const char *text, int64_t *ms_out);

/* A line of --from-file: [GROUP,]TOPIC,PARTITION,OFFSET. */
struct planned_offset {
    const char *group, *topic; /* group: NULL if the line has none */
    int64_t partition, offset; /* at least 0 */
};

/* Changes the line, and *out points into it. */
bool admin_parse_plan_line(char *line, struct planned_offset *out);

/*
 * KEY=VALUE,KEY=[A,B] of --add-config. Keys and values are trimmed, terminated and in the arena. A value
 * loses all its brackets, and the last value of a key wins. False also without memory.
 */
bool admin_parse_settings(struct arena *a, const char *text, struct setting_list *out);
#endif
