#include "backend/iggy/topic_log/labels.h"

#include "base/le.h"
#include "iggy/tlv.h"

#define KEY          "log"
#define NUMBER_BYTES 8

/* The numbers after the kind. A claim ends before AT_BASE. */
enum {
    AT_NONCE,
    AT_SERIAL,
    AT_FIRST,
    AT_DEBTS,
    AT_WALL,
    AT_RAISED,
    AT_BASE,
    AT_END,
    AT_HASH,
    AT_BATCH_MAX,
    AT_CHANGED,
    NUMBERS_MAX
};

static int32_t numbers_count(enum label_kind kind) {
    if (kind == LABEL_CHECKPOINT)
        return NUMBERS_MAX;
    return kind == LABEL_TRIM ? AT_BASE : 0;
}

int32_t label_write(const struct log_label *label, uint8_t out[LABEL_BYTES_MAX]) {
    ASSERT_ALWAYS(label->kind > LABEL_NONE && label->kind < LABEL_UNKNOWN);
    const uint64_t numbers[NUMBERS_MAX] = {[AT_NONCE] = label->nonce,
                                           [AT_SERIAL] = label->claim.serial,
                                           [AT_FIRST] = label->claim.first,
                                           [AT_DEBTS] = label->claim.debts,
                                           [AT_WALL] = (uint64_t)label->claim.wall_ms,
                                           [AT_RAISED] = (uint64_t)label->claim.raised_wall_ms,
                                           [AT_BASE] = label->checkpoint.base,
                                           [AT_END] = label->checkpoint.end,
                                           [AT_HASH] = label->checkpoint.hash,
                                           [AT_BATCH_MAX] = (uint64_t)label->checkpoint.batch_max,
                                           [AT_CHANGED] = (uint64_t)label->checkpoint.changed_wall_ms};

    uint8_t value[1 + sizeof numbers] = {(uint8_t)label->kind};
    const int32_t count = numbers_count(label->kind);
    for (int32_t i = 0; i < count; i++)
        le_set64(&value[1 + i * NUMBER_BYTES], numbers[i]);

    const struct tlv_entry entry = {.key_kind = TLV_STRING,
                                    .value_kind = TLV_RAW,
                                    .key = {(const uint8_t *)KEY, sizeof KEY - 1},
                                    .value = {value, 1 + count * NUMBER_BYTES}};
    return (int32_t)(tlv_write(out, &entry) - out);
}

struct log_label label_read(struct bytes headers) {
    const struct log_label unknown = {.kind = LABEL_UNKNOWN};
    struct tlv_entry entry;
    if (headers.len <= 0 || tlv_check(headers) || !tlv_find(headers, STR(KEY), &entry))
        return (struct log_label){.kind = LABEL_NONE};
    if (entry.value.ptr[0] == LABEL_NONE || entry.value.ptr[0] >= LABEL_UNKNOWN)
        return unknown;

    const enum label_kind kind = entry.value.ptr[0];
    const int32_t count = numbers_count(kind);
    if (entry.value.len != 1 + count * NUMBER_BYTES)
        return unknown;

    /* The limit keeps all sums and differences of these numbers in range. */
    uint64_t n[NUMBERS_MAX] = {0};
    for (int32_t i = 0; i < count; i++) {
        n[i] = le_get64(&entry.value.ptr[1 + i * NUMBER_BYTES]);
        if (i != AT_NONCE && i != AT_HASH && n[i] > INT64_MAX / 4)
            return unknown;
    }
    if (kind == LABEL_CHECKPOINT && n[AT_BASE] >= n[AT_END])
        return unknown;

    return (struct log_label){
        .kind = kind,
        .nonce = n[AT_NONCE],
        .claim = {n[AT_SERIAL], n[AT_FIRST], n[AT_DEBTS], (int64_t)n[AT_WALL], (int64_t)n[AT_RAISED]},
        .checkpoint = {n[AT_BASE], n[AT_END], n[AT_HASH], (int64_t)n[AT_BATCH_MAX], (int64_t)n[AT_CHANGED]}};
}
