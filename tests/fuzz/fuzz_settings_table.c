/* Any bytes as a record of the settings log. An entry is written as the same bytes, and counts only once. */
#include "backend/iggy/settings/group_settings.h"
#include "backend/iggy/settings/settings_table.h"

#define AT_ID 4

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct settings_table table = {0};
    struct arena a;
    uint64_t nonce = 0;
    arena_init(&a, NULL, 0, (size_t)SETTINGS_RECORD_BYTES_MAX * 4);

    if (!settings_table_apply(&table, (struct bytes){data, (int32_t)size}, &nonce) && table.rows.count > 0) {
        struct uuid id;
        memcpy(id.b, data + AT_ID, sizeof id.b);
        struct settings_entry entry = settings_table_find(&table, &id);
        struct topic_rules rules = topic_rules_standard();
        topic_rules_set_defaults(&rules, (struct setting_list){0}, entry.settings, 1);
        for (int32_t i = 0; i < entry.settings.count; i++) {
            const struct backend_group_settings group = group_settings_parse(entry.settings.items[i].value);
            ASSERT_ALWAYS(group.session_ms >= 0 && group.heartbeat_ms >= 0);
        }

        struct bytes again = BYTES_NULL;
        ASSERT_ALWAYS(settings_record_write(&entry, &a, &again) == ST_OK);
        ASSERT_ALWAYS((size_t)again.len == size && memcmp(again.ptr, data, size) == 0);
        ASSERT_ALWAYS(settings_table_apply(&table, again, &nonce) == ST_AGAIN);

        entry = (struct settings_entry){.id = id, .revision = REVISION_DELETED};
        ASSERT_ALWAYS(settings_record_write(&entry, &a, &again) == ST_OK);
        ASSERT_ALWAYS(settings_table_apply(&table, again, &nonce) == ST_OK);
    }

    ASSERT_ALWAYS(table.rows.count == 0 && table.bytes == 0);
    settings_table_release(&table);
    arena_release(&a);
    return 0;
}
