#include "backend/embedded/shared_pages.h"

#include "backend/embedded/convert.h"
#include "backend/embedded/embedded_impl.h"
#include "base/mem.h"
#include "wire/records.h"

/* A page counts with at least this size, which limits the number of pages. */
#define PAGE_BYTES_MIN ((int64_t)4 << 10)

struct shared_page {
    struct link home_link, partition_link;
    struct partition_pages *owner; /* NULL: there was no room, so only one loan has the page */
    int32_t loans_count;
    int64_t offset;         /* it has the batches from here to data.next_offset */
    struct store_read data; /* constant */
};

/* ---- pages ---- */

static int64_t page_size_bytes(const struct shared_page *page) {
    const int64_t size_bytes = (int64_t)page->data.memory_bytes;
    return size_bytes > PAGE_BYTES_MIN ? size_bytes : PAGE_BYTES_MIN;
}

/* With the lock. */
static void page_free(struct shared_pages *home, struct shared_page *page) {
    assert(page->loans_count == 0);
    if (page->owner) {
        list_remove(&page->home_link);
        list_remove(&page->partition_link);
        atomic_fetch_sub(&page->owner->count, 1);
        home->size_bytes -= page_size_bytes(page);
    }

    store_read_release(&page->data);
    mem_free(page);
}

/* Free the oldest pages that are not borrowed, until at most size_bytes are left. With the lock. */
static void pages_shrink(struct shared_pages *home, int64_t size_bytes) {
    for (struct link *l = home->by_age.next; l != &home->by_age && home->size_bytes > size_bytes;) {
        struct shared_page *page = container_of(l, struct shared_page, home_link);
        l = l->next;
        if (page->loans_count == 0)
            page_free(home, page);
    }
}

/* The page with the offset, borrowed. NULL: none. */
static struct shared_page *page_find(struct shared_pages *home, struct partition_pages *pages,
                                     int64_t offset) {
    struct shared_page *found = NULL;
    pthread_mutex_lock(&home->lock);

    struct link *l = pages->by_age.prev;
    for (int i = 0; !found && i < LOAN_PAGES_MAX && l != &pages->by_age; i++, l = l->prev) {
        struct shared_page *page = container_of(l, struct shared_page, partition_link);
        if (page->offset <= offset && offset < page->data.next_offset)
            found = page;
    }
    if (found)
        found->loans_count++;

    pthread_mutex_unlock(&home->lock);
    return found;
}

/* A borrowed page that takes over the data, which was read at offset. NULL: out of memory. */
static struct shared_page *page_add(struct shared_pages *home, struct partition_pages *pages, int64_t offset,
                                    struct store_read *data) {
    struct shared_page *page = mem_take(sizeof *page);
    if (!page)
        return NULL;
    *page = (struct shared_page){.loans_count = 1, .offset = offset, .data = *data};
    *data = (struct store_read){0};

    const int64_t others_bytes_max = SHARED_PAGES_BYTES_MAX - page_size_bytes(page);
    pthread_mutex_lock(&home->lock);
    pages_shrink(home, others_bytes_max);
    if (home->size_bytes <= others_bytes_max) {
        page->owner = pages;
        pages->home = home;
        list_push_tail(&home->by_age, &page->home_link);
        list_push_tail(&pages->by_age, &page->partition_link);
        atomic_fetch_add(&pages->count, 1);
        home->size_bytes += page_size_bytes(page);
        home->was_large |= home->size_bytes > SHARED_PAGES_BYTES_MAX / 2;
    }
    pthread_mutex_unlock(&home->lock);
    return page;
}

void shared_pages_init(struct shared_pages *home) {
    pthread_mutex_init(&home->lock, NULL);
    list_init(&home->by_age);
}

void shared_pages_release(struct shared_pages *home) {
    assert(home->size_bytes == 0);
    pthread_mutex_destroy(&home->lock);
}

void shared_pages_trim(struct shared_pages *home) {
    pthread_mutex_lock(&home->lock);
    pages_shrink(home, 0);
    const bool has_rested = !home->was_large && home->owes_trim;
    home->owes_trim = home->was_large;
    home->was_large = false;
    pthread_mutex_unlock(&home->lock);

    /* The allocator would keep the memory. While readers go on, they would only take it again. */
    if (has_rested)
        mem_trim();
}

void partition_pages_init(struct partition_pages *pages) {
    list_init(&pages->by_age);
}

void partition_pages_release(struct partition_pages *pages) {
    if (!pages->home)
        return;

    pthread_mutex_lock(&pages->home->lock);
    for (struct link *l; (l = list_pop_head(&pages->by_age));)
        page_free(pages->home, container_of(l, struct shared_page, partition_link));
    pthread_mutex_unlock(&pages->home->lock);
}

/* ---- loans ---- */

/* Add the batches of a run from next_offset on. False: one of them does not fit, or there is no memory. */
static bool loan_take_run(struct page_loan *loan, const struct shared_page_query *request, struct bytes run) {
    if (!MEM_RESERVE(loan->slices, loan->slices_room, loan->slices_count + 1))
        return false;

    struct bytes slice = {run.ptr, 0};
    struct batch b;
    int32_t at = 0;
    for (; at < run.len && batch_read((struct bytes){run.ptr + at, run.len - at}, &b) == ST_OK;
         at += b.size_bytes) {
        const int64_t next_offset = b.base_offset + b.last_offset_delta + 1;
        if (next_offset <= loan->next_offset) {
            slice.ptr += b.size_bytes;
            continue;
        }

        const bool is_exempt = request->is_first && loan->size_bytes == 0;
        if (!is_exempt && loan->size_bytes + b.size_bytes > request->bytes_max)
            break;
        slice.len += b.size_bytes;
        loan->size_bytes += b.size_bytes;
        loan->next_offset = next_offset;
    }

    if (slice.len > 0)
        loan->slices[loan->slices_count++] = slice;
    return at == run.len;
}

/* With the lock. */
static void page_return(struct shared_pages *home, struct shared_page *page) {
    assert(page->loans_count > 0);
    if (--page->loans_count == 0 && !page->owner)
        page_free(home, page);
}

/* The loan takes over the borrowed page, or returns it if it has no room for any batch. True: it has room for more after the page's last batch. */
static bool loan_take(struct page_loan *loan, const struct shared_page_query *request,
                      struct shared_page *page) {
    assert(loan->pages_count < LOAN_PAGES_MAX);
    const int64_t size_before = loan->size_bytes;
    bool is_whole = true;
    for (int32_t i = 0; is_whole && i < page->data.runs_count; i++)
        is_whole = loan_take_run(loan, request, page->data.runs[i].bytes);

    loan->has_seen_page = true;
    if (loan->size_bytes == size_before) {
        pthread_mutex_lock(&loan->home->lock);
        page_return(loan->home, page);
        pthread_mutex_unlock(&loan->home->lock);
        return false;
    }

    loan->pages[loan->pages_count++] = page;
    return is_whole && loan->pages_count < LOAN_PAGES_MAX && loan->next_offset < request->end &&
           loan->size_bytes < request->bytes_max;
}

/* Read the next batches into a new page. Statuses as gaps_read. Data that is not shared stays in *data. */
static enum status loan_read(struct page_loan *loan, const struct shared_page_query *request,
                             struct store_read *data) {
    const int64_t offset = loan->next_offset, room_bytes = request->bytes_max - loan->size_bytes;
    const bool is_first = request->is_first && loan->size_bytes == 0;
    const enum status st = gaps_read(request->partition, offset, room_bytes, is_first, request->wait, data);
    if (st || data->runs_count == 0 || !read_is_of(data, FORMAT_KAFKA))
        return st;

    struct shared_page *page = page_add(loan->home, request->pages, offset, data);
    if (page)
        (void)loan_take(loan, request, page);
    return ST_OK;
}

/* A single reader adds no pages: it would only move its records out of the processor's caches. */
static bool has_other_reader(struct partition_pages *pages, uint64_t connection) {
    const uint64_t last_reader = atomic_load(&pages->last_reader);
    return last_reader != 0 && last_reader != connection;
}

bool shared_pages_apply(struct partition_pages *pages, struct partition *p, uint64_t connection,
                        int64_t offset) {
    return (has_other_reader(pages, connection) || atomic_load(&pages->count) > 0) &&
           offset >= partition_active_start(p);
}

struct page_loan *shared_pages_borrow(struct shared_pages *home, const struct shared_page_query *request,
                                      struct store_read *data_out) {
    assert(request->offset < request->end && data_out->runs_count == 0);

    if (!shared_pages_apply(request->pages, request->partition, request->connection, request->offset))
        return NULL;

    struct page_loan *loan = mem_take(sizeof *loan);
    if (!loan)
        return NULL;
    *loan = (struct page_loan){.home = home, .next_offset = request->offset};

    bool has_room = true;
    for (struct shared_page *page; has_room && (page = page_find(home, request->pages, loan->next_offset));)
        has_room = loan_take(loan, request, page);

    enum status st = ST_OK;
    if (has_room && (has_other_reader(request->pages, request->connection) || loan->pages_count > 0) &&
        partition_bytes_after(request->partition, loan->next_offset) <= SHARED_PAGES_BYTES_MAX)
        st = loan_read(loan, request, data_out);

    const bool does_not_fit = loan->has_seen_page
                                  ? !request->is_first
                                  : st == ST_OVER_BUDGET || (st == ST_AGAIN && request->is_optional);
    if (loan->size_bytes == 0 && !does_not_fit) {
        page_loan_free(loan);
        return NULL;
    }
    store_read_release(data_out);
    return loan;
}

void page_loan_free(struct page_loan *loan) {
    if (!loan)
        return;

    pthread_mutex_lock(&loan->home->lock);
    for (int32_t i = 0; i < loan->pages_count; i++)
        page_return(loan->home, loan->pages[i]);
    pthread_mutex_unlock(&loan->home->lock);

    mem_free(loan->slices);
    mem_free(loan);
}
