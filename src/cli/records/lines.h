/* The input of produce: bytes become lines, and a line becomes a record. No I/O; any thread. */
#ifndef CLI_RECORDS_LINES_H
#define CLI_RECORDS_LINES_H

#include "base/base.h"

#define LINE_ROOM_BYTES (128 << 10)

/* The caller sets the first two members, and zeroes the others. */
struct line_input {
    /*
     * Null: the input is decoded text, in which a byte order mark can begin any line, as after cat of several
     * files. Empty: the whole input is one line. Borrowed.
     */
    struct str separator;
    int32_t line_bytes_max; /* at most 10^9 */

    char *buffer;
    int32_t room, begin, end;
    int32_t searched; /* no separator starts between begin and this place */
    bool is_too_long; /* the start of the current line was discarded */
    bool has_ended;   /* the last line was returned */
};

enum line_outcome {
    LINE_NONE,     /* more input is needed, or the input has ended */
    LINE_FOUND,    /* *out is set, and valid until line_input_room */
    LINE_TOO_LONG, /* a line of more than line_bytes_max was skipped */
};

/* Room for LINE_ROOM_BYTES, after LINE_NONE. The caller adds what it has filled to `end`. NULL: no memory. */
char *line_input_room(struct line_input *in);

/* is_at_end: no more input follows, so the last line needs no separator. */
enum line_outcome line_input_next(struct line_input *in, bool is_at_end, struct str *out);

void line_input_release(struct line_input *in);

/* The properties of Kafka's LineMessageReader. The texts are borrowed. */
struct line_form {
    bool has_key, has_headers, ignores_errors;
    struct str key_separator, headers_delimiter, headers_key_separator;
    struct str headers_separator; /* not empty */
    struct str null_marker;       /* null: none */
};

/* Parts of a line; each can be null. */
struct line_record {
    struct str headers, key, value;
};

/* Checks the headers too. Returns NULL, or a constant text that says what the line lacks. */
MUST_USE const char *line_parse(const struct line_form *form, struct str line, struct line_record *out);

/* Takes the first header from line_record.headers. False: no more. *value_out can be null. */
bool line_next_header(const struct line_form *form, struct str *headers, struct str *name_out,
                      struct str *value_out);
#endif
