#include "access/peers.h"

#include <arpa/inet.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/address.h"
#include "base/be.h"
#include "base/random.h"

#define CREDIT_MS ((int64_t)PEER_NAMES_MAX * PEER_BLOCK_MS_MAX)

static_assert(PEER_BLOCK_MS_MAX <= INT16_MAX, "a block keeps its length in 16 bits");

void peers_init(struct peers *p) {
    random_fill(&p->seed, sizeof p->seed);
}

void peers_release(struct peers *p) {
    cache_release(&p->logins);
}

/* No IPv6 network begins with the two bytes that stand before an IPv4 address here. */
static uint64_t address_of_ipv4(const uint8_t *bytes) {
    return UINT64_C(0xffff) << 32 | (uint64_t)be_get(bytes, 4);
}

uint64_t peer_address(const char *text) {
    const struct address a = address_parse(text);
    if (a.family == AF_UNSPEC)
        return 0;
    if (a.family == AF_INET)
        return address_of_ipv4(a.ip);
    if (IN6_IS_ADDR_V4MAPPED((const struct in6_addr *)(const void *)a.ip))
        return address_of_ipv4(a.ip + 12);
    uint64_t network = be_get(a.ip, 8);
    return network ? network : 1; /* ::1 */
}

static size_t set_of(const struct peers *p, uint64_t address) {
    return XXH3_64bits_withSeed(&address, sizeof address, p->seed) % PEERS_SETS;
}

/* NULL: not found. */
static struct peer *peer_find(struct peers *p, uint64_t address) {
    struct peer *set = p->rows[set_of(p, address)];
    for (int i = 0; i < PEERS_PER_SET && address != 0; i++)
        if (set[i].address == address)
            return &set[i];
    return NULL;
}

static struct peer *peer_add(struct peers *p, uint64_t address) {
    struct peer *set = p->rows[set_of(p, address)], *row = set;
    for (int i = 1; i < PEERS_PER_SET; i++)
        if (set[i].until_ms < row->until_ms)
            row = &set[i];

    *row = (struct peer){.address = address};
    return row;
}

static uint64_t hash_of(struct str text, uint64_t seed) {
    return XXH3_64bits_withSeed(text.ptr, text.len > 0 ? (size_t)text.len : 0, seed);
}

static uint32_t name_hash_of(const struct peers *p, struct peer_login login) {
    return (uint32_t)hash_of(login.name, p->seed);
}

static uint32_t password_hash_of(const struct peers *p, struct peer_login login) {
    return (uint32_t)hash_of(login.password, hash_of(login.name, p->seed));
}

static struct cache_key login_key_of(const struct peers *p, uint64_t address, struct peer_login login) {
    return (struct cache_key){hash_of(login.name, p->seed ^ address), address};
}

static bool has_logged_in(const struct peers *p, uint64_t address, struct peer_login login) {
    return cache_find(&p->logins, login_key_of(p, address, login)) != NULL;
}

/* NULL: not found. */
static struct peer_block *block_find(struct peer_block *blocks, int count, uint32_t hash) {
    for (int i = 0; i < count; i++)
        if (blocks[i].length_ms > 0 && blocks[i].hash == hash)
            return &blocks[i];
    return NULL;
}

static struct peer_block *name_find(const struct peers *p, struct peer *row, struct peer_login login) {
    return row ? block_find(row->names, PEER_NAMES_MAX, name_hash_of(p, login)) : NULL;
}

static struct peer_block *password_find(const struct peers *p, struct peer *row, struct peer_login login) {
    return row && login.password.len > 0
               ? block_find(row->passwords, PEER_PASSWORDS_MAX, password_hash_of(p, login))
               : NULL;
}

static bool block_is_free(const struct peer_block *block, int64_t now_ms) {
    return !block || block->length_ms == 0 || now_ms >= block->until_ms + PEER_EXPIRY_MS;
}

static bool block_is_refusal(const struct peer_block *block, int64_t now_ms) {
    return !block_is_free(block, now_ms) && !block->is_deferred;
}

static bool block_lasts(const struct peer_block *block, int64_t now_ms) {
    return block && now_ms < block->until_ms;
}

static void block_lengthen(struct peer *row, struct peer_block *block, int64_t now_ms) {
    int32_t length_ms = block_is_free(block, now_ms) ? PEER_BLOCK_MS : block->length_ms * 2;
    assert(length_ms >= PEER_BLOCK_MS);
    block->length_ms = (int16_t)MIN(length_ms, PEER_BLOCK_MS_MAX);
    block->is_deferred = false;
    block->until_ms = now_ms + block->length_ms;
    if (row->until_ms < block->until_ms)
        row->until_ms = block->until_ms;
}

/*
 * An unused block for a name without an unexpired one. Without room, it replaces the deferred name whose block
 * ends first. NULL: all names were refused.
 */
static struct peer_block *name_add(const struct peers *p, struct peer *row, struct peer_login login,
                                   int64_t now_ms) {
    struct peer_block *block = name_find(p, row, login);
    for (struct peer_block *at = row->names; at < row->names + PEER_NAMES_MAX; at++) {
        if (block && block_is_free(block, now_ms))
            break;
        if (block_is_free(at, now_ms) || (at->is_deferred && (!block || at->until_ms < block->until_ms)))
            block = at;
    }

    if (block)
        *block = (struct peer_block){.hash = name_hash_of(p, login)};
    return block;
}

static int refusals_count(const struct peer_block *blocks, int blocks_count, int64_t now_ms) {
    int count = 0;
    for (int i = 0; i < blocks_count; i++)
        count += block_is_refusal(&blocks[i], now_ms);
    return count;
}

/* Gives the name the block that its address has now. */
static void name_follow_address(struct peer_block *name, const struct peer *row, bool is_deferred) {
    name->until_ms = row->whole.until_ms;
    name->length_ms = row->whole.length_ms;
    name->is_deferred = is_deferred;
}

static struct peer_block *password_add(struct peer *row, uint32_t hash) {
    struct peer_block *block = row->passwords;
    for (int i = 1; i < PEER_PASSWORDS_MAX; i++)
        if (row->passwords[i].until_ms < block->until_ms)
            block = &row->passwords[i];

    *block = (struct peer_block){.hash = hash};
    return block;
}

static bool address_has_credit(const struct peer *row, int64_t now_ms) {
    return row->repaid_ms - now_ms < CREDIT_MS;
}

static void address_charge(struct peer *row, int64_t now_ms) {
    row->repaid_ms = MIN(MAX(row->repaid_ms, now_ms) + PEER_BLOCK_MS_MAX, now_ms + 2 * CREDIT_MS);
}

bool peers_blocks(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms) {
    struct peer *row = peer_find(p, address);
    struct peer_block *name = name_find(p, row, login);
    if (block_lasts(name, now_ms) || block_lasts(password_find(p, row, login), now_ms))
        return true;
    if (!row || !block_lasts(&row->whole, now_ms) || block_is_refusal(name, now_ms) ||
        has_logged_in(p, address, login))
        return false;
    if (!block_is_free(name, now_ms))
        return !address_has_credit(row, now_ms);

    name = name_add(p, row, login, now_ms);
    if (name)
        name_follow_address(name, row, true);
    return true;
}

bool peers_spares(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms) {
    const struct peer *row = peer_find(p, address);
    return row && block_lasts(&row->whole, now_ms) && has_logged_in(p, address, login);
}

enum peer_history peers_history(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms) {
    struct peer *row = peer_find(p, address);
    const bool is_accepted = has_logged_in(p, address, login);
    if (block_is_refusal(password_find(p, row, login), now_ms) ||
        (!is_accepted && block_is_refusal(name_find(p, row, login), now_ms)))
        return PEER_REFUSED;
    return is_accepted ? PEER_ACCEPTED : PEER_NEW;
}

void peers_hold(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms) {
    struct peer *row = peer_find(p, address);
    struct peer_block *block = password_find(p, row, login);
    if (block_is_free(block, now_ms))
        block = name_find(p, row, login);

    if (block_is_refusal(block, now_ms) && block->length_ms > PEER_BLOCK_MS && block->until_ms <= now_ms)
        block->until_ms = now_ms + PEER_HOLD_MS;
}

bool peers_is_in_crowd(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms) {
    struct peer *row = peer_find(p, address);
    const struct peer_block *name = name_find(p, row, login);
    if (block_is_refusal(password_find(p, row, login), now_ms))
        return refusals_count(row->passwords, PEER_PASSWORDS_MAX, now_ms) > PEER_NAMES_FREE;
    return !block_is_free(name, now_ms) && name->is_deferred;
}

/* Returns the length of the name's block. */
static int64_t refuse_new_name(struct peers *p, struct peer *row, struct peer_login login, int64_t now_ms) {
    const bool is_free = refusals_count(row->names, PEER_NAMES_MAX, now_ms) < PEER_NAMES_FREE ||
                         has_logged_in(p, row->address, login);
    struct peer_block *name = name_add(p, row, login, now_ms);
    if (name && is_free) {
        block_lengthen(row, name, now_ms);
        return name->length_ms;
    }

    address_charge(row, now_ms);
    block_lengthen(row, &row->whole, now_ms);
    if (name)
        name_follow_address(name, row, false);
    else /* a spared name without a block of its own would have unlimited guesses */
        cache_remove(&p->logins, cache_find(&p->logins, login_key_of(p, row->address, login)));
    return row->whole.length_ms;
}

int64_t peers_refuse(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms) {
    if (address == 0)
        return 0;

    struct peer *row = peer_find(p, address);
    if (!row)
        row = peer_add(p, address);

    struct peer_block *password = password_find(p, row, login);
    if (!block_is_free(password, now_ms)) {
        block_lengthen(row, password, now_ms);
        return password->length_ms;
    }

    if (login.password.len > 0)
        block_lengthen(row, password ? password : password_add(row, password_hash_of(p, login)), now_ms);

    struct peer_block *name = name_find(p, row, login);
    if (block_is_free(name, now_ms))
        return refuse_new_name(p, row, login, now_ms);

    /* A crowd that was deferred together renews the address's block once. Each of its names waits longest. */
    if (name->is_deferred) {
        address_charge(row, now_ms);
        if (!block_lasts(&row->whole, now_ms))
            block_lengthen(row, &row->whole, now_ms);
        name->length_ms = PEER_BLOCK_MS_MAX;
    }
    block_lengthen(row, name, now_ms);
    return name->length_ms;
}

void peers_clear(struct peers *p, uint64_t address, struct peer_login login) {
    struct peer *row = peer_find(p, address);
    struct peer_block *blocks[] = {name_find(p, row, login), password_find(p, row, login)};
    for (size_t i = 0; i < COUNT_OF(blocks); i++)
        if (blocks[i])
            *blocks[i] = (struct peer_block){0};

    /* The pair becomes the newest. Without memory it is not spared. */
    const struct cache_key key = login_key_of(p, address, login);
    cache_remove(&p->logins, cache_find(&p->logins, key));
    if (address != 0)
        (void)cache_take(&p->logins, key, 1, PEERS_LOGINS_MAX);
}
