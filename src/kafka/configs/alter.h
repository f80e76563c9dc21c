/*
 * What AlterConfigs and IncrementalAlterConfigs have in common (D9-7, D9-10).
 *
 *   alter_start -> backend_topics -> backend_configure -> backend_configure_groups -> the caller's op
 *                       ^                    |                    ^      |
 *                       +--------------------+                    +------+
 *
 * The backend refuses a change that was made of an old value if another client has changed that value. Then the step is repeated with the new value.
 */
#ifndef KAFKA_ALTER_H
#define KAFKA_ALTER_H

#include "kafka/configs/configs.h"
#include "kafka/request.h"

struct alter_resource {
    struct str name;
    const struct config_edit *entries;
    int32_t entries_count;
    int8_t type;
    int16_t error_code; /* this and the next one: the outcome */
    struct str error_message;
    bool is_open; /* for alter.c: there is no outcome yet */
};

/* In the request's memory. */
struct alter {
    struct op op; /* the caller's: done when every resource has its outcome */
    struct request *request;
    struct alter_resource *resources;
    int32_t resources_count;
    bool replaces; /* reset settings that are not named (AlterConfigs) */
    bool validate_only;

    struct backend_topics topics; /* the rest is alter.c's. Each resource has the same index in all arrays */
    struct backend_configure configure;
    struct backend_configure_groups groups;
    struct setting_list stored; /* backend_defaults */
    struct config_entry *shown; /* room for the settings of one topic */
};

/* NULL: the request has been closed. */
MUST_USE struct alter *alter_new(struct request *r, int32_t resources_count);

/* Sets resource i, with room for its entries. NULL: the request has been closed. */
MUST_USE struct config_edit *alter_add(struct alter *a, int32_t i, int8_t type, struct str name,
                                       int32_t entries_count);

/* The resources of the response. NULL: the request has been closed. */
MUST_USE struct alter_configs_res_resource *alter_outcomes(const struct alter *a);

/* The caller has filled in the resources and called op_init. If the request must be closed, op never completes. */
void alter_start(struct alter *a);
#endif
