#include "cli/client/client_file.h"

#include <errno.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/client/cert_store_advice.h"
#include "cli/client/properties.h"
#include "cli/client/report.h"

#define BASE64_LETTERS  "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/="
#define KEY_LETTERS_MIN 64 /* of a private key in Base64 */
#define FEATURES_BYTES  1000
#define TEXT(f, ...)    ((const char *)needed((char *)arena_printf((f)->arena, __VA_ARGS__).ptr))

/* The functions that take it return NULL, or a problem. */
struct client_file {
    struct arena *arena;
    struct import_side *side;
    struct setting_list given;     /* by properties_read */
    struct backend_setting *items; /* for librdkafka */
    int32_t count;
};

static const char *variable(const char *name, const char *allowlist) {
    if (!allowlist)
        return getenv(name);

    regex_t pattern;
    if (regcomp(&pattern, allowlist, REG_EXTENDED) != 0)
        return NULL;

    regmatch_t match;
    const bool is_allowed =
        regexec(&pattern, name, 1, &match, 0) == 0 && match.rm_so == 0 && !name[match.rm_eo];
    regfree(&pattern);
    return is_allowed ? getenv(name) : NULL;
}

static struct str library_features(struct arena *a) {
    char features[FEATURES_BYTES] = "";
    size_t size = sizeof features;
    rd_kafka_conf_t *conf = rd_kafka_conf_new();

    rd_kafka_conf_get(conf, "builtin.features", features, &size);
    rd_kafka_conf_destroy(conf);
    return needed_text(a, features);
}

/* The path may name a pipe. */
static const char *read_store(struct client_file *f, const char *path, struct str *out) {
    const size_t bytes_max = CERT_STORE_BYTES_MAX;
    FILE *file = fopen(path, "re");
    if (!file)
        return TEXT(f, "%s", strerror(errno));

    char *buffer = needed(mem_take(bytes_max + 1));
    const int32_t len = (int32_t)fread(buffer, 1, bytes_max + 1, file);
    const char *problem = ferror(file) ? strerror(errno) : NULL;
    fclose(file);

    if ((size_t)len > bytes_max)
        problem = TEXT(f, "it is larger than %zu MiB", bytes_max >> 20);
    if (!problem)
        *out = (struct str){needed((char *)arena_text(f->arena, (struct str){buffer, len}).ptr), len};
    mem_free(buffer);
    return problem;
}

/*
 * Sets each of the keys, which end with NULL, to a file in memory. Only from a file does librdkafka 2.0.2
 * read a whole chain, and the marks of trust anchors. Other users cannot open a path under /proc/self/fd.
 */
static const char *give_as_file(struct client_file *f, const char *const *keys, struct str pem) {
    const int fd = memfd_create("store", MFD_CLOEXEC);
    if (fd < 0 || fchmod(fd, S_IRUSR) != 0 || write(fd, pem.ptr, (size_t)pem.len) != pem.len)
        return TEXT(f, "a file in memory cannot be written: %s", strerror(errno));

    for (; *keys; keys++)
        properties_put(f->items, &f->count, str_of(*keys), str_of(TEXT(f, "/proc/self/fd/%d", fd)));
    return NULL;
}

static const char *give_store(struct client_file *f, const char *path, struct str content,
                              bool is_key_store) {
    const char *prefix = is_key_store ? "ssl.keystore" : "ssl.truststore";
    const struct cert_store store = {
        .content = {(const uint8_t *)content.ptr, content.len},
        .is_key_store = is_key_store,
        .password = setting_value(f->given, str_of(TEXT(f, "%s.password", prefix))).ptr,
        .key_password = setting_value(f->given, STR("ssl.key.password")).ptr,
        .iterations_max = CERT_STORE_ITERATIONS_MAX,
    };
    struct cert_store_pem pem;
    const enum cert_store_outcome outcome = cert_store_read(f->arena, &store, &pem);
    if (outcome != CERT_STORE_OK) {
        const struct str type = setting_value(f->given, str_of(TEXT(f, "%s.type", prefix)));
        return cert_store_advice(f->arena, &store, (struct cert_store_origin){f->side->name, path, type},
                                 outcome);
    }

    if (pem.has_further_keys)
        report_note("%s-config: the key store %s has several keys, and the first is used", f->side->option,
                    path);

    static const char *const for_keys[] = {"ssl.certificate.location", "ssl.key.location", NULL};
    static const char *const for_trust[] = {"ssl.ca.location", NULL};
    return give_as_file(f, is_key_store ? for_keys : for_trust, pem.text);
}

/* Whether a key has no meaning for librdkafka, or another key takes precedence. */
static bool is_left_out(const struct client_file *f, struct str key) {
    const bool has_key_store = setting_value(f->given, STR("ssl.keystore.location")).len >= 0;
    const bool has_inline_chain = setting_value(f->given, STR("ssl.certificate.pem")).len >= 0;

    /* As in Java, stores are not opened without TLS. */
    if (str_list_has(STR("ssl.keystore.location, ssl.truststore.location"), key))
        return !properties_value_has(f->given, "security.protocol", "SSL");
    if (str_equal(key, STR("ssl.certificate.location")))
        return has_key_store || has_inline_chain;
    if (str_list_has(STR("ssl.certificate.pem, ssl.key.location, ssl.key.pem"), key))
        return has_key_store;
    return str_list_has(
        STR("ssl.keystore.type, ssl.keystore.password, ssl.truststore.type, ssl.truststore.password"), key);
}

static const char *give_store_file(struct client_file *f, const char *path, bool is_key_store) {
    struct str content = {0};
    const char *problem = read_store(f, path, &content);
    return problem ? problem : give_store(f, path, content, is_key_store);
}

/* A variable can hold a private key in PEM or Base64 instead of its path. No error may show that. */
static bool is_plausible_path(const char *value) {
    return access(value, F_OK) == 0 || (!strpbrk(value, "\r\n") && !strstr(value, "-----") &&
                                        strspn(value, BASE64_LETTERS) < KEY_LETTERS_MIN);
}

static const char *give_setting(struct client_file *f, struct backend_setting s) {
    /* Inline authorities get their marks too, unless a file has the key for that. librdkafka judges the rest. */
    const bool has_trust_file = setting_value(f->given, STR("ssl.truststore.location")).len >= 0 ||
                                setting_value(f->given, STR("ssl.ca.location")).len >= 0;
    if (str_equal(s.key, STR("ssl.ca.pem")) && !has_trust_file && give_store(f, "", s.value, false) == NULL)
        return NULL;
    if (str_equal(s.key, STR("ssl.certificate.pem")))
        return give_as_file(f, (const char *const[]){"ssl.certificate.location", NULL}, s.value);

    /* librdkafka itself reads a folder of certificates, and looks for the system's if the value is "probe". */
    struct stat status;
    const bool is_probe = str_equal(s.value, STR("probe"));
    if (str_equal(s.key, STR("ssl.truststore.location")) &&
        (is_probe || (stat(s.value.ptr, &status) == 0 && S_ISDIR(status.st_mode))))
        s.key = STR("ssl.ca.location");

    const char *problem = NULL;
    if (str_list_has(STR("ssl.keystore.location, ssl.truststore.location"), s.key))
        problem = give_store_file(f, s.value.ptr, str_equal(s.key, STR("ssl.keystore.location")));
    else
        properties_put(f->items, &f->count, s.key, s.value);

    /* librdkafka's error for a file that it cannot open names neither the file nor the cause. */
    if (str_list_has(STR("ssl.ca.location, ssl.certificate.location, ssl.key.location"), s.key) &&
        !is_probe && access(s.value.ptr, R_OK) != 0)
        problem = strerror(errno);

    if (problem && !is_plausible_path(s.value.ptr))
        return TEXT(f, "%s must be the path of a file, and its value looks like the content: %s", s.key.ptr,
                    problem);
    return problem ? TEXT(f, "%s names the file %s: %s", s.key.ptr, s.value.ptr, problem) : NULL;
}

static const char *read_settings(struct client_file *f, const char *path) {
    const struct properties_context context = {library_features(f->arena), variable, f->side->overrides};
    struct client_properties properties;
    struct str text = STR("");
    const char *problem = path ? properties_file_read(f->arena, path, &text) : NULL;
    if (!problem)
        problem = properties_read(f->arena, &context, text, &properties);
    if (problem)
        return problem;

    f->side->all_properties = properties.all;
    if (!f->side->address && properties.address_problem)
        return properties.address_problem;
    if (!f->side->address)
        f->side->address = properties.address;

    for (int32_t i = 0; i < properties.notes.count; i++) {
        const struct backend_setting note = properties.notes.items[i];
        report_note("%s-config: %s: %s", f->side->option, note.key.ptr, note.value.ptr);
    }

    /* Only the key store becomes two settings. */
    f->given = properties.settings;
    f->items = NEEDED_ARRAY(f->arena, struct backend_setting, f->given.count + 1);
    for (int32_t i = 0; !problem && i < f->given.count; i++)
        if (!is_left_out(f, f->given.items[i].key))
            problem = give_setting(f, f->given.items[i]);

    assert(f->count <= f->given.count + 1);
    return problem;
}

bool client_file_read(struct arena *a, struct import_side *side, const char *path) {
    struct client_file f = {.arena = a, .side = side};
    const char *problem = read_settings(&f, path);
    side->properties = (struct setting_list){f.items, f.count};

    const char *key = problem ? NULL : side_refused_key(side);
    if (key)
        problem =
            TEXT(&f, "librdkafka %s does not accept the key %s, or its value", rd_kafka_version_str(), key);

    if (problem && side->overrides.count > 0)
        report_error("the client properties are not valid: %s. Check %s-property%s%s", problem, side->option,
                     path ? " and " : "", path ? path : "");
    else if (problem)
        report_error("%s-config %s: %s", side->option, path, problem);
    return !problem;
}
