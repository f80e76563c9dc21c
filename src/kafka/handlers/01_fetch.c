/*
 * Fetch, v4-v18: reads record batches, or waits for them.
 *
 *   fetch_handle -> fetch_begin -> fetch_on_turn -> fetch_read -> backend_read -> fetch_on_read -> enough: fetch_answer
 *                       ^                               ^                           |     |
 *                       |                               +------ fetch_on_room <-----+     | no memory for the first batch
 *                       +------------------------ fetch_on_wake <- backend_watch <--------+ too few records yet
 *
 * - A waiting Fetch has no records in memory, and no frame: it keeps copies of the names that it still needs.
 * - Memory for the records is reserved before they are read, and released when the response was sent. When it is short, a response is smaller, and a
 *   Fetch waits only for a large batch that it has found (net/reservation.h). So thousands of consumers that wake up for one large
 *   batch take turns. A Fetch reads only after all earlier requests of its connection were answered. Otherwise its records would occupy memory for which an
 *   earlier request may be waiting.
 * - It answers when min_bytes are there, when a partition has an error other than 6, -1 and the bridge's 56 (D2-40), or after max_wait_ms.
 * - In a session, fetch_session.h makes the request a full one, and shortens the response (D2-5, KIP-227).
 * - Partitions take turns when a response has no room for all (D2-4).
 * - A repeated partition is answered once, by its last entry (D2-6).
 * - From v13 on, topics have ids (KIP-516).
 */
#include <inttypes.h>

#include "base/clock.h"
#include "base/mem.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/fetch_session.h"
#include "kafka/fetch_turn.h"
#include "kafka/fetch_window.h"
#include "kafka/hidden_epochs.h"
#include "kafka/metrics.h"
#include "kafka/missing.h"
#include "kafka/names.h"
#include "kafka/request.h"
#include "kafka/topic_name.h"

/* Time for reading. One backend_read has at most READ_MS (F-1). All together have ALL_MS, but at least LAST_MS after the wait, and LEAST_MS each (D2-30). */
#define READ_MS  15000
#define ALL_MS   20000
#define LAST_MS  5000
#define LEAST_MS 1000

/* Time for waiting. */
#define WAIT_MS_MAX       60000
#define WAIT_SHORT_MS_MAX 5000 /* while half of the memory budget is used */
#define WAIT_TICK_MS      20 /* longer waits end at multiples of this, so that an idle loop wakes up less often */

/* Of a response, for each RTT_US of the round trip that the kernel measures: 2 GB/s. */
#define BYTES_PER_RTT  ((int64_t)1 << 20)
#define RTT_US         500
#define BYTES_PER_PART 1024 /* at least, because each Fetch costs both sides a pass over all its partitions */
#define BYTES_MAX      ((int64_t)55 << 20) /* Kafka's fetch.max.bytes */
#define BYTES_LEAST    ((int64_t)1 << 20)  /* tried even when memory is short */
#define ISOLATION_MAX  1
#define CODECS_FROM    13 /* KafkaJS, kafka-python and aiokafka stay below it, and may have only gzip */

/* A partition of the response. */
struct fetch_target {
    struct fetch_res_partition *out;
    const struct fetch_req_partition *asked;
    struct backend_read_part *part; /* NULL: refused before the read */
};

struct fetch {
    struct request *request;
    struct backend_read read;
    struct backend_watch watch;
    struct reservation room; /* in kafka->fetches */
    int64_t worth_bytes;     /* a larger response makes no sense; 0: not known yet */
    struct fetch_res out;
    void *headers;                /* owned; of hidden_epochs_apply */
    struct fetch_target *targets; /* in the order of the response */
    int32_t targets_count;
    int32_t first_part;  /* the place in the request of read.parts[0] */
    int64_t deadline_ms; /* end of the wait */
    bool has_session;
    bool answer_now; /* after this read, whatever it finds */
    /* By records: any that this read finds are enough, because limits may allow less than min_bytes. */
    bool is_woken;
};

static void fetch_begin(struct fetch *f);
static void fetch_wait_for_room(struct fetch *f);

static int64_t smaller(int64_t a, int64_t b) {
    return a < b ? a : b;
}

static int64_t larger(int64_t a, int64_t b) {
    return a > b ? a : b;
}

/* ---- wait ---- */

static void fetch_on_wake(struct op *op) {
    struct fetch *f = container_of(op, struct fetch, watch.op);
    f->request->parked = NULL;
    f->request->waited_us += clock_us();
    f->is_woken = op->status == ST_OK;
    f->answer_now |= !f->is_woken; /* the time is up, or the server stops */
    fetch_begin(f);
}

/* Copies the names that are still needed from the frame. False: no memory, so the frame must stay. */
static bool fetch_copy_names(struct fetch *f) {
    const struct fetch_target *target = f->targets;
    for (int32_t t = 0; t < f->out.responses_count; t++) {
        struct fetch_res_topic *topic = &f->out.responses[t];
        struct str copy = arena_text(&f->request->arena, topic->topic);
        if (copy.len < 0)
            return false;
        topic->topic = copy;
        for (int32_t i = 0; i < topic->partitions_count; i++, target++)
            if (target->part)
                target->part->topic = copy;
    }
    return true;
}

static void fetch_wait(struct fetch *f) {
    struct request *r = f->request;
    if (r->frame && (r->version >= FETCH_BY_ID_FROM || fetch_copy_names(f)))
        frame_free(request_detach_frame(r));
    reservation_set(&f->room, 0);
    f->watch = (struct backend_watch){
        .read = &f->read, .bytes_min = fetch_in(r)->min_bytes, .deadline_ms = f->deadline_ms};
    op_init(&f->watch.op, r->loop, fetch_on_wake);
    r->parked = &f->watch.op;
    r->waited_us -= clock_us();
    backend_watch(r->kafka->settings.backend, &f->watch);
}

/* ---- read ---- */

static bool epoch_is_old(int32_t asked, int32_t epoch) {
    return asked >= 0 && asked < epoch;
}

/*
 * The error of a partition that was read with this status (KIP-320, KIP-595). An old leader epoch comes before
 * OFFSET_OUT_OF_RANGE: the consumer must look for the end of its epoch, and not apply auto.offset.reset.
 */
static int16_t read_error(const struct fetch_req_partition *asked, enum status st, int32_t epoch) {
    if (epoch_is_old(asked->current_leader_epoch, epoch) && (!st || st == ST_OUT_OF_RANGE))
        return KERR_FENCED_LEADER_EPOCH;
    if (st)
        return kerr_of_read(st);
    if (asked->current_leader_epoch > epoch)
        return KERR_UNKNOWN_LEADER_EPOCH;
    return epoch >= 0 && asked->last_fetched_epoch > epoch ? KERR_OFFSET_OUT_OF_RANGE : KERR_NONE;
}

/* Puts what was read into the response. True: the client must see an error at once. */
static bool fetch_take(struct fetch *f) {
    bool is_urgent = false;
    for (int32_t i = 0; i < f->targets_count; i++) {
        const struct backend_read_part *part = f->targets[i].part;
        struct fetch_res_partition *out = f->targets[i].out;
        if (!part)
            continue;
        const int32_t epoch = brokers_epoch(f->request, f->targets[i].asked->current_leader_epoch);
        out->error_code = read_error(f->targets[i].asked, part->status, epoch);
        bool is_good = out->error_code == KERR_NONE;
        bool is_unknown =
            out->error_code == KERR_UNKNOWN_TOPIC_OR_PARTITION || out->error_code == KERR_UNKNOWN_TOPIC_ID;
        if (is_unknown && out->high_watermark < 0) /* since the first read; not deleted during the wait */
            out->aborted_transactions_count = 0;
        out->high_watermark = out->last_stable_offset = is_good ? part->high_watermark : -1;
        out->log_start_offset = is_good ? part->start_offset : -1;
        out->records =
            is_good ? (struct slices){part->records, part->records_count, part->bytes} : (struct slices){0};

        /* Java's consumer would repeat the Fetch without a pause, and Iggy the failed read. */
        const bool is_unreadable = part->status == ST_IO && !f->request->kafka->settings.keeps_log;
        is_urgent |= !is_good && !is_unreadable && out->error_code != KERR_NOT_LEADER_OR_FOLLOWER &&
                     out->error_code != KERR_UNKNOWN_SERVER_ERROR;
    }
    return is_urgent;
}

/* NOT_LEADER_OR_FOLLOWER has many causes, and only this one is the client's to fix (D2-26). */
static void fetch_explain(const struct fetch *f) {
    struct request *r = f->request;
    for (int32_t i = 0; i < f->targets_count; i++) {
        const struct backend_read_part *part = f->targets[i].part;
        if (!part || part->status != ST_UNAVAILABLE || part->beyond_count == 0)
            continue;

        r->failure.error = KERR_NOT_LEADER_OR_FOLLOWER;
        r->failure.topic = part->topic.len >= 0
                               ? part->topic
                               : backend_topic_name(r->kafka->settings.backend, &part->id, &r->arena);
        r->failure.cause = arena_printf(&r->arena,
                                        "Offset %" PRId64 " is beyond the end of partition %" PRId32
                                        ", which is %" PRId64 ". The client is asked to retry, because Iggy "
                                        "may be catching up.",
                                        part->offset, part->partition, part->offset - part->beyond_count);
        return;
    }
}

static void fetch_answer(struct fetch *f) {
    struct request *r = f->request;
    fetch_explain(f);
    fetch_turn_end(request_fetch_turn(r), &f->read, f->first_part, fetch_in(r)->max_bytes);
    f->read.next_part = fetch_turn_next(request_fetch_turn(r), &f->read, f->first_part);

    const int64_t now_us = clock_us();
    fetch_window_end(request_fetch_window(r), f->read.bytes + f->read.saved_bytes,
                     backend_distance(r->kafka->settings.backend), now_us);
    traffic_add(metrics_traffic(request_metrics(r)), now_us,
                (int64_t[TRAFFIC_VALUES]){[TRAFFIC_BYTES_OUT] = f->read.bytes});

    f->headers = hidden_epochs_apply(r, &f->out);
    if (f->has_session)
        fetch_session_reply(r, &f->out);
    else
        fetch_reply(r, &f->out);
}

static void fetch_on_read(struct op *op) {
    struct fetch *f = container_of(op, struct fetch, read.op);
    const bool cannot_wait = fetch_take(f) || request_must_end(f->request);
    reservation_set(&f->room, f->read.bytes);

    const int64_t found_bytes = f->read.bytes + f->read.saved_bytes;
    const bool is_enough = found_bytes >= fetch_in(f->request)->min_bytes || (f->is_woken && found_bytes > 0);
    if (!cannot_wait && reservation_lacks(&f->room))
        fetch_wait_for_room(f);
    else if (cannot_wait || is_enough || f->answer_now)
        fetch_answer(f);
    else
        fetch_wait(f);
}

static void fetch_read(struct fetch *f) {
    struct request *r = f->request;
    int64_t now_ms = clock_ms();
    int64_t last_ms = larger(larger(r->arrived_ms + ALL_MS, f->deadline_ms + LAST_MS), now_ms + LEAST_MS);
    if (!request_has_client(r)) {
        request_no_reply(r);
        return;
    }

    for (const struct fetch_target *t = f->targets; t < f->targets + f->targets_count; t++) {
        const int32_t asked = t->asked->current_leader_epoch;
        if (t->part)
            t->part->is_fenced = epoch_is_old(asked, brokers_epoch(r, asked));
    }

    f->read.user = r->user;
    f->read.deadline_ms = smaller(now_ms + READ_MS, last_ms);
    op_init(&f->read.op, r->loop, fetch_on_read);
    backend_read(r->kafka->settings.backend, &f->read);
}

/* ---- reserve memory ---- */

/*
 * How much to read at most. With a response that is larger than what the network carries in one round trip, the client waits longer for the first byte, and
 * the data leaves the processor's caches: with 6 partitions, 1 MiB was 1.4 times as fast as 6. When memory is short, several reads must find room.
 */
static int64_t fetch_bytes_max(struct fetch *f) {
    const struct fetch_req *in = fetch_in(f->request);
    if (f->worth_bytes == 0) {
        int64_t near = BYTES_PER_RTT * larger(request_rtt_us(f->request) / RTT_US, 1);
        /* In a session the server reorders the partitions. */
        int32_t shares = f->has_session ? 1 : fetch_turn_shares(request_fetch_turn(f->request));
        near = smaller(near, BYTES_MAX) * shares;
        near = larger(near, (int64_t)f->read.parts_count * BYTES_PER_PART);
        f->worth_bytes = smaller(larger(near, in->min_bytes), BYTES_MAX);
    }

    const struct records_memory *memory = f->room.memory;
    const int64_t room = larger(budget_free_bytes(memory->large) / 4, BYTES_LEAST);
    const int64_t window =
        fetch_window_bytes(request_fetch_window(f->request), &f->read, records_memory_used_bytes(memory));
    return smaller(smaller(room, larger(f->worth_bytes, window)), larger(in->max_bytes, 0));
}

static void fetch_on_room(struct op *op) {
    struct fetch *f = container_of(op, struct fetch, room.wait.op);
    f->request->parked = NULL;
    if (reservation_resume(&f->room))
        fetch_read(f);
    else if (request_has_client(f->request))
        fetch_answer(f); /* the server stops: the errors of the last read make the client try again */
    else
        request_no_reply(f->request);
}

static void fetch_wait_for_room(struct fetch *f) {
    struct request *r = f->request;
    assert(f->read.bytes == 0);
    if (!request_has_client(r)) {
        request_no_reply(r);
        return;
    }

    f->read.bytes_max = fetch_bytes_max(f);
    r->parked = &f->room.wait.op;
    reservation_wait(&f->room, f->read.bytes_max, r->loop, fetch_on_room);
}

static void fetch_on_turn(struct request *r) {
    struct fetch *f = r->state;
    f->read.bytes_max = reservation_begin(&f->room, request_has_client(r) ? fetch_bytes_max(f) : 0);
    fetch_read(f);
}

static void fetch_begin(struct fetch *f) {
    if (request_has_turn(f->request, fetch_on_turn))
        fetch_on_turn(f->request);
}

/* ---- the request ---- */

static bool isolation_is_known(const struct fetch_req *in) {
    return in->isolation_level >= 0 && in->isolation_level <= ISOLATION_MAX;
}

/* The error of a partition that need not be read; KERR_NONE: there is none (K3-1 to K3-4). */
static int16_t partition_refusal(const struct request *r, const struct fetch_req_topic *topic,
                                 const struct fetch_req_partition *p) {
    const struct fetch_req *in = fetch_in(r);
    if (request_has_stub(r))
        return KERR_NONE; /* the stub has one error for all */
    if (!isolation_is_known(in) || in->max_bytes < 0 || p->partition_max_bytes < 0)
        return KERR_UNKNOWN_SERVER_ERROR; /* D2-3 */
    if (r->version < FETCH_BY_ID_FROM && !topic_name_is_valid(topic->topic))
        return KERR_UNKNOWN_TOPIC_OR_PARTITION; /* D2-20 */
    return KERR_NONE;
}

static void target_add(struct fetch *f, const struct fetch_req_topic *topic,
                       const struct fetch_req_partition *asked, struct fetch_res_partition *out) {
    const struct request *r = f->request;
    struct fetch_target *target = &f->targets[f->targets_count++];
    int16_t refusal = partition_refusal(r, topic, asked);
    bool shows_aborted = fetch_in(r)->isolation_level != 0 || refusal == KERR_UNKNOWN_TOPIC_OR_PARTITION;
    *out =
        (struct fetch_res_partition){.partition_index = asked->partition,
                                     .error_code = refusal,
                                     .high_watermark = -1,
                                     .last_stable_offset = -1,
                                     .log_start_offset = -1,
                                     .aborted_transactions_count = shows_aborted ? 0 : -1, /* none, or null */
                                     .preferred_read_replica = -1};
    *target = (struct fetch_target){.out = out, .asked = asked};
    f->answer_now |= refusal != KERR_NONE;
    if (refusal)
        return;
    target->part = &f->read.parts[f->read.parts_count++];
    *target->part =
        (struct backend_read_part){.topic = r->version < FETCH_BY_ID_FROM ? topic->topic : STR_NULL,
                                   .id = topic->topic_id,
                                   .partition = asked->partition,
                                   .bytes_max = asked->partition_max_bytes,
                                   .offset = asked->fetch_offset};
}

/* The partitions of the request from the last to the first, so the last entry of a partition is the first with its key. NULL: the request has been closed. */
static const struct name_place *partitions_place(struct request *r, int32_t count) {
    const struct fetch_req *in = fetch_in(r);
    struct name_key *keys = request_array(r, struct name_key, count);
    int32_t at = count;
    for (int32_t t = 0; keys && t < in->topics_count; t++)
        for (int32_t i = 0; i < in->topics[t].partitions_count; i++)
            keys[--at] = (struct name_key){
                r->version < FETCH_BY_ID_FROM ? in->topics[t].topic : name_of_id(&in->topics[t].topic_id),
                in->topics[t].partitions[i].partition};
    return names_place(r, keys, count);
}

/* The parts to read, and the response without records. False: the request has been closed. */
static bool fetch_fill(struct fetch *f) {
    struct request *r = f->request;
    const struct fetch_req *in = fetch_in(r);
    int32_t count = 0;
    for (int32_t t = 0; t < in->topics_count; t++)
        count += in->topics[t].partitions_count;
    f->read.parts = request_array(r, struct backend_read_part, count);
    f->targets = request_array(r, struct fetch_target, count);
    f->out.responses = request_array(r, struct fetch_res_topic, in->topics_count);
    struct fetch_res_partition *out = request_array(r, struct fetch_res_partition, count);
    const bool may_repeat = count > 1 && !f->has_session;
    const struct name_place *places = may_repeat ? partitions_place(r, count) : NULL;
    if (!out || (may_repeat && !places))
        return false;
    for (int32_t t = 0; t < in->topics_count; t++) {
        const struct fetch_req_topic *topic = &in->topics[t];
        struct fetch_res_topic *to = &f->out.responses[f->out.responses_count];
        *to = (struct fetch_res_topic){.topic = topic->topic, .topic_id = topic->topic_id, .partitions = out};
        for (int32_t i = 0; i < topic->partitions_count; i++) {
            count--;
            if (places && places[count].first != count)
                continue;
            target_add(f, topic, &topic->partitions[i], out++);
            to->partitions_count++;
        }
        f->out.responses_count += to->partitions_count > 0;
    }
    return true;
}

/* Rotates the parts to read. The response keeps its order. False: the request has been closed. */
static bool fetch_rotate(struct fetch *f) {
    const int32_t count = f->read.parts_count;
    f->first_part = fetch_turn_begin(request_fetch_turn(f->request), &f->read);
    if (f->first_part == 0)
        return true;

    struct backend_read_part *parts = request_array(f->request, struct backend_read_part, count);
    if (!parts)
        return false;

    for (int32_t i = 0, at = count - f->first_part; i < f->targets_count; i++) {
        if (!f->targets[i].part)
            continue;
        struct backend_read_part *to = &parts[at++ % count];
        *to = *f->targets[i].part;
        f->targets[i].part = to;
    }
    f->read.parts = parts;
    return true;
}

static void fetch_at_end(struct request *r) {
    struct fetch *f = r->state;
    backend_read_release(r->kafka->settings.backend, &f->read);
    mem_free(f->headers);
    reservation_set(&f->room, 0);
    if (f->has_session)
        fetch_session_done(r);
}

void fetch_handle(struct request *r) {
    struct fetch *f = request_array(r, struct fetch, 1);
    if (!f || !fetch_session_begin(r, &f->has_session))
        return;
    f->request = r;
    f->room.memory = &r->kafka->fetches;
    f->read.memory = &f->room;
    r->state = f;
    r->at_end = fetch_at_end;
    if (!fetch_fill(f) || !fetch_rotate(f))
        return;

    const struct fetch_req *in = fetch_in(r);
    f->out.error_code = isolation_is_known(in) ? KERR_NONE : KERR_UNKNOWN_SERVER_ERROR;
    f->read.is_immediate = in->max_wait_ms <= 0 || in->min_bytes <= 0;
    f->answer_now |= f->read.is_immediate || f->read.parts_count == 0;
    f->read.connection = r->connection;
    f->read.fills_parts = true;
    f->read.may_compress = true;
    f->read.has_all_codecs = r->version >= CODECS_FROM;
    f->read.comes_back = in->max_wait_ms > 0 && in->min_bytes == 1;
    bool is_short = budget_free_bytes(r->kafka->settings.budget) < r->kafka->memory_bytes / 2;
    const int64_t wait_ms = smaller(in->max_wait_ms, is_short ? WAIT_SHORT_MS_MAX : WAIT_MS_MAX);
    if (wait_ms < in->max_wait_ms)
        missing_warn_of_cut(r, "fetch.max.wait.ms", in->max_wait_ms, wait_ms);
    f->deadline_ms = r->arrived_ms + wait_ms;
    if (in->max_wait_ms >= WAIT_TICK_MS)
        f->deadline_ms += WAIT_TICK_MS - 1 - (f->deadline_ms - 1) % WAIT_TICK_MS;
    fetch_begin(f);
}
