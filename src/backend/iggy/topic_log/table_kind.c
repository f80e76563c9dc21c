#include "backend/iggy/topic_log/table_kind.h"

#include "base/mem.h"

#define MEMORY_BYTES_MAX ((size_t)16 << 20)

void log_copies_init(struct log_copies *copies) {
    *copies = (struct log_copies){.count = 0};
    arena_init(&copies->memory, NULL, 0, MEMORY_BYTES_MAX);
}

void log_copies_release(struct log_copies *copies) {
    arena_release(&copies->memory);
    mem_free(copies->items);
    *copies = (struct log_copies){.count = 0};
}

enum status log_copies_add(struct log_copies *copies, struct bytes payload) {
    assert(payload.len > 0);
    if (!MEM_RESERVE(copies->items, copies->room, copies->count + 1))
        return ST_NO_MEMORY;

    copies->items[copies->count++] = payload;
    copies->bytes += LOG_MESSAGE_OVERHEAD + payload.len;
    return ST_OK;
}
