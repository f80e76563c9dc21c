/*
 *   iggy_configure_groups_op -> read the log -> for each entry that changes: write its record -> done
 *                                                      ^---- another record came first ----'
 */
#include "backend/iggy/settings/group_settings.h"

#include <stdlib.h>

#include "backend/iggy/core/limit_use.h"
#include "backend/iggy/settings/settings.h"
#include "backend/iggy/settings/settings_view.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/le.h"
#include "base/limit.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/search.h"
#include "base/utf8.h"
#include "net/loop.h"

#define RENEW_MS        1000
#define ENTRY_BYTES_MAX ((size_t)4 << 20) /* memory for the copies of one entry */
#define ID_PREFIX       "group.settings"

#define NOT_UTF8 "The settings of a group are stored under its id, which must be valid UTF-8."
#define FULL     "The settings of groups that are stored in Iggy have reached their size limit."
#define DENIED                                                                           \
    "Settings of groups cannot be stored: the gateway's Iggy user may not write to the " \
    "topic " SETTINGS_TOPIC

/* ---- entries ---- */

static int32_t entry_index(struct str group) {
    return (int32_t)(crc32c(0, group.ptr, (size_t)group.len) % GROUP_ENTRIES);
}

/* ST_NO_MEMORY. */
static enum status entry_copy(const struct bridge *b, int32_t index, struct arena *a,
                              struct settings_entry *out) {
    struct uuid id;
    static_assert(sizeof ID_PREFIX - 1 + 2 == sizeof id.b, "the index has the last two bytes");
    memcpy(id.b, ID_PREFIX, sizeof ID_PREFIX - 1);
    le_set(id.b + sizeof ID_PREFIX - 1, 2, (uint64_t)index);
    return settings_log_entry(b->settings_log, &id, a, out);
}

/* Takes the text up to the next comma from `rest`. */
static int32_t number_take(struct str *rest) {
    int64_t number = 0;
    int32_t len = 0;
    for (; len < rest->len && rest->ptr[len] != ','; len++) {
        const bool is_digit = rest->ptr[len] >= '0' && rest->ptr[len] <= '9';
        number = is_digit && number <= INT32_MAX ? number * 10 + (rest->ptr[len] - '0') : INT64_MAX;
    }

    *rest = len < rest->len ? (struct str){rest->ptr + len + 1, rest->len - len - 1} : STR_NULL;
    return number <= INT32_MAX ? (int32_t)number : 0;
}

struct backend_group_settings group_settings_parse(struct str value) {
    const int32_t session_ms = number_take(&value);
    return (struct backend_group_settings){session_ms, number_take(&value)};
}

static bool settings_equal(struct backend_group_settings a, struct backend_group_settings b) {
    return a.session_ms == b.session_ms && a.heartbeat_ms == b.heartbeat_ms;
}

/* ---- reading ---- */

struct group_renewal {
    _Atomic int64_t begun_ms;
    struct settings_read read; /* on the first loop */
    struct limit_use names;    /* of GROUP_NAMES_BYTES_MAX */
};

static void renewal_on_read(struct op *) {
}

static void renewal_begin(struct bridge_loop *l, struct str, int32_t) {
    struct group_renewal *r = l->bridge->group_renewal;
    if (!l->stopping && !r->read.op.pending)
        settings_read_start(l, &r->read, SETTINGS_TO_APPLY, clock_ms() + CALL_MS, renewal_on_read);
}

void group_settings_renew(struct bridge *b) {
    const int64_t now_ms = clock_ms();
    int64_t last_ms = atomic_load(&b->group_renewal->begun_ms);
    if (now_ms - last_ms >= RENEW_MS &&
        atomic_compare_exchange_strong(&b->group_renewal->begun_ms, &last_ms, now_ms))
        bridge_run_on(&b->per_loop[0], renewal_begin, STR(""), 0);
}

enum status group_renewal_new(struct group_renewal **out) {
    *out = mem_take_zeroed(1, sizeof **out);
    return *out ? ST_OK : ST_NO_MEMORY;
}

void group_renewal_free(struct group_renewal *r) {
    mem_free(r);
}

struct backend_group_settings iggy_group_settings_op(struct backend *b, struct str group) {
    struct backend_group_settings settings = {0};
    struct settings_entry entry;
    max_align_t first[64];
    struct arena a;
    group_settings_renew(bridge_of(b));

    arena_init(&a, first, sizeof first, ENTRY_BYTES_MAX);
    if (!entry_copy(bridge_of(b), entry_index(group), &a, &entry))
        settings = group_settings_parse(setting_value(entry.settings, group));
    arena_release(&a);
    return settings;
}

enum status iggy_configured_groups_op(struct backend *b, struct arena *a, struct str **out,
                                      int32_t *count_out) {
    struct settings_entry *entries = arena_take_array(a, struct settings_entry, GROUP_ENTRIES);
    int32_t count = 0;
    for (int32_t i = 0; i < GROUP_ENTRIES; i++) {
        if (!entries || entry_copy(bridge_of(b), i, a, &entries[i]))
            return ST_NO_MEMORY;
        count += entries[i].settings.count;
    }

    struct str *names = arena_take_array(a, struct str, count), *next = names;
    if (!names)
        return ST_NO_MEMORY;
    for (int32_t i = 0; i < GROUP_ENTRIES; i++)
        for (int32_t k = 0; k < entries[i].settings.count; k++)
            *next++ = entries[i].settings.items[k].key;
    qsort(names, (size_t)count, sizeof *names, compare_str);

    *out = names;
    *count_out = count;
    return ST_OK;
}

/* ---- changing ---- */

static struct limit count_limit = {.name = "groups_with_settings", .max = BACKEND_CONFIGURED_GROUPS_MAX};
static struct limit names_limit = {.name = "group_settings_ids", .max = GROUP_NAMES_BYTES_MAX};

struct groups_use {
    int64_t count, names_bytes;
};

struct groups_change {
    struct bridge_loop *loop;
    struct backend_configure_groups *call;
    struct groups_use use, use_after; /* of all entries; the same once the present record counts */
    int32_t index;                    /* of the entry that has its turn */
    struct arena memory;              /* of that entry */
    struct settings_read read;
    struct call_pause pause; /* before the read is repeated */
    struct settings_write record;
    int16_t indexes[]; /* the entry of each part; -1: the part has its outcome */
};

static void part_end(struct groups_change *c, int32_t i, enum status st, const char *reason) {
    assert(c->indexes[i] >= 0);
    c->indexes[i] = -1;
    c->call->parts[i].status = st;
    c->call->parts[i].reason = reason;
}

/* Ends the open parts of the present entry. */
static void entry_end(struct groups_change *c, enum status st) {
    const char *reason = st == ST_DENIED ? DENIED : st == ST_POLICY ? FULL : NULL;
    for (int32_t i = 0; i < c->call->parts_count; i++) {
        const struct backend_group_change *part = &c->call->parts[i];
        if (c->indexes[i] != c->index)
            continue;

        part_end(c, i, reason ? ST_INVALID : st, reason);
        if (!st)
            log_line(LOG_INFO, "iggy", "group settings changed", LSTR("group", part->group),
                     LINT("session_ms", part->settings.session_ms),
                     LINT("heartbeat_ms", part->settings.heartbeat_ms));
    }
    c->index++;
}

static void part_refuse_name(struct groups_change *c, int32_t i) {
    limit_use_refuse(&c->loop->bridge->group_renewal->names, c->use.names_bytes);
    part_end(c, i, ST_INVALID, FULL);
}

/* False: the part needs no record, and has its outcome. */
static bool part_admit(struct groups_change *c, int32_t i, struct setting_list stored) {
    const struct backend_group_change *part = &c->call->parts[i];
    const struct str value = setting_value(stored, part->group);
    const struct backend_group_settings now = group_settings_parse(value);
    const bool removes = settings_equal(part->settings, (struct backend_group_settings){0});
    const int64_t added = (int64_t)!removes - (value.len >= 0);
    const struct groups_use after = {c->use_after.count + added,
                                     c->use_after.names_bytes + added * part->group.len};

    if (!settings_equal(now, part->before))
        part_end(c, i, ST_AGAIN, NULL);
    else if (added == 0 && settings_equal(now, part->settings))
        part_end(c, i, ST_OK, NULL);
    else if (!utf8_is_valid(part->group.ptr, (size_t)part->group.len))
        part_end(c, i, ST_INVALID, NOT_UTF8);
    else if (added > 0 && limit_is_exceeded(&count_limit, after.count, LSTR("group", part->group)))
        part_end(c, i, ST_POLICY, NULL);
    else if (added > 0 && limit_is_exceeded(&names_limit, after.names_bytes, LSTR("group", part->group)))
        part_refuse_name(c, i);
    else
        c->use_after = after;
    return c->indexes[i] >= 0;
}

/* Encodes the record of the present entry. ST_NOT_FOUND: no part changes it. */
static enum status entry_prepare(struct groups_change *c) {
    int32_t count = 0;
    for (int32_t i = 0; i < c->call->parts_count; i++)
        count += c->indexes[i] == c->index;
    if (count == 0)
        return ST_NOT_FOUND;
    if (loop_now_ms(c->loop->loop) >= c->call->deadline_ms)
        return ST_TIMED_OUT;

    struct settings_entry entry;
    struct backend_change *changes = arena_take_array(&c->memory, struct backend_change, count);
    if (!changes || entry_copy(c->loop->bridge, c->index, &c->memory, &entry))
        return ST_NO_MEMORY;

    count = 0;
    c->use_after = c->use;
    for (int32_t i = 0; i < c->call->parts_count; i++) {
        if (c->indexes[i] != c->index || !part_admit(c, i, entry.settings))
            continue;

        const struct backend_group_settings to = c->call->parts[i].settings;
        const struct str value = arena_printf(&c->memory, "%d,%d", (int)to.session_ms, (int)to.heartbeat_ms);
        if (value.len < 0)
            return ST_NO_MEMORY;
        changes[count++] = (struct backend_change){
            .key = c->call->parts[i].group, .value = to.session_ms || to.heartbeat_ms ? value : STR_NULL};
    }
    if (count == 0)
        return ST_NOT_FOUND;
    if (count > 2 * SETTINGS_RECORD_KEYS_MAX)
        return ST_POLICY; /* bounds the work of settings_after */

    entry.revision++;
    const enum status st = settings_after(entry.settings, changes, count, &c->memory, &entry.settings);
    return st ? st : settings_write_prepare(c->loop->bridge->settings_log, entry, &c->memory, &c->record);
}

static void groups_on_stored(struct op *op);

static void groups_next(struct groups_change *c) {
    while (c->index < GROUP_ENTRIES) {
        arena_init(&c->memory, NULL, 0, ENTRY_BYTES_MAX);
        const enum status st = entry_prepare(c);
        if (!st) {
            settings_write_start(c->loop, &c->record, c->call->deadline_ms, groups_on_stored);
            return;
        }
        arena_release(&c->memory);
        entry_end(c, st);
    }

    op_complete(&c->call->op, ST_OK);
    mem_free(c);
}

static void groups_on_stored(struct op *op) {
    struct groups_change *c = container_of(op, struct groups_change, record.op);
    arena_release(&c->memory);
    if (!op->status)
        c->use = c->use_after;
    if (op->status != ST_AGAIN)
        entry_end(c, op->status);
    groups_next(c);
}

static enum status groups_measure(const struct bridge *b, struct groups_use *use) {
    enum status st = ST_OK;
    for (int32_t i = 0; !st && i < GROUP_ENTRIES; i++) {
        struct settings_entry entry;
        max_align_t first[64];
        struct arena a;
        arena_init(&a, first, sizeof first, ENTRY_BYTES_MAX);

        st = entry_copy(b, i, &a, &entry);
        for (int32_t k = 0; !st && k < entry.settings.count; k++) {
            use->count++;
            use->names_bytes += entry.settings.items[k].key.len;
        }
        arena_release(&a);
    }
    return st;
}

bool group_settings_write_limits(const struct bridge *b, FILE *to) {
    struct limit_use *names = &b->group_renewal->names;
    struct groups_use use = {0};
    if (groups_measure(b, &use))
        return false;

    limit_use_set(names, use.names_bytes);
    limit_write(&count_limit, use.count, to);
    limit_write(&names_limit, limit_use_bytes(names, limit_max(&names_limit)), to);
    return use.count >= limit_max(&count_limit) / 2 || use.names_bytes >= limit_max(&names_limit) / 2;
}

static void groups_on_read(struct op *op);

static void groups_read(struct call_pause *pause) {
    struct groups_change *c = container_of(pause, struct groups_change, pause);
    settings_read_start(c->loop, &c->read, SETTINGS_CURRENT, c->call->deadline_ms, groups_on_read);
}

static void groups_on_read(struct op *op) {
    struct groups_change *c = container_of(op, struct groups_change, read.op);
    enum status st = op->status ? op->status : groups_measure(c->loop->bridge, &c->use);
    if (bridge_repeats(c->loop, container_of(&c->call->op, struct backend_call, op), &st, &c->pause,
                       groups_read))
        return;

    for (int32_t i = 0; st && i < c->call->parts_count; i++)
        if (c->indexes[i] >= 0)
            part_end(c, i, st, NULL);
    groups_next(c);
}

void iggy_configure_groups_op(struct backend *b, struct backend_configure_groups *call) {
    struct groups_change *c =
        mem_take_zeroed(1, sizeof *c + (size_t)call->parts_count * sizeof c->indexes[0]);
    op_start(&call->op, NULL);
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_group_change *part = &call->parts[i];
        if (c)
            c->indexes[i] = (int16_t)(part->status ? -1 : entry_index(part->group));
        else if (!part->status)
            part->status = ST_NO_MEMORY;
    }
    if (!c) {
        op_complete(&call->op, ST_OK);
        return;
    }

    c->loop = bridge_here(bridge_of(b));
    c->call = call;
    groups_read(&c->pause);
}
