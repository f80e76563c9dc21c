"""What earlier releases stored in Iggy is read unchanged, and the last one reads what this program adds."""

import contextlib
import json
import tarfile

import pytest

from tests.bridge import released
from tests.bridge.kinds import APACHE
from tests.bridge.released import CLUSTER_RELEASES, COMMITS, METADATA, NO_EXPIRY, RECORDING, RECORDS, observe, observe_more, store
from tests.bridge.stored_settings import Admin
from tests.support import releases
from tests.support.asks import commit, commits, write
from tests.support.bridge import GENERATIONS, PINNED, gateway
from tests.support.deployment import deployment
from tests.support.gateways import PROBES
from tests.support.kwire import Conn, fetch_all
from tests.support.sdk import Client, payloads
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = [pytest.mark.main("0.11"), pytest.mark.build("asan")]

LISTENERS = [pytest.param(kind, marks=pytest.mark.release("upgrades")) for kind in (*GENERATIONS, *PINNED)]


@pytest.fixture(scope="module")
def program():
    return releases.last_program()


def go_on(bootstrap):
    """A record and a commit follow those of the sample."""
    conn = Conn(bootstrap, timeout=60)
    assert write(conn, "orders", [b"later"]) == len(RECORDS)
    assert [one.val for one in fetch_all(conn, "orders", off=len(RECORDS))] == [b"later"]
    commit(conn, "readers", "orders", 7)
    assert commits(conn, "readers") == COMMITS["readers"] | {("orders", 0): 7}


def replace(one, program):
    """Starts a gateway again, with another program. None: the current one."""
    assert one.stop() == 0
    one.program = program
    one.start()


@pytest.mark.parametrize(("generation", "kind"), [("0.11", "0.11"), ("0.12", "0.12"), ("0.12", "cluster")])
def test_the_recording_is_read_as_the_release_read_it(generation, kind, tmp_path):
    with tarfile.open(RECORDING / f"{generation}.tar.gz") as archive:
        archive.extractall(tmp_path)

    with deployment(kind, tmp_path, server_settings=NO_EXPIRY) as bridge:
        assert observe(bridge.bootstrap) == json.loads((RECORDING / f"{generation}.json").read_bytes())
        go_on(bridge.bootstrap)


@pytest.mark.costly
@pytest.mark.parametrize("cluster", ["on", "off"])
@pytest.mark.parametrize(("generation", "kind"), [("0.11", "0.11"), ("0.12", "0.12"), ("0.12", "cluster")])
@pytest.mark.parametrize("release", CLUSTER_RELEASES)
def test_the_recording_of_a_cluster_is_read_as_its_release_read_it(release, generation, kind, cluster, tmp_path):
    """Without CLUSTER, the commits come from the mirror."""
    name = f"{release}-{generation}"
    with tarfile.open(RECORDING / f"{name}.tar.gz") as archive:
        archive.extractall(tmp_path)
    expected = json.loads((RECORDING / f"{name}.json").read_bytes())

    settings = {"server_settings": NO_EXPIRY, "ACCEPT_COMPACT": "true"}
    if cluster == "on":
        settings |= {"gateways": 1, **NO_EXPIRY}
    else:
        expected[METADATA] = str((-1, ""))

    with deployment(kind, tmp_path, **settings) as bridge:
        conn = Conn(bridge.bootstrap, timeout=60)
        asked = {"groups": [{"group": group, "topics": None} for group in PROBES]}
        wait_until(lambda: not any(one["err"] for one in conn.rq("OffsetFetch", 8, asked)["groups"]))
        assert observe_more(bridge.gateway) == expected
        go_on(bridge.bootstrap)


def test_a_recorded_envelope_of_unsorted_headers_is_read_beside_the_new_form(tmp_path):
    with tarfile.open(RECORDING / "8c11f9c-0.11.tar.gz") as archive:
        archive.extractall(tmp_path)

    with deployment("0.11", tmp_path) as bridge:
        released.store_unsorted(Conn(bridge.bootstrap, timeout=60))
        with contextlib.closing(Client("python-0.11", bridge.server.iggy_address)) as iggy:
            iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)
            old, new = iggy.poll(stream="kafka", topic="limited.topic", partition=0, consumer="c", how="first", count=3)
        assert old["id"] == "0" and ["string", "kafka.envelope", "raw", "01"] in old["headers"]
        assert new["id"] != "0" and payloads([new]) == [released.UNSORTED[1]]

        records = fetch_all(Conn(bridge.bootstrap, timeout=60), "limited.topic", t=60)
        assert [(one.key, one.val, one.hdrs) for one in records] == [released.UNSORTED] * 2


@pytest.mark.parametrize("kind", [*LISTENERS, *APACHE])
def test_an_upgrade_and_the_way_back_change_nothing(program, kind, tmp_path):
    with deployment(kind, tmp_path, program=program) as bridge:
        store(bridge.bootstrap)
        before = observe(bridge.bootstrap)
        replace(bridge.gateway, None)
        assert observe(bridge.bootstrap) == before

        go_on(bridge.bootstrap)
        after = observe(bridge.bootstrap)
        replace(bridge.gateway, program)
        assert observe(bridge.bootstrap) == after


def test_a_compacted_topic_of_0_1_0_keeps_its_settings_and_records(tmp_path):
    stored = {"cleanup.policy": "compact", "retention.bytes": "-1", "retention.ms": "-1"}
    changes = {"retention.ms": "1", "message.timestamp.type": "LogAppendTime"}
    with deployment("0.11", releases.unpack("compacted-in-iggy-0.1.0", tmp_path), ACCEPT_COMPACT="true") as bridge:
        admin = Admin(bridge.gateway)
        assert admin.own("table") == stored
        assert (admin.alter("table", changes), admin.own("table")) == (0, stored | changes)

        stamp = admin.send("table")["lat"]
        assert [one.ts for one in fetch_all(admin.conn, "table", t=60)] == [1000, stamp]


@pytest.mark.parametrize("kind", [pytest.param("any", marks=pytest.mark.release("upgrades")), *APACHE])
@pytest.mark.protocol_0_11  # of the SDK that creates the user
def test_a_gateway_that_cannot_store_the_cluster_id_keeps_it(program, kind):
    """Its user may not create the stream for the id. Later it gets a user who may."""
    with deployment(kind, IGGY_STREAM="other") as bridge:
        address = bridge.server.iggy_address
        iggy = Client("python-0.11", address)
        iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)
        iggy.create_stream(name="shop")
        rights = {"global": {"read_streams": True, "manage_topics": True}}
        iggy.create_user(name="limited", password=ROOT_PASSWORD, permissions=rights)
        iggy.close()

        settings = {"IGGY_STREAM": "shop", "IGGY_USERNAME": "limited", "IGGY_PASSWORD": ROOT_PASSWORD}
        with gateway(address, program=program, **settings) as one:
            store(one.bootstrap)
            before = observe(one.bootstrap)
            replace(one, None)
            assert observe(one.bootstrap) == before

            one.settings["IGGY_USERNAME"] = ROOT_USER
            replace(one, None)
            assert observe(one.bootstrap) == before
