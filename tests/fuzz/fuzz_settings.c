/* The input is the content of a file, and then the value of every setting that is not a path. */
#include "base/utf8.h"
#include "config/config_impl.h"
#include "config/text.h"
#include "kafka/configs/defaults.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_as(const struct variable *variable, const char *text) {
    struct value_type type = variable->type;
    char why[VALUE_WHY_BYTES] = "", *clean;
    union {
        int64_t number;
        struct value_fsync largest;
    } field;

    type.unit = variable_unit(variable->name);
    if (type.kind == VALUE_FILE || type.kind == VALUE_PATH || value_clean(&type, text, NULL, &clean, why))
        return;

    if (value_parse(&type, clean, &field, why))
        ASSERT_ALWAYS(strncmp(why, "must be ", 8) == 0);
    else if ((type.kind == VALUE_NUMBER || type.kind == VALUE_SIZE) && strcasecmp(clean, "auto") != 0)
        ASSERT_ALWAYS(field.number >= type.limits.least && field.number <= type.limits.most);
    text_free(clean);
}

static void read_as_topic_defaults(const char *text) {
    struct arena a;
    struct setting_list list;
    struct str problem = STR_NULL;
    struct topic_rules rules = topic_rules_standard();
    arena_init(&a, NULL, 0, SIZE_MAX);

    if (kafka_topic_defaults(&(struct kafka_settings){.accept_compact = true}, &a, text, &list, &problem))
        ASSERT_ALWAYS(problem.len > 0);
    else
        topic_rules_set_all(&rules, list);
    ASSERT_ALWAYS(rules.segment_bytes >= 1 << 20 && rules.retention_ms != 0 && rules.dirty_ratio_min <= 1);
    arena_release(&a);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const char *why;
    char *text;
    if (size == 0 || size > TEXT_FILE_BYTES_MAX ||
        text_decode((struct bytes){data, (int32_t)size}, TEXT_PLAIN, &text, &why))
        return 0;

    const struct str typed = str_of(text), clean = text_clean(typed);
    const bool is_converted = (uint8_t)text[0] != data[0];
    ASSERT_ALWAYS(!is_converted || utf8_is_valid(clean.ptr, (size_t)clean.len));
    ASSERT_ALWAYS(str_equal(typed, clean) == !text_flaw(typed));

    for (int v = 0; v < CONFIG_COUNT; v++)
        read_as(&config_variables[v], text);
    read_as_topic_defaults(text);
    text_free(text);
    return 0;
}
