/* Shared by the files config*.c, and by the parser of commands. */
#ifndef CONFIG_CONFIG_IMPL_H
#define CONFIG_CONFIG_IMPL_H

#include "config/config.h"

/* What must be switched on for a setting to have an effect. */
enum config_user { EVERYTHING, LOG, EMBEDDED, IGGY, SASL, OAUTH };

struct variable {
    const char *name; /* "BIND_ADDR" */
    struct value_type type;
    size_t offset; /* offset of its field in struct config */
    enum config_user used_by;
    const char *help;
};
extern const struct variable config_variables[CONFIG_COUNT];

void report_add(struct config_report *report, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Whether the argument begins with --. Takes NULL. */
bool config_is_option(const char *argument);

/* 2: *argument is an option whose value is the next argument. Otherwise 1. */
int config_argument_width(char *const *argument);

/* The first of --help, --version and the command version, which work even if other arguments are wrong. CONFIG_RUN: neither. */
enum config_action config_asked_text(char *const *argv);

/* The part of a value that output may show: an address loses a user name and password before its @. */
const char *variable_public_part(const struct variable *variable, const char *text);

/* config_names.c: FROM_ENVIRONMENT "IGGY_KAFKA_BIND_ADDR", FROM_OPTION "--bind-addr", FROM_FILE "bind_addr". */
#define CONFIG_PREFIX     "IGGY_KAFKA_"
#define CONFIG_NAME_BYTES 64
void variable_spell(const char *name, enum setting_source style, char *out); /* CONFIG_NAME_BYTES */

/* The type of the setting v, with its unit. */
struct value_type variable_type(int v);

/* The unit of a number, by the end of the setting's name. */
enum quantity_unit variable_unit(const char *name);

/* Index of the setting with this spelling, or -1. name has len bytes and need not be terminated. */
int variable_find(const char *name, size_t len, enum setting_source style);

/* Finds the known name that is most similar to a mistyped one. Case is ignored, and - counts as _. */
struct name_search {
    const char *nearest; /* borrowed from name_search_offer; NULL: no name so far is similar */
    int distance;        /* a name must be nearer than this, in edits */
    char typed[CONFIG_NAME_BYTES];
    size_t typed_len;
};
void name_search_init(struct name_search *search, struct str typed);
void name_search_offer(struct name_search *search, const char *known); /* shorter than CONFIG_NAME_BYTES */

/* The known name that is most similar to an unknown one, in the same style. False: none is similar. out: CONFIG_NAME_BYTES */
bool variable_nearest(const char *name, size_t len, enum setting_source style, char *out);

/*
 * config_apache.c: the setting for a variable of Apache's own gateway. entry: "NAME=value"; len: of the name.
 * APACHE_TAKEN: it has no effect here, or its value was reported as an error; APACHE_UNKNOWN
 */
enum { APACHE_UNKNOWN = -1, APACHE_TAKEN = -2 };
int apache_variable_find(char *const *environment, const char *entry, size_t len,
                         struct config_report *report);

/* config_apache.c: settles c->cluster with BROKERS and COORDINATOR_LOG. c->node_id must be settled. */
void apache_settle_cluster(struct config *c, char *const *environment, struct config_report *report);

/* How the image turns the value of Kafka's variable into ours. */
enum property_translation {
    NOT_TRANSLATED,
    AS_IT_IS,
    IN_HOURS,
    IN_MINUTES,
    IN_MS_IF_NEW, /* not where 0.5.0 may have run, which has ignored it */
    AS_FSYNC,
};

/* config_kafka.c: the settings of Kafka's broker that have a counterpart, sorted by name. */
struct broker_property {
    const char *name;
    enum config_variable ours;
    enum property_translation translation;
    const char *note; /* for the advice; NULL: the value stays as it is */
};
extern const struct broker_property broker_properties[];
extern const size_t broker_properties_count;

/* config_kafka.c: what to set instead of an unknown name in this style. False: Apache Kafka has no such setting. */
#define CONFIG_ADVICE_BYTES 192
bool kafka_setting_advice(struct str name, enum setting_source style, char out[CONFIG_ADVICE_BYTES]);

/* config_kafka.c: whether config_warn_of_kafka warns of a variable with this name. */
bool kafka_variable_is_known(struct str name);

/* config_limits.c: sets v, whose text `type` has refused, to the nearest number. False: Kafka refuses it too. */
bool config_limit_number(struct config *c, int v, const struct value_type *type);

/* config_limits.c: adds a warning for each setting with is_limited. */
void config_warn_of_limits(const struct config *c, struct config_report *report);

/* config_variables.c: whether the operator has set v. A variable with the image's value does not count. */
bool config_is_chosen(const struct config *c, int v);

/* config.c: whether "NAME=value" is meant as a setting, even a mistyped one. Kubernetes' Service links are not. */
bool config_is_setting_entry(const char *entry);

/* config_variables.c: whether "NAME=value" is one of the image's own variables. */
bool config_is_image_entry(const char *entry);

/* config_variables.c: adds a warning for each line of the file that a variable of the image overrides. */
void config_warn_of_image(const struct config *c, struct config_report *report);

/* config_kafka.c: reports the lines of a file that looks like Kafka's server.properties. False: it does not. */
bool kafka_properties_report(const char *path, const char *text, struct config_report *report);

/*
 * config_backend.c: the setting that chooses another backend although BACKEND is unset, or -1. c->backend must
 * still be the embedded log, and c->data_dir and c->sasl_enabled must be parsed. Blocks.
 * backend_out  the value of BACKEND that it stands for
 */
int config_find_backend_cause(const struct config *c, const char **backend_out);

/* config_backend.c: whether v is set and not empty, as templates often leave unused variables. */
bool config_has_value(const struct config *c, int v);

/* config_backend.c: ST_OK: the directory has an embedded log. ST_NOT_FOUND; ST_IO: it is unreadable. Blocks. */
MUST_USE enum status config_find_log(const char *data_dir);

/* config_backend.c: whether the directory has files of Apache Kafka. Blocks. */
bool config_has_kafka_files(const char *data_dir);

/*
 * config_backend.c: the end of any advice to set v. If clients would then miss their topics, it is a full stop
 * and a sentence that says so; otherwise "". Static text.
 */
const char *config_storage_risk(const struct config *c, int v);

/* config_backend.c: replaces BRIDGE_ENABLED by the BACKEND it stands for. */
void config_settle_backend(struct config *c, struct config_report *report);

/* config_listeners.c: fills in c->kafka, and checks it. With LISTENERS, c->sasl_enabled is true if any of them has logins. */
void config_settle_listeners(struct config *c, struct config_report *report);

/* config_listeners.c: the listener of c->kafka with this name, in any case, or NULL. */
struct config_listener *config_find_listener(struct config *c, struct str name);

/* config_listeners.c: adds a warning for each setting of listeners that has no effect. */
void config_warn_of_listeners(const struct config *c, struct config_report *report);

/* config_access.c: checks the settings for client certificates, and sets asks_certificates of the listeners. */
void config_settle_certificates(struct config *c, struct config_report *report);

/* config_access.c: adds the warnings about who can use the Kafka listeners. */
void config_warn_of_access(const struct config *c, struct config_report *report);

/* config_oauth.c: checks the settings of OAUTHBEARER. The listeners must be settled. */
void config_check_oauth(const struct config *c, struct config_report *report);

/* config_oauth.c: adds the warnings about the switches of OAUTHBEARER. */
void config_warn_of_oauth(const struct config *c, struct config_report *report);

/* config_access.c: reports an error in the principal mapping rules of the setting v, which is set. */
void config_check_mapping_rules(const struct config *c, int v, struct config_report *report);

/* config_rules.c: whether the feature that uses this setting is on. The backend must be settled. */
bool config_has_effect(const struct config *c, int v);

/* config_rules.c: checks the rules between settings, and replaces "auto" by the value it stands for. */
void config_apply_rules(struct config *c, struct config_report *report);
#endif
