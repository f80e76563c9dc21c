#include "console/query.h"

#include <ctype.h>
#include <inttypes.h>

#include "backend/backend.h"
#include "console/values.h"
#include "kafka/topic_name.h"

#define RECORD_PARTS "key, value, header, whole_key"

#define FIELD(name) #name, offsetof(struct query, name)

static const struct query_parameter {
    const char *name;
    size_t place;
    enum { QUERY_NUMBER, QUERY_LIMIT, QUERY_TEXT, QUERY_TOPIC, QUERY_SORT, QUERY_PART } kind;
    int64_t least, most; /* of a number, or of the length of a text */
} parameters[] = {
    {FIELD(name), QUERY_TOPIC, 0, 0},
    {FIELD(topic), QUERY_TOPIC, 0, 0},
    {FIELD(id), QUERY_TEXT, 1, BACKEND_GROUP_BYTES_MAX},
    {FIELD(search), QUERY_TEXT, 0, PATTERN_BYTES_MAX},
    {FIELD(sort), QUERY_SORT, 0, 0},
    {FIELD(in), QUERY_PART, 0, 0},
    {FIELD(skip), QUERY_NUMBER, 0, INT32_MAX},
    {FIELD(members_skip), QUERY_NUMBER, 0, INT32_MAX},
    {FIELD(headers_skip), QUERY_NUMBER, 0, INT32_MAX},
    {FIELD(limit), QUERY_LIMIT, 1, 0},
    {FIELD(partition), QUERY_NUMBER, 0, INT32_MAX},
    {FIELD(offset), QUERY_NUMBER, 0, INT64_MAX},
    {FIELD(time), QUERY_NUMBER, 0, INT64_MAX},
    {FIELD(before), QUERY_NUMBER, 0, INT64_MAX},
    {FIELD(bytes), QUERY_NUMBER, 1, SHOWN_BYTES_MAX},
    {FIELD(read_bytes), QUERY_NUMBER, 1, QUERY_READ_BYTES_MAX},
};

#define REFUSE(reason, ...) (snprintf((reason), QUERY_REASON_BYTES, __VA_ARGS__), false)

/* -1: the text is not a number from 0 to INT64_MAX. */
static int64_t number_of(struct str text) {
    int64_t number = 0;
    for (int32_t i = 0; i < text.len; i++) {
        const int digit = text.ptr[i] - '0';
        if (digit < 0 || digit > 9 || number > (INT64_MAX - digit) / 10)
            return -1;
        number = number * 10 + digit;
    }
    return text.len > 0 ? number : -1;
}

static bool parameter_read(const struct query_parameter *p, const struct query_rules *rules, struct str value,
                           struct query *out, char *reason) {
    void *field = (char *)out + p->place;
    if (p->kind == QUERY_NUMBER || p->kind == QUERY_LIMIT) {
        const int64_t number = number_of(value), most = p->kind == QUERY_LIMIT ? rules->limit_max : p->most;
        if (number < p->least || number > most)
            return REFUSE(reason, "%s must be a number from %" PRId64 " to %" PRId64, p->name, p->least,
                          most);
        *(int64_t *)field = number;
        return true;
    }

    if (p->kind == QUERY_TEXT && (value.len < p->least || value.len > p->most))
        return REFUSE(reason, "%s must have %" PRId64 " to %" PRId64 " bytes", p->name, p->least, p->most);
    if (p->kind == QUERY_TOPIC && !topic_name_is_valid(value))
        return REFUSE(reason, "%s must be a topic's name: 1 to 249 of the characters A-Z a-z 0-9 . _ -",
                      p->name);
    if (p->kind == QUERY_SORT && !str_list_has(str_of(rules->sorts), value))
        return REFUSE(reason, "sort must be one of: %s", rules->sorts);
    if (p->kind == QUERY_PART && !str_list_has(STR(RECORD_PARTS), value))
        return REFUSE(reason, "in must be one of: " RECORD_PARTS);
    *(struct str *)field = value;
    return true;
}

bool query_read(const struct query_rules *rules, const struct http_pair *pairs, int pairs_count,
                struct query *out, char reason_out[QUERY_REASON_BYTES]) {
    bool is_seen[COUNT_OF(parameters)] = {false}, has_required = !rules->required;
    *out = (struct query){.limit = rules->limit_default,
                          .offset = -1,
                          .time = -1,
                          .before = -1,
                          .bytes = SHOWN_BYTES,
                          .read_bytes = QUERY_READ_BYTES};
    out->name = out->topic = out->id = out->search = out->sort = out->in = STR_NULL;

    for (int i = 0; i < pairs_count; i++) {
        const struct str name = pairs[i].name;
        size_t at = 0;
        while (at < COUNT_OF(parameters) && !str_equal(name, str_of(parameters[at].name)))
            at++;

        if (at == COUNT_OF(parameters) || !str_list_has(str_of(rules->names), name))
            return REFUSE(reason_out, "unknown parameter '%.*s'; this route takes: %s",
                          name.len < 64 ? name.len : 64, name.ptr, rules->names[0] ? rules->names : "none");
        if (is_seen[at])
            return REFUSE(reason_out, "%s is given more than once", parameters[at].name);
        if (!parameter_read(&parameters[at], rules, pairs[i].value, out, reason_out))
            return false;
        is_seen[at] = true;
        has_required = has_required || str_equal(name, str_of(rules->required));
    }

    if (!has_required)
        return REFUSE(reason_out, "%s is missing", rules->required);
    if ((out->offset >= 0) + (out->time >= 0) + (out->before >= 0) > 1)
        return REFUSE(reason_out, "only one of offset, time and before may be given");

    if (out->search.len > 0)
        out->pattern = pattern_of(out->search);
    return true;
}

bool query_matches(const struct query *q, struct str name) {
    const int32_t len = name.len < SHOWN_NAME_BYTES ? name.len : SHOWN_NAME_BYTES;
    for (int32_t at = 0; at + q->search.len <= len; at++) {
        int32_t same = 0;
        while (same < q->search.len &&
               tolower((uint8_t)name.ptr[at + same]) == tolower((uint8_t)q->search.ptr[same]))
            same++;
        if (same >= q->search.len)
            return true;
    }
    return false;
}
