#include <sys/mman.h>

#include "backend/iggy/topic_log/topic_log_impl.h"
#include "testing/test.h"

static void queues_init(struct log_appends *all) {
    *all = (struct log_appends){.is_held = false};
    list_init(&all->waiting);
    list_init(&all->own);
}

static void enqueue(struct log_appends *all, struct topic_log_append *a, enum label_kind kind) {
    *a = (struct topic_log_append){.label.kind = kind};
    list_push_tail(appends_queue(all, a), &a->waiter.link);
}

static struct topic_log_append *dequeue(struct log_appends *all) {
    struct topic_log_append *a = append_next(all);
    if (a)
        list_remove(&a->waiter.link);
    return a;
}

TEST(queued_messages_of_the_log_itself_go_first_and_pass_a_hold) {
    struct log_appends all;
    struct topic_log_append change, mirrored, mark, copy;
    queues_init(&all);
    enqueue(&all, &change, LABEL_CHANGE);
    enqueue(&all, &mark, LABEL_MARK);
    enqueue(&all, &mirrored, LABEL_MIRRORED);
    enqueue(&all, &copy, LABEL_COPY);
    CHECK(dequeue(&all) == &mark);

    all.is_held = true;
    CHECK(dequeue(&all) == &copy);
    CHECK(dequeue(&all) == NULL);

    all.is_held = false;
    CHECK(dequeue(&all) == &change);
    CHECK(dequeue(&all) == &mirrored);
    CHECK(dequeue(&all) == NULL);
}

/* A walk through the queue, which makes the deletion of a topic quadratic, crashes at the protected page. */
TEST(queued_messages_behind_the_next_one_are_not_read) {
    struct log_appends all;
    struct topic_log_append first;
    struct topic_log_append *second =
        mmap(NULL, sizeof *second, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    CHECK(second != MAP_FAILED);
    queues_init(&all);
    enqueue(&all, &first, LABEL_CHANGE);
    enqueue(&all, second, LABEL_CHANGE);

    CHECK_EQ(mprotect(second, sizeof *second, PROT_NONE), 0);
    CHECK(append_next(&all) == &first);
    CHECK_EQ(munmap(second, sizeof *second), 0);
}
