/*
 * Refused logins, by address and user name (D13-23). A refusal blocks its name at its address, for a time that
 * doubles from PEER_BLOCK_MS to PEER_BLOCK_MS_MAX. If there is no room for another address, the address whose
 * blocks end first is replaced.
 *
 * After PEER_NAMES_FREE names, the first refusal of each further name also blocks the address, in the same way
 * (D13-46). That block stops only new names, because many clients can share an address:
 *
 *   - a name that was refused before has only its own block, and renews only that
 *   - a name that has logged in from the address is spared
 *   - a new name that meets the block is deferred: it is blocked until that block would end, however often
 *     other names renew it. If it is then refused, it gets the longest block at once
 *
 * Deferred names pass only on credit. The address has that for PEER_NAMES_MAX refusals of new names, and gets
 * one back in each PEER_BLOCK_MS_MAX. So in the long run, crowds of new names get no more checks than single ones.
 *
 * A password that was refused is no new guess. Its repetitions block only that password, in the same way, so
 * clients with an old password do not keep out those with the right one.
 *
 * The caller locks. Times are monotonic.
 */
#ifndef ACCESS_PEERS_H
#define ACCESS_PEERS_H

#include "base/base.h"
#include "base/cache.h"

#define PEER_BLOCK_MS      500
#define PEER_BLOCK_MS_MAX  30000
#define PEERS_SETS         512 /* an address can only be in the set that its hash selects */
#define PEERS_PER_SET      8
#define PEER_NAMES_FREE    8
#define PEER_NAMES_MAX     128 /* refused and deferred ones; each refusal of a further name counts as its first */
#define PEER_PASSWORDS_MAX 128 /* a further one replaces the password whose block ends first */
#define PEERS_LOGINS_MAX \
    16384 /* pairs of address and name that have logged in; the least recent is removed */

/* A block expires so long after its end. Waiting for the expiry gives fewer guesses than the longest block. */
#define PEER_EXPIRY_MS 300000

struct peer_block {
    int64_t until_ms;
    int16_t length_ms; /* 0: unused */
    bool is_deferred;  /* a copy of the address's block, for a name that was not refused yet */
    uint32_t hash;     /* keyed; of the name, or of name and password */
};

struct peer {
    uint64_t address;  /* from peer_address; 0: unused */
    int64_t until_ms;  /* the latest end of a block */
    int64_t repaid_ms; /* when it has all its credit again */
    struct peer_block whole, names[PEER_NAMES_MAX], passwords[PEER_PASSWORDS_MAX];
};

struct peers {
    uint64_t seed; /* random, so that attackers cannot choose addresses of one set */
    struct cache logins;
    struct peer rows[PEERS_SETS][PEERS_PER_SET];
};

struct peer_login {
    struct str name;
    struct str password; /* empty: not known, so each refusal counts as a new guess */
};

/* p must be zeroed. The rows are not written, so they take no memory before the first refusals. */
void peers_init(struct peers *p);
void peers_release(struct peers *p);

/* An IPv4 address, or the first 64 bits of an IPv6 address, from "IP:port", "[IPv6]:port" or an IP address. 0: it is no address. */
uint64_t peer_address(const char *text);

/* Whether the login may not be checked now. Defers a new name that meets the block of the address. */
bool peers_blocks(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms);

/* Whether the name can be checked now only because it is spared. */
bool peers_spares(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms);

/* Whether the name is deferred, or its password is one of more than PEER_NAMES_FREE that were refused. */
bool peers_is_in_crowd(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms);

/* What earlier logins from the address say about this one. */
enum peer_history {
    PEER_ACCEPTED, /* the name has logged in */
    PEER_NEW,
    PEER_REFUSED, /* this password has an unexpired block, or a name that has not logged in */
    PEER_HISTORIES
};
enum peer_history peers_history(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms);

/*
 * Before a slow check. A name or password that was refused at least twice is blocked until peers_refuse or peers_clear,
 * at most for PEER_HOLD_MS, so that it has one check at a time.
 */
#define PEER_HOLD_MS 5000
void peers_hold(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms);

/* After a refused login. Returns the milliseconds of the new block; 0, without effect, for address 0. */
int64_t peers_refuse(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms);

/*
 * After a successful login. Clears and spares only this name and password, so that one valid password does not
 * help to guess others.
 */
void peers_clear(struct peers *p, uint64_t address, struct peer_login login);
#endif
