#include "net/reservation.h"

#include <sys/param.h>

#include "base/counter.h"

#define SMALL_SHARE 4 /* the small part is 1/4 of the memory */

/* Of the small part's free bytes, a batch that was found may have 1/8, and a read that may find none 1/256. */
#define BATCH_SHARE 8
#define READ_SHARE  256

static struct counter short_reads;

int64_t reservation_short_reads_count(void) {
    return counter_get(&short_reads);
}

enum status records_memory_init(struct records_memory *m, int64_t bytes_max, const char *purpose) {
    m->bytes_max = bytes_max;
    enum status st = budget_new(bytes_max - bytes_max / SMALL_SHARE, &m->large);
    if (!st)
        st = budget_new(bytes_max / SMALL_SHARE, &m->small);
    if (!st)
        budget_describe(m->large, purpose, "IGGY_KAFKA_MEMORY_BUDGET");
    return st;
}

void records_memory_release(struct records_memory *m) {
    budget_free(m->large);
    budget_free(m->small);
    *m = (struct records_memory){0};
}

int64_t records_memory_used_bytes(const struct records_memory *m) {
    return m->bytes_max - budget_free_bytes(m->large) - budget_free_bytes(m->small);
}

void reservation_set(struct reservation *r, int64_t bytes) {
    assert(bytes >= 0 && (r->part || bytes == 0));
    if (bytes > r->bytes)
        budget_force(r->part, bytes - r->bytes);
    else if (bytes < r->bytes)
        budget_give(r->part, r->bytes - bytes);

    r->bytes = bytes;
    r->kept_bytes = MIN(r->kept_bytes, bytes);
}

int64_t reservation_begin(struct reservation *r, int64_t wanted_bytes) {
    assert(r->bytes == 0 && wanted_bytes >= 0);
    r->lacking_bytes = 0;
    r->part = r->memory->large;
    if (budget_try(r->part, wanted_bytes)) {
        r->bytes = wanted_bytes;
        return r->bytes;
    }

    counter_add_shared(&short_reads, 1);

    /* MIN and MAX evaluate an argument twice, and other threads change the free bytes. */
    const int64_t small_free_bytes = budget_free_bytes(r->memory->small);
    const int64_t large_free_bytes = budget_free_bytes(r->memory->large);
    const int64_t share_bytes = MAX(small_free_bytes / READ_SHARE, RESERVATION_BYTES_MIN);
    const int64_t half_bytes = MIN(large_free_bytes / 2, wanted_bytes);
    if (half_bytes > share_bytes && budget_try(r->part, half_bytes)) {
        r->bytes = half_bytes;
        return r->bytes;
    }

    r->part = r->memory->small;
    reservation_set(r, MIN(share_bytes, wanted_bytes));
    return r->bytes;
}

/* Takes all its bytes from this part. False: nothing has changed. */
static bool reservation_move(struct reservation *r, struct budget *part, int64_t bytes) {
    assert(bytes > r->bytes);
    if (!budget_try(part, part == r->part ? bytes - r->bytes : bytes))
        return false;

    if (part != r->part && r->bytes > 0)
        budget_give(r->part, r->bytes);
    r->part = part;
    r->bytes = bytes;
    return true;
}

bool reservation_grow(struct reservation *r, int64_t bytes) {
    const struct records_memory *m = r->memory;
    if (bytes <= r->bytes || reservation_move(r, m->large, bytes))
        return true;
    return bytes <= budget_free_bytes(m->small) / BATCH_SHARE && reservation_move(r, m->small, bytes);
}

bool reservation_fit(struct reservation *r, int64_t batch_bytes) {
    if (!r)
        return true;
    if (r->lacking_bytes > 0)
        return false;

    /* A batch that is larger than the whole large part passes only while nothing is reserved. */
    const int64_t bytes = r->kept_bytes + batch_bytes;
    if (r->kept_bytes == 0 && bytes > r->bytes)
        reservation_set(r, 0);

    if (reservation_grow(r, bytes))
        return true;
    r->lacking_bytes = bytes;
    return false;
}

void reservation_wait(struct reservation *r, int64_t wanted_bytes, struct loop *loop, op_fn *done) {
    const int64_t bytes = MAX(r->lacking_bytes, wanted_bytes);
    assert(r->lacking_bytes > 0);
    reservation_set(r, 0);
    r->lacking_bytes = 0;

    op_init(&r->wait.op, loop, done);
    budget_take(r->memory->large, &r->wait, bytes);
}

bool reservation_resume(struct reservation *r) {
    assert(r->bytes == 0);
    if (r->wait.op.status)
        return false;

    r->part = r->memory->large;
    r->bytes = r->wait.bytes;
    return true;
}
