#include "cli/admin/kcat_settings.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "cli/admin/tool.h"

#define DESCRIPTORS    "/proc/self/fd/"
#define LINE_BYTES_MAX 510 /* of kcat's file, without the line break */

/* kcat trims each line and removes two escapes, and its format has no quotes. */
static bool kcat_reads_unchanged(const char *line) {
    const size_t len = strlen(line);
    assert(len > 0);

    return len <= LINE_BYTES_MAX && !isspace((unsigned char)line[len - 1]) && !strchr(line, '\n') &&
           !strstr(line, "\\:") && !strstr(line, "\\=");
}

/* Returns the file's path. Other users could read a password in kcat's arguments. */
static const char *write_settings(struct admin_tool *t) {
    const int fd = memfd_create("kcat", 0);

    for (int32_t i = 0; i < t->side.properties.count; i++) {
        const struct backend_setting s = t->side.properties.items[i];
        const char *line = TOOL_TEXT(t, "%s=%s", s.key.ptr, s.value.ptr);
        if (!kcat_reads_unchanged(line))
            report_fatal("kcat cannot read the value of %s. Use a container of apache/kafka", s.key.ptr);
        if (dprintf(fd, "%s\n", line) < 0)
            report_fatal("a file in memory cannot be written: %s", strerror(errno));

        /* A converted store must stay open for kcat. */
        if (strncmp(s.value.ptr, DESCRIPTORS, strlen(DESCRIPTORS)) == 0)
            fcntl((int)strtol(s.value.ptr + strlen(DESCRIPTORS), NULL, 10), F_SETFD, 0);
    }

    return TOOL_TEXT(t, DESCRIPTORS "%d", fd);
}

void kcat_settings_exec(const char *address, const char *client_file, char **command) {
    assert(command[0]);
    struct admin_tool t = {.command = "topics"};
    arena_init(&t.arena, NULL, 0, SIZE_MAX);

    t.args.value[ARG_SERVER] = address;
    t.args.value[ARG_CLIENT_FILE] = client_file[0] ? client_file : NULL;
    tool_connect(&t);

    /* The client's threads must not read the environment while it changes. */
    side_drop(&t.side, SIDE_PEEKER);
    if (setenv("KCAT_BROKERS", t.side.address, 1) == 0 &&
        (!client_file[0] || setenv("KCAT_CONFIG", write_settings(&t), 1) == 0))
        execv(command[0], command);

    report_fatal("%s cannot be started: %s", command[0], strerror(errno));
}
