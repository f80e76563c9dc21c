/*
 *   a call, or a tick -> cycle_read -> cycle_on_read: plan the changes -> none: the cycle ends
 *                            ^                          `-> append them -> change_on_appended --.
 *                            `-------------------------------------------------------------------'
 *
 * A lock has no expiry, because renewals would make the topic grow. Instead a gateway that needs the lock asks
 * the holder through the table. The holder reads once a second, and answers with a new version of the row.
 *
 * Only the log's loop changes the table, and everything here runs on it. So the table needs no mutex here.
 */
#include "backend/iggy/locks/lock_log.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "backend/iggy/core/abilities.h"
#include "backend/iggy/locks/lock_table.h"
#include "backend/iggy/metadata/meta_topic.h"
#include "backend/iggy/topic_log/topic_log.h"
#include "base/clock.h"
#include "base/limit.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"
#include "net/loop.h"

#define LOCKS_TOPIC "group_locks"

#define TICK_MS          250    /* between reads while a holder is asked */
#define SCAN_MS          1000   /* between other reads, each of which is followed by a look at all locks */
#define SILENT_SCANS_MAX 10     /* without an answer; then the holder loses its locks */
#define ANSWER_VALID_MS  5000   /* a holder is not asked again earlier */
#define REFUSAL_KEEP_MS  60000  /* a group that is refused again within this time is not logged again */
#define DENIED_PAUSE_MS  600000 /* Iggy may log each request that it denies */
#define REQUEST_MS       5000
#define LEAVE_MS         1000
#define CHANGES_MAX      64 /* of one cycle */

/* A sweep checks that the holders of SWEEP_ROWS locks still run. The first lock starts one too (D11-134). */
#define SWEEP_AFTER_LOCKS 1024
#define SWEEP_ROWS        4

/* A group that this gateway serves, or has been asked for. */
struct lock_entry {
    struct uuid key;    /* first, for lock_key_compare */
    char *name;         /* owned; NULL in an entry of a sweep */
    struct str group;   /* that name */
    struct link calls;  /* struct group_lock_call that wait */
    struct link active; /* in lock_log.active while calls wait, or the holder is asked */
    bool is_served;     /* joins are allowed, so the row must be this gateway's */

    /* While another gateway has the lock. */
    uint64_t asked_version; /* LOCK_VERSION_NONE: the holder is not being asked */
    int64_t silent_scans;
    int64_t answered_until_ms, refused_until_ms;
    bool is_refusal_logged;
};

struct lock_append {
    struct topic_log_append append;
    struct lock_log *log;
    uint8_t payload[LOCK_MESSAGE_BYTES_MAX];
};

struct lock_log {
    struct group_locks base;
    struct group_lock_events *events;
    struct bridge_loop *loop;
    struct topic_log_owner owner;
    struct topic_log *topic; /* owned */
    char stream[META_STREAM_BYTES];
    struct lock_holder self;
    char address[LOCK_ADDRESS_BYTES_MAX + 1];
    int64_t silent_scans_max, rows_max;

    struct sorted entries; /* struct lock_entry *, by key; owned */
    struct link active;
    int64_t locks_count; /* that were taken since the start */
    struct log_limit refusal_lines;

    struct call_pause tick;
    bool is_ticking, has_left, has_logged_garbage;
    int64_t read_ms, scan_ms; /* of the last successful read, and of the last scan; 0: never */
    int64_t denied_until_ms;
    bool is_failing;   /* the last cycle has failed or is late, so calls that only ask do not wait */
    bool has_own_rows; /* or a change that adds one may have been stored */

    /* The cycle. */
    bool is_busy;
    bool has_more; /* the last scan has found more than CHANGES_MAX changes */
    struct topic_log_call read;
    struct lock_append changes[CHANGES_MAX];
    int32_t changes_count, appending_count;
    enum status failure;

    struct loop_call leave;
    struct lock_append last_change;
};

static void cycle_read(struct lock_log *log);

static int64_t locks_now_ms(const struct lock_log *log) {
    return loop_now_ms(log->loop->loop);
}

static const struct lock_table *locks_table(struct lock_log *log) {
    const struct lock_table *table = topic_log_lock(log->topic);
    topic_log_unlock(log->topic);
    return table;
}

static bool locks_are_supported(const struct lock_log *log) {
    return protocol_polls_at_primary(iggy_cluster_version(log->loop->bridge->settings.cluster));
}

static bool locks_are_denied(const struct lock_log *log) {
    return locks_now_ms(log) < log->denied_until_ms;
}

static bool row_is_own(const struct lock_log *log, const struct lock_row *row) {
    return lock_holder_equal(&row->holder, &log->self);
}

/* That process has ended, because this one has bound its address on its machine. */
static bool row_is_of_earlier_run(const struct lock_log *log, const struct lock_row *row) {
    return str_equal(row->holder.address, log->self.address) &&
           row->holder.started_wall_us < log->self.started_wall_us;
}

static bool row_is_foreign(const struct lock_log *log, const struct lock_row *row) {
    return row && !row_is_own(log, row) && !row_is_of_earlier_run(log, row);
}

/* ---- entries ---- */

static struct lock_entry *entry_find(const struct lock_log *log, const struct uuid *key) {
    return sorted_find(&log->entries, lock_key_compare, key);
}

/* Finds or adds an entry, and makes it active. NULL: no memory. */
static struct lock_entry *entry_activate(struct lock_log *log, const struct uuid *key) {
    struct lock_entry *e = entry_find(log, key);
    if (!e) {
        e = sorted_reserve(&log->entries, 1) ? NULL : mem_take_zeroed(1, sizeof *e);
        if (!e)
            return NULL;

        e->key = *key;
        list_init(&e->calls);
        sorted_put(&log->entries, sorted_place(&log->entries, lock_key_compare, key), e);
    }

    if (!link_in_list(&e->active))
        list_push_tail(&log->active, &e->active);
    return e;
}

static void entry_free(struct lock_entry *e) {
    mem_free(e->name);
    mem_free(e);
}

static struct group_lock_call *call_of(struct link *l) {
    return container_of(l, struct group_lock_call, link);
}

static bool entry_needs_lock(const struct lock_entry *e) {
    for (struct link *l = e->calls.next; l != &e->calls; l = l->next)
        if (call_of(l)->takes)
            return true;
    return e->is_served;
}

static void entry_end_call(struct lock_entry *e, struct group_lock_call *call, enum lock_result result) {
    list_remove(&call->link);
    e->is_served |= call->takes && result == LOCK_ALLOWED;
    e->is_refusal_logged &= !e->is_served;
    call->done(call, result);
}

/* Ends all waiting calls of the entry with this result. */
static void entry_settle(struct lock_entry *e, enum lock_result result) {
    e->asked_version = LOCK_VERSION_NONE;
    if (link_in_list(&e->active))
        list_remove(&e->active);

    while (!list_empty(&e->calls))
        entry_end_call(e, call_of(e->calls.next), result);
}

/* Removes the entries that have no purpose any more. The next scan deletes their rows. */
static void entries_tidy(struct lock_log *log) {
    size_t kept = 0;
    for (size_t i = 0; i < log->entries.count; i++) {
        struct lock_entry *e = log->entries.rows[i];
        e->is_served = e->is_served && log->events->has_members(log->events, e->group);
        if (e->is_served || link_in_list(&e->active) || locks_now_ms(log) < e->refused_until_ms)
            log->entries.rows[kept++] = e;
        else
            entry_free(e);
    }
    log->entries.count = kept;
}

/* ---- without a current table (D11-133) ---- */

static void warn_of_no_lock(const struct lock_log *log, struct str group, enum status st) {
    log_line_limited(LOG_WARN, "iggy",
                     "a group is served without a lock, so another gateway can serve it too",
                     LSTR("group", group), LTEXT("stream", log->stream), LTEXT("topic", LOCKS_TOPIC),
                     LTEXT("reason", st == ST_DENIED   ? "the gateway's own Iggy user needs the permissions "
                                                         "read_streams and manage_topics"
                                     : st == ST_POLICY ? "the table of locks is full"
                                                       : status_text(st)));
}

/* Ends the calls that are due by due_ms, by what the last read has shown. */
static void calls_give_up(struct lock_log *log, int64_t due_ms, enum status st) {
    for (struct link *at = log->active.next; at != &log->active; at = at->next) {
        struct lock_entry *e = container_of(at, struct lock_entry, active);
        const bool is_foreign =
            st != ST_DENIED && row_is_foreign(log, lock_table_find(locks_table(log), &e->key));

        for (struct link *l = e->calls.next, *next = NULL; l != &e->calls; l = next) {
            struct group_lock_call *call = call_of(l);
            next = l->next;
            if (call->deadline_ms > due_ms)
                continue;

            log->is_failing |= !is_foreign && st != ST_DENIED;
            if (!is_foreign && call->takes && !e->is_served && !log->has_left)
                warn_of_no_lock(log, e->group, st);
            entry_end_call(e, call, is_foreign ? LOCK_IN_DOUBT : LOCK_ALLOWED);
        }
    }
}

/* The failure may have kept a holder from answering, so its time begins again. */
static void cycle_fail(struct lock_log *log, enum status st) {
    log->is_busy = false;
    log->is_failing = st != ST_DENIED;
    if (st == ST_DENIED)
        log->denied_until_ms = locks_now_ms(log) + DENIED_PAUSE_MS;

    /* The deadline of a join is above the time of a failover. */
    const bool may_pass = st == ST_UNAVAILABLE || st == ST_TIMED_OUT;
    calls_give_up(log, may_pass ? locks_now_ms(log) : INT64_MAX, st);

    for (struct link *l = log->active.next, *next = NULL; l != &log->active; l = next) {
        struct lock_entry *e = container_of(l, struct lock_entry, active);
        next = l->next;
        e->asked_version = LOCK_VERSION_NONE;
        if (list_empty(&e->calls))
            list_remove(&e->active);
    }
}

/* ---- changes ---- */

static void change_start(struct lock_log *log, struct lock_append *a, const struct lock_change *change,
                         int64_t wait_ms, op_fn *done) {
    a->log = log;
    a->append = (struct topic_log_append){
        .payload = lock_change_write(change, a->payload), .label.kind = LABEL_CHANGE, .creates = true};
    topic_log_append_start(log->topic, &a->append, locks_now_ms(log) + wait_ms, done);
}

static void change_on_appended(struct op *op) {
    struct lock_log *log = container_of(op, struct lock_append, append.op)->log;
    log->failure = op->status ? op->status : log->failure;
    assert(log->appending_count > 0);
    if (--log->appending_count > 0)
        return;

    if (log->failure)
        cycle_fail(log, log->failure);
    else
        cycle_read(log);
}

/* A change that does not fit is planned again in the next cycle. */
static void change_add(struct lock_log *log, enum lock_action action, uint64_t expected,
                       const struct lock_row *row) {
    if (log->changes_count == CHANGES_MAX) {
        log->has_more = true;
        return;
    }

    log->appending_count++;
    change_start(log, &log->changes[log->changes_count++], &(struct lock_change){action, expected, *row},
                 REQUEST_MS, change_on_appended);
}

/* Takes a lock, or answers for one. */
static void change_own(struct lock_log *log, const struct uuid *key, uint64_t expected) {
    struct lock_row row = {.key = *key, .holder = log->self};
    while (row.version == LOCK_VERSION_NONE || row.version == LOCK_VERSION_ANY)
        random_fill(&row.version, sizeof row.version);

    log->has_own_rows = true;
    change_add(log, LOCK_SET, expected, &row);
}

/* ---- the plan ---- */

/* Rows of a gateway that was killed would stay until a client asks for one of its groups. */
static void plan_sweep(struct lock_log *log) {
    const struct sorted *rows = &locks_table(log)->rows;
    uint32_t first = 0;
    random_fill(&first, sizeof first);

    for (size_t i = 0; i < SWEEP_ROWS && i < rows->count; i++) {
        const struct lock_row *row = rows->rows[(first + i) % rows->count];
        if (!row_is_own(log, row))
            (void)entry_activate(log, &row->key);
    }
}

/* If the line is suppressed, a later refusal names the group. */
static void plan_refusal(struct lock_log *log, struct lock_entry *e, const struct lock_row *row) {
    if (e->name) { /* also if its call has given up: the next one finds the answer */
        int64_t suppressed = 0;
        if (!e->is_refusal_logged && log_limit_pass(&log->refusal_lines, LOG_LIMIT_MS, &suppressed)) {
            e->is_refusal_logged = true;
            log_line(LOG_ERROR, "iggy", "a group is refused, because it has members at another gateway",
                     LSTR("group", e->group), LNAME("gateway", row->holder.address),
                     LTEXT("remedy", "use one gateway for all clients of the group, or set "
                                     "IGGY_KAFKA_CLUSTER=on at all gateways"),
                     LINT("suppressed", suppressed));
        }
        e->refused_until_ms = locks_now_ms(log) + REFUSAL_KEEP_MS;
    }
    entry_settle(e, LOCK_ELSEWHERE);
}

/* Only reads that succeed count as the holder's silence, so an outage of Iggy moves no lock (D11-131). */
static void plan_foreign(struct lock_log *log, struct lock_entry *e, const struct lock_row *row,
                         bool is_new_scan) {
    const int64_t now_ms = locks_now_ms(log);
    if (e->asked_version != LOCK_VERSION_NONE && e->asked_version != row->version)
        e->answered_until_ms = now_ms + ANSWER_VALID_MS;
    if (now_ms < e->answered_until_ms) {
        plan_refusal(log, e, row);
        return;
    }

    if (e->asked_version == LOCK_VERSION_NONE || !row->is_asked)
        e->silent_scans = 0;
    else
        e->silent_scans += is_new_scan;
    e->asked_version = row->version;

    if (!row->is_asked) {
        struct lock_row asked = *row;
        asked.is_asked = true;
        change_add(log, LOCK_SET, row->version, &asked);
    } else if (e->silent_scans >= log->silent_scans_max) {
        log_line_limited(LOG_INFO, "iggy", "another gateway does not answer, so its groups are free again",
                         LNAME("gateway", row->holder.address));
        change_add(log, LOCK_EVICT, row->version, row);
    }
}

static void plan_entry(struct lock_log *log, struct lock_entry *e, bool is_new_scan) {
    const struct lock_table *table = locks_table(log);
    const struct lock_row *row = lock_table_find(table, &e->key);

    if (row_is_foreign(log, row)) {
        if (e->is_served) {
            log_line_limited(LOG_WARN, "iggy",
                             "another gateway has taken a group, so its members are dropped",
                             LSTR("group", e->group), LNAME("gateway", row->holder.address));
            e->is_served = false;
            log->events->lost(log->events, e->group);
        }
        if (link_in_list(&e->active))
            plan_foreign(log, e, row, is_new_scan);
    } else if (row && !row_is_own(log, row)) {
        change_add(log, LOCK_EVICT, row->version, row);
    } else if (row || !entry_needs_lock(e)) {
        const bool is_new_lock = !e->is_served && entry_needs_lock(e);
        entry_settle(e, LOCK_ALLOWED);
        if (is_new_lock && log->locks_count++ % SWEEP_AFTER_LOCKS == 0)
            plan_sweep(log);
    } else if ((int64_t)table->rows.count >= log->rows_max) {
        if (!e->is_served)
            warn_of_no_lock(log, e->group, ST_POLICY);
        entry_settle(e, LOCK_ALLOWED);
    } else {
        change_own(log, &e->key, LOCK_VERSION_NONE);
    }
}

/* Releases locks, answers for them, and notices those that are lost or missing. */
static void plan_scan(struct lock_log *log) {
    const struct sorted *rows = &locks_table(log)->rows;
    log->has_own_rows = false;
    entries_tidy(log);

    for (size_t i = 0; i < rows->count; i++) {
        const struct lock_row *row = rows->rows[i];
        if (!row_is_own(log, row))
            continue;

        const struct lock_entry *e = entry_find(log, &row->key);
        log->has_own_rows = true;
        if (!e || !entry_needs_lock(e))
            change_add(log, LOCK_DELETE, row->version, row);
        else if (row->is_asked)
            change_own(log, &row->key, row->version);
    }

    for (size_t i = 0; i < log->entries.count; i++) {
        struct lock_entry *e = log->entries.rows[i];
        if (e->is_served && !link_in_list(&e->active))
            plan_entry(log, e, false);
    }
}

/* ---- the cycle ---- */

static void cycle_on_read(struct op *op) {
    struct lock_log *log = container_of(op, struct lock_log, read.op);
    if (op->status || log->has_left) {
        cycle_fail(log, op->status ? op->status : ST_CANCELED);
        return;
    }

    log->read_ms = locks_now_ms(log);
    const bool is_new_scan = log->read_ms - log->scan_ms >= SCAN_MS, scans = is_new_scan || log->has_more;
    log->scan_ms = is_new_scan ? log->read_ms : log->scan_ms;
    log->has_more = false;
    log->changes_count = 0;
    log->failure = ST_OK;

    /* The scan comes first, so that many calls cannot keep this gateway from answering. */
    if (scans)
        plan_scan(log);
    for (struct link *l = log->active.next, *next = NULL; l != &log->active; l = next) {
        next = l->next;
        plan_entry(log, container_of(l, struct lock_entry, active), is_new_scan);
    }

    if (log->changes_count == 0)
        log->is_busy = log->is_failing = false;
}

static void cycle_read(struct lock_log *log) {
    assert(log->appending_count == 0);
    log->is_busy = true;
    topic_log_read_start(log->topic, &log->read, locks_now_ms(log) + REQUEST_MS, cycle_on_read);
}

static void tick_on_time(struct call_pause *pause);

/* If there is no memory for the timer, the next call tries again. */
static void tick_start(struct lock_log *log) {
    if (!log->is_ticking)
        log->is_ticking = call_pause_start(log->loop, &log->tick, locks_now_ms(log) + TICK_MS, tick_on_time);
}

static void tick_on_time(struct call_pause *pause) {
    struct lock_log *log = container_of(pause, struct lock_log, tick);
    const int64_t now_ms = locks_now_ms(log);
    log->is_ticking = false;
    if (log->has_left || log->loop->stopping)
        return;

    calls_give_up(log, now_ms, ST_TIMED_OUT);
    const bool is_scan_due = now_ms - log->scan_ms >= SCAN_MS;
    const bool is_off = locks_are_denied(log) || !locks_are_supported(log);
    if (is_scan_due && (log->is_failing || is_off)) /* no scan would do it */
        entries_tidy(log);

    const bool has_work = log->entries.count > 0 || (!is_off && (log->has_own_rows || log->is_failing));
    if (has_work && !is_off && !log->is_busy && (is_scan_due || !list_empty(&log->active)))
        cycle_read(log);
    if (has_work)
        tick_start(log);
}

/* ---- calls ---- */

/* Whether the call can be allowed without a read. e: NULL, or the group's entry. */
static bool call_is_allowed(struct lock_log *log, const struct group_lock_call *call, const struct uuid *key,
                            const struct lock_entry *e) {
    if (e && !list_empty(&e->calls))
        return false;
    if (e && e->is_served)
        return true;
    if (call->takes)
        return false;

    const bool is_recent = log->read_ms > 0 && locks_now_ms(log) - log->read_ms < SCAN_MS;
    return locks_are_denied(log) ||
           ((is_recent || log->is_failing) && !row_is_foreign(log, lock_table_find(locks_table(log), key)));
}

static bool locks_start(struct group_locks *locks, struct group_lock_call *call) {
    struct lock_log *log = container_of(locks, struct lock_log, base);
    assert(loop_current() == log->loop->loop && call->group.len > 0 && log->events);

    const struct uuid key = lock_key_of(call->group);
    if (log->has_left || !locks_are_supported(log) || call_is_allowed(log, call, &key, entry_find(log, &key)))
        return true;

    struct lock_entry *e = entry_activate(log, &key);
    if (e && !e->name) {
        e->name = mem_text(call->group);
        e->group = (struct str){e->name, e->name ? call->group.len : 0};
    }
    tick_start(log);
    if (!e || !e->name || !log->is_ticking) {
        call->done(call, LOCK_IN_DOUBT);
        return false;
    }

    list_push_tail(&e->calls, &call->link);
    if (locks_are_denied(log)) {
        calls_give_up(log, INT64_MAX, ST_DENIED);
        entry_settle(e, LOCK_ALLOWED);
        return false;
    }

    /* Otherwise each further group of a late request would wait for a tick. */
    if (call->deadline_ms <= locks_now_ms(log))
        calls_give_up(log, call->deadline_ms, ST_TIMED_OUT);
    if (!log->is_busy)
        cycle_read(log);
    return false;
}

static void locks_attach(struct group_locks *locks, struct group_lock_events *events, struct str host,
                         int32_t port) {
    struct lock_log *log = container_of(locks, struct lock_log, base);
    char machine[HOST_NAME_MAX + 1] = "";
    if (gethostname(machine, sizeof machine - 1) != 0)
        machine[0] = '\0';

    snprintf(log->address, sizeof log->address, "%s/%.*s:%d", machine, host.len < 128 ? host.len : 128,
             host.ptr, port);
    log->self = (struct lock_holder){str_of(log->address), (uint64_t)clock_wall_us()};
    log->events = events;
}

/* ---- start and stop ---- */

/* Any Iggy client may write to the topic, so a bad message is skipped. */
static void locks_on_message(struct topic_log_owner *owner, const struct log_message *m, enum status st,
                             bool) {
    struct lock_log *log = container_of(owner, struct lock_log, owner);
    if (st != ST_INVALID || log->has_logged_garbage)
        return;

    log->has_logged_garbage = true;
    log_line(LOG_WARN, "iggy", "messages that are not locks of groups are skipped",
             LTEXT("stream", log->stream), LTEXT("topic", LOCKS_TOPIC), LINT("offset", m->offset));
}

enum status lock_log_new(struct bridge_loop *l, struct group_locks **out) {
    struct lock_log *log = mem_take_zeroed(1, sizeof *log);
    if (!log)
        return ST_NO_MEMORY;

    log->base = (struct group_locks){.attach = locks_attach, .start = locks_start};
    log->loop = l;
    log->silent_scans_max = limit_of("lock_silent_scans", SILENT_SCANS_MAX);
    log->rows_max = limit_of("group_locks", LOCK_ROWS_MAX);
    list_init(&log->active);
    meta_stream_name(l->bridge, log->stream);
    log->owner = (struct topic_log_owner){.kind = &lock_table_kind,
                                          .contents = "locks of groups",
                                          .place = {str_of(log->stream), STR(LOCKS_TOPIC)},
                                          .request_ms = REQUEST_MS,
                                          .kafka_name = STR_NULL,
                                          .on_message = locks_on_message};
    if (topic_log_new(l, &log->owner, &log->topic)) {
        mem_free(log);
        return ST_NO_MEMORY;
    }

    loop_call_init(&log->leave);
    *out = &log->base;
    return ST_OK;
}

/* After a failure the other gateways get the locks as after a kill. */
static void leave_on_appended(struct op *op) {
    loop_call_end(&container_of(op, struct lock_append, append.op)->log->leave);
}

static void leave_begin(struct op *op) {
    struct lock_log *log = container_of(op, struct lock_log, leave.begin);
    const struct lock_change all = {LOCK_EVICT, LOCK_VERSION_ANY, {.holder = log->self}};
    log->has_left = true;
    calls_give_up(log, INT64_MAX, ST_CANCELED);

    if (log->has_own_rows && !locks_are_denied(log))
        change_start(log, &log->last_change, &all, LEAVE_MS, leave_on_appended);
    else
        loop_call_end(&log->leave);
}

void lock_log_leave(struct group_locks *locks) {
    if (!locks)
        return;

    struct lock_log *log = container_of(locks, struct lock_log, base);
    loop_call_start(&log->leave, log->loop->loop, leave_begin);
    (void)loop_call_wait(&log->leave, clock_ms() + LEAVE_MS);
}

void lock_log_stop(struct group_locks *locks, const struct bridge_loop *l) {
    if (locks)
        topic_log_stop(container_of(locks, struct lock_log, base)->topic, l);
}

void lock_log_free(struct group_locks *locks) {
    if (!locks)
        return;

    struct lock_log *log = container_of(locks, struct lock_log, base);
    for (size_t i = 0; i < log->entries.count; i++)
        entry_free(log->entries.rows[i]);
    sorted_release(&log->entries);
    topic_log_free(log->topic);
    loop_call_release(&log->leave);
    mem_free(log);
}
