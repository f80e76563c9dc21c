#include "access/peers.h"

#include <stdio.h>

#include "testing/test.h"

#define ALICE   ((struct peer_login){.name = STR("alice")})
#define BOB     ((struct peer_login){.name = STR("bob")})
#define HOUR_MS 3600000

static struct peers peers;

static void reset(void) {
    memset(&peers, 0, sizeof peers);
    peers_init(&peers);
}

TEST(an_address_is_ipv4_or_an_ipv6_network) {
    static const char *const same[][2] = {
        {"192.0.2.1:5000", "192.0.2.1"},
        {"192.0.2.1:5000", "[::ffff:192.0.2.1]:6000"},
        {"[2001:db8:1:2::3]:5000", "2001:db8:1:2:ffff::4"},
        {"[::1]:5000", "::1"},
    };
    static const char *const none[] = {"", "?", "gone", "[", "[]", ":5000", "host:5000"};
    for (size_t i = 0; i < COUNT_OF(same); i++) {
        CHECK(peer_address(same[i][0]) != 0);
        CHECK_EQ(peer_address(same[i][0]), peer_address(same[i][1]));
    }
    for (size_t i = 0; i < COUNT_OF(none); i++)
        CHECK_EQ(peer_address(none[i]), 0);
    CHECK(peer_address("192.0.2.1:1") != peer_address("192.0.2.2:1"));
    CHECK(peer_address("2001:db8:1:2::") != peer_address("2001:db8:1:3::"));
    CHECK(peer_address("127.0.0.1") != peer_address("::1"));
}

TEST(each_refusal_blocks_twice_as_long_and_a_good_login_ends_it) {
    static const int64_t want_ms[] = {500, 1000, 2000, 4000, 8000, 16000, 30000, 30000};
    reset();
    CHECK(!peers_blocks(&peers, 7, ALICE, 0));
    for (size_t i = 0; i < COUNT_OF(want_ms); i++) {
        CHECK_EQ(peers_refuse(&peers, 7, ALICE, 100), want_ms[i]);
        CHECK(peers_blocks(&peers, 7, ALICE, 100 + want_ms[i] - 1));
        CHECK(!peers_blocks(&peers, 7, ALICE, 100 + want_ms[i]));
        CHECK(!peers_blocks(&peers, 8, ALICE, 100));
    }
    peers_clear(&peers, 7, ALICE);
    CHECK(!peers_blocks(&peers, 7, ALICE, 100));
    CHECK_EQ(peers_refuse(&peers, 7, ALICE, 100), want_ms[0]);
}

TEST(an_unknown_address_is_never_blocked) {
    reset();
    CHECK_EQ(peers_refuse(&peers, 0, ALICE, 0), 0);
    CHECK(!peers_blocks(&peers, 0, ALICE, 0));
    peers_clear(&peers, 0, ALICE);
}

TEST(the_newest_addresses_stay_when_there_are_too_many) {
    reset();
    for (uint64_t address = 1; address <= 100000; address++)
        peers_refuse(&peers, address, ALICE, (int64_t)address);
    CHECK(peers_blocks(&peers, 100000, ALICE, 100000));
    int blocked = 0;
    for (uint64_t address = 1; address <= 100000; address++)
        blocked += peers_blocks(&peers, address, ALICE, 0);
    CHECK_EQ(blocked, PEERS_SETS * PEERS_PER_SET);
}

/* Refuses `count` different names at the address 7. Returns the length of the last block. */
static int64_t refuse_names(int first, int count, int64_t now_ms) {
    int64_t length_ms = 0;
    for (int i = first; i < first + count; i++) {
        char name[32];
        snprintf(name, sizeof name, "user-%d", i);
        length_ms = peers_refuse(&peers, 7, (struct peer_login){.name = str_of(name)}, now_ms);
    }
    return length_ms;
}

TEST(only_many_refused_names_block_the_whole_address) {
    reset();
    for (int i = 0; i < 20; i++)
        refuse_names(0, PEER_NAMES_MAX, 0);
    CHECK(!peers_blocks(&peers, 7, BOB, 0));

    CHECK_EQ(refuse_names(100, 1, 0), 500);
    CHECK(peers_blocks(&peers, 7, BOB, 499));
    CHECK(!peers_blocks(&peers, 7, BOB, 500));
    CHECK(!peers_blocks(&peers, 8, BOB, 0));

    peers_clear(&peers, 7, BOB);
    CHECK_EQ(refuse_names(101, 1, 500), 1000);
}

TEST(mistyped_names_expire_and_never_add_up_to_a_block_of_the_address) {
    reset();
    for (int i = 0; i < 100; i++) {
        int64_t now_ms = (int64_t)i * 60000;
        CHECK_EQ(refuse_names(i, 1, now_ms), 500);
        CHECK(!peers_blocks(&peers, 7, BOB, now_ms));
    }
}

TEST(other_names_do_not_displace_the_block_of_a_name) {
    reset();
    CHECK_EQ(peers_refuse(&peers, 7, ALICE, 0), 500);
    refuse_names(0, 10000, 0);
    CHECK_EQ(peers_refuse(&peers, 7, ALICE, PEER_BLOCK_MS_MAX), 1000);
}

TEST(a_name_that_gets_room_continues_the_block_of_the_address) {
    reset();
    refuse_names(0, PEER_NAMES_MAX, 0);
    CHECK_EQ(peers_refuse(&peers, 7, ALICE, 0), 500);
    peers_clear(&peers, 7, (struct peer_login){.name = STR("user-0")});
    CHECK_EQ(peers_refuse(&peers, 7, ALICE, 500), 1000);
}

/* Another user logs in all the time. pause_ms: an extra wait after each block of the greatest length. */
static int guesses_in_an_hour(int64_t pause_ms) {
    int guesses = 0;
    reset();
    for (int64_t now_ms = 0; now_ms < HOUR_MS; now_ms += 100) {
        CHECK(!peers_blocks(&peers, 7, BOB, now_ms));
        peers_clear(&peers, 7, BOB);
        if (peers_blocks(&peers, 7, ALICE, now_ms))
            continue;

        guesses++;
        if (peers_refuse(&peers, 7, ALICE, now_ms) == PEER_BLOCK_MS_MAX)
            now_ms += pause_ms;
    }
    return guesses;
}

TEST(neither_logins_of_another_user_nor_pauses_make_guessing_faster) {
    CHECK_EQ(guesses_in_an_hour(0), 125); /* 6 in the first 31.5 s, then one in 30 s */
    CHECK(guesses_in_an_hour(PEER_BLOCK_MS_MAX + PEER_EXPIRY_MS) < 125);
}

TEST(a_name_that_was_refused_twice_has_one_check_at_a_time) {
    reset();
    for (int64_t now_ms = 0; now_ms <= 500; now_ms += 500) {
        peers_hold(&peers, 7, ALICE, now_ms);
        CHECK(!peers_blocks(&peers, 7, ALICE, now_ms));
        peers_refuse(&peers, 7, ALICE, now_ms);
    }

    peers_hold(&peers, 7, ALICE, 1500);
    CHECK(peers_blocks(&peers, 7, ALICE, 1500));
    CHECK(!peers_blocks(&peers, 7, BOB, 1500));
    CHECK(!peers_blocks(&peers, 7, ALICE, 1500 + PEER_HOLD_MS));

    CHECK_EQ(peers_refuse(&peers, 7, ALICE, 1600), 2000);
    CHECK(!peers_blocks(&peers, 7, ALICE, 3600));
}

#define ALICE_WITH(text) ((struct peer_login){STR("alice"), str_of(text)})

TEST(a_repeated_wrong_password_blocks_only_itself) {
    reset();
    CHECK_EQ(peers_refuse(&peers, 7, ALICE_WITH("old"), 0), 500);
    CHECK(peers_blocks(&peers, 7, ALICE_WITH("new"), 499));

    for (int64_t now_ms = 500; now_ms < HOUR_MS; now_ms += 100) {
        if (!peers_blocks(&peers, 7, ALICE_WITH("old"), now_ms)) {
            peers_hold(&peers, 7, ALICE_WITH("old"), now_ms);
            CHECK(!peers_blocks(&peers, 7, ALICE_WITH("new"), now_ms));
            CHECK(peers_refuse(&peers, 7, ALICE_WITH("old"), now_ms) > 500);
        }
        CHECK(!peers_blocks(&peers, 7, ALICE_WITH("new"), now_ms));
        peers_clear(&peers, 7, ALICE_WITH("new"));
    }
}

TEST(a_refused_password_that_has_become_right_is_no_longer_blocked_after_its_login) {
    reset();
    peers_refuse(&peers, 7, ALICE_WITH("early"), 0);
    peers_refuse(&peers, 7, ALICE_WITH("early"), 500);
    peers_hold(&peers, 7, ALICE_WITH("early"), 1500);
    CHECK(peers_blocks(&peers, 7, ALICE_WITH("early"), 1500));

    peers_clear(&peers, 7, ALICE_WITH("early"));
    CHECK(!peers_blocks(&peers, 7, ALICE_WITH("early"), 1500));
}

TEST(repetitions_between_guesses_do_not_make_guessing_faster) {
    int guesses = 0;
    reset();
    for (int64_t now_ms = 0; now_ms < HOUR_MS; now_ms += 100) {
        char guess[32];
        snprintf(guess, sizeof guess, "guess-%d", guesses);
        if (!peers_blocks(&peers, 7, ALICE_WITH(guess), now_ms)) {
            peers_refuse(&peers, 7, ALICE_WITH(guess), now_ms);
            peers_refuse(&peers, 7, ALICE_WITH(guess), now_ms);
            guesses++;
        }
    }
    CHECK_EQ(guesses, 125);
}
