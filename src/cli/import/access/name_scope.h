/*
 * The topics or the groups that the options select, as far as the text of the patterns shows it. A prefixed ACL
 * stands for names that no list has, so matching single names is not enough. No I/O.
 */
#ifndef IMPORT_NAME_SCOPE_H
#define IMPORT_NAME_SCOPE_H

#include "base/arena.h"

enum branch_tail {
    TAIL_NONE,  /* the branch matches only its head */
    TAIL_ANY,   /* all names that begin with its head */
    TAIL_OTHER, /* some of those names */
};

/* One alternative of a pattern. */
struct name_branch {
    struct str head; /* terminated; each match begins with it */
    enum branch_tail tail;
    const char *name; /* its text without backslashes, if dots are its only special characters; else NULL */
};

struct name_branches {
    const struct name_branch *items;
    int32_t count;
};

struct import_job;

struct name_scope {
    struct name_branches included, excluded;
    bool (*selects)(const struct import_job *job, const char *name); /* the exact answer for one name */
    const struct import_job *job;
};

/* pattern: a valid extended regular expression that must match whole names. NULL gives no branch. */
struct name_branches name_branches_of(struct arena *a, const char *pattern);

/* False only if no name with this prefix can be selected. */
bool name_scope_reaches(const struct name_scope *scope, struct str prefix);

/* A pattern for this name or prefix alone, quoted for a shell. */
const char *name_as_pattern(struct arena *a, struct str name, bool is_prefix);
#endif
