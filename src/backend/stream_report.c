#include "backend/stream_report.h"

#include "base/clock.h"
#include "base/log_window.h"
#include "base/logging.h"

#define NAMESAKE_LINES_MAX 30 /* of each kind in a minute */

void stream_names_add(struct stream_names *names, struct str name) {
    assert(name.len >= 0 && names->len <= (int32_t)sizeof names->text);
    names->count++;

    const int32_t comma_len = names->len > 0;
    if (name.len == 0 || name.len > (int32_t)sizeof names->text - names->len - comma_len)
        return;

    if (comma_len)
        names->text[names->len++] = ',';
    memcpy(names->text + names->len, name.ptr, (size_t)name.len);
    names->len += name.len;
}

void stream_report_served(const char *component, struct str served, const struct stream_names *mapped,
                          const struct stream_names *others, const char *cause) {
    struct log_field fields[6] = {LNAME("stream", served)};
    struct log_field *next = fields + 1;
    assert(others || cause);

    if (mapped->count > 0)
        *next++ = LNAME("mapped_streams", ((struct str){mapped->text, mapped->len}));

    if (!others) {
        *next++ = LTEXT("other_streams_unknown", cause);
    } else {
        *next++ = LINT("other_streams_count", others->count);
        if (others->count > 0)
            *next++ = LNAME("other_streams", ((struct str){others->text, others->len}));
    }

    *next = LTEXT("setting", "IGGY_KAFKA_IGGY_STREAM");
    if (log_enabled(LOG_INFO))
        log_write(LOG_INFO, component, "Kafka clients see the topics of this Iggy stream", fields);
}

static const char *solution_of(const struct namesake *n) {
    if (!n->has_topic_maps)
        return "to use the other topic, set IGGY_KAFKA_IGGY_STREAM to other_stream, which hides all "
               "topics of the present stream from Kafka clients";

    return "to use the other topic, list it with other_stream in a topic map (IGGY_KAFKA_TOPIC_MAP_PATH), "
           "or correct its entry there; without a map, you can instead set IGGY_KAFKA_IGGY_STREAM to "
           "other_stream, which hides all topics of the present stream from Kafka clients";
}

void stream_report_namesake(const char *component, const struct namesake *n) {
    static struct log_window window = LOG_WINDOW_INIT;
    const struct log_share shares[LOG_SHARES_MAX] = {{log_key(n->was_created, n->topic), 1},
                                                     {n->was_created, NAMESAKE_LINES_MAX}};
    assert(n->topic.len > 0 && n->stream.len > 0);

    /* The operator has given the other topic a different name, which leaves this name free for a new topic. */
    const bool has_alias = n->alias.len > 0;
    int64_t suppressed;
    if ((has_alias && n->was_created) || !log_window_pass(&window, shares, clock_ms(), &suppressed))
        return;

    if (has_alias)
        log_line(LOG_INFO, component, "a client asks for a topic that the topic map has given another name",
                 LNAME("topic", n->topic), LNAME("other_stream", n->stream), LNAME("kafka_name", n->alias));
    else if (n->was_created)
        log_line(LOG_WARN, component,
                 "a client has created an empty topic, but another Iggy stream has one of that name",
                 LNAME("topic", n->topic), LNAME("stream", n->served), LNAME("other_stream", n->stream),
                 LTEXT("solution", solution_of(n)));
    else
        log_line(LOG_WARN, component,
                 "a client asks for a missing topic, but another Iggy stream has one of that name",
                 LNAME("topic", n->topic), LNAME("stream", n->served), LNAME("other_stream", n->stream),
                 LTEXT("solution", solution_of(n)));
}
