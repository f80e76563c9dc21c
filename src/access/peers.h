/*
 * Refused logins, by address and user name (D13-23). A refusal blocks its name at its address, for a time that
 * doubles from PEER_BLOCK_MS to PEER_BLOCK_MS_MAX. An address has room for PEER_NAMES_MAX names; the refusal of
 * a further name blocks the whole address in the same way. If there is no room for another address, the
 * address whose blocks end first is replaced.
 *
 * A password that was refused is no new guess. Its repetitions block only that password, in the same way, so
 * clients with an old password do not keep out those with the right one.
 *
 * The caller locks. Times are monotonic.
 */
#ifndef ACCESS_PEERS_H
#define ACCESS_PEERS_H

#include "base/base.h"

#define PEER_BLOCK_MS      500
#define PEER_BLOCK_MS_MAX  30000
#define PEERS_SETS         512 /* an address can only be in the set that its hash selects */
#define PEERS_PER_SET      8
#define PEER_NAMES_MAX     8
#define PEER_PASSWORDS_MAX 8 /* a further one replaces the password whose block ends first */

/* A block expires so long after its end. Waiting for the expiry gives fewer guesses than the longest block. */
#define PEER_EXPIRY_MS 300000

struct peer_block {
    int64_t until_ms;
    int32_t length_ms; /* 0: unused */
    uint32_t hash;     /* keyed; of the name, or of name and password */
};

struct peer {
    uint64_t address; /* from peer_address; 0: unused */
    int64_t until_ms; /* the latest end of a block */
    struct peer_block whole, names[PEER_NAMES_MAX], passwords[PEER_PASSWORDS_MAX];
};

struct peers {
    uint64_t seed; /* random, so that attackers cannot choose addresses of one set */
    struct peer rows[PEERS_SETS][PEERS_PER_SET];
};

struct peer_login {
    struct str name;
    struct str password; /* empty: not known, so each refusal counts as a new guess */
};

/* p must be zeroed. The rows are not written, so they take no memory before the first refusals. */
void peers_init(struct peers *p);

/* An IPv4 address, or the first 64 bits of an IPv6 address, from "IP:port", "[IPv6]:port" or an IP address. 0: it is no address. */
uint64_t peer_address(const char *text);

/* Whether the name or its password is blocked at the address, or the whole address is. */
bool peers_blocks(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms);

/*
 * Before a slow check. A name or password that was refused at least twice is blocked until peers_refuse or peers_clear,
 * at most for PEER_HOLD_MS, so that it has one check at a time.
 */
#define PEER_HOLD_MS 5000
void peers_hold(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms);

/* After a refused login. Returns the milliseconds of the new block; 0, without effect, for address 0. */
int64_t peers_refuse(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms);

/* After a successful login. Clears only this name and password, so that one valid password does not help to guess others. */
void peers_clear(struct peers *p, uint64_t address, struct peer_login login);
#endif
