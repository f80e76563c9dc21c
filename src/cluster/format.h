/* The records of the cluster log. docs/internals/CLUSTER_LOG.md explains each field. */
#ifndef CLUSTER_FORMAT_H
#define CLUSTER_FORMAT_H

#include "cluster/cluster.h"

#define FORMAT_VERSION        1
#define FORMAT_HEAD_BYTES_MAX 50 /* of a record without its body */
#define FORMAT_VERSION_LAST   7  /* a message with another first byte than 1 to this one is no record */

/* The hosts of these listeners hold other data. Releases without them match no client to such a name. */
#define FORMAT_RACK STR("\1rack")
#define FORMAT_VIEW STR("\1view")

/* The first byte of a view has its flags, and above them the number of Iggy's nodes that its writer reaches. */
#define FORMAT_REACH_SHIFT 3
#define FORMAT_REACH_MAX   31

enum format_type { FORMAT_JOIN = 1, FORMAT_HELLO, FORMAT_BYE, FORMAT_CLAIM, FORMAT_WRITE };

/* Names one stored record. The offset separates duplicates; the id shows that an offset was used again. */
struct log_mark {
    int64_t offset;
    uint64_t id;
};
#define MARK_NONE ((struct log_mark){-1, 0})

static inline bool mark_equal(struct log_mark a, struct log_mark b) {
    return a.offset == b.offset && a.id == b.id;
}

struct cluster_record {
    enum format_type type;
    int32_t node_id;
    uint64_t incarnation, serial;
    struct bytes body;    /* listeners or changes */
    struct log_mark mark; /* set by format_decode */

    /* In the list. */
    int64_t joined;
    uint64_t twin, era;
    uint16_t held, refused;
    struct bytes view; /* set by format_decode, in the body; empty: none */
    uint16_t sent_ms;  /* with a view: the low bits of the writer's monotonic clock */
    int32_t reach;     /* with a view; 0 also from a release that does not say it */

    /* In a slot. */
    struct log_mark previous;
    int64_t base;
};

/*
 * Checks the body too, which stays borrowed.
 * ST_UNSUPPORTED: a later version; ST_INVALID: a message of another program; ST_CORRUPT.
 */
MUST_USE enum status format_decode(int32_t partition, const struct cluster_message *message,
                                   struct cluster_record *out);

/* Take the next element from a body. False: no whole, valid element is left. */
bool format_next_change(struct bytes *body, struct slot_change *out);
bool format_next_listener(struct bytes *body, struct cluster_listener *out);

/* The stored size; -1: a field does not fit. */
int64_t format_change_bytes(const struct slot_change *change);
int64_t format_listener_bytes(const struct cluster_listener *listener);

/* Encode at `at`, which has room, and return the end. More elements may follow a record's body. */
uint8_t *format_put_record(uint8_t *at, const struct cluster_record *r);
uint8_t *format_put_change(uint8_t *at, const struct slot_change *change);
uint8_t *format_put_listener(uint8_t *at, const struct cluster_listener *listener);
#endif
