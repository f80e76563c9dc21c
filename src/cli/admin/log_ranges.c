#include "cli/admin/log_ranges.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/admin/requests.h"

#define TIME_START      (-2)
#define TIME_END        (-1)
#define IDLE_ROUNDS_MAX 4 /* in a row without a new result; then the errors stand */
#define PAUSE_US        250000

/* A partition without a result so far. */
struct range_question {
    int32_t leader;    /* negative: none */
    const char *topic; /* one pointer for all its partitions */
    int32_t partition;
    struct log_range *range;
};

static int compare_partitions(const void *left, const void *right) {
    const struct range_question *a = left, *b = right;
    const int by_topic = strcmp(a->topic, b->topic);
    return by_topic ? by_topic : (a->partition > b->partition) - (a->partition < b->partition);
}

static int compare_leaders(const void *left, const void *right) {
    const struct range_question *a = left, *b = right;
    return a->leader != b->leader ? (a->leader > b->leader ? 1 : -1) : compare_partitions(a, b);
}

static struct list_offsets_req request_of(struct admin_tool *t, const struct range_question *asked,
                                          int32_t count, int64_t time) {
    struct list_offsets_req_topic *topics = NEEDED_ARRAY(&t->arena, struct list_offsets_req_topic, count);
    struct list_offsets_req_partition *parts =
        NEEDED_ARRAY(&t->arena, struct list_offsets_req_partition, count);
    int32_t topics_count = 0;

    for (int32_t i = 0; i < count; i++) {
        if (i == 0 || asked[i].topic != asked[i - 1].topic)
            topics[topics_count++] = (typeof(*topics)){str_of(asked[i].topic), &parts[i], 0};
        topics[topics_count - 1].partitions_count++;
        parts[i] = (typeof(*parts)){asked[i].partition, .current_leader_epoch = -1, .timestamp = time};
    }
    return (struct list_offsets_req){.replica_id = -1,
                                     .topics = topics,
                                     .topics_count = topics_count,
                                     .timeout_ms = side_call_ms(&t->side)};
}

/* Sets the starts or the ends of sorted partitions with one leader. One without an answer stays negative. */
static void ask_leader(struct admin_tool *t, const struct range_question *asked, int32_t count,
                       int64_t time) {
    const struct list_offsets_req request = request_of(t, asked, count, time);
    struct list_offsets_res response;
    if (!tool_request(t, asked->leader, list_offsets_req_schema(), &request, &response))
        return;

    for (int32_t i = 0; i < response.topics_count; i++) {
        const struct list_offsets_res_topic *topic = &response.topics[i];
        struct range_question key = {.topic = tool_shown(t, topic->name)};

        for (int32_t k = 0; k < topic->partitions_count; k++) {
            const struct list_offsets_res_partition *answer = &topic->partitions[k];
            key.partition = answer->partition_index;
            const struct range_question *q =
                bsearch(&key, asked, (size_t)count, sizeof key, compare_partitions);
            if (q && answer->error_code)
                q->range->error = (rd_kafka_resp_err_t)answer->error_code;
            else if (q)
                *(time == TIME_START ? &q->range->start : &q->range->end) = answer->offset;
        }
    }
}

static void find_leaders(struct admin_tool *t, struct range_question *open, int32_t count) {
    const rd_kafka_metadata_topic_t *topic = NULL;
    for (int32_t i = 0; i < count; i++) {
        if (i == 0 || open[i].topic != open[i - 1].topic)
            topic = tool_topic(t, open[i].topic);

        const rd_kafka_metadata_partition_t *p = tool_partition(topic, open[i].partition);
        open[i].leader = p ? p->leader : -1;
        *open[i].range = (struct log_range){.start = -1, .end = -1};
        if (open[i].leader < 0)
            open[i].range->error =
                p ? RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE : RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
    }
    qsort(open, (size_t)count, sizeof *open, compare_leaders);
}

/* Asks each leader. Keeps the partitions for which another round can help, and returns their number. */
static int32_t ask_all(struct admin_tool *t, struct range_question *open, int32_t count) {
    find_leaders(t, open, count);
    for (int32_t begin = 0, end = 0; begin < count; begin = end) {
        while (end < count && open[end].leader == open[begin].leader)
            end++;
        if (open[begin].leader < 0)
            continue;

        /* Both only grow, so in this order no start is beyond its end. */
        ask_leader(t, open + begin, end - begin, TIME_START);
        ask_leader(t, open + begin, end - begin, TIME_END);
    }

    int32_t kept_count = 0;
    for (int32_t i = 0; i < count; i++) {
        struct log_range *r = open[i].range;
        if (!r->error && (r->start < 0 || r->end < r->start))
            r->error = RD_KAFKA_RESP_ERR_OFFSET_NOT_AVAILABLE;
        if (r->error && open[i].leader >= 0 && !side_error_is_final(r->error))
            open[kept_count++] = open[i];
    }
    return kept_count;
}

struct topic_ranges *log_ranges_read(struct admin_tool *t, struct admin_names topics) {
    struct topic_ranges *ranges = NEEDED_ARRAY(&t->arena, struct topic_ranges, topics.count);
    int32_t total = 0, count = 0;
    for (int i = 0; i < topics.count; i++) {
        const rd_kafka_metadata_topic_t *topic = tool_topic(t, topics.items[i]);
        ranges[i].count = topic ? topic->partition_cnt : 0;
        ranges[i].items = NEEDED_ARRAY(&t->arena, struct log_range, ranges[i].count);
        total += ranges[i].count;
    }

    struct range_question *open = NEEDED_ARRAY(&t->arena, struct range_question, total);
    for (int i = 0; i < topics.count; i++)
        for (int32_t k = 0; k < ranges[i].count; k++)
            open[count++] = (struct range_question){-1, topics.items[i], k, &ranges[i].items[k]};
    assert(count == total);

    const int64_t deadline_ms = clock_ms() + t->side.timeout_ms;
    for (int idle_count = 0; count > 0;) {
        const int32_t left_count = ask_all(t, open, count);
        idle_count = left_count < count ? 0 : idle_count + 1;
        count = idle_count < IDLE_ROUNDS_MAX && clock_ms() < deadline_ms ? left_count : 0;
        if (count > 0) {
            report_note("waiting for the offsets of some partitions: %s",
                        rd_kafka_err2str(open[0].range->error));
            usleep(PAUSE_US);
            tool_refresh_metadata(t);
        }
    }
    return ranges;
}
