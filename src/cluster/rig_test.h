/*
 * Real state machines in front of a model of Iggy, in simulated time. The model decodes slots with its own
 * code, and checks every acknowledgement, takeover and lease against the result.
 */
#ifndef CLUSTER_RIG_TEST_H
#define CLUSTER_RIG_TEST_H

#include "cluster/cluster.h"
#include "testing/test.h"

enum { SIM_GATEWAYS = 6, SIM_GROUPS = 6, SIM_KEYS = 4, SIM_LATE_MAX = 64, SIM_WRITES_MAX = 1 << 16 };
enum { SIM_EPOCHS_MAX = 2000 };
enum { SIM_NODES = 3 }; /* of Iggy; node n is the primary of each partition p with p % SIM_NODES == n */

struct sim_row {
    int64_t offset, stored_ms;
    uint8_t *data;
    int32_t len;
};

struct sim_truth {
    int64_t head, base;
    uint64_t head_id, owner;
    uint32_t values[SIM_GROUPS][SIM_KEYS]; /* numbers of writes; [0][0] is set by each write */
};

struct sim_partition {
    struct sim_row *rows;
    int32_t count, first; /* rows before `first` are trimmed */
    int64_t bytes, down_until_ms;
    int64_t appends, reads, messages_read;
    struct sim_truth truth;
};

struct sim_flight {
    enum { SIM_NONE, SIM_SENT, SIM_ANSWERED, SIM_FAILED } state;
    struct cluster_request request;
    int64_t due_ms, offset;
    int32_t from, to; /* rows of a page */
};

struct sim_gateway {
    struct cluster_events events;
    struct cluster_state *state; /* NULL: not running */
    uint64_t incarnation;
    int32_t node_id, clock_percent;
    int64_t wake_ms, paused_until_ms, cut_until_ms[CLUSTER_PARTITIONS];
    int64_t lacks_until_ms[SIM_NODES]; /* as far as the gateway knows */
    struct sim_flight flights[CLUSTER_PARTITIONS];
    uint64_t digests[CLUSTER_SLOTS]; /* of the true table after the gateway's last record that counted */
    uint64_t tenures[CLUSTER_SLOTS];
    int32_t problems[CLUSTER_SLOT_STUCK + 1], losses, listed, epoch;
    bool has_twin, never_flushes;
};

struct sim_world {
    uint64_t seed, random;
    int64_t now_ms;
    struct cluster_settings settings;
    int64_t retained_bytes;
    int32_t fault_percent, gap_percent, no_offset_percent, lag_ms, page_max;
    bool has_wrong_clocks, has_lost_records;
    bool repeats_offset; /* each append is confirmed with the offset 0 */
    bool is_unchecked;   /* the test writes keys or trims records that the model does not follow */

    struct sim_partition partitions[CLUSTER_PARTITIONS];
    struct sim_gateway gateways[SIM_GATEWAYS];
    struct sim_row late[SIM_LATE_MAX]; /* offset: the partition */
    int32_t late_count;

    uint64_t views[SIM_EPOCHS_MAX]; /* by epoch: a bit for each node id that a gateway has listed */
    uint32_t writes;
    bool has_counted[SIM_WRITES_MAX];
    int32_t acks, open_writes;
    enum status last_status;
    char last_problem[400];
};
extern struct sim_world sim;

#define SIM_CHECK(condition) ((condition) ? (void)0 : sim_fail(#condition, __FILE__, __LINE__))
[[noreturn]] void sim_fail(const char *condition, const char *file, int line);

/* A world without faults or gateways, with default times and small sizes. */
void sim_begin(uint64_t seed);
void sim_end(void);
int32_t sim_below(int32_t limit);

struct sim_gateway *sim_start(int32_t index, int32_t node_id);
void sim_stop(struct sim_gateway *g);
void sim_kill(struct sim_gateway *g);
void sim_cut(struct sim_gateway *g, int64_t for_ms);
void sim_cut_node(struct sim_gateway *g, int32_t node, int64_t for_ms);
void sim_run(int64_t for_ms);

/* Store a record; returns its offset. */
int64_t sim_store(int32_t partition, struct bytes record);

/* A crash of Iggy: a partition loses its last records, its open requests fail, and no late append is left. */
void sim_lose(int32_t partition, int32_t count);

/* Start a random write, if the gateway has a tenure. */
void sim_write(struct sim_gateway *g, int32_t slot);

/* The running gateway that has the slot's lease; NULL: none or several. */
struct sim_gateway *sim_owner(int32_t slot);

/* Run until each slot has one owner that all running gateways name, and fail after limit_ms. */
void sim_await_owners(int64_t limit_ms);

/* Check the shares, lists and eras of all running gateways, and one write to each slot. */
void sim_check_calm(void);
#endif
