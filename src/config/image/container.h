/* What the steps of image_decide share. All texts are terminated, and live as long as the plan. */
#ifndef CONFIG_IMAGE_CONTAINER_H
#define CONFIG_IMAGE_CONTAINER_H

#include "config/config_impl.h"
#include "config/image/image.h"

struct container {
    const struct image_call *call;
    struct image_plan *plan;
    struct config_report refusals;
    bool lacks_memory; /* a text is empty instead, so the decision fails */
    int variables_count, variables_max;

    bool starts_broker;               /* or --check-config asks what a start would do */
    bool has_options;                 /* other than --check-config */
    bool is_implicit;                 /* the user has not named IMAGE_RUN, and expects only Kafka's ports */
    bool keeps_old_settings;          /* a gateway, or a log that 0.5.0 may have served with IMAGE_RUN */
    bool is_translated[CONFIG_COUNT]; /* the user has not set this variable */

    /* From directory_find. */
    struct image_directory directory; /* of the log; its path is "" for a gateway */
    bool is_elsewhere;                /* than IGGY_KAFKA_DATA_DIR says */
    bool has_own_volume;              /* the user has mounted /data */
    struct image_directory volume;    /* for Kafka's data; the log's, or the first; path NULL: none */
};

#define container_refuse(c, ...) report_add(&(c)->refusals, __VA_ARGS__)
#define container_warn(c, ...)   report_add(&(c)->plan->warnings, __VA_ARGS__)

/* ---- container.c: texts and variables ---- */

/* Gives the plan a copy of the environment. ST_NO_MEMORY */
MUST_USE enum status container_init(struct container *c, const struct image_call *call,
                                    struct image_plan *plan);

/* Takes a result of arena_text or arena_printf. */
const char *container_text(struct container *c, struct str allocated);
#define container_printf(c, ...) container_text((c), arena_printf(&(c)->plan->arena, __VA_ARGS__))

/* The parts between any of the separators, without empty ones, and then NULL. */
const char *const *container_split(struct container *c, const char *text, const char *separators);

/* The value as it is. NULL: the variable is not set. */
const char *container_get(const struct container *c, const char *name);

/* The value without the blanks and quotes around it. "": the variable is empty, or not set. */
const char *container_value(struct container *c, const char *name);

/* The value as a whole number. 0 also for any other text. */
int64_t container_number(struct container *c, const char *name);

/* value NULL: removes the variable. */
void container_set(struct container *c, const char *name, const char *value);

/* Whether the name of any variable begins so. */
bool container_has_prefix(const struct container *c, const char *prefix);

/* Whether any argument begins so. */
bool container_has_option(const struct container *c, const char *prefix);

/* Replaces the host 0.0.0.0 of each address in the variable. */
void container_replace_wildcards(struct container *c, const char *name, const char *host);

/* ---- the steps ---- */

/* chart.c: applies the variables CHART_* of the Helm chart. */
void chart_apply(struct container *c);

/* directory.c: depends only on variables and mounts, so `docker exec` finds the broker's directory. */
void directory_find(struct container *c);

/* directory.c: refuses Kafka's files and a volume that cannot be written, and warns of an unused volume. */
void directory_check(struct container *c);

/* directory.c: refuses the directory, which is closed. */
void directory_refuse_closed(struct container *c);

/* directory.c: sets IGGY_KAFKA_DATA_DIR. */
void directory_apply(struct container *c);

/* directory.c: says how to leave the volume at /data, if it is an anonymous one. */
void directory_warn_of_anonymous(struct container *c);

/* single_node.c: refuses, or warns of, each sign that the container is one node of several. */
void single_node_check(struct container *c);

/* translate.c: replaces Kafka's variables by ours. own: loaded without them, perhaps with errors. */
void translate_variables(struct container *c, const struct config *own);

/* translate.c: names the variables that are left. Each step removes those on which the start depends. */
void translate_warn_of_rest(struct container *c);

/* translate.c: whether an entry "NAME://..." is of a controller. names: Kafka's list of them, or "". */
bool translate_is_controller(struct container *c, const char *entry, const char *names);

/* protection.c: refuses listeners that lack what Kafka's variables or files ask for. config is valid. */
void protection_check(struct container *c, const struct config *config);

/* protection.c: the restrictions that the translation would lose, whatever the listeners are. */
void protection_check_variables(struct container *c, const struct config *own);

/* protection.c: refuses, or warns of, a server.properties that apache/kafka would read. */
void protection_check_mounts(struct container *c, bool refuses);

/* protection.c: a sentence that says how to apply Kafka's variables. */
const char *protection_command_advice(struct container *c);
#endif
