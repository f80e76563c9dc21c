/* Accepts connections on one loop, and distributes them to all loops (B-8, B-9). */
#ifndef NET_LISTENER_H
#define NET_LISTENER_H

#include "net/conn.h"

struct listener;

struct listener_settings {
    const char *address; /* "IP:port"; port 0: any free port */
    int64_t connections_max;
    int64_t connections_per_ip_max;       /* 0: no limit */
    const struct conn_protocol *protocol; /* borrowed */
    struct conn_settings conn;
    void *user; /* listener_user(conn) */
    struct loop **loops;
    int loops_count;
};

/*
 * A listening socket for code that accepts by itself; the caller closes *fd_out. port_out: the bound port.
 * ST_INVALID: not an address; ST_IN_USE; ST_IO (errno). Any thread.
 */
MUST_USE enum status listener_socket(const char *address, int *fd_out, int *port_out);

/*
 * The same without listening. While *fd_out is open, the kernel does not choose the port as a free one, but a
 * listener that names the port gets it.
 */
MUST_USE enum status listener_reserve(const char *address, int *fd_out, int *port_out);

/* Bind, before the loops start. Statuses as listener_socket, and ST_NO_MEMORY. */
MUST_USE enum status listener_new(const struct listener_settings *settings, struct listener **out);

int listener_port(const struct listener *l); /* the bound one */
void listener_open(struct listener *l);      /* begin to accept; any thread */

/*
 * Stop accepting, and close idle connections. The others can finish what they have begun, but only for drain_ms. done: all are closed. Any thread.
 */
void listener_drain(struct listener *l, int64_t drain_ms, struct op *done);
void listener_free(struct listener *l); /* after the drain, when the loops have stopped; takes NULL */

void *listener_user(const struct conn *c); /* settings.user of the listener that accepted c */

/*
 * Moves an accepted connection, with its unread input, to settings.loops[loop_index]. The connection must
 * have been paused since an on_frame, and have no queued response. Do not use it until on_moved runs on
 * that loop; it is still paused then. If reading has ended or the move fails, on_moved is not called, and
 * the connection ends as usual, on either loop.
 */
void listener_move(struct conn *c, int loop_index, void (*on_moved)(struct conn *c));

struct listener_counts {
    int64_t open, limit;       /* connections */
    int64_t accepted, refused; /* since the start, as the next two */
    int64_t reads_paused;      /* times that a request waited for memory */
    int64_t closed[CONN_CAUSES];
};
struct listener_counts listener_count(const struct listener *l); /* any thread */
#endif
