/*
 * The program behind "iggy-gateway-kafka import", which starts it with each option as --name=value. It is a
 * program of its own so that the server does not link librdkafka. Exit codes: as the server's,
 * and EXIT_UNPROVEN.
 * The commands topics, groups, configs, acls, produce, consume and restore --topic start it with their name
 * and their arguments. An argument of local_broker.h can come first.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/crash.h"
#include "base/standard_streams.h"
#include "cli/admin/admin.h"
#include "cli/client/client_file.h"
#include "cli/client/local_broker.h"
#include "cli/client/option_values.h"
#include "cli/import/job/job.h"
#include "cli/import/repeated_option.h"
#include "cli/records/records.h"
#include "cli/restore/restore_tool.h"

#define WRONG_USE     2
#define TIMEOUT_S     60
#define TIMEOUT_S_MAX 86400

enum import_option {
#define IMPORT_OPTION(id, ...) OPTION_##id,
#include "cli/import/options.def"
#undef IMPORT_OPTION
    OPTIONS_COUNT
};

static const char *const option_names[] = {
#define IMPORT_OPTION(id, name, ...) name,
#include "cli/import/options.def"
#undef IMPORT_OPTION
};

static const char *options[OPTIONS_COUNT];
static struct arena arena;

#define REFUSE(...) (report_error(__VA_ARGS__), false)

static bool take_options(char **argv) {
    for (char **each = argv + 1; *each; each++) {
        const size_t len = strcspn(*each, "=");
        int i = 0;
        while (i < OPTIONS_COUNT && !str_equal(str_of(option_names[i]), (struct str){*each, (int32_t)len}))
            i++;

        if (i == OPTIONS_COUNT || !(*each)[len])
            return REFUSE("start this program with \"iggy-gateway-kafka import\"; see its --help");
        options[i] = *each + len + 1;
    }

    const int modes_count = !!options[OPTION_FOLLOW] + !!options[OPTION_VERIFY] + !!options[OPTION_DRY_RUN] +
                            !!options[OPTION_VERIFY_NEW] + !!options[OPTION_TRANSLATE];
    return modes_count <= 1 ||
           REFUSE("--follow, --verify, --verify-new, --dry-run and --translate exclude each other");
}

static bool compile_value(enum import_option option, const char *text, struct name_pattern *pattern) {
    const char *name = option_names[option];
    const bool names_topics = option != OPTION_GROUPS && option != OPTION_EXCLUDE_GROUPS;
    const char *refusal =
        name_pattern_compile(&arena, text, names_topics ? PATTERN_POSIX_OR_LIST : PATTERN_POSIX, pattern);
    if (refusal)
        return REFUSE("%s is no extended regular expression of POSIX: %s", name, refusal);

    /* No topic has a comma in its name. The forms that a release has accepted get only a note. */
    if (names_topics && pattern->has_literal_comma) {
        if (option != OPTION_TOPICS && !strpbrk(text, "{["))
            return REFUSE("%s is a regular expression: separate names with |", name);
        report_note("%s: a comma in this regular expression matches no topic; separate names with |", name);
    }
    return true;
}

/* Each value of a repeated option can be a list, so it is translated before it is joined to the others. */
static bool compile_pattern(enum import_option option, const struct name_pattern **out) {
    char *rest = options[option] ? (char *)needed_text(&arena, options[option]).ptr : NULL;

    for (const char *value; (value = strsep(&rest, (char[]){PATTERN_SEPARATOR, '\0'}));) {
        struct name_pattern *pattern = NEEDED_ARRAY(&arena, struct name_pattern, 2);
        if (!compile_value(option, value, pattern))
            return false;

        const char *joined =
            *out ? needed((char *)arena_printf(&arena, "%s|%s", (*out)->text, pattern->text).ptr) : NULL;
        if (joined && !compile_value(option, joined, ++pattern))
            return false;
        *out = pattern;
    }
    return true;
}

static bool make_side(const char *name, enum import_option address, enum import_option config,
                      struct import_side *out) {
    int64_t timeout_s = TIMEOUT_S;
    if (options[OPTION_TIMEOUT] &&
        !option_parse_number(options[OPTION_TIMEOUT], 1, TIMEOUT_S_MAX, &timeout_s))
        return REFUSE("--timeout needs a number of seconds from 1 to %d", TIMEOUT_S_MAX);

    const char *list = options[address] ? option_parse_addresses(&arena, options[address]) : NULL;
    if (options[address] && !list)
        return REFUSE("%s needs HOST:PORT, or several with commas", option_names[address]);

    *out = (struct import_side){
        .name = name, .option = option_names[address], .address = list, .timeout_ms = timeout_s * 1000};
    if (options[config] && !client_file_read(&arena, out, options[config]))
        return false;

    if (!out->address && address == OPTION_FROM)
        return REFUSE("import needs %s=HOST:PORT; see import --help", option_names[address]);
    if (!out->address)
        out->address = local_broker_address();
    return out->address != NULL;
}

static bool open_state(struct import_job *job, enum state_access access) {
    job->state_path = options[OPTION_STATE] ? options[OPTION_STATE] : "import.db";
    const char *problem = state_open(job->state_path, access, &job->state);
    return !problem || REFUSE("the state file %s cannot be used: %s", job->state_path, problem);
}

static int translate(struct import_job *job) {
    char *rest = (char *)needed_text(&arena, options[OPTION_TRANSLATE]).ptr;
    const char *topic = strsep(&rest, ":"), *index_text = strsep(&rest, ":");
    int64_t index = 0, offset = 0;
    if (!rest || !option_parse_number(index_text, 0, INT32_MAX, &index) ||
        !option_parse_number(rest, 0, INT64_MAX, &offset)) {
        report_error("--translate needs TOPIC:PARTITION:OFFSET, such as orders:0:1500");
        return WRONG_USE;
    }
    if (!open_state(job, STATE_READ))
        return EXIT_FAILURE;

    const struct state_partition p = state_partition(job->state, topic, (int32_t)index);
    const int64_t position = offset_range_position(state_range_at_source(job->state, p.id, offset), offset);
    if (offset > p.progress.source_next || position > p.progress.confirmed) {
        report_error("by the state file %s, the topic %s, partition %" PRId64
                     ", is not copied up to offset %" PRId64,
                     job->state_path, topic, index, offset);
        return EXIT_FAILURE;
    }

    printf("%" PRId64 "\n", position);
    return EXIT_SUCCESS;
}

/* A signal ends the work in order, and the next one at once. Before those, --follow takes one for its last run. */
static void on_signal(int number) {
    static const char note[] = "\nnote: ending after one more run; a second signal does not wait for it\n";
    if (import_ends_in_order && !import_is_ending) {
        const int error = errno;
        import_is_ending = 1;
        (void)!write(STDERR_FILENO, note, sizeof note - 1);
        errno = error;
        return;
    }

    import_is_interrupted = 1;
    signal(number, SIG_DFL);
}

static bool compile_patterns(struct import_job *job) {
    return compile_pattern(OPTION_TOPICS, &job->topics) && compile_pattern(OPTION_GROUPS, &job->groups) &&
           compile_pattern(OPTION_EXCLUDE_TOPICS, &job->excluded_topics) &&
           compile_pattern(OPTION_EXCLUDE_GROUPS, &job->excluded_groups) &&
           compile_pattern(OPTION_ACCEPT_GAPS, &job->accepted_gaps) &&
           compile_pattern(OPTION_REPLACE_TIMES, &job->replaced_times);
}

static int import(struct import_job *job) {
    job->verifies_new = options[OPTION_VERIFY_NEW] != NULL;
    job->copies_acls = options[OPTION_ACLS] != NULL;
    job->is_json = options[OPTION_JSON] != NULL;
    job->mode = options[OPTION_FOLLOW]                        ? IMPORT_FOLLOW
                : options[OPTION_VERIFY] || job->verifies_new ? IMPORT_VERIFY
                : options[OPTION_DRY_RUN]                     ? IMPORT_DRY_RUN
                                                              : IMPORT_COPY;

    if (!make_side("source", OPTION_FROM, OPTION_FROM_CONFIG, &job->source) ||
        !make_side("target", OPTION_TO, OPTION_TO_CONFIG, &job->target) || !compile_patterns(job))
        return WRONG_USE;
    if (!open_state(job, job_writes(job) ? STATE_WRITE : job->verifies_new ? STATE_UPDATE : STATE_COMPARE))
        return EXIT_FAILURE;

    const struct sigaction action = {.sa_handler = on_signal};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    signal(SIGPIPE, SIG_IGN);
    return job_run(job);
}

int main(int argc, char **argv) {
    static struct import_job job;
    standard_streams_open();
    crash_setup();
    arena_init(&arena, NULL, 0, SIZE_MAX);

    if (argc > 1 && local_broker_take(argv[1])) {
        argc--;
        argv++;
    }

    int code = WRONG_USE;
    if (argc > 1 && strcmp(argv[1], "topics") == 0)
        code = topics_tool_run(argv + 1);
    else if (argc > 1 && strcmp(argv[1], "groups") == 0)
        code = groups_tool_run(argv + 1);
    else if (argc > 1 && strcmp(argv[1], "configs") == 0)
        code = configs_tool_run(argv + 1);
    else if (argc > 1 && strcmp(argv[1], "acls") == 0)
        code = acls_tool_run(argv + 1);
    else if (argc > 1 && str_begins_with(str_of(argv[1]), STR("kafka-")))
        code = cluster_tool_run(argv + 1);
    else if (argc > 1 && strcmp(argv[1], "produce") == 0)
        code = produce_tool_run(argv + 1);
    else if (argc > 1 && strcmp(argv[1], "consume") == 0)
        code = consume_tool_run(argv + 1);
    else if (argc > 3 && strcmp(argv[1], "restore") == 0)
        code = restore_tool_run(argv + 1);
    else if (argc > 0 && take_options(argv))
        code = options[OPTION_TRANSLATE] ? translate(&job) : import(&job);
    state_close(job.state);

    /* A closed standard output is no failure of a command that has done its work. */
    const bool is_flushed = fflush(stdout) == 0 || errno == EBADF;

    /* librdkafka's threads still run, and waiting for them can take seconds. */
    _exit(is_flushed ? code : EXIT_FAILURE);
}
