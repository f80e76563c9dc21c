#include "cli/records/lines.h"

#include "base/mem.h"
#include "base/text_file.h"

#define MARK_BYTES ((int32_t)sizeof TEXT_MARK - 1)

/* ---- lines ---- */

char *line_input_room(struct line_input *in) {
    assert(in->begin <= in->searched && in->searched <= in->end);

    /* A byte order mark does not count. */
    if (in->searched - in->begin > in->line_bytes_max + MARK_BYTES) {
        in->is_too_long = true;
        in->begin = in->searched;
    }

    if (in->begin > 0) {
        memmove(in->buffer, in->buffer + in->begin, (size_t)(in->end - in->begin));
        in->end -= in->begin;
        in->searched -= in->begin;
        in->begin = 0;
    }
    return MEM_RESERVE(in->buffer, in->room, in->end + LINE_ROOM_BYTES) ? in->buffer + in->end : NULL;
}

enum line_outcome line_input_next(struct line_input *in, bool is_at_end, struct str *out) {
    assert(in->buffer && in->end <= in->room);
    const struct str separator = in->separator.len < 0 ? STR("\n") : in->separator;
    const char *found = separator.len == 0
                            ? NULL
                            : memmem(in->buffer + in->searched, (size_t)(in->end - in->searched),
                                     separator.ptr, (size_t)separator.len);

    if (!found && !is_at_end) {
        /* The last bytes can be the start of a separator. */
        const int32_t searched = separator.len > 0 ? in->end - separator.len + 1 : in->end;
        in->searched = searched > in->begin ? searched : in->begin;
        return LINE_NONE;
    }

    const int32_t line_end = found ? (int32_t)(found - in->buffer) : in->end;
    struct str line = {in->buffer + in->begin, line_end - in->begin};
    if (in->separator.len < 0 && str_begins_with(line, STR(TEXT_MARK)))
        line = (struct str){line.ptr + MARK_BYTES, line.len - MARK_BYTES};
    if (in->has_ended || (!found && line.len == 0 && !in->is_too_long && separator.len > 0))
        return LINE_NONE;

    const bool is_too_long = in->is_too_long || line.len > in->line_bytes_max;
    in->begin = in->searched = found ? line_end + separator.len : line_end;
    in->has_ended = !found;
    in->is_too_long = false;
    if (is_too_long)
        return LINE_TOO_LONG;

    *out = line;
    return LINE_FOUND;
}

void line_input_release(struct line_input *in) {
    mem_free(in->buffer);
    in->buffer = NULL;
}

/* ---- records ---- */

/* Removes the text up to the first separator from *rest, and returns it. Null: *rest has no separator. */
static struct str take_until(struct str *rest, struct str separator) {
    const char *found = memmem(rest->ptr, (size_t)rest->len, separator.ptr, (size_t)separator.len);
    if (!found)
        return STR_NULL;

    const struct str part = {rest->ptr, (int32_t)(found - rest->ptr)};
    *rest = (struct str){found + separator.len, rest->len - part.len - separator.len};
    return part;
}

static struct str unless_marker(const struct line_form *form, struct str part) {
    return form->null_marker.len >= 0 && str_equal(part, form->null_marker) ? STR_NULL : part;
}

/* Java's split drops the empty parts at the end. */
static struct str without_last_separators(struct str headers, struct str separator) {
    assert(separator.len > 0);
    if (headers.len <= 0)
        return headers;

    int32_t kept = -1;
    struct str rest = headers;
    for (struct str part; (part = take_until(&rest, separator)).len >= 0;)
        if (part.len > 0)
            kept = (int32_t)(part.ptr - headers.ptr) + part.len;
    return rest.len > 0 ? headers : kept < 0 ? STR_NULL : (struct str){headers.ptr, kept};
}

/* The name is null if the header has no separator. *value_out then has the whole header. */
static struct str take_header(const struct line_form *form, struct str *headers, struct str *value_out) {
    *value_out = take_until(headers, form->headers_separator);
    if (value_out->len < 0) {
        *value_out = *headers;
        *headers = STR_NULL;
    }
    return take_until(value_out, form->headers_key_separator);
}

bool line_next_header(const struct line_form *form, struct str *headers, struct str *name_out,
                      struct str *value_out) {
    if (headers->len < 0)
        return false;

    struct str value;
    const struct str name = take_header(form, headers, &value);
    *name_out = name.len < 0 ? value : name;
    *value_out = name.len < 0 ? STR_NULL : unless_marker(form, value);
    return true;
}

const char *line_parse(const struct line_form *form, struct str line, struct line_record *out) {
    assert(line.len >= 0);
    struct str headers = form->has_headers ? take_until(&line, form->headers_delimiter) : STR_NULL;
    if (form->has_headers && headers.len < 0 && !form->ignores_errors)
        return "No headers delimiter found";

    const struct str key = form->has_key ? take_until(&line, form->key_separator) : STR_NULL;
    if (form->has_key && key.len < 0 && !form->ignores_errors)
        return "No key separator found";

    headers = without_last_separators(unless_marker(form, headers), form->headers_separator);
    for (struct str rest = headers, value; rest.len >= 0;) {
        const struct str name = take_header(form, &rest, &value);
        if (name.len < 0 && !form->ignores_errors)
            return "No header key separator found";
        if (name.len >= 0 && unless_marker(form, name).len < 0)
            return "The null marker is the key of a header";
    }

    *out = (struct line_record){headers, unless_marker(form, key), unless_marker(form, line)};
    return NULL;
}
