"""As much of everything as a client may make: limits are there, they hold, and what is asked for at a limit is answered."""

import struct

import pytest

from tests.server.hostile.conftest import MIB, settle, slack, sockets, versions, with_timeouts
from tests.server.hostile.iggy_client import (
    CLOSED,
    COMMANDS,
    NEVER,
    P12,
    PLACE,
    Client,
    answers,
    consumer,
    fetch_body,
    ident,
    maybe_partition,
    name,
    option,
    permissions,
    poll_body,
    prepare,
    send_body,
    sized,
    tlv,
    topic_body,
)

pytestmark = pytest.mark.repeated("asan", "tsan")

OK = b""
INVALID_COMMAND, TOO_MANY_PARTITIONS, TOO_MANY_TOPICS, OPTIONS_TOO_LARGE, NO_SUCH_OPTION = -3, -2015, -2021, -4043, -4041


# ---- options ----


@versions
def test_options_at_and_over_their_limits_are_refused_with_a_code(iggy, version):
    client = Client(iggy, version)
    limits = (INVALID_COMMAND, OPTIONS_TOO_LARGE)
    many = [option(f"k{number}", "v") for number in range(1025)]
    large = [((2, f"k{number:03}".encode()), (1, b"v" * 255)) for number in range(377)]  # 100,282 bytes
    for block, codes in (
        (tlv(many[:1024]), (NO_SUCH_OPTION,)),
        (tlv(many), limits),
        (tlv(large[:370]), (NO_SUCH_OPTION,)),
        (tlv(large), limits),
        (tlv([many[0], many[0]]), limits),
        (tlv([option("segment_size", "1048576")]) * 2, limits),
        (tlv([((1, b"segment_size"), (2, b"1048576"))]), limits + (NO_SUCH_OPTION,)),
        (struct.pack("<BI", 2, 0) + b"x", limits),
        (struct.pack("<BI", 2, 2**32 - 1) + b"x", limits),
        (b"\0" * 12, limits),
    ):
        for command, body in (
            ("create_topic", topic_body("with-options", 1, block)),
            ("create_user", name("with-options") + name("secret") + b"\1\0" + block),
            ("create_stream", name("with-options") + block),
            ("update_topic", PLACE + name("target") + block),
            ("update_resource", b"\1" + PLACE + b"\0" + block),
            ("update_resource", b"\3" + ident(0) + b"\0" + block),
        ):
            if version not in COMMANDS[command][2]:
                continue
            outcome = client.ask(command, body)
            assert outcome in codes, (command, len(block), outcome)
    client.close()


def test_a_patch_with_255_names_to_reset_and_1024_options_is_answered(iggy):
    client = Client(iggy, P12)
    reset = b"\xff" + b"".join(name(f"r{number}".ljust(200, "x")) for number in range(255))
    block = tlv([option(f"k{number}", "v") for number in range(1024)])
    for scope, what in ((1, PLACE), (2, ident("hostile")), (3, ident(0))):
        outcome = client.ask("update_resource", bytes([scope]) + what + reset + block)
        assert isinstance(outcome, int) and outcome < 0, (scope, outcome)
    client.close()


# ---- permissions, users, tokens ----


@versions
def test_permissions_of_ten_thousand_entries_are_refused_and_of_thousands_kept(iggy, version):
    client = Client(iggy, version)
    who = f"user-{version}"
    assert isinstance(client.ask("create_user", name(who) + name("secret") + b"\1\1" + sized(permissions(60, 100))), bytes)
    for streams, topics in ((10_000, 0), (1, 10_000), (100, 100), (5000, 2)):
        block = permissions(streams, topics)
        for command, body in (
            ("create_user", name(who + "x") + name("secret") + b"\1\1" + sized(block)),
            ("update_permissions", ident(who) + b"\1" + sized(block)),
        ):
            assert client.ask(command, body) == INVALID_COMMAND, (command, streams, topics)
    for cut in (1, 9, 11, 17, 50):  # within its length
        assert client.ask("update_permissions", ident(who) + b"\1" + sized(permissions(2, 2)[:-cut])) == INVALID_COMMAND
    answer = client.ask("get_user", ident(who))
    assert len(answer) > 50_000
    twice = permissions(1, 2)
    twice = twice[:17] + twice[17:].replace(struct.pack("<I", 2), struct.pack("<I", 1), 1)  # the same topic again
    assert client.ask("update_permissions", ident(who) + b"\1" + sized(twice)) in (OK, INVALID_COMMAND)
    other = Client(iggy, version, user=who, password="secret")
    assert other.ask("get_users") != CLOSED
    assert client.ask("delete_user", ident(who)) == OK
    for command, body in (("send_messages", send_body()), ("get_topic", PLACE), ("poll_messages", poll_body()), ("create_stream", name("x"))):
        outcome = other.ask(command, body)
        assert outcome == -41 or outcome == ("eviction", 1), (command, outcome)
    client.close()
    other.close()


@versions
def test_who_may_do_nothing_can_do_nothing(iggy, version):
    """Every command, by a user without any permission."""
    root = Client(iggy, version)
    who = f"nobody-{version}"
    root.ask("create_group", COMMANDS["create_group"][3])
    assert isinstance(root.ask("create_user", name(who) + name("secret") + b"\1\0"), bytes)
    client = Client(iggy, version, user=who, password="secret")
    allowed = {"ping", "get_cluster_metadata", "describe_options", "get_me", "get_tokens", "create_token", "delete_token", "sync_group", "get_partition_route"}
    for command, row in COMMANDS.items():
        if version not in row[2]:
            continue
        outcome = client.ask(command, row[3])
        if command not in allowed:
            assert isinstance(outcome, int) or outcome in (b"",), (command, outcome)
            assert isinstance(outcome, int) or command.startswith("get_"), command
    assert client.ask("change_password", ident(0) + name("iggy-secret") + name("hacked")) == -41
    assert client.ask("update_permissions", ident(who) + b"\1" + sized(permissions(1, 1))) == -41
    root.ask("delete_user", ident(who))
    root.close()
    client.close()


def test_a_user_has_a_hundred_tokens(iggy):
    client = Client(iggy)
    made = answers(client, [client.build("create_token", name(f"token-{number}") + struct.pack("<Q", NEVER)) for number in range(101)], 1)
    assert list(made.values()) == [0] * 100 + [52]
    assert len(client.ask("get_tokens")) > 100 * 15
    for number in range(100):
        assert client.ask("delete_token", name(f"token-{number}")) == OK
    client.close()


# ---- streams, topics, partitions ----


def test_a_stream_has_4096_topics_and_each_list_is_answered():
    with with_timeouts(iggy=True) as server:
        client = Client(server)
        assert isinstance(client.ask("create_stream", name("many")), bytes)
        frames = [client.build("create_topic", topic_body(f"topic-{number}", 1, stream="many")) for number in range(4096)]
        lists = {"get_topics": ident("many"), "get_stream": ident("many"), "get_streams": b"", "get_stats": b""}
        before = server.rss()
        assert set(answers(client, frames).values()) == {0}
        grown = server.rss() - before
        print(f"{grown / 4096 / 1024:.1f} KiB a topic")
        assert grown < 128 * MIB + slack(), f"{grown / MIB:.0f} MiB"
        assert client.ask("create_topic", topic_body("one-more", 1, stream="many")) == TOO_MANY_TOPICS
        for command, body in lists.items():
            assert isinstance(client.ask(command, body), bytes), command
        assert len(client.ask("get_topics", ident("many"))) > 4096 * 100
        client.close()


@versions
def test_partitions_over_their_limit_are_refused(iggy, version):
    client = Client(iggy, version)
    stream = f"partitions-{version}"
    assert isinstance(client.ask("create_stream", name(stream)), bytes)
    for count in (1001, 2**31 - 1, 2**31, 2**32 - 1):
        assert client.ask("create_topic", topic_body("t", count, stream=stream)) == TOO_MANY_PARTITIONS
    assert isinstance(client.ask("create_topic", topic_body("t", 0, stream=stream)), bytes)
    where = ident(stream) + ident("t")
    assert client.ask("send_messages", send_body(1, where)) == -20
    assert client.ask("send_messages", send_body(1, where, b"\1\0")) == -20
    for count in (0, 1001, 2**31 - 1, 2**32 - 1):
        assert client.ask("create_partitions", where + struct.pack("<I", count)) == TOO_MANY_PARTITIONS, count
        assert client.ask("delete_partitions", where + struct.pack("<I", count)) == TOO_MANY_PARTITIONS, count
    assert client.ask("create_partitions", where + struct.pack("<I", 1000)) == OK
    outcome = client.ask("create_partitions", where + struct.pack("<I", 1000))
    assert isinstance(outcome, int) or outcome == OK
    for partition in (10_000, 2**31 - 1, 2**31, 2**32 - 1):
        to = b"\2\4" + struct.pack("<I", partition)
        assert client.ask("send_messages", send_body(1, where, to)) == -20
        assert client.ask("poll_messages", poll_body(partition, where=where)) == -3007
        about = consumer(7) + where + maybe_partition(partition)
        assert client.ask("get_consumer_offset", about) == -3007
        assert client.ask("store_consumer_offset", about + struct.pack("<QB", 0, 1)) == -3007
        assert client.ask("delete_consumer_offset", about + b"\1") == -3007
        assert client.ask("delete_segments", where + struct.pack("<II", partition, 1)) == -3007
        if version == P12:
            assert client.ask("get_partition_route", where + struct.pack("<I", partition)) == -3007
            sections = client.ask("fetch_messages", fetch_body((partition, 0), where=where))
            assert struct.unpack_from("<III", sections) == (2, partition, 3007)
    assert client.ask("delete_stream", ident(stream)) == OK
    client.close()


def test_fetches_of_too_many_or_the_same_partitions_are_refused(iggy):
    client = Client(iggy, P12)
    assert isinstance(client.ask("fetch_messages", fetch_body(range(1000))), bytes)
    assert client.ask("fetch_messages", fetch_body(range(1000), declared=999))[:4] == struct.pack("<I", 999)  # the rest is ignored
    for partitions, declared in ((range(1001), None), ((0, 0), None), ((), None), ((0,), 2**32 - 1), ((0,), 2)):
        assert client.ask("fetch_messages", fetch_body(list(partitions), declared=declared)) == INVALID_COMMAND, (len(partitions), declared)
    for body in (fetch_body((0,), count=0), fetch_body((0,), wait_us=600_000_001), fetch_body((0,), wait_us=2**63)):
        assert client.ask("fetch_messages", body) == INVALID_COMMAND
    for count, most in ((2**32 - 1, 2**32 - 1), (1, 0)):
        assert isinstance(client.ask("fetch_messages", fetch_body((0, 1), count=count, most=most)), bytes)
    client.close()


@versions
def test_polls_from_anywhere_are_answered(iggy, version):
    client = Client(iggy, version)
    for kind in range(1, 6):
        for value in (0, 1, 2, 2**31, 2**32, 2**63 - 1, 2**63, 2**64 - 1):
            for count in (0, 1, 2**31, 2**32 - 1):
                answer = client.ask("poll_messages", poll_body(0, kind, value, count, commit=1))
                assert isinstance(answer, bytes), (kind, value, count, answer)
    for kind in (0, 6, 255):
        assert client.ask("poll_messages", poll_body(0, kind)) == INVALID_COMMAND
    for kind in (0, 3, 4, 255):
        assert client.ask("poll_messages", poll_body(who=consumer(7, kind))) == INVALID_COMMAND
    for offset in (2**31, 2**63 - 1, 2**63, 2**64 - 1):
        outcome = client.ask("store_consumer_offset", consumer(7) + PLACE + maybe_partition(0) + struct.pack("<QB", offset, 1))
        assert outcome == -4100, (offset, outcome)
    client.close()


# ---- consumers and groups ----


def test_offsets_of_many_consumers_are_kept_in_little_memory():
    many = 20_000
    with with_timeouts(iggy=True) as server:
        client = Client(server)
        prepare(client)
        before = server.rss()
        frames = [client.build("store_consumer_offset", consumer(number) + PLACE + maybe_partition(0) + struct.pack("<QB", 0, 1)) for number in range(many)]
        assert set(answers(client, frames).values()) == {0}
        grown = server.rss() - before
        assert grown < many * 1300 + slack(), f"{grown / many:.0f} bytes a consumer"
        assert isinstance(client.ask("get_consumer_offset", consumer(many - 1) + PLACE + maybe_partition(0)), bytes)
        client.close()


def test_a_session_is_in_a_thousand_groups_and_leaves_them_all_at_once():
    with with_timeouts(iggy=True) as server:
        root = Client(server)
        prepare(root)
        frames = [root.build("create_group", PLACE + name(f"g{number}")) for number in range(1010)]
        assert set(answers(root, frames).values()) == {0}
        member = Client(server)
        found = answers(member, [member.build("join_group", PLACE + ident(f"g{number}")) for number in range(1010)])
        assert sorted(found.values()) == [0] * 1000 + [5010] * 10
        assert struct.unpack_from("<I", member.ask("get_me"), 4 + 4 + 1 + 4 + len(f"127.0.0.1:{member.socket.getsockname()[1]}"))[0] == 1000
        before = sockets(server)
        member.close()
        settle(server, before - 1)
        groups = root.ask("get_groups", PLACE)
        assert groups[8:12] == b"\0\0\0\0", "the first group has no member any more"
        assert root.ask("delete_topic", PLACE) == OK
        root.close()


def test_many_streams_are_listed_with_what_is_theirs():
    with with_timeouts(iggy=True) as server:
        client = Client(server)
        frames = [client.build("create_stream", name(f"stream-{number}")) for number in range(300)]
        frames += [client.build("create_topic", topic_body(f"t{topic}", 1, stream=f"stream-{number}")) for number in range(0, 300, 3) for topic in range(number % 5)]
        frames += [client.build("send_messages", send_body(2, ident("stream-3") + ident("t0")))]
        assert set(answers(client, frames).values()) == {0}
        answer, at, found = client.ask("get_streams"), 0, {}
        while at < len(answer):
            number, _, topics, size, messages = struct.unpack_from("<IQIQQ", answer, at)
            length = answer[at + 32]
            found[answer[at + 33 : at + 33 + length].decode()] = topics, messages
            at += 33 + length + 4
        assert len(found) == 301  # and that of Kafka's topics
        for number in range(300):
            assert found[f"stream-{number}"] == (0 if number % 3 else number % 5, 2 if number == 3 else 0), number
        client.close()
