/* The console's parameters, its search, and the JSON forms of any bytes. */
#include "console/query.h"
#include "console/values.h"

#define CUT_BYTES 16

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const struct query_rules rules = {
        "topic, id, search, sort, skip, limit, offset, time, bytes, in, read_bytes", "topic", "name, lag", 50,
        500};
    const struct str all = {(const char *)data, (int32_t)size};
    struct http_pair pairs[QUERY_PAIRS_MAX];
    struct str rest = all;
    int count = 0;
    while (count < QUERY_PAIRS_MAX && str_next_part(&rest, '=', &pairs[count].name) &&
           str_next_part(&rest, '&', &pairs[count].value))
        count++;

    struct query q;
    char reason[QUERY_REASON_BYTES] = "";
    if (query_read(&rules, pairs, count, &q, reason)) {
        ASSERT_ALWAYS(q.topic.len > 0 && q.limit >= 1 && q.limit <= rules.limit_max && q.skip >= 0);
        ASSERT_ALWAYS(size > SHOWN_NAME_BYTES || query_matches(&q, all));
    } else {
        ASSERT_ALWAYS(reason[0]);
    }

    /* The first line is searched in the rest. */
    struct str text;
    rest = all;
    if (str_next_part(&rest, '\n', &text) && text.len > 0 && text.len <= PATTERN_BYTES_MAX) {
        const struct search_pattern p = pattern_of(text);
        const struct bytes field = {(const uint8_t *)rest.ptr, rest.len};
        ASSERT_ALWAYS(pattern_is_in(&p, (struct bytes){data, all.len}));
        if (pattern_equals(&p, field) || pattern_is_in(&p, field))
            ASSERT_ALWAYS(pattern_may_be_in(&p, field));
    }

    /* jansson refuses text that is not UTF-8. */
    json_t *shown = SHOWN_OBJECT({"name", shown_text(all, CUT_BYTES)},
                                 {"value", shown_bytes((struct bytes){data, all.len}, CUT_BYTES)});
    ASSERT_ALWAYS(shown && shown_size(shown) < 8 * CUT_BYTES + 80);
    json_decref(shown);
    return 0;
}
