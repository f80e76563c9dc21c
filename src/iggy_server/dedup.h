/*
 * Recognizes requests that a client sends again because it got no response: a change, or a send of protocol 0.12, with a number that was already executed is
 * answered as before and not executed twice. Each session has one struct dedup. Any thread; it has its own lock.
 */
#ifndef IGGY_SERVER_DEDUP_H
#define IGGY_SERVER_DEDUP_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/wbuf.h"
#include "iggy/commands.h"

#define DEDUP_CHANGES            5                   /* finished metadata changes whose responses are kept */
#define DEDUP_CHANGES_ROOM       (DEDUP_CHANGES + 4) /* and running ones, also on earlier connections */
#define DEDUP_SENDS              128                 /* finished sends and offset commits that are kept */
#define DEDUP_SENDS_ROOM         512                 /* and running ones */
#define DEDUP_RESPONSE_BYTES_MAX ((int64_t)64 << 20) /* kept responses of all sessions together */

struct dedup_change {
    uint64_t number;   /* 0: unused entry */
    uint64_t finished; /* counts up with each change that finishes; 0: still running */
    uint8_t *response; /* owned; NULL: it did not fit */
    uint32_t response_bytes;
};

struct dedup_send {
    uint64_t number;      /* 0: failed, may be sent again */
    uint64_t incarnation; /* names its partition; 0: unknown */
    struct iggy_confirmation confirmation;
    bool running, offset_known;
};

struct dedup {
    pthread_mutex_t lock;
    _Atomic int64_t *response_bytes; /* of all sessions */
    uint64_t changes_highest, changes_finished;
    struct dedup_change changes[DEDUP_CHANGES_ROOM];
    struct dedup_send *sends; /* owned ring buffer in order of arrival; NULL: no send yet */
    uint32_t sends_first, sends_count, sends_room;
    uint64_t sends_highest;
    uint64_t sends_dropped; /* highest number that has left the ring */
};

void dedup_init(struct dedup *d, _Atomic int64_t *response_bytes);
void dedup_release(struct dedup *d);

enum dedup_verdict {
    DEDUP_NEW,      /* execute it, then call dedup_end */
    DEDUP_REPEATED, /* it was executed: send the old response */
    DEDUP_REFUSED,  /* respond with code */
};

struct dedup_answer {
    uint32_t
        code; /* 57: still running; 58: too many at once, or no memory; 59: executed; 85: too old to know */
    uint8_t *response; /* of a repeated metadata change: the whole frame; release with mem_free */
    uint32_t response_bytes;
    bool offset_known; /* of a repeated send */
    struct iggy_confirmation confirmation;
};

/* plane: METADATA or PARTITION; each counts its own numbers. incarnation: that of the request's header. */
enum dedup_verdict dedup_begin(struct dedup *d, enum iggy_plane plane, uint64_t number, uint64_t incarnation,
                               struct dedup_answer *out);

/*
 * final: the request was executed, or refused for good, and a repetition gets the same response. Otherwise it may be sent again.
 * response: of a metadata change, copied if there is room. confirmation: of a send, or NULL.
 */
void dedup_end(struct dedup *d, enum iggy_plane plane, uint64_t number, bool final,
               const struct wbuf *response, const struct iggy_confirmation *confirmation);
#endif
