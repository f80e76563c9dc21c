/* Environment variables that look as if the operator had set a setting: the image's, and those without the prefix. */
#include "config/config_impl.h"
#include "config/text.h"

/* ---- the image's variables: Containerfile ---- */

static const char *const image_values[CONFIG_COUNT] = {[CONFIG_DATA_DIR] = "/data",
                                                       [CONFIG_BIND_ADDR] = "0.0.0.0:9093",
                                                       [CONFIG_ADVERTISED_HOST] = "localhost",
                                                       [CONFIG_HTTP_ADDR] = "0.0.0.0:9096"};

static bool is_of_image(const struct config *c, int v) {
    return c->sources[v] == FROM_ENVIRONMENT && image_values[v] && strcmp(c->texts[v], image_values[v]) == 0;
}

bool config_is_image_entry(const char *entry) {
    const size_t len = strcspn(entry, "=");
    const int v = entry[len] ? variable_find(entry, len, FROM_ENVIRONMENT) : -1;
    return v >= 0 && image_values[v] && strcmp(entry + len + 1, image_values[v]) == 0;
}

bool config_is_chosen(const struct config *c, int v) {
    assert(v >= 0 && v < CONFIG_COUNT);
    return c->sources[v] != FROM_DEFAULT && !is_of_image(c, v);
}

void config_warn_of_image(const struct config *c, struct config_report *report) {
    for (int v = 0; v < CONFIG_COUNT; v++)
        if (c->file_lines[v] > 0 && is_of_image(c, v))
            report_add(report, "%s, line %d has no effect: the variable " CONFIG_PREFIX "%s=%s overrides it",
                       c->file, c->file_lines[v], config_variables[v].name, c->texts[v]);
}

/* ---- variables without the prefix (A-56) ---- */

/* The setting that the name has after no prefix, after half of ours, or in another case; or -1. */
static int find_meant(struct str name) {
    static const char *const prefixes[] = {"", "KAFKA_", "IGGY_", CONFIG_PREFIX};

    for (size_t i = 0; i < COUNT_OF(prefixes); i++) {
        const int32_t len = (int32_t)strlen(prefixes[i]);
        if (name.len <= len || strncasecmp(name.ptr, prefixes[i], (size_t)len) != 0)
            continue;

        for (int v = 0; v < CONFIG_COUNT; v++)
            if (str_equal_ignoring_case((struct str){name.ptr + len, name.len - len},
                                        str_of(config_variables[v].name)))
                return v;
    }
    return -1;
}

static bool is_one_of(struct str words, struct str value) {
    for (struct str word; str_next_part(&words, ',', &word);)
        if (str_equal_ignoring_case(word, value))
            return true;
    return false;
}

/* Other programs have these names too. One of our own words as the value shows that this server is meant. */
static bool is_foreign(const struct config *c, int v, struct str value) {
    switch (v) {
    case CONFIG_LOG_LEVEL:
    case CONFIG_LOG_FORMAT:
    case CONFIG_THREADS:
    case CONFIG_INSTANCE_ID:
        return true;
    case CONFIG_BACKEND:
        return !is_one_of(STR("embedded,iggy,stub"), value);
    case CONFIG_AUTHORIZATION:
        return !is_one_of(STR("principal,gateway"), value);
    case CONFIG_CLUSTER:
        return !is_one_of(STR("on,off,true,false"), value);
    case CONFIG_NODE_ID:
    case CONFIG_CLUSTER_ID:
    case CONFIG_DATA_DIR:
    case CONFIG_HTTP_ADDR:
        return config_is_chosen(c, v);
    default:
        return false;
    }
}

/* No message shows a value, which could be a secret. */
void config_warn_of_prefixes(const struct config *c, char *const *environment, struct config_report *report) {
    for (; *environment; environment++) {
        const char *entry = text_clean(str_of(*environment)).ptr, *end = strchrnul(entry, '=');
        const struct str name = {entry, (int32_t)(end - entry)};
        const int v = *end ? find_meant(name) : -1;
        if (v < 0 || str_begins_with(name, STR(CONFIG_PREFIX)) || kafka_variable_is_known(name))
            continue;

        if (str_begins_with(name, STR("IGGY_ROOT_"))) /* of Apache's Iggy server */
            continue;

        const struct str value = text_clean(str_of(end + 1));
        const bool is_chosen = config_is_chosen(c, v);
        const bool is_same =
            c->sources[v] != FROM_DEFAULT && str_equal_ignoring_case(value, str_of(c->texts[v]));
        if (value.len == 0 || is_same || is_foreign(c, v, value))
            continue;

        if (is_chosen)
            report_add(report, "%.*s has no effect: " CONFIG_PREFIX "%s counts", name.len, name.ptr,
                       config_variables[v].name);
        else
            report_add(report, "%.*s has no effect: write " CONFIG_PREFIX "%s%s", name.len, name.ptr,
                       config_variables[v].name, config_storage_risk(c, v));
    }
}
