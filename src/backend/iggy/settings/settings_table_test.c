#include "backend/iggy/settings/settings_table.h"

#include "base/le.h"
#include "testing/test.h"

static const uint8_t golden[] = "kts\1"
                                "0123456789abcdef"
                                "\2\0\0\0\0\0\0\0"
                                "\7\0\0\0\0\0\0\0"
                                "\1\0\12\0segment.ms\2\0"
                                "50";

TEST(a_settings_record_is_read_whole_and_every_cut_is_refused) {
    struct settings_table table = {0};
    uint64_t nonce = 0;
    for (int32_t len = 0; len <= (int32_t)sizeof golden; len++)
        CHECK_EQ(settings_table_apply(&table, (struct bytes){golden, len}, &nonce),
                 len == sizeof golden - 1 ? ST_OK : ST_INVALID);

    struct uuid id;
    memcpy(id.b, golden + 4, sizeof id.b);
    const struct settings_entry entry = settings_table_find(&table, &id);
    CHECK(entry.revision == 2 && nonce == 7 && entry.settings.count == 1);
    CHECK(str_equal(setting_value(entry.settings, STR("segment.ms")), STR("50")));
    settings_table_release(&table);
}

static enum status apply_large(struct settings_table *table, uint32_t topic, uint64_t revision) {
    static const char text[INT16_MAX];
    const struct backend_setting setting = {STR("k"), {text, sizeof text}};
    struct settings_entry entry = {.revision = revision, .settings = {&setting, 1}};
    le_set32(entry.id.b, topic);

    struct arena a;
    struct bytes record = BYTES_NULL;
    arena_init(&a, NULL, 0, SETTINGS_RECORD_BYTES_MAX);
    CHECK_EQ(settings_record_write(&entry, &a, &record), ST_OK);
    const enum status st = settings_table_apply(table, record, &entry.nonce);
    arena_release(&a);
    return st;
}

TEST(a_full_settings_table_takes_a_new_topic_only_after_a_deletion) {
    struct settings_table table = {0};
    CHECK_EQ(apply_large(&table, 9, 1), ST_OK);
    CHECK_EQ(apply_large(&table, 1, 1), ST_OK);
    table.bytes = SETTINGS_TABLE_BYTES_MAX;

    CHECK_EQ(apply_large(&table, 5, 1), ST_POLICY);
    CHECK_EQ(apply_large(&table, 9, 1), ST_AGAIN);
    CHECK_EQ(apply_large(&table, 9, 2), ST_OK);
    CHECK_EQ(apply_large(&table, 1, REVISION_DELETED), ST_OK);
    CHECK_EQ(apply_large(&table, 5, 1), ST_OK);
    settings_table_release(&table);
}
