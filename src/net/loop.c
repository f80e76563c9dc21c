#include "net/loop.h"

#include <pthread.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <uv.h>

#include "base/crash.h"
#include "base/mem.h"
#include "net/loop_impl.h"
#include "net/timer.h"

#define READY_MAX 1000 /* operations that run before the sockets are polled again */

struct loop {
    uv_loop_t uv;
    uv_poll_t wake; /* on wake_fd; the only handle that keeps the loop running */
    int wake_fd;    /* owned eventfd; with uv_async, the loop would busy-wait for the thread that wakes it */
    uv_prepare_t before_poll; /* both run everything that is ready */
    uv_check_t after_poll;
    uv_idle_t again;    /* active while something is ready, so that the poll does not block */
    struct link ready;  /* struct op to run, oldest first */
    struct link at_end; /* struct op to run when ready is empty */
    struct link later;  /* struct op to run after a poll */
    struct timers *timers;
    struct op stop;
    uint64_t polls_count;
    int index;
    bool started;
    pthread_t thread;

    pthread_mutex_t lock; /* protects the next two */
    struct link mailbox;  /* struct op from other threads */
    bool asleep;          /* the next loop_post must wake the loop */

    uint8_t scratch[LOOP_SCRATCH_BYTES];
};

static thread_local struct loop *current;

static void loop_run_op(struct link *l) {
    struct op *op = container_of(l, struct op, link);
    op->pending = false;
    op->cancel = NULL;
    op->done(op);
}

static void loop_run_ready(struct loop *loop) {
    int left = READY_MAX;
    do {
        struct link hooks, *l;
        for (; left > 0 && (l = list_pop_head(&loop->ready)); left--)
            loop_run_op(l);
        list_init(&hooks); /* a hook that calls loop_at_end runs again after the next ready operations */
        list_move_all(&hooks, &loop->at_end);
        for (; (l = list_pop_head(&hooks)); left--)
            loop_run_op(l);
    } while (left > 0 && !(list_empty(&loop->ready) && list_empty(&loop->at_end)));
}

static void loop_on_again(uv_idle_t *) {
    /* uv_idle_t only needs to be active. */
}

static void loop_run_all(struct loop *loop) {
    loop_run_ready(loop);
    if (list_empty(&loop->ready) && list_empty(&loop->at_end))
        uv_idle_stop(&loop->again);
    else
        uv_idle_start(&loop->again, loop_on_again);
}

/* Moves later and the mailbox to ready. may_sleep: the loop will poll if there is nothing to do. */
static void loop_take_mail(struct loop *loop, bool may_sleep) {
    list_move_all(&loop->ready, &loop->later);
    bool idle = may_sleep && list_empty(&loop->ready) && list_empty(&loop->at_end);
    pthread_mutex_lock(&loop->lock);
    loop->asleep = idle && list_empty(&loop->mailbox);
    list_move_all(&loop->ready, &loop->mailbox);
    pthread_mutex_unlock(&loop->lock);
}

static void loop_on_before_poll(uv_prepare_t *handle) {
    struct loop *loop = handle->data;
    loop_run_all(loop);
    loop_take_mail(loop, true);
    if (!list_empty(&loop->ready)) /* runs after a poll that does not block */
        uv_idle_start(&loop->again, loop_on_again);
}

static void loop_on_after_poll(uv_check_t *handle) {
    struct loop *loop = handle->data;
    loop->polls_count++;
    loop_take_mail(loop, false);
    loop_run_all(loop);
}

static void loop_on_wake(uv_poll_t *handle, int, int) {
    struct loop *loop = handle->data;
    uint64_t count;
    ssize_t ignored = read(loop->wake_fd, &count, sizeof count);
    (void)ignored;
}

static void loop_on_stop(struct op *op) {
    uv_unref((uv_handle_t *)&op->loop->wake);
}

static enum status loop_open_handles(struct loop *loop) {
    if (uv_poll_init(&loop->uv, &loop->wake, loop->wake_fd))
        return ST_IO;
    uv_poll_start(&loop->wake, UV_READABLE, loop_on_wake); /* cannot fail, as the next ones */
    uv_prepare_init(&loop->uv, &loop->before_poll);
    uv_check_init(&loop->uv, &loop->after_poll);
    uv_idle_init(&loop->uv, &loop->again);
    loop->wake.data = loop->before_poll.data = loop->after_poll.data = loop;
    uv_prepare_start(&loop->before_poll, loop_on_before_poll);
    uv_check_start(&loop->after_poll, loop_on_after_poll);
    uv_unref((uv_handle_t *)&loop->before_poll);
    uv_unref((uv_handle_t *)&loop->after_poll);
    uv_unref((uv_handle_t *)&loop->again);
    return ST_OK;
}

enum status loop_new(int index, struct loop **out) {
    struct loop *loop = mem_take_zeroed(1, sizeof *loop);
    if (!loop)
        return ST_NO_MEMORY;
    loop->index = index;
    list_init(&loop->ready);
    list_init(&loop->at_end);
    list_init(&loop->later);
    list_init(&loop->mailbox);
    op_init(&loop->stop, loop, loop_on_stop);

    enum status st = ST_IO;
    loop->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (loop->wake_fd < 0 || uv_loop_init(&loop->uv))
        goto fail;
    st = loop_open_handles(loop);
    if (st) {
        uv_loop_close(&loop->uv);
        goto fail;
    }
    pthread_mutex_init(&loop->lock, NULL);
    st = timers_new(&loop->uv, &loop->timers);
    if (st) {
        loop_free(loop);
        return st;
    }
    *out = loop;
    return ST_OK;

fail:
    if (loop->wake_fd >= 0)
        close(loop->wake_fd);
    mem_free(loop);
    return st;
}

static void *loop_main(void *arg) {
    struct loop *loop = arg;
    char name[32]; /* Linux uses the first 15 bytes */
    snprintf(name, sizeof name, "loop-%d", loop->index);
    pthread_setname_np(pthread_self(), name);
    crash_setup_thread();
    current = loop;
    uv_run(&loop->uv, UV_RUN_DEFAULT);

    loop_take_mail(loop, false);
    while (!list_empty(&loop->ready) || !list_empty(&loop->at_end))
        loop_run_ready(loop);
    return NULL;
}

enum status loop_start(struct loop *loop) {
    if (pthread_create(&loop->thread, NULL, loop_main, loop) != 0)
        return ST_IO;
    loop->started = true;
    return ST_OK;
}

int loop_run_once(struct loop *loop) {
    assert(!current);
    current = loop;
    uv_run(&loop->uv, UV_RUN_NOWAIT);
    loop_take_mail(loop, true);
    current = NULL;

    return list_empty(&loop->ready) && list_empty(&loop->at_end) ? uv_backend_timeout(&loop->uv) : 0;
}

void loop_stop(struct loop *loop) {
    if (!loop->started)
        return;
    assert(!current);
    loop_post(&loop->stop);
    pthread_join(loop->thread, NULL);
    loop->started = false;
}

void loop_free(struct loop *loop) {
    if (!loop)
        return;
    assert(!loop->started);
    timers_close(loop->timers);
    uv_close((uv_handle_t *)&loop->wake, NULL);
    uv_close((uv_handle_t *)&loop->before_poll, NULL);
    uv_close((uv_handle_t *)&loop->after_poll, NULL);
    uv_close((uv_handle_t *)&loop->again, NULL);
    uv_run(&loop->uv, UV_RUN_DEFAULT); /* runs the close callbacks */
    int still_open = uv_loop_close(&loop->uv);
    assert(!still_open);
    (void)still_open;
    close(loop->wake_fd);
    timers_free(loop->timers);
    pthread_mutex_destroy(&loop->lock);
    mem_free(loop);
}

int64_t loop_now_ms(const struct loop *loop) {
    return (int64_t)uv_now(&loop->uv);
}

uint64_t loop_polls_count(const struct loop *loop) {
    return loop->polls_count;
}

struct loop *loop_current(void) {
    return current;
}

struct timers *loop_timers(struct loop *loop) {
    return loop->timers;
}

struct uv_loop_s *loop_uv(struct loop *loop) {
    return &loop->uv;
}

uint8_t *loop_scratch(struct loop *loop) {
    return loop->scratch;
}

void loop_post(struct op *op) {
    struct loop *loop = op->loop;
    assert(!link_in_list(&op->link));
    if (loop == current) {
        list_push_tail(&loop->ready, &op->link);
        return;
    }
    pthread_mutex_lock(&loop->lock);
    list_push_tail(&loop->mailbox, &op->link);
    if (loop->asleep) { /* with the lock, because the loop can be freed after it has run op */
        ssize_t ignored = write(loop->wake_fd, &(uint64_t){1}, sizeof(uint64_t));
        (void)ignored;
        loop->asleep = false;
    }
    pthread_mutex_unlock(&loop->lock);
}

void loop_post_later(struct op *op) {
    struct loop *loop = op->loop;
    assert(loop == current && !link_in_list(&op->link));
    list_push_tail(&loop->later, &op->link);
}

void loop_at_end(struct loop *loop, struct op *hook) {
    assert(loop == current && hook->loop == loop);
    if (!link_in_list(&hook->link))
        list_push_tail(&loop->at_end, &hook->link);
}
