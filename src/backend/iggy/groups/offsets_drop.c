/* offsets_drop_start -> read the log -> drop_on_read -> an append for each group -> drop_on_appended */
#include "backend/iggy/groups/offsets_drop.h"

#include "base/mem.h"

struct drop_append {
    struct offsets_drop *drop;
    struct offsets_topic_append append;
};

static void drop_advance(struct offsets_drop *drop, enum status st) {
    drop->problem = st ? st : drop->problem;
    if (op_join_arrive(&drop->join))
        op_complete(&drop->op, drop->problem);
}

static void drop_on_appended(struct op *op) {
    struct drop_append *a = container_of(op, struct drop_append, append.op);
    drop_advance(a->drop, op->status);
    mem_free(a);
}

static enum status offset_delete(void *user, const struct topic_incarnation *topic, uint32_t partition,
                                 int64_t) {
    struct offsets_drop *drop = user;
    const bool is_gone = topic_is_same(topic, &drop->topic);
    return is_gone ? offsets_message_put(&drop->message, &drop->topic, partition, -1) : ST_OK;
}

/* The label of a mirror says that no client has changed the group. */
static enum status drop_send(struct offsets_drop *drop) {
    struct drop_append *a = mem_take(sizeof *a);
    if (!a)
        return ST_NO_MEMORY;

    *a = (struct drop_append){drop, {.is_mirrored = true, .deadline_ms = drop->deadline_ms}};
    op_join_add(&drop->join);
    offsets_message_end(&drop->message);
    offsets_topic_append(drop->loop, &a->append, &drop->message, drop_on_appended);
    return ST_OK;
}

static enum status group_drop_offsets(struct offsets_drop *drop, const struct offsets_table *table,
                                      struct str group) {
    enum status st = offsets_message_begin(&drop->message, group);
    if (!st)
        st = offsets_table_each(table, group, offset_delete, drop);
    return st || drop->message.topic.name.len < 0 ? st : drop_send(drop);
}

static enum status group_drop_metadata(struct offsets_drop *drop, const struct offset_metadata_group *g) {
    enum status st = offsets_message_begin_metadata(&drop->message, g->name);
    bool has_rows = false;
    for (size_t i = 0; !st && i < g->rows.count; i++) {
        struct offset_metadata m = *(const struct offset_metadata *)g->rows.rows[i];
        if (!uuid_equal(&m.topic, &drop->id))
            continue;

        m.text = STR("");
        st = offsets_message_put_metadata(&drop->message, &m);
        has_rows = true;
    }
    return st || !has_rows ? st : drop_send(drop);
}

static void drop_on_read(struct op *op) {
    struct offsets_drop *drop = container_of(op, struct offsets_drop, read.op);
    const struct offsets_table *table = offsets_topic_lock(drop->loop->bridge);
    enum status st = op->status;

    /* The last group goes first, because removing a group moves all later ones in the sorted table. */
    for (size_t i = table->groups.count; !st && i > 0; i--) {
        st = group_drop_offsets(drop, table, offsets_table_group(table, i - 1));
        offsets_message_release(&drop->message);
    }
    for (size_t i = table->metadata.groups.count; !st && i > 0; i--) {
        st = group_drop_metadata(drop, table->metadata.groups.rows[i - 1]);
        offsets_message_release(&drop->message);
    }

    offsets_topic_unlock(drop->loop->bridge);
    drop_advance(drop, st);
}

void offsets_drop_start(struct bridge_loop *l, struct offsets_drop *drop, op_fn *done) {
    op_init(&drop->op, l->loop, done);
    op_start(&drop->op, NULL);
    drop->loop = l;
    drop->problem = ST_OK;
    op_join_init(&drop->join);
    topic_log_read_start(offsets_topic_log(l->bridge), &drop->read, drop->deadline_ms, drop_on_read);
}
