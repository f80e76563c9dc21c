/*
 * get_metadata_changes 17: changes of streams, topics and partitions for clients that follow them, or the current state in pages.
 *
 * The store keeps the latest changes in memory. So each start of the server begins a new list with a random id, and cursors of an earlier list
 * get the status IGGY_CHANGES_RESET.
 */
#include "base/le.h"
#include "base/mem.h"
#include "iggy/codec.h"
#include "iggy_server/describe.h"

#define GROUP_BIT(group) (1u << ((group)-1))
#define GROUPS_SERVED \
    (GROUP_BIT(IGGY_CHANGES_STREAMS) | GROUP_BIT(IGGY_CHANGES_TOPICS) | GROUP_BIT(IGGY_CHANGES_PARTITIONS))
#define GROUPS_ALL     UINT8_MAX
#define BODY_BYTES_MAX ((size_t)1 << 20)

/* By enum store_change_kind. */
static const struct {
    uint8_t group, kind;
} kinds[] = {
    [STORE_STREAM_CREATED] = {IGGY_CHANGES_STREAMS, IGGY_STREAM_CREATED},
    [STORE_STREAM_RENAMED] = {IGGY_CHANGES_STREAMS, IGGY_STREAM_CHANGED},
    [STORE_STREAM_DELETED] = {IGGY_CHANGES_STREAMS, IGGY_STREAM_DELETED},
    [STORE_TOPIC_CREATED] = {IGGY_CHANGES_TOPICS, IGGY_TOPIC_CREATED},
    [STORE_TOPIC_CHANGED] = {IGGY_CHANGES_TOPICS, IGGY_TOPIC_CHANGED},
    [STORE_TOPIC_DELETED] = {IGGY_CHANGES_TOPICS, IGGY_TOPIC_DELETED},
    [STORE_TOPIC_RESIZED] = {IGGY_CHANGES_PARTITIONS, IGGY_PARTITIONS_CHANGED},
};

static struct iggy_change_cursor cursor_of(const struct command *cmd, uint64_t op) {
    struct iggy_change_cursor c = {.log = cmd->server->changes_log, .op = op};
    const struct iggy_change_cursor hashed = c;
    if (op > 0)
        c.checksum = iggy_body_checksum((struct bytes){(const uint8_t *)&hashed, sizeof hashed});
    return c;
}

static bool cursor_is_valid(const struct command *cmd, const struct iggy_change_cursor *c) {
    const struct iggy_change_cursor expected = cursor_of(cmd, c->op);
    return memcmp(&c->log, &expected.log, sizeof c->log) == 0 &&
           memcmp(&c->checksum, &expected.checksum, sizeof c->checksum) == 0;
}

/* ---- bodies of changes and items, in the arena; BYTES_NULL: no memory ---- */

static struct bytes body_encode(struct command *cmd, const struct iggy_schema *schema, const void *msg) {
    struct wbuf out;
    wbuf_init(&out, BODY_BYTES_MAX);
    bool good = !iggy_encode(schema, cmd->version, msg, &out);
    uint8_t *flat = good ? arena_take(&cmd->arena, out.bytes) : NULL;
    struct bytes body = flat ? (struct bytes){flat, (int32_t)out.bytes} : BYTES_NULL;
    if (flat)
        wbuf_flatten(&out, flat);
    wbuf_release(&out);
    return body;
}

static struct bytes stream_body(struct command *cmd, const struct stream_info *info) {
    struct iggy_stream shown;
    if (describe_stream(cmd, info, NULL, 0, &shown))
        return BYTES_NULL;
    const struct iggy_stream_change body = {.key = {info->id, info->created_change},
                                            .created_at_us = shown.created_at_us,
                                            .name = shown.name,
                                            .options = {.options = shown.options, .derived = shown.derived}};
    return body_encode(cmd, iggy_stream_change_schema(), &body);
}

/* The options after the change are unknown if they have changed again. */
static struct bytes topic_change_body(struct command *cmd, const struct store_change *c,
                                      const struct iggy_topic_key *key) {
    struct topic *t = store_topic_by_number(cmd->server->settings.store, c->stream_id, c->topic_id);
    struct iggy_topic shown = {.partitions_count = (uint32_t)c->partitions_count};
    bool known = t && topic_settings_version(t) == c->settings_version;
    enum status st = known ? describe_topic_options(cmd, t, &shown) : ST_OK;
    topic_unref(t);
    const struct iggy_topic_change body = {
        .key = *key,
        .created_at_us = (uint64_t)c->created_us,
        .name = str_of(c->name),
        .partitions_count = (uint32_t)c->partitions_count,
        .options = {.unknown = !known, .options = shown.options, .derived = shown.derived}};
    return st ? BYTES_NULL : body_encode(cmd, iggy_topic_change_schema(), &body);
}

static struct bytes partitions_change_body(struct command *cmd, const struct store_change *c,
                                           const struct iggy_topic_key *key) {
    int32_t removed = c->partitions_before - c->partitions_count;
    struct iggy_partitions_change body = {.key = *key,
                                          .partitions_count = (uint32_t)c->partitions_count,
                                          .removed_count = removed > 0 ? (uint32_t)removed : 0};
    body.removed = arena_take_array(&cmd->arena, struct iggy_number, body.removed_count);
    if (!body.removed)
        return BYTES_NULL;
    for (uint32_t i = 0; i < body.removed_count; i++)
        body.removed[i].value = body.partitions_count + i;
    return body_encode(cmd, iggy_partitions_change_schema(), &body);
}

static struct bytes change_body(struct command *cmd, const struct store_change *c) {
    const struct iggy_topic_key key = {
        .stream = {c->stream_id, c->stream_change}, .id = c->topic_id, .created_op = c->topic_change};
    const struct iggy_stream_deletion stream = {
        .key = key.stream, .created_at_us = (uint64_t)c->created_us, .name = str_of(c->name)};
    const struct iggy_topic_deletion topic = {
        .key = key, .created_at_us = (uint64_t)c->created_us, .name = str_of(c->name)};
    struct stream_info info = {
        .id = c->stream_id, .created_us = c->created_us, .created_change = c->stream_change};
    switch (c->kind) {
    case STORE_STREAM_CREATED:
    case STORE_STREAM_RENAMED:
        memcpy(info.name, c->name, sizeof info.name);
        return stream_body(cmd, &info);
    case STORE_STREAM_DELETED:
        return body_encode(cmd, iggy_stream_deletion_schema(), &stream);
    case STORE_TOPIC_CREATED:
    case STORE_TOPIC_CHANGED:
        return topic_change_body(cmd, c, &key);
    case STORE_TOPIC_DELETED:
        return body_encode(cmd, iggy_topic_deletion_schema(), &topic);
    case STORE_TOPIC_RESIZED:
        return partitions_change_body(cmd, c, &key);
    }
    return BYTES_NULL;
}

/* ---- changes ---- */

static bool change_is_hidden(struct command *cmd, const struct store_change *c) {
    const struct question q = {ACTION_SHOW_TOPIC, c->stream_id, c->topic_id, str_of(c->name)};
    return kinds[c->kind].group != IGGY_CHANGES_STREAMS && command_verdict(cmd, q) == VERDICT_DENIED;
}

/* Adds the changes after *op, and moves *op to the last one that was examined. groups: GROUP_BIT of each wanted group. 0; 1: no memory. */
static uint32_t add_changes(struct command *cmd, uint8_t groups, uint64_t *op,
                            struct iggy_get_metadata_changes_res *out) {
    const struct iggy_get_metadata_changes_req *in = get_metadata_changes_in(cmd);
    struct store_change c;
    out->records = arena_take_array(&cmd->arena, struct iggy_change_record, in->records_max);
    if (!out->records)
        return IGGY_ERR_ERROR;
    for (; *op < out->newest_op && out->records_count < in->records_max; (*op)++) {
        if (!store_change(cmd->server->settings.store, *op + 1, &c)) {
            out->status = IGGY_CHANGES_EXPIRED; /* since the request began */
            return 0;
        }
        if (in->has_until && (uint64_t)c.time_us > in->until_us)
            return 0;
        if ((in->has_since && (uint64_t)c.time_us < in->since_us) ||
            !(groups & GROUP_BIT(kinds[c.kind].group)) || change_is_hidden(cmd, &c))
            continue;
        const struct iggy_change_record record = {.op = c.number,
                                                  .checksum = cursor_of(cmd, c.number).checksum,
                                                  .time_us = (uint64_t)c.time_us,
                                                  .group = kinds[c.kind].group,
                                                  .kind = kinds[c.kind].kind,
                                                  .body = change_body(cmd, &c)};
        if (record.body.len < 0)
            return IGGY_ERR_ERROR;
        out->records[out->records_count++] = record;
    }
    out->more = *op < out->newest_op;
    return 0;
}

static uint32_t show_changes(struct command *cmd, uint8_t groups, struct iggy_get_metadata_changes_res *out) {
    const struct iggy_get_metadata_changes_req *in = get_metadata_changes_in(cmd);
    bool continues = in->start == IGGY_CHANGES_AFTER;
    uint64_t op = in->start == IGGY_CHANGES_OLDEST ? out->oldest_op - 1
                  : continues                      ? in->cursor.op
                                                   : out->newest_op;
    if (continues && (!cursor_is_valid(cmd, &in->cursor) || op > out->newest_op))
        out->status = IGGY_CHANGES_RESET;
    else if (op + 1 < out->oldest_op)
        out->status = IGGY_CHANGES_EXPIRED;
    uint32_t code = out->status ? 0 : add_changes(cmd, groups, &op, out);
    out->has_next = out->status == IGGY_CHANGES_OK;
    out->next = cursor_of(cmd, op);
    if (out->status)
        out->records_count = 0;
    return code;
}

/* ---- the current state: all streams, then all topics, then the partitions of each topic ---- */

struct state_place {
    uint32_t group, stream_id, topic_id;
};

struct state_page {
    struct command *cmd;
    struct iggy_get_metadata_changes_res *out;
    struct iggy_change_cursor
        cursor;              /* when the first page was read: the client then follows changes from here */
    struct state_place last; /* of the last item that the client has received */
    uint8_t groups;
};

static bool is_after(const struct state_place *a, const struct state_place *b) {
    if (a->group != b->group)
        return a->group > b->group;
    return a->stream_id != b->stream_id ? a->stream_id > b->stream_id : a->topic_id > b->topic_id;
}

/* Whether the item belongs to this page. Notes that there are more items when the page is full. */
static bool page_wants(struct state_page *page, const struct state_place *at) {
    if (!(page->groups & GROUP_BIT(at->group)) || !is_after(at, &page->last) || page->out->more)
        return false;
    page->out->more = page->out->items_count == get_metadata_changes_in(page->cmd)->records_max;
    return !page->out->more;
}

/* 0; 1: no memory. */
static uint32_t page_add(struct state_page *page, const struct state_place *at, struct bytes body) {
    page->out->items[page->out->items_count++] = (struct iggy_change_item){(uint8_t)at->group, body};
    page->last = *at;
    return body.len < 0 ? (uint32_t)IGGY_ERR_ERROR : 0;
}

static uint32_t page_add_streams(struct state_page *page) {
    struct stream_info *streams;
    int32_t count;
    uint32_t code = code_of_status(store_streams(page->cmd->server->settings.store, &streams, &count));
    if (code)
        return code;
    for (int32_t i = 0; !code && i < count; i++) {
        const struct state_place at = {.group = IGGY_CHANGES_STREAMS, .stream_id = streams[i].id};
        if (page_wants(page, &at))
            code = page_add(page, &at, stream_body(page->cmd, &streams[i]));
    }
    mem_free(streams);
    return code;
}

static struct bytes topic_body(struct command *cmd, struct topic *t, uint32_t group) {
    const struct topic_info *info = topic_info(t);
    struct stream_info stream;
    struct iggy_topic shown;
    bool found = topic_stream(t, &stream);
    const struct iggy_topic_key key = {.stream = {info->stream_id, found ? stream.created_change : 0},
                                       .id = info->topic_id,
                                       .created_op = info->created_change};
    if (group == IGGY_CHANGES_PARTITIONS)
        return body_encode(cmd, iggy_partitions_item_schema(),
                           &(struct iggy_partitions_item){key, (uint32_t)topic_partitions_count(t)});
    if (describe_topic(cmd, t, &shown))
        return BYTES_NULL;
    const struct iggy_topic_item item = {.key = key,
                                         .created_at_us = shown.created_at_us,
                                         .name = shown.name,
                                         .options = {.options = shown.options, .derived = shown.derived}};
    return body_encode(cmd, iggy_topic_item_schema(), &item);
}

static uint32_t page_add_topics(struct state_page *page, uint32_t group) {
    struct topic **topics;
    int32_t count;
    uint32_t code = code_of_status(topics_shown(page->cmd, UINT32_MAX, &topics, &count));
    if (code)
        return code;
    for (int32_t i = 0; !code && i < count; i++) {
        const struct topic_info *info = topic_info(topics[i]);
        const struct state_place at = {group, info->stream_id, info->topic_id};
        if (page_wants(page, &at))
            code = page_add(page, &at, topic_body(page->cmd, topics[i], group));
    }
    topics_release(topics, count);
    return code;
}

/* The length of a token's key. SDKs check it. */
static int32_t key_bytes(uint32_t group) {
    return group == IGGY_CHANGES_STREAMS ? 4 : 8;
}

/* Continues after the previous page. False: the token is not valid for these groups. */
static bool page_continue(struct state_page *page, struct bytes from) {
    struct iggy_change_token token;
    if (iggy_decode(iggy_change_token_schema(), page->cmd->version, from, &page->cmd->arena, &token) ||
        token.groups != page->groups || token.key.len != key_bytes(token.group))
        return false;
    page->cursor = token.cursor;
    page->last = (struct state_place){.group = token.group,
                                      .stream_id = le_get32(token.key.ptr),
                                      .topic_id = token.key.len == 8 ? le_get32(token.key.ptr + 4) : 0};
    return true;
}

static uint32_t show_state(struct command *cmd, uint8_t groups, struct iggy_get_metadata_changes_res *out) {
    const struct iggy_get_metadata_changes_req *in = get_metadata_changes_in(cmd);
    struct state_page page = {
        .cmd = cmd, .out = out, .cursor = cursor_of(cmd, out->newest_op), .groups = groups};
    out->is_state = true;
    out->items = arena_take_array(&cmd->arena, struct iggy_change_item, in->records_max);
    if (!out->items)
        return IGGY_ERR_ERROR;
    if (in->token.len > 0 && !page_continue(&page, in->token))
        return IGGY_ERR_INVALID_COMMAND;
    if (!cursor_is_valid(cmd, &page.cursor)) {
        out->status = IGGY_CHANGES_RESET;
        return 0;
    }
    uint32_t code = page_add_streams(&page);
    if (!code)
        code = page_add_topics(&page, IGGY_CHANGES_TOPICS);
    if (!code)
        code = page_add_topics(&page, IGGY_CHANGES_PARTITIONS);
    out->has_next = !out->more;
    out->next = page.cursor;
    if (code || !out->more)
        return code;
    uint8_t key[8];
    le_set32(key, page.last.stream_id);
    le_set32(key + 4, page.last.topic_id);
    const struct iggy_change_token token = {.cursor = page.cursor,
                                            .newest_op = out->newest_op,
                                            .groups = groups,
                                            .group = (uint8_t)page.last.group,
                                            .key = {key, key_bytes(page.last.group)}};
    out->token = body_encode(cmd, iggy_change_token_schema(), &token);
    return out->token.len < 0 ? (uint32_t)IGGY_ERR_ERROR : 0;
}

/* ---- the request ---- */

/* 0; 3: an unknown group; 5: a group that is not served. */
static uint32_t read_groups(struct bytes from, uint8_t *out) {
    *out = from.len > 0 ? 0 : GROUPS_ALL;
    for (int32_t i = 0; i < from.len; i++) {
        if (from.ptr[i] < IGGY_CHANGES_STREAMS || from.ptr[i] > IGGY_CHANGES_LAST)
            return IGGY_ERR_INVALID_COMMAND;
        *out |= (uint8_t)GROUP_BIT(from.ptr[i]);
    }
    return *out == GROUPS_ALL || !(*out & ~GROUPS_SERVED) ? 0 : IGGY_ERR_FEATURE_UNAVAILABLE;
}

static bool is_sound(const struct iggy_get_metadata_changes_req *in, uint8_t groups) {
    bool streams = groups & GROUP_BIT(IGGY_CHANGES_STREAMS), topics = groups & GROUP_BIT(IGGY_CHANGES_TOPICS);
    bool partitions = groups & GROUP_BIT(IGGY_CHANGES_PARTITIONS), timed = in->has_since || in->has_until;
    if (in->start == IGGY_CHANGES_STATE) /* the state of topics needs that of streams, and so on */
        return !timed && (streams || !topics) && (topics || !partitions);
    return in->token.len == 0 && !(timed && in->start == IGGY_CHANGES_NEWEST) &&
           !(in->has_since && in->has_until && in->since_us > in->until_us);
}

void command_get_metadata_changes(struct command *cmd) {
    const struct iggy_get_metadata_changes_req *in = get_metadata_changes_in(cmd);
    struct store *store = cmd->server->settings.store;
    struct iggy_get_metadata_changes_res out = {.has_log = true, .log = cmd->server->changes_log};
    struct store_change oldest;
    uint8_t groups = 0;
    uint32_t code = command_allowed(cmd, ACTION_MANAGE_SERVER, 0);
    if (!code)
        code = read_groups(in->groups, &groups);
    if (!code && !is_sound(in, groups))
        code = IGGY_ERR_INVALID_COMMAND;
    store_changes_known(store, &out.oldest_op, &out.newest_op);
    bool found = store_change(store, out.oldest_op, &oldest);
    out.oldest_us = (uint64_t)(found ? oldest.time_us : cmd->server->started_us);
    if (!code)
        code =
            in->start == IGGY_CHANGES_STATE ? show_state(cmd, groups, &out) : show_changes(cmd, groups, &out);
    command_answer(cmd, code, &out);
}
