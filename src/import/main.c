/*
 * The program behind "iggy-gateway-kafka import", which starts it with each option as --name=value. It is a
 * program of its own so that the server does not link librdkafka. Exit codes: as the server's.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/address.h"
#include "base/crash.h"
#include "import/job.h"
#include "import/properties.h"

#define WRONG_USE     2
#define TIMEOUT_S     60
#define TIMEOUT_S_MAX 86400

enum import_option {
#define IMPORT_OPTION(id, ...) OPTION_##id,
#include "import/options.def"
#undef IMPORT_OPTION
    OPTIONS_COUNT
};

static const char *const option_names[] = {
#define IMPORT_OPTION(id, name, ...) name,
#include "import/options.def"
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
                            !!options[OPTION_TRANSLATE];
    return modes_count <= 1 || REFUSE("--follow, --verify, --dry-run and --translate exclude each other");
}

/* False: the text is not a whole number from 0 to max. */
static bool parse_number(const char *text, int64_t max, int64_t *out) {
    char *end = NULL;
    errno = 0;
    *out = strtoll(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && !*end && !errno && *out <= max;
}

static bool compile_pattern(enum import_option option, const regex_t **out) {
    if (!options[option])
        return true;

    /* Java's patterns have \d, which would match the letter here. */
    if (strcasestr(options[option], "\\d"))
        return REFUSE("%s is an extended regular expression of POSIX: write [0-9] for a digit",
                      option_names[option]);

    regex_t *pattern = NEEDED_ARRAY(&arena, regex_t, 1);
    const char *whole = needed((char *)arena_printf(&arena, "^(%s)$", options[option]).ptr);
    const int error = regcomp(pattern, whole, REG_EXTENDED | REG_NOSUB);
    *out = pattern;

    char reason[200];
    if (error)
        regerror(error, pattern, reason, sizeof reason);
    return !error ||
           REFUSE("%s is no extended regular expression of POSIX: %s", option_names[option], reason);
}

/* librdkafka's error for such a file names neither the file nor the cause. */
static bool can_read_stores(const struct import_side *side) {
    const struct str keys =
        STR("ssl.ca.location, ssl.certificate.location, ssl.key.location, ssl.keystore.location");
    for (int32_t i = 0; i < side->properties.count; i++) {
        const struct backend_setting s = side->properties.items[i];
        if (str_list_has(keys, s.key) && !str_equal(s.value, STR("probe")) && access(s.value.ptr, R_OK) != 0)
            return REFUSE("%s-config names the file %s: %s", side->option, s.value.ptr, strerror(errno));
    }
    return true;
}

static bool read_properties(struct import_side *side, const char *path) {
    char *text = NEEDED_ARRAY(&arena, char, PROPERTIES_BYTES_MAX + 1);
    FILE *file = fopen(path, "re");
    const size_t len = file ? fread(text, 1, PROPERTIES_BYTES_MAX + 1, file) : 0;
    const char *problem = !file || ferror(file) ? strerror(errno) : NULL;
    if (file)
        fclose(file);

    if (!problem)
        problem = properties_read(&arena, (struct str){text, (int32_t)len}, &side->properties);
    if (problem)
        return REFUSE("%s-config %s: %s", side->option, path, problem);

    const char *key = side_refused_key(side);
    if (key)
        return REFUSE("%s-config %s: librdkafka %s does not accept the key %s, or its value", side->option,
                      path, rd_kafka_version_str(), key);
    return can_read_stores(side);
}

static bool make_side(const char *name, enum import_option address, enum import_option config,
                      struct import_side *out) {
    int64_t timeout_s = TIMEOUT_S;
    if (options[OPTION_TIMEOUT] &&
        (!parse_number(options[OPTION_TIMEOUT], TIMEOUT_S_MAX, &timeout_s) || !timeout_s))
        return REFUSE("--timeout needs a number of seconds from 1 to %d", TIMEOUT_S_MAX);
    if (!options[address])
        return REFUSE("import needs %s=HOST:PORT; see import --help", option_names[address]);

    char one[ADDRESS_TEXT_BYTES];
    for (struct str list = str_of(options[address]); address_list_next(&list, one);)
        if (address_parse(one).port <= 0 || address_parse(one).host.len <= 0 || strpbrk(one, "/@"))
            return REFUSE("%s needs HOST:PORT, or several with commas", option_names[address]);

    *out = (struct import_side){.name = name,
                                .option = option_names[address],
                                .address = options[address],
                                .timeout_ms = timeout_s * 1000};
    return !options[config] || read_properties(out, options[config]);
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
    if (!rest || !parse_number(index_text, INT32_MAX, &index) || !parse_number(rest, INT64_MAX, &offset)) {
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

static void on_signal(int number) {
    (void)number;
    import_is_interrupted = 1;
}

static int import(struct import_job *job) {
    job->mode = options[OPTION_FOLLOW]    ? IMPORT_FOLLOW
                : options[OPTION_VERIFY]  ? IMPORT_VERIFY
                : options[OPTION_DRY_RUN] ? IMPORT_DRY_RUN
                                          : IMPORT_COPY;
    if (!make_side("source", OPTION_FROM, OPTION_FROM_CONFIG, &job->source) ||
        !make_side("target", OPTION_TO, OPTION_TO_CONFIG, &job->target) ||
        !compile_pattern(OPTION_TOPICS, &job->topics) || !compile_pattern(OPTION_GROUPS, &job->groups))
        return WRONG_USE;
    if (!open_state(job, job_writes(job) ? STATE_WRITE : STATE_COMPARE))
        return EXIT_FAILURE;

    /* The first signal ends the work in order, and a second one at once. */
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    signal(SIGPIPE, SIG_IGN);
    return job_run(job);
}

int main(int argc, char **argv) {
    static struct import_job job;
    crash_setup();
    arena_init(&arena, NULL, 0, SIZE_MAX);

    int code = WRONG_USE;
    if (argc > 0 && take_options(argv))
        code = options[OPTION_TRANSLATE] ? translate(&job) : import(&job);
    state_close(job.state);

    /* librdkafka's threads still run, and waiting for them can take seconds. */
    _exit(fflush(stdout) == 0 ? code : EXIT_FAILURE);
}
