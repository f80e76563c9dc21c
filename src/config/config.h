/* The configuration. config.def has all settings. */
#ifndef CONFIG_CONFIG_H
#define CONFIG_CONFIG_H

#include <stdio.h>

#include "backend/topic_settings.h"
#include "base/address.h"
#include "base/arena.h"
#include "base/base.h"
#include "config/value.h"

/* Where the value of a setting comes from. A later source in this list overrides an earlier one. */
enum setting_source { FROM_DEFAULT, FROM_FILE, FROM_ENVIRONMENT, FROM_OPTION, FROM_PASSWORD_FILE };

enum config_action {
    CONFIG_RUN,
    CONFIG_HELP,
    CONFIG_VERSION,
    CONFIG_CHECK,
    CONFIG_CHECK_LIVE,
    CONFIG_CHECK_READY
};

/* In the order of the choices in config.def. */
enum config_backend { BACKEND_EMBEDDED, BACKEND_IGGY, BACKEND_STUB };
enum config_authorization { BY_PRINCIPAL, BY_GATEWAY };
enum config_group_owners { OWNERS_NONE, OWNERS_PREFIX };
enum config_anonymous_rights { ANONYMOUS_ALL, ANONYMOUS_READ_WRITE };
enum config_http_login { HTTP_LOGIN_REMOTE, HTTP_LOGIN_ALWAYS };
enum config_client_auth { CLIENT_AUTH_NONE, CLIENT_AUTH_REQUESTED, CLIENT_AUTH_REQUIRED };

enum config_variable {
#define VARIABLE(name, ...) CONFIG_##name,
#include "config/config.def"
#undef VARIABLE
    CONFIG_COUNT
};

#define CONFIG_C_TYPE_BOOLEAN        bool
#define CONFIG_C_TYPE_STRICT_BOOLEAN bool
#define CONFIG_C_TYPE_NUMBER         int64_t
#define CONFIG_C_TYPE_SIZE           int64_t
#define CONFIG_C_TYPE_CHOICE         int
#define CONFIG_C_TYPE_TEXT           const char *
#define CONFIG_C_TYPE_SECRET         const char *
#define CONFIG_C_TYPE_ADDRESS        const char *
#define CONFIG_C_TYPE_ADDRESS_OR_OFF const char *
#define CONFIG_C_TYPE_HOST           const char *
#define CONFIG_C_TYPE_NODES          const char *
#define CONFIG_C_TYPE_FILE           const char *
#define CONFIG_C_TYPE_PATH           const char *
#define CONFIG_C_TYPE_FSYNC          struct value_fsync

/* An address for Kafka clients. Its texts live as long as the configuration, which must not be copied. */
struct config_listener {
    const char *name;            /* of LISTENERS; "kafka" for the one of BIND_ADDR */
    const char *address;         /* "IP:port" */
    const char *advertised_host; /* NULL: the IP of address */
    int advertised_port;         /* 0: the port that is bound */
    bool has_tls, has_logins;
    bool asks_certificates; /* of clients, as TLS_CLIENT_AUTH says */
};
#define CONFIG_LISTENERS_MAX   8
#define CONFIG_LISTENERS_BYTES 2048

struct config {
/* A text points into texts[], or is NULL if unset. */
#define VARIABLE(name, field, kind, ...) CONFIG_C_TYPE_##kind field;
#include "config/config.def"
#undef VARIABLE
    struct config_listener kafka[CONFIG_LISTENERS_MAX]; /* at least one */
    int kafka_count;
    char listener_texts[2][CONFIG_LISTENERS_BYTES]; /* what the texts of kafka point into */
    char listener_addresses[CONFIG_LISTENERS_MAX][ADDRESS_TEXT_BYTES]; /* the same, after a lookup */
    char host_name[ADDRESS_TEXT_BYTES];                                /* the same, for an empty host */
    char internal_text[CONFIG_LISTENERS_BYTES];                        /* the same, for INTERNAL_LISTENER */
    bool is_replaced[CONFIG_COUNT]; /* the setting is of the short form, and another one overrides it */
    bool is_limited[CONFIG_COUNT];  /* the field has another number than the text */
    bool skips_controller;          /* LISTENERS has Kafka's listener CONTROLLER */
    bool has_lone_broker;         /* BROKERS lists only this gateway, and no setting decides about CLUSTER */
    struct setting_list defaults; /* TOPIC_DEFAULTS; in the arena */
    struct arena arena;
    enum config_action action;
    bool is_for_tests;           /* --for-tests */
    bool has_temporary_data_dir; /* data_dir is a new name, which that option has chosen */
    enum setting_source sources[CONFIG_COUNT];
    char *texts[CONFIG_COUNT];            /* owned; the clean values */
    char *literals[CONFIG_COUNT];         /* owned; the values as they were typed; NULL: as in texts */
    const char *implied_by[CONFIG_COUNT]; /* the setting that has changed the default; NULL: none */
    int file_lines[CONFIG_COUNT];         /* line in file, for FROM_FILE */
    char *file;                           /* owned; path given with --config; NULL: none */
};

/* Messages for the operator. Those beyond CONFIG_REPORT_MAX are only counted. */
#define CONFIG_REPORT_MAX 24
struct config_report {
    int count;
    char lines[CONFIG_REPORT_MAX][640];
};

/*
 * Read and check the whole configuration. With --help or --version nothing is checked. Blocks.
 * argv, environment  NULL-terminated; out borrows them. Passwords in argv are erased, because other users of the machine can read them
 * out                call config_release, also after an error
 * report             with ST_INVALID: one message for each error, with the setting, its value (never a secret) and the allowed values
 * Also returns ST_NO_MEMORY.
 */
MUST_USE enum status config_load(char **argv, char **environment, struct config *out,
                                 struct config_report *report);

/* Valid settings that are probably a mistake, or a risk. c must be loaded. */
void config_warnings(const struct config *c, struct config_report *report);

/* Adds a warning for each variable of Apache Kafka's images that would matter, such as KAFKA_LISTENERS. */
void config_warn_of_kafka(const struct config *c, char *const *environment, struct config_report *report);

/* Adds a warning for each variable that has the name of a setting, but not its prefix. */
void config_warn_of_prefixes(const struct config *c, char *const *environment, struct config_report *report);

/* Variables of Apache's own Kafka gateway that are set and accepted, but have no effect here. */
void config_notes(char *const *environment, struct config_report *report);

/* Whether DATA_DIR has files of Apache Kafka, and no embedded log. c must be loaded. Blocks. */
bool config_data_is_of_kafka(const struct config *c);

/* Whether Iggy clients can connect. c must be loaded. */
bool config_has_iggy_listener(const struct config *c);

/* Whether the certificates of clients name their users on this listener. c must be loaded. */
bool config_certificates_name_users(const struct config *c, const struct config_listener *l);

/* Whether ANONYMOUS_RIGHTS limits the clients of this listener. c must be loaded. */
bool config_limits_anonymous(const struct config *c, const struct config_listener *l);

/* Whether any Kafka listener asks for a login or a certificate. c must be loaded. */
bool config_checks_clients(const struct config *c);

/* Whether OAUTHBEARER is the only way in for Kafka clients. c must be loaded. */
bool config_takes_only_tokens(const struct config *c);

/* Whether HTTP_ADDR is meant for other machines, directly or through a proxy. c must be loaded. */
bool config_http_is_remote(const struct config *c);

/* Whether the users of the embedded log are needed: for a listener, or for HTTP_ADDR from other machines. c must be loaded. */
bool config_has_users(const struct config *c);

void config_release(struct config *c); /* c may be zeroed, or released already */
#endif
