"""A WordCount on Kafka Streams: it loses no word when it, another of its instances, or the gateway ends; what it had counted comes back from its
changelog."""

import subprocess

import pytest

from tests import TESTS
from tests.clients.matrix.report import RUN
from tests.clients.streams.words import PARTITIONS, Words
from tests.support.flat import assert_stays_flat
from tests.support.java import Java
from tests.support.kwire import mktopic
from tests.support.permissions import PASSWORD, Root, log_in
from tests.support.places import RUN_SETTINGS, place, places, scram_login
from tests.support.server import ROOT_PASSWORD, ROOT_USER

pytestmark = pytest.mark.slow

SETTINGS = {
    "processing.guarantee": "at_least_once",
    "commit.interval.ms": 200,
    "statestore.cache.max.bytes": 0,
    "heartbeat.interval.ms": 500,
    "repartition.purge.interval.ms": 1000,
}


@pytest.fixture
def where(request, tmp_path):
    with place(request.param, tmp_path) as found:
        yield found


class Application:
    """Instances of one WordCount, each with a state folder of its own: what one knows of another's counts it has from the server."""

    def __init__(self, where, name, folder):
        self.words = Words(where.bootstrap, name)
        self.client, self.folder = where.client, folder

    def restrict(self, where):
        """The instances log in as a user without Iggy permissions, who gets only prefixed bindings."""
        Root(where.gateways[0].iggy_address).create("counter")
        self.client = self.client | scram_login("counter", PASSWORD)
        address, admin = self.client["bootstrap.servers"], self.folder / "admin.properties"
        admin.write_text("\n".join(map("=".join, scram_login(ROOT_USER, ROOT_PASSWORD).items())))

        name = self.words.application
        command = [f"{TESTS}/peers/kafka-tool.sh", "kafka-acls", "--bootstrap-server", address]
        command += ["--command-config", admin, "--add", "--allow-principal", "User:counter", "--operation", "All"]
        command += ["--resource-pattern-type", "prefixed", "--topic", f"{name}-", "--group", name]
        subprocess.run(command, check=True, timeout=300)
        assert mktopic(log_in(address, "counter"), "foreign") == 29

    def start(self, name, **more):
        settings = SETTINGS | self.client | {"application.id": self.words.application, "state.dir": self.folder / f"state-{name}"}
        settings |= {key.replace("_", "."): value for key, value in more.items()}
        texts = [f"{key}={value}" for key, value in settings.items()]
        return Java(self.folder, name, ["streams/classes", "streams/libs/*"], "WordCount", self.words.input, self.words.output, *texts)


def tasks(instance):
    lines = [line for line in instance.output().splitlines() if line.startswith("tasks")]
    return lines[-1].split()[1:] if lines else []


@pytest.mark.parametrize("where", places("embedded"), indirect=True)
def test_a_killed_application_goes_on_at_its_counts(where, tmp_path):
    """With a group instance id, a new process takes over at once, and does not wait until the session of the killed one has ended."""
    application = Application(where, f"killed-{RUN}", tmp_path)
    if where.name == "embedded":
        application.restrict(where)
    words = application.words
    words.send(200)
    with application.start("first", group_instance_id="static") as first:
        first.until("exact counts", words.exact)
        first.until("commits", words.committed)
        first.kill()
    words.send(200)
    with application.start("second", group_instance_id="static") as second:
        second.until("exact counts, by way of the changelog", words.exact)
        with words.flowing():
            before = words.counts()["word0"]
            second.until("new counts", lambda: words.counts()["word0"] > before)
            second.kill()
    if where.name == "embedded":  # so --all has Streams without authentication, and needs no further JVM
        where.gateways[0].settings = RUN_SETTINGS | {"ANONYMOUS_RIGHTS": "all"}  # the directory has ACLs
        application.client = {"bootstrap.servers": where.bootstrap}
        where.restart()
    words.send(20)
    with application.start("third", group_instance_id="static") as third:
        third.until("all words", words.counted)
    for instance in (first, second, third):
        assert "authoriz" not in instance.log().lower(), instance.log()


@pytest.mark.parametrize("where", places("gateways"), indirect=True)
def test_instances_share_the_work_and_survive_the_gateway(where, tmp_path):
    application = Application(where, f"shared-{RUN}", tmp_path)
    words = application.words
    words.send(200)
    with application.start("one") as one:
        one.until("exact counts", words.exact)
        with application.start("two", session_timeout_ms=10000) as two:  # its work is free for the other one so long after its end
            two.until("both at work", lambda: tasks(one) and tasks(two) and len(tasks(one) + tasks(two)) == 2 * PARTITIONS)
            words.send(200)
            two.until("exact counts of both", words.exact)
            with words.flowing():
                where.restart()
                before = sum(words.counts().values())
                one.until("new counts", lambda: sum(words.counts().values()) > before)
            one.until("all words", words.counted)
            assert two.process.poll() is None
            two.kill()
        words.send(200)
        one.until("all words, without the other", words.counted)
        assert len(tasks(one)) == 2 * PARTITIONS
        one.until("commits", words.committed)


@pytest.mark.release("packages")
@pytest.mark.alone
@pytest.mark.parametrize("where", ["run"], indirect=True)
def test_the_changelog_stays_small_and_restores_the_counts(where, tmp_path):
    application = Application(where, f"flat-{RUN}", tmp_path)
    words = application.words

    def update():
        words.send(4000)
        first.until("exact counts", words.exact)

    with application.start("first", group_instance_id="static") as first:
        assert_stays_flat(where.bootstrap, f"{words.application}-counts-changelog", first, update)
        first.until("commits", words.committed)

    where.restart()
    words.send(200)
    with application.start("second", group_instance_id="static") as second:
        second.until("exact counts, by way of the changelog", words.exact)
