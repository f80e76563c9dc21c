#include "cli/import/groups.h"

#include "cli/import/access/visibility.h"
#include "cli/import/gaps.h"
#include "cli/import/group_calls.h"
#include "cli/import/job/steps.h"
#include "users/acl.h"

/* False: the call has failed, and the group's row has the error. */
static bool check_call(struct import_run *r, const struct import_side *side, struct verdict_row *row,
                       rd_kafka_resp_err_t error) {
    if (error == RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID)
        run_mark(r, row, ROW_STOPPED,
                 "group %s is active on the target, so its positions stay. Stop its consumers there, or "
                 "leave it out with --exclude-groups or --groups",
                 row->name);
    else if (side_error_is_final(error))
        run_mark(
            r, row, side == &r->job->source ? ROW_UNKNOWN : ROW_STOPPED,
            "group %s: the %s refuses its positions: %s. Remove the cause, or name it in --exclude-groups",
            row->name, side->name, rd_kafka_err2str(error));
    else if (error && !import_is_interrupted)
        run_defer(r, row, "the %s does not serve the group %s: %s", side->name, row->name,
                  rd_kafka_err2str(error));
    return !error;
}

/* Whether the options select no group, or are a list of names that this list has. */
static bool has_all_selected(struct import_run *r, struct group_names names) {
    const struct name_scope scope = visibility_scope(r, ACL_GROUP);
    bool has_all = true;
    for (const struct name_branch *b = scope.included.items; b < scope.included.items + scope.included.count;
         b++)
        has_all &= b->tail == TAIL_NONE && (b->head.len == 0 || group_names_find(names, b->head.ptr));

    return has_all || !name_scope_reaches(&scope, STR(""));
}

/* False: the list may lack a selected group. */
static bool list_groups(struct import_run *r, struct import_side *side, struct group_names *out) {
    const rd_kafka_resp_err_t error = group_calls_list(r, side, out);
    if (!error || has_all_selected(r, *out))
        return true;

    const char *reason = error == RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE
                             ? "a coordinator is missing, as when a partition of __consumer_offsets has no "
                               "leader. Start its broker, or list the groups to copy: --groups='a|b'"
                             : rd_kafka_err2str(error);
    if (!import_is_interrupted)
        run_defer(r, run_new_row(r, ROW_LIST, "groups"), "the %s does not list all its groups: %s",
                  side->name, reason);
    return false;
}

/* A wrong pattern must not pass for a finished copy. It does no harm if no group reads the run's topics. */
static void check_pattern(struct import_run *r) {
    struct moved_group *others = NEEDED_ARRAY(&r->arena, struct moved_group, r->listed_groups.count);
    int32_t count = 0;
    for (int32_t i = 0; i < r->listed_groups.count; i++) {
        const char *name = r->listed_groups.items[i].name;
        if (name_pattern_matches(r->job->groups, name))
            return;
        if (!name_pattern_matches(r->job->excluded_groups, name))
            others[count++].name = name;
    }

    group_calls_read(r, &r->job->source, others, count);
    for (const struct moved_group *g = others; g < others + count; g++) {
        if (g->positions_count > 0) {
            run_add_row(r, ROW_LIST, "groups", ROW_UNKNOWN,
                        "--groups matches no group, but groups such as %s have positions in these topics. "
                        "Separate names with a vertical bar, or copy no group with --exclude-groups='.*'",
                        g->name);
            r->has_all_groups = false;
            return;
        }
        if (g->error && !side_error_is_final(g->error))
            r->has_all_groups = check_call(r, &r->job->source, run_new_row(r, ROW_GROUP, g->name), g->error);
    }
}

bool groups_read(struct import_run *r) {
    struct import_side *source = &r->job->source;
    r->has_all_groups = list_groups(r, source, &r->listed_groups);

    /* The pattern ^$ selects no group on purpose. */
    if (r->has_all_groups && r->job->groups && strcmp(r->job->groups->text, "^$") != 0)
        check_pattern(r);

    r->groups = NEEDED_ARRAY(&r->arena, struct moved_group, r->listed_groups.count);
    int32_t count = 0;
    for (int32_t i = 0; i < r->listed_groups.count; i++) {
        const struct moved_group *g = &r->listed_groups.items[i];
        if (job_selects_group(r->job, g->name))
            r->groups[count++] = *g;
        else
            row_worsen(run_new_row(r, ROW_GROUP, g->name), ROW_EXCLUDED, "by --groups or --exclude-groups");
    }

    group_calls_read(r, source, r->groups, count);
    for (struct moved_group *g = r->groups; g < r->groups + count; g++) {
        if (r->job->restored_settings && g->error == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED)
            continue;

        g->row = (struct verdict_row){.kind = ROW_GROUP, .name = g->name};
        r->has_all_groups &= check_call(r, source, &g->row, g->error);
        if (g->error || g->positions_count > 0)
            r->groups[r->groups_count++] = *g;
    }
    return !import_is_interrupted;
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
    change.wanted.offset = part_position(r, p, source->offset);

    const struct group_position *current = position_in(target, p, cursor);
    if (current)
        change.current = *current;
    return change;
}

static bool has_same_metadata(const struct position_change *c) {
    const struct bytes a = c->wanted.metadata, b = c->current.metadata;
    return a.len == b.len && (a.len == 0 || memcmp(a.ptr, b.ptr, (size_t)a.len) == 0);
}

/* Follows each advice to delete a group. The command groups cannot delete a single position. */
static void warn_of_deletion(void) {
    report_note(
        "deleting a group on the target deletes its positions in all topics, and the next copy sets only "
        "those that the source has in the selected topics. Look at them first with groups --describe");
}

/* Reports a difference that no run removes. It is an error only for --verify. */
RUN_FORMAT(4)
static void report_lasting(struct import_run *r, struct verdict_row *row, const struct import_part *p,
                           const char *format, ...) {
    FORMAT_TEXT(format);
    if (r->job->mode == IMPORT_VERIFY)
        run_mark(r, row, ROW_STOPPED, "group %s, topic %s, partition %d: %s", row->name, p->topic->name,
                 (int)p->index, text);
    else
        report_note("group %s, topic %s: %s", row->name, p->topic->name, text);
}

static void report_difference(struct import_run *r, struct verdict_row *row, const struct position_change *c,
                              enum position_verdict verdict) {
    const struct import_part *p = c->wanted.part;
    if (c->current.offset == OFFSET_NONE)
        run_mark(r, row, ROW_BEHIND, "group %s has no position in the topic %s, partition %d, on the target",
                 row->name, p->topic->name, (int)p->index);
    else
        run_mark(r, row, verdict == POSITION_MOVED ? ROW_STOPPED : ROW_BEHIND,
                 "group %s is at offset %" PRId64 " of the topic %s, partition %d, on the target. Its "
                 "position on the source corresponds to offset %" PRId64 "%s",
                 row->name, c->current.offset, p->topic->name, (int)p->index, c->wanted.offset,
                 verdict == POSITION_MOVED
                     ? ". Delete the group on the target and copy again, or name it in --exclude-groups"
                     : "");

    if (c->current.offset != OFFSET_NONE && verdict == POSITION_MOVED)
        warn_of_deletion();
}

/* The target's segments differ from the source's in size and in age, so its retention can be ahead. */
static void check_unread(struct import_run *r, struct verdict_row *row, const struct position_change *c) {
    struct import_part *p = c->wanted.part;
    if (c->wanted.offset >= p->target.start && c->wanted.offset >= p->expired_below)
        return;

    const int64_t next = part_position(r, p, offset_max(c->source_offset, part_needed_from(p)));
    if (next >= p->target.start && next < p->expired_below)
        report_lasting(r, row, p,
                       "the group's next record is older than retention.ms, so the target can delete it. Let "
                       "the group read on, raise retention.ms, or name an unused group in --exclude-groups");
    else if (next < p->target.start && !gaps_accept_on_target(r, p, next))
        report_lasting(
            r, row, p,
            "the target has deleted records that the group has not read. Let the group read them on the "
            "source, name an unused group in --exclude-groups, or copy with --accept-gaps=%s",
            p->topic->name);
}

/* Collects the positions to commit in `out`, and their present ones in `before`. False: the group has moved. */
static bool plan_group(struct import_run *r, struct moved_group *g, const struct moved_group *target,
                       struct moved_group *out, int64_t *before) {
    int32_t cursor = 0;
    for (const struct group_position *source = g->positions; source < g->positions + g->positions_count;
         source++) {
        const struct import_part *p = source->part;
        if (p->is_stopped) {
            row_worsen(&g->row, ROW_BEHIND, "it has a position in a partition that is not copied");
            continue;
        }

        const struct position_change c = change_of(r, source, target, &cursor);
        const struct position_memory memory = state_position(r->job->state, g->name, p->saved.id);
        const enum position_verdict verdict = decide_position(memory, c.current.offset, c.wanted.offset);
        check_unread(r, &g->row, &c);
        if (r->job->mode == IMPORT_VERIFY) {
            if (verdict != POSITION_EQUAL)
                report_difference(r, &g->row, &c, verdict);
            continue;
        }

        if (verdict == POSITION_MOVED) {
            run_mark(
                r, &g->row, ROW_STOPPED,
                "group %s has moved on the target, to offset %" PRId64 " of the topic %s, partition %d, so "
                "its positions stay. Leave it out with --exclude-groups, or delete it there to set it again",
                g->name, c.current.offset, p->topic->name, (int)p->index);
            warn_of_deletion();
            return false;
        }
        if (source->offset > p->source.end && !g->is_active)
            report_note(
                "group %s is beyond the committed records of the topic %s, partition %d, and is set to "
                "their end",
                g->name, p->topic->name, (int)p->index);
        if (!job_writes(r->job) && (verdict == POSITION_TO_SET || source->offset > part_next(p)))
            row_worsen(&g->row, ROW_BEHIND, "a run would set its positions");

        /* A memory that is not this position alone is of a killed run, or missing. */
        if (verdict == POSITION_TO_SET || !has_same_metadata(&c) || memory.before != c.wanted.offset ||
            memory.wanted != c.wanted.offset) {
            before[out->positions_count] = c.current.offset;
            out->positions[out->positions_count++] = c.wanted;
        }
    }
    return true;
}

/* Reports the positions that only the target has. The import deletes nothing. */
static void check_leftovers(struct import_run *r, struct verdict_row *row, const struct moved_group *source,
                            const struct moved_group *target) {
    int32_t cursor = 0;
    for (int32_t i = 0; i < target->positions_count; i++) {
        const struct import_part *p = target->positions[i].part;
        if (p->is_stopped || position_in(source, p, &cursor))
            continue;

        if (state_position(r->job->state, target->name, p->saved.id).wanted == target->positions[i].offset)
            report_lasting(r, row, p,
                           "the source has no position any more. The target keeps the copied one until you "
                           "delete the group there and copy again");
        else
            report_lasting(r, row, p,
                           "only the target has a position, so the group can skip records. Delete the group "
                           "there and copy again, or name it in --exclude-groups");
        warn_of_deletion();
    }
}

/* The same for a group of the target that the run does not have. */
static void check_other_group(struct import_run *r, const struct moved_group *source,
                              const struct moved_group *target) {
    const bool is_known =
        state_has_group(r->job->state, target->name) || group_names_find(r->listed_groups, target->name);
    struct verdict_row *row = run_new_row(r, ROW_GROUP, target->name);
    if (!check_call(r, &r->job->target, row, target->error) ||
        (is_known && !check_call(r, &r->job->source, row, source->error)))
        return;

    if (source->positions_count > 0)
        run_defer(r, row, "the source has not listed the group %s", target->name);
    else if (is_known)
        check_leftovers(r, row, source, target);
    else
        run_accept(r, row, "only the target has it");
}

static void check_other_groups(struct import_run *r, struct group_names on_target) {
    const struct group_names in_run = {r->groups, r->groups_count};
    struct moved_group *targets = on_target.items;
    int32_t count = 0, kept = 0;

    for (const struct moved_group *g = on_target.items; g < on_target.items + on_target.count; g++)
        if (job_selects_group(r->job, g->name) && !group_names_find(in_run, g->name) &&
            (r->job->mode == IMPORT_VERIFY || state_has_group(r->job->state, g->name)))
            targets[count++] = *g;
    group_calls_read(r, &r->job->target, targets, count);

    struct moved_group *sources = NEEDED_ARRAY(&r->arena, struct moved_group, count);
    for (const struct moved_group *g = targets; g < targets + count; g++) {
        if (g->error || g->positions_count > 0) {
            sources[kept].name = g->name;
            targets[kept++] = *g;
        }
    }
    group_calls_read(r, &r->job->source, sources, kept);

    for (int32_t i = 0; i < kept; i++)
        check_other_group(r, &sources[i], &targets[i]);
}

/* The commits of a run. The arrays have an element for each of them. */
struct commit_plan {
    struct moved_group *changes;
    struct verdict_row **rows;
    int64_t **before; /* the target's present offset for each changed position */
    int32_t count;
};

static void save_positions(struct import_run *r, const struct moved_group *g, const int64_t *before,
                           bool is_stored) {
    for (int32_t i = 0; i < g->positions_count; i++) {
        const int64_t offset = g->positions[i].offset;
        state_save_position(r->job->state, g->name, g->positions[i].part->saved.id,
                            (struct position_memory){is_stored ? offset : before[i], offset});
        r->job->positions_set_count += is_stored && before[i] != offset;
    }
}

static void commit_groups(struct import_run *r, const struct commit_plan *plan) {
    for (int32_t i = 0; i < plan->count; i++)
        save_positions(r, &plan->changes[i], plan->before[i], false);
    state_commit(r->job->state);

    group_calls_write(r, plan->changes, plan->count);
    for (int32_t i = 0; i < plan->count; i++)
        if (check_call(r, &r->job->target, plan->rows[i], plan->changes[i].error))
            save_positions(r, &plan->changes[i], plan->before[i], true);
}

static void add_to_plan(struct import_run *r, struct commit_plan *plan, struct moved_group *g,
                        const struct moved_group *target) {
    struct moved_group *changes = &plan->changes[plan->count];
    *changes = (struct moved_group){
        .name = g->name, .positions = NEEDED_ARRAY(&r->arena, struct group_position, g->positions_count)};
    plan->before[plan->count] = NEEDED_ARRAY(&r->arena, int64_t, g->positions_count);
    plan->rows[plan->count] = &g->row;

    check_leftovers(r, &g->row, g, target);
    if (plan_group(r, g, target, changes, plan->before[plan->count]) && changes->positions_count > 0)
        plan->count++;
}

bool groups_carry_over(struct import_run *r) {
    struct import_side *side = &r->job->target;
    struct moved_group *targets = NEEDED_ARRAY(&r->arena, struct moved_group, r->groups_count);
    struct commit_plan plan = {.changes = NEEDED_ARRAY(&r->arena, struct moved_group, r->groups_count),
                               .rows = NEEDED_ARRAY(&r->arena, struct verdict_row *, r->groups_count),
                               .before = NEEDED_ARRAY(&r->arena, int64_t *, r->groups_count)};

    /* If the list lacks an active group, the target itself refuses the commit. */
    struct group_names names;
    list_groups(r, side, &names);
    for (int32_t i = 0; i < r->groups_count; i++)
        targets[i].name = r->groups[i].name;
    group_calls_read(r, side, targets, r->groups_count);

    for (int32_t i = 0; i < r->groups_count; i++) {
        struct moved_group *g = &r->groups[i];
        const struct moved_group *listed = group_names_find(names, g->name);
        const bool is_in_use = listed && listed->is_active && r->job->mode != IMPORT_VERIFY;
        if (!g->error &&
            check_call(r, side, &g->row, is_in_use ? RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID : targets[i].error))
            add_to_plan(r, &plan, g, &targets[i]);
    }

    if (job_writes(r->job))
        commit_groups(r, &plan);
    if (r->has_all_groups)
        check_other_groups(r, names);
    return !import_is_interrupted;
}
