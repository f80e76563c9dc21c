/*
 * A cursor names the last entry of the previous page, which may be deleted by then: u8 1, u64 id; or in the order of creation u8 2, u64 creation
 * time in us, u64 id.
 */
#include "iggy_server/pages.h"

#include <stdlib.h>

#include "base/le.h"

#define CURSOR_BY_ID   1
#define CURSOR_BY_TIME 2

static int compare(const void *a, const void *b, void *descending) {
    const struct page_entry *left = a, *right = b;
    int order = (left->created_us > right->created_us) - (left->created_us < right->created_us);
    if (order == 0)
        order = (left->id > right->id) - (left->id < right->id);
    return *(const bool *)descending ? -order : order;
}

static bool contains(struct str name, struct str part) {
    return part.len <= 0 || memmem(name.ptr, (size_t)name.len, part.ptr, (size_t)part.len) != NULL;
}

struct page_window page_window_of(const struct command *cmd, const struct iggy_page *page) {
    if (!command_has_pages(cmd) || page->descending || page->name_part.len > 0)
        return (struct page_window){0, UINT32_MAX};

    /* With the entry of the cursor, and the one that shows that another page follows. */
    const uint64_t last_id = page->cursor.len == 9 ? le_get64(page->cursor.ptr + 1) : 0;
    return (struct page_window){last_id < UINT32_MAX ? (uint32_t)last_id : UINT32_MAX,
                                (uint32_t)page->entries_max + 2};
}

uint32_t page_choose(struct command *cmd, const struct iggy_page *page, const struct page_list *list,
                     uint32_t *count, struct bytes *next_out) {
    bool has_pages = command_has_pages(cmd), continues = has_pages && page->cursor.len > 0;
    bool by_time = list->has_times && page->order == IGGY_ORDER_CREATED, descending = page->descending;
    const uint8_t kind = by_time ? CURSOR_BY_TIME : CURSOR_BY_ID;
    const int32_t cursor_bytes = by_time ? 17 : 9;
    struct page_entry *entries = arena_take_array(&cmd->arena, struct page_entry, *count);
    uint8_t *items = list->items, *chosen = arena_take_many(&cmd->arena, *count, list->item_bytes);
    uint8_t *next = arena_take(&cmd->arena, (size_t)cursor_bytes);
    struct page_entry after = {0};
    uint32_t found = 0;
    *next_out = (struct bytes){NULL, 0};
    if (!entries || !chosen || !next)
        return IGGY_ERR_ERROR;
    if (continues) {
        if (page->cursor.len != cursor_bytes || page->cursor.ptr[0] != kind)
            return IGGY_ERR_INVALID_COMMAND;
        after.created_us = by_time ? le_get64(page->cursor.ptr + 1) : 0;
        after.id = le_get64(page->cursor.ptr + cursor_bytes - 8);
    }
    for (uint32_t i = 0; i < *count; i++) {
        struct page_entry e = {0};
        if (!list->entry_of(cmd, items + i * list->item_bytes, &e))
            continue;
        e.item = items + i * list->item_bytes;
        if (!by_time)
            e.created_us = 0;
        if ((!continues || compare(&e, &after, &descending) > 0) &&
            (!has_pages || contains(e.name, page->name_part)))
            entries[found++] = e;
    }
    if (has_pages && found > 1)
        qsort_r(entries, found, sizeof *entries, compare, &descending);
    *count = has_pages && found > page->entries_max ? page->entries_max : found;
    if (found > *count) {
        next[0] = kind;
        le_set64(next + 1, entries[*count - 1].created_us);
        le_set64(next + cursor_bytes - 8, entries[*count - 1].id);
        *next_out = (struct bytes){next, cursor_bytes};
    }
    for (uint32_t i = 0; i < *count; i++)
        memcpy(chosen + i * list->item_bytes, entries[i].item, list->item_bytes);
    memcpy(items, chosen, *count * list->item_bytes);
    return 0;
}
