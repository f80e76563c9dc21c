"""Whether Iggy or the gateways have stopped a run on Apache's nodes. README.md has the rules."""

import contextlib
import queue

from tests.bridge.apache import nodes
from tests.support import sdk, wire
from tests.support.gateways import SLOTS
from tests.support.harness.inconclusive import Inconclusive
from tests.support.ledger import Numbered
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import TimedOut, wait_until

CLUSTER_LOG = [("kafka.meta", "cluster_log", number) for number in range(SLOTS + 1)]
READ_SECONDS = 45  # several elections
FATAL = "partition WAL append does not extend its history"  # a node of Iggy 0.9 logs this, and shuts down


class Probe:
    """Iggy's SDK. It keeps a connection that works, because many logins would overload the nodes."""

    def __init__(self, server):
        self.server, self.client = server, None

    def _send(self, node, stream, topic, partition):
        if not self.client:
            self.client = sdk.Client(sdk.sdk_for("apache"), self.server.addresses[node], ca=self.server.ca)
            self.client.login(user=ROOT_USER, password=ROOT_PASSWORD)
        self.client.send(stream=stream, topic=topic, to={"partition": partition}, messages=[sdk.message(nodes.PROBE)])

    def errors(self, stream, topic, partition):
        """One for each attempt, or none if the partition takes a write."""
        errors = []
        for node in self.server.nodes:
            try:
                self._send(node, stream, topic, partition)
                return []
            except (sdk.Refused, queue.Empty) as error:
                errors.append(repr(error))
                self.close()

            # The SDK goes to the metadata leader first, and has faults of its own. Neither may excuse a gateway.
            if nodes.primaries(self.server, topic, partition, stream):
                return []
        return errors

    def close(self):
        if self.client:
            self.client.kill()
        self.client = None


def first_blocked(server, partitions):
    """((stream, topic, number), the SDK's errors), or None if all take a write."""
    with contextlib.closing(Probe(server)) as probe:
        return next(((one, errors) for one in partitions if (errors := probe.errors(*one))), None)


def stored(server, partitions):
    """{partition: the (offset, payload) that any node has, without probes}. A node's copy can be late."""
    copies = {}

    def all_answer():
        copies.update(nodes.answers(server, lambda iggy: {one: nodes.read(iggy, *one) for one in partitions}, wire.Client))
        return len(copies) == len(server.nodes)

    try:
        wait_until(all_answer, seconds=READ_SECONDS, pause=2)
    except TimedOut:
        print(f"only the nodes {list(copies)} can be read, so all are restarted", flush=True)
        server.stop()
        server.start()
        wait_until(all_answer, lambda: f"loss is not checked: only the nodes {list(copies)} can be read", pause=2)

    return {
        one: sorted({pair for copy in copies.values() for pair in copy[one].items() if pair[1] != nodes.PROBE})
        for one in partitions
    }


def check_records(server, applications):
    """No gateway may run, because a record that is acknowledged meanwhile would seem lost."""
    logs = stored(server, [("kafka", one.topic, number) for one in applications for number in one.partitions])

    for one in applications:
        records = {
            number: [(offset, Numbered(one.topic, int(value))) for offset, value in logs["kafka", one.topic, number]]
            for number in one.partitions
        }
        one.ledger.check_logs(records.get)
        assert not one.verdict(), one.verdict()


def judge(stall, gateways, applications, standing, missing_commits=tuple, heal=tuple):
    """Kills the gateways, and raises Inconclusive or AssertionError.

    stall            the exception of the wait that has failed
    standing         (stream, topic, number) of the partitions without progress; the cluster log is always tried
    missing_commits  returns the acknowledged commits that it has not yet found in the cluster log
    heal             ends the faults that still last, after Iggy has been tried with them
    """
    server = gateways.server
    for node, one in gateways.nodes.items():
        if one.process:
            gateways.kill(node)

    fatal = [node for node in server.nodes if FATAL in server.log(node)]
    assert not fatal, f"the nodes {fatal} of Iggy have shut down with {FATAL!r} (docs/KNOWN_ISSUES.md); {stall}"

    blocked = first_blocked(server, [*CLUSTER_LOG, *sorted(set(standing))])
    print("the first partition that Iggy blocks:", blocked, flush=True)

    heal()
    assert not server.away, f"the nodes {server.away} are still away: {stall}"
    check_records(server, applications)
    wait_until(lambda: not missing_commits(), lambda: f"lost commits: {missing_commits()}", READ_SECONDS, pause=2)
    if not blocked:
        raise AssertionError(f"the failure is ours: Iggy takes writes to the cluster log and {standing}; {stall}")

    partition, errors = blocked
    exists = nodes.answers(server, lambda iggy: iggy.poll(*partition, count=1), wire.Client)
    assert exists, f"no node has {partition}, so a gateway may have deleted it: {errors}; {stall}"
    raise Inconclusive(f"Iggy's SDK cannot write to {partition} either, and nothing is lost: {errors}; {stall}")
