#include "cluster/roster.h"

#include "base/mem.h"

void roster_release(struct cluster_roster *roster) {
    mem_free(roster->self.memory);
    for (int32_t i = 0; i < roster->rows_count; i++)
        mem_free(roster->rows[i].memory);
}

enum status roster_row_describe(struct roster_row *row, struct bytes body) {
    struct cluster_listener *all = mem_take(CLUSTER_LISTENERS_MAX * sizeof *all + (size_t)body.len);
    if (!all)
        return ST_NO_MEMORY;

    int32_t count = 0;
    body.ptr = memcpy(all + CLUSTER_LISTENERS_MAX, body.ptr, (size_t)body.len);
    while (count < CLUSTER_LISTENERS_MAX && format_next_listener(&body, &all[count])) {
        if (str_equal(all[count].name, FORMAT_RACK))
            row->gateway.rack = all[count].host;
        else if (!str_equal(all[count].name, FORMAT_VIEW))
            count++;
    }

    row->gateway.listeners = row->memory = all;
    row->gateway.listeners_count = count;
    return ST_OK;
}

bool roster_row_outranks(const struct roster_row *a, const struct roster_row *b) {
    return a->joined != b->joined ? a->joined > b->joined : a->incarnation > b->incarnation;
}

static void set_state(struct cluster_roster *roster, struct roster_row *row, enum roster_state state) {
    roster->has_changed |= (row->state == ROSTER_LIVE) != (state == ROSTER_LIVE);
    roster->has_changed |= (row->state == ROSTER_STANDBY) != (state == ROSTER_STANDBY);
    row->state = state;
}

struct roster_row *roster_row_of(struct cluster_roster *roster, uint64_t incarnation) {
    struct roster_row *spare = NULL;
    for (int32_t i = 0; i < roster->rows_count; i++) {
        struct roster_row *row = &roster->rows[i];
        if (row->incarnation == incarnation)
            return row;
        if (row->state != ROSTER_LIVE && (!spare || row->heard_ms < spare->heard_ms))
            spare = row;
    }

    if (roster->rows_count < ROSTER_ROWS_MAX)
        spare = &roster->rows[roster->rows_count++];
    if (spare) {
        mem_free(spare->memory);
        *spare = (struct roster_row){
            .gateway.node_id = -1, .incarnation = incarnation, .heard_ms = roster->context->now_ms};
    }
    return spare;
}

/* After a HELLO or standby of `row`: ends the twins that lose against it. False: a twin wins. */
static bool displace_twins(struct cluster_roster *roster, const struct roster_row *row) {
    bool wins = row->gateway.node_id != roster->self.gateway.node_id || roster->self.state != ROSTER_LIVE;

    for (int32_t i = 0; i < roster->rows_count; i++) {
        struct roster_row *twin = &roster->rows[i];
        if (twin == row || twin->gateway.node_id != row->gateway.node_id || twin->state == ROSTER_GONE)
            continue;

        if (twin->state == ROSTER_JOINING || roster_row_outranks(row, twin))
            set_state(roster, twin, ROSTER_GONE);
        else
            wins = false;
    }
    return wins;
}

/*
 * The latest time at which a record can have been sent. The last HELLO of a dead gateway may become readable
 * only after an election, and must not count as a sign of life from that time.
 */
static int64_t sent_ms_max(const struct roster_row *row, const struct cluster_record *r, int64_t now_ms) {
    if (row->state != ROSTER_LIVE || now_ms - row->read_ms > UINT16_MAX)
        return now_ms;
    return MIN(now_ms, row->read_ms + (uint16_t)(r->sent_ms - row->sent_ms));
}

void roster_note(struct cluster_roster *roster, struct roster_row *row, const struct cluster_record *r,
                 bool is_fresh) {
    assert(r->serial > row->serial);
    if (row->gateway.node_id < 0)
        row->gateway.node_id = r->node_id;
    row->serial = r->serial;
    row->joined = r->joined >= 0 ? r->joined : r->mark.offset;
    row->heard_ms = MAX(row->heard_ms, sent_ms_max(row, r, roster->context->now_ms));
    row->read_ms = roster->context->now_ms;
    row->sent_ms = r->sent_ms;
    row->held = r->held;
    row->refused = r->refused;
    row->reach = r->reach;
    row->has_left = r->type == FORMAT_BYE;
    row->is_after_view = true;

    if (r->type == FORMAT_JOIN && r->refused != UINT16_MAX)
        set_state(roster, row, ROSTER_JOINING);
    else if (r->type == FORMAT_BYE || !displace_twins(roster, row))
        set_state(roster, row, ROSTER_GONE);
    else if (is_fresh && (row->memory || roster_row_describe(row, r->body) == ST_OK))
        set_state(roster, row, r->type == FORMAT_JOIN ? ROSTER_STANDBY : ROSTER_LIVE);
    else if (row->state != ROSTER_LIVE)
        set_state(roster, row, ROSTER_UNSURE);
}

static int64_t expiry_ms(const struct cluster_roster *roster, const struct roster_row *row) {
    const struct cluster_settings *settings = &roster->context->settings;
    bool is_twin = row->gateway.node_id == settings->self.node_id;
    return row->heard_ms + (is_twin ? settings->restart_ms : settings->silence_ms);
}

void roster_excuse(struct cluster_roster *roster, int64_t excused_ms, int64_t left_ms) {
    const struct cluster_context *x = roster->context;
    const int64_t heard_ms_max = x->now_ms - MAX(x->settings.silence_ms - left_ms, 0);
    for (int32_t i = 0; i < roster->rows_count; i++) {
        struct roster_row *row = &roster->rows[i];
        row->heard_ms = MAX(row->heard_ms, MIN(row->heard_ms + excused_ms, heard_ms_max));
    }
}

void roster_expire(struct cluster_roster *roster, int64_t sent_ms) {
    for (int32_t i = 0; i < roster->rows_count; i++)
        if (sent_ms >= expiry_ms(roster, &roster->rows[i]))
            set_state(roster, &roster->rows[i], ROSTER_GONE);
}

const struct roster_row *roster_find(const struct cluster_roster *roster, int32_t node_id) {
    const struct roster_row *last = NULL;
    if (node_id == roster->self.gateway.node_id)
        return &roster->self;

    for (const struct roster_row *row = roster->rows; row < roster->rows + roster->rows_count; row++) {
        if (row->gateway.node_id != node_id || !row->memory)
            continue;
        if (row->state == ROSTER_LIVE)
            return row;
        if (!last || row->heard_ms > last->heard_ms)
            last = row;
    }
    return last;
}

int64_t roster_expiry_ms(const struct cluster_roster *roster, int64_t after_ms) {
    int64_t first_ms = INT64_MAX;
    for (int32_t i = 0; i < roster->rows_count; i++) {
        int64_t at_ms = expiry_ms(roster, &roster->rows[i]);
        if (roster->rows[i].state != ROSTER_GONE && at_ms > after_ms)
            first_ms = MIN(first_ms, at_ms);
    }
    return first_ms;
}

bool roster_may_hold(struct cluster_roster *roster, uint64_t incarnation, int32_t slot) {
    if (incarnation == roster->self.incarnation)
        return false;

    struct roster_row *row = roster_row_of(roster, incarnation);
    if (row && row->serial == 0)
        row->held |= slot_bit(slot);
    return !row || (row->state != ROSTER_GONE && (row->held & slot_bit(slot)));
}

uint16_t roster_held(const struct cluster_roster *roster) {
    uint16_t held = 0;
    for (int32_t i = 0; i < roster->rows_count; i++)
        if (roster->rows[i].state != ROSTER_GONE)
            held |= roster->rows[i].held;
    return held;
}

int32_t roster_live(const struct cluster_roster *roster, const struct roster_row *out[CLUSTER_GATEWAYS_MAX]) {
    int32_t count = 1;
    out[0] = &roster->self;

    for (int32_t i = 0; i < roster->rows_count && count < CLUSTER_GATEWAYS_MAX; i++) {
        const struct roster_row *row = &roster->rows[i];
        if (row->state != ROSTER_LIVE || row->gateway.node_id == roster->self.gateway.node_id)
            continue;

        int32_t place = count++;
        for (; place > 0 && out[place - 1]->gateway.node_id > row->gateway.node_id; place--)
            out[place] = out[place - 1];
        out[place] = row;
    }
    return count;
}
