#include "net/refusals.h"

#include <pthread.h>
#include <stdio.h>

#include "base/address.h"
#include "base/clock.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct refused_client rows[REFUSALS_MAX]; /* the newest first */
static int rows_count;

void refusals_add(const char *peer, const char *client, const char *user, const char *reason) {
    const struct str ip = address_parse(peer).host;
    struct refused_client row = {.wall_ms = clock_wall_ms(), .count = 1};
    snprintf(row.peer, sizeof row.peer, "%.*s", (int)ip.len, ip.ptr);
    snprintf(row.client, sizeof row.client, "%s", client);
    snprintf(row.user, sizeof row.user, "%s", user);
    snprintf(row.reason, sizeof row.reason, "%s", reason);

    pthread_mutex_lock(&lock);
    int at = 0;
    while (at < rows_count && memcmp(&rows[at], &row, offsetof(struct refused_client, wall_ms)) != 0)
        at++;
    if (at < rows_count)
        row.count += rows[at].count;
    else if (rows_count < REFUSALS_MAX)
        rows_count++;
    else
        at--;

    memmove(rows + 1, rows, (size_t)at * sizeof *rows);
    rows[0] = row;
    pthread_mutex_unlock(&lock);
}

int refusals_list(struct refused_client out[REFUSALS_MAX]) {
    pthread_mutex_lock(&lock);
    const int count = rows_count;
    memcpy(out, rows, sizeof rows);
    pthread_mutex_unlock(&lock);
    return count;
}
