/*
 * The input of the command produce. The first three bytes choose the form, the size of each read, and the limit
 * of a line. However the input is cut, the lines must be those of a plain search in the whole input.
 */
#include "base/text_file.h"
#include "cli/records/lines.h"

#define CHOICES_BYTES   3
#define INPUT_BYTES_MAX 4096

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool is_inside(struct str part, struct str line) {
    return part.len < 0 || (part.ptr >= line.ptr && part.ptr + part.len <= line.ptr + line.len);
}

static void parse(const struct line_form *form, struct str line) {
    struct line_record r;
    if (line_parse(form, line, &r)) {
        ASSERT_ALWAYS(form->has_key || form->has_headers);
        return;
    }

    ASSERT_ALWAYS(is_inside(r.headers, line) && is_inside(r.key, line) && is_inside(r.value, line));
    ASSERT_ALWAYS(r.value.len < 0 ? form->null_marker.len >= 0
                                  : r.value.ptr + r.value.len == line.ptr + line.len);
    ASSERT_ALWAYS(form->has_key || form->has_headers || r.value.len < 0 || r.value.len == line.len);

    for (struct str name, value; line_next_header(form, &r.headers, &name, &value);) {
        ASSERT_ALWAYS(name.len >= 0 && is_inside(name, line) && is_inside(value, line));
        ASSERT_ALWAYS(value.len >= 0 || form->ignores_errors || form->null_marker.len >= 0);
    }
}

/* Takes the next line from *rest, which becomes null after the last one. */
static struct str expected_line(struct str *rest, struct str given) {
    const struct str separator = given.len < 0 ? STR("\n") : given;
    struct str line = {rest->ptr, 0};
    while (line.len < rest->len &&
           !(separator.len > 0 &&
             str_begins_with((struct str){line.ptr + line.len, rest->len - line.len}, separator)))
        line.len++;

    const int32_t left = rest->len - line.len - separator.len;
    *rest = left > 0 ? (struct str){line.ptr + line.len + separator.len, left} : STR_NULL;
    if (given.len < 0 && str_begins_with(line, STR(TEXT_MARK)))
        line = (struct str){line.ptr + 3, line.len - 3};
    return line;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size <= CHOICES_BYTES || size > INPUT_BYTES_MAX)
        return 0;

    const struct str separators[] = {STR_NULL, STR(""), STR("\n"), STR("--=")};
    const struct line_form form = {.has_key = data[0] & 1,
                                   .has_headers = data[0] & 2,
                                   .ignores_errors = data[0] & 4,
                                   .key_separator = data[0] & 8 ? STR("::") : STR("\t"),
                                   .headers_delimiter = STR("\t"),
                                   .headers_key_separator = STR(":"),
                                   .headers_separator = data[0] & 16 ? STR(",,") : STR(","),
                                   .null_marker = data[0] & 32 ? STR("N") : STR_NULL};
    struct line_input in = {.separator = separators[data[0] >> 6], .line_bytes_max = data[2]};
    struct str unread = {(const char *)data + CHOICES_BYTES, (int32_t)size - CHOICES_BYTES}, rest = unread;

    for (int32_t len = 1; len > 0;) {
        char *room = line_input_room(&in);
        ASSERT_ALWAYS(room && in.end <= in.line_bytes_max + 5);
        len = unread.len <= data[1] ? unread.len : data[1] + 1;
        memcpy(room, unread.ptr, (size_t)len);
        in.end += len;
        unread = (struct str){unread.ptr + len, unread.len - len};

        struct str line;
        for (enum line_outcome outcome; (outcome = line_input_next(&in, len == 0, &line)) != LINE_NONE;) {
            ASSERT_ALWAYS(rest.len >= 0);
            const struct str expected = expected_line(&rest, in.separator);
            ASSERT_ALWAYS((outcome == LINE_TOO_LONG) == (expected.len > in.line_bytes_max));
            ASSERT_ALWAYS(outcome == LINE_TOO_LONG || str_equal(line, expected));
            if (outcome == LINE_FOUND)
                parse(&form, line);
        }
    }

    ASSERT_ALWAYS(rest.len < 0 || (in.separator.len < 0 && str_equal(rest, STR(TEXT_MARK))));
    line_input_release(&in);
    return 0;
}
