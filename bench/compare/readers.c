/*
 * Many readers of the newest records or of a backlog, with the default settings of librdkafka.
 *
 *   readers BOOTSTRAP TOPIC PARTITIONS READERS VALUE_BYTES SECONDS BACKLOG
 *
 * One producer writes to the partitions in turn, as fast as the slowest reader allows. Each reader is a
 * client with a thread of its own, and reads all partitions. Each partition must have one record or more.
 *
 * Prints "ready" when each reader has the last record of each partition, and starts after a line of input. At
 * the end it prints the records that all readers have received together, and the seconds. An error of a
 * client ends the program with status 1.
 *
 * A BACKLOG above 0 is the number of records in each partition. Then nothing is written: the readers begin at
 * offset 0, are ready after their first records, and the run ends early when all have read the backlog.
 */
#include "wire.h"

#include <assert.h>
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

enum {
    READERS_MAX = 64,
    LEAD_BYTES_MAX = 8 << 20, /* of the producer over the slowest reader */
    BURST_RECORDS = 60,       /* are written between two looks at the readers */
    TAKE_RECORDS_MAX = 1000,
    TAKE_WAIT_MS = 5,
    PAUSE_US = 500,
    READY_SECONDS_MAX = 30,
};

struct load {
    const char *bootstrap, *topic;
    int partitions_count, readers_count;
    size_t value_bytes;
    int64_t backlog_count; /* records in each partition */
};

struct follower {
    const struct load *load;
    _Atomic int64_t records_count; /* negative until the reader is ready */
};

static rd_kafka_t *client_new(const struct load *l, rd_kafka_type_t type) {
    char problem[256];
    rd_kafka_conf_t *settings = rd_kafka_conf_new();
    if (rd_kafka_conf_set(settings, "bootstrap.servers", l->bootstrap, problem, sizeof problem))
        errx(2, "%s", problem);

    rd_kafka_t *client = rd_kafka_new(type, settings, problem, sizeof problem);
    if (!client)
        errx(1, "%s", problem);
    return client;
}

static void *follower_run(void *argument) {
    struct follower *f = argument;
    rd_kafka_t *client = client_new(f->load, RD_KAFKA_CONSUMER);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, f->load->topic, NULL);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    const int64_t offset = f->load->backlog_count ? 0 : RD_KAFKA_OFFSET_TAIL(1);
    for (int partition = 0; partition < f->load->partitions_count; partition++)
        if (rd_kafka_consume_start_queue(topic, partition, offset, queue))
            errx(1, "a reader does not start: %s", rd_kafka_err2str(rd_kafka_last_error()));

    for (;;) {
        rd_kafka_message_t *messages[TAKE_RECORDS_MAX];
        const ssize_t count = rd_kafka_consume_batch_queue(queue, TAKE_WAIT_MS, messages, TAKE_RECORDS_MAX);
        for (ssize_t i = 0; i < count; i++) {
            if (messages[i]->err)
                errx(1, "a reader has failed: %s", rd_kafka_message_errstr(messages[i]));
            f->records_count++;
            rd_kafka_message_destroy(messages[i]);
        }
    }
    return NULL;
}

static int64_t slowest_count(const struct load *l, const struct follower *followers) {
    int64_t least = INT64_MAX;
    for (int i = 0; i < l->readers_count; i++) {
        const int64_t count = followers[i].records_count;
        least = count < least ? count : least;
    }
    return least;
}

static int64_t total_count(const struct load *l, const struct follower *followers) {
    int64_t total = 0;
    for (int i = 0; i < l->readers_count; i++)
        total += followers[i].records_count;
    return total;
}

static void followers_start(const struct load *l, struct follower *followers) {
    for (int i = 0; i < l->readers_count; i++) {
        pthread_t thread;
        followers[i].load = l;
        followers[i].records_count = -l->partitions_count;
        if (pthread_create(&thread, NULL, follower_run, &followers[i]))
            errx(1, "a thread does not start");
    }

    for (const double end = now() + READY_SECONDS_MAX; slowest_count(l, followers) < 0; usleep(PAUSE_US))
        if (now() > end)
            errx(1, "a reader has not received the last record of each partition");
}

/* Returns the number of records that the producer has accepted. */
static int64_t produce_until(const struct load *l, const struct follower *followers, rd_kafka_t *producer,
                             rd_kafka_topic_t *topic, double end) {
    void *value = allocate(1, l->value_bytes); /* the producer borrows it until the program ends */
    int64_t sent_count = 0;

    while (now() < end) {
        if ((sent_count - slowest_count(l, followers)) * (int64_t)l->value_bytes > LEAD_BYTES_MAX) {
            usleep(PAUSE_US);
        } else {
            for (int i = 0; i < BURST_RECORDS; i++) {
                const int32_t partition = (int32_t)(sent_count % l->partitions_count);
                sent_count += !rd_kafka_produce(topic, partition, 0, value, l->value_bytes, NULL, 0, NULL);
            }
        }
        rd_kafka_poll(producer, 0);
    }
    return sent_count;
}

/* Returns the records_count of a reader that has the whole backlog. */
static int64_t drain_until(const struct load *l, const struct follower *followers, double end) {
    const int64_t whole_count = (l->backlog_count - 1) * l->partitions_count;
    while (now() < end && slowest_count(l, followers) < whole_count)
        usleep(TAKE_WAIT_MS * 1000);
    return whole_count;
}

int main(int count, char **words) {
    if (count != 8)
        errx(2, "usage: readers BOOTSTRAP TOPIC PARTITIONS READERS VALUE_BYTES SECONDS BACKLOG");

    const struct load l = {words[1],
                           words[2],
                           (int)argument_number(words[3]),
                           (int)argument_number(words[4]),
                           (size_t)argument_number(words[5]),
                           (int64_t)argument_number(words[7])};
    const double length = argument_number(words[6]);
    if (l.partitions_count < 1 || l.readers_count < 1 || l.readers_count > READERS_MAX)
        errx(2, "PARTITIONS or READERS is out of range");

    static struct follower followers[READERS_MAX];
    rd_kafka_t *producer = client_new(&l, RD_KAFKA_PRODUCER);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(producer, l.topic, NULL);
    const struct rd_kafka_metadata *metadata;
    if (rd_kafka_metadata(producer, 0, topic, &metadata, READY_SECONDS_MAX * 1000))
        errx(1, "the producer does not find the topic");
    followers_start(&l, followers);

    puts("ready");
    fflush(stdout);
    getchar();

    const double start = now();
    const int64_t early_count = total_count(&l, followers);
    const int64_t sent_count = l.backlog_count
                                   ? drain_until(&l, followers, start + length)
                                   : produce_until(&l, followers, producer, topic, start + length);
    const int64_t received_count = total_count(&l, followers) - early_count;
    assert(received_count <= sent_count * l.readers_count);

    printf("records=%lld seconds=%.6f\n", (long long)received_count, now() - start);
    fflush(stdout);
    _exit(0); /* exit() would free libraries under the threads of the clients */
}
