/* For the tests of scopes, probes and plans: ACLs and selections from short texts. */
#ifndef IMPORT_ACCESS_TEST_H
#define IMPORT_ACCESS_TEST_H

#include <regex.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/client/report.h"
#include "cli/import/access/acl_evidence.h"
#include "cli/import/access/name_scope.h"
#include "testing/test.h"

/* A name that ends with '*' is a prefix, except for "*" itself. */
#define RULE(permission_, operation_, principal_, resource_, name_)                                     \
    {                                                                                                   \
        ACL_##resource_, ACL_LITERAL, ACL_##operation_, ACL_##permission_, STR(name_), STR(principal_), \
            STR("*")                                                                                    \
    }
#define RULES(a, ...) \
    sorted_rules(a, (struct acl[]){__VA_ARGS__}, sizeof((struct acl[]){__VA_ARGS__}) / sizeof(struct acl))

static inline struct arena unlimited_arena(void) {
    struct arena a;
    arena_init(&a, NULL, 0, SIZE_MAX);
    return a;
}

static inline struct acl_set sorted_rules(struct arena *a, struct acl *rules, size_t count) {
    for (struct acl *acl = rules; acl < rules + count; acl++) {
        if (acl->name.len < 2 || acl->name.ptr[acl->name.len - 1] != '*')
            continue;
        acl->pattern = ACL_PREFIXED;
        acl->name = arena_text(a, (struct str){acl->name.ptr, acl->name.len - 1});
    }

    qsort(rules, count, sizeof *rules, acl_compare);
    return (struct acl_set){rules, (int32_t)count};
}

/* As the command compiles its options. */
static inline bool compile_whole(const char *pattern, regex_t *out) {
    char whole[200];
    snprintf(whole, sizeof whole, "^(%s)$", pattern);
    return regcomp(out, whole, REG_EXTENDED | REG_NOSUB) == 0;
}

static inline bool matches_whole(const char *pattern, const char *name) {
    regex_t compiled;
    CHECK(compile_whole(pattern, &compiled));

    const bool is_match = regexec(&compiled, name, 0, NULL, 0) == 0;
    regfree(&compiled);
    return is_match;
}

static inline bool patterns_select(const struct import_job *job, const char *name) {
    const char *const *patterns = (const void *)job;
    return matches_whole(patterns[0], name) && !(patterns[1] && matches_whole(patterns[1], name));
}

/* excluded may be NULL. */
static inline struct name_scope scope_of(struct arena *a, const char *included, const char *excluded) {
    const char **patterns = NEEDED_ARRAY(a, const char *, 2);
    patterns[0] = included;
    patterns[1] = excluded;
    return (struct name_scope){name_branches_of(a, included), name_branches_of(a, excluded), patterns_select,
                               (const void *)patterns};
}
#endif
