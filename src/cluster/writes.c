#include "cluster/writes.h"

static struct cluster_write *write_of(struct link *l) {
    return container_of(l, struct cluster_write, link);
}

/* INT64_MAX: a change cannot be stored. */
static int64_t stored_bytes(const struct cluster_write *write) {
    int64_t sum = 0;
    for (int32_t i = 0; i < write->changes_count; i++) {
        int64_t bytes = format_change_bytes(&write->changes[i]);
        if (bytes < 0)
            return INT64_MAX;
        sum += bytes;
    }
    return sum;
}

static void end_all(struct link *writes, enum status st) {
    for (struct link *l; (l = list_pop_head(writes));)
        write_of(l)->done(write_of(l), st);
}

void writes_init(struct slot_writes *w, struct cluster_context *x, const struct slot_fold *fold) {
    *w = (struct slot_writes){.context = x, .fold = fold, .deadline_ms = INT64_MAX};
    list_init(&w->queued);
    list_init(&w->chosen);
}

enum status writes_add(struct slot_writes *w, struct cluster_write *write) {
    if (stored_bytes(write) > w->context->settings.write_bytes_max)
        return ST_TOO_BIG;

    list_push_tail(&w->queued, &write->link);
    w->deadline_ms = MIN(w->deadline_ms, write->deadline_ms);
    return ST_OK;
}

bool writes_are_open(const struct slot_writes *w) {
    return !list_empty(&w->queued) || !list_empty(&w->chosen);
}

/* Copies normally share a record with writes. Overdue copies make the writes wait, which bounds the log. */
static bool are_copies_overdue(const struct slot_writes *w) {
    const struct slot_entry *oldest = slot_table_newer(&w->fold->table, NULL);
    return fold_is_old(w->fold, oldest, 2 * (int64_t)w->context->settings.slack_bytes);
}

bool writes_are_due(const struct slot_writes *w) {
    return !list_empty(&w->queued) || are_copies_overdue(w);
}

static int64_t choose_copies(struct slot_writes *w) {
    const struct cluster_settings *settings = &w->context->settings;
    const struct slot_entry *entry = slot_table_newer(&w->fold->table, NULL);
    int64_t bytes = 0;

    w->copies_count = 0;
    while (bytes < settings->batch_bytes && fold_is_old(w->fold, entry, settings->slack_bytes)) {
        struct slot_change copy = slot_entry_copy(entry);
        bytes += format_change_bytes(&copy);
        w->copies_count++;
        entry = slot_table_newer(&w->fold->table, entry);
    }
    return bytes;
}

static int64_t choose_writes(struct slot_writes *w) {
    const struct cluster_settings *settings = &w->context->settings;
    int64_t bytes = 0, room = MAX(settings->table_bytes_max - w->fold->table.bytes, 0);
    struct link refused;
    list_init(&refused);

    while (bytes < settings->batch_bytes && !list_empty(&w->queued)) {
        struct cluster_write *write = write_of(w->queued.next);
        int64_t growth = 0;
        for (int32_t i = 0; i < write->changes_count; i++)
            growth += slot_table_growth(&w->fold->table, &write->changes[i]);

        /* The writes before this one may free room. */
        if (growth > room && !list_empty(&w->chosen))
            break;

        list_remove(&write->link);
        list_push_tail(growth > room ? &refused : &w->chosen, &write->link);
        if (growth <= room) {
            room -= growth;
            bytes += stored_bytes(write);
        }
    }

    end_all(&refused, ST_POLICY);
    return bytes;
}

int64_t writes_choose(struct slot_writes *w) {
    ASSERT_ALWAYS(list_empty(&w->chosen));
    return choose_copies(w) + (are_copies_overdue(w) ? 0 : choose_writes(w));
}

uint8_t *writes_put(const struct slot_writes *w, uint8_t *at) {
    const struct slot_entry *entry = NULL;
    for (int32_t i = 0; i < w->copies_count; i++) {
        entry = slot_table_newer(&w->fold->table, entry);
        struct slot_change copy = slot_entry_copy(entry);
        at = format_put_change(at, &copy);
    }

    for (struct link *l = w->chosen.next; l != &w->chosen; l = l->next)
        for (int32_t i = 0; i < write_of(l)->changes_count; i++)
            at = format_put_change(at, &write_of(l)->changes[i]);
    return at;
}

void writes_settle(struct slot_writes *w, bool have_counted) {
    if (have_counted) {
        end_all(&w->chosen, ST_OK);
    } else {
        list_move_all(&w->chosen, &w->queued);
        list_move_all(&w->queued, &w->chosen);
    }
}

static void collect_expired(struct slot_writes *w, struct link *writes, struct link *expired) {
    for (struct link *l = writes->next, *next; l != writes; l = next) {
        next = l->next;
        if (write_of(l)->deadline_ms <= w->context->now_ms) {
            list_remove(l);
            list_push_tail(expired, l);
        } else {
            w->deadline_ms = MIN(w->deadline_ms, write_of(l)->deadline_ms);
        }
    }
}

void writes_expire(struct slot_writes *w) {
    while (context_is_due(w->context, w->deadline_ms)) {
        struct link expired;
        list_init(&expired);
        w->deadline_ms = INT64_MAX;

        collect_expired(w, &w->chosen, &expired);
        collect_expired(w, &w->queued, &expired);
        end_all(&expired, ST_TIMED_OUT);
    }
}

void writes_fail(struct slot_writes *w, enum status st) {
    end_all(&w->chosen, st);
    end_all(&w->queued, st);
}
