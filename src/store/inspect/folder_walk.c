#include "store/inspect/folder_walk.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "store/store_impl.h"

#define GROUP_NAME_BYTES 255 /* that are printed */

__attribute__((format(printf, 3, 0))) static void print_line(const struct folder_walk *w, size_t indent,
                                                             const char *format, va_list args) {
    char text[1024] = "  ";
    vsnprintf(text + indent, sizeof text - indent, format, args);
    for (char *at = text; *at; at++) /* clients choose the names */
        if (iscntrl((unsigned char)*at))
            *at = '?';

    w->call->damage(w->call->user, text);
    if (w->files && w->call->damaged_count > 0)
        repair_files_report(w->files, text);
}

void walk_report(const struct folder_walk *w, const char *format, ...) {
    va_list args;
    va_start(args, format);
    w->call->damaged_count++;
    print_line(w, 0, format, args);
    va_end(args);
}

void walk_note(const struct folder_walk *w, const char *format, ...) {
    va_list args;
    va_start(args, format);
    if (w->repair || w->target)
        print_line(w, 2, format, args);
    va_end(args);
}

bool walk_is_gap(const struct folder_walk *w, const struct batch_header *h, const uint8_t *payload) {
    uint8_t gap[STORE_GAP_BYTES];
    return h->payload_bytes == sizeof gap && w->call->write_gap &&
           !w->call->write_gap(h->base_offset, (int32_t)h->records_count, gap) &&
           memcmp(gap, payload, sizeof gap) == 0;
}

__attribute__((format(printf, 2, 3))) static void print_plain(const struct folder_walk *w, const char *format,
                                                              ...) {
    va_list args;
    va_start(args, format);
    print_line(w, 0, format, args);
    va_end(args);
}

void walk_report_gap(const struct folder_walk *w, int64_t first, int64_t end) {
    char stream[256];
    if (first >= end || w->target)
        return;

    catalog_snapshot_stream_name(&w->catalog, w->topic->number.stream_id, stream, sizeof stream);
    w->call->earlier_lost_count += end - first;
    print_plain(w, "earlier gap: offsets %" PRId64 " to %" PRId64 " of topic %.*s, partition %d (stream %s)",
                first, end - 1, w->topic->name.len, w->topic->name.ptr, w->partition, stream);
}

void walk_note_group(const struct folder_walk *w, const struct offset_owner *owner, const char *text,
                     int64_t *count) {
    const char *kind = owner->name[0] == 'k'   ? "group"
                       : owner->name[0] == 'c' ? "Iggy consumer"
                                               : "Iggy group";
    const int len = owner->name_len - 1;
    assert(len >= 0);

    if (++*count <= WALK_GROUPS_MAX)
        walk_note(w, "%s %.*s: %s", kind, len < GROUP_NAME_BYTES ? len : GROUP_NAME_BYTES, owner->name + 1,
                  text);
}

void walk_note_more_groups(const struct folder_walk *w, int64_t count) {
    if (count > WALK_GROUPS_MAX)
        walk_note(w, "and %" PRId64 " more groups", count - WALK_GROUPS_MAX);
}

enum status walk_failed(const struct folder_walk *w, enum status st, const char *path) {
    if (!st || w->call->error.text[0])
        return st;

    const char *unstable = w->repair
                               ? "two reads of the same bytes differ. Copy the directory to another disk"
                               : "its files change too often. Raise the limit on open files, and try again";
    return store_refuse(&w->call->error, st, "%s/%s: can't be %s: %s", w->call->data_dir, path,
                        w->files            ? "repaired"
                        : st == ST_NO_SPACE ? "copied"
                                            : "read",
                        st == ST_AGAIN ? unstable : store_cause(st));
}

enum status walk_take_catalog(const struct folder_walk *w, struct catalog_snapshot *s) {
    catalog_snapshot_release(s);
    const enum status st = catalog_snapshot_take(w->dir_fd, false, s);
    return st ? store_refuse(&w->call->error, st, "%s/" CATALOG_FILE ": the catalog can't be used: %s",
                             w->call->data_dir, s->reason)
              : ST_OK;
}

bool walk_is_stopped(const struct folder_walk *w) {
    struct run_file now;
    return w->run.state == RUN_STOPPED &&
           (w->repair || (!run_file_find(w->dir_fd, &now) && now.state == RUN_STOPPED));
}

void walk_check_list(struct folder_walk *w) {
    int64_t written_ms = 0;
    if (w->list.is_present && !w->repair &&
        (file_written_ms(w->dir_fd, BACKUP_LIST_FILE, &written_ms) || written_ms != w->list.written_ms))
        backup_list_release(&w->list);
}
