/* The backend that other settings than BACKEND choose, and whose files the data directory has. */
#include <errno.h>
#include <limits.h>
#include <sys/stat.h>

#include "config/config_impl.h"
#include "config/text.h"

/* ST_OK: one of the names exists. ST_NOT_FOUND; ST_IO */
static enum status find_any(const char *data_dir, const char *const *names, size_t count) {
    enum status st = ST_NOT_FOUND;

    for (size_t i = 0; i < count; i++) {
        char path[PATH_MAX];
        struct stat unused;
        snprintf(path, sizeof path, "%s/%s", data_dir, names[i]);
        if (lstat(path, &unused) == 0)
            return ST_OK;
        if (errno != ENOENT && errno != ENOTDIR)
            st = ST_IO;
    }
    return st;
}

enum status config_find_log(const char *data_dir) {
    /* In the middle of a restore, only the last one exists. */
    static const char *const names[] = {"catalog.db", "offsets.log", "topics", "unfinished-restore"};
    return find_any(data_dir, names, COUNT_OF(names));
}

bool config_has_kafka_files(const char *data_dir) {
    static const char *const names[] = {"meta.properties", "bootstrap.checkpoint", "__cluster_metadata-0",
                                        "recovery-point-offset-checkpoint", "replication-offset-checkpoint"};
    return find_any(data_dir, names, COUNT_OF(names)) == ST_OK;
}

/* A damaged or unreadable log counts, too: the start must report it, and not serve other records instead. */
static bool may_hold_log(const char *data_dir) {
    return config_find_log(data_dir) != ST_NOT_FOUND;
}

bool config_data_is_of_kafka(const struct config *c) {
    assert(c->backend == BACKEND_EMBEDDED);
    return config_has_kafka_files(c->data_dir) && !may_hold_log(c->data_dir);
}

const char *config_storage_risk(const struct config *c, int v) {
    if (c->backend == BACKEND_STUB)
        return "";

    if (v == CONFIG_BACKEND || v == CONFIG_BRIDGE_ENABLED)
        return ". Another backend does not have the present topics";
    if (v == CONFIG_DATA_DIR && c->backend == BACKEND_EMBEDDED)
        return ". Another directory does not have the present topics";
    if (v == CONFIG_IGGY_STREAM)
        return ". Another stream does not have the present topics";
    return "";
}

bool config_has_value(const struct config *c, int v) {
    return c->sources[v] != FROM_DEFAULT && text_clean(str_of(c->texts[v])).len > 0;
}

/* The first setting with Iggy's address or password, or -1. */
static int find_iggy_setting(const struct config *c) {
    static const int settings[] = {CONFIG_IGGY_ADDR, CONFIG_IGGY_PASSWORD, CONFIG_IGGY_PASSWORD_FILE};

    for (size_t i = 0; i < COUNT_OF(settings); i++)
        if (config_has_value(c, settings[i]))
            return settings[i];
    return -1;
}

int config_find_backend_cause(const struct config *c, const char **backend_out) {
    assert(c->backend == BACKEND_EMBEDDED && c->data_dir);
    if (c->sources[CONFIG_BACKEND] != FROM_DEFAULT || c->is_for_tests)
        return -1;

    /* Apache's gateway then only lets Iggy check the passwords of its clients. */
    const bool has_password =
        config_has_value(c, CONFIG_IGGY_PASSWORD) || config_has_value(c, CONFIG_IGGY_PASSWORD_FILE);
    *backend_out = c->sasl_enabled && !has_password ? "stub" : "iggy";

    const int cause = find_iggy_setting(c);
    return cause >= 0 && !may_hold_log(c->data_dir) ? cause : -1;
}

/* BRIDGE_ENABLED is an older form of BACKEND. Both may be set if they agree. */
void config_settle_backend(struct config *c, struct config_report *report) {
    if (c->sources[CONFIG_BRIDGE_ENABLED] == FROM_DEFAULT)
        return;

    int meant = c->bridge_enabled ? BACKEND_IGGY : BACKEND_STUB;
    if (c->sources[CONFIG_BACKEND] != FROM_DEFAULT && c->backend != meant)
        report_add(report,
                   "IGGY_KAFKA_BACKEND=%s and IGGY_KAFKA_BRIDGE_ENABLED=%s contradict each other: "
                   "true means the backend iggy, false means stub; set one of them",
                   c->texts[CONFIG_BACKEND], c->texts[CONFIG_BRIDGE_ENABLED]);
    c->backend = meant;
}
