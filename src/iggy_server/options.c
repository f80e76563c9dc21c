#include "iggy_server/options.h"

#include <stdckdint.h>

#include "base/le.h"
#include "iggy/errors.h"

#define IGGY_SCOPE(scope) IGGY_RESOURCE_##scope
#define CHANGES           OPTION_CHANGES
#define RESETS            OPTION_RESETS
#define SECRET            OPTION_SECRET
#define READ_ONLY         OPTION_READ_ONLY
#define CRITICAL          OPTION_CRITICAL
#define INTERNAL          OPTION_INTERNAL
#define NUMBER(n)         .standard = OPTION_STANDARD_NUMBER, .number = (n)
#define TEXT(t)           .standard = OPTION_STANDARD_TEXT, .text = {(t), sizeof(t) - 1}
#define NONE              .standard = OPTION_STANDARD_NONE
#define BETWEEN(a, b)     .least = (a), .most = (b)
#define ONE_OF(list)      .choices = (list)
#define ANY               .most = 0
#define ALL \
    { 0, UINT32_MAX }
#define SINCE(v) \
    { (v), UINT32_MAX }
#define BEFORE(v) \
    { 0, (v)-1 }

static const struct option options[] = {
#define OPTION(scope_, key_, kind_, standard_, limits_, flags_, versions_, help_) \
    {.scope = IGGY_SCOPE(scope_),                                                 \
     .key = {#key_, sizeof #key_ - 1},                                            \
     .kind = TLV_##kind_,                                                         \
     standard_,                                                                   \
     limits_,                                                                     \
     .flags = (flags_),                                                           \
     .on = versions_,                                                             \
     .help = (help_)},
#include "iggy_server/options.def"
#undef OPTION
};

const struct option *options_all(size_t *count_out) {
    *count_out = COUNT_OF(options);
    return options;
}

const struct option *option_find(uint8_t scope, uint32_t version, struct str key) {
    for (size_t i = 0; i < COUNT_OF(options); i++)
        if (options[i].scope == scope && option_is_on(&options[i], version) && str_equal(options[i].key, key))
            return &options[i];
    return NULL;
}

/* ---- names ---- */

static uint32_t check_block(const struct iggy_update_resource_req *in, uint32_t version, bool created) {
    struct tlv_entry e;
    enum status st = tlv_check_options(in->options);
    if (st)
        return st == ST_TOO_BIG ? IGGY_ERR_OPTIONS_BLOCK_TOO_LARGE : IGGY_ERR_INVALID_COMMAND;
    bool is_empty = in->options.len <= 0 && in->reset_count == 0;
    bool repeats = false; /* an option to reset is named twice, or is set as well */
    for (uint32_t i = 0; i < in->reset_count && !repeats; i++) {
        repeats = tlv_find(in->options, in->reset[i].key, &e);
        for (uint32_t k = 0; k < i && !repeats; k++)
            repeats = str_equal(in->reset[k].key, in->reset[i].key);
    }
    return repeats || (is_empty && !created && version >= IGGY_0_12_0) ? IGGY_ERR_INVALID_COMMAND : 0;
}

static uint32_t check_key(const struct option *o, uint32_t version, bool created, bool is_reset) {
    bool changes = o && (o->flags & OPTION_CHANGES), resets = o && (o->flags & OPTION_RESETS);
    if (!o || (version < IGGY_0_12_0 && !created && !changes))
        return IGGY_ERR_UNSUPPORTED_OPTION_KEY;
    if (o->flags & (OPTION_READ_ONLY | OPTION_INTERNAL))
        return IGGY_ERR_READ_ONLY_OPTION;
    if (!created && !changes)
        return IGGY_ERR_OPTION_NOT_UPDATABLE;
    if (is_reset && !resets)
        return IGGY_ERR_OPTION_NOT_RESETTABLE;
    /* the request has a field for it: name, status */
    bool is_field = version >= IGGY_0_12_0 && changes && !resets;
    return created && is_field ? IGGY_ERR_INVALID_OPTION_VALUE : 0;
}

uint32_t options_check(const struct iggy_update_resource_req *in, uint32_t version, bool created) {
    /* Iggy's order: of several errors the client gets the first in this list. */
    static const uint32_t order[] = {IGGY_ERR_UNSUPPORTED_OPTION_KEY, IGGY_ERR_READ_ONLY_OPTION,
                                     IGGY_ERR_OPTION_NOT_UPDATABLE, IGGY_ERR_OPTION_NOT_RESETTABLE,
                                     IGGY_ERR_INVALID_OPTION_VALUE};
    size_t first = COUNT_OF(order);
    struct bytes left = in->options;
    struct tlv_entry e;
    uint32_t code = check_block(in, version, created);
    if (code)
        return code;
    for (uint32_t i = 0;; i++) {
        bool is_reset = i < in->reset_count;
        if (!is_reset && tlv_next(&left, &e))
            break;
        struct str key = is_reset ? in->reset[i].key : (struct str){(const char *)e.key.ptr, e.key.len};
        code = check_key(option_find(in->scope, version, key), version, created, is_reset);
        for (size_t k = 0; code && k < first; k++)
            if (order[k] == code)
                first = k;
    }
    return first < COUNT_OF(order) ? order[first] : 0;
}

/* ---- values ---- */

size_t option_number_bytes(uint8_t kind, uint64_t number, uint8_t out[8]) {
    static const uint8_t widths[] = {
        [TLV_BOOL] = 1, [TLV_U8] = 1, [TLV_U16] = 2, [TLV_U32] = 4, [TLV_U64] = 8};
    le_set64(out, number);
    return kind < COUNT_OF(widths) ? widths[kind] : 0;
}

static bool number_parse(const struct option *o, struct str text, uint64_t *out) {
    bool is_true = str_equal(text, STR("true"));
    *out = is_true;
    if (o->kind == TLV_BOOL && (is_true || str_equal(text, STR("false"))))
        return true;
    for (int32_t i = 0; i < text.len; i++) {
        uint64_t digit = (uint64_t)(uint8_t)text.ptr[i] - '0';
        if (digit > 9 || ckd_mul(out, *out, 10) || ckd_add(out, *out, digit))
            return false;
    }
    return text.len > 0;
}

bool option_number(const struct option *o, const struct tlv_entry *e, uint64_t *out) {
    uint64_t n = 0;
    bool good = e->value_kind == TLV_STRING
                    ? number_parse(o, (struct str){(const char *)e->value.ptr, e->value.len}, &n)
                    : e->value_kind == o->kind && tlv_uint(e, &n);
    if (!good || (o->most != 0 && (n < o->least || n > o->most)))
        return false;
    *out = n;
    return true;
}

bool option_text(const struct option *o, const struct tlv_entry *e, struct str *out) {
    struct str text = {(const char *)e->value.ptr, e->value.len}, choice;
    struct str choices = o->choices ? str_of(o->choices) : STR_NULL;
    bool allowed = !o->choices;
    while (!allowed && str_next_part(&choices, '|', &choice))
        allowed = str_equal(choice, text);
    if (!allowed || e->value_kind != TLV_STRING || !tlv_is_typed(e))
        return false;
    *out = text;
    return true;
}
