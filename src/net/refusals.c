#include "net/refusals.h"

#include <pthread.h>
#include <stdio.h>

#include "base/address.h"
#include "base/clock.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct refused_client rows[REFUSALS_MAX]; /* the newest first */
static int rows_count;

struct refused_client refusal_of(const char *peer, const char *client, const char *user, const char *reason) {
    const struct str ip = address_parse(peer).host;
    struct refused_client row = {.wall_ms = clock_wall_ms(), .count = 1};
    snprintf(row.peer, sizeof row.peer, "%.*s", (int)ip.len, ip.ptr);
    snprintf(row.client, sizeof row.client, "%s", client);
    snprintf(row.user, sizeof row.user, "%s", user);
    snprintf(row.reason, sizeof row.reason, "%s", reason);
    return row;
}

static bool has_same_client(const struct refused_client *a, const struct refused_client *b) {
    return strcmp(a->peer, b->peer) == 0 && strcmp(a->client, b->client) == 0 &&
           strcmp(a->user, b->user) == 0;
}

/* The reason of an error code can have sizes and times, which differ each time. */
static bool has_same_cause(const struct refused_client *a, const struct refused_client *b) {
    return a->error == b->error && (a->error || strcmp(a->reason, b->reason) == 0);
}

static bool is_repetition(const struct refused_client *a, const struct refused_client *b) {
    return has_same_cause(a, b) && has_same_client(a, b) && strcmp(a->topic, b->topic) == 0 &&
           strcmp(a->group, b->group) == 0;
}

/* A full list drops the oldest row of the client with the most rows, or else of the most frequent cause. */
static int noisiest_row(void) {
    int noisiest = 0, noise_max = 0;
    for (int at = 0; at < REFUSALS_MAX; at++) {
        int noise = 0;
        for (int newer = 0; newer < at; newer++)
            noise += REFUSALS_MAX * has_same_client(&rows[newer], &rows[at]) +
                     has_same_cause(&rows[newer], &rows[at]);

        if (noise >= noise_max) {
            noisiest = at;
            noise_max = noise;
        }
    }
    return noisiest;
}

void refusals_put(const struct refused_client *row) {
    pthread_mutex_lock(&lock);
    int at = 0;
    while (at < rows_count && !is_repetition(&rows[at], row))
        at++;

    int64_t earlier_count = 0;
    if (at < rows_count)
        earlier_count = rows[at].count;
    else if (rows_count < REFUSALS_MAX)
        rows_count++;
    else
        at = noisiest_row();

    memmove(rows + 1, rows, (size_t)at * sizeof *rows);
    rows[0] = *row;
    rows[0].count += earlier_count;
    pthread_mutex_unlock(&lock);
}

void refusals_add(const char *peer, const char *client, const char *user, const char *reason) {
    const struct refused_client row = refusal_of(peer, client, user, reason);
    refusals_put(&row);
}

int refusals_list(struct refused_client out[REFUSALS_MAX]) {
    pthread_mutex_lock(&lock);
    const int count = rows_count;
    memcpy(out, rows, sizeof rows);
    pthread_mutex_unlock(&lock);
    return count;
}
