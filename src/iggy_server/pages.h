/*
 * Lists in pages (protocol 0.12.3). Each page is chosen from the current list, so an entry that exists during all requests for a list is in
 * exactly one page.
 */
#ifndef IGGY_SERVER_PAGES_H
#define IGGY_SERVER_PAGES_H

#include "iggy_server/command.h"

struct page_entry {
    uint64_t id, created_us;
    struct str name; /* borrowed */
    const void *item;
};

struct page_list {
    void *items; /* an array; page_choose changes it */
    size_t item_bytes;
    /* Fills out, except for item. False: the user may not see the item. */
    bool (*entry_of)(struct command *cmd, const void *item, struct page_entry *out);
    bool has_times; /* entries have created_us; other lists are always ordered by id */
};

/*
 * Reduces a list to the page that the client asks for. Clients before 0.12.3 get all items that the user may see.
 * count: in and out. next_out: the cursor of the next page, in the arena; empty: there is none.
 * 0; 3: the cursor is not one of this list; 1: no memory.
 */
uint32_t page_choose(struct command *cmd, const struct iggy_page *page, const struct page_list *list,
                     uint32_t *count, struct bytes *next_out);

/* Of a list in the order of its ids: at most count_max entries, from this id on. */
struct page_window {
    uint32_t first_id, count_max;
};

/* The entries that page_choose needs of a list without times, if the user may see all of them. */
struct page_window page_window_of(const struct command *cmd, const struct iggy_page *page);

/* Such a client needs no permission for the whole list: it gets what the user may see. */
static inline bool command_has_pages(const struct command *cmd) {
    return cmd->version >= IGGY_0_12_3;
}
#endif
