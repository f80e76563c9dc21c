#include "users/bindings.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"

#define EVERYONE STR("*")

enum name_kind { NAME_LITERAL, NAME_PREFIX, NAME_WILDCARD, NAME_KINDS };

/* A row, followed by its texts; or a key for a search. */
struct binding {
    struct acl acl;
    struct str user; /* empty: the principal is no user */
    struct acl_network network;
    uint8_t section;
    bool is_marked;
};

static uint8_t section_of(int8_t resource, enum name_kind kind, bool is_for_everyone) {
    assert(resource >= 0 && resource < ACL_RESOURCES);
    return (uint8_t)((resource * NAME_KINDS + (int)kind) * 2 + is_for_everyone);
}

static enum name_kind kind_of(const struct acl *acl) {
    if (acl->pattern == ACL_PREFIXED)
        return NAME_PREFIX;
    return str_equal(acl->name, STR("*")) ? NAME_WILDCARD : NAME_LITERAL;
}

static struct binding binding_of(const struct acl *acl) {
    struct str user = acl_user(acl->principal);
    return (struct binding){.acl = *acl,
                            .user = user.len < 0 ? STR("") : user,
                            .network = acl_network_of(acl->host),
                            .section = section_of(acl->resource, kind_of(acl), str_equal(user, EVERYONE))};
}

static struct binding *row_at(const struct sorted *rows, size_t at) {
    assert(at < rows->count);
    return rows->rows[at];
}

/* A view of a part of by_name. */
static struct sorted section_rows(const struct bindings *set, int section) {
    size_t count = set->starts[section + 1] - set->starts[section];
    return (struct sorted){.rows = count > 0 ? set->by_name.rows + set->starts[section] : NULL,
                           .count = count};
}

/* ---- the two orders, and their beginnings for searches ---- */

static int compare_sections(const void *a, const void *b) {
    return ((const struct binding *)a)->section - ((const struct binding *)b)->section;
}

static int compare_names(const void *a, const void *b) {
    return str_compare(((const struct binding *)a)->acl.name, ((const struct binding *)b)->acl.name);
}

static int compare_clients(const struct binding *x, const struct binding *y) {
    int order = str_compare(x->user, y->user);
    return order != 0 ? order : memcmp(&x->network, &y->network, sizeof x->network);
}

static int compare_names_and_clients(const void *a, const void *b) {
    int order = compare_names(a, b);
    return order != 0 ? order : compare_clients(a, b);
}

static int compare_rights_and_clients(const void *a, const void *b) {
    const struct acl *x = a, *y = b;
    int order = x->resource != y->resource ? x->resource - y->resource : x->permission - y->permission;
    if (order == 0)
        order = x->operation - y->operation;
    return order != 0 ? order : compare_clients(a, b);
}

static int compare_whole_rows(const void *a, const void *b) {
    int order = compare_sections(a, b);
    if (order == 0)
        order = compare_names_and_clients(a, b);
    return order != 0 ? order : acl_compare(a, b);
}

static int sort_by_name(const void *a, const void *b) {
    return compare_whole_rows(*(void *const *)a, *(void *const *)b);
}

static int sort_by_user(const void *a, const void *b) {
    return compare_rights_and_clients(*(void *const *)a, *(void *const *)b);
}

static const void *row_itself(const void *row) {
    return row;
}

/* ---- changes ---- */

void bindings_release(struct bindings *set) {
    for (size_t i = 0; i < set->by_name.count; i++)
        mem_free(set->by_name.rows[i]);

    sorted_release(&set->by_name);
    sorted_release(&set->by_user);
}

static enum status rows_reserve(struct bindings *set, size_t more) {
    enum status st = sorted_reserve(&set->by_name, more);
    return st ? st : sorted_reserve(&set->by_user, more);
}

/* Copies the text to *at, which moves behind the copy. */
static void text_move(struct str *text, char **at) {
    text->ptr = memcpy(*at, text->ptr, (size_t)text->len);
    *at += text->len;
}

enum status bindings_collect(struct bindings *batch, const struct acl *acl) {
    assert(!acl_problem(acl));
    size_t text_bytes = (size_t)acl->name.len + (size_t)acl->principal.len + (size_t)acl->host.len;
    struct binding *row = rows_reserve(batch, 1) ? NULL : mem_take(sizeof *row + text_bytes);
    if (!row)
        return ST_NO_MEMORY;

    struct acl copy = *acl;
    char *texts = (char *)(row + 1);
    text_move(&copy.name, &texts);
    text_move(&copy.principal, &texts);
    text_move(&copy.host, &texts);
    *row = binding_of(&copy);

    sorted_put(&batch->by_name, batch->by_name.count, row);
    sorted_put(&batch->by_user, batch->by_user.count, row);
    return ST_OK;
}

static void sections_find(struct bindings *set) {
    assert(set->by_name.count == set->by_user.count);
    /* NOLINTNEXTLINE(bugprone-too-small-loop-variable): the bound is a small constant */
    for (struct binding key = {.section = 0}; key.section <= BINDINGS_SECTIONS; key.section++)
        set->starts[key.section] = sorted_place(&set->by_name, compare_sections, &key);
}

void bindings_prepare(const struct bindings *set, struct bindings *batch) {
    struct sorted *rows = &batch->by_name;
    if (rows->count == 0)
        return;

    qsort(rows->rows, rows->count, sizeof *rows->rows, sort_by_name);
    qsort(batch->by_user.rows, rows->count, sizeof *rows->rows, sort_by_user);

    for (size_t i = 0; i < rows->count; i++) {
        struct binding *row = row_at(rows, i);
        row->is_marked = (i > 0 && acl_compare(row, row_at(rows, i - 1)) == 0) ||
                         sorted_find(&set->by_name, compare_whole_rows, row);
    }
    bindings_sweep(batch);
}

enum status bindings_reserve(struct bindings *set, const struct bindings *batch) {
    return rows_reserve(set, batch->by_name.count);
}

void bindings_merge(struct bindings *set, struct bindings *batch) {
    size_t count = batch->by_name.count;
    sorted_merge(&set->by_name, compare_whole_rows, row_itself, batch->by_name.rows, count);
    sorted_merge(&set->by_user, compare_rights_and_clients, row_itself, batch->by_user.rows, count);

    batch->by_name.count = batch->by_user.count = 0;
    sections_find(set);
}

void bindings_mark(struct bindings *set, const struct acl *acl) {
    const struct binding key = binding_of(acl);
    struct binding *row = sorted_find(&set->by_name, compare_whole_rows, &key);
    if (row)
        row->is_marked = true;
}

static void rows_sweep(struct sorted *rows, bool are_owned) {
    size_t kept = 0;
    for (size_t i = 0; i < rows->count; i++)
        if (!row_at(rows, i)->is_marked)
            rows->rows[kept++] = rows->rows[i];
        else if (are_owned)
            mem_free(rows->rows[i]);
    rows->count = kept;
}

void bindings_sweep(struct bindings *set) {
    rows_sweep(&set->by_user, false);
    rows_sweep(&set->by_name, true);
    sections_find(set);
}

/* ---- lookups ---- */

enum status bindings_each(const struct bindings *set, const struct acl *filter, acl_fn *fn, void *arg) {
    const struct binding key = {.acl.name = filter->name};
    bool has_one_name = filter->name.len >= 0 && filter->pattern != ACL_MATCH;
    enum status st = ST_OK;

    for (int section = 0; section < BINDINGS_SECTIONS; section++) {
        const struct sorted rows = section_rows(set, section);
        for (size_t i = has_one_name ? sorted_place(&rows, compare_names, &key) : 0; !st && i < rows.count;
             i++) {
            const struct acl *acl = &row_at(&rows, i)->acl;
            if (has_one_name && !str_equal(acl->name, filter->name))
                break;
            if (acl_selects(filter, acl))
                st = fn(arg, acl);
        }
    }
    return st;
}

/* Visits the rows that equal a key and whose network contains a host. */
struct binding_cursor {
    const struct sorted *rows;
    compare_fn *compare; /* compares the network last */
    struct binding key;
    struct acl_host host;
    size_t at;
};

static void cursor_seek(struct binding_cursor *c, struct acl_network network) {
    c->key.network = network;
    c->at = sorted_place(c->rows, c->compare, &c->key);
}

static const struct acl_host unknown_host;

/* An unknown host may be any host: each denial applies to it, but only a grant for all hosts. */
static bool applies_to_unknown_host(const struct binding *row) {
    return row->acl.permission == ACL_DENY || row->network.bits == 0;
}

/* Of each size only one network contains the host, so searches skip the other networks. NULL: no more. */
static const struct acl *cursor_next(struct binding_cursor *c) {
    while (c->at < c->rows->count) {
        const struct binding *row = row_at(c->rows, c->at);
        c->key.network = row->network;
        if (row->network.bits > ACL_HOST_BITS || c->compare(&c->key, row) != 0)
            break;

        if (memcmp(&c->host, &unknown_host, sizeof c->host) == 0) {
            c->at++;
            if (applies_to_unknown_host(row))
                return &row->acl;
            continue;
        }

        const struct acl_network wanted = acl_network_around(c->host, row->network.bits);
        int order = memcmp(&wanted, &row->network, sizeof wanted);
        if (order == 0) {
            c->at++;
            return &row->acl;
        }
        cursor_seek(c, order > 0 ? wanted : (struct acl_network){.bits = (uint8_t)(wanted.bits + 1)});
    }
    return NULL;
}

/* Only an ACL that allows has implied operations. */
static void match_add(struct acl_match *match, const struct acl *acl) {
    uint32_t operations = acl->operation == ACL_ALL ? UINT32_MAX : 1U << acl->operation;
    if (acl->permission == ACL_DENY) {
        match->denied |= operations;
        if (operations & match->sought)
            match->denial = acl;
        return;
    }

    match->allowed |= operations;
    if (operations & (OPERATION(READ) | OPERATION(WRITE) | OPERATION(DELETE) | OPERATION(ALTER)))
        match->allowed |= OPERATION(DESCRIBE);
    if (operations & OPERATION(ALTER_CONFIGS))
        match->allowed |= OPERATION(DESCRIBE_CONFIGS);
}

/*
 * Adds the rows with exactly the name of the key. Returns a length that no shorter prefix of this name in
 * the section exceeds: the row before the key begins with each such prefix.
 */
static int32_t match_name(struct acl_match *match, struct binding_cursor *c) {
    const struct str name = c->key.acl.name;
    cursor_seek(c, (struct acl_network){.bits = 0});

    const struct str before = c->at > 0 ? row_at(c->rows, c->at - 1)->acl.name : STR("");
    if (str_equal(before, name))
        match->naming = &row_at(c->rows, c->at - 1)->acl;
    else if (c->at < c->rows->count && str_equal(row_at(c->rows, c->at)->acl.name, name))
        match->naming = &row_at(c->rows, c->at)->acl;
    for (const struct acl *acl = cursor_next(c); acl; acl = cursor_next(c))
        match_add(match, acl);

    int32_t common = 0;
    while (common < name.len - 1 && common < before.len && name.ptr[common] == before.ptr[common])
        common++;
    return common;
}

static void match_kind(struct acl_match *match, const struct bindings *set, const struct acl_client *client,
                       int8_t resource, enum name_kind kind, struct str name) {
    for (int everyone = 0; everyone < 2; everyone++) {
        const struct sorted rows = section_rows(set, section_of(resource, kind, everyone));
        if (rows.count == 0)
            continue;

        struct binding_cursor c = {.rows = &rows,
                                   .compare = compare_names_and_clients,
                                   .key = {.acl.name = name, .user = everyone ? EVERYONE : client->user},
                                   .host = client->host};
        while (c.key.acl.name.len > 0) {
            int32_t shorter = match_name(match, &c);
            c.key.acl.name.len = kind == NAME_PREFIX ? shorter : 0;
        }
    }
}

/* The ACLs that cover every name of a pattern of this kind. */
static struct acl_match match_pattern(const struct bindings *set, const struct acl_client *client,
                                      int8_t resource, enum name_kind kind, struct str name,
                                      uint32_t sought) {
    struct acl_match match = {.sought = sought};
    match_kind(&match, set, client, resource, NAME_WILDCARD, STR("*"));
    match.naming = NULL;

    if (kind != NAME_WILDCARD)
        match_kind(&match, set, client, resource, NAME_PREFIX, name);
    if (kind == NAME_LITERAL)
        match_kind(&match, set, client, resource, NAME_LITERAL, name);
    match.is_named = match.naming != NULL;
    return match;
}

struct acl_match bindings_match(const struct bindings *set, const struct acl_client *client, int8_t resource,
                                struct str name) {
    return bindings_find_denial(set, client, resource, name, 0);
}

struct acl_match bindings_find_denial(const struct bindings *set, const struct acl_client *client,
                                      int8_t resource, struct str name, uint32_t operations) {
    assert(client->user.len > 0 && name.len >= 0);
    return match_pattern(set, client, resource, NAME_LITERAL, name, operations);
}

struct acl_match bindings_match_literal(const struct bindings *set, const struct acl_client *client,
                                        int8_t resource, struct str name) {
    struct acl_match match = {0};
    match_kind(&match, set, client, resource, NAME_LITERAL, name);
    return match;
}

bool bindings_allow_some_topic(const struct bindings *set, const struct acl_client *client,
                               int8_t operation) {
    assert(operation == ACL_READ || operation == ACL_WRITE);
    const struct {
        struct str user;
        int8_t operation;
    } grants[] = {
        {client->user, operation}, {client->user, ACL_ALL}, {EVERYONE, operation}, {EVERYONE, ACL_ALL}};
    struct binding_cursor c = {.rows = &set->by_user,
                               .compare = compare_rights_and_clients,
                               .key.acl = {.resource = ACL_TOPIC, .permission = ACL_ALLOW},
                               .host = client->host};

    for (size_t i = 0; i < COUNT_OF(grants); i++) {
        c.key.user = grants[i].user;
        c.key.acl.operation = grants[i].operation;
        cursor_seek(&c, (struct acl_network){.bits = 0});
        for (const struct acl *acl = cursor_next(&c); acl; acl = cursor_next(&c))
            if (!(match_pattern(set, client, ACL_TOPIC, kind_of(acl), acl->name, 0).denied & 1U << operation))
                return true;
    }
    return false;
}
