/*
 * For LD_PRELOAD: librdkafka never answers the first ListConsumerGroups, and never finishes stopping the
 * first thing of the kind in STUCK: "consumer", "producer" or "partition". With "clock", nine
 * of ten timed joins return at once, as if the wall clock had been set forward.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

void rd_kafka_ListConsumerGroups(rd_kafka_t *rk, const rd_kafka_AdminOptions_t *options,
                                 rd_kafka_queue_t *rkqu) {
    static atomic_int calls_count;
    if (calls_count++ > 0)
        REAL(rd_kafka_ListConsumerGroups)(rk, options, rkqu);
}

static void hang_once(const char *kind) {
    static atomic_int calls_count;
    const char *stuck = getenv("STUCK");

    if (stuck && strcmp(stuck, kind) == 0 && calls_count++ == 0)
        for (;;)
            pause();
}

void rd_kafka_destroy_flags(rd_kafka_t *rk, int flags) {
    hang_once(REAL(rd_kafka_type)(rk) == RD_KAFKA_PRODUCER ? "producer" : "consumer");
    REAL(rd_kafka_destroy_flags)(rk, flags);
}

int rd_kafka_consume_stop(rd_kafka_topic_t *rkt, int32_t partition) {
    hang_once("partition");
    return REAL(rd_kafka_consume_stop)(rkt, partition);
}

int pthread_timedjoin_np(pthread_t th, void **thread_return, const struct timespec *abstime) {
    static atomic_int calls_count;
    const char *stuck = getenv("STUCK");

    if (stuck && strcmp(stuck, "clock") == 0 && ++calls_count % 10 != 0)
        return ETIMEDOUT;
    return REAL(pthread_timedjoin_np)(th, thread_return, abstime);
}
