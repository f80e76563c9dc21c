#include "http/places.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/logging.h"
#include "base/mem.h"

#define FOREIGN_BYTES_MIN 8 /* a port check sends none, and its FIN counts as one */

struct place {
    struct link link; /* in places.all, until the connection is replaced */
    int fd;
    bool is_busy, has_request;
    char peer[PLACE_PEER_BYTES];
};

void places_init(struct places *all) {
    pthread_mutex_init(&all->lock, NULL);
    list_init(&all->all);
}

void places_release(struct places *all) {
    assert(list_empty(&all->all));
    pthread_mutex_destroy(&all->lock);
}

/* With the lock. Returns false if the limit is reached and no connection can be replaced. peer NULL: of all. */
static bool places_make_room(struct places *all, const char *peer, int count_max) {
    struct place *oldest = NULL;
    int count = 0;
    for (struct link *l = all->all.next; l != &all->all; l = l->next) {
        struct place *p = container_of(l, struct place, link);
        if (peer && strcmp(p->peer, peer) != 0)
            continue;

        count++;
        if (!oldest && !p->is_busy)
            oldest = p;
    }
    assert(count <= count_max);
    if (count < count_max || !oldest)
        return count < count_max;

    log_line_limited(LOG_WARN, "http", "too many HTTP connections: closing the one that has waited longest",
                     LTEXT("peer", oldest->peer), LINT("limit", count_max));
    list_remove(&oldest->link);
    shutdown(oldest->fd, SHUT_RDWR);
    return true;
}

struct place *place_take(struct places *all, int fd, const char *peer) {
    struct place *p = mem_take_zeroed(1, sizeof *p);

    pthread_mutex_lock(&all->lock);
    const bool has_room =
        p && places_make_room(all, peer, PLACES_OF_ADDRESS_MAX) && places_make_room(all, NULL, PLACES_MAX);
    if (has_room) {
        p->fd = fd;
        (void)snprintf(p->peer, sizeof p->peer, "%s", peer);
        list_push_tail(&all->all, &p->link);
    }
    pthread_mutex_unlock(&all->lock);
    if (has_room)
        return p;

    log_line_limited(LOG_WARN, "http", "too many HTTP requests at the same time: closing a new connection",
                     LTEXT("peer", peer));
    shutdown(fd, SHUT_RDWR);
    mem_free(p);
    return NULL;
}

bool place_begin_answer(struct places *all, struct place *p, int rank) {
    assert(rank >= 0 && rank <= PLACE_RANK_MAX);
    if (!p)
        return true;

    int busy_count = 0, of_address_count = 0;
    pthread_mutex_lock(&all->lock);
    for (struct link *l = all->all.next; l != &all->all; l = l->next) {
        const struct place *other = container_of(l, struct place, link);
        busy_count += other->is_busy;
        of_address_count += other->is_busy && strcmp(other->peer, p->peer) == 0;
    }

    const int kept_count = PLACE_RANK_MAX - rank;
    const bool has_room =
        busy_count < PLACES_MAX - 2 * kept_count && of_address_count < PLACES_OF_ADDRESS_MAX - kept_count;
    p->is_busy = has_room;
    pthread_mutex_unlock(&all->lock);
    return has_room;
}

void place_end_answer(struct places *all, struct place *p) {
    if (!p)
        return;

    pthread_mutex_lock(&all->lock);
    p->is_busy = false;
    p->has_request = true;
    if (link_in_list(&p->link)) {
        list_remove(&p->link);
        list_push_tail(&all->all, &p->link);
    }
    pthread_mutex_unlock(&all->lock);
}

static bool has_received_bytes(int fd) {
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
           info.tcpi_bytes_received >= FOREIGN_BYTES_MIN;
}

void place_leave(struct places *all, struct place *p, bool has_tls) {
    if (!p)
        return;

    pthread_mutex_lock(&all->lock);
    const bool was_replaced = !link_in_list(&p->link);
    list_remove(&p->link);
    pthread_mutex_unlock(&all->lock);

    if (!has_tls && !was_replaced && !p->has_request && has_received_bytes(p->fd))
        log_line_limited(
            LOG_INFO, "http",
            "a client has sent no HTTP request to the port for health checks. Kafka clients use "
            "another port, HTTPS needs IGGY_KAFKA_HTTP_TLS, and the PROXY protocol is not supported",
            LTEXT("peer", p->peer), LTEXT("setting", "IGGY_KAFKA_BIND_ADDR"));
    mem_free(p);
}
