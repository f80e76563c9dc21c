/*
 * Servers of 0.11 have no FetchMessages: each partition is read with a PollMessages. The poll asks for as
 * many messages as the wanted bytes hold, by the size of the messages before (D2-31, D2-32). Later servers
 * get these polls while they have no place for a FetchMessages.
 */
#include <sys/param.h>

#include "backend/iggy/pages/page_request.h"

static void part_on_page(struct op *op) {
    struct request_part *p = container_of(op, struct request_part, poll.request.op);
    struct message_page page;
    const enum status st = poll_result(&p->poll, &page);
    if (st) {
        request_part_fail(p, st);
    } else {
        if (p->end > 1 && page_end(&page) < p->end) /* an empty page does not tell the ends 0 and 1 apart */
            iggy_router_late_copy(p->request->loop->router, &p->poll.request, page_end(&page));
        request_part_answer(p, &page);
        p->frame = iggy_request_take_frame(&p->poll.request);
    }
    page_request_limit_wait(p->request);
    if (--p->request->polls == 0)
        page_request_judge(p->request);
}

/* The polls of one request share its bytes, which a FetchMessages would limit. */
static int64_t part_count(const struct request_part *p) {
    const struct page_request *r = p->request;
    const int64_t share = r->bytes_max / r->parts_count / MAX(p->read->size.message_bytes, 1);
    return r->parts_count == 1 ? p->read->count : MAX(MIN(p->read->count, share), 1);
}

void page_request_poll(struct page_request *r, bool is_bulk) {
    assert(r->polls == 0 && !page_request_waits(r));
    for (struct request_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (p->settled)
            continue;

        r->polls++;
        p->poll.body.count = (uint32_t)part_count(p);
        p->poll.body.strategy = (struct iggy_polling){IGGY_FROM_OFFSET, (uint64_t)p->offset};
        p->poll.request.deadline_ms = r->deadline_ms;
        p->poll.request.is_bulk = is_bulk;
        poll_start(&p->poll, r->loop, r->metadata, (uint32_t)p->partition, part_on_page);
    }
    assert(r->polls > 0);
    page_request_limit_wait(r);
}
