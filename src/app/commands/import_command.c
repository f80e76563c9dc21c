#include "app/commands/import_command.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/arena.h"
#include "cli/client/local_broker.h"

#define PROGRAM_NAME "iggy-gateway-kafka-import" /* in the folder of this program */

enum import_argument {
#define IMPORT_OPTION(id, ...) ARGUMENT_##id,
#include "cli/import/options.def"
#undef IMPORT_OPTION
    ARGUMENTS_COUNT
};

/* The first listener that is plain without client properties, or protected with them. Otherwise the first. */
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

/* Sets argv[0]. Returns only after an error. */
static int start_program(struct arena *a, char **argv) {
    char path[PATH_MAX] = "";
    if (readlink("/proc/self/exe", path, sizeof path - 1) < 0 || !strrchr(path, '/'))
        return commands_fail(EXIT_FAILURE, "can't find this program's folder: %s", strerror(errno));
    *strrchr(path, '/') = '\0';

    argv[0] = (char *)arena_printf(a, "%s/" PROGRAM_NAME, path).ptr;
    if (!argv[0])
        return commands_fail(EXIT_FAILURE, "%s", status_text(ST_NO_MEMORY));

    execv(argv[0], argv);
    return commands_fail(EXIT_FAILURE,
                         "can't start %s: %s. Keep both programs in one directory. If the build has left "
                         "that one out, install librdkafka 2.0 or newer with its headers, delete the build "
                         "folder, and build again",
                         argv[0], strerror(errno));
}

/* The first argument for that program. NULL: no memory. */
static char *local_broker_argument(struct arena *a, struct address own, const char *problem) {
    char text[ADDRESS_TEXT_BYTES];
    if (own.port == 0)
        return (char *)arena_printf(a, LOCAL_BROKER_UNKNOWN "%s", problem).ptr;

    address_print(own.host, own.port, text, sizeof text);
    return (char *)arena_printf(a, LOCAL_BROKER_AT "%s", text).ptr;
}

int import_program_exec(const struct config *config, bool has_properties, char *const *words) {
    size_t count = 0;
    while (words[count])
        count++;

    struct arena arena;
    arena_init(&arena, NULL, 0, SIZE_MAX);
    char **argv = arena_take_array(&arena, char *, count + 3);
    if (argv) {
        argv[1] = local_broker_argument(&arena, own_listener(config, has_properties),
                                        "give --bootstrap-server=HOST:PORT: the broker's port is not fixed");
        memcpy(argv + 2, words, count * sizeof *words);
    }

    const int code = argv && argv[1] ? start_program(&arena, argv)
                                     : commands_fail(EXIT_FAILURE, "%s", status_text(ST_NO_MEMORY));
    arena_release(&arena);
    return code;
}

/* ---- import ---- */

static int start_import(struct arena *a, struct address own, const char *const *values) {
    char *argv[ARGUMENTS_COUNT + 3] = {0};
    argv[1] = local_broker_argument(a, own, "the server's settings have no fixed port; give --to=HOST:PORT");

    int count = 2;
    for (int i = 0; i < ARGUMENTS_COUNT && argv[count - 1]; i++)
        if (values[i])
            argv[count++] = (char *)arena_printf(a, "%s=%s", import_command.options[i].name, values[i]).ptr;
    return argv[count - 1] ? start_program(a, argv)
                           : commands_fail(EXIT_FAILURE, "%s", status_text(ST_NO_MEMORY));
}

static int run(const struct config *config, const struct invocation *call) {
    const bool may_be_local = !call->options[ARGUMENT_TO] && !call->options[ARGUMENT_TRANSLATE];
    const struct address own =
        may_be_local ? own_listener(config, call->options[ARGUMENT_TO_CONFIG] != NULL) : (struct address){0};

    struct arena arena;
    arena_init(&arena, NULL, 0, SIZE_MAX);
    const int code = start_import(&arena, own, call->options);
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
#include "cli/import/options.def"
#undef IMPORT_OPTION
        },
    .run = run,
};

/* ---- the commands with the syntax of Kafka's tools ---- */

/* Whether the command line has the option with this id, under any of its names, with one dash or two. */
static bool has_option(char **words, const char *id) {
    static const struct {
        const char *command, *id, *name;
    } spellings[] = {
#define TOOL_OPTION(id, name, ...) {TOOL_COMMAND, #id, name},
#define TOOL_ALIAS(id, name)       {TOOL_COMMAND, #id, name},
#include "cli/admin/options/all.def"
    };

    for (size_t i = 0; i < COUNT_OF(spellings); i++) {
        if (strcmp(spellings[i].id, id) != 0 ||
            (spellings[i].command && strcmp(spellings[i].command, words[0]) != 0))
            continue;

        for (char **each = words; *each; each++) {
            const char *word = *each + (strncmp(*each, "--", 2) == 0);
            if (str_equal((struct str){word, (int32_t)strcspn(word, "=")}, str_of(spellings[i].name + 1)))
                return true;
        }
    }
    return false;
}

/* A client file, or a property that asks for SSL or SASL. */
static bool has_security_properties(char **words) {
    for (char **each = words; *each; each++)
        if (strcasestr(*each, "security.protocol=S"))
            return true;
    return has_option(words, "CLIENT_FILE");
}

/* local_broker_argument for a broker with this environment. */
static char *find_local_broker(struct arena *a, bool has_properties) {
    static struct config_report report;
    static struct config config;
    char *no_options[] = {"iggy-gateway-kafka", NULL};
    const enum status st = config_load(no_options, environ, &config, &report);

    const struct address own = st ? (struct address){0} : own_listener(&config, has_properties);
    const char *reason = !st ? "its port is not fixed" : report.count ? report.lines[0] : status_text(st);
    const char *problem =
        arena_printf(a, "give --bootstrap-server=HOST:PORT, because the local broker's is unknown: %s",
                     reason)
            .ptr;
    char *argument = problem ? local_broker_argument(a, own, problem) : NULL;

    config_release(&config);
    return argument;
}

/* With an address the settings are not read, so the variables of a client's container cannot fail the command. */
static int run_tool(char **words) {
    size_t count = 0;
    while (words[count])
        count++;

    struct arena arena;
    arena_init(&arena, NULL, 0, SIZE_MAX);
    const size_t first = has_option(words, "SERVER") ? 1 : 2;
    char **argv = arena_take_array(&arena, char *, first + count + 1);
    if (argv) {
        argv[1] = first == 2 ? find_local_broker(&arena, has_security_properties(words)) : NULL;
        memcpy(argv + first, words, (count + 1) * sizeof *words);
    }

    const int code = argv && argv[1] ? start_program(&arena, argv)
                                     : commands_fail(EXIT_FAILURE, "%s", status_text(ST_NO_MEMORY));
    arena_release(&arena);
    return code;
}

#define TOOL_OPTION(id, name, value, actions, help) {name, value, help},
#define TOOL_ALIAS(...)

const struct app_command topics_command = {
    .name = "topics",
    .summary = "list, describe, create, alter or delete topics",
    .help = "Manages the topics of a running broker, with the options and output of kafka-topics.sh.\n"
            "Example: iggy-gateway-kafka topics --create --topic orders --partitions 3\n",
    .options =
        {
#include "cli/admin/options/topics.def"

#include "cli/admin/options/connection.def"
        },
    .run_words = run_tool,
};

const struct app_command groups_command = {
    .name = "groups",
    .summary = "list, describe, reset or delete consumer groups",
    .help = "Manages the consumer groups of a running broker, with the options and output of\n"
            "kafka-consumer-groups.sh. A reset changes nothing without --execute.\n"
            "Example: iggy-gateway-kafka groups --describe --group billing\n",
    .options =
        {
#include "cli/admin/options/groups.def"

#include "cli/admin/options/connection.def"
        },
    .run_words = run_tool,
};

const struct app_command configs_command = {
    .name = "configs",
    .summary = "describe or change the settings of topics, groups and brokers",
    .help = "Manages settings on a running broker, with the options and output of kafka-configs.sh.\n"
            "Example: iggy-gateway-kafka configs --alter --topic orders --add-config retention.ms=86400000\n",
    .options =
        {
#include "cli/admin/options/configs.def"

#include "cli/admin/options/connection.def"
        },
    .run_words = run_tool,
};

const struct app_command acls_command = {
    .name = "acls",
    .summary = "list, add or remove ACLs",
    .help = "Manages the ACLs of a running broker, with the options and output of kafka-acls.sh.\n"
            "Example: iggy-gateway-kafka acls --add --allow-principal User:shop --producer --topic orders\n",
    .options =
        {
#include "cli/admin/options/acls.def"

#include "cli/admin/options/connection.def"
        },
    .run_words = run_tool,
};

const struct app_command produce_command = {
    .name = "produce",
    .summary = "write each line of the standard input as a record",
    .help =
        "Writes records to a running broker, with the options of kafka-console-producer.sh.\n"
        "Example: echo hello | iggy-gateway-kafka produce --topic greetings\n\n"
        "Reader properties: parse.key, parse.headers and ignore.error (true or false); key.separator,\n"
        "headers.delimiter, headers.separator, headers.key.separator, null.marker and line.separator.\n"
        "The input is text: UTF-8, or UTF-16 with a byte order mark. With line.separator, any bytes pass\n"
        "unchanged; with an empty one, the whole input is one record.\n",
    .options =
        {
#include "cli/admin/options/produce.def"

#include "cli/admin/options/connection.def"
        },
    .run_words = run_tool,
};

const struct app_command consume_command = {
    .name = "consume",
    .summary = "print the records of a topic",
    .help =
        "Reads records from a running broker, with the options and output of kafka-console-consumer.sh.\n"
        "Example: iggy-gateway-kafka consume --topic greetings --from-beginning --max-messages 1\n\n"
        "Formatter properties: print.timestamp, print.partition, print.offset, print.headers, print.key\n"
        "and print.value (true or false); key.separator, line.separator, headers.separator, null.literal,\n"
        "key.deserializer, value.deserializer and headers.deserializer.\n",
    .options =
        {
#include "cli/admin/options/consume.def"

#include "cli/admin/options/connection.def"
        },
    .run_words = run_tool,
};
