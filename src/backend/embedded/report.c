/* Log lines about partitions and the disk. */
#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"
#include "base/log_window.h"
#include "store/store_journal.h"
#include "store/store_offsets.h"

#define DAMAGE_PERIOD_MS (60 * 1000)

#define CLOCK_SKEW_MS_MAX       INT64_C(3600000) /* the default of message.timestamp.after.max.ms */
#define BLOCKED_PERIOD_MS       INT64_C(86400000)
#define BLOCKED_TOPIC_LINES_MAX 10 /* in a minute; the other partitions follow later */

struct log_field report_stream_field(const struct topic *t, struct stream_info *memory) {
    return LNAME("stream", str_of(topic_stream(t, memory) ? memory->name : ""));
}

void report_failure(const struct topic *t, const struct partition *p, const char *what, enum status st) {
    char path[STORE_PATH_BYTES];
    partition_path(p, path);

    const char *cause = st == ST_CORRUPT && partition_write_failed(p)
                            ? "the disk failed earlier; check it, then restart the server"
                        : st == ST_CORRUPT ? "stored data is damaged; " REPAIR_SOLUTION
                                           : store_cause(st);
    log_line_limited(LOG_ERROR, "store", what, LNAME("topic", topic_info(t)->name_str),
                     LINT("partition", partition_index(p)), LTEXT("path", path), LTEXT("cause", cause),
                     LSTREAM(t));
}

void report_blocked_retention(const struct topic *t, struct partition *p, int64_t retention_ms) {
    static struct log_window window = LOG_WINDOW_INIT;
    struct partition_writer *w = writer_of(p);
    const int64_t now_ms = clock_ms(), wall_ms = clock_wall_ms();
    struct store_blocker blocker;
    if (now_ms < w->next_blocked_report_ms ||
        !partition_retention_is_blocked(p, wall_ms - retention_ms, wall_ms + CLOCK_SKEW_MS_MAX, &blocker))
        return;

    const struct str topic = topic_info(t)->name_str;
    const struct log_share shares[LOG_SHARES_MAX] = {{log_key(0, topic), BLOCKED_TOPIC_LINES_MAX}};
    int64_t postponed;
    if (!log_window_pass(&window, shares, now_ms, &postponed))
        return;

    w->next_blocked_report_ms = now_ms + BLOCKED_PERIOD_MS;
    log_line(LOG_WARN, "store", "a timestamp in the future blocks retention", LNAME("topic", topic),
             LINT("partition", partition_index(p)), LINT("timestamp_ms", blocker.timestamp_ms),
             LINT("clock_ms", wall_ms), LINT("before_offset", blocker.end_offset), LSTREAM(t));
}

void report_read_failure(const char *path, const char *cause, bool is_rebuilt) {
    if (is_rebuilt)
        log_line_limited(LOG_WARN, "store", "an unreadable file is rebuilt from the log", LTEXT("file", path),
                         LTEXT("cause", cause));
    else
        log_line_limited(LOG_ERROR, "store", "a file of a partition can't be read", LTEXT("file", path),
                         LTEXT("cause", cause));
}

void report_journal_stunted(const char *data_dir, const char *cause) {
    log_line_limited(LOG_WARN, "store", "the journal can't grow; acks=all to many partitions may be slower",
                     LTEXT("folder", data_dir), LTEXT("cause", cause));
}

void report_journal_kept(const char *path) {
    log_line_limited(LOG_ERROR, "store", "the journal is kept for a repair, because a segment is damaged",
                     LTEXT("file", path), LTEXT("solution", "stop the server and run " STORE_REPAIR_COMMAND));
}

void report_files_exceeded(int32_t files_max) {
    log_line(LOG_WARN, "store", "more partitions are written than the limit on open files keeps open",
             LINT("allowed", files_max));
}

void report_offsets(const struct embedded *b, enum status st) {
    if (st != ST_IO && st != ST_NO_SPACE && st != ST_READ_ONLY)
        return;
    log_line_limited(LOG_ERROR, "store",
                     store_offsets_failed(b->store)
                         ? "offsets.log failed, no offset can be committed until the next start"
                         : "a commit can't be written",
                     LTEXT("folder", b->settings.data_dir), LTEXT("cause", store_cause(st)));
}

bool report_catalog(const struct embedded *b) {
    const bool has_failed = store_catalog_failed(b->store);
    if (has_failed)
        log_line_limited(LOG_ERROR, "store",
                         "the catalog can't be written, so topics and users can't be changed",
                         LTEXT("folder", b->settings.data_dir), LTEXT("cause", store_cause(ST_IO)));
    return has_failed;
}

void report_pause(const struct embedded *b) {
    const bool was_paused = store_is_paused(b->store);
    if (store_check_pause(b->store))
        log_line(
            LOG_ERROR, "store", "the catalog may have lost changes, so retention and compaction are paused",
            LTEXT("folder", b->settings.data_dir),
            LTEXT("help",
                  "check topic settings, users, passwords and ACLs, then delete the file " STORE_PAUSE_FILE));
    else if (was_paused)
        log_line(LOG_INFO, "store", "retention and compaction continue");
}

void report_catalog_copy(const struct embedded *b, enum status st) {
    if (st == ST_CORRUPT)
        log_line(LOG_ERROR, "store", "the catalog is corrupt", LTEXT("folder", b->settings.data_dir),
                 LTEXT("help", "stop the server and run " STORE_REPAIR_COMMAND));
    else if (st && st != ST_NO_SPACE)
        log_line(LOG_WARN, "store", "the second copy of the catalog can't be written",
                 LTEXT("folder", b->settings.data_dir), LTEXT("cause", store_cause(st)));
}

void report_conversion(const char *data_dir, int64_t from_version, int64_t to_version) {
    log_line(LOG_INFO, "store", "converted the data folder; older programs cannot open it",
             LTEXT("folder", data_dir), LINT("from_version", from_version), LINT("to_version", to_version));
}

void report_restore(const char *data_dir, const struct restore_outcome *outcome) {
    if (outcome->end == RESTORE_COMPLETED)
        log_line(LOG_WARN, "store", "completed an interrupted restore, so the data is that of the backup",
                 LTEXT("folder", data_dir),
                 LTEXT("replaced_data", outcome->kept[0] ? outcome->kept : "replaced-*"));
    else
        log_line(LOG_WARN, "store", "an interrupted restore has restored nothing", LTEXT("folder", data_dir),
                 LTEXT("solution",
                       outcome->end == RESTORE_UNDONE
                           ? "to restore, stop the broker and repeat the command"
                           : "delete " RESTORE_PARTIAL_FOLDER
                             " in that folder as root. To restore, stop the broker and repeat the command"));
}

void report_recovery(const struct store *s) {
    if (store_follows_crash(s))
        log_line(LOG_WARN, "store", "recovering from an unclean shutdown");
    if (store_leftovers_removed(s) > 0)
        log_line(LOG_INFO, "store", "folders of deleted topics and partitions were removed",
                 LINT("folders", store_leftovers_removed(s)));
    if (store_offsets_cut_bytes(s) > 0)
        log_line(LOG_WARN, "store", "a half-written end of the committed offsets was cut",
                 LINT("bytes", store_offsets_cut_bytes(s)));
    if (store_journal_was_torn(s))
        log_line(LOG_WARN, "store", "a half-written end of the journal was ignored");

    struct store_damage damage;
    if (store_journal_damage(s, &damage))
        log_line(LOG_ERROR, "store",
                 "damaged journal; after a power cut, acknowledged records may be missing",
                 LTEXT("file", damage.file), LINT("byte", damage.byte),
                 LTEXT("cause", store_damage_cause(&damage)),
                 LTEXT("solution", "run iggy-gateway-kafka verify DATA_DIR"));
}

void report_disk(const char *path, int64_t free_bytes, int64_t total_bytes, int *steps) {
    static const int64_t percents[] = {10, 5};
    int now = 0;
    while (now < (int)COUNT_OF(percents) && free_bytes < total_bytes / 100 * percents[now])
        now++;
    if (now > *steps)
        log_line(LOG_WARN, "store", "the disk is almost full", LTEXT("path", path),
                 LINT("free_bytes", free_bytes), LINT("free_percent", free_bytes / (total_bytes / 100)));
    *steps = now;
}

void report_damage(struct embedded *b, const struct topic *t, struct partition *p) {
    struct store_damage damage;
    int64_t suppressed;
    counter_add_shared(&b->damaged_reads, 1);
    if (!partition_damage(p, &damage) ||
        !log_limit_pass(&writer_of(p)->damage_limit, DAMAGE_PERIOD_MS, &suppressed))
        return;
    log_line(LOG_ERROR, "store", "damaged segment", LNAME("topic", topic_info(t)->name_str),
             LINT("partition", partition_index(p)), LINT("offset", damage.offset), LTEXT("file", damage.file),
             LINT("byte", damage.byte), LTEXT("cause", store_damage_cause(&damage)),
             LTEXT("solution", REPAIR_SOLUTION), LSTREAM(t), LINT("suppressed", suppressed));
}
