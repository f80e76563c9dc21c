#include "backend/iggy/commits/entries.h"

#include "base/le.h"

#define VERSION           1
#define OFFSET_HEAD_BYTES 22
#define NOTE_HEAD_BYTES   25
#define DOUBT_BYTES       16
#define NUMBER_BYTES      9

void entry_key_write(const struct entry_key *key, uint8_t out[ENTRY_KEY_BYTES]) {
    out[0] = (uint8_t)key->kind;
    memcpy(out + 1, key->topic_id.b, sizeof key->topic_id.b);
    le_set32(out + 17, (uint32_t)key->partition);
}

int32_t entry_value_bytes(const struct commit_entry *e) {
    if (e->key.kind == ENTRY_OFFSET)
        return OFFSET_HEAD_BYTES + e->logged.topic.len + e->logged.metadata.len;
    return e->key.kind == ENTRY_NOTE ? NOTE_HEAD_BYTES + e->note.doubts_count * DOUBT_BYTES : NUMBER_BYTES;
}

static void offset_write(const struct logged_offset *o, uint8_t *out) {
    ASSERT_ALWAYS(o->offset >= 0 && o->topic.len > 0 && o->topic.len <= UINT8_MAX && o->metadata.len >= 0);
    le_set64(out + 1, (uint64_t)o->offset);
    le_set64(out + 9, (uint64_t)o->wall_ms);
    le_set32(out + 17, (uint32_t)o->leader_epoch);
    out[21] = (uint8_t)o->topic.len;

    memcpy(out + OFFSET_HEAD_BYTES, o->topic.ptr, (size_t)o->topic.len);
    if (o->metadata.len > 0)
        memcpy(out + OFFSET_HEAD_BYTES + o->topic.len, o->metadata.ptr, (size_t)o->metadata.len);
}

static void note_write(const struct mirror_note *n, uint8_t *out) {
    le_set64(out + 1, (uint64_t)n->settled);
    le_set64(out + 9, (uint64_t)n->announced);
    le_set64(out + 17, (uint64_t)n->doubted_wall_ms);

    out += NOTE_HEAD_BYTES;
    for (int32_t i = 0; i < n->doubts_count; i++, out += DOUBT_BYTES) {
        le_set64(out, (uint64_t)n->doubts[i].first);
        le_set64(out + 8, (uint64_t)n->doubts[i].last);
    }
}

void entry_value_write(const struct commit_entry *e, uint8_t *out) {
    out[0] = VERSION;
    if (e->key.kind == ENTRY_OFFSET)
        offset_write(&e->logged, out);
    else if (e->key.kind == ENTRY_NOTE)
        note_write(&e->note, out);
    else
        le_set64(out + 1, (uint64_t)e->number);
}

static bool offset_parse(struct bytes value, struct logged_offset *out) {
    const uint8_t *p = value.ptr;
    if (value.len < OFFSET_HEAD_BYTES || value.len < OFFSET_HEAD_BYTES + p[21])
        return false;

    const char *texts = (const char *)p + OFFSET_HEAD_BYTES;
    *out = (struct logged_offset){.offset = (int64_t)le_get64(p + 1),
                                  .wall_ms = (int64_t)le_get64(p + 9),
                                  .leader_epoch = (int32_t)le_get32(p + 17),
                                  .topic = {texts, p[21]},
                                  .metadata = {texts + p[21], value.len - OFFSET_HEAD_BYTES - p[21]}};
    return out->offset >= 0 && out->wall_ms >= 0 && out->topic.len > 0;
}

static bool note_parse(struct bytes value, struct mirror_note *out) {
    const uint8_t *p = value.ptr;
    int32_t rest = value.len - NOTE_HEAD_BYTES;
    if (rest < 0 || rest % DOUBT_BYTES != 0 || rest > NOTE_DOUBTS_MAX * DOUBT_BYTES)
        return false;

    *out = (struct mirror_note){.settled = (int64_t)le_get64(p + 1),
                                .announced = (int64_t)le_get64(p + 9),
                                .doubted_wall_ms = (int64_t)le_get64(p + 17),
                                .doubts_count = rest / DOUBT_BYTES};
    p += NOTE_HEAD_BYTES;
    for (int32_t i = 0; i < out->doubts_count; i++, p += DOUBT_BYTES) {
        out->doubts[i] = (struct note_doubt){(int64_t)le_get64(p), (int64_t)le_get64(p + 8)};
        if (out->doubts[i].first < NO_OFFSET || out->doubts[i].first > out->doubts[i].last)
            return false;
    }
    return out->settled >= NO_OFFSET && out->announced >= NO_WRITE && out->doubted_wall_ms >= 0;
}

bool entry_parse(struct bytes key, struct bytes value, struct commit_entry *out) {
    if (key.len != ENTRY_KEY_BYTES || value.len < NUMBER_BYTES || value.ptr[0] != VERSION)
        return false;

    out->key = (struct entry_key){.kind = key.ptr[0], .partition = (int32_t)le_get32(key.ptr + 17)};
    memcpy(out->key.topic_id.b, key.ptr + 1, sizeof out->key.topic_id.b);
    if (out->key.partition < 0)
        return false;

    switch (out->key.kind) {
    case ENTRY_OFFSET:
        return offset_parse(value, &out->logged);
    case ENTRY_NOTE:
        return note_parse(value, &out->note);
    case ENTRY_EMPTIED:
    case ENTRY_IMPORTED:
        out->number = (int64_t)le_get64(value.ptr + 1);
        return value.len == NUMBER_BYTES && (out->key.kind == ENTRY_IMPORTED || out->number >= 0);
    }
    return false;
}
