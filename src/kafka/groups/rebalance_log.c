#include "kafka/groups/rebalance_log.h"

#include "base/log_window.h"
#include "base/logging.h"

/* Lines in LOG_WINDOW_MS. A client is a client id on one host. */
#define CLIENT_IN_GROUP_LINES_MAX 12
#define GROUP_LINES_MAX           40
#define CLIENT_LINES_MAX          60
#define HOST_LINES_MAX            200

static bool line_passes(struct str group, const struct rebalance_event *event, int64_t *suppressed_out) {
    static struct log_window window = LOG_WINDOW_INIT;
    const uint32_t host = log_key(0, event->reason.host), client = log_key(host, event->reason.client_id);
    const struct log_share shares[LOG_SHARES_MAX] = {
        {log_key(client, group), CLIENT_IN_GROUP_LINES_MAX},
        {log_key(0, group), GROUP_LINES_MAX},
        {client, CLIENT_LINES_MAX},
        {host, HOST_LINES_MAX},
    };
    return log_window_pass(&window, shares, event->at_ms, suppressed_out);
}

void rebalance_log(void *, struct str group, const struct rebalance_event *event) {
    int64_t suppressed;
    if (!log_enabled(LOG_INFO) || !line_passes(group, event, &suppressed))
        return;

    const struct rebalance_reason *r = &event->reason;
    const struct log_field all[] = {
        LNAME("group", group),
        LTEXT("reason", rebalance_cause_text(r->cause)),
        LNAME("client", r->client_id),
        LNAME("host", r->host),
        LNAME("instance", r->instance),
        LNAME("topic", r->topic),
        LINT("timeout_ms", r->timeout_ms),
        {.key = "client_reason", .kind = LOG_FIELD_TEXT, .text = r->client_reason},
        {.key = "member", .kind = LOG_FIELD_TEXT, .text = r->member},
        LINT("rebalance", event->number),
        LINT("suppressed", suppressed),
    };

    struct log_field present[COUNT_OF(all) + 1] = {0};
    for (size_t i = 0, count = 0; i < COUNT_OF(all); i++)
        if (all[i].kind == LOG_FIELD_INT ? all[i].number > 0 : all[i].text.len > 0)
            present[count++] = all[i];
    log_write(LOG_INFO, "kafka", "a group rebalances", present);
}
