/*
 * The label of a message in a topic log: a user header that says why the message was written.
 * docs/internals/TOPIC_LOG.md has the bytes. No I/O.
 */
#ifndef BACKEND_IGGY_LABELS_H
#define BACKEND_IGGY_LABELS_H

#include "backend/iggy/topic_log/trims.h"

#define LABEL_BYTES_MAX 128

/* The numbers are stored. */
enum label_kind {
    LABEL_NONE = 0,       /* a change that 0.2.0 or earlier has stored, or a message of another program */
    LABEL_CHANGE = 1,     /* a change of the table */
    LABEL_MIRRORED = 2,   /* a change that a more durable store has, too */
    LABEL_COPY = 3,       /* repeats rows for readers that begin later */
    LABEL_MARK = 4,       /* shows the end of the log. The payloads from here on change no table */
    LABEL_CHECKPOINT = 5, /* names a range of the log that has the whole table */
    LABEL_TRIM = 6,       /* claims the deletion of a segment */
    LABEL_UNKNOWN = 7,    /* of a later version, or damaged; never stored */
};

/* Applying the messages from `base` up to `end`, copies too, gives the table of the whole log up to `end`. */
struct log_checkpoint {
    uint64_t base, end;
    uint64_t hash;           /* of those messages */
    int64_t batch_max;       /* as in struct trim_need */
    int64_t changed_wall_ms; /* of the last change that was not LABEL_MIRRORED; 0: there was none */
};

struct log_label {
    enum label_kind kind;
    uint64_t nonce;          /* of the last two kinds: random, so that the writer finds its message */
    struct trim_claim claim; /* of LABEL_TRIM; of LABEL_CHECKPOINT: the last one that had counted */
    struct log_checkpoint checkpoint; /* of LABEL_CHECKPOINT */
};

/* Writes the user headers of a message, and returns their size. */
int32_t label_write(const struct log_label *label, uint8_t out[LABEL_BYTES_MAX]);

/* headers: any bytes. */
struct log_label label_read(struct bytes headers);
#endif
