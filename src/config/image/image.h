/*
 * The settings in the container image, which can take the place of Kafka's (docs/reference/IMAGE.md).
 * image_decide chooses the data directory, translates Kafka's variables, and refuses a start that would ignore
 * a protection or hide records. It changes no file. Main thread; blocks.
 */
#ifndef CONFIG_IMAGE_IMAGE_H
#define CONFIG_IMAGE_IMAGE_H

#include "config/config.h"
#include "config/image/system.h"

#define IMAGE_RUN "/etc/kafka/docker/run"

/* How the container has started the program. */
enum image_entry {
    ENTRY_PATH,      /* by its path, without a script */
    ENTRY_NAME,      /* by its name, as `docker exec` and the health check do */
    ENTRY_DEFAULT,   /* the container's command names no program */
    ENTRY_CONFLUENT, /* /etc/confluent/docker/run */
    ENTRY_RUN,       /* IMAGE_RUN */
};

/* Everything is borrowed until the plan and the configuration are released. */
struct image_call {
    enum image_entry entry;
    bool has_command; /* such as backup; argv has only its settings */
    bool creates_log; /* the command needs the directory that a start would choose, also one without a log */
    char **argv, **environment; /* as for config_load */
    const struct image_system *system;
};

enum image_marker { MARKER_STAYS, MARKER_CREATE, MARKER_REMOVE };

struct image_plan {
    bool translates;          /* Kafka's variables apply */
    char **environment;       /* with the translated variables; in the arena */
    enum image_marker marker; /* what must happen to STORE_IMAGE_FILE before the log opens */
    struct config_report warnings;
    struct arena arena; /* the caller releases it, also after an error */
};

/*
 * As config_load, with the same statuses. A refusal is ST_INVALID. No message shows a variable's value
 * that could be a secret. plan_out->environment is set after an error too.
 * config_out  NULL: the caller needs only the environment
 */
MUST_USE enum status image_decide(const struct image_call *call, struct image_plan *plan_out,
                                  struct config *config_out, struct config_report *report);
#endif
