/* The Iggy listener as its own files see it. */
#ifndef IGGY_SERVER_SERVER_H
#define IGGY_SERVER_SERVER_H

#include <stdatomic.h>

#include "base/list.h"
#include "iggy_server/iggy_server.h"
#include "net/reservation.h"
#include "net/timer.h"

struct iggy_groups;
struct listener;
struct sessions;

/* The clients of one event loop. */
struct iggy_loop {
    struct iggy_server *server;
    struct link clients; /* struct client by link */
    struct op open, stop;
    struct timer timer; /* evicts silent group members */
};

struct iggy_server {
    struct iggy_server_settings settings; /* cluster_id and data_dir are owned */
    struct users *users;                  /* borrowed, as access; set by iggy_server_open */
    struct access *access;
    struct listener *listener;
    struct sessions *sessions;
    struct iggy_groups *groups;
    struct iggy_u128 cluster;     /* hash of cluster_id, for responses to changes and sends */
    struct iggy_u128 changes_log; /* random id of the store's list of changes, which begins with each start */
    _Atomic uint64_t metadata_op; /* counts metadata changes: "op" and "commit" of responses */
    _Atomic uint32_t next_client; /* connection number */
    int64_t memory_bytes;         /* of settings.budget */
    struct records_memory polls;  /* of poll responses: half as much as settings.budget */
    _Atomic bool stopping;
    int64_t started_us;         /* wall clock */
    struct iggy_loop *per_loop; /* owned; one for each event loop */
};
#endif
