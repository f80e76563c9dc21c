/*
 * Loading the configuration:
 *   1. collect a text for each setting from the defaults, the options, the environment and the file; the strongest source wins
 *   2. read the files that hold passwords
 *   3. clean and parse each text (value.h)
 *   4. check the rules between settings (config_rules.c)
 * Steps 1 to 3 report all errors together.
 */
#include "config/config.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>

#include "base/mem.h"
#include "base/random.h"
#include "config/config_impl.h"
#include "config/text.h"
#include "config/toml_advice.h"

#define BETWEEN(a, b) \
    { .least = (a), .most = (b) }
#define ONE_OF(list) \
    { .choices = (list) }
#define NO_LIMITS \
    { .least = 0 }
const struct variable config_variables[CONFIG_COUNT] = {
#define VARIABLE(name, field, kind, default_text, limits, used_by, help) \
    {#name,                                                              \
     {VALUE_##kind, default_text, limits, QUANTITY_COUNT},               \
     offsetof(struct config, field),                                     \
     used_by,                                                            \
     help},
#include "config/config.def"
#undef VARIABLE
};

struct loading {
    struct config *config;
    struct config_report *report;
    enum status status; /* ST_NO_MEMORY from a callback that returns nothing */
    const char *home;   /* of the environment; NULL: unset */
    const char *tmpdir; /* likewise */
    const char *file;   /* the value of --config as it was typed */
    bool is_parsed[CONFIG_COUNT];
    bool may_be_secret; /* the next argument can be a password, or a part of one */
};

void report_add(struct config_report *report, const char *format, ...) {
    if (report->count < CONFIG_REPORT_MAX) {
        va_list args;
        va_start(args, format);
        vsnprintf(report->lines[report->count], sizeof report->lines[0], format, args);
        va_end(args);
    }
    report->count++;
}

/* Set v to text, unless a stronger source has set it. */
static void loading_set(struct loading *l, int v, enum setting_source source, const char *text) {
    struct config *c = l->config;
    if (source < c->sources[v])
        return;
    char *copy = mem_text(str_of(text));
    if (!copy) {
        l->status = ST_NO_MEMORY;
        return;
    }
    mem_free(c->texts[v]);
    c->texts[v] = copy;
    c->sources[v] = source;
}

/* what: "unknown option --bind", for example. Adds the most similar name, or see --help. */
static void report_unknown(struct loading *l, const char *what, const char *name, size_t len,
                           enum setting_source style) {
    char near[CONFIG_NAME_BYTES], advice[CONFIG_ADVICE_BYTES];
    if (kafka_setting_advice((struct str){name, (int32_t)len}, style, advice))
        report_add(l->report, "%s; for this setting of Apache Kafka, %s", what, advice);
    else if (variable_nearest(name, len, style, near))
        report_add(l->report, "%s; did you mean %s?", what, near);
    else
        report_add(l->report, "%s; see --help", what);
}

/* ---- options ---- */

bool config_is_option(const char *argument) {
    return argument && strncmp(argument, "--", 2) == 0;
}

int config_argument_width(char *const *argument) {
    const bool lacks_value = config_is_option(argument[0]) && !strchr(argument[0], '=');
    return lacks_value && argument[1] && !config_is_option(argument[1]) ? 2 : 1;
}

enum config_action config_asked_text(char *const *argv) {
    if (argv[1] && strcmp(argv[1], "version") == 0)
        return CONFIG_VERSION;

    for (int i = 1; argv[i]; i++)
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "--version") == 0)
            return argv[i][2] == 'h' ? CONFIG_HELP : CONFIG_VERSION;
    return CONFIG_RUN;
}

/* Take the option at *argument, and its value if that is the next argument. Returns the number of arguments taken. */
static int take_option(struct loading *l, char **argument) {
    char *option = argument[0];
    size_t len = strcspn(option, "=");
    l->may_be_secret = false;
    char *value = option[len] == '=' ? option + len + 1 : NULL;
    static const struct {
        const char *option;
        enum config_action action;
    } actions[] = {{"--check-config", CONFIG_CHECK},
                   {"--check-live", CONFIG_CHECK_LIVE},
                   {"--check-ready", CONFIG_CHECK_READY}};
    for (size_t i = 0; i < COUNT_OF(actions); i++) {
        if (strcmp(option, actions[i].option) == 0) {
            l->config->action = actions[i].action;
            return 1;
        }
    }
    if (str_equal((struct str){option, (int32_t)len}, STR("--for-tests"))) {
        if (value)
            report_add(l->report, "option --for-tests takes no value");
        l->config->is_for_tests = true;
        return 1;
    }
    bool is_config = len == 8 && memcmp(option, "--config", len) == 0;
    int v = is_config ? -1 : variable_find(option, len, FROM_OPTION);
    if (!is_config && v < 0) {
        char what[600];
        len = strcspn(option, "= \t\r\n");
        l->may_be_secret = true;
        snprintf(what, sizeof what, "unknown option %.*s", (int)len, option);
        report_unknown(l, what, option, len, FROM_OPTION);
        return 1;
    }
    l->may_be_secret = !is_config && config_variables[v].type.kind == VALUE_SECRET;
    int taken = config_argument_width(argument);
    if (taken == 2)
        value = argument[1];
    if (is_config && value)
        l->file = value;
    else if (value)
        loading_set(l, v, FROM_OPTION, value);
    else if (!is_config && (config_variables[v].type.kind == VALUE_BOOLEAN ||
                            config_variables[v].type.kind == VALUE_STRICT_BOOLEAN))
        loading_set(l, v, FROM_OPTION, "true");
    else
        report_add(l->report, "option %s needs a value", option);
    if (value && l->may_be_secret)
        explicit_bzero(value, strlen(value));
    return l->may_be_secret && !value && argument[1] ? 2 : taken; /* a password can begin with -- */
}

static void take_options(struct loading *l, char **argv) {
    for (char **argument = argv + 1; *argument;) {
        if (config_is_option(*argument)) {
            argument += take_option(l, argument);
        } else {
            const char *shown = l->may_be_secret ? "***" : *argument;
            report_add(l->report,
                       "unexpected argument \"%.*s\"; settings are written --name=value, see --help",
                       (int)strcspn(shown, "= \t\r\n"), shown);
            l->may_be_secret = true;
            argument++;
        }
    }
}

/* ---- environment ---- */

/*
 * Kubernetes sets such variables in every container for each Service named iggy-kafka or iggy-kafka-*. For a
 * name that ends in _PORT the value decides, so that IGGY_KAFKA_PORT=9092 is still reported as a mistake.
 */
static bool is_service_link(const char *entry, size_t len) {
    static const struct {
        const char *name, *value;
    } patterns[] = {
        {"*_SERVICE_HOST", "*"},     {"*_SERVICE_PORT", "*"},     {"*_SERVICE_PORT_*", "*"},
        {"*_PORT", "tcp://*"},       {"*_PORT", "udp://*"},       {"*_PORT", "sctp://*"},
        {"*_PORT_[0-9]*_TCP*", "*"}, {"*_PORT_[0-9]*_UDP*", "*"}, {"*_PORT_[0-9]*_SCTP*", "*"},
    };
    char name[256]; /* the names of a Service and of its port have at most 63 bytes each */
    snprintf(name, sizeof name, "%.*s", (int)len, entry);

    for (size_t i = 0; i < COUNT_OF(patterns); i++)
        if (fnmatch(patterns[i].name, name, 0) == 0 && fnmatch(patterns[i].value, entry + len + 1, 0) == 0)
            return true;
    return false;
}

bool config_is_setting_entry(const char *entry) {
    entry = text_clean(str_of(entry)).ptr;
    const size_t len = strcspn(entry, "=");
    return str_begins_with(str_of(entry), STR(CONFIG_PREFIX)) && entry[len] == '=' &&
           !is_service_link(entry, len);
}

/* The value is not shown, because it could be a password under a mistyped name. */
static void report_unknown_variable(struct loading *l, const char *entry, size_t len) {
    char what[600];
    snprintf(what, sizeof what, "%.*s is not a known variable", (int)len, entry);
    report_unknown(l, what, entry, len, FROM_ENVIRONMENT);
}

static void take_environment(struct loading *l, char **environment) {
    for (char **each = environment; *each; each++) {
        const char *entry = text_clean(str_of(*each)).ptr; /* a file of variables can begin with a BOM */
        size_t len = strcspn(entry, "=");
        if (strncmp(entry, "HOME=", 5) == 0)
            l->home = entry + 5;
        if (strncmp(entry, "TMPDIR=", 7) == 0 && entry[7])
            l->tmpdir = entry + 7;
        if (!config_is_setting_entry(entry))
            continue;
        int v = variable_find(entry, len, FROM_ENVIRONMENT);
        if (v < 0)
            v = apache_variable_find(environment, entry, len, l->report);
        if (v >= 0)
            loading_set(l, v, FROM_ENVIRONMENT, entry + len + 1);
        else if (v == APACHE_UNKNOWN)
            report_unknown_variable(l, entry, len);
    }
}

/* ---- file ---- */

static void take_key(void *user, const char *key, const char *text, enum toml_form form, int line) {
    struct loading *l = user;
    const char *file = l->config->file;
    int v = variable_find(key, strlen(key), FROM_FILE);
    char what[600];
    if (v < 0) {
        snprintf(what, sizeof what, "%s, line %d: unknown key %.100s", file, line, key);
        report_unknown(l, what, key, strlen(key), FROM_FILE);
    } else if (form != TOML_FORM_GOOD) {
        char advice[TOML_ADVICE_BYTES];
        toml_advice(v, key, text, form, l->home, advice);
        report_add(l->report, "%s, line %d: %s", file, line, advice);
    } else {
        loading_set(l, v, FROM_FILE, text);
        l->config->file_lines[v] = line;
    }
}

static void take_file(struct loading *l) {
    static const struct value_type type = {.kind = VALUE_FILE};
    char error[512], *text = NULL;
    const char *why = error;
    if (!l->file)
        return;

    const int count_before = l->report->count;
    enum status st = value_clean(&type, l->file, l->home, &l->config->file, error);
    if (!st)
        st = text_file_read(l->config->file, &text, &why);

    if (st == ST_NO_MEMORY)
        l->status = st;
    else if (st)
        report_add(l->report, "%s: %s (--config)", l->file, why);
    else if (toml_read(l->config->file, text, take_key, l, error, sizeof error) != 0)
        report_add(l->report, "%s", error);

    /* The errors of TOML would not help with such a file, so they are replaced. */
    const int count_after = l->report->count;
    if (!st && count_after > count_before) {
        l->report->count = count_before;
        if (!kafka_properties_report(l->config->file, text, l->report))
            l->report->count = count_after;
    }
    text_free(text);
}

/* ---- the defaults of --for-tests ---- */

/* A value of the user stays, but an empty one stands for the usual default. Returns whether text was taken. */
static bool take_test_default(struct loading *l, int v, const char *text) {
    struct config *c = l->config;
    const bool is_unset = c->sources[v] == FROM_DEFAULT;
    assert(config_variables[v].type.default_text);

    if (is_unset || !c->texts[v][0]) {
        c->sources[v] = FROM_DEFAULT;
        loading_set(l, v, FROM_DEFAULT, is_unset ? text : config_variables[v].type.default_text);
    }
    return is_unset;
}

/* Runs after all sources have been taken. */
static void take_test_defaults(struct loading *l) {
    struct config *c = l->config;
    take_test_default(l, CONFIG_BIND_ADDR, "127.0.0.1:0");
    take_test_default(l, CONFIG_IGGY_LISTEN_ADDR, "off");
    take_test_default(l, CONFIG_HTTP_ADDR, "off");
    take_test_default(l, CONFIG_AUTO_CREATE_TOPICS, "true");
    take_test_default(l, CONFIG_GROUP_INITIAL_REBALANCE_DELAY_MS, "0");
    take_test_default(l, CONFIG_SHUTDOWN_DRAIN_TIMEOUT_SECS, "0");

    char folder[PATH_MAX]; /* a path that is cut here is too long for DATA_DIR, and is refused */
    uint64_t name;
    random_fill(&name, sizeof name);
    snprintf(folder, sizeof folder, "%s/iggy-gateway-kafka-%016" PRIx64, l->tmpdir ? l->tmpdir : "/tmp",
             name);

    c->has_temporary_data_dir = take_test_default(l, CONFIG_DATA_DIR, folder);
    take_test_default(l, CONFIG_FSYNC,
                      c->has_temporary_data_dir ? "never" : config_variables[CONFIG_FSYNC].type.default_text);
}

/* ---- values ---- */

/* " (--bind-addr)" or " (gateway.toml, line 3)". Empty for the environment: the message begins with that name anyway. */
static void origin_text(const struct config *c, int v, char *out, size_t out_bytes) {
    char option[CONFIG_NAME_BYTES];
    out[0] = '\0';
    if (c->sources[v] == FROM_FILE)
        snprintf(out, out_bytes, " (%s, line %d)", c->file, c->file_lines[v]);
    if (c->sources[v] == FROM_OPTION) {
        variable_spell(config_variables[v].name, FROM_OPTION, option);
        snprintf(out, out_bytes, " (%s)", option);
    }
    if (c->sources[v] == FROM_PASSWORD_FILE)
        snprintf(out, out_bytes, " (" CONFIG_PREFIX "%s_FILE)", config_variables[v].name);
}

const char *variable_public_part(const struct variable *variable, const char *text) {
    const char *at = variable->type.kind == VALUE_NODES ? strrchr(text, '@') : NULL;
    return at ? at : text;
}

/* A value for an error line: in quotes, at most 100 bytes, control characters replaced by ?. Empty for a secret. */
static void value_shown(const struct variable *variable, const char *text, char *out, size_t out_bytes) {
    out[0] = '\0';
    if (variable->type.kind == VALUE_SECRET)
        return;
    text = variable_public_part(variable, text);
    int len = snprintf(out, out_bytes, "=\"%.100s%s\"", text, strlen(text) > 100 ? "..." : "");
    for (int i = 0; i < len && (size_t)i < out_bytes; i++)
        if ((uint8_t)out[i] < 0x20 || out[i] == 0x7f)
            out[i] = '?';
}

/* A wrong value is an error only if the setting has an effect. For the others config_warnings has a warning. */
static void value_failed(struct loading *l, int v, enum status st, const char *why) {
    const struct config *c = l->config;
    char shown[128], origin[160];
    if (st == ST_NO_MEMORY)
        l->status = st;
    if (st == ST_NO_MEMORY || !config_has_effect(c, v))
        return;

    value_shown(&config_variables[v], c->literals[v] ? c->literals[v] : c->texts[v], shown, sizeof shown);
    origin_text(c, v, origin, sizeof origin);
    report_add(l->report, CONFIG_PREFIX "%s%s%s: %s", config_variables[v].name, shown, origin, why);
}

struct value_type variable_type(int v) {
    struct value_type type = config_variables[v].type;
    type.unit =
        v == CONFIG_IGGY_MAX_MESSAGE_SIZE ? QUANTITY_IGGY_BYTES : variable_unit(config_variables[v].name);
    return type;
}

/* Every value of every source passes here, once. False: the setting is unset or wrong. */
static bool parse_value(struct loading *l, int v) {
    struct config *c = l->config;
    const struct variable *variable = &config_variables[v];
    char why[VALUE_WHY_BYTES], *clean = NULL;
    if (!c->texts[v])
        return false;
    assert(!c->literals[v]);
    l->is_parsed[v] = true;

    struct value_type type = variable_type(v);
    enum status st = value_clean(&type, c->texts[v], l->home, &clean, why);
    if (!st && strcmp(clean, c->texts[v]) != 0) {
        c->literals[v] = c->texts[v];
        c->texts[v] = clean;
    } else {
        text_free(clean);
    }

    if (!st)
        st = value_parse(&type, c->texts[v], (char *)c + variable->offset, why);
    if (st == ST_INVALID && config_limit_number(c, v, &type))
        st = ST_OK;
    if (st)
        value_failed(l, v, st, why);
    return !st;
}

/* Sets the password to the first line of the file that the setting `file` names. */
static void take_password_file(struct loading *l, int password, int file) {
    const char *name = config_variables[password].name, *why;
    char *text;
    if (l->config->texts[file] && l->config->texts[password]) {
        report_add(l->report, "set either " CONFIG_PREFIX "%s or " CONFIG_PREFIX "%s_FILE", name, name);
        return;
    }
    if (!parse_value(l, file))
        return;

    enum status st = text_file_read(l->config->texts[file], &text, &why);
    if (st) {
        value_failed(l, file, st, why);
        return;
    }

    char *rest = text + strcspn(text, "\r\n");
    explicit_bzero(rest, strlen(rest));
    loading_set(l, password, FROM_PASSWORD_FILE, text);
    text_free(text);
}

/* Replaces the default of v, because of the setting `cause`. A value of the user stays. */
static void loading_imply(struct loading *l, int v, const char *text, int cause) {
    if (l->config->sources[v] != FROM_DEFAULT)
        return;

    loading_set(l, v, FROM_DEFAULT, text);
    l->config->implied_by[v] = config_variables[cause].name;
    parse_value(l, v);
}

static void parse_backend(struct loading *l) {
    struct config *c = l->config;
    parse_value(l, CONFIG_BACKEND);
    if (parse_value(l, CONFIG_BRIDGE_ENABLED))
        loading_imply(l, CONFIG_BACKEND, c->bridge_enabled ? "iggy" : "stub", CONFIG_BRIDGE_ENABLED);
    config_settle_backend(c, l->report);
    if (c->backend != BACKEND_EMBEDDED || !parse_value(l, CONFIG_DATA_DIR))
        return;

    const char *backend;
    parse_value(l, CONFIG_SASL_ENABLED);
    const int cause = config_find_backend_cause(c, &backend);
    if (cause >= 0)
        loading_imply(l, CONFIG_BACKEND, backend, cause);
}

/* The settings that switch features on come first: some here, and SASL_ENABLED by its place in config.def. */
static void parse_values(struct loading *l) {
    parse_backend(l);

    /* Without rules, a client that shows no certificate could do everything. */
    if (parse_value(l, CONFIG_TLS_CLIENT_AUTH) && l->config->tls_client_auth == CLIENT_AUTH_REQUESTED)
        loading_imply(l, CONFIG_TLS_PRINCIPAL_MAPPING_RULES, "DEFAULT", CONFIG_TLS_CLIENT_AUTH);

    take_password_file(l, CONFIG_ROOT_PASSWORD, CONFIG_ROOT_PASSWORD_FILE);
    take_password_file(l, CONFIG_IGGY_PASSWORD, CONFIG_IGGY_PASSWORD_FILE);
    for (int v = 0; v < CONFIG_COUNT; v++)
        if (!l->is_parsed[v] && v != CONFIG_ROOT_PASSWORD_FILE && v != CONFIG_IGGY_PASSWORD_FILE)
            parse_value(l, v);
}

enum status config_load(char **argv, char **environment, struct config *out, struct config_report *report) {
    struct loading l = {.config = out, .report = report};
    memset(out, 0, sizeof *out);
    memset(report, 0, sizeof *report);
    out->action = config_asked_text(argv);
    if (out->action != CONFIG_RUN)
        return ST_OK;
    for (int v = 0; v < CONFIG_COUNT; v++)
        if (config_variables[v].type.default_text)
            loading_set(&l, v, FROM_DEFAULT, config_variables[v].type.default_text);
    take_options(&l, argv);
    take_environment(&l, environment);
    take_file(&l);
    if (out->is_for_tests)
        take_test_defaults(&l);
    if (!l.status)
        parse_values(&l);
    if (l.status)
        return l.status;
    if (report->count == 0) {
        config_apply_rules(out, report);
        apache_settle_cluster(out, environment, report);
    }
    return report->count == 0 ? ST_OK : ST_INVALID;
}

void config_release(struct config *c) {
    for (int v = 0; v < CONFIG_COUNT; v++) {
        text_free(c->texts[v]);
        text_free(c->literals[v]);
        c->texts[v] = c->literals[v] = NULL;
    }
    mem_free(c->file);
    c->file = NULL;
    arena_release(&c->arena);
}
