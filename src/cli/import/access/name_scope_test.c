#include "cli/import/access/name_scope.h"

#include "cli/import/access/access_test.h"

static void check_branches(const char *pattern, const char *expected) {
    static const char *const tails[] = {[TAIL_NONE] = "", [TAIL_ANY] = "<any>", [TAIL_OTHER] = "<some>"};
    struct arena a = unlimited_arena();
    const struct name_branches found = name_branches_of(&a, pattern);

    const char *text = "";
    for (int32_t i = 0; i < found.count; i++)
        text = arena_printf(&a, "%s%s%s ", text, found.items[i].head.ptr, tails[found.items[i].tail]).ptr;
    CHECK_TEXT(text, expected);
    arena_release(&a);
}

static bool reaches(const char *included, const char *excluded, const char *prefix) {
    struct arena a = unlimited_arena();
    const struct name_scope scope = scope_of(&a, included, excluded);
    const bool result = name_scope_reaches(&scope, str_of(prefix));
    arena_release(&a);
    return result;
}

TEST(a_list_of_names_is_recognised) {
    check_branches("orders|pay\\.eu", "orders pay.eu ");
    check_branches("^(a|b)$", "a b ");
    check_branches("^a$|b\\$", "a b$ ");
}

TEST(a_head_ends_before_the_first_character_that_can_vary) {
    check_branches("pay.eu|shop-.*|orders?", "pay<some> shop-<any> order<some> ");
    check_branches("a(b|c)|d[]|[:alpha:]|]|e\\w", "a<some> d<some> e<some> ");
    check_branches("(a)|(b)", "<some> <some> ");
}

TEST_COSTLY(the_branches_of_each_short_pattern_agree_with_regexec) {
    static const char alphabet[] = "ab.*?|()[]\\^$";
    static const char *const names[] = {"a", "b", "aa", "ab", "ba", "aab", "a.", "|", "$", "]"};
    const int base = sizeof alphabet - 1;

    for (int number = 1; number <= 2 * base * base * base * base; number++) {
        char pattern[8] = "";
        for (int rest = number, i = 0; rest > 0; rest = (rest - 1) / base)
            pattern[i++] = alphabet[(rest - 1) % base];
        regex_t compiled;
        if (!compile_whole(pattern, &compiled))
            continue;

        struct arena a = unlimited_arena();
        const struct name_branches found = name_branches_of(&a, pattern);
        for (size_t i = 0; i < COUNT_OF(names); i++) {
            bool may_match = false, must_match = false;
            for (const struct name_branch *b = found.items; b < found.items + found.count; b++) {
                const bool fits =
                    (b->tail == TAIL_NONE ? str_equal : str_begins_with)(str_of(names[i]), b->head);
                may_match |= fits;
                must_match |= fits && b->tail != TAIL_OTHER;
            }
            const bool agrees = regexec(&compiled, names[i], 0, NULL, 0) == 0 ? may_match : !must_match;
            CHECK_TEXT(agrees ? "" : pattern, "");
        }

        arena_release(&a);
        regfree(&compiled);
    }
}

TEST(a_prefix_is_out_of_reach_only_if_the_patterns_prove_it) {
    CHECK(reaches("shop-.*", NULL, "sh") && reaches("shop-.*", NULL, "shop-eu") &&
          reaches(".*-eu", NULL, "pay"));
    CHECK(!reaches("shop-.*", NULL, "pay") && !reaches("shop", NULL, "shop-") &&
          !reaches("shop", "s.op", "sh"));
    CHECK(!reaches(".*", "x|pay.*", "pay-") && reaches(".*", "pay-.*", "pay") &&
          reaches(".*", "pay[a-z]*", "pay"));
}

TEST(the_advised_pattern_is_escaped_for_regcomp_and_for_a_shell) {
    struct arena a = unlimited_arena();
    CHECK_TEXT(name_as_pattern(&a, STR("pay.eu"), true), "'pay\\.eu.*'");
    CHECK_TEXT(name_as_pattern(&a, STR("it's $x"), false), "'it'\\''s \\$x'");
    arena_release(&a);
}
