#include "app/commands/backup.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "wire/records.h"

#define OTHER_FILES_COUNT 32 /* open files that belong neither to segments nor to the journal */

/* After `verify DIR`, a plain `repair` would work on the configured directory instead. */
#define NAME_THE_DIRECTORY "Give `repair` that directory in --data-dir, or for a backup a copy of it"

/* Raise the limit on open files. Returns how many files of segments and of the journal may be open. */
static int32_t allow_open_segments(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return 0;

    const bool is_raised = setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max}) == 0;
    const rlim_t files = is_raised ? limit.rlim_max : limit.rlim_cur;
    return (files < INT32_MAX ? (int32_t)files : INT32_MAX) - OTHER_FILES_COUNT;
}

static void show_progress(void *line, int64_t done_bytes, int64_t total_bytes) {
    progress_show(line, done_bytes, total_bytes);
}

static void show_damage(void *line, const char *text) {
    progress_clear(line);
    puts(text);
    fflush(stdout);
}

static const char *plural(int64_t count) {
    return count == 1 ? "" : "s";
}

/* Its leader epoch is -1, unlike that of the empty batches from compaction. */
static enum status write_gap(int64_t offset, int32_t count, uint8_t out[STORE_GAP_BYTES]) {
    struct scratch memory = {0};
    struct batch_builder builder;
    struct bytes batch = {0};
    static_assert(STORE_GAP_BYTES == BATCH_HEADER_BYTES, "a gap has no records");

    enum status st = batch_builder_init(&builder, &memory, -1);
    builder.last_offset_delta = count - 1;
    if (!st)
        st = batch_builder_finish(&builder, offset, CODEC_NONE, NULL, &batch);
    if (!st)
        memcpy(out, batch.ptr, STORE_GAP_BYTES);

    scratch_release(&memory);
    return st;
}

struct store_inspection inspection_of(const char *data_dir, struct progress_line *line) {
    signal(SIGXFSZ, SIG_IGN); /* the write then fails as on a full disk */
    return (struct store_inspection){
        .data_dir = data_dir,
        .files_max = allow_open_segments(),
        .user = line,
        .progress = show_progress,
        .damage = show_damage,
        .write_gap = write_gap,
    };
}

int inspection_prepare(const struct config *config, const struct invocation *call, struct progress_line *line,
                       struct store_inspection *out) {
    *out = inspection_of(config->data_dir, line);
    if (config->backend != BACKEND_EMBEDDED)
        return commands_fail(EXIT_USAGE, "%s is for the data folder of BACKEND=embedded. %s",
                             call->command->name,
                             config->backend == BACKEND_IGGY
                                 ? "With BACKEND=iggy the Iggy server stores all data: use its tools"
                                 : "BACKEND=stub stores nothing");
    return 0;
}

void inspection_print_totals(const struct store_inspection *work, const char *result, const char *directory) {
    char size[PROGRESS_SIZE_BYTES];
    printf("%s %s: %" PRId64 " topic%s, %" PRId64 " partition%s, %s of records.", result, directory,
           work->topics_count, plural(work->topics_count), work->partitions_count,
           plural(work->partitions_count), progress_size_text(work->log_bytes, size));
    if (work->earlier_lost_count > 0)
        printf(" Offsets in earlier gaps: %" PRId64 ".", work->earlier_lost_count);
    putchar('\n');
}

/* Both commands. The operand is the target of `backup`, and the directory that `verify` checks. */
static int run(const struct config *config, const struct invocation *call) {
    const char *target = call->command == &backup_command ? call->operand : NULL;
    struct progress_line line = {.label = target ? "Copying" : "Checking"};
    struct store_inspection work;
    const int code = inspection_prepare(config, call, &line, &work);
    if (code)
        return code;

    if (!target && call->operand)
        work.data_dir = call->operand;
    const enum status st = target ? store_backup(&work, target) : store_verify(&work);
    progress_clear(&line);
    if (st)
        return commands_fail(EXIT_FAILURE, "%s%s", work.error.text,
                             !target && call->operand && strstr(work.error.text, STORE_REPAIR_COMMAND)
                                 ? ". " NAME_THE_DIRECTORY
                                 : "");

    if (work.damaged_count == 0)
        inspection_print_totals(&work, target ? "Backup complete in" : "No damage found in",
                                target ? target : work.data_dir);
    else if (target)
        printf("The backup in %s has everything but any losses above. Keep your earlier backups.\n", target);
    if (work.has_other_owner)
        puts("The copy has another owner than the data folder. `restore` corrects that.");
    if (work.damaged_count == 0)
        return EXIT_SUCCESS;

    fflush(stdout);
    if (!target && call->operand)
        return commands_fail(
            EXIT_FAILURE,
            "%s has %" PRId64 " damaged file%s. For a backup, use another one. For a broker's "
            "directory, make a new backup, then stop the broker, and run `" STORE_REPAIR_COMMAND
            " --from=BACKUP`. " NAME_THE_DIRECTORY,
            work.data_dir, work.damaged_count, plural(work.damaged_count));
    return commands_fail(target ? EXIT_CORRUPTION : EXIT_FAILURE,
                         "%sstop the server, and run `" STORE_REPAIR_COMMAND
                         " --from=%s` with the same settings: %s has %" PRId64 " damaged file%s",
                         target ? "" : "make a new backup, then ", target ? target : "BACKUP", work.data_dir,
                         work.damaged_count, plural(work.damaged_count));
}

const struct app_command backup_command = {
    .name = "backup",
    .operand = "DIR",
    .summary = "copy the data directory, also while the server runs",
    .help =
        "Copies DATA_DIR into DIR, which must be new or empty, and checks the records on the way. The copy\n"
        "has everything that was acknowledged before the command began. `restore DIR` brings it back.\n\n"
        "Corrupt batches and commits are named and left out. The copy is then usable, and the exit code is "
        "3.\n",
    .run = run,
};

const struct app_command verify_command = {
    .name = "verify",
    .operand = "[DIR]",
    .summary = "check all checksums of a backup or the data directory",
    .help = "Reads all of DIR, or of DATA_DIR without it, also while the server runs, and changes nothing. "
            "Prints\n"
            "a line for each corrupt file, with topic, partition and offset, and then fails.\n",
    .run = run,
};
