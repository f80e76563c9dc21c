#include "import/groups.h"

#include "import/group_calls.h"

/* True: the run goes on, without this group if there was an error. */
static bool check_call(struct import_run *r, const struct import_side *side, const char *group,
                       rd_kafka_resp_err_t error) {
    if (error && !side_error_is_final(error))
        return run_repeat(r, "the %s does not serve the group %s: %s", side->name, group,
                          rd_kafka_err2str(error));

    if (error == RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID)
        run_fail(r,
                 "group %s is active on the target, so its positions stay. Stop its consumers there, or "
                 "leave it out with --groups",
                 group);
    else if (error)
        run_fail(r, "group %s: the %s refuses its positions: %s", group, side->name, rd_kafka_err2str(error));
    return true;
}

static bool list_groups(struct import_run *r, struct import_side *side, struct group_names *out) {
    const rd_kafka_resp_err_t error = group_calls_list(r, side, out);
    return !error ||
           run_repeat(r, "the %s does not list its groups: %s", side->name, rd_kafka_err2str(error));
}

bool groups_read(struct import_run *r) {
    struct import_side *source = &r->job->source;
    struct group_names names;
    if (!list_groups(r, source, &names))
        return false;

    r->groups = names.items;
    for (struct moved_group *g = names.items; g < names.items + names.count; g++) {
        if (!job_selects(r->job->groups, g->name))
            continue;
        if (import_is_interrupted || !check_call(r, source, g->name, group_calls_read(r, source, g)))
            return false;

        if (g->positions_count > 0)
            r->groups[r->groups_count++] = *g;
    }
    return true;
}

/* ---- the target ---- */

/* One position on both sides. */
struct position_change {
    struct group_position wanted, current;
    int64_t source_offset;
};

/* NULL: the group has none. Calls with one cursor must come in the order of the run's `parts`. */
static const struct group_position *position_in(const struct moved_group *g, const struct import_part *p,
                                                int32_t *cursor) {
    while (*cursor < g->positions_count && g->positions[*cursor].part < p)
        ++*cursor;
    return *cursor < g->positions_count && g->positions[*cursor].part == p ? &g->positions[*cursor] : NULL;
}

static struct position_change change_of(struct import_run *r, const struct group_position *source,
                                        const struct moved_group *target, int32_t *cursor) {
    const struct import_part *p = source->part;
    struct position_change change = {*source, {.offset = OFFSET_NONE}, source->offset};
    const struct offset_range range = state_range_at_source(r->job->state, p->saved.id, source->offset);
    change.wanted.offset = offset_range_position(range, source->offset);

    const struct group_position *current = position_in(target, p, cursor);
    if (current)
        change.current = *current;
    return change;
}

static bool has_same_metadata(const struct position_change *c) {
    const struct bytes a = c->wanted.metadata, b = c->current.metadata;
    return a.len == b.len && (a.len == 0 || memcmp(a.ptr, b.ptr, (size_t)a.len) == 0);
}

/* Reports a difference that no run removes. It is an error only for --verify. */
static void report_lasting(struct import_run *r, const char *group, const struct import_part *p,
                           const char *what) {
    if (r->job->mode == IMPORT_VERIFY)
        run_fail(r, "group %s, topic %s, partition %d: %s", group, p->topic->name, (int)p->index, what);
    else
        report_note("group %s, topic %s: %s", group, p->topic->name, what);
}

static void report_difference(struct import_run *r, const char *group, const struct position_change *c) {
    const struct import_part *p = c->wanted.part;
    if (c->current.offset == OFFSET_NONE)
        run_fail(r, "group %s has no position in the topic %s, partition %d, on the target", group,
                 p->topic->name, (int)p->index);
    else
        run_fail(r,
                 "group %s is at offset %" PRId64 " of the topic %s, partition %d, on the target. Its "
                 "position on the source is offset %" PRId64 " there",
                 group, c->current.offset, p->topic->name, (int)p->index, c->wanted.offset);
}

/* The target's segments differ from the source's in size and in age, so its retention can be ahead. */
static void check_unread(struct import_run *r, const char *group, const struct position_change *c) {
    const struct import_part *p = c->wanted.part;
    if (c->wanted.offset >= p->target.start)
        return;

    const int64_t next = c->source_offset > p->source.start ? c->source_offset : p->source.start;
    if (offset_range_position(state_range_at_source(r->job->state, p->saved.id, next), next) <
        p->target.start)
        report_lasting(r, group, p,
                       "the target has deleted records that the group has not read. Let it read them on the "
                       "source");
}

/* Collects the positions to commit in `out`, and their present ones in `before`. False: the group has moved. */
static bool plan_group(struct import_run *r, const struct moved_group *g, const struct moved_group *target,
                       struct moved_group *out, int64_t *before) {
    int32_t cursor = 0;
    for (const struct group_position *source = g->positions; source < g->positions + g->positions_count;
         source++) {
        const struct import_part *p = source->part;
        if (p->is_stopped)
            continue;

        const struct position_change c = change_of(r, source, target, &cursor);
        const struct position_memory memory = state_position(r->job->state, g->name, p->saved.id);
        const enum position_verdict verdict = decide_position(memory, c.current.offset, c.wanted.offset);
        check_unread(r, g->name, &c);
        if (r->job->mode == IMPORT_VERIFY) {
            if (verdict != POSITION_EQUAL)
                report_difference(r, g->name, &c);
            continue;
        }

        if (verdict == POSITION_MOVED) {
            run_fail(r,
                     "group %s has moved on the target, to offset %" PRId64
                     " of the topic %s, partition %d, so "
                     "its positions stay. Leave it out with --groups, or delete it there to set it again",
                     g->name, c.current.offset, p->topic->name, (int)p->index);
            return false;
        }
        if (source->offset > p->source.end && !g->is_active)
            report_note(
                "group %s is beyond the committed records of the topic %s, partition %d, and is set to "
                "their end",
                g->name, p->topic->name, (int)p->index);

        /* A memory that is not this position alone is of a killed run, or missing. */
        if (verdict == POSITION_TO_SET || !has_same_metadata(&c) || memory.before != c.wanted.offset ||
            memory.wanted != c.wanted.offset) {
            before[out->positions_count] = c.current.offset;
            out->positions[out->positions_count++] = c.wanted;
        }
    }
    return true;
}

/*
 * Reports a position that a run has set, and that was deleted or has expired on the source. The import
 * deletes nothing. source: NULL if the group has no position left.
 */
static void check_leftovers(struct import_run *r, const struct moved_group *source,
                            const struct moved_group *target) {
    int32_t cursor = 0;
    for (int32_t i = 0; i < target->positions_count; i++) {
        const struct import_part *p = target->positions[i].part;
        if (p->is_stopped || (source && position_in(source, p, &cursor)) ||
            state_position(r->job->state, target->name, p->saved.id).wanted != target->positions[i].offset)
            continue;

        report_lasting(r, target->name, p,
                       "the source has no position any more. The target keeps the copied one until you "
                       "delete it there");
    }
}

/* The same for the target's groups that the run does not have. */
static bool check_other_groups(struct import_run *r, struct group_names on_target) {
    const struct group_names on_source = {r->groups, r->groups_count};
    for (struct moved_group *g = on_target.items; g < on_target.items + on_target.count; g++) {
        if (!job_selects(r->job->groups, g->name) || group_names_find(on_source, g->name) ||
            !state_has_group(r->job->state, g->name))
            continue;

        const rd_kafka_resp_err_t error = group_calls_read(r, &r->job->target, g);
        if (import_is_interrupted || !check_call(r, &r->job->target, g->name, error))
            return false;
        check_leftovers(r, NULL, g);
    }
    return true;
}

static bool commit_group(struct import_run *r, const struct moved_group *g, const int64_t *before) {
    struct import_state *state = r->job->state;
    for (int32_t i = 0; i < g->positions_count; i++)
        state_save_position(state, g->name, g->positions[i].part->saved.id,
                            (struct position_memory){before[i], g->positions[i].offset});
    state_commit(state);

    const rd_kafka_resp_err_t error = group_calls_write(r, g);
    for (int32_t i = 0; !error && i < g->positions_count; i++) {
        const int64_t offset = g->positions[i].offset;
        state_save_position(state, g->name, g->positions[i].part->saved.id,
                            (struct position_memory){offset, offset});
        r->job->positions_set_count += before[i] != offset;
    }
    return check_call(r, &r->job->target, g->name, error);
}

bool groups_carry_over(struct import_run *r) {
    struct import_side *side = &r->job->target;
    struct group_position *positions = NEEDED_ARRAY(&r->arena, struct group_position, r->parts_count);
    int64_t *before = NEEDED_ARRAY(&r->arena, int64_t, r->parts_count);

    struct group_names names;
    if (!list_groups(r, side, &names))
        return false;

    for (const struct moved_group *g = r->groups; g < r->groups + r->groups_count; g++) {
        const struct moved_group *listed = group_names_find(names, g->name);
        struct moved_group target = {.name = g->name}, changes = {.name = g->name, .positions = positions};
        assert(g->positions_count <= r->parts_count);

        const bool is_in_use = listed && listed->is_active && r->job->mode != IMPORT_VERIFY;
        const rd_kafka_resp_err_t error =
            is_in_use ? RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID : group_calls_read(r, side, &target);
        if (import_is_interrupted || !check_call(r, side, g->name, error))
            return false;

        check_leftovers(r, g, &target);
        if (!error && plan_group(r, g, &target, &changes, before) && job_writes(r->job) &&
            changes.positions_count > 0 && !commit_group(r, &changes, before))
            return false;
    }
    return check_other_groups(r, names);
}
