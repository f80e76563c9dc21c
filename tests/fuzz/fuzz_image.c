/* The input's first byte chooses the image's entry. Its lines are values of Kafka's variables, and then a file. */
#include <netdb.h>

#include "base/mem.h"
#include "config/image/image.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const names[] = {
    "LISTENERS",
    "ADVERTISED_LISTENERS",
    "LISTENER_SECURITY_PROTOCOL_MAP",
    "PROCESS_ROLES",
    "CONTROLLER_LISTENER_NAMES",
    "CONTROLLER_QUORUM_VOTERS",
    "ZOOKEEPER_CONNECT",
    "BROKER_ID",
    "LOG_DIRS",
    "LOG_RETENTION_HOURS",
    "LOG_CLEANUP_POLICY",
    "AUTHORIZER_CLASS_NAME",
    "CFG_LISTENERS",
};

static struct str rest;

/* A listener's host is looked up, and random names must not reach the network. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): the library's names are reserved */
int getaddrinfo(const char *, const char *, const struct addrinfo *, struct addrinfo **) {
    return EAI_NONAME;
}

static struct image_directory new_volume(const char *path) {
    return (struct image_directory){.path = path, .is_writable = true, .is_on_volume = true};
}

static enum status read_rest(const char *path, char **out) {
    if (rest.len <= 0 || !strstr(path, "/mnt/"))
        return ST_NOT_FOUND;

    *out = mem_text(rest);
    return *out ? ST_OK : ST_NO_MEMORY;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0 || size > 4096)
        return 0;

    struct arena arena;
    char *argv[] = {"gateway", NULL}, *environment[COUNT_OF(names) + 2] = {"IGGY_KAFKA_DATA_DIR=/data"};
    arena_init(&arena, NULL, 0, SIZE_MAX);
    rest = (struct str){(const char *)data + 1, (int32_t)size - 1};

    struct str line;
    for (size_t i = 0; i < COUNT_OF(names) && str_next_part(&rest, '\n', &line); i++)
        environment[i + 1] =
            (char *)arena_printf(&arena, "KAFKA_%s=%s", names[i], arena_text(&arena, line).ptr).ptr;

    const struct image_system system = {new_volume, read_rest, image_real_system.is_own_host};
    const struct image_call call = {(enum image_entry)(data[0] % (ENTRY_RUN + 1)),
                                    data[0] > 127,
                                    data[0] > 191,
                                    argv,
                                    environment,
                                    &system};
    struct image_plan plan;
    struct config config = {0};
    struct config_report report;
    const enum status st = image_decide(&call, &plan, &config, &report);
    ASSERT_ALWAYS(st ? report.count > 0 && plan.marker == MARKER_STAYS : config.kafka_count > 0);

    config_release(&config);
    arena_release(&plan.arena);
    arena_release(&arena);
    return 0;
}
