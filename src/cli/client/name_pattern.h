/*
 * The regular expressions that select topics and groups. They match whole names. In every syntax, an
 * alternative outside parentheses whose only special characters are dots is a name: a.b does not match a-b.
 * No I/O; any thread.
 */
#ifndef CLI_CLIENT_NAME_PATTERN_H
#define CLI_CLIENT_NAME_PATTERN_H

#include <regex.h>

#include "base/arena.h"

/* For a text that selects nothing, but would as a regular expression. */
#define PATTERN_DOT_NOTE \
    "a dot in a name matches only a dot. For a regular expression, put the name in parentheses"

/* One syntax cannot serve all commands: a{1,2}, [[:digit:]] and [\w] mean other things in Kafka's tool. */
enum pattern_syntax {
    PATTERN_POSIX,         /* an extended regular expression, with \d outside brackets */
    PATTERN_POSIX_OR_LIST, /* also "a, b.*"; for topics, whose names have no comma, blank or quote */
    PATTERN_KAFKA,         /* that of kafka-topics.sh, as far as regexec gives the same result as Java */
};

struct name_pattern {
    const char *text;       /* translated to an extended regular expression; in the arena */
    bool has_literal_comma; /* outside brackets and braces */
    regex_t compiled;
};

/* Sets all of *out but `compiled`. Returns NULL, or the reason for a refusal, which lasts as long as the arena. */
const char *name_pattern_translate(struct arena *a, const char *text, enum pattern_syntax syntax,
                                   struct name_pattern *out);

/* The same, and compiles the pattern. After a success the caller owns out->compiled, which regfree frees. */
const char *name_pattern_compile(struct arena *a, const char *text, enum pattern_syntax syntax,
                                 struct name_pattern *out);

/* NULL matches no name. */
bool name_pattern_matches(const struct name_pattern *pattern, const char *name);

/* The ']' that ends POSIX's bracket expression at `at`, or `end` without one. The text is terminated. */
const char *name_pattern_bracket_end(const char *at, const char *end);
#endif
