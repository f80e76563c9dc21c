#include "app/metrics.h"

#include <dirent.h>
#include <sys/resource.h>
#include <unistd.h>

#include "access/access.h"
#include "access/own_user_watch.h"
#include "app/certificates.h"
#include "app/parts.h"
#include "backend/backend.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "iggy_server/iggy_server.h"
#include "kafka/service/service.h"
#include "mapping/record_map.h"
#include "net/listener.h"
#include "net/reservation.h"
#include "oauth/oauth.h"

/* ---- topics and groups ---- */

void metrics_write_usage(struct surveys *surveys, const struct access_user *user, bool partitions, FILE *to) {
    struct survey *s = surveys_get(surveys, SURVEY_METRICS, true);
    if (s)
        kafka_write_usage(surveys->kafka, &s->snapshot, user, partitions, to);
    survey_unref(s);
}

/* ---- the process ---- */

static int64_t count_open_files(void) {
    int64_t count = -3; /* ".", "..", and the folder itself */
    DIR *dir = opendir("/proc/self/fd");
    while (dir && readdir(dir))
        count++;
    if (dir)
        closedir(dir);
    return count < 0 ? 0 : count;
}

static void write_memory(FILE *to) {
    long virtual_pages = 0, resident_pages = 0, page_bytes = sysconf(_SC_PAGE_SIZE);
    FILE *from = fopen("/proc/self/statm", "re");
    if (!from)
        return;
    int found = fscanf(from, "%ld %ld", &virtual_pages, &resident_pages);
    fclose(from);
    if (found != 2)
        return;
    metric_single(to, "process_virtual_memory_bytes", METRIC_GAUGE, "Virtual memory.",
                  virtual_pages * page_bytes);
    metric_single(to, "process_resident_memory_bytes", METRIC_GAUGE, "Resident memory.",
                  resident_pages * page_bytes);
}

static int64_t time_us(struct timeval t) {
    return (int64_t)t.tv_sec * 1000000 + t.tv_usec;
}

static void write_log_lines(FILE *to) {
    metric_begin(to, GATEWAY "log_lines_total", METRIC_COUNTER, "Lines in the log, by level.");
    for (enum log_level l = LOG_DEBUG; l <= LOG_ERROR; l++)
        metric_write(to, GATEWAY "log_lines_total", log_lines(l), {"level", str_of(log_level_names[l])});
}

void metrics_write_process(int64_t started_ms, FILE *to) {
    struct rusage usage;
    struct rlimit files;
    if (getrusage(RUSAGE_SELF, &usage) == 0) {
        metric_begin(to, "process_cpu_seconds_total", METRIC_COUNTER, "Processor time.");
        metric_write_us(to, "process_cpu_seconds_total", time_us(usage.ru_utime) + time_us(usage.ru_stime),
                        {0});
    }
    write_memory(to);
    metric_single(to, "process_open_fds", METRIC_GAUGE, "Open files and sockets.", count_open_files());
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur <= INT64_MAX)
        metric_single(to, "process_max_fds", METRIC_GAUGE, "Files and sockets that may be open.",
                      (int64_t)files.rlim_cur);
    metric_begin(to, "process_start_time_seconds", METRIC_GAUGE, "Start, in seconds since 1970.");
    metric_write_us(to, "process_start_time_seconds", started_ms * 1000, {0});
    write_log_lines(to);
    metric_single(to, GATEWAY "envelopes_total", METRIC_COUNTER,
                  "Kafka records that were converted to an Iggy message whose payload is an envelope instead "
                  "of the value.",
                  records_enveloped_count());
}

/* ---- the server ---- */

static void write_connections(const struct parts *p, FILE *to) {
    static const struct metric_row rows[] = {
        {GATEWAY "connections_open", "Open connections.", METRIC_GAUGE,
         offsetof(struct listener_counts, open)},
        {GATEWAY "connections_limit", "Connections that may be open.", METRIC_GAUGE,
         offsetof(struct listener_counts, limit)},
        {GATEWAY "connections_accepted_total", "Accepted connections.", METRIC_COUNTER,
         offsetof(struct listener_counts, accepted)},
        {GATEWAY "connections_refused_total",
         "Connections closed at once, because of a limit on connections.", METRIC_COUNTER,
         offsetof(struct listener_counts, refused)},
        {GATEWAY "reads_paused_total", "Times that a request waited because memory_budget_bytes was used up.",
         METRIC_COUNTER, offsetof(struct listener_counts, reads_paused)},
    };
    struct listener_counts counts[CONFIG_LISTENERS_MAX + 1];
    struct metric_source sources[CONFIG_LISTENERS_MAX + 1];
    int count;
    const struct kafka_listener *listeners = kafka_listeners(p->kafka, &count);
    for (int i = 0; i < count; i++) {
        counts[i] = listener_count(listeners[i].listener);
        sources[i] = (struct metric_source){listeners[i].name, &counts[i]};
    }
    if (p->iggy_server) {
        counts[count] = listener_count(iggy_server_listener(p->iggy_server));
        sources[count] = (struct metric_source){STR("iggy"), &counts[count]};
        count++;
    }
    metric_write_rows(to, rows, COUNT_OF(rows), "listener", sources, (size_t)count);
    metric_begin(to, GATEWAY "connections_closed_total", METRIC_COUNTER, "Closed connections, by cause.");
    for (int i = 0; i < count; i++)
        for (int cause = 0; cause < CONN_CAUSES; cause++)
            metric_write(to, GATEWAY "connections_closed_total", counts[i].closed[cause],
                         {"listener", sources[i].label},
                         {"cause", str_of(conn_cause_name((enum conn_cause)cause))});
}

static void write_limits(const struct parts *p, FILE *to) {
    metric_limits_begin(to);
    backend_write_limits(p->backend, to);
    if (p->users)
        users_write_limits(p->users, to);
    if (p->iggy_server)
        iggy_server_write_limits(p->iggy_server, to);
}

void metrics_write(const struct parts *p, const struct access_user *user, FILE *to) {
    metric_begin(to, GATEWAY "build_info", METRIC_GAUGE, "Always 1.");
    metric_write(to, GATEWAY "build_info", 1, {"version", STR(KGW_VERSION)},
                 {"backend", str_of(p->backend->ops->name)});
    write_connections(p, to);
    certificates_write_metrics(&p->listen_tls, p->config, to);
    metric_single(to, GATEWAY "memory_budget_bytes", METRIC_GAUGE,
                  "Memory that requests and responses may use.", p->config->memory_budget);
    metric_single(to, GATEWAY "memory_used_bytes", METRIC_GAUGE, "Memory that requests and responses use.",
                  p->config->memory_budget - budget_free_bytes(p->budget));
    metric_single(to, GATEWAY "memory_long_waits_total", METRIC_COUNTER,
                  "Times that a request waited over a second for memory that all clients share.",
                  budget_long_waits_count());
    metric_single(to, GATEWAY "memory_short_reads_total", METRIC_COUNTER,
                  "Reads for consumers that found the memory for large responses used up.",
                  reservation_short_reads_count());
    write_limits(p, to);
    access_write_metrics(p->access, to);
    if (p->own_user_watch)
        own_user_watch_write_metrics(p->own_user_watch, to);
    if (p->oauth)
        oauth_write_metrics(p->oauth, to);
    kafka_write_metrics(p->kafka, to);
    backend_write_metrics(p->backend, user, to);
}
