/*
 * Blocks and inodes that the store holds back, so that it can start and make room on a full disk. A step that
 * finds no space gets pieces of the reserve until it succeeds:
 *
 *   struct reserve_use use = {.reserve = r, .share = RESERVE_ALL};
 *   do
 *       st = step();
 *   while (reserve_retry(&use, st));
 *
 * Afterwards the reserve takes back what is free. No record is appended until the reserve is whole again, so
 * producers cannot use it up. Calls block unless they are allowed on a loop, and may be made on any thread.
 * The lock is taken last.
 */
#ifndef STORE_RESERVE_H
#define STORE_RESERVE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/base.h"

#define RESERVE_FILE            "reserve" /* the first piece; the others are reserve-1 and so on */
#define RESERVE_PIECES          8
#define RESERVE_PIECE_BYTES_MAX ((int64_t)256 << 10)

struct reserve {
    int dir_fd;            /* of the data folder; borrowed */
    pthread_mutex_t lock;  /* for the files and for uses_count; held over I/O */
    int32_t uses_count;    /* steps that have got a piece, and have not ended */
    _Atomic bool is_short; /* a piece is missing or too small, for lack of space */
};

/* How much of the reserve a step may use. */
enum reserve_share {
    RESERVE_HALF, /* the step keeps the server usable, as a commit does */
    RESERVE_MOST, /* the step makes room in a partition. That can keep inodes, so some stay for a start */
    RESERVE_ALL,  /* the step is a part of the start, or makes room and keeps no inode */
};

/* The caller sets the first two members, and zeroes the last one. */
struct reserve_use {
    struct reserve *reserve; /* borrowed */
    enum reserve_share share;
    bool has_piece;
};

void reserve_init(struct reserve *r); /* on zeroed memory; then set dir_fd */
void reserve_release(struct reserve *r);

/* Create and fill the pieces, as far as there is space. Does nothing while a step has a piece. */
void reserve_fill(struct reserve *r);

/*
 * True: st is ST_NO_SPACE and a piece was released, so repeat the step and call this again. False: the use has
 * ended. file_last_error stays as it is.
 */
MUST_USE bool reserve_retry(struct reserve_use *use, enum status st);

/* Allowed on a loop. */
static inline bool reserve_is_short(const struct reserve *r) {
    return atomic_load(&r->is_short);
}

/* Call this before records are written. ST_NO_SPACE: the reserve is short, and cannot be filled. */
MUST_USE enum status reserve_check(struct reserve *r);
#endif
