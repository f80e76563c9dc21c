#include "backend/iggy/commits/edit.h"

#include "base/clock.h"
#include "base/mem.h"

#define EDIT_BYTES_MAX ((size_t)64 << 20)
#define PIECE_BYTES    (128 << 10) /* a larger edit takes several writes of the log */

/* ---- reading ---- */

bool entries_get(const struct cluster_log *log, struct str group, struct entry_key key,
                 struct commit_entry *out) {
    uint8_t raw[ENTRY_KEY_BYTES];
    entry_key_write(&key, raw);

    const struct bytes written = {raw, sizeof raw};
    const struct bytes value = slot_table_get(cluster_log_table(log, cluster_slot_of(group)), group, written);
    return entry_parse(written, value, out);
}

int64_t entries_offset(const struct cluster_log *log, struct str group, struct entry_key key) {
    struct commit_entry e;
    key.kind = ENTRY_OFFSET;
    return entries_get(log, group, key, &e) ? e.logged.offset : NO_OFFSET;
}

struct mirror_note entries_note(const struct cluster_log *log, struct str group, struct entry_key key) {
    struct commit_entry e;
    key.kind = ENTRY_NOTE;
    return entries_get(log, group, key, &e) ? e.note : NOTE_BLANK;
}

static bool group_visit(const struct slot_group *g, entries_fn *fn, void *user) {
    bool is_whole = true;
    for (size_t i = 0; g && i < slot_group_count(g); i++) {
        const struct slot_pair pair = slot_group_at(g, i);
        struct commit_entry e;
        if (!entry_parse(pair.key, pair.value, &e))
            is_whole &= pair.key.len > 0 && pair.key.ptr[0] == CLUSTER_LOG_MEMBERS;
        else if (fn)
            fn(user, slot_group_name(g), &e);
    }
    return is_whole;
}

bool entries_of_slot(const struct cluster_log *log, int32_t slot, entries_fn *fn, void *user) {
    const struct slot_table *table = cluster_log_table(log, slot);
    bool is_whole = true;
    for (size_t i = 0; i < slot_table_count(table); i++)
        is_whole &= group_visit(slot_table_at(table, i), fn, user);
    return is_whole;
}

void entries_of_group(const struct cluster_log *log, struct str group, entries_fn *fn, void *user) {
    group_visit(slot_table_find(cluster_log_table(log, cluster_slot_of(group)), group), fn, user);
}

static void offset_count(void *count, struct str, const struct commit_entry *e) {
    *(int32_t *)count += e->key.kind == ENTRY_OFFSET;
}

int32_t entries_count_offsets(const struct cluster_log *log, struct str group) {
    int32_t count = 0;
    entries_of_group(log, group, offset_count, &count);
    return count;
}

const struct listed_topic *entry_listed_topic(const struct commit_entry *e, const struct listing *list) {
    assert(e->key.kind == ENTRY_OFFSET);
    const struct listed_topic *t = listing_find(list, e->logged.topic);
    bool is_same = t && uuid_equal(&t->facts.id, &e->key.topic_id);
    return is_same && (uint32_t)e->key.partition < t->facts.partitions_count ? t : NULL;
}

/* ---- writing ---- */

void edit_init(struct entries_edit *edit, uint64_t tenure, struct str group) {
    *edit = (struct entries_edit){.tenure = tenure};
    arena_init(&edit->memory, NULL, 0, EDIT_BYTES_MAX);
    edit->group = arena_text(&edit->memory, group);
    edit->status = edit->group.len < 0 ? ST_NO_MEMORY : ST_OK;
}

void edit_release(struct entries_edit *edit) {
    arena_release(&edit->memory);
    mem_free(edit->changes);
    edit->changes = NULL;
}

/* Returns the room for the value; NULL: no memory. */
static uint8_t *edit_add(struct entries_edit *edit, const struct entry_key *key, int32_t value_bytes) {
    uint8_t *raw = arena_take(&edit->memory, ENTRY_KEY_BYTES + (size_t)value_bytes);
    if (!raw || !MEM_RESERVE(edit->changes, edit->room, edit->count + 1)) {
        edit->status = ST_NO_MEMORY;
        return NULL;
    }

    entry_key_write(key, raw);
    edit->changes[edit->count++] =
        (struct slot_change){.action = value_bytes > 0 ? SLOT_SET : SLOT_DELETE_KEY,
                             .group = edit->group,
                             .key = {raw, ENTRY_KEY_BYTES},
                             .value = {raw + ENTRY_KEY_BYTES, value_bytes}};
    return raw + ENTRY_KEY_BYTES;
}

void edit_set(struct entries_edit *edit, const struct commit_entry *e) {
    uint8_t *value = edit_add(edit, &e->key, entry_value_bytes(e));
    if (value)
        entry_value_write(e, value);
}

void edit_delete(struct entries_edit *edit, struct entry_key key) {
    edit_add(edit, &key, 0);
}

void edit_note(struct entries_edit *edit, struct entry_key key, const struct mirror_note *note) {
    key.kind = ENTRY_NOTE;
    if (note_is_blank(note))
        edit_delete(edit, key);
    else
        edit_set(edit, &(struct commit_entry){.key = key, .note = *note});
}

struct edit_piece {
    struct cluster_log_write write;
    struct entries_edit *edit;
};

static void edit_advance(struct entries_edit *edit, enum status st) {
    edit->status = edit->status ? edit->status : st;
    if (op_join_arrive(&edit->join))
        op_complete(&edit->op, edit->status);
}

static void piece_on_written(struct op *op) {
    edit_advance(container_of(op, struct edit_piece, write.op)->edit, op->status);
}

/* The index after the last change of the piece that begins at `at`. */
static int32_t piece_end(const struct entries_edit *edit, int32_t at) {
    for (int32_t bytes = 0; at < edit->count; at++) {
        const struct slot_change *c = &edit->changes[at];
        if (bytes >= PIECE_BYTES && !(c->key.ptr[0] == ENTRY_NOTE && c[-1].key.ptr[0] == ENTRY_OFFSET))
            break;
        bytes += c->group.len + c->key.len + c->value.len;
    }
    return at;
}

void edit_start(struct entries_edit *edit, struct cluster_log *log, int64_t deadline_ms, op_fn *done) {
    op_init(&edit->op, cluster_log_loop(log)->loop, done);
    op_start(&edit->op, NULL);
    op_join_init(&edit->join);

    for (int32_t at = 0; at < edit->count && !edit->status;) {
        struct edit_piece *piece = arena_take(&edit->memory, sizeof *piece);
        if (!piece) {
            edit->status = ST_NO_MEMORY;
            break;
        }

        piece->edit = edit;
        piece->write = (struct cluster_log_write){.slot = cluster_slot_of(edit->group),
                                                  .tenure = edit->tenure,
                                                  .changes = &edit->changes[at],
                                                  .changes_count = piece_end(edit, at) - at,
                                                  .deadline_ms = deadline_ms};
        at += piece->write.changes_count;
        op_join_add(&edit->join);
        op_init(&piece->write.op, edit->op.loop, piece_on_written);
        cluster_log_write(log, &piece->write);
    }
    edit_advance(edit, ST_OK);
}

static void background_on_written(struct op *op) {
    struct entries_edit *edit = container_of(op, struct entries_edit, op);
    edit_release(edit);
    mem_free(edit);
}

void edit_delete_in_background(struct cluster_log *log, struct str group, struct entry_key key) {
    struct entries_edit *edit = mem_take(sizeof *edit);
    if (!edit)
        return;

    edit_init(edit, cluster_log_tenure(log, cluster_slot_of(group)), group);
    edit_delete(edit, key);
    edit_start(edit, log, clock_ms() + CALL_MS, background_on_written);
}
