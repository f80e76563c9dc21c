#include "cli/import/access/name_probes.h"

#include <assert.h>
#include <stdlib.h>

#include "cli/client/report.h"

#define TOPIC_BYTES_MAX  249
#define TOPIC_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

static bool can_exist(int8_t resource, const struct name_probe *p) {
    if (p->subject.len == 0)
        return p->is_prefix;
    return resource != ACL_TOPIC || (p->subject.len <= TOPIC_BYTES_MAX &&
                                     strspn(p->subject.ptr, TOPIC_CHARACTERS) == (size_t)p->subject.len);
}

/* The length of the longest prefix of the name that has an ACL; 0: none has. */
static int32_t longest_prefix(struct acl_set prefixed, struct str name) {
    int32_t len = 0;
    for (int32_t i = 0; i < prefixed.count; i++)
        if (prefixed.items[i].name.len > len && str_begins_with(name, prefixed.items[i].name))
            len = prefixed.items[i].name.len;
    return len;
}

/* The ACL of a longer prefix must not answer for this one. */
static const char *unused_name(struct arena *a, int8_t resource, struct acl_set prefixed, struct str prefix) {
    char *name = needed((char *)arena_printf(a, "%s" IMPORT_UNUSED_NAME, prefix.ptr).ptr);
    if (resource == ACL_TOPIC && strlen(name) > TOPIC_BYTES_MAX)
        name[TOPIC_BYTES_MAX] = '\0';

    for (const char *c = TOPIC_CHARACTERS; *c && longest_prefix(prefixed, str_of(name)) > prefix.len; c++)
        name[prefix.len] = *c;
    return name;
}

/* One ACL for each prefix. */
static struct acl_set prefixed_of(struct arena *a, struct acl_set acls, int8_t resource) {
    struct acl_set found = {NEEDED_ARRAY(a, struct acl, acls.count), 0};
    for (int32_t i = 0; i < acls.count; i++)
        if (acls.items[i].resource == resource && acls.items[i].pattern == ACL_PREFIXED &&
            (found.count == 0 || !str_equal(found.items[found.count - 1].name, acls.items[i].name)))
            found.items[found.count++] = acls.items[i];
    return found;
}

/* A prefix that is shorter than a branch's head needs no probe: that of the head answers for it. */
static bool extends_a_head(const struct name_scope *scope, struct str prefix) {
    for (int32_t i = 0; i < scope->included.count; i++)
        if (scope->included.items[i].tail != TAIL_NONE &&
            str_begins_with(prefix, scope->included.items[i].head))
            return true;
    return false;
}

static int compare_probes(const void *a, const void *b) {
    const struct name_probe *x = a, *y = b;
    return x->is_prefix != y->is_prefix ? x->is_prefix - y->is_prefix : str_compare(x->subject, y->subject);
}

static struct name_probes candidates_of(struct arena *a, const struct name_scope *scope, int8_t resource,
                                        const struct acl_evidence *evidence) {
    const struct acl_set acls = evidence->listed;
    bool is_open = false;
    struct name_probes all = {NEEDED_ARRAY(a, struct name_probe, scope->included.count + acls.count + 2), 0};

    for (int32_t i = 0; i < scope->included.count; i++) {
        const struct name_branch *b = &scope->included.items[i];
        all.items[all.count++] = (struct name_probe){.subject = b->head, .is_prefix = b->tail != TAIL_NONE};
        is_open |= b->tail != TAIL_NONE;
    }

    /* Without all ACLs there is no proof. This probe shows whether the user's permissions are limited. */
    if (is_open && acl_evidence_standing(evidence) == ACLS_UNPROVEN)
        all.items[all.count++] = (struct name_probe){.subject = STR(""), .is_prefix = true};

    for (int32_t i = 0; i < acls.count; i++) {
        const struct acl *acl = &acls.items[i];
        if (acl->resource == resource && !acl_is_wildcard(acl) && extends_a_head(scope, acl->name))
            all.items[all.count++] =
                (struct name_probe){.subject = acl->name, .is_prefix = acl->pattern == ACL_PREFIXED};
    }

    qsort(all.items, (size_t)all.count, sizeof *all.items, compare_probes);
    return all;
}

struct name_probes name_probes_plan(struct arena *a, const struct name_scope *scope, int8_t resource,
                                    const struct acl_evidence *evidence) {
    assert(resource == ACL_TOPIC || resource == ACL_GROUP);
    const struct acl_set prefixed = prefixed_of(a, evidence->listed, resource);
    const struct name_probes all = candidates_of(a, scope, resource, evidence);
    struct name_probes kept = {all.items, 0};

    for (int32_t i = 0; i < all.count; i++) {
        struct name_probe p = all.items[i];
        if ((kept.count > 0 && compare_probes(&kept.items[kept.count - 1], &p) == 0) ||
            !can_exist(resource, &p))
            continue;
        if (p.is_prefix ? !name_scope_reaches(scope, p.subject) : !scope->selects(scope->job, p.subject.ptr))
            continue;

        p.asked = p.is_prefix ? unused_name(a, resource, prefixed, p.subject) : p.subject.ptr;
        p.is_specific =
            !p.is_prefix || (longest_prefix(prefixed, p.subject) > 0 && scope->selects(scope->job, p.asked));
        kept.items[kept.count++] = p;
    }
    return kept;
}

enum list_proof name_probes_proof(struct name_probes probes, enum acl_standing standing) {
    bool has_prefix = false;
    for (int32_t i = 0; i < probes.count; i++) {
        if (probes.items[i].is_refused && !probes.items[i].is_specific)
            return PROOF_LACKS_NAMES;
        has_prefix |= probes.items[i].is_prefix;
    }
    return has_prefix && standing == ACLS_UNPROVEN ? PROOF_LACKS_ACLS : PROOF_GIVEN;
}
