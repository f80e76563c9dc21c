#include "base/text_file.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/utf8.h"

#define READ_BYTES 16384

/* ---- parts of a text ---- */

static const char *encoding_of(struct bytes start, const char *unmarked) {
    static const char *const marks[][2] = {
        {TEXT_MARK, "UTF-8"}, {"\xff\xfe", "UTF-16LE"}, {"\xfe\xff", "UTF-16BE"}};

    for (size_t i = 0; i < COUNT_OF(marks); i++)
        if (str_begins_with((struct str){(const char *)start.ptr, start.len}, str_of(marks[i][0])))
            return marks[i][1];
    return unmarked ? unmarked : "UTF-8";
}

/* CR and CRLF become LF. A CR does not wait for the next byte, which may come much later. Returns the end. */
static char *unify_line_ends(struct text_decoder *d, char *text, const char *end) {
    char *to = text;
    for (const char *at = text; at < end;) {
        at += d->follows_cr && *at == '\n';
        const char *cr = memchr(at, '\r', (size_t)(end - at)), *stop = cr ? cr : end;
        memmove(to, at, (size_t)(stop - at));
        to += stop - at;

        d->follows_cr = cr != NULL;
        if (cr)
            *to++ = '\n';
        at = stop + d->follows_cr;
    }

    for (const char *at = text; (at = memchr(at, '\n', (size_t)(to - at))); at++)
        d->lines_count++;
    return to;
}

const char *text_decoder_take(struct text_decoder *d, struct bytes *in, bool is_last, char *out,
                              int32_t *len_out) {
    assert(in->ptr && in->len >= 0);
    *len_out = 0;

    /* One byte outside ASCII can be half of a mark. */
    if (in->len == 0 || (!d->converter && !is_last && in->len == 1 && in->ptr[0] >= 0x80))
        return NULL;
    if (!d->converter) {
        iconv_t opened = iconv_open("UTF-8", encoding_of(*in, d->unmarked));
        if ((intptr_t)opened == -1)
            return "this system cannot convert the text's encoding; save it as UTF-8";
        d->converter = opened;
    }

    char *from = (char *)in->ptr, *end = out;
    size_t left = (size_t)in->len, room = TEXT_GROWTH_MAX * left;
    const int error = iconv(d->converter, &from, &left, &end, &room) == (size_t)-1 ? errno : 0;
    assert(error != E2BIG);
    *in = (struct bytes){(const uint8_t *)from, (int32_t)left};

    const char *zero = memchr(out, '\0', (size_t)(end - out));
    *len_out = (int32_t)(unify_line_ends(d, out, zero ? zero : end) - out);
    if (zero)
        return "the text has a zero byte, as binary data, UTF-32 and UTF-16 without a byte order mark have; "
               "save it as UTF-8";
    if (error == EILSEQ || (error && is_last))
        return "the text is neither valid UTF-8 nor UTF-16 with a byte order mark; save it as UTF-8";
    return NULL;
}

void text_decoder_release(struct text_decoder *d) {
    if (d->converter)
        iconv_close(d->converter);
    d->converter = NULL;
}

/* ---- whole files ---- */

enum status text_decode(struct bytes content, enum text_kind kind, char **out, const char **why_out) {
    assert(content.ptr && content.len >= 0);
    const size_t room = TEXT_GROWTH_MAX * (size_t)content.len + 1;
    char *text = mem_take(room);
    if (!text) {
        *why_out = status_text(ST_NO_MEMORY);
        return ST_NO_MEMORY;
    }

    const bool is_latin1 = kind == TEXT_PROPERTIES && !utf8_is_valid(content.ptr, (size_t)content.len);
    struct text_decoder decoder = {.unmarked = is_latin1 ? "ISO-8859-1" : NULL};
    int32_t len = 0;
    const char *why = text_decoder_take(&decoder, &content, true, text, &len);
    text_decoder_release(&decoder);

    /* text_free erases only up to the terminator. */
    explicit_bzero(text + len, room - (size_t)len);
    if (why) {
        text_free(text);
        *why_out = why;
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

enum status text_file_read_as(const char *path, enum text_kind kind, char **out, const char **why_out) {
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
        st = text_decode((struct bytes){content, len}, kind, out, why_out);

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
