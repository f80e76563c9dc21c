#include "config/text.h"

static const struct {
    const char *text, *name;
} paddings[] = {
    {"\r", "a line end (CR or LF)"},
    {"\n", "a line end (CR or LF)"},
    {TEXT_MARK, "a byte order mark"},
    {" ", "a blank"},
    {"\t", "a blank"},
    {"\xc2\xa0", "a no-break space"},
    {"\xe2\x80\x8b", "a zero-width space"},
};

/* Word processors and web pages have the last two pairs. */
static const char *const quotes[][2] = {
    {"\"", "\""}, {"'", "'"}, {"\xe2\x80\x9c", "\xe2\x80\x9d"}, {"\xe2\x80\x98", "\xe2\x80\x99"}};

static bool cut_start(struct str *s, const char *text) {
    const struct str part = str_of(text);
    if (!str_begins_with(*s, part))
        return false;

    *s = (struct str){s->ptr + part.len, s->len - part.len};
    return true;
}

static bool cut_end(struct str *s, const char *text) {
    const struct str part = str_of(text);
    if (s->len < part.len || !str_equal((struct str){s->ptr + s->len - part.len, part.len}, part))
        return false;

    s->len -= part.len;
    return true;
}

/* Removes one padding, and returns its name. NULL: s has no padding. */
static const char *cut_padding(struct str *s) {
    for (size_t i = 0; i < COUNT_OF(paddings); i++)
        if (cut_start(s, paddings[i].text) || cut_end(s, paddings[i].text))
            return paddings[i].name;
    return NULL;
}

/* The outer quotes of "a","b" are not a pair. */
static bool cut_quotes(struct str *s) {
    for (size_t i = 0; i < COUNT_OF(quotes); i++) {
        struct str inner = *s;
        if (cut_start(&inner, quotes[i][0]) && cut_end(&inner, quotes[i][1]) &&
            !memmem(inner.ptr, (size_t)inner.len, quotes[i][1], strlen(quotes[i][1]))) {
            *s = inner;
            return true;
        }
    }
    return false;
}

struct str text_clean(struct str typed) {
    while (cut_padding(&typed))
        continue;

    cut_quotes(&typed);
    return typed;
}

const char *text_flaw(struct str typed) {
    return cut_quotes(&typed) ? "quotes" : cut_padding(&typed);
}
