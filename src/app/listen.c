#include "app/listen.h"

#include <errno.h>
#include <stdio.h>

#include "base/address.h"
#include "base/logging.h"
#include "net/listener.h"
#include "net/loop.h"

#define SOLUTION_BYTES (ADDRESS_TEXT_BYTES + 64)

static const struct {
    const char *message, *option;
} sides[] = {
    [LISTEN_KAFKA] = {"can't listen for Kafka clients", "--bind-addr"},
    [LISTEN_IGGY] = {"can't listen for Iggy clients", "--iggy-listen-addr"},
    [LISTEN_HTTP] = {"can't listen for health checks and metrics", "--http-addr"},
};

bool listen_is_optional(const struct config *c, enum listen_side side) {
    return side != LISTEN_KAFKA &&
           c->sources[side == LISTEN_HTTP ? CONFIG_HTTP_ADDR : CONFIG_IGGY_LISTEN_ADDR] == FROM_DEFAULT;
}

/* The advice keeps the host, which decides who can connect. */
static void advise_free_port(const struct config *c, enum listen_side side, const char *address,
                             char out[SOLUTION_BYTES]) {
    char any_port[ADDRESS_TEXT_BYTES];
    address_print(address_parse(address).host, 0, any_port, sizeof any_port);

    if (side == LISTEN_KAFKA && c->listeners && c->listeners[0])
        (void)snprintf(out, SOLUTION_BYTES, "port 0 takes a free port");
    else if (side == LISTEN_KAFKA && strcmp(address, c->kafka[0].address) != 0)
        (void)snprintf(out, SOLUTION_BYTES, "give IGGY_KAFKA_INTERNAL_LISTENER another port");
    else
        (void)snprintf(out, SOLUTION_BYTES, "%s=%s takes a free port%s", sides[side].option, any_port,
                       side == LISTEN_KAFKA ? "" : ", off takes none");
}

void listen_failed(const struct config *c, enum listen_side side, const char *address, enum status st) {
    const char *reason = st == ST_IO && errno != 0 ? strerror(errno) : status_text(st);

    char advice[SOLUTION_BYTES];
    const char *solution = advice;
    advise_free_port(c, side, address, advice);
    if (side == LISTEN_IGGY && listen_is_optional(c, side))
        solution = "set --iggy-listen-addr: until then, Iggy clients and the users commands reach that other "
                   "process";

    log_line(listen_is_optional(c, side) ? LOG_WARN : LOG_ERROR, "app", sides[side].message,
             LTEXT("address", address), LTEXT("reason", reason),
             st == ST_IN_USE ? LTEXT("solution", solution) : (struct log_field){0});
}

static bool can_listen(const struct config *c, enum listen_side side, const char *address,
                       struct loop *loop) {
    const struct listener_settings settings = {.address = address, .loops = &loop, .loops_count = 1};
    struct listener *listener = NULL;
    errno = 0;
    enum status st = listener_new(&settings, &listener);
    if (st && st != ST_IN_USE)
        listen_failed(c, side, address, st);
    listener_free(listener);
    return !st || st == ST_IN_USE;
}

bool listen_check(const struct config *c) {
    struct loop *loop = NULL; /* for the listeners; it does not run */
    errno = 0;
    enum status st = loop_new(0, &loop);
    if (st) {
        listen_failed(c, LISTEN_KAFKA, c->kafka[0].address, st);
        return false;
    }
    bool good = true;
    for (int i = 0; i < c->kafka_count; i++)
        good &= can_listen(c, LISTEN_KAFKA, c->kafka[i].address, loop);
    good &= !config_has_iggy_listener(c) || can_listen(c, LISTEN_IGGY, c->iggy_listen_addr, loop);
    good &= strcmp(c->http_addr, "off") == 0 || can_listen(c, LISTEN_HTTP, c->http_addr, loop);
    loop_free(loop);
    return good;
}
