#include "backend/iggy/topic_log/replay.h"

#include <xxhash.h>

#include "base/mem.h"

#define US_PER_MS        1000
#define SHORT_SPANS      4                   /* a log of so many spans is read from its start */
#define SEARCH_BYTES_MAX ((int64_t)32 << 20) /* in a log that was never trimmed, and may have no checkpoint */
#define SHADOW_WINDOWS   3                   /* a shadow with a longer range begins again */

static int64_t larger(int64_t a, int64_t b) {
    return a > b ? a : b;
}

/* ---- life ---- */

enum status replay_init(struct log_replay *r, const struct table_kind *kind) {
    *r = (struct log_replay){.kind = kind,
                             .window_bytes = REPLAY_WINDOW_BYTES,
                             .span_messages = REPLAY_SPAN_MESSAGES,
                             .table = mem_take_zeroed(1, kind->size),
                             .shadow = mem_take_zeroed(1, kind->size),
                             .is_checked = true};
    return r->table && r->shadow ? ST_OK : ST_NO_MEMORY;
}

void replay_release(struct log_replay *r) {
    if (r->table)
        r->kind->release(r->table);
    if (r->shadow)
        r->kind->release(r->shadow);
    mem_free(r->table);
    mem_free(r->shadow);
    *r = (struct log_replay){.kind = NULL};
}

/* Empties the tables and continues at another offset. Only the search stays. */
static void jump(struct log_replay *r, enum replay_phase phase, uint64_t offset) {
    r->kind->release(r->table);
    r->kind->release(r->shadow);
    *r = (struct log_replay){.kind = r->kind,
                             .window_bytes = r->window_bytes,
                             .span_messages = r->span_messages,
                             .table = r->table,
                             .shadow = r->shadow,
                             .phase = phase,
                             .next = offset,
                             .steps = r->steps + 1,
                             .is_checked = true,
                             .search = r->search};
}

void replay_reset(struct log_replay *r) {
    r->search = (struct replay_search){.span = 0};
    jump(r, REPLAY_BEGIN, 0);
}

/* ---- the search for a checkpoint ---- */

/* Continues with the range that ends at search.from. */
static void search_further(struct log_replay *r) {
    struct replay_search *s = &r->search;
    const bool gives_up = s->is_untrimmed && (s->from <= s->span || s->bytes > SEARCH_BYTES_MAX);
    if (s->from == 0 || gives_up) {
        jump(r, REPLAY_PLAIN, 0);
        return;
    }

    s->until = s->from;
    s->from = s->from > s->span ? s->from - s->span : 0;
    s->span += s->span < INT64_MAX ? s->span : 0;
    jump(r, REPLAY_SEARCH, s->from);
}

static void search_add(struct log_replay *r, const struct log_message *m) {
    struct replay_search *s = &r->search;
    const bool is_rejected = m->offset >= s->rejected_from && m->offset < s->rejected_until;
    s->bytes += m->bytes;
    if (m->label.kind == LABEL_CHECKPOINT && m->label.checkpoint.end <= m->offset && !is_rejected) {
        s->found = m->label;
        s->found_at = m->offset;
    }
}

/* The range of the checkpoint was trimmed, or the server has lost a part of it. */
static enum status search_reject(struct log_replay *r) {
    struct replay_search *s = &r->search;
    if (s->rejected_until == 0 || s->found_at < s->rejected_from)
        s->rejected_from = s->found_at;
    if (s->found_at >= s->rejected_until)
        s->rejected_until = s->found_at + 1;

    s->found.kind = LABEL_NONE;
    s->span = 0;
    jump(r, REPLAY_BEGIN, 0);
    return ST_AGAIN;
}

static void search_end_page(struct log_replay *r, uint64_t last_offset) {
    struct replay_search *s = &r->search;
    const bool is_first_page = s->span == 0;
    if (is_first_page) {
        s->span = r->span_messages;
        s->is_untrimmed = r->phase == REPLAY_EXACT;
        s->found.kind = LABEL_NONE;
    }

    if (is_first_page && (!s->is_untrimmed || last_offset > r->next + SHORT_SPANS * s->span)) {
        s->from = last_offset < UINT64_MAX ? last_offset + 1 : last_offset;
        search_further(r);
    } else if (r->phase == REPLAY_SEARCH && (r->next >= s->until || r->next > last_offset)) {
        if (s->found.kind == LABEL_CHECKPOINT)
            jump(r, REPLAY_RESTORE, s->found.checkpoint.base);
        else
            search_further(r);
    }
}

/* ---- tables ---- */

static int64_t window_bytes(const struct log_replay *r) {
    return r->window_bytes + 2 * r->kind->bytes(r->table);
}

static void range_add(struct log_replay *r, const struct log_message *m) {
    if (!r->range.has_begun)
        r->range = (struct replay_range){.base = m->offset, .bytes_before = r->bytes, .has_begun = true};

    const uint64_t pair[] = {m->offset, r->last_hash};
    r->range.hash = XXH64(pair, sizeof pair, r->range.hash);
    r->bytes += m->bytes;
}

static void shadow_restart(struct log_replay *r) {
    r->kind->release(r->shadow);
    r->range.has_begun = false;
    r->copy_rows_left = 0;
}

static enum status table_apply(struct log_replay *r, const struct log_message *m) {
    const enum status st = r->kind->apply(r->table, m->payload);
    const enum label_kind kind = m->label.kind;
    const int64_t wall_ms = m->wall_us / US_PER_MS;
    r->has_unknown |= st == ST_UNSUPPORTED || kind == LABEL_UNKNOWN;
    if (st != ST_OK && st != ST_AGAIN)
        return st;

    if (kind != LABEL_MIRRORED && kind != LABEL_COPY)
        r->changed_wall_ms = larger(r->changed_wall_ms, wall_ms);
    return st;
}

static bool has_rows(const struct log_message *m) {
    return m->label.kind < LABEL_MARK || m->label.kind == LABEL_UNKNOWN;
}

static enum status restore_add(struct log_replay *r, const struct log_message *m, enum status *outcome_out) {
    const struct log_label *found = &r->search.found;
    if (m->offset >= found->checkpoint.end || (!r->range.has_begun && m->offset != found->checkpoint.base))
        return search_reject(r);

    if (has_rows(m))
        *outcome_out = table_apply(r, m);
    range_add(r, m);
    if (r->next < found->checkpoint.end)
        return ST_OK;
    if (r->range.hash != found->checkpoint.hash)
        return search_reject(r);

    r->phase = REPLAY_EXACT;
    r->newest = r->range;
    r->checkpoint_bytes = r->bytes;
    r->claim = found->claim;
    r->batch_max = larger(r->batch_max, found->checkpoint.batch_max);
    r->unread_wall_ms = found->checkpoint.changed_wall_ms;
    r->changed_wall_ms = larger(r->changed_wall_ms, r->unread_wall_ms);
    shadow_restart(r);
    return ST_OK;
}

static void checkpoint_add(struct log_replay *r, const struct log_label *label) {
    const struct log_checkpoint *c = &label->checkpoint;
    r->batch_max = larger(r->batch_max, c->batch_max);
    r->checkpoint_bytes = r->bytes;
    if (label->nonce == r->nonce && r->offered.has_begun)
        r->newest = r->offered;

    if (c->base <= r->stale_from && c->end >= r->stale_until)
        r->stale_until = 0;
    if (r->stale_until == 0)
        shadow_restart(r);
}

static enum status follow_add(struct log_replay *r, const struct log_message *m, enum status *outcome_out) {
    const struct log_label *label = &m->label;
    if (label->claim.serial > r->claim.serial) {
        r->claim = label->claim;
        r->owns_claim |= label->kind == LABEL_TRIM && label->nonce == r->nonce;
    }

    if (label->kind == LABEL_CHECKPOINT)
        checkpoint_add(r, label);
    else if (r->stale_until == 0 && r->bytes - r->range.bytes_before > SHADOW_WINDOWS * window_bytes(r))
        shadow_restart(r);

    if (label->kind == LABEL_COPY && r->phase == REPLAY_EXACT) {
        if (r->kind->check_copy(r->table, m->payload)) {
            r->stale_from = r->stale_until == 0 ? m->offset : r->stale_from;
            r->stale_until = m->offset + 1;
            r->copy_rows_left = 0; /* the repair comes first */
        }
    } else if (has_rows(m)) {
        *outcome_out = table_apply(r, m);
    }

    range_add(r, m);
    const enum status st = has_rows(m) ? r->kind->apply(r->shadow, m->payload) : ST_OK;
    if (st == ST_NO_MEMORY) {
        r->stale_until = 0;
        shadow_restart(r);
    }
    return ST_OK;
}

/* ---- reading ---- */

void replay_recheck(struct log_replay *r) {
    r->is_checked = !r->has_last;
    r->is_overtaken = r->is_diverged = false;
}

uint64_t replay_from(const struct log_replay *r) {
    assert(r->is_checked || r->next > 0);
    return r->is_checked ? r->next : r->next - 1;
}

uint64_t replay_wanted(const struct log_replay *r) {
    if (r->phase == REPLAY_BEGIN)
        return 1; /* it shows where the log begins and ends; more may be far before the last checkpoint */
    if (r->phase == REPLAY_SEARCH && r->search.until > r->next)
        return r->search.until - replay_from(r);
    return UINT64_MAX;
}

/* For a message of a page that must repeat the last one. */
static enum status check_last(struct log_replay *r, uint64_t offset, uint64_t hash) {
    if (offset + 1 < r->next)
        return ST_OK;

    r->is_overtaken = offset >= r->next;
    r->is_diverged = !r->is_overtaken && hash != r->last_hash;
    if (r->is_overtaken || r->is_diverged)
        return ST_AGAIN;

    r->is_checked = true;
    r->steps++;
    return ST_OK;
}

enum status replay_add(struct log_replay *r, const struct log_message *m, enum status *outcome_out) {
    const uint64_t hash = XXH64(m->payload.ptr, (size_t)m->payload.len, (uint64_t)m->wall_us);
    *outcome_out = ST_NOT_FOUND;
    if (!r->is_checked)
        return check_last(r, m->offset, hash);
    if (m->offset < r->next || m->offset >= INT64_MAX)
        return ST_OK;

    /* Offsets may have gaps. But if the last message is gone, too, a trim has overtaken this reader. */
    r->steps++;
    if (m->begins_page && r->has_last && m->offset > r->next && r->gap_at != r->next) {
        r->gap_at = r->next;
        r->is_checked = false;
        return ST_AGAIN;
    }

    if (r->phase == REPLAY_BEGIN)
        r->phase = m->offset == 0 ? REPLAY_EXACT : REPLAY_SEARCH;
    if (r->phase == REPLAY_PLAIN && !r->has_last && m->offset == 0)
        r->phase = REPLAY_EXACT;
    if (r->phase == REPLAY_PLAIN && !r->has_last)
        r->changed_wall_ms = r->unread_wall_ms = m->wall_us / US_PER_MS;

    r->next = m->offset + 1;
    r->last_hash = hash;
    r->has_last = true;
    r->batch_max = larger(r->batch_max, m->batch_bytes);

    enum status st = ST_OK;
    if (r->phase == REPLAY_SEARCH)
        search_add(r, m);
    else if (r->phase == REPLAY_RESTORE)
        st = restore_add(r, m, outcome_out);
    else
        st = follow_add(r, m, outcome_out);
    return *outcome_out == ST_NO_MEMORY ? ST_NO_MEMORY : st;
}

bool replay_end_page(struct log_replay *r, uint64_t last_offset) {
    if (r->has_last && r->is_checked)
        search_end_page(r, last_offset);

    const bool is_at_end = r->has_last && r->is_checked && r->next > last_offset;
    if (is_at_end && r->phase == REPLAY_PLAIN)
        r->phase = REPLAY_EXACT;
    return is_at_end && r->phase == REPLAY_EXACT;
}

/* ---- keeping the log short ---- */

bool replay_is_due(const struct log_replay *r) {
    if (r->phase != REPLAY_EXACT || r->has_unknown || !r->range.has_begun)
        return false;

    return r->stale_until > 0 || r->bytes - r->checkpoint_bytes >= window_bytes(r);
}

enum status replay_copy(const struct log_replay *r, struct log_copies *out) {
    ASSERT_ALWAYS(r->phase == REPLAY_EXACT && !r->has_unknown);
    out->rows_left = r->copy_rows_left;
    return r->kind->copy(r->table, r->shadow, out);
}

struct log_label replay_offer_checkpoint(struct log_replay *r, uint64_t nonce) {
    ASSERT_ALWAYS(r->phase == REPLAY_EXACT && r->range.has_begun && r->range.base < r->next);
    r->offered = r->range;
    r->nonce = nonce;
    return (struct log_label){
        .kind = LABEL_CHECKPOINT,
        .nonce = nonce,
        .claim = r->claim,
        .checkpoint = {r->range.base, r->next, r->range.hash, r->batch_max, r->changed_wall_ms}};
}

bool replay_need(struct log_replay *r, bool is_persisted, int64_t now_ms, struct trim_need *out) {
    if (!r->aging.has_begun || now_ms - r->aging_ms >= REPLAY_FLUSH_MS) {
        r->flushed = r->aging;
        r->aging = r->newest;
        r->aging_ms = now_ms;
    }

    const struct replay_range *range = is_persisted ? &r->newest : &r->flushed;
    if (r->phase != REPLAY_EXACT || r->has_unknown || !range->has_begun)
        return false;

    *out = (struct trim_need){range->base, r->bytes - range->bytes_before, r->batch_max};
    return true;
}

struct log_label replay_offer_claim(struct log_replay *r, const struct trim_claim *claim, uint64_t nonce) {
    ASSERT_ALWAYS(claim->serial == r->claim.serial + 1 && claim->debts > 0);
    r->nonce = nonce;
    r->owns_claim = false;
    return (struct log_label){.kind = LABEL_TRIM, .nonce = nonce, .claim = *claim};
}
