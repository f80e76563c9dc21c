/*
 * Messages in the topic of committed offsets (D12-9). The input is a sequence of messages, each after a length of two bytes. A table that is
 * written as messages and read again is the same, and a cleared table has no memory left.
 */
#include <stdlib.h>

#include "backend/iggy/groups/offsets_table.h"
#include "base/le.h"
#include "base/mem.h"

static void require(bool claim) {
    if (!claim)
        abort();
}

static void apply(struct offsets_table *k, struct offsets_message *w) {
    offsets_message_end(w);
    uint8_t *flat = mem_take(w->out.bytes);
    require(flat != NULL);
    wbuf_flatten(&w->out, flat);
    require(offsets_table_apply(k, (struct bytes){flat, (int32_t)w->out.bytes}) == ST_OK);
    mem_free(flat);
    offsets_message_release(w);
}

static enum status write_one(void *w, const struct topic_incarnation *topic, uint32_t partition,
                             int64_t offset) {
    return offsets_message_put(w, topic, partition, offset);
}

struct comparing {
    const struct offsets_table *other;
    struct str group;
};

static enum status compare_one(void *user, const struct topic_incarnation *topic, uint32_t partition,
                               int64_t offset) {
    const struct comparing *c = user;
    require(offset >= 0 && offsets_table_get(c->other, c->group, topic, partition) == offset);
    return ST_OK;
}

static void check(const struct offsets_table *k) {
    struct offsets_table again = {0};
    for (size_t i = 0; i < k->groups.count; i++) {
        struct offsets_message w;
        struct comparing c = {&again, offsets_table_group(k, i)};
        require(offsets_table_has(k, c.group));
        require(offsets_message_begin(&w, c.group) == ST_OK);
        require(offsets_table_each(k, c.group, write_one, &w) == ST_OK);
        apply(&again, &w);
        require(offsets_table_each(k, c.group, compare_one, &c) == ST_OK);
    }
    require(again.groups.count == k->groups.count);
    offsets_table_clear(&again);
    require(again.bytes == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct offsets_table k = {0};
    while (size >= 2) {
        size_t len = le_get(data, 2);
        data += 2;
        size -= 2;
        len = len < size ? len : size;
        (void)offsets_table_differs(&k, (struct bytes){data, (int32_t)len});
        enum status st = offsets_table_apply(&k, (struct bytes){data, (int32_t)len});
        require(st == ST_OK || st == ST_INVALID);
        require(k.bytes >= 0);
        data += len;
        size -= len;
    }
    check(&k);
    offsets_table_clear(&k);
    require(k.bytes == 0);
    return 0;
}
