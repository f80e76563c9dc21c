/* purge_topic 305, delete_segments 503: they delete messages, with regard to the offsets of Iggy's consumers (L-36). */
#include "base/mem.h"
#include "iggy_server/groups.h"
#include "iggy_server/handlers/resources.h"
#include "iggy_server/owner.h"
#include "store/store_offsets.h"

struct topic_reader {
    char owner[OFFSET_OWNER_BYTES]; /* terminated */
};

/* The consumers and groups that have stored an offset in a topic. Zeroed is empty. */
struct topic_readers {
    struct topic_reader *items; /* owned */
    int32_t count, room;
};

static enum status readers_add(void *user, struct str owner) {
    struct topic_readers *readers = user;
    if (!offset_owner_polls(owner))
        return ST_OK;
    if (!MEM_RESERVE(readers->items, readers->room, readers->count + 1))
        return ST_NO_MEMORY;

    snprintf(readers->items[readers->count++].owner, OFFSET_OWNER_BYTES, "%.*s", (int)owner.len, owner.ptr);
    return ST_OK;
}

uint32_t topic_purge(struct command *cmd, struct topic *t) {
    struct store *store = cmd->server->settings.store;
    const struct uuid *id = &topic_info(t)->id;
    enum status st = ST_OK;
    for (int32_t i = 0; !st && i < topic_partitions_count(t); i++) {
        struct partition *p = topic_partition(t, i);
        st = p ? partition_drop(p, -1, NULL) : ST_OK;
    }

    /* After the messages, because a full disk has room only then. */
    struct topic_readers readers = {0};
    if (!st)
        st = store_offsets_owners_in(store, id, readers_add, &readers);
    for (int32_t i = 0; !st && i < readers.count; i++)
        st = store_offsets_remove(store, str_of(readers.items[i].owner), id, -1, NULL);
    if (!st)
        groups_note_purge(cmd->server->groups, t);

    mem_free(readers.items);
    return code_of_status(st);
}

void command_purge_topic(struct command *cmd) {
    const struct iggy_topic_req *in = purge_topic_in(cmd);
    const uint32_t code = command_open_topic(cmd, ACTION_DELETE_RECORDS, &in->stream, &in->topic);
    command_answer(cmd, code ? code : topic_purge(cmd, cmd->topic), NULL);
}

/* The reader of a partition that has stored the lowest offset. */
struct slowest_reader {
    struct topic_reader reader;
    int64_t next_offset; /* of its first unread message; INT64_MAX: there is no reader */
};

static enum status slowest_find(struct command *cmd, int32_t partition, struct slowest_reader *out) {
    struct store *store = cmd->server->settings.store;
    const struct uuid *id = &topic_info(cmd->topic)->id;
    struct topic_readers readers = {0};
    *out = (struct slowest_reader){.next_offset = INT64_MAX};

    enum status st = store_offsets_check(store, id, partition);
    if (!st)
        st = store_offsets_owners_in(store, id, readers_add, &readers);
    for (int32_t i = 0; !st && i < readers.count; i++) {
        struct store_offset stored;
        st = store_offset_get(store, str_of(readers.items[i].owner), id, partition, &cmd->arena, &stored);
        if (!st && stored.offset < out->next_offset - 1)
            *out = (struct slowest_reader){readers.items[i], stored.offset + 1};
        st = st == ST_NOT_FOUND ? ST_OK : st;
    }

    mem_free(readers.items);
    return st;
}

/* The response cannot say that segments were kept, so the log does. */
static void report_kept(const struct command *cmd, struct partition *p,
                        const struct slowest_reader *slowest) {
    const char *owner = slowest->reader.owner;
    assert(offset_owner_polls(str_of(owner)));

    struct stream_info stream;
    if (!topic_stream(cmd->topic, &stream))
        return;

    log_line_limited(
        LOG_WARN, "iggy", "segments were not deleted, because an Iggy consumer has not read them",
        LNAME("stream", str_of(stream.name)), LNAME("topic", topic_info(cmd->topic)->name_str),
        LINT("partition", partition_index(p)), LTEXT(owner[0] == 'g' ? "group_id" : "consumer_id", owner + 1),
        LINT("stored_offset", slowest->next_offset - 1));
}

static enum status delete_read_segments(struct command *cmd, struct partition *p, int32_t count) {
    struct slowest_reader slowest;
    int32_t dropped = 0;
    enum status st = slowest_find(cmd, partition_index(p), &slowest);
    if (!st)
        st = partition_drop_before(p, slowest.next_offset, count, &dropped);

    if (!st && dropped < count && slowest.next_offset < partition_active_start(p))
        report_kept(cmd, p, &slowest);
    return st;
}

void command_delete_segments(struct command *cmd) {
    const struct iggy_delete_segments_req *in = delete_segments_in(cmd);
    const int32_t count = in->segments_count > INT32_MAX ? INT32_MAX : (int32_t)in->segments_count;
    uint32_t code = command_open_topic(cmd, ACTION_DELETE_RECORDS, &in->stream, &in->topic);
    struct partition *p =
        code || in->partition_id > INT32_MAX ? NULL : topic_partition(cmd->topic, (int32_t)in->partition_id);

    if (!code && !p)
        code = IGGY_ERR_PARTITION_NOT_FOUND;
    if (!code && count > 0)
        code = code_of_status(delete_read_segments(cmd, p, count));
    command_answer(cmd, code, NULL);
}
