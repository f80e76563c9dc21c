#include "kafka/clients.h"

#include "testing/test.h"

#define ARENA_BYTES_MAX ((size_t)8 << 20)

static struct client_entry *join(struct client_table *t, int number, int64_t user_id) {
    char id[16];
    snprintf(id, sizeof id, "app-%d", number);
    return client_table_join(
        t, &(struct client_identity){{str_of(id), STR("::1"), STR(""), STR(""), STR("")}, user_id, 0});
}

/* The client that was added first. */
static struct client_view first_of(struct client_table *t, int64_t now_ms, struct arena *a, int32_t count) {
    struct client_view *views;
    int32_t listed;
    CHECK_EQ(client_table_list(t, now_ms, a, &views, &listed), ST_OK);
    CHECK_EQ(listed, count);
    return views[0];
}

TEST_COSTLY(a_million_client_ids_replace_only_disconnected_clients) {
    struct client_table *t = client_table_new();
    struct arena a;
    arena_init(&a, NULL, 0, ARENA_BYTES_MAX);
    struct client_entry *staying = join(t, 0, 1);
    client_table_leave(t, staying);
    CHECK(join(t, 0, 1) == staying && join(t, 0, 1) == staying && join(t, 0, 2) != staying);

    for (int i = 1; i <= 1000000; i++)
        client_table_leave(t, join(t, i, 1));
    CHECK_EQ(first_of(t, 0, &a, CLIENTS_DISCONNECTED_MAX + 2).connections_count, 2);

    arena_release(&a);
    client_table_free(t);
}

TEST(the_rate_of_a_client_falls_to_zero_and_its_total_stays) {
    struct client_table *t = client_table_new();
    struct client_entry *c = join(t, 0, -1);
    struct arena a;
    arena_init(&a, NULL, 0, ARENA_BYTES_MAX);

    for (int64_t ms = 0; ms < 22000; ms += 100)
        client_entry_count(c, 50, 7, ms);
    CHECK_EQ((int64_t)first_of(t, 22000, &a, 1).rates[LOAD_BYTES_IN], 500);
    CHECK_EQ((int64_t)first_of(t, 25000, &a, 1).rates[LOAD_BYTES_IN], 200);
    CHECK_EQ((int64_t)first_of(t, 30000, &a, 1).rates[LOAD_BYTES_IN], 0);
    CHECK_EQ(first_of(t, 30000, &a, 1).totals[LOAD_BYTES_OUT], 1540);

    arena_release(&a);
    client_table_free(t);
}

TEST(a_refusal_stays_the_last_error_for_a_minute) {
    struct client_table *t = client_table_new();
    struct client_entry *c = join(t, 0, -1);
    struct arena a;
    arena_init(&a, NULL, 0, ARENA_BYTES_MAX);

    client_entry_fail(c, &(struct client_error){.wall_ms = 1, .is_refusal = true});
    client_entry_fail(c, &(struct client_error){.wall_ms = 60000});
    CHECK_EQ(first_of(t, 0, &a, 1).last_error->wall_ms, 1);
    client_entry_fail(c, &(struct client_error){.wall_ms = 60001});
    CHECK_EQ(first_of(t, 0, &a, 1).last_error->wall_ms, 60001);
    CHECK_EQ(first_of(t, 0, &a, 1).errors_count, 3);

    arena_release(&a);
    client_table_free(t);
}
