#include "net/known_host.h"

#include <pthread.h>
#include <stdio.h>

/* New connections are rare, so all hosts share one lock. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

struct host_addresses host_addresses_of(const struct addrinfo *found, int error) {
    struct host_addresses list = {.error = error};
    for (; found && list.count < HOST_ADDRESSES_MAX; found = found->ai_next)
        if (found->ai_addrlen <= sizeof *list.all)
            memcpy(&list.all[list.count++], found->ai_addr, found->ai_addrlen);
    return list;
}

/* False: the list does not have the address. */
static bool addresses_move_to_front(struct host_addresses *list, union host_address address) {
    for (int32_t i = 0; i < list->count; i++) {
        if (memcmp((const char *)&list->all[i], (const char *)&address, sizeof address) != 0)
            continue;

        memmove(list->all + 1, list->all, (size_t)i * sizeof address);
        list->all[0] = address;
        return true;
    }
    return false;
}

enum host_step known_host_next(struct known_host *h, const char *name, bool has_waited, int64_t now_ms,
                               struct host_addresses *out) {
    assert(name[0] && strlen(name) < sizeof h->name);
    pthread_mutex_lock(&lock);
    if (strcmp(h->name, name) != 0) {
        *h = (struct known_host){0};
        snprintf(h->name, sizeof h->name, "%s", name);
    }

    enum host_step step = HOST_CONNECT;
    if (!h->is_looking_up && !h->is_current && !has_waited) {
        h->is_looking_up = true;
        h->lookup_ms = now_ms;
        step = HOST_LOOK_UP;
    } else if (h->is_looking_up && (h->addresses.count == 0 || now_ms - h->lookup_ms < HOST_LOOKUP_WAIT_MS)) {
        step = HOST_WAIT;
    } else {
        *out = h->addresses;
    }
    pthread_mutex_unlock(&lock);
    return step;
}

bool known_host_store(struct known_host *h, const char *name, const struct host_addresses *found) {
    pthread_mutex_lock(&lock);
    const bool is_wanted = strcmp(h->name, name) == 0;
    const bool keeps_previous = is_wanted && found->count == 0 && h->addresses.count > 0;

    if (is_wanted && !keeps_previous) {
        const union host_address first = h->addresses.all[0];
        h->addresses = *found;
        h->has_preferred = h->has_preferred && addresses_move_to_front(&h->addresses, first);
    }
    if (is_wanted) {
        h->is_looking_up = false;
        h->is_current = h->addresses.count > 0;
    }
    pthread_mutex_unlock(&lock);
    return keeps_previous;
}

void known_host_prefer(struct known_host *h, const union host_address *address) {
    pthread_mutex_lock(&lock);
    h->has_preferred |= addresses_move_to_front(&h->addresses, *address);
    pthread_mutex_unlock(&lock);
}

void known_host_invalidate(struct known_host *h, bool has_answered) {
    pthread_mutex_lock(&lock);
    h->is_current = false;
    h->has_preferred &= has_answered;
    pthread_mutex_unlock(&lock);
}
