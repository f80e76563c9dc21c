/*
 * For LD_PRELOAD: librdkafka never answers the first ListConsumerGroups, and never finishes destroying the
 * first client of the kind in STUCK_CLIENT, "consumer" or "producer".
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

void rd_kafka_destroy_flags(rd_kafka_t *rk, int flags) {
    static atomic_int calls_count;
    const char *stuck = getenv("STUCK_CLIENT");
    const char *kind = REAL(rd_kafka_type)(rk) == RD_KAFKA_PRODUCER ? "producer" : "consumer";

    if (stuck && strcmp(stuck, kind) == 0 && calls_count++ == 0)
        for (;;)
            pause();
    REAL(rd_kafka_destroy_flags)(rk, flags);
}
