/* Any bytes as a key and a value of the cluster log. An accepted entry is written as the same bytes. */
#include "backend/iggy/commits/entries.h"
#include "base/mem.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct bytes key = {data, size < ENTRY_KEY_BYTES ? (int32_t)size : ENTRY_KEY_BYTES};
    const struct bytes value = {data + key.len, (int32_t)size - key.len};
    struct commit_entry e;
    if (!entry_parse(key, value, &e))
        return 0;

    uint8_t *again = mem_take(size);
    ASSERT_ALWAYS(again && entry_value_bytes(&e) == value.len);
    entry_key_write(&e.key, again);
    entry_value_write(&e, again + ENTRY_KEY_BYTES);
    ASSERT_ALWAYS(memcmp(again, data, size) == 0);
    mem_free(again);

    if (e.key.kind == ENTRY_NOTE && e.note.announced != NO_WRITE) {
        int64_t unconfirmed = e.note.announced;
        note_announce(&e.note, 0, 0);
        note_confirm(&e.note, 0);
        ASSERT_ALWAYS(note_doubts(&e.note, unconfirmed));
    }
    return 0;
}
