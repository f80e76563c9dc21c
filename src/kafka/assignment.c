#include "kafka/assignment.h"

#include <stdio.h>

/* Takes digits from the start of the text. False: there is none, or the number is too large. */
static bool take_number(struct str *text, int32_t *out) {
    int64_t number = 0;
    int32_t len = 0;
    for (; len < text->len && text->ptr[len] >= '0' && text->ptr[len] <= '9' && number <= INT32_MAX; len++)
        number = 10 * number + (text->ptr[len] - '0');
    if (len == 0 || number > INT32_MAX)
        return false;

    *text = (struct str){text->ptr + len, text->len - len};
    *out = (int32_t)number;
    return true;
}

static bool take_sign(struct str *text, char sign) {
    if (text->len <= 0 || text->ptr[0] != sign)
        return false;

    *text = (struct str){text->ptr + 1, text->len - 1};
    return true;
}

/* ids has room for all numbers of the text, and out->choices for all its partitions. */
static bool parse(struct str text, int32_t *ids, struct assignment *out) {
    if (!take_number(&text, &out->epoch) || out->epoch > ASSIGNMENT_EPOCH_MAX)
        return false;

    for (struct int32s *choice = out->choices; take_sign(&text, ';'); choice++) {
        *choice = (struct int32s){ids, 0};
        for (; (choice->count == 0 || take_sign(&text, ',')) && take_number(&text, ids); ids++)
            choice->count++;
    }
    return text.len == 0;
}

enum status assignment_read(struct str text, int32_t count_min, struct arena *a, struct assignment *out) {
    assert(count_min >= 0);
    int32_t count = 0;
    for (int32_t i = 0; i < text.len; i++)
        count += text.ptr[i] == ';';

    struct assignment found = {.count = count > count_min ? count : count_min};
    if (found.count == 0) {
        *out = found;
        return ST_OK;
    }

    found.choices = arena_take_array(a, struct int32s, found.count);
    int32_t *ids = arena_take_array(a, int32_t, 1 + (text.len > 0 ? text.len / 2 : 0));
    if (!found.choices || !ids)
        return ST_NO_MEMORY;

    if (!parse(text, ids, &found)) {
        found.epoch = 0;
        memset(found.choices, 0, (size_t)found.count * sizeof *found.choices);
    }
    *out = found;
    return ST_OK;
}

/* Returns the length of the text. to: NULL, or room for all of it. */
static size_t print(const struct assignment *from, char *to, size_t room) {
    size_t len = (size_t)snprintf(to, room, "%d", from->epoch);
    for (const struct int32s *choice = from->choices; choice < from->choices + from->count; choice++) {
        len += (size_t)snprintf(to ? to + len : NULL, to ? room - len : 0, ";");
        for (int32_t i = 0; i < choice->count; i++)
            len += (size_t)snprintf(to ? to + len : NULL, to ? room - len : 0, "%s%d", i > 0 ? "," : "",
                                    choice->items[i]);
    }
    return len;
}

enum status assignment_write(const struct assignment *from, struct arena *a, struct str *out) {
    assert(from->epoch >= 0 && from->epoch <= ASSIGNMENT_EPOCH_MAX);
    const size_t len = print(from, NULL, 0);
    if (len > ASSIGNMENT_BYTES_MAX)
        return ST_TOO_BIG;

    char *text = arena_take(a, len + 1);
    if (!text)
        return ST_NO_MEMORY;

    *out = (struct str){text, (int32_t)print(from, text, len + 1)};
    return ST_OK;
}
