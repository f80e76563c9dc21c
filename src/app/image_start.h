/* Carries out the decision of config/image/image.h in this process. Main thread, before there are others. */
#ifndef APP_IMAGE_START_H
#define APP_IMAGE_START_H

#include "config/image/image.h"

/* Zeroed at first. It lives as long as the process, whose environment points into it. */
struct image_start {
    bool is_in_image;
    struct image_call call;
    struct image_plan plan;
};

/* Takes the options --image=ENTRY that the image's scripts put first. The last one counts. Returns the new argv. */
char **image_start_init(struct image_start *s, char **argv);

/*
 * As config_load. In the image, it also replaces the environment, and creates or removes the marker.
 * out  NULL: only the environment is needed
 */
MUST_USE enum status image_start_load(struct image_start *s, char **argv, bool has_command,
                                      struct config *out, struct config_report *report);

/* For server_run: prints the words of Kafka's log for which the modules of Testcontainers wait. */
bool image_start_announce(const struct config *config, bool has_http);
#endif
