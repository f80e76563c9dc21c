#include "kafka/groups/saves.h"

#include "base/logging.h"
#include "base/mem.h"

/* A group that has changed, is being saved, or is in its pause. */
struct save_row {
    struct str name;           /* first, for compare_str; the text follows the struct */
    struct link next, running; /* struct groups_job that wait for the next save, and for the running one */
    int64_t pause_until_ms;
    bool is_changed, is_saving;
    bool is_too_big; /* the backend has refused the state, so the next save removes the outdated one */
};

static void jobs_end(struct link *jobs, enum group_outcome refusal) {
    for (struct link *l; (l = list_pop_head(jobs));) {
        struct groups_job *job = container_of(l, struct groups_job, held);
        job->refusal = refusal;
        groups_job_end(job);
    }
}

static void report(struct str group, enum status st) {
    log_line_limited(LOG_WARN, "kafka", "cannot save the members of a group", LSTR("group", group),
                     LTEXT("cause", status_text(st)));
}

void group_saves_release(struct group_saves *s) {
    for (size_t i = 0; i < s->rows.count; i++)
        mem_free(s->rows.rows[i]);
    sorted_release(&s->rows);
    arena_release(&s->arena);
}

/* ---- changes ---- */

static struct save_row *row_find(const struct group_saves *s, struct str group) {
    return sorted_find(&s->rows, compare_str, &group);
}

/* NULL: no room, or no memory. */
static struct save_row *row_add(struct group_saves *s, struct str group) {
    if (s->rows.count >= GROUP_SAVES_MAX || sorted_reserve(&s->rows, 1))
        return NULL;
    struct save_row *row = mem_take_zeroed(1, sizeof *row + (size_t)group.len);
    if (!row)
        return NULL;

    row->name = (struct str){memcpy(row + 1, group.ptr, (size_t)group.len), group.len};
    list_init(&row->next);
    list_init(&row->running);
    sorted_put(&s->rows, sorted_place(&s->rows, compare_str, &group), row);
    return row;
}

void group_saves_note(struct group_saves *s, struct str group) {
    if (!s->coordination || s->is_stopped)
        return;

    struct save_row *row = row_find(s, group);
    if (!row)
        row = row_add(s, group);
    if (!row) {
        s->has_missed = true;
        report(group, ST_NO_MEMORY);
        return;
    }

    row->is_changed = true;
    if (!s->is_failing && row->pause_until_ms < s->due_ms)
        s->due_ms = row->pause_until_ms;
}

bool group_saves_is_saved(const struct group_saves *s, struct str group) {
    const struct save_row *row = row_find(s, group);
    return !row || !(row->is_changed || row->is_saving);
}

void group_saves_wait(struct group_saves *s, struct str group, struct groups_job *job) {
    if (s->has_missed)
        group_saves_note(s, group);
    if (s->is_failing && !s->is_saving) {
        groups_job_end(job);
        return;
    }

    struct save_row *row = row_find(s, group);
    if (row && (row->is_changed || row->is_saving)) {
        list_push_tail(row->is_changed ? &row->next : &row->running, &job->held);
    } else {
        job->refusal = s->has_missed ? GROUP_NOT_AVAILABLE : GROUP_OK;
        groups_job_end(job);
    }
}

void group_saves_moved(struct group_saves *s, int64_t now_ms) {
    for (size_t i = 0; i < s->rows.count; i++) {
        struct save_row *row = s->rows.rows[i];
        if (s->coordination->place(s->coordination, row->name, now_ms) != PLACE_ELSEWHERE)
            continue;

        row->is_changed = row->is_saving = row->is_too_big = false;
        jobs_end(&row->running, GROUP_NOT_COORDINATOR);
        jobs_end(&row->next, GROUP_NOT_COORDINATOR);
    }
}

void group_saves_stop(struct group_saves *s) {
    s->is_stopped = true;
    for (size_t i = 0; i < s->rows.count; i++)
        jobs_end(&((struct save_row *)s->rows.rows[i])->next, GROUP_NOT_COORDINATOR);
}

/* ---- a save ---- */

int64_t group_saves_due_ms(const struct group_saves *s) {
    return s->rows.count == 0 || s->is_saving || s->is_stopped ? INT64_MAX : s->due_ms;
}

/* Between two saves: frees the rows that have no purpose any more, and sets due_ms. */
static void rows_tidy(struct group_saves *s, int64_t now_ms) {
    size_t kept = 0;
    s->due_ms = INT64_MAX;
    for (size_t i = 0; i < s->rows.count; i++) {
        struct save_row *row = s->rows.rows[i];
        assert(list_empty(&row->running) && (row->is_changed || list_empty(&row->next)));
        if (!row->is_changed && row->pause_until_ms <= now_ms) {
            mem_free(row);
            continue;
        }

        if (s->is_failing) {
            row->pause_until_ms = now_ms + GROUP_SAVE_PAUSE_MS_MAX;
            jobs_end(&row->next, GROUP_OK);
        }
        if (row->pause_until_ms < s->due_ms)
            s->due_ms = row->pause_until_ms;
        s->rows.rows[kept++] = row;
    }
    s->rows.count = kept;
}

/* A state that cannot be exported is stored as empty, because an outdated one must not be restored. */
static void part_begin(struct group_saves *s, const struct coordinator *c, struct save_row *row,
                       int64_t now_ms) {
    struct coordination_save_part *part = &s->call.parts[s->call.parts_count++];
    part->group = row->name;
    enum status st = row->is_too_big ? ST_TOO_BIG : coordinator_export(c, row->name, &s->arena, &part->state);
    if (st)
        report(row->name, st);
    part->has_members = !st && coordinator_has_members(c, row->name);

    int64_t pause_ms = part->state.len / GROUP_SAVE_BYTES_PER_MS;
    row->pause_until_ms = now_ms + (pause_ms < GROUP_SAVE_PAUSE_MS_MAX ? pause_ms : GROUP_SAVE_PAUSE_MS_MAX);
    row->is_changed = row->is_too_big = false;
    row->is_saving = true;
    list_move_all(&row->running, &row->next);
}

void group_saves_begin(struct group_saves *s, const struct coordinator *c, int64_t now_ms) {
    if (now_ms < group_saves_due_ms(s))
        return;

    arena_init(&s->arena, NULL, 0, SIZE_MAX);
    s->call.parts = arena_take_array(&s->arena, struct coordination_save_part, s->rows.count);
    s->call.parts_count = 0;
    if (!s->call.parts) {
        s->due_ms = now_ms + GROUP_SAVE_PAUSE_MS_MAX;
        return;
    }

    for (size_t i = 0; i < s->rows.count; i++) {
        struct save_row *row = s->rows.rows[i];
        if (row->is_changed && row->pause_until_ms <= now_ms)
            part_begin(s, c, row, now_ms);
    }
    if (s->call.parts_count == 0) {
        group_saves_end(s, now_ms);
        return;
    }

    s->is_saving = true;
    s->call.deadline_ms = now_ms + GROUP_SAVE_WAIT_MS;
    s->coordination->save(s->coordination, &s->call);
}

/*
 * After an error, another gateway could restore the outdated state, so the clients of a cluster must retry. A
 * single server restores no members after a failed save, so its clients get their responses.
 */
static void part_end(struct group_saves *s, struct save_row *row, enum status st, int64_t now_ms) {
    row->is_saving = false;
    if (st == ST_OK) {
        jobs_end(&row->running, GROUP_OK);
        return;
    }

    row->is_changed = true;
    if (st == ST_TOO_BIG && !s->is_stopped) {
        row->is_too_big = true;
        list_move_all(&row->next, &row->running);
        return;
    }

    if (st != ST_NOT_COORDINATOR && st != ST_LOADING)
        report(row->name, st);
    row->pause_until_ms = now_ms + GROUP_SAVE_PAUSE_MS_MAX;
    s->is_failing = !coordination_is_cluster(s->coordination);
    enum group_outcome refusal = st == ST_NOT_COORDINATOR ? GROUP_NOT_COORDINATOR : GROUP_LOADING;
    jobs_end(&row->running, s->is_failing ? GROUP_OK : refusal);
}

void group_saves_end(struct group_saves *s, int64_t now_ms) {
    s->is_saving = s->is_failing = false;
    for (int32_t i = 0; i < s->call.parts_count; i++) {
        struct save_row *row = row_find(s, s->call.parts[i].group);
        if (row->is_saving) /* otherwise the group has moved meanwhile */
            part_end(s, row, s->call.parts[i].status, now_ms);
    }

    arena_release(&s->arena);
    rows_tidy(s, now_ms);
}
