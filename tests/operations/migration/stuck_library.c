/*
 * For LD_PRELOAD: librdkafka never answers the first ListConsumerGroups, and never finishes stopping the
 * first thing of the kind in STUCK: "consumer", "producer" or "partition".
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <librdkafka/rdkafka.h>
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
