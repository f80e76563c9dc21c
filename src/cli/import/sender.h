/*
 * Sends planned records to the target, and counts each as confirmed when it is acknowledged with the map's
 * offset. At the first surprise the run ends, and the producer is destroyed. Main thread; the functions block.
 */
#ifndef CLI_IMPORT_SENDER_H
#define CLI_IMPORT_SENDER_H

#include "cli/import/reader.h"

struct sender_lane;

struct record_sender {
    bool has_failed; /* nothing more may be sent. A caller that has ended the run may set it */

    /* private */
    struct import_run *run;
    struct sender_lane *lanes; /* in the run's arena */
    int32_t wave;              /* whose topics the producer serves; 0: no producer */
    rd_kafka_t *producer;
    rd_kafka_queue_t *reports;
    int64_t unconfirmed_bytes;
    bool has_sent_odd_time; /* for which record_time_fits_iggy is false */
    bool has_stopped;       /* the producer, by itself; it reports all records that it still has */
};

void sender_init(struct record_sender *s, struct import_run *r);

/* Waits for all acknowledgements. */
void sender_release(struct record_sender *s);

/* Comes before the records of a wave are planned. False, as for the next function: the run has ended. */
MUST_USE bool sender_enter_wave(struct record_sender *s, int32_t wave);

/* Waits until few enough bytes are unconfirmed for one more chunk. */
MUST_USE bool sender_await_room(struct record_sender *s);

/* Copies the record, with the time of its shape, and takes the message's headers. */
void sender_send(struct record_sender *s, const struct read_event *e);
#endif
