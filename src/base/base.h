/* Included by every file: integers, assertions, status codes, borrowed texts and bytes. */
#ifndef BASE_BASE_H
#define BASE_BASE_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

#define MUST_USE                        [[nodiscard]]
#define container_of(ptr, type, member) ((type *)(void *)((char *)(ptr)-offsetof(type, member)))
#define COUNT_OF(array)                 (sizeof(array) / sizeof((array)[0]))

/*
 * As assert, but also in a release. It is for invariants that protect stored data: ending the process is
 * better than writing wrong bytes. The condition is evaluated once. Any thread.
 */
#define ASSERT_ALWAYS(condition) ((condition) ? (void)0 : assertion_failed(__FILE__, __LINE__, #condition))
[[noreturn, gnu::cold]] void assertion_failed(const char *file, int line, const char *condition);

/* The result of a call inside this program. Kafka's error codes are in wire/kerr.def. */
enum status {
#define STATUS(name, text) ST_##name,
#include "base/status.def"
#undef STATUS
};

/* English text of a status, for logs; never NULL. Any thread. */
const char *status_text(enum status st);

/* Borrowed text, perhaps not terminated; valid as long as the memory that it points into. len -1: null in the protocol. */
struct str {
    const char *ptr;
    int32_t len;
};

/* Borrowed bytes; as struct str. */
struct bytes {
    const uint8_t *ptr;
    int32_t len;
};

/* In network order, as in Kafka's protocol. All zero: none. */
struct uuid {
    uint8_t b[16];
};

#define STR(literal) ((struct str){(literal), (int32_t)sizeof(literal) - 1})
#define STR_NULL     ((struct str){NULL, -1})
#define BYTES_NULL   ((struct bytes){NULL, -1})

static inline struct str str_of(const char *text) {
    return (struct str){text, (int32_t)strlen(text)};
}
static inline bool str_equal(struct str a, struct str b) {
    return a.len == b.len && (a.len <= 0 || memcmp(a.ptr, b.ptr, (size_t)a.len) == 0);
}
static inline bool str_equal_ignoring_case(struct str a, struct str b) {
    return a.len == b.len && (a.len <= 0 || strncasecmp(a.ptr, b.ptr, (size_t)a.len) == 0);
}
static inline bool str_begins_with(struct str text, struct str prefix) {
    return text.len >= prefix.len && str_equal((struct str){text.ptr, prefix.len}, prefix);
}
/* Compares bytes, as strcmp: the result is below, at or above 0. */
static inline int str_compare(struct str a, struct str b) {
    int32_t common = a.len < b.len ? a.len : b.len;
    int order = common > 0 ? memcmp(a.ptr, b.ptr, (size_t)common) : 0;
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}
/* Without white space (isspace in the C locale) at both ends. */
struct str str_trimmed(struct str s);
/* Takes the part before the next separator out of s. False: the last part was taken already. */
bool str_next_part(struct str *s, char separator, struct str *part);
/* Whether a comma-separated list has this word. White space around words is ignored. */
bool str_list_has(struct str list, struct str word);
static inline bool uuid_equal(const struct uuid *a, const struct uuid *b) {
    return memcmp(a->b, b->b, sizeof a->b) == 0;
}
static inline bool uuid_is_zero(const struct uuid *u) {
    static const struct uuid zero = {{0}};
    return uuid_equal(u, &zero);
}

/* URL-safe base64, as Kafka prints ids; terminated. */
#define UUID_TEXT_BYTES 23
void uuid_text(const struct uuid *u, char out[UUID_TEXT_BYTES]);
#endif
