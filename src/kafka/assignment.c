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

enum status assignment_write(const struct assignment *from, struct arena *a, struct str *out) {
    assert(from->epoch >= 0 && from->epoch <= ASSIGNMENT_EPOCH_MAX);
    char text[ASSIGNMENT_BYTES_MAX + sizeof ",2147483647"];
    int32_t len = snprintf(text, sizeof text, "%d", from->epoch);

    for (int32_t p = 0; p < from->count && len <= ASSIGNMENT_BYTES_MAX; p++) {
        const struct int32s *choice = &from->choices[p];
        text[len++] = ';';
        for (int32_t i = 0; i < choice->count && len <= ASSIGNMENT_BYTES_MAX; i++)
            len +=
                snprintf(text + len, sizeof text - (size_t)len, "%s%d", i > 0 ? "," : "", choice->items[i]);
    }
    if (len > ASSIGNMENT_BYTES_MAX)
        return ST_TOO_BIG;

    *out = arena_text(a, (struct str){text, len});
    return out->len < 0 ? ST_NO_MEMORY : ST_OK;
}
