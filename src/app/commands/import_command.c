#include "app/commands/import_command.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/arena.h"

#define PROGRAM_NAME "iggy-gateway-kafka-import" /* in the folder of this program */

enum import_argument {
#define IMPORT_OPTION(id, ...) ARGUMENT_##id,
#include "import/options.def"
#undef IMPORT_OPTION
    ARGUMENTS_COUNT
};

/* The first listener that is plain without --to-config, or protected with it. Otherwise the first. */
static struct address own_listener(const struct config *config, bool has_properties) {
    const struct config_listener *chosen = &config->kafka[0];
    for (int i = config->kafka_count - 1; i >= 0; i--)
        if ((config->kafka[i].has_tls || config->kafka[i].has_logins) == has_properties)
            chosen = &config->kafka[i];

    /* A certificate names the advertised host. */
    struct address address = address_parse(chosen->address);
    if (chosen->has_tls && chosen->advertised_host) {
        address.host = str_of(chosen->advertised_host);
        address.port = chosen->advertised_port ? chosen->advertised_port : address.port;
    } else if (address_is_wildcard(chosen->address)) {
        address.host = str_of(address.family == AF_INET ? "127.0.0.1" : "::1");
    }
    return address;
}

/* Returns only after an error. */
static int start_program(struct arena *a, const char *const *values) {
    char path[PATH_MAX] = "";
    if (readlink("/proc/self/exe", path, sizeof path - 1) < 0 || !strrchr(path, '/'))
        return commands_fail(EXIT_FAILURE, "can't find this program's folder: %s", strerror(errno));
    *strrchr(path, '/') = '\0';

    struct str words[ARGUMENTS_COUNT + 1] = {arena_printf(a, "%s/" PROGRAM_NAME, path)};
    int count = 1;
    for (int i = 0; i < ARGUMENTS_COUNT; i++)
        if (values[i])
            words[count++] = arena_printf(a, "%s=%s", import_command.options[i].name, values[i]);

    char *argv[ARGUMENTS_COUNT + 2] = {0};
    for (int i = 0; i < count; i++) {
        if (words[i].len < 0)
            return commands_fail(EXIT_FAILURE, "%s", status_text(ST_NO_MEMORY));
        argv[i] = (char *)words[i].ptr;
    }

    execv(words[0].ptr, argv);
    return commands_fail(EXIT_FAILURE,
                         "can't start %s: %s. Install librdkafka 2.0 or newer with its headers, delete the "
                         "build folder, and build again",
                         words[0].ptr, strerror(errno));
}

static int run(const struct config *config, const struct invocation *call) {
    const char *values[COMMAND_OPTIONS_MAX];
    char target[ADDRESS_TEXT_BYTES];
    memcpy(values, call->options, sizeof values);

    if (!values[ARGUMENT_TO] && !values[ARGUMENT_TRANSLATE]) {
        const struct address own = own_listener(config, values[ARGUMENT_TO_CONFIG] != NULL);
        if (own.port == 0)
            return commands_fail(EXIT_USAGE, "the server's settings have no fixed port; give --to=HOST:PORT");

        address_print(own.host, own.port, target, sizeof target);
        values[ARGUMENT_TO] = target;
    }

    struct arena arena;
    arena_init(&arena, NULL, 0, SIZE_MAX);
    const int code = start_program(&arena, values);
    arena_release(&arena);
    return code;
}

const struct app_command import_command = {
    .name = "import",
    .summary = "copy topics and groups from another Kafka cluster",
    .help =
        "Copies topics with their configuration, each committed record once, and the committed offsets of\n"
        "consumer groups. Repeat it like rsync: while the applications run, and again after they stop.\n",
    .options =
        {
#define IMPORT_OPTION(id, name, value, help) {name, value, help},
#include "import/options.def"
#undef IMPORT_OPTION
        },
    .run = run,
};
