#include "net/fan_out.h"

#include "base/list.h"
#include "base/mem.h"
#include "testing/test.h"

#define WORKERS_MAX 3
#define IDLE        (-1)

/* `done` frees the job, so that the sanitizer reports any later access. */
struct job {
    struct fan_out fan;
    const char *items; /* a letter needs an operation, "-" needs none, and "+" also takes the next item */
    int32_t workers[WORKERS_MAX]; /* the index of each worker's item, or IDLE */
};

static char events[16]; /* the items that have begun, and "." for `done` */

static void event_add(char event) {
    const size_t count = strlen(events);
    CHECK(count + 1 < sizeof events);
    events[count] = event;
    events[count + 1] = '\0';
}

static bool events_are(const char *expected) {
    return strcmp(events, expected) == 0;
}

static bool job_begin(struct fan_out *fan, void *worker, int32_t index) {
    const char item = container_of(fan, struct job, fan)->items[index];
    int32_t *current = worker;
    CHECK_EQ(*current, IDLE);
    if (item == '-')
        return false;

    if (item == '+')
        fan_out_seek(fan, index + 2);
    *current = index;
    event_add(item);
    return true;
}

static void job_done(struct fan_out *fan) {
    event_add('.');
    mem_free(container_of(fan, struct job, fan));
}

static struct job *job_start(const char *items, int32_t workers_count) {
    struct job *job = mem_take(sizeof *job);
    ASSERT_ALWAYS(job);
    *job = (struct job){.fan = {.items_count = (int32_t)strlen(items), .begin = job_begin, .done = job_done},
                        .items = items,
                        .workers = {IDLE, IDLE, IDLE}};

    events[0] = '\0';
    fan_out_start(&job->fan, job->workers, workers_count, sizeof job->workers[0]);
    return job;
}

static void job_finish(struct job *job, int32_t worker) {
    CHECK(job->workers[worker] != IDLE);
    job->workers[worker] = IDLE;
    fan_out_continue(&job->fan, &job->workers[worker]);
}

TEST(a_fan_out_begins_its_items_in_order_as_workers_become_free) {
    struct job *job = job_start("abcd", 2);
    CHECK(events_are("ab"));

    job_finish(job, 1);
    CHECK(events_are("abc"));

    job_finish(job, 1);
    job_finish(job, 1);
    CHECK(events_are("abcd"));

    job_finish(job, 0);
    CHECK(events_are("abcd."));
}

TEST(a_fan_out_without_operations_is_done_inside_its_start) {
    job_start("", WORKERS_MAX);
    CHECK(events_are("."));

    job_start("-----", WORKERS_MAX);
    CHECK(events_are("."));
}

TEST(skipped_items_of_a_fan_out_occupy_no_worker) {
    struct job *job = job_start("--a-b-", WORKERS_MAX);
    CHECK(events_are("ab"));

    job_finish(job, 0);
    job_finish(job, 1);
    CHECK(events_are("ab."));
}

TEST(a_stopped_fan_out_waits_only_for_the_items_that_have_begun) {
    struct job *job = job_start("abcd", 2);
    fan_out_stop(&job->fan);
    job_finish(job, 0);
    CHECK(events_are("ab"));

    job_finish(job, 1);
    CHECK(events_are("ab."));
}

TEST(a_worker_of_a_fan_out_can_take_adjacent_items) {
    struct job *job = job_start("+ab", 2);
    job_finish(job, 0);
    job_finish(job, 1);
    CHECK(events_are("+b."));
}

TEST(the_only_worker_of_a_fan_out_can_repeat_the_last_item) {
    struct job *job = job_start("ab", 1);
    job_finish(job, 0);

    fan_out_seek(&job->fan, 1);
    job_finish(job, 0);
    job_finish(job, 0);
    CHECK(events_are("abb."));
}
