/*
 * Text as editors save it becomes UTF-8 with LF. A byte order mark names the encoding, and stays in the text.
 * Any thread.
 */
#ifndef BASE_TEXT_FILE_H
#define BASE_TEXT_FILE_H

#include <iconv.h>

#include "base/base.h"

#define TEXT_FILE_BYTES_MAX (64 << 20)
#define TEXT_GROWTH_MAX     2 /* bytes of UTF-8 for each byte of the input */
#define TEXT_MARK           "\xef\xbb\xbf"

/* For a text that arrives in parts. Begin with zeros. */
struct text_decoder {
    const char *unmarked; /* iconv's name for the encoding of a text without a mark; NULL: UTF-8 */
    iconv_t converter;    /* NULL until the first bytes have arrived */
    bool follows_cr;
    int64_t lines_count; /* the line ends so far; after a failure, those before its place */
};

/*
 * Decodes the whole characters of *in, and leaves the rest there, at most 3 bytes, for the next call.
 * out  has room for TEXT_GROWTH_MAX * in->len bytes, and is not terminated
 * Returns NULL, or a constant sentence with the cause and the remedy. Then only the release may follow.
 */
MUST_USE const char *text_decoder_take(struct text_decoder *d, struct bytes *in, bool is_last, char *out,
                                       int32_t *len_out);

void text_decoder_release(struct text_decoder *d);

enum text_kind {
    TEXT_PLAIN,      /* without a mark, UTF-8 */
    TEXT_PROPERTIES, /* without a mark, UTF-8 or the Latin-1 that Java writes */
};

/*
 * The content of a file as a terminated text.
 * out      owned by the caller (text_free)
 * why_out  on failure: the cause, a constant
 * ST_INVALID: the content is not text; ST_NO_MEMORY
 */
MUST_USE enum status text_decode(struct bytes content, enum text_kind kind, char **out, const char **why_out);

/* As text_decode, for a file or a pipe. ST_INVALID also: it is not readable, or too large. Blocks. */
MUST_USE enum status text_file_read_as(const char *path, enum text_kind kind, char **out,
                                       const char **why_out);

MUST_USE static inline enum status text_file_read(const char *path, char **out, const char **why_out) {
    return text_file_read_as(path, TEXT_PLAIN, out, why_out);
}

/* Erases the text first, because it can hold a password. Takes NULL. */
void text_free(char *text);
#endif
