/*
 * A chunk is a part of a page of Iggy messages, converted to one Kafka batch. Its content never changes, so
 * any number of responses on all loops can send it. Counted; any thread.
 *
 * A chunk that is compressed has only that form (D2-52).
 */
#ifndef BACKEND_IGGY_PAGES_CHUNKS_H
#define BACKEND_IGGY_PAGES_CHUNKS_H

#include "backend/iggy/core/polls.h"
#include "wire/compress.h"

/*
 * Of a batch with several records, before compression. A consumer that begins or ends inside a chunk needs a
 * copy of that part.
 */
#define CHUNK_BYTES_MAX ((int64_t)64 << 10)

struct cached_partition;

struct chunk {
    _Atomic int32_t refs;
    struct scratch batch;
    int32_t saved_bytes;   /* by its compression; 0: it is not compressed */
    int64_t from, next;    /* it answers reads from `from` to before `next` */
    int64_t base;          /* of the batch; between `from` and this offset is a gap */
    bool has_skipped;      /* messages that are no records (H-15), so it only answers reads up to `base` */
    bool is_backlog;       /* its page is far from the end of the partition */
    int32_t message_bytes; /* to expect of the messages after it, in Iggy's form */
    uint64_t oldest_us, newest_us; /* when Iggy has appended its messages, by the server's clock */
    uint64_t surely_us; /* its last message is not older; in a cut chunk, newest_us is only an upper limit */
    int32_t page_bytes; /* of its messages in Iggy's form; 0 in a cut chunk */

    /* The page cache's, under its lock. Times are monotonic. */
    struct cached_partition *home; /* NULL: it is not in the cache */
    struct link age, unread;
    bool is_written;               /* it comes from page_written */
    int64_t read_us;               /* when its page has arrived */
    int64_t asked_us, answered_us; /* of the last request that has shown that Iggy has it, */
    int64_t shown_from;            /* from this offset on */
};

/* Counted references, in the order of their offsets. Zeroed: empty. */
struct chunk_list {
    struct chunk **all; /* owned */
    int32_t count, room;
};

void chunk_unref(struct chunk *c); /* takes NULL */

/* Adds a reference. False: no memory. */
MUST_USE bool chunk_list_add(struct chunk_list *list, struct chunk *c);
void chunk_list_release(struct chunk_list *list);

static inline bool chunk_answers(const struct chunk *c, int64_t offset) {
    return c->from <= offset && offset < c->next && (offset <= c->base || !c->has_skipped);
}

/* The size of its batch before compression. Pages and the room of consumers are measured like this. */
static inline int64_t chunk_plain_bytes(const struct chunk *c) {
    return (int64_t)c->batch.len + c->saved_bytes;
}

struct page_conversion {
    struct message_page page;
    int64_t offset;     /* that was asked for */
    int64_t bytes_max;  /* the rest of the page is left out after this many chunk_plain_bytes */
    int64_t near_bytes; /* a page is a backlog if about this many bytes of messages follow it, or more */
    enum codec codec;   /* for each chunk that it makes smaller */
    bool skip;          /* as in message_map_init */
    struct chunk_list chunks; /* out; the caller releases it */
    int64_t skipped_count;    /* out */
    bool has_server_time;     /* out, as in message_map */
};

/*
 * Converts a page. An error is returned only if no chunk comes before the message that causes it (D2-35).
 * ST_UNMAPPABLE, ST_REFUSED: the page is malformed, ST_NO_MEMORY.
 */
MUST_USE enum status page_convert(struct page_conversion *c);

/*
 * A new chunk with the records of c from an offset that it answers: the first one, and more up to a size of
 * bytes_max. It is not compressed. A compressed c has at most CHUNK_BYTES_MAX plain bytes. NULL: no memory.
 */
MUST_USE struct chunk *chunk_cut(const struct chunk *c, int64_t offset, int64_t bytes_max);
#endif
