/* The lists that a server sends in pages, from protocol 0.12.3 on. Any thread. */
#ifndef IGGY_LIST_CURSOR_H
#define IGGY_LIST_CURSOR_H

#include "iggy/commands.h"

/* The position in a list that the server sends in pages. Zeroed: the beginning. */
struct list_cursor {
    uint8_t bytes[UINT8_MAX];
    uint8_t len;
};

/* Asks for the next page. Borrows c. */
struct iggy_page list_page(const struct list_cursor *c);

/*
 * Continue after a page whose cursor is next. *more_out: whether there is another page.
 * ST_REFUSED: the cursor leads to the same page again.
 */
MUST_USE enum status list_advance(struct list_cursor *c, struct bytes next, bool *more_out);
#endif
