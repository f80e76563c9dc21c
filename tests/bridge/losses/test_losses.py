"""A lower end alone decides nothing; the next write does (D2-26, D2-28).

Each test has raw and librdkafka consumers with both values of auto.offset.reset, and in --release many have Java's.
Iggy's SDK writes with "send", and a gateway with "produce".
"""

import contextlib
import time

import pytest

from tests.bridge.losses.cases import SITES, cases
from tests.bridge.losses.consumers import Java, Librdkafka, Raw
from tests.bridge.losses.rig import KEPT, NAMES, OLD, Rig, numbered
from tests.support import effort, sdk
from tests.support.losses import FIRST

pytestmark = pytest.mark.spread

GAP, HIGH_END = len(KEPT), len(KEPT) + 3  # the end that Iggy shows before a gap
NEW = {"few": numbered("new", 2), "many": numbered("new", 20)}  # many pass the consumers' position
WRITERS = ("produce", "send")


@pytest.fixture
def clients(request):
    """A JVM takes most of a test's time, so Java is left out of the variants of a fault."""
    is_variant = {"send", "few", "node"} & set(request.node.callspec.params.values())
    return [Raw, Librdkafka, *effort.size([], [] if is_variant else [Java])]


@pytest.fixture
def unread(site, tmp_path):
    kind, _, gateways = site.partition("+")
    with contextlib.ExitStack() as stack:
        yield Rig(stack, tmp_path, kind, 2 if gateways else None)


@pytest.fixture
def rig(unread, clients):
    unread.start_consumers(clients)
    unread.until_each("the old records", lambda one: one.values == OLD)
    return unread


# ---- a gap ----


@pytest.mark.parametrize("site", cases(sites=["0.11", "0.12"], usual=["0.11"]))
def test_iggy_s_sdk_sees_the_loss_and_the_gap(unread):
    with unread.crash(GAP):
        unread.send(NEW["few"])

    with unread.sdk(unread.bridge.losses.address) as client:
        for start, offsets in (6, [6, FIRST, FIRST + 1]), (12, [FIRST, FIRST + 1]), (FIRST + 2, []):
            found = client.poll(**NAMES, partition=0, consumer="c", how="offset", value=start, count=10)
            assert sdk.offsets(found) == offsets


def assert_all_continue(rig, writer, old=OLD):
    getattr(rig, writer)(NEW["few"])
    rig.until_each("the end behind the gap", lambda one: one.position == FIRST + len(NEW["few"]))
    wrong = [one for one in rig.consumers if one.values != old + NEW["few"]]
    assert not wrong, str(wrong)


@pytest.mark.parametrize(
    ("site", "writer", "gateways"),
    cases(WRITERS, ["stay", "restart"], usual=["0.11-produce-stay", "0.12+gateways-send-stay"]),
)
def test_consumers_continue_behind_a_gap(rig, writer, gateways):
    with rig.gateways_down() if gateways == "restart" else contextlib.nullcontext(), rig.crash(GAP):
        pass
    rig.until_served()
    rig.let_fetch()
    assert_all_continue(rig, writer)


@pytest.mark.parametrize("site", cases(sites=SITES[:4], slow="0.11"))
def test_consumers_continue_however_late_the_next_write_comes(rig):
    with rig.crash(GAP):
        pass
    rig.until_served()

    time.sleep(95)  # longer than the waits of D2-26 and D2-28 together
    rig.let_fetch()
    assert_all_continue(rig, "produce")


@pytest.mark.parametrize(("site", "gateways"), cases(["stay", "restart"], usual=["0.11-restart", "0.12-restart"]))
def test_consumers_reach_an_end_above_the_last_message(unread, clients, gateways):
    with unread.gateways_down() if gateways == "restart" else contextlib.nullcontext(), unread.crash(HIGH_END):
        pass
    unread.until_served()

    unread.start_consumers(clients)
    unread.until_each("the end that is shown", lambda one: one.position >= max(unread.end(), len(KEPT)))
    assert_all_continue(unread, "produce", old=KEPT)


# ---- offsets that are used again ----


def assert_all_are_reset(rig, kept, new, skips=True):
    """skips: a reset to the latest offset may come after the write of the new records, and miss them."""
    later = []
    while not all(one.values[-1] in later for one in rig.consumers):
        assert len(later) < 50, f"consumers get no records: {rig.consumers}"
        rig.let_fetch()
        later.append(f"later-{len(later)}")
        rig.produce(later[-1:])
        rig.let_fetch()
    rig.until_each("the last record", lambda one: one.values[-1] == later[-1])

    # A consumer that validates its position with OffsetForLeaderEpoch goes back only to the first lost offset.
    right = {"earliest": [kept + new + later], "latest": [later[n:] for n in range(len(later)) if skips]}
    wrong = [one for one in rig.consumers if one.values[len(OLD) :] not in [new + later, *right[one.reset]]]
    assert not wrong, str(wrong)


@pytest.mark.parametrize(
    ("site", "fault", "writer", "amount"),
    cases(
        ["lose", "purge", "recreate", "recreate_while_down"],
        WRITERS,
        NEW,
        usual=["0.11-lose-send-many", "0.11-purge-produce-few", "0.12-recreate_while_down-produce-many"],
    )
    + cases(["purge", "recreate", "recreate_while_down"], WRITERS, ["many"], sites=["apache", "apache+gateways"]),
)
def test_consumers_are_reset_when_offsets_are_used_again(rig, fault, writer, amount):
    getattr(rig, fault)()
    rig.until_served()
    rig.let_fetch()

    # The new topic may have another leader. That gateway has not served the consumers, so D2-54 does not apply.
    if fault == "recreate" and rig.has_cluster:
        rig.until_each("the reset", lambda one: one.position == 0)

    getattr(rig, writer)(NEW[amount])
    assert_all_are_reset(rig, KEPT if fault == "lose" else [], NEW[amount], skips=fault == "recreate_while_down")


@pytest.mark.parametrize(("site", "amount"), cases(NEW, slow="0.12-many"))
def test_consumers_are_reset_if_the_sdk_writes_before_the_gateway_reconnects(rig, amount):
    with rig.crash():
        rig.send(NEW[amount])
    rig.until_served()
    assert_all_are_reset(rig, KEPT, NEW[amount], skips=False)


@pytest.mark.parametrize("site", cases(slow="0.11"))
def test_consumers_are_reset_if_a_recreated_topic_has_records_when_the_gateway_returns(rig):
    first = numbered("first", 3)
    with rig.gateways_down():
        rig.recreate()
        rig.send(first)
    rig.until_served()
    rig.let_fetch()

    rig.produce(NEW["many"])
    assert_all_are_reset(rig, first, NEW["many"])
    skipping = [one for one in rig.consumers if one.reset == "earliest" and first[0] not in one.values]
    assert not skipping, str(skipping)
