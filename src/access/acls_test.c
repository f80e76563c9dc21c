/* Iggy permissions as ACLs. ACLs are written as text: "CLUSTER kafka-cluster: D | GROUP *: R | TOPIC *: RWCXAD". */
#include "access/acls.h"

#include <stdio.h>

#include "base/mem.h"
#include "testing/test.h"

#define STREAM 7
#define ORDERS 3
#define GONE   9 /* a topic that was deleted */

/* A letter for each operation. X: Delete, D: Describe */
static const struct {
    char letter;
    int operation;
} letters[] = {
    {'R', ACL_READ},  {'W', ACL_WRITE},           {'C', ACL_CREATE},           {'X', ACL_DELETE},
    {'A', ACL_ALTER}, {'D', ACL_DESCRIBE},        {'S', ACL_DESCRIBE_CONFIGS}, {'L', ACL_ALTER_CONFIGS},
    {'*', ACL_ALL},   {'I', ACL_IDEMPOTENT_WRITE}};

static uint32_t operations_of(const char *text) {
    uint32_t operations = 0;
    for (size_t i = 0; i < COUNT_OF(letters); i++)
        if (strchr(text, letters[i].letter))
            operations |= 1u << letters[i].operation;
    return operations;
}

struct rig {
    struct arena arena;
    struct acl_topics topics;
    struct iggy_permissions p;
};

static void rig_open(struct rig *rig) {
    static const struct acl_topic topics[] = {{{"any", 3}, 5}, {{"orders", 6}, ORDERS}};
    *rig = (struct rig){0};
    arena_init(&rig->arena, NULL, 0, 1 << 20);
    CHECK_EQ(acl_topics_init(&rig->topics, STREAM, topics, COUNT_OF(topics), &rig->arena), ST_OK);
}

static const char *shown(struct rig *rig) {
    static const char *const resources[] = {
        [ACL_TOPIC] = "TOPIC", [ACL_GROUP] = "GROUP", [ACL_CLUSTER] = "CLUSTER"};
    static char text[1000];
    struct acl_entry *entries;
    int32_t count;
    size_t at = 0;
    text[0] = '\0';
    CHECK_EQ(acls_of(&rig->p, &rig->topics, &rig->arena, &entries, &count), ST_OK);
    for (const struct acl_entry *e = entries; e < entries + count; e++) {
        if (!e->operations)
            continue;
        at += (size_t)snprintf(text + at, sizeof text - at, "%s%s %.*s: ", at > 0 ? " | " : "",
                               resources[e->resource], e->name.len, e->name.ptr);
        for (size_t i = 0; i < COUNT_OF(letters); i++)
            if (e->operations & (1u << letters[i].operation))
                at += (size_t)snprintf(text + at, sizeof text - at, "%c", letters[i].letter);
    }
    return text;
}

/* ---- from permissions to ACLs ---- */

TEST(each_permission_is_shown_as_what_it_allows) {
    static const struct {
        struct iggy_permissions server;
        struct iggy_stream_permissions stream;
        struct iggy_topic_permissions topic;
        const char *acls;
    } rows[] = {
        {.acls = ""},
        {.server = {.read_servers = true}, .acls = "CLUSTER kafka-cluster: D"},
        {.server = {.manage_servers = true}, .acls = "CLUSTER kafka-cluster: D"},
        {.server = {.manage_users = true, .read_users = true}, .acls = ""},
        {.server = {.read_streams = true}, .acls = "GROUP *: R | TOPIC *: RD"},
        {.server = {.read_topics = true}, .acls = "GROUP *: R | TOPIC *: RD"},
        {.server = {.manage_streams = true}, .acls = "GROUP *: R | TOPIC *: RWCXAD"},
        {.server = {.manage_topics = true}, .acls = "GROUP *: R | TOPIC *: RWCXAD"},
        {.server = {.poll_messages = true}, .acls = "TOPIC *: R"},
        {.server = {.send_messages = true}, .acls = "TOPIC *: W"},
        {.stream = {.read_stream = true}, .acls = "GROUP *: R | TOPIC *: RD"},
        {.stream = {.read_topics = true}, .acls = "GROUP *: R | TOPIC *: RD"},
        {.stream = {.manage_stream = true}, .acls = "GROUP *: R | TOPIC *: RWCXAD"},
        {.stream = {.manage_topics = true}, .acls = "GROUP *: R | TOPIC *: RWCXAD"},
        {.stream = {.poll_messages = true}, .acls = "TOPIC *: R"},
        {.stream = {.send_messages = true}, .acls = "TOPIC *: W"},
        {.topic = {.read_topic = true}, .acls = "GROUP *: R | TOPIC orders: RD"},
        {.topic = {.manage_topic = true}, .acls = "GROUP *: R | TOPIC orders: RWCXAD"},
        {.topic = {.poll_messages = true}, .acls = "TOPIC orders: R"},
        {.topic = {.send_messages = true}, .acls = "TOPIC orders: W"},
        {.topic = {.topic_id = GONE, .manage_topic = true}, .acls = ""},
        {.stream = {.stream_id = STREAM + 1, .manage_stream = true}, .acls = ""},
        {.server = {.poll_messages = true},
         .stream = {.send_messages = true},
         .topic = {.read_topic = true},
         .acls = "GROUP *: R | TOPIC *: RW | TOPIC orders: RD"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct rig rig;
        rig_open(&rig);
        struct iggy_topic_permissions topic = rows[i].topic;
        struct iggy_stream_permissions stream = rows[i].stream;
        topic.topic_id = topic.topic_id ? topic.topic_id : ORDERS;
        stream.stream_id = stream.stream_id ? stream.stream_id : STREAM;
        stream.topics = &topic;
        stream.topics_count = 1;
        rig.p = rows[i].server;
        rig.p.streams = &stream;
        rig.p.streams_count = 1;
        CHECK_TEXT(shown(&rig), rows[i].acls);
        arena_release(&rig.arena);
    }
}

/* ---- removing ---- */

static struct acl_entry entry(int8_t resource, const char *name, const char *operations) {
    return (struct acl_entry){resource, str_of(name), operations_of(operations)};
}

TEST(what_is_taken_back_is_gone_and_the_rest_stays) {
    static const struct {
        const char *name, *taken, *acls;
    } rows[] = {
        {"orders", "R", "GROUP *: R | TOPIC *: RWCXAD | TOPIC orders: W"},
        {"orders", "RW", "GROUP *: R | TOPIC *: RWCXAD"},
        {"any", "R", "GROUP *: R | TOPIC *: RWCXAD | TOPIC orders: RW"},
        {"*", "X", "GROUP *: R | TOPIC *: RWD | TOPIC orders: RW"},
        {"*", "WCXA", "GROUP *: R | TOPIC *: RD | TOPIC orders: RW"},
        {"*", "D", "TOPIC *: RW | TOPIC orders: RW"},
        {"*", "RWCXAD", "TOPIC orders: RW"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct rig rig;
        rig_open(&rig);
        struct iggy_topic_permissions topic = {
            .topic_id = ORDERS, .poll_messages = true, .send_messages = true};
        struct iggy_stream_permissions stream = {
            .stream_id = STREAM, .manage_topics = true, .topics = &topic, .topics_count = 1};
        rig.p = (struct iggy_permissions){.manage_streams = true, .streams = &stream, .streams_count = 1};
        char before[1000];
        snprintf(before, sizeof before, "%s", shown(&rig));
        const struct acl_entry e = entry(ACL_TOPIC, rows[i].name, rows[i].taken);
        bool changed = acl_revoke(&rig.p, &rig.topics, &e);
        CHECK_TEXT(shown(&rig), rows[i].acls);
        CHECK_EQ(changed, strcmp(before, rows[i].acls) != 0);
        arena_release(&rig.arena);
    }
}

TEST(rights_to_groups_go_with_those_to_topics) {
    struct rig rig;
    rig_open(&rig);
    rig.p = (struct iggy_permissions){.read_topics = true, .read_servers = true};
    const struct acl_entry group = entry(ACL_GROUP, "*", "R"), topics = entry(ACL_TOPIC, "*", "RD"),
                           cluster = entry(ACL_CLUSTER, "kafka-cluster", "D");
    CHECK(!acl_revoke(&rig.p, &rig.topics, &group));
    CHECK(acl_revoke(&rig.p, &rig.topics, &topics));
    CHECK_TEXT(shown(&rig), "CLUSTER kafka-cluster: D");
    CHECK(acl_revoke(&rig.p, &rig.topics, &cluster));
    CHECK_TEXT(shown(&rig), "");
    arena_release(&rig.arena);
}

/* ---- filters ---- */

TEST(a_filter_selects_as_on_kafka) {
    static const struct {
        int8_t resource, pattern, operation, permission;
        const char *name, *host;
        const char *of_orders, *of_all; /* of RW on each */
    } rows[] = {
        {ACL_ANY_RESOURCE, ACL_ANY_PATTERN, ACL_ANY, ACL_ANY_PERMISSION, NULL, NULL, "RW", "RW"},
        {ACL_TOPIC, ACL_LITERAL, ACL_READ, ACL_ALLOW, NULL, "*", "R", "R"},
        {ACL_TOPIC, ACL_LITERAL, ACL_ANY, ACL_ALLOW, "orders", NULL, "RW", ""},
        {ACL_TOPIC, ACL_ANY_PATTERN, ACL_ANY, ACL_ALLOW, "orders", NULL, "RW", ""},
        {ACL_TOPIC, ACL_MATCH, ACL_ANY, ACL_ALLOW, "orders", NULL, "RW", "RW"},
        {ACL_TOPIC, ACL_MATCH, ACL_ANY, ACL_ALLOW, "other", NULL, "", "RW"},
        {ACL_TOPIC, ACL_PREFIXED, ACL_ANY, ACL_ALLOW, "orders", NULL, "", ""},
        {ACL_TOPIC, ACL_PREFIXED, ACL_ANY, ACL_ALLOW, NULL, NULL, "", ""},
        {ACL_TOPIC, ACL_ANY_PATTERN, ACL_ALL, ACL_ALLOW, NULL, NULL, "", ""},
        {ACL_TOPIC, ACL_ANY_PATTERN, ACL_ANY, ACL_DENY, NULL, NULL, "", ""},
        {ACL_TOPIC, ACL_ANY_PATTERN, ACL_ANY, ACL_ALLOW, NULL, "10.0.0.1", "", ""},
        {ACL_GROUP, ACL_ANY_PATTERN, ACL_ANY, ACL_ALLOW, NULL, NULL, "", ""},
        {ACL_TOPIC, ACL_ANY_PATTERN, 0, ACL_ALLOW, NULL, NULL, "", ""},
        {ACL_TOPIC, ACL_ANY_PATTERN, -1, ACL_ALLOW, NULL, NULL, "", ""},
        {ACL_TOPIC, ACL_ANY_PATTERN, 127, ACL_ALLOW, NULL, NULL, "", ""},
    };
    const struct acl_entry orders = entry(ACL_TOPIC, "orders", "RW"), all = entry(ACL_TOPIC, "*", "RW");
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        const struct acl filter = {.resource = rows[i].resource,
                                   .pattern = rows[i].pattern,
                                   .operation = rows[i].operation,
                                   .permission = rows[i].permission,
                                   .name = rows[i].name ? str_of(rows[i].name) : STR_NULL,
                                   .host = rows[i].host ? str_of(rows[i].host) : STR_NULL};
        CHECK_EQ(acl_selected(&filter, &orders), operations_of(rows[i].of_orders));
        CHECK_EQ(acl_selected(&filter, &all), operations_of(rows[i].of_all));
    }
}
