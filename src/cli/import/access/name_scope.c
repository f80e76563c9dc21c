#include "cli/import/access/name_scope.h"

#include <assert.h>

#include "cli/client/name_pattern.h"
#include "cli/client/report.h"

#define SPECIAL     ".[]()*+?{}|^$\\"
#define REPETITIONS "*+?{"

/* The first `wanted` outside of brackets and parentheses, or end. */
static const char *find_outside(const char *at, const char *end, char wanted) {
    for (int depth = 0; at < end; at++) {
        if (*at == wanted && depth == 0)
            return at;

        if (*at == '\\')
            at++;
        else if (*at == '[')
            at = name_pattern_bracket_end(at, end);
        else
            depth += (*at == '(') - (*at == ')');
    }
    return end;
}

static const char *name_of(struct arena *a, const char *at, const char *end) {
    char *name = NEEDED_ARRAY(a, char, end - at + 1), *next = name;
    end -= at < end && end[-1] == '$';

    for (at += at < end && *at == '^'; at < end; at++) {
        const bool is_escaped = *at == '\\' && at + 1 < end && strchr(SPECIAL, at[1]);
        if (!is_escaped && *at != '.' && strchr(SPECIAL, *at))
            return NULL;

        at += is_escaped;
        *next++ = *at;
    }
    return name;
}

static struct name_branch branch_of(struct arena *a, const char *at, const char *end) {
    const char *name = name_of(a, at, end);
    char *head = NEEDED_ARRAY(a, char, end - at + 1);
    int32_t len = 0;

    for (at += at < end && *at == '^'; at < end;) {
        const bool is_escaped = *at == '\\' && at + 1 < end && strchr(SPECIAL, at[1]);
        const char *next = at + 1 + is_escaped;
        if ((!is_escaped && strchr(SPECIAL, *at)) || (next < end && strchr(REPETITIONS, *next)))
            break;

        head[len++] = next[-1];
        at = next;
    }

    const struct str rest = {at, (int32_t)(end - at) - (at < end && end[-1] == '$')};
    const enum branch_tail tail = rest.len == 0                ? TAIL_NONE
                                  : str_equal(rest, STR(".*")) ? TAIL_ANY
                                                               : TAIL_OTHER;
    return (struct name_branch){{head, len}, tail, name};
}

struct name_branches name_branches_of(struct arena *a, const char *pattern) {
    if (!pattern)
        return (struct name_branches){0};

    const char *at = pattern, *end = pattern + strlen(pattern);
    struct name_branch *items = NEEDED_ARRAY(a, struct name_branch, end - at + 1);
    int32_t count = 0;

    /* A stray ')' closes the parenthesis that the command puts around the pattern, which removes an anchor. */
    if (find_outside(at, end, ')') < end) {
        items[0] = (struct name_branch){STR(""), TAIL_OTHER, NULL};
        return (struct name_branches){items, 1};
    }

    const char *open = at + (*at == '^');
    const char *close = *open == '(' ? find_outside(open + 1, end, ')') : end;
    if (strcmp(close, ")") == 0 || strcmp(close, ")$") == 0) {
        at = open + 1;
        end = close;
    }

    for (const char *bar = NULL; bar != end; at = bar + 1) {
        bar = find_outside(at, end, '|');
        items[count++] = branch_of(a, at, bar);
    }
    assert(count > 0);
    return (struct name_branches){items, count};
}

static bool excludes_all(const struct name_scope *scope, struct str prefix) {
    for (int32_t i = 0; i < scope->excluded.count; i++)
        if (scope->excluded.items[i].tail == TAIL_ANY &&
            str_begins_with(prefix, scope->excluded.items[i].head))
            return true;
    return false;
}

bool name_scope_reaches(const struct name_scope *scope, struct str prefix) {
    for (int32_t i = 0; i < scope->included.count; i++) {
        const struct name_branch *b = &scope->included.items[i];

        if (str_begins_with(b->head, prefix)) {
            if (b->tail == TAIL_NONE ? scope->selects(scope->job, b->head.ptr)
                                     : !excludes_all(scope, b->head))
                return true;
        } else if (b->tail != TAIL_NONE && str_begins_with(prefix, b->head) && !excludes_all(scope, prefix)) {
            return true;
        }
    }
    return false;
}

const char *name_as_pattern(struct arena *a, struct str name, bool is_prefix) {
    char *text = NEEDED_ARRAY(a, char, 4 * (size_t)name.len + sizeof "'.*'");
    char *at = stpcpy(text, "'");

    for (int32_t i = 0; i < name.len; i++) {
        if (name.ptr[i] == '\'')
            at = stpcpy(at, "'\\'");
        else if (strchr(SPECIAL, name.ptr[i]))
            *at++ = '\\';
        *at++ = name.ptr[i];
    }

    stpcpy(at, is_prefix ? ".*'" : "'");
    return text;
}
