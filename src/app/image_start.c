#include "app/image_start.h"

#include <inttypes.h>
#include <unistd.h>

#include "config/config_impl.h"
#include "store/store_image.h"

char **image_start_init(struct image_start *s, char **argv) {
    static const char *const options[] = {[ENTRY_NAME] = "--image=name",
                                          [ENTRY_DEFAULT] = "--image=default",
                                          [ENTRY_CONFLUENT] = "--image=confluent",
                                          [ENTRY_RUN] = "--image=run"};
    s->call = (struct image_call){.entry = ENTRY_PATH, .environment = environ, .system = &image_real_system};
    s->is_in_image = access(IMAGE_RUN, F_OK) == 0;

    while (argv[1]) {
        size_t entry = ENTRY_NAME;
        while (entry < COUNT_OF(options) && strcmp(argv[1], options[entry]) != 0)
            entry++;
        if (entry == COUNT_OF(options))
            break;

        s->is_in_image = true;
        s->call.entry = (enum image_entry)entry;
        argv[1] = argv[0];
        argv++;
    }
    return argv;
}

enum status image_start_load(struct image_start *s, char **argv, bool has_command, struct config *out,
                             struct config_report *report) {
    if (!s->is_in_image || config_asked_text(argv) != CONFIG_RUN)
        return out ? config_load(argv, environ, out, report) : ST_OK;

    s->call.argv = argv;
    s->call.has_command = has_command;
    enum status st = image_decide(&s->call, &s->plan, out, report);
    environ = s->plan.environment;
    if (st || !out)
        return st;

    if (s->plan.marker == MARKER_REMOVE)
        st = store_image_unmark(out->data_dir);
    if (s->plan.marker == MARKER_CREATE)
        st = store_image_mark(out->data_dir);

    if (st)
        report_add(report, "%s/" STORE_IMAGE_FILE " can't be changed: %s", out->data_dir, status_text(st));
    return st;
}

bool image_start_announce(const struct config *config, bool) {
    printf(IMAGE_RUN ": ready (in Kafka's log: Transitioning from RECOVERY to RUNNING; Kafka Server started; "
                     "[KafkaServer id=%" PRId64 "] started)\n",
           config->node_id);
    (void)fflush(stdout);
    return true;
}
