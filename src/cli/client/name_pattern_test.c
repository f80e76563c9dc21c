#include "cli/client/name_pattern.h"

#include "testing/test.h"

enum pattern_outcome { REFUSED, MISSES, MATCHES };

static enum pattern_outcome outcome(enum pattern_syntax syntax, const char *text, const char *name) {
    struct arena a;
    arena_init(&a, NULL, 0, SIZE_MAX);

    struct name_pattern pattern;
    enum pattern_outcome result = REFUSED;
    if (!name_pattern_compile(&a, text, syntax, &pattern)) {
        result = name_pattern_matches(&pattern, name) ? MATCHES : MISSES;
        regfree(&pattern.compiled);
    }

    arena_release(&a);
    return result;
}

/* Kafka's column has the result of TopicFilter in Kafka 4.4, unless it is REFUSED or a name has a dot. */
TEST(each_syntax_gives_a_pattern_its_own_meaning) {
    static const struct {
        const char *text, *name;
        enum pattern_outcome posix, list, kafka;
    } cases[] = {
        {"a|b", "ab", MISSES, MISSES, MISSES},
        {"^(a|b)+$", "ab", MATCHES, MATCHES, MATCHES},
        {"(^a|^b)(c)+", "bcc", MATCHES, MATCHES, MATCHES},
        {"a.*?", "abc", MATCHES, MATCHES, MATCHES},
        {"a\\.\\w\\-\\d{2}", "a.b-12", MATCHES, MATCHES, MATCHES},
        {"\\d", "d", MISSES, MISSES, MISSES},

        {"a.b", "a.b", MATCHES, MATCHES, MATCHES},
        {"a.b", "a-b", MISSES, MISSES, MISSES},
        {"a.b|c.*|d.e", "a-b", MISSES, MISSES, MISSES},
        {"a.b|(c|x)+|d.e", "d-e", MISSES, MISSES, MISSES},
        {"a.b|c.*|d.e", "d.e", MATCHES, MATCHES, MATCHES},
        {"c.*, a.b", "a-b", MISSES, MISSES, MISSES},
        {"c.*, a.b", "a.b", MISSES, MATCHES, MATCHES},
        {"(a.b)", "a-b", MATCHES, MATCHES, MATCHES},
        {"x(c|a.b|d)", "xa-b", MATCHES, MATCHES, MATCHES},
        {"[|]?a.b", "a-b", MATCHES, MATCHES, MATCHES},
        {"a.b+", "a-b", MATCHES, MATCHES, MATCHES},

        {"a,b", "a,b", MATCHES, MISSES, MISSES},
        {"'a, b.*'", "bc", MISSES, MATCHES, MATCHES},
        {"a b", "a b", MATCHES, MATCHES, MISSES},
        {"\"a\"", "a", MISSES, MISSES, MATCHES},
        {"a|b,c", "c", MISSES, MISSES, MATCHES},
        {"a[0-9],b", "b", MISSES, MISSES, MATCHES},
        {"a,?b", "ab", MATCHES, MATCHES, REFUSED},
        {"a\\,b", "a,b", MATCHES, MATCHES, REFUSED},
        {"a{1,2}", "aa", MATCHES, MATCHES, REFUSED},
        {"a.**", "a", MATCHES, MATCHES, REFUSED},

        {"[[:alpha:]]\\d", "a1", MATCHES, MATCHES, REFUSED},
        {"corp\\\\dev", "corp\\dev", MATCHES, MATCHES, REFUSED},
        {"[\\w]", "a", MISSES, MISSES, MATCHES},
        {"[]\\d]", "1", REFUSED, REFUSED, MATCHES},
        {"[^\\w-z]", "-", MATCHES, MATCHES, MISSES},
        {"[\\w-.]+", "a-b.c", REFUSED, REFUSED, MATCHES},
        {"\\D", "D", REFUSED, REFUSED, REFUSED},
        {"a\\", "a", REFUSED, REFUSED, REFUSED},
        {"[^", "a", REFUSED, REFUSED, REFUSED},
        {"a{", "a", REFUSED, REFUSED, REFUSED},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *text = cases[i].text, *name = cases[i].name;
        if (outcome(PATTERN_POSIX, text, name) != cases[i].posix ||
            outcome(PATTERN_POSIX_OR_LIST, text, name) != cases[i].list ||
            outcome(PATTERN_KAFKA, text, name) != cases[i].kafka)
            fail_msg("%s with %s", text, name);
    }
}

TEST(a_pattern_that_could_match_more_than_in_java_is_refused) {
    static const char *const texts[] = {
        "a**",   "a+*",        "a?*",    "a{2}*",  "a*?*",    "a*??", "a?{2}",  "a{2}{2}",
        "a+?",   "a{2}?",      "a*+",    "a?+",    "a+ ?",    "a* *", "a|b)",   "a)(b",
        "(^a)+", "((^a)b){2}", "(?!a)b", "[a&&b]", "[^a[b]]", "[][]", "[aü-é]", "*a",
    };

    for (size_t i = 0; i < COUNT_OF(texts); i++)
        if (outcome(PATTERN_KAFKA, texts[i], "a") != REFUSED)
            fail_msg("%s", texts[i]);
}
