/*
 * What an Iggy server sends to a gateway, from the socket to the result of a backend call. Each input starts a
 * new gateway in a simulation (simulation.h), in front of a new server with faults (faulty_iggy.h).
 *
 * Each call must end soon after its deadline, the records of a read must be Kafka's, the gateway must not spin
 * or flood the server, and its stop must leave no memory and no connection.
 *
 * Two bytes choose the protocol and the settings. Then each step begins with a byte: a fault, a change of the
 * server, a call, a pause, a login, or a restart of the gateway. Faults before the first other step also meet
 * the gateway's start. With the variable FUZZ_LOG, the gateway's log is printed.
 */
#include <stdlib.h>

#include "access/iggy_access.h"
#include "backend/iggy/iggy_backend.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "choices.h"
#include "faulty_iggy.h"
#include "net/loop.h"
#include "wire/records.h"

#define STEPS_MAX       24 /* between two restarts */
#define RESTARTS_MAX    2
#define CALLS_MAX       4 /* at the same time */
#define PARTS_MAX       3
#define LOOPS_COUNT     2 /* the last one is the coordinator's */
#define DEADLINE_MS     2000
#define LATE_MS_MAX     60000 /* after its deadline, a call may still wait for requests that it has sent */
#define BUDGET_BYTES    ((int64_t)256 << 20)
#define ARENA_BYTES_MAX ((size_t)64 << 20)
#define TIME_MS         1700000000000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct call {
    union {
        struct op op;
        struct backend_call common; /* of most calls */
#define CALL(name) struct backend_##name name;
        BACKEND_CALLS(CALL)
#undef CALL
        struct coordination_save save;
    };
    struct backend_watch wait; /* between two rounds of a read */
    bool waits;

    struct op begin;
    void (*start)(struct call *c);
    struct rbuf in; /* its choices */
    struct arena arena;
    int64_t late_ms; /* 0: the call is free */
};

static struct {
    struct topic_map map;
    struct loop *loops[LOOPS_COUNT];
    struct iggy_backend_settings settings;
    struct backend *backend;
    struct iggy_access *users; /* NULL before the first login */
    struct call calls[CALLS_MAX];
    bool restarts;
} gateway;

static int32_t sequences[2]; /* the next ones of two producers */

/* ---- the parts of calls ---- */

static struct str choose_group(struct call *c) {
    static const char *const groups[] = {"g", "h", "g", "a group with \xff"};
    return str_of(CHOOSE(&c->in, groups));
}

/* Returns zeroed parts with a topic and a partition, each of another topic. */
static void *choose_parts(struct call *c, size_t size, int32_t *count_out) {
    static const char *const topics[] = {"a", "b", "mapped", "new"};
    static const uint8_t firsts[] = {0, 0, 0, 1, 2, 3, 3, 0}, counts[] = {1, 1, 2, PARTS_MAX};
    const uint8_t choice = choose_byte(&c->in);
    uint8_t *parts = memset(arena_take(&c->arena, PARTS_MAX * size), 0, PARTS_MAX * size);

    *count_out = counts[choice / 8 % 4];
    for (int32_t i = 0; i < *count_out; i++) {
        struct backend_part *part = (void *)(parts + (size_t)i * size);
        part->topic = str_of(topics[(size_t)(firsts[choice % 8] + i) % COUNT_OF(topics)]);
        part->partition = choice >= 224;
    }
    return parts;
}

/* Fills in the parts of a call, and runs the next statement for each. */
#define FOR_NEW_PARTS(c, call, part)                                             \
    (call).parts = choose_parts((c), sizeof *(call).parts, &(call).parts_count); \
    for (typeof((call).parts)(part) = (call).parts; (part) < (call).parts + (call).parts_count; (part)++)

/* A producer's batch is its next one, repeats the last one, or leaves a gap. */
static struct bytes choose_batch(struct call *c) {
    static const uint8_t value[40000];
    static const int32_t sizes[] = {1, -1, 100, sizeof value}, jumps[] = {0, 0, -2, 2};
    const uint8_t form = choose_byte(&c->in), producer = choose_byte(&c->in);
    const struct record_header header = {STR("h"), {value, 1}};
    struct scratch out = {0}, scratch = {0};
    struct batch_builder b;

    ASSERT_ALWAYS(!batch_builder_init(&b, &out, TIME_MS));
    for (int i = 0; i < 2; i++)
        ASSERT_ALWAYS(!batch_builder_add(&b, TIME_MS + (form & 4 ? i * 5000000 : 0), form & 64 ? i * 3 : -1,
                                         (struct bytes){value, form & 8 ? 1 : -1},
                                         (struct bytes){value, sizes[form % 4]}, &header, form / 16 % 2));
    if (producer % 4 > 0) {
        int32_t *next = &sequences[producer % 4 == 3];
        b.producer_id = 1 + (producer % 4 == 3);
        b.producer_epoch = (int16_t)(producer >= 240);
        b.base_sequence = abs(*next + jumps[producer / 4 % 4]);
        *next = b.base_sequence + 2;
    }

    struct bytes made;
    ASSERT_ALWAYS(!batch_builder_finish(&b, 0, form & 32 ? CODEC_LZ4 : CODEC_NONE, &scratch, &made));
    made.ptr = memcpy(arena_take(&c->arena, (size_t)made.len), made.ptr, (size_t)made.len);
    scratch_release(&out);
    scratch_release(&scratch);
    return made;
}

/* ---- calls; on their loop ---- */

static void call_on_done(struct op *op) {
    struct call *c = container_of(op, struct call, op);
    arena_release(&c->arena);
    c->late_ms = 0;
}

static void call_prepare(struct call *c) {
    c->common.arena = &c->arena;
    c->common.deadline_ms = clock_ms() + DEADLINE_MS;
}

static void start_topics(struct call *c) {
    const uint8_t flags = choose_byte(&c->in);
    call_prepare(c);
    c->topics.all = flags & 1;
    c->topics.with_settings = flags & 2;
    c->topics.with_replicas = flags & 4;
    c->topics.create_max = flags & 8 && !c->topics.all;
    c->topics.partitions_default = 1;
    if (!c->topics.all)
        c->topics.parts = choose_parts(c, sizeof *c->topics.parts, &c->topics.parts_count);
    backend_topics(gateway.backend, &c->topics);
}

static const struct backend_change changes[] = {
    {.key = {"retention.ms", 12}, .value = {"60000", 5}},
    {.key = {"retention.bytes", 15}, .value = {NULL, -1}},
    {.key = {"compression.type", 16}, .value = {"lz4", 3}},
    {.key = {"message.timestamp.type", 22}, .value = {"LogAppendTime", 13}}};

static void start_create(struct call *c) {
    const uint8_t flags = choose_byte(&c->in);
    struct backend_setting *setting = arena_take(&c->arena, sizeof *setting);
    *setting = (struct backend_setting){changes[flags & 2].key, changes[flags & 2].value};

    call_prepare(c);
    FOR_NEW_PARTS(c, c->create, part) {
        part->partitions_count = 2;
        part->replicas_count = flags / 4 % 4;
        part->settings = setting;
        part->settings_count = flags & 1;
    }
    backend_create(gateway.backend, &c->create);
}

static void start_delete(struct call *c) {
    call_prepare(c);
    c->delete.parts = choose_parts(c, sizeof *c->delete.parts, &c->delete.parts_count);
    backend_delete(gateway.backend, &c->delete);
}

static void start_grow(struct call *c) {
    call_prepare(c);
    FOR_NEW_PARTS(c, c->grow, part)
    part->partitions_count = 2 + choose_byte(&c->in) % 4;
    backend_grow(gateway.backend, &c->grow);
}

static void start_configure(struct call *c) {
    call_prepare(c);
    FOR_NEW_PARTS(c, c->configure, part) {
        part->changes = &CHOOSE(&c->in, changes);
        part->changes_count = 1;
    }
    backend_configure(gateway.backend, &c->configure);
}

static void start_append(struct call *c) {
    const uint8_t flags = choose_byte(&c->in);
    call_prepare(c);
    c->append.durable = flags & 1;
    c->append.overlaps = flags & 2;
    c->append.connection = flags / 4 % 4;
    FOR_NEW_PARTS(c, c->append, part)
    part->records = choose_batch(c);
    backend_append(gateway.backend, &c->append);
}

static void start_offsets(struct call *c) {
    call_prepare(c);
    FOR_NEW_PARTS(c, c->offsets, part) {
        const uint8_t choice = choose_byte(&c->in);
        part->kind = choice % (OFFSET_MAX_TIME + 1);
        part->timestamp_ms = TIME_MS + choice / 4 - 2;
    }
    backend_offsets(gateway.backend, &c->offsets);
}

static void start_producers(struct call *c) {
    call_prepare(c);
    c->producers.parts = choose_parts(c, sizeof *c->producers.parts, &c->producers.parts_count);
    backend_producers(gateway.backend, &c->producers);
}

static void start_commit(struct call *c) {
    call_prepare(c);
    c->commit.group = choose_group(c);
    FOR_NEW_PARTS(c, c->commit, part) {
        part->offset = choose_byte(&c->in) % 16 - 1;
        part->metadata = STR("");
    }
    backend_commit(gateway.backend, &c->commit);
}

static void start_committed(struct call *c) {
    call_prepare(c);
    c->committed.group = choose_group(c);
    c->committed.all = choose_byte(&c->in) % 2;
    if (!c->committed.all)
        c->committed.parts = choose_parts(c, sizeof *c->committed.parts, &c->committed.parts_count);
    backend_committed(gateway.backend, &c->committed);
}

static void start_groups(struct call *c) {
    const uint8_t choice = choose_byte(&c->in) % 3;
    c->groups.arena = &c->arena;
    c->groups.deadline_ms = clock_ms() + DEADLINE_MS;
    c->groups.to_delete = choice == 0 ? choose_group(c) : STR_NULL;
    c->groups.with_offsets = choice == 1;
    backend_groups(gateway.backend, &c->groups);
}

static void start_configure_groups(struct call *c) {
    struct backend_group_change *change = arena_take(&c->arena, sizeof *change);
    *change = (struct backend_group_change){.group = choose_group(c)};
    change->before = backend_group_settings(gateway.backend, change->group);
    change->settings.session_ms = choose_byte(&c->in) % 2 * 50000;

    call_prepare(c);
    c->configure_groups.parts = change;
    c->configure_groups.parts_count = 1;
    backend_configure_groups(gateway.backend, &c->configure_groups);
}

static void start_check(struct call *c) {
    c->check.deadline_ms = clock_ms() + DEADLINE_MS;
    backend_check(gateway.backend, &c->check);
}

static void start_usage(struct call *c) {
    static const struct str names[] = {{"a", 1}, {"new", 3}};
    const uint8_t choice = choose_byte(&c->in) % 3;
    call_prepare(c);
    c->usage.all = choice > 0;
    c->usage.sums_only = choice > 1;
    c->usage.names = names;
    c->usage.names_count = c->usage.all ? 0 : COUNT_OF(names);
    backend_usage(gateway.backend, &c->usage);
}

/* The coordinator has one such call at a time. */
static void start_save(struct call *c) {
    bool may_save = gateway.backend->coordination && c->op.loop == gateway.loops[LOOPS_COUNT - 1];
    for (const struct call *other = gateway.calls; other < gateway.calls + CALLS_MAX; other++)
        may_save &= other == c || other->late_ms == 0 || other->start != start_save;
    if (!may_save) {
        start_check(c);
        return;
    }

    struct coordination_save_part *part = arena_take(&c->arena, sizeof *part);
    *part = (struct coordination_save_part){.group = choose_group(c)};
    part->has_members = choose_byte(&c->in) % 2;
    part->state = (struct bytes){(const uint8_t *)"members", part->has_members ? 7 : 0};
    c->save.parts = part;
    c->save.parts_count = 1;
    c->save.deadline_ms = clock_ms() + DEADLINE_MS;
    gateway.backend->coordination->save(gateway.backend->coordination, &c->save);
}

/* ---- a read, perhaps with a wait and a second round, as in a Fetch ---- */

static void check_records(const struct backend_read_part *part) {
    struct scratch scratch = {0};
    int64_t bytes = 0, last_offset = -1;
    for (int32_t i = 0; i < part->records_count; i++) {
        struct batch b;
        struct bytes body;
        ASSERT_ALWAYS(!batch_read(part->records[i], &b) && b.size_bytes == part->records[i].len);
        ASSERT_ALWAYS(b.base_offset > last_offset && b.last_offset_delta >= 0);
        ASSERT_ALWAYS(!batch_records(&b, INT32_MAX, &scratch, &body));
        last_offset = b.base_offset + b.last_offset_delta;
        bytes += b.size_bytes;

        struct records_iter it;
        struct record record;
        records_iter_init(&it, body, b.records_count);
        for (int32_t n = 0; n < b.records_count; n++)
            ASSERT_ALWAYS(!records_next(&it, &record) && record.offset_delta <= b.last_offset_delta);
        ASSERT_ALWAYS(records_next(&it, &record) == ST_NOT_FOUND);
    }

    ASSERT_ALWAYS(bytes == part->bytes);
    scratch_release(&scratch);
}

static void read_round(struct call *c);

static void read_on_wake(struct op *op) {
    read_round(container_of(op, struct call, wait.op));
}

static void read_on_done(struct op *op) {
    struct call *c = container_of(op, struct call, op);
    bool has_failed = false;
    for (int32_t i = 0; i < c->read.parts_count; i++) {
        check_records(&c->read.parts[i]);
        has_failed |= c->read.parts[i].status != ST_OK;
    }

    if (!c->waits || has_failed) {
        backend_read_release(gateway.backend, &c->read);
        call_on_done(op);
        return;
    }

    c->waits = false;
    c->wait = (struct backend_watch){
        .read = &c->read, .bytes_min = c->read.bytes + 1, .deadline_ms = clock_ms() + DEADLINE_MS / 4};
    op_init(&c->wait.op, op->loop, read_on_wake);
    backend_watch(gateway.backend, &c->wait);
}

static void read_round(struct call *c) {
    call_prepare(c);
    op_init(&c->op, c->op.loop, read_on_done);
    backend_read(gateway.backend, &c->read);
}

static void start_read(struct call *c) {
    static const int64_t offsets[] = {0, 0, 1, 3, 5, 6, 7, 8, 10, 40, 1000, INT64_MAX};
    const uint8_t flags = choose_byte(&c->in);
    c->waits = flags & 1;
    c->read.is_immediate = !c->waits && flags & 2;
    c->read.comes_back = c->waits && flags & 2;
    c->read.may_compress = c->read.has_all_codecs = flags & 4;
    c->read.connection = flags / 8 % 2;
    c->read.bytes_max = flags & 16 ? 100 : 1 << 20;

    FOR_NEW_PARTS(c, c->read, part) {
        part->offset = CHOOSE(&c->in, offsets);
        part->bytes_max = flags & 32 ? 100 : 1 << 20;
    }
    read_round(c);
}

/* ---- steps ---- */

/* Until at most so many calls are under way. Returns a free one. */
static struct call *wait_for_calls(int count_max) {
    for (;;) {
        struct call *unused = NULL;
        int count = 0;
        for (struct call *c = gateway.calls; c < gateway.calls + CALLS_MAX; c++) {
            ASSERT_ALWAYS(c->late_ms == 0 || clock_ms() < c->late_ms);
            count += c->late_ms > 0;
            unused = c->late_ms > 0 ? unused : c;
        }

        if (count <= count_max)
            return unused;
        simulation_step(INT64_MAX);
    }
}

static void call_on_begin(struct op *op) {
    struct call *c = container_of(op, struct call, begin);
    c->start(c);
}

/* flags  1: the call does not wait for those before it; 2: on the coordinator's loop */
static void step_call(struct rbuf *in, uint8_t flags) {
    static void (*const starts[])(struct call *) = {
        start_read,      start_read,      start_read,   start_append,          start_append,    start_append,
        start_offsets,   start_offsets,   start_topics, start_create,          start_delete,    start_grow,
        start_configure, start_producers, start_commit, start_commit,          start_committed, start_groups,
        start_check,     start_usage,     start_save,   start_configure_groups};
    struct call *c = wait_for_calls(flags & 1 ? CALLS_MAX - 1 : 0);
    memset(c, 0, sizeof *c);
    c->start = CHOOSE(in, starts);
    c->in = rbuf_of(choose_bytes(in, 5));
    c->late_ms = clock_ms() + DEADLINE_MS + LATE_MS_MAX;
    arena_init(&c->arena, NULL, 0, ARENA_BYTES_MAX);

    /* The producers of a connection stay on its loop. */
    struct loop *loop = gateway.loops[flags & 2 && c->start != start_append ? LOOPS_COUNT - 1 : 0];
    op_init(&c->op, loop, call_on_done);
    op_init(&c->begin, loop, call_on_begin);
    loop_post(&c->begin);
}

/* A Kafka client's login, a refresh of all permissions, and their use. */
static void step_log_in(bool by_certificate) {
    const struct iggy_access_settings settings = {.cluster = gateway.settings.cluster,
                                                  .username = "iggy",
                                                  .password = "secret",
                                                  .topic_map = &gateway.map,
                                                  .groups_have_owners = true};
    wait_for_calls(0);
    if (!gateway.users)
        ASSERT_ALWAYS(!iggy_access_new(&settings, &gateway.users));

    struct access_login login = {
        .name = STR("ann.dev"), .password = STR("secret"), .by_certificate = by_certificate};
    if (iggy_access.check(gateway.users, &login))
        return;
    simulation_run_threads();

    const struct iggy_identifier id = iggy_by_id(login.user.id);
    struct iggy_user_details details;
    struct arena arena;
    arena_init(&arena, NULL, 0, ARENA_BYTES_MAX);
    (void)iggy_access.may(gateway.users, &login.user, ACTION_POLL, 0, 0);
    (void)iggy_access.may(gateway.users, &login.user, ACTION_SEND, 0, ACCESS_ANY_TOPIC);
    (void)iggy_access.find(gateway.users, &id, &arena, &details);
    arena_release(&arena);
}

static bool is_fault(uint8_t step) {
    return step % 16 >= 12;
}

/* These show numbers and names from responses. */
static void step_write_metrics(void) {
    char *text;
    size_t len;
    FILE *to = open_memstream(&text, &len);
    backend_write_metrics(gateway.backend, NULL, to);
    backend_write_limits(gateway.backend, to);
    ASSERT_ALWAYS(fclose(to) == 0);
    mem_free(text);
}

/* False: the step is a restart of the gateway. */
static bool run_step(struct rbuf *in) {
    static const int64_t pauses_ms[] = {1, 3, 20, 100, 600, 1100, 3100, 11000};
    const uint8_t step = choose_byte(in);
    if (is_fault(step))
        faulty_iggy_add_fault(in);
    else if (step % 16 < 9)
        step_call(in, step / 16);
    else if (step % 16 < 11)
        faulty_iggy_change(in);
    else if (step / 16 < COUNT_OF(pauses_ms))
        simulation_sleep(pauses_ms[step / 16]);
    else if (step / 16 < 11)
        return false;
    else if (step / 16 == 11)
        step_write_metrics();
    else
        step_log_in(step / 16 % 2);
    return true;
}

/* ---- the server's content ---- */

static void fill_server(struct fake_server *f, uint8_t flags) {
    static struct iggy_topic_permissions topic = {.poll_messages = true};
    static struct iggy_stream_permissions stream = {.read_topics = true, .topics = &topic, .topics_count = 1};
    f->users[0] =
        (struct fake_user){.name = "ann.dev", .permissions = {.streams = &stream, .streams_count = 1}};
    f->checks_numbers = true;
    f->shows_changes = flags & 1;

    fake_add_topic(f, "kafka", "a", 2);
    fake_add_topic(f, "kafka", "b", 1);
    fake_add_topic(f, "other", "place", 1);
    fake_write(f, "a", 0, (struct fake_messages){.count = 3, .len = 5});
    f->now_us += 5000;
    fake_write(f, "a", 0, (struct fake_messages){.count = 3, .len = 100});
    fake_write(f, "b", 0, (struct fake_messages){.no_record = true});
    fake_write(f, "b", 0, (struct fake_messages){.count = 2});
}

/* ---- the gateway's life ---- */

static bool is_never_canceled(void) {
    return false;
}

static void ignore_expulsion(void) {
}

static void ignore_group(struct coordination_events *, struct str, struct bytes) {
}

static void ignore_move(struct coordination_events *) {
}

static void attach_coordinator(struct op *) {
    static struct coordination_events events = {ignore_group, ignore_move};
    gateway.backend->coordination->attach(gateway.backend->coordination, &events);
}

static bool gateway_join(void) {
    static const struct gateway_listener listener = {{"PLAINTEXT", 9}, {"gateway", 7}, 9092};
    static struct op attach;
    const struct iggy_membership membership = {.self = {1, &listener, 1, STR("")},
                                               .is_canceled = is_never_canceled,
                                               .on_expelled = ignore_expulsion};
    char reason[512];
    if (iggy_backend_join(gateway.backend, &membership, reason))
        return false;

    op_init(&attach, gateway.loops[LOOPS_COUNT - 1], attach_coordinator);
    loop_post(&attach);
    return true;
}

static void gateway_configure(uint8_t flags) {
    memset(&gateway, 0, sizeof gateway);
    gateway.settings =
        (struct iggy_backend_settings){.username = "iggy",
                                       .password = "secret",
                                       .topic_map = &gateway.map,
                                       .send_bytes_max = 64 << 20,
                                       .batch_bytes_max = 1 << 20,
                                       .slots_max = 1 << 14,
                                       .produce_sessions = flags & 2,
                                       .join_idempotent_batches = flags & 4,
                                       .produce_session_idle_ms = 10000,
                                       .beyond_end_ms = 500,
                                       .below_start = flags & 8 ? BELOW_START_ERROR : BELOW_START_AUTO,
                                       .skip_unmappable = flags & 16,
                                       .retention_ms = -1,
                                       .retention_bytes = -1,
                                       .node_id = 1,
                                       .durability = DURABILITY_AUTO,
                                       .cluster_id = flags & 32 ? NULL : "fuzz",
                                       .start_ms = DEADLINE_MS,
                                       .loops = gateway.loops,
                                       .loops_count = LOOPS_COUNT,
                                       .has_cluster_log = flags >= 192};

    const struct iggy_cluster_settings cluster = {.addresses = FAULTY_IGGY_ADDRESS};
    ASSERT_ALWAYS(!iggy_cluster_new(&cluster, &gateway.settings.cluster));
    ASSERT_ALWAYS(!budget_new(BUDGET_BYTES, &gateway.settings.budget));
    for (int i = 0; i < LOOPS_COUNT; i++)
        ASSERT_ALWAYS(!loop_new(i, &gateway.loops[i]));

    ASSERT_ALWAYS(!topic_map_set(&gateway.map, STR_NULL, STR("default_stream"), STR("kafka")));
    ASSERT_ALWAYS(!topic_map_set(&gateway.map, STR("mapped"), STR("stream"), STR("other")));
    ASSERT_ALWAYS(!topic_map_set(&gateway.map, STR("mapped"), STR("topic"), STR("place")));
    ASSERT_ALWAYS(!topic_map_seal(&gateway.map));
}

/* From a successful start to the stop, in the order of app/server.c. */
static void gateway_serve(struct rbuf *in) {
    for (int i = 0; i < LOOPS_COUNT; i++)
        ASSERT_ALWAYS(!loop_start(gateway.loops[i]));
    iggy_backend_load_settings(gateway.backend);

    if (!gateway.settings.has_cluster_log || gateway_join()) {
        for (int i = 0; i < STEPS_MAX && rbuf_left(in) > 0 && !gateway.restarts; i++)
            gateway.restarts = !run_step(in);
        wait_for_calls(0);
        if (gateway.settings.has_cluster_log)
            iggy_backend_leave(gateway.backend);
    }

    iggy_backend_stop(gateway.backend);
    for (int i = 0; i < LOOPS_COUNT; i++)
        loop_stop(gateway.loops[i]);
}

static void gateway_release(void) {
    iggy_access_free(gateway.users);
    iggy_backend_free(gateway.backend);
    for (int i = 0; i < LOOPS_COUNT; i++)
        loop_free(gateway.loops[i]);
    iggy_cluster_free(gateway.settings.cluster);
    topic_map_release(&gateway.map);

    ASSERT_ALWAYS(budget_free_bytes(gateway.settings.budget) == BUDGET_BYTES);
    budget_free(gateway.settings.budget);
}

/* has_little_memory: a response with two large records is truncated. */
static void gateway_run(struct rbuf *in, uint8_t flags, bool has_little_memory) {
    while (rbuf_left(in) > 0 && is_fault(*in->at))
        run_step(in);

    gateway_configure(flags);
    if (has_little_memory)
        budget_set_shares(gateway.settings.budget, 0, 60000);

    char reason[512];
    if (!iggy_backend_new(&gateway.settings, &gateway.backend, reason))
        gateway_serve(in);
    gateway_release();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const uint32_t versions[] = {IGGY_0_11,   IGGY_NEWEST, IGGY_0_11,   IGGY_NEWEST,
                                        IGGY_0_12_2, IGGY_0_12_2, IGGY_0_12_2, IGGY_0_11};
    struct rbuf in = {data, size > 0 ? data + size : data};
    const uint8_t kind = choose_byte(&in), flags = choose_byte(&in);
    log_setup(getenv("FUZZ_LOG") ? LOG_DEBUG : LOG_ERROR + 1, false);

    simulation_begin(&faulty_iggy);
    fill_server(faulty_iggy_begin(versions[kind % 8], kind >= 192), flags);
    memset(sequences, 0, sizeof sequences);

    gateway_run(&in, flags, kind & 8);
    for (int i = 0; i < RESTARTS_MAX && gateway.restarts; i++)
        gateway_run(&in, choose_byte(&in), kind & 8);

    faulty_iggy_end();
    simulation_end();
    return 0;
}
