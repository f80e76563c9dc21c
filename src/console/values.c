#include "console/values.h"

#include <inttypes.h>
#include <openssl/evp.h>

#include "base/mem.h"
#include "base/utf8.h"

#define LIST_BYTES_MAX 400000
#define REPLACEMENT    STR("\xef\xbf\xbd")

/* The length of the character at text.ptr[at]; 0: it is not UTF-8. */
static int32_t character_bytes(struct str text, int32_t at) {
    uint8_t least, most;
    const int32_t len = 1 + utf8_follow((uint8_t)text.ptr[at], &least, &most);
    return len <= text.len - at && utf8_is_valid(text.ptr + at, (size_t)len) ? len : 0;
}

json_t *shown_text(struct str text, int32_t bytes_max) {
    if (text.len < 0)
        return json_null();
    char *clean = mem_take((size_t)bytes_max * (size_t)REPLACEMENT.len);
    if (!clean)
        return NULL;

    size_t used = 0;
    for (int32_t at = 0; at < text.len;) {
        const int32_t len = character_bytes(text, at);
        const struct str character = len > 0 ? (struct str){text.ptr + at, len} : REPLACEMENT;
        at += len > 0 ? len : 1;
        if (at > bytes_max)
            break;
        memcpy(clean + used, character.ptr, (size_t)character.len);
        used += (size_t)character.len;
    }

    json_t *shown = json_stringn(clean, used);
    mem_free(clean);
    return shown;
}

json_t *shown_name(struct str name) {
    return shown_text(name, SHOWN_NAME_BYTES);
}

json_t *shown_exact(int64_t number) {
    return number < 0 ? json_null() : json_sprintf("%" PRId64, number);
}

json_t *shown_count(int64_t number) {
    return number < 0 ? json_null() : json_integer(number);
}

/* How many bytes can be shown as text; -1: they are binary. */
static int32_t text_bytes(struct str text, int32_t bytes_max) {
    int32_t at = 0, escapes = 0;
    while (at < text.len && at < bytes_max && at + escapes < SHOWN_ENCODED_BYTES) {
        const uint8_t first = (uint8_t)text.ptr[at];
        const int32_t len = character_bytes(text, at);
        if (len == 0 || first == 0x7f || (first < ' ' && first != '\t' && first != '\n' && first != '\r'))
            return -1;
        if (at + len > bytes_max)
            break;

        escapes += first < ' ' || first == '"' || first == '\\';
        at += len;
    }
    return at;
}

static json_t *base64_of(const uint8_t *bytes, int32_t len) {
    unsigned char *text = mem_take((size_t)len / 3 * 4 + 5);
    json_t *shown = text ? json_stringn((char *)text, (size_t)EVP_EncodeBlock(text, bytes, len)) : NULL;
    mem_free(text);
    return shown;
}

json_t *shown_bytes(struct bytes bytes, int32_t bytes_max) {
    assert(bytes_max <= SHOWN_BYTES_MAX);
    if (bytes.len < 0)
        return json_null();

    const struct str text = {bytes.len > 0 ? (const char *)bytes.ptr : "", bytes.len};
    int32_t len = text_bytes(text, bytes_max);
    if (len >= 0)
        return json_pack("{si ss# sb}", "size", bytes.len, "text", text.ptr, len, "is_cut", len < bytes.len);

    len = bytes.len < bytes_max ? bytes.len : bytes_max;
    return json_pack("{si so sb}", "size", bytes.len, "base64", base64_of(bytes.ptr, len), "is_cut",
                     len < bytes.len);
}

size_t shown_size(const json_t *object) {
    return json_dumpb(object, NULL, 0, SHOWN_FORMAT) + 1;
}

json_t *shown_list(shown_row_fn *row, const void *rows, int64_t total, int64_t skip, int64_t limit) {
    json_t *items = json_array();
    int64_t at = skip;

    for (size_t bytes = 0; at < total && at - skip < limit && bytes < LIST_BYTES_MAX; at++) {
        json_t *item = row(rows, at);
        bytes += shown_size(item);
        shown_append(&items, item);
    }
    return SHOWN_OBJECT({"total", shown_count(total)}, {"skip", shown_count(skip)},
                        {"next", shown_count(at < total ? at : -1)}, {"items", items});
}

json_t *shown_object(const struct shown_field *fields) {
    json_t *object = json_object();
    bool has_failed = false;
    for (; fields->name; fields++)
        has_failed |= json_object_set_new_nocheck(object, fields->name, fields->value) != 0;

    if (has_failed)
        json_decref(object);
    return has_failed ? NULL : object;
}

void shown_append(json_t **array, json_t *item) {
    if (json_array_append_new(*array, item) == 0)
        return;
    json_decref(*array);
    *array = NULL;
}
