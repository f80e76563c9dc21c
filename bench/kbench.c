/*
 * A steady load on librdkafka, beside which tests/clients/test_members.py runs its members.
 *
 *   kbench latency BOOTSTRAP TOPIC PARTITIONS COUNT SIZE ACKS RATE      from the planned send to consume, RATE records per second, linger 0
 *
 * Prints one line of key=value: n, errors, cpu (its own CPU seconds), latencies in microseconds.
 */
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

struct load {
    const char *bootstrap, *topic, *acks;
    int partitions;
    long count;
    size_t size_bytes;
    double rate; /* records per second */
};

struct tail { /* the consumer of a latency run */
    const struct load *load;
    int64_t *latency_us;
    long count, count_max;
    atomic_bool ready, stop;
};

static int64_t now_us(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000LL + t.tv_nsec / 1000;
}

static double cpu_seconds(void) {
    struct rusage r;
    getrusage(RUSAGE_SELF, &r);
    return (double)(r.ru_utime.tv_sec + r.ru_stime.tv_sec) +
           (double)(r.ru_utime.tv_usec + r.ru_stime.tv_usec) / 1e6;
}

static void die(const char *text) {
    fprintf(stderr, "kbench: %s\n", text);
    exit(1);
}

static void set(rd_kafka_conf_t *conf, const char *key, const char *value) {
    char text[256];
    if (rd_kafka_conf_set(conf, key, value, text, sizeof text))
        die(text);
}

static rd_kafka_t *client_new(rd_kafka_type_t type, rd_kafka_conf_t *conf) {
    char text[256];
    rd_kafka_t *client = rd_kafka_new(type, conf, text, sizeof text);
    if (!client)
        die(text);
    return client;
}

static rd_kafka_conf_t *conf_new(const struct load *l) {
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set(conf, "bootstrap.servers", l->bootstrap);
    return conf;
}

static void on_delivery(rd_kafka_t *client, const rd_kafka_message_t *message, void *opaque) {
    (void)client;
    long *failed_count = opaque;
    *failed_count += message->err != 0;
}

static rd_kafka_t *producer_new(const struct load *l, long *failed_count) {
    rd_kafka_conf_t *conf = conf_new(l);
    set(conf, "linger.ms", "0");
    set(conf, "batch.size", "65536");
    set(conf, "acks", l->acks);
    set(conf, "queue.buffering.max.messages", "1000000");
    set(conf, "queue.buffering.max.kbytes", "262144");
    rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    rd_kafka_conf_set_opaque(conf, failed_count);
    return client_new(RD_KAFKA_PRODUCER, conf);
}

static rd_kafka_t *consumer_new(const struct load *l) {
    rd_kafka_conf_t *conf = conf_new(l);
    set(conf, "group.id", "kbench");
    set(conf, "enable.auto.commit", "false");
    set(conf, "auto.offset.reset", "earliest");
    rd_kafka_t *client = client_new(RD_KAFKA_CONSUMER, conf);
    rd_kafka_poll_set_consumer(client);
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(l->partitions);
    for (int p = 0; p < l->partitions; p++) {
        int64_t low = 0, high = 0;
        if (rd_kafka_query_watermark_offsets(client, l->topic, p, &low, &high, 10000))
            die("no offsets");
        rd_kafka_topic_partition_list_add(list, l->topic, p)->offset = high;
    }
    rd_kafka_assign(client, list);
    rd_kafka_topic_partition_list_destroy(list);
    return client;
}

static void send_one(rd_kafka_t *client, rd_kafka_topic_t *topic, int partition, void *value, size_t size) {
    while (rd_kafka_produce(topic, partition, RD_KAFKA_MSG_F_COPY, value, size, NULL, 0, NULL) == -1) {
        if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL)
            die(rd_kafka_err2str(rd_kafka_last_error()));
        rd_kafka_poll(client, 10);
    }
}

/* Sends one record at due_us. Its first 8 bytes are that planned time, so a late send counts as latency. */
static void send_stamped(rd_kafka_t *client, rd_kafka_topic_t *topic, const struct load *l, long number,
                         char *value, int64_t due_us) {
    for (int64_t wait; (wait = due_us - now_us()) > 0;) {
        if (wait > 60)
            usleep((useconds_t)wait - 50);
    }
    memcpy(value, &due_us, sizeof due_us);
    send_one(client, topic, (int)(number % l->partitions), value, l->size_bytes);
    rd_kafka_poll(client, 0);
}

static void *tail_run(void *argument) {
    struct tail *t = argument;
    rd_kafka_t *client = consumer_new(t->load);
    atomic_store(&t->ready, true);
    while (!atomic_load(&t->stop)) {
        rd_kafka_message_t *m = rd_kafka_consumer_poll(client, 100);
        if (!m)
            continue;
        int64_t sent_us = 0;
        if (!m->err && m->len >= sizeof sent_us)
            memcpy(&sent_us, m->payload, sizeof sent_us);
        if (sent_us > 0 && t->count < t->count_max)
            t->latency_us[t->count++] = now_us() - sent_us;
        rd_kafka_message_destroy(m);
    }
    rd_kafka_consumer_close(client);
    rd_kafka_destroy(client);
    return NULL;
}

static int by_value(const void *a, const void *b) {
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

static void latencies_print(int64_t *us, long count, long errors, double cpu) {
    qsort(us, (size_t)count, sizeof *us, by_value);
    printf("n=%ld errors=%ld p50_us=%lld p95_us=%lld p99_us=%lld p999_us=%lld max_us=%lld cpu=%.2f\n", count,
           errors, (long long)us[count / 2], (long long)us[count * 95 / 100], (long long)us[count * 99 / 100],
           (long long)us[count * 999 / 1000], (long long)us[count - 1], cpu);
}

static int latency(const struct load *l) {
    long failed_count = 0;
    struct tail t = {
        .load = l, .count_max = l->count, .latency_us = calloc((size_t)l->count, sizeof(int64_t))};
    rd_kafka_t *client = producer_new(l, &failed_count);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, l->topic, NULL);
    char *value = calloc(1, l->size_bytes);
    pthread_t thread;
    pthread_create(&thread, NULL, tail_run, &t);
    while (!atomic_load(&t.ready))
        usleep(1000);
    usleep(700000);
    for (int i = 0; i < 200; i++) { /* to warm up: a stamp of 0 is not counted */
        send_one(client, topic, i % l->partitions, value, l->size_bytes);
        rd_kafka_poll(client, 0);
        usleep(1000);
    }
    rd_kafka_flush(client, 5000);

    double cpu = cpu_seconds();
    int64_t start = now_us();
    for (long i = 0; i < l->count; i++)
        send_stamped(client, topic, l, i, value, start + (int64_t)((double)i * 1e6 / l->rate));
    rd_kafka_flush(client, 10000);
    usleep(300000);
    atomic_store(&t.stop, true);
    pthread_join(thread, NULL);
    if (t.count == 0)
        die("no record came back");
    latencies_print(t.latency_us, t.count, failed_count, cpu_seconds() - cpu);
    return failed_count == 0 && t.count == l->count ? 0 : 1;
}

int main(int count, char **a) {
    if (count != 9 || strcmp(a[1], "latency")) {
        fprintf(stderr, "usage: kbench latency BOOTSTRAP TOPIC PARTITIONS COUNT SIZE ACKS RATE\n");
        return 2;
    }

    const struct load l = {.bootstrap = a[2],
                           .topic = a[3],
                           .partitions = atoi(a[4]),
                           .count = atol(a[5]),
                           .size_bytes = (size_t)atol(a[6]),
                           .acks = a[7],
                           .rate = atof(a[8])};
    return latency(&l);
}
