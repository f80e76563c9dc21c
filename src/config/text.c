#include "config/text.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/mem.h"

#define READ_BYTES 16384

/* ---- values ---- */

static const struct {
    const char *text, *name;
} paddings[] = {
    {"\r", "a line end (CR or LF)"},
    {"\n", "a line end (CR or LF)"},
    {"\xef\xbb\xbf", "a byte order mark"},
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

/* ---- files ---- */

static char *utf8_put(char *to, uint32_t point) {
    static const uint8_t leads[] = {0, 0xc0, 0xe0, 0xf0};
    int follow = (point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
    assert(point <= 0x10ffff);

    *to++ = (char)(leads[follow] | point >> (6 * follow));
    while (follow-- > 0)
        *to++ = (char)(0x80 | (point >> (6 * follow) & 0x3f));
    return to;
}

/* in begins with a byte order mark. to: 3 bytes for each 2 of in. False: in is not valid, or has a zero. */
static bool utf16_decode(struct bytes in, char *to) {
    const int high = in.ptr[0] == 0xff;
    uint32_t lead = 0; /* the first half of a surrogate pair */

    for (int32_t i = 0; i + 1 < in.len; i += 2) {
        const uint32_t unit = (uint32_t)in.ptr[i + high] << 8 | in.ptr[i + 1 - high];
        const bool is_lead = (unit & 0xfc00) == 0xd800, is_trail = (unit & 0xfc00) == 0xdc00;
        if (unit == 0 || is_trail != (lead != 0))
            return false;

        if (!is_lead)
            to = utf8_put(to, is_trail ? 0x10000 + ((lead & 0x3ff) << 10) + (unit & 0x3ff) : unit);
        lead = is_lead ? unit : 0;
    }
    return lead == 0 && in.len % 2 == 0;
}

enum status text_decode(struct bytes content, char **out, const char **why_out) {
    assert(content.ptr && content.len >= 0);
    const size_t len = (size_t)content.len;
    const bool is_utf16 =
        len >= 2 && (memcmp(content.ptr, "\xff\xfe", 2) == 0 || memcmp(content.ptr, "\xfe\xff", 2) == 0);

    char *text = mem_take_zeroed((is_utf16 ? len / 2 * 3 : len) + 1, 1);
    if (!text) {
        *why_out = status_text(ST_NO_MEMORY);
        return ST_NO_MEMORY;
    }

    if (is_utf16 ? !utf16_decode(content, text) : memccpy(text, content.ptr, '\0', len) != NULL) {
        text_free(text);
        *why_out = "the file is not text; save it as UTF-8";
        return ST_INVALID;
    }

    *out = text;
    return ST_OK;
}

/* The caller frees *content, also after a failure. A pipe has no size, so the buffer grows. */
static enum status read_whole(int fd, uint8_t **content, int32_t *len, const char **why_out) {
    for (int32_t room = 0; *len <= TEXT_FILE_BYTES_MAX;) {
        if (*len == room && !MEM_RESERVE(*content, room, *len + READ_BYTES)) {
            *why_out = status_text(ST_NO_MEMORY);
            return ST_NO_MEMORY;
        }

        ssize_t count = read(fd, *content + *len, (size_t)(room - *len));
        if (count == 0)
            return ST_OK;
        if (count < 0) {
            *why_out = strerror(errno);
            return ST_INVALID;
        }
        *len += (int32_t)count;
    }

    *why_out = "the file is larger than 64 MiB";
    return ST_INVALID;
}

enum status text_file_read(const char *path, char **out, const char **why_out) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        *why_out = strerror(errno);
        return ST_INVALID;
    }

    uint8_t *content = NULL;
    int32_t len = 0;
    enum status st = read_whole(fd, &content, &len, why_out);
    close(fd);
    if (!st)
        st = text_decode((struct bytes){content, len}, out, why_out);

    if (content)
        explicit_bzero(content, (size_t)len);
    mem_free(content);
    return st;
}

void text_free(char *text) {
    if (text)
        explicit_bzero(text, strlen(text));
    mem_free(text);
}
