/*
 * Many small services. Each has a producer and a group consumer of librdkafka, with default settings.
 *
 *   services BOOTSTRAP SERVICES RATE VALUE_BYTES TOPIC...
 *
 * Service i writes to topic i modulo the number of topics, and reads it in the group of the same name. A
 * topic needs at least as many partitions as it has services. Each record has a random key, and comes from
 * a random service. RATE is in records per second, for all services together.
 *
 * The program sends at RATE until records have passed through every producer and every consumer, and prints
 * "ready". Then each line of input is a step, "RATE SECONDS". The program sends for that time, waits for the
 * records, and prints one line of key=value: received, missing, and the p50 and p99 of the delays in ms.
 *
 * A delay lasts from the time for which the record was planned until a consumer has the record. For a
 * missing record, the delay lasts until the end of the wait.
 */
#include "../compare/wire.h"

#include <assert.h>
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

enum {
    RECORDS_MAX = 1 << 26, /* in all steps together */
    READY_SECONDS_MAX = 120,
    ARRIVAL_SECONDS_MAX = 15, /* after the end of a step */
    POLL_MS = 10000,
    PAUSE_US = 5000,
};

/* The beginning of each value. */
struct stamp {
    uint32_t record, service;
};

struct service {
    struct load *load;
    const char *topic;
    rd_kafka_t *producer, *consumer;
    atomic_bool has_produced, has_consumed; /* a record that has arrived */
};

struct load {
    struct service *services;
    uint32_t services_count, sent_count;
    uint8_t *value;
    size_t value_bytes;
    _Atomic double *arrivals; /* the time for each record; 0 until the record has arrived */
};

static rd_kafka_t *client_new(rd_kafka_type_t type, const char *bootstrap, const char *group) {
    char problem[256];
    rd_kafka_conf_t *settings = rd_kafka_conf_new();
    if (rd_kafka_conf_set(settings, "bootstrap.servers", bootstrap, problem, sizeof problem) ||
        rd_kafka_conf_set(settings, "log_level", "0", problem, sizeof problem) ||
        (group && rd_kafka_conf_set(settings, "group.id", group, problem, sizeof problem)))
        errx(2, "%s", problem);

    rd_kafka_t *client = rd_kafka_new(type, settings, problem, sizeof problem);
    if (!client)
        errx(1, "%s", problem);
    return client;
}

static void service_receive(struct service *s, const rd_kafka_message_t *message) {
    struct load *l = s->load;
    struct stamp stamp;
    if (message->len != l->value_bytes)
        errx(1, "a record of %s has %zu bytes", s->topic, message->len);

    memcpy(&stamp, message->payload, sizeof stamp);
    if (stamp.record >= RECORDS_MAX || stamp.service >= l->services_count ||
        l->services[stamp.service].topic != s->topic)
        errx(1, "%s has a record that was not sent to it", s->topic);

    /* A retry or a rebalance can repeat a record. The first arrival counts. */
    if (l->arrivals[stamp.record] == 0)
        l->arrivals[stamp.record] = now();
    l->services[stamp.service].has_produced = true;
    s->has_consumed = true;
}

static void *service_consume(void *argument) {
    static atomic_flag has_warned = ATOMIC_FLAG_INIT;
    struct service *s = argument;

    for (;;) {
        rd_kafka_message_t *message = rd_kafka_consumer_poll(s->consumer, POLL_MS);
        if (!message)
            continue;

        /* librdkafka recovers from most errors. After the others, records are missing. */
        if (!message->err)
            service_receive(s, message);
        else if (!atomic_flag_test_and_set(&has_warned))
            warnx("the first error of a consumer: %s", rd_kafka_message_errstr(message));
        rd_kafka_message_destroy(message);
    }
    return NULL;
}

static void service_start(struct service *s, const char *bootstrap) {
    s->producer = client_new(RD_KAFKA_PRODUCER, bootstrap, NULL);
    s->consumer = client_new(RD_KAFKA_CONSUMER, bootstrap, s->topic);

    pthread_t thread;
    rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(topics, s->topic, RD_KAFKA_PARTITION_UA);
    if (rd_kafka_poll_set_consumer(s->consumer) || rd_kafka_subscribe(s->consumer, topics) ||
        pthread_create(&thread, NULL, service_consume, s))
        errx(1, "a consumer does not start");
    rd_kafka_topic_partition_list_destroy(topics);
}

/* Sends the next record, at the planned time or as soon after it as possible. */
static void load_send(struct load *l, double planned) {
    if (l->sent_count == RECORDS_MAX)
        errx(1, "more than %d records", RECORDS_MAX);

    const double wait_seconds = planned - now();
    if (wait_seconds > 0)
        usleep((useconds_t)(wait_seconds * 1e6));

    const struct stamp stamp = {l->sent_count++, (uint32_t)lrand48() % l->services_count};
    const struct service *s = &l->services[stamp.service];
    uint32_t key = (uint32_t)lrand48();
    memcpy(l->value, &stamp, sizeof stamp);

    const rd_kafka_resp_err_t error = rd_kafka_producev(
        s->producer, RD_KAFKA_V_TOPIC(s->topic), RD_KAFKA_V_KEY(&key, sizeof key),
        RD_KAFKA_V_VALUE(l->value, l->value_bytes), RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_END);
    if (error)
        errx(1, "a producer has failed: %s", rd_kafka_err2str(error));
}

/* A default consumer starts at the end of its partitions, so some of these records never arrive. */
static void load_send_until_ready(struct load *l, double rate) {
    const double start = now();
    for (uint32_t i = 0; i < l->services_count; i++) {
        while (!l->services[i].has_produced || !l->services[i].has_consumed) {
            if (now() - start > READY_SECONDS_MAX)
                errx(1, "service %u is not ready after %d s", i, READY_SECONDS_MAX);
            load_send(l, start + l->sent_count / rate);
        }
    }
}

/* Waits for the records from `first` on. */
static void load_await(const struct load *l, uint32_t first) {
    const double end = now() + ARRIVAL_SECONDS_MAX;
    for (uint32_t record = first; record < l->sent_count; record++)
        while (l->arrivals[record] == 0 && now() < end)
            usleep(PAUSE_US);
}

static int by_value(const void *a, const void *b) {
    const double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

static void load_step(struct load *l, double rate, double seconds) {
    const uint32_t first = l->sent_count;
    const double start = now();
    size_t count = 0;
    do
        load_send(l, start + (double)count++ / rate);
    while ((double)count < rate * seconds);

    assert(first + count == l->sent_count);
    load_await(l, first);

    double *delays_ms = allocate(count, sizeof *delays_ms);
    const double end = now();
    size_t missing_count = 0;
    for (size_t i = 0; i < count; i++) {
        const double arrival = l->arrivals[first + i];
        missing_count += arrival == 0;
        delays_ms[i] = ((arrival == 0 ? end : arrival) - start - (double)i / rate) * 1000;
    }

    qsort(delays_ms, count, sizeof *delays_ms, by_value);
    printf("received=%zu missing=%zu p50=%.3f p99=%.3f\n", count - missing_count, missing_count,
           delays_ms[count / 2], delays_ms[count * 99 / 100]);
    free(delays_ms);
}

static double positive_number(const char *text) {
    const double value = argument_number(text ? text : "");
    if (!(value > 0))
        errx(2, "not above 0: %s", text);
    return value;
}

int main(int count, char **words) {
    if (count < 6)
        errx(2, "usage: services BOOTSTRAP SERVICES RATE VALUE_BYTES TOPIC...");

    static struct load l;
    l.services_count = (uint32_t)positive_number(words[2]);
    l.value_bytes = (size_t)positive_number(words[4]);
    if (l.services_count == 0 || l.value_bytes < sizeof(struct stamp))
        errx(2, "SERVICES or VALUE_BYTES is too small");

    l.services = allocate(l.services_count, sizeof *l.services);
    l.value = allocate(1, l.value_bytes);
    l.arrivals = allocate(RECORDS_MAX, sizeof *l.arrivals);
    for (uint32_t i = 0; i < l.services_count; i++) {
        l.services[i].load = &l;
        l.services[i].topic = words[5 + i % (uint32_t)(count - 5)];
        service_start(&l.services[i], words[1]);
    }

    load_send_until_ready(&l, positive_number(words[3]));
    puts("ready");

    for (char input[128]; !fflush(stdout) && fgets(input, sizeof input, stdin);) {
        const double rate = positive_number(strtok(input, " \n"));
        load_step(&l, rate, positive_number(strtok(NULL, " \n")));
    }
    _exit(0); /* exit() would free libraries under the threads of the clients */
}
