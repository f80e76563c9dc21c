/* --help and --check-config. */
#include "app/config_impl.h"

static void print_variable(const struct variable *variable, FILE *to) {
    char option[CONFIG_NAME_BYTES];
    variable_spell(variable->name, FROM_OPTION, option);
    fprintf(to, "  %s=%s, " CONFIG_PREFIX "%s", option, value_placeholder(&variable->type), variable->name);
    if (variable->type.default_text)
        fprintf(to, " [%s]", variable->type.default_text);
    fprintf(to, "\n      %s\n", variable->help);
}

void config_print_help(FILE *to) {
    fputs(
        "Usage: iggy-gateway-kafka [--OPTION=VALUE]...\n"
        "\n"
        "A Kafka server. Without options it stores records in ./iggy-kafka-data.\n"
        "\n"
        "Each setting can be an option (--bind-addr), an environment variable (IGGY_KAFKA_BIND_ADDR) or a "
        "key\n"
        "in the TOML file of --config (bind_addr). An option overrides the environment, which overrides the\n"
        "file. Defaults are in brackets. A size is a number of bytes, or a number with a unit, such as "
        "64MiB.\n"
        "A time can have a unit, too: 500ms, 30s, 5m, 12h, 7d.\n"
        "\n"
        "  --config=FILE     read settings from this file\n"
        "  --check-config    check the settings and the files they name, print the settings, and exit\n"
        "  --check-live      ask the server that runs at HTTP_ADDR whether it answers, and exit with 0 or 1\n"
        "  --check-ready     ask it whether it can serve clients, print the reason if not, and exit with 0 "
        "or 1\n"
        "  --version         print the version and exit\n"
        "  --help            print this help and exit\n",
        to);
    int v = 0;
#define GROUP(title)  fprintf(to, "\n%s\n", title);
#define VARIABLE(...) print_variable(&config_variables[v++], to);
#include "app/config.def"
#undef VARIABLE
    fputs("\nExit codes: 0: stopped by SIGINT or SIGTERM. 1: the server could not start. 2: a setting is not "
          "valid.\n",
          to);
}

void config_print(const struct config *c, FILE *to) {
    for (int v = 0; v < CONFIG_COUNT; v++) {
        const struct variable *variable = &config_variables[v];
        if (!c->texts[v])
            continue;
        char origin[CONFIG_NAME_BYTES] = "default";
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
