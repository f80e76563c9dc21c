#include "access/peers.h"

#include <stdio.h>

#include "testing/test.h"

#define ALICE   ((struct peer_login){.name = STR("alice")})
#define BOB     ((struct peer_login){.name = STR("bob")})
#define HOUR_MS 3600000

static struct peers peers;

static void reset(void) {
    peers_release(&peers);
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
        refuse_names(0, PEER_NAMES_FREE, 0);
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
    refuse_names(0, PEER_NAMES_FREE, 0);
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

/* ---- many clients behind one address (D13-46) ---- */

#define RETIRED 50
#define STEP_MS 250

/* One try of a client with a wrong password. True: the password was checked. */
static bool try_name(int number, const char *password, int64_t now_ms) {
    char name[32];
    snprintf(name, sizeof name, "user-%d", number);
    const struct peer_login login = {str_of(name), str_of(password)};
    if (peers_blocks(&peers, 7, login, now_ms))
        return false;

    peers_refuse(&peers, 7, login, now_ms);
    return true;
}

static void retired_clients_try(const char *password, int64_t now_ms) {
    for (int i = 0; i < RETIRED; i++)
        (void)try_name(i, password, now_ms);
}

TEST(a_new_user_among_retired_clients_waits_for_one_block_at_most) {
    static const char *const passwords[] = {"", "old"}; /* with SCRAM the password is unknown */
    for (size_t i = 0; i < COUNT_OF(passwords); i++) {
        for (int64_t first_ms = 0; first_ms < 100000; first_ms += 7000) {
            int64_t now_ms = 0;
            reset();
            do {
                retired_clients_try(passwords[i], now_ms);
                now_ms += STEP_MS;
                CHECK(now_ms <= first_ms + STEP_MS + PEER_BLOCK_MS_MAX);
            } while (now_ms < first_ms || peers_blocks(&peers, 7, BOB, now_ms));
        }
    }
}

TEST(a_crowd_that_starts_at_once_blocks_its_address_only_briefly) {
    reset();
    for (int64_t now_ms = 0; now_ms <= 3 * PEER_BLOCK_MS; now_ms += STEP_MS)
        retired_clients_try("", now_ms);
    CHECK(!peers_blocks(&peers, 7, BOB, 3 * PEER_BLOCK_MS));
    CHECK(!try_name(RETIRED - 1, "", PEER_BLOCK_MS_MAX));
}

TEST(a_deferred_name_does_not_wait_for_renewals_of_the_block) {
    reset();
    CHECK_EQ(refuse_names(0, 20, 0), PEER_BLOCK_MS_MAX);
    CHECK(peers_blocks(&peers, 7, BOB, 1000));
    CHECK(peers_is_in_crowd(&peers, 7, BOB, 1000));

    CHECK(try_name(100, "", PEER_BLOCK_MS_MAX));
    CHECK(peers_blocks(&peers, 7, ALICE, PEER_BLOCK_MS_MAX));
    CHECK(!peers_blocks(&peers, 7, BOB, PEER_BLOCK_MS_MAX));
}

TEST(names_that_keep_failing_renew_only_their_own_blocks) {
    reset();
    for (int64_t now_ms = 0; now_ms < HOUR_MS / 4; now_ms += 1000) {
        retired_clients_try("", now_ms);
        CHECK(now_ms < 2 * PEER_BLOCK_MS_MAX || !peers_blocks(&peers, 7, BOB, now_ms));
    }
}

TEST(a_block_of_the_address_spares_the_names_that_have_logged_in_from_there) {
    reset();
    peers_clear(&peers, 7, ALICE);
    peers_clear(&peers, 8, BOB);
    CHECK_EQ(refuse_names(0, 20, 0), PEER_BLOCK_MS_MAX);
    CHECK(!peers_blocks(&peers, 7, ALICE, 0));
    CHECK(peers_blocks(&peers, 7, BOB, 0));

    CHECK_EQ(peers_refuse(&peers, 7, ALICE, 0), PEER_BLOCK_MS);
    CHECK(peers_blocks(&peers, 7, ALICE, PEER_BLOCK_MS - 1));
    CHECK(!peers_blocks(&peers, 7, ALICE, PEER_BLOCK_MS));
}

TEST(a_name_without_room_for_its_own_block_is_no_longer_spared) {
    reset();
    peers_clear(&peers, 7, ALICE);
    refuse_names(0, PEER_NAMES_MAX, 0);
    CHECK(!peers_blocks(&peers, 7, ALICE, 0));

    CHECK_EQ(peers_refuse(&peers, 7, ALICE, 0), PEER_BLOCK_MS_MAX);
    CHECK(peers_blocks(&peers, 7, ALICE, PEER_BLOCK_MS_MAX - 1));
}

/* repeats: it keeps a name until that was checked. */
static int new_names_in_an_hour(bool repeats) {
    int guesses = 0, number = 0;
    reset();
    for (int64_t now_ms = 0; now_ms < HOUR_MS; now_ms += STEP_MS) {
        const bool is_checked = try_name(number, "guess", now_ms);
        guesses += is_checked;
        number += is_checked || !repeats;
    }
    return guesses;
}

TEST(a_client_that_keeps_trying_new_names_gets_one_check_in_each_block_of_the_address) {
    const int blocks_count = 125; /* 6 in the first 31.5 s, then one in 30 s */
    CHECK_EQ(new_names_in_an_hour(false), PEER_NAMES_FREE + blocks_count);
    CHECK_EQ(new_names_in_an_hour(true), PEER_NAMES_FREE + blocks_count);
}

TEST(crowds_of_new_names_get_more_checks_only_once) {
    enum { CROWD = 110, HOURS = 3, TURN_MS = 10000 };
    int guesses = 0, first = 0;
    bool is_checked[CROWD] = {0};
    reset();

    /* Each name keeps trying until it was checked, and then gives its place to a new one. */
    int numbers[CROWD];
    for (; first < CROWD; first++)
        numbers[first] = first;
    for (int64_t now_ms = 0; now_ms < (int64_t)HOURS * HOUR_MS; now_ms += TURN_MS) {
        for (int i = 0; i < CROWD; i++) {
            numbers[i] = is_checked[i] ? first++ : numbers[i];
            is_checked[i] = try_name(numbers[i], "", now_ms);
            guesses += is_checked[i];
        }
    }

    /* Free names can come back after each expiry, as they do for a single client that pauses. */
    const int free_count = HOURS * HOUR_MS / PEER_EXPIRY_MS * PEER_NAMES_FREE;
    CHECK(guesses > PEER_NAMES_MAX);
    CHECK(guesses <= PEER_NAMES_MAX + HOURS * 125 + free_count);
}

TEST(a_repeated_password_is_in_a_crowd_only_beside_many_others) {
    reset();
    peers_refuse(&peers, 7, ALICE_WITH("old"), 0);
    CHECK(!peers_is_in_crowd(&peers, 7, ALICE_WITH("old"), 0));

    retired_clients_try("old", 0);
    CHECK(peers_is_in_crowd(&peers, 7, ALICE_WITH("old"), 0));
    CHECK(!peers_is_in_crowd(&peers, 7, ALICE_WITH("guess"), 0));
}

TEST(a_known_users_new_password_does_not_wait_with_the_refused_ones) {
    reset();
    CHECK_EQ(peers_history(&peers, 7, ALICE_WITH("new"), 0), PEER_NEW);
    peers_clear(&peers, 7, ALICE_WITH("new"));
    peers_refuse(&peers, 7, ALICE_WITH("old"), 0);
    CHECK_EQ(peers_history(&peers, 7, ALICE_WITH("old"), 1000), PEER_REFUSED);
    CHECK_EQ(peers_history(&peers, 7, ALICE_WITH("new"), 1000), PEER_ACCEPTED);

    peers_refuse(&peers, 8, ALICE_WITH("guess"), 0);
    CHECK_EQ(peers_history(&peers, 8, ALICE_WITH("another guess"), 1000), PEER_REFUSED);
}

TEST(retired_clients_do_not_displace_the_old_password_of_a_user) {
    reset();
    for (int64_t now_ms = 0; now_ms < 200000; now_ms += STEP_MS) {
        if (!peers_blocks(&peers, 7, ALICE_WITH("old"), now_ms))
            peers_refuse(&peers, 7, ALICE_WITH("old"), now_ms);
        retired_clients_try("old", now_ms);
        CHECK(now_ms < PEER_BLOCK_MS || !peers_blocks(&peers, 7, ALICE_WITH("new"), now_ms));
    }
}
