#include "access/peers.h"

#include <arpa/inet.h>
#include <xxhash.h>

#include "base/address.h"
#include "base/be.h"
#include "base/random.h"

void peers_init(struct peers *p) {
    random_fill(&p->seed, sizeof p->seed);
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

static bool block_lasts(const struct peer_block *block, int64_t now_ms) {
    return block && now_ms < block->until_ms;
}

static void block_lengthen(struct peer *row, struct peer_block *block, int64_t now_ms) {
    int32_t length_ms = block_is_free(block, now_ms) ? PEER_BLOCK_MS : block->length_ms * 2;
    assert(length_ms >= PEER_BLOCK_MS);
    block->length_ms = length_ms < PEER_BLOCK_MS_MAX ? length_ms : PEER_BLOCK_MS_MAX;
    block->until_ms = now_ms + block->length_ms;
    if (row->until_ms < block->until_ms)
        row->until_ms = block->until_ms;
}

/* Returns the block of the whole address if there is no room for the name. */
static struct peer_block *name_add(struct peer *row, uint32_t hash, int64_t now_ms) {
    for (int i = 0; i < PEER_NAMES_MAX; i++) {
        if (!block_is_free(&row->names[i], now_ms))
            continue;

        /* Earlier refusals of this name may have been counted for the whole address. */
        row->names[i] = row->whole;
        row->names[i].hash = hash;
        return &row->names[i];
    }
    return &row->whole;
}

static struct peer_block *password_add(struct peer *row, uint32_t hash) {
    struct peer_block *block = row->passwords;
    for (int i = 1; i < PEER_PASSWORDS_MAX; i++)
        if (row->passwords[i].until_ms < block->until_ms)
            block = &row->passwords[i];

    *block = (struct peer_block){.hash = hash};
    return block;
}

bool peers_blocks(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms) {
    struct peer *row = peer_find(p, address);
    return row && (block_lasts(&row->whole, now_ms) || block_lasts(name_find(p, row, login), now_ms) ||
                   block_lasts(password_find(p, row, login), now_ms));
}

void peers_hold(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms) {
    struct peer *row = peer_find(p, address);
    struct peer_block *block = password_find(p, row, login);
    if (block_is_free(block, now_ms))
        block = name_find(p, row, login);

    if (!block_is_free(block, now_ms) && block->length_ms > PEER_BLOCK_MS && block->until_ms <= now_ms)
        block->until_ms = now_ms + PEER_HOLD_MS;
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
    if (!name)
        name = name_add(row, name_hash_of(p, login), now_ms);
    block_lengthen(row, name, now_ms);
    return name->length_ms;
}

void peers_clear(struct peers *p, uint64_t address, struct peer_login login) {
    struct peer *row = peer_find(p, address);
    struct peer_block *blocks[] = {name_find(p, row, login), password_find(p, row, login)};
    for (size_t i = 0; i < COUNT_OF(blocks); i++)
        if (blocks[i])
            *blocks[i] = (struct peer_block){0};
}
