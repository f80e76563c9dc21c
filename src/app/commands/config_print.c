/* -h, --help and --check-config. */
#include "app/commands/config_print.h"
#include "app/commands/commands.h"
#include "config/config_impl.h"

enum { HELP_COLUMNS = 100, DESCRIPTION_INDENT = 6 };

static void print_description(const char *text, FILE *to) {
    while (*text) {
        size_t len = strlen(text);
        if (len > HELP_COLUMNS - DESCRIPTION_INDENT) {
            const char *blank = memrchr(text, ' ', HELP_COLUMNS - DESCRIPTION_INDENT + 1);
            assert(blank); /* no word is as long as a line */
            len = (size_t)(blank - text);
        }

        fprintf(to, "%*s%.*s\n", DESCRIPTION_INDENT, "", (int)len, text);
        text += len + (text[len] == ' ');
    }
}

/* The variable gets a line of its own if it does not fit behind the option. */
static void print_variable(const struct variable *variable, FILE *to) {
    char option[CONFIG_NAME_BYTES];
    variable_spell(variable->name, FROM_OPTION, option);
    const char *usual = variable->type.default_text;

    const int used = fprintf(to, "  %s=%s,", option, value_placeholder(&variable->type));
    const size_t rest = strlen(" " CONFIG_PREFIX) + strlen(variable->name) + (usual ? strlen(usual) + 3 : 0);
    fprintf(to, "%s" CONFIG_PREFIX "%s", (size_t)used + rest > HELP_COLUMNS ? "\n  " : " ", variable->name);
    if (usual)
        fprintf(to, " [%s]", usual);
    fputc('\n', to);

    print_description(variable->help, to);
}

static void print_usage(FILE *to) {
    fputs("Usage: iggy-gateway-kafka [COMMAND] [--OPTION=VALUE]...\n"
          "\n"
          "A Kafka broker. Without options it stores records in ./iggy-kafka-data.\n"
          "\n"
          "Commands (without one, the program starts the server)\n",
          to);
    commands_print(NULL, to);
}

void config_print_short_help(FILE *to) {
    static const struct {
        enum config_variable variable;
        const char *summary;
    } usual[] = {
        {CONFIG_DATA_DIR, "data directory"},
        {CONFIG_BIND_ADDR, "Kafka listener"},
        {CONFIG_ADVERTISED_HOST, "host name that is advertised to clients"},
        {CONFIG_AUTO_CREATE_TOPICS, "create a topic at its first use"},
        {CONFIG_DEFAULT_PARTITIONS, "partitions of a new topic"},
        {CONFIG_RETENTION_MS, "retention, such as 7d; -1: no limit"},
        {CONFIG_SASL_ENABLED, "require SASL authentication"},
        {CONFIG_HTTP_ADDR, "console, health and metrics"},
        {CONFIG_BACKEND, "embedded log, or an Iggy server"},
        {CONFIG_IGGY_ADDR, "address of that server"},
    };
    print_usage(to);

    fputs("\nUsual settings, with their defaults\n", to);
    for (size_t i = 0; i < COUNT_OF(usual); i++) {
        const struct variable *variable = &config_variables[usual[i].variable];
        char option[CONFIG_NAME_BYTES];
        variable_spell(variable->name, FROM_OPTION, option);

        const int width = fprintf(to, "  %s=%s", option, value_placeholder(&variable->type));
        fprintf(to, "%*s%s", 35 - width, "", usual[i].summary);
        if (variable->type.default_text)
            fprintf(to, " [%s]", variable->type.default_text);
        fputc('\n', to);
    }

    fputs("\n--config=FILE reads settings from a file. --help lists all settings.\n"
          "--for-tests starts a temporary server. COMMAND --help explains a command.\n",
          to);
}

void config_print_help(FILE *to) {
    print_usage(to);
    fputs(
        "\n"
        "Each setting can be an option (--bind-addr), an environment variable (IGGY_KAFKA_BIND_ADDR) or a "
        "key\n"
        "in the TOML file of --config (bind_addr). An option overrides the environment, which overrides the\n"
        "file. Defaults are in brackets. A size is a number of bytes, or a number with a unit, such as "
        "64MiB.\n"
        "A time can have a unit, too: 500ms, 30s, 5m, 12h, 7d.\n"
        "\n"
        "  --config=FILE     read settings from this file\n"
        "  --for-tests       run a temporary server on a free port, print its addresses, end with the "
        "parent\n"
        "  --check-config    check the settings and the files they name, print the settings, and exit\n"
        "  --check-live      check the liveness of the server at HTTP_ADDR, and exit with 0 or 1\n"
        "  --check-ready     check its readiness, print the reason if it is not ready, and exit with 0 or 1\n"
        "  --version         print the version and exit\n"
        "  -h                print the commands and the usual settings, and exit\n"
        "  --help            print this help, or after a command the help of that command, and exit\n",
        to);
    int v = 0;
#define GROUP(title)  fprintf(to, "\n%s\n", title);
#define VARIABLE(...) print_variable(&config_variables[v++], to);
#include "config/config.def"
#undef VARIABLE
    fputs(
        "\nExit codes: 0: stopped by SIGINT or SIGTERM. 1: the server failed to start. 2: invalid setting.\n",
        to);
}

void config_print(const struct config *c, FILE *to) {
    for (int v = 0; v < CONFIG_COUNT; v++) {
        const struct variable *variable = &config_variables[v];
        if (!c->texts[v])
            continue;
        char origin[CONFIG_NAME_BYTES] = "default";
        if (c->implied_by[v])
            variable_spell(c->implied_by[v], FROM_ENVIRONMENT, origin);
        if (c->sources[v] == FROM_FILE)
            snprintf(origin, sizeof origin, "file, line %d", c->file_lines[v]);
        if (c->sources[v] == FROM_ENVIRONMENT)
            snprintf(origin, sizeof origin, "environment");
        if (c->sources[v] == FROM_OPTION)
            variable_spell(variable->name, FROM_OPTION, origin);
        if (c->sources[v] == FROM_PASSWORD_FILE)
            snprintf(origin, sizeof origin, CONFIG_PREFIX "%s_FILE", variable->name);
        bool secret = variable->type.kind == VALUE_SECRET;
        fprintf(to, CONFIG_PREFIX "%s=%s (%s)\n", variable->name,
                secret ? "***" : variable_public_part(variable, c->texts[v]), origin);
    }
}
