"""The three gateways of a history, with a retention pass of their Iggy server on request."""

import itertools

from tests.support.gateways import Gateways
from tests.support.kwire import batch, list_offset, mktopic, perr, pparts, produce
from tests.support.migration import PATIENCE_S
from tests.support.wait import wait_until

SEGMENT_BYTES = 1 << 20  # Iggy's smallest


class Target(Gateways):
    def __init__(self, kind, folder):
        self.is_apache = kind == "apache"
        self.canaries = (f"zz-canary-{number}" for number in itertools.count())

        server_settings = {"cleaner": "300 ms"} if self.is_apache else {"FSYNC": "never", "THREADS": 1}
        settings = {"ACCEPT_COMPACT": "true", "AUTO_CREATE_TOPICS": "false", "THREADS": 1}
        super().__init__(kind, 3, str(folder), server_settings=server_settings, **settings)

    def records_count(self, node, topic):
        parts = [{"p": number, "ts": -1} for number in range(topic.partitions)]
        with self.connect(node) as conn:
            answer = conn.rq("ListOffsets", 1, {"topics": [{"name": topic.name, "parts": parts}]})
        return sum(part["off"] for part in pparts(answer).values() if not part["err"])

    def _restart_listener(self):
        """The stand-in does not outlive its listener, and a new one has other ports."""
        for node in self.nodes:
            self.stop(node)
        if self.proxy:
            self.proxy.close()

        assert self.server.stop() == 0
        self.server.start()
        if self.proxy:
            self._start_proxy()
            self.cleanup.callback(self.proxy.close)

        for node in self.nodes:
            self.restart(node, IGGY_ADDR=",".join(self.iggy_addresses))
            self.cleanup.push(self[node])  # it must stop before the new stand-in
        self.settle()

    def _expire_canary(self):
        """Creates a topic whose records expire at once, and waits until retention has deleted some."""
        name = next(self.canaries)
        with self.connect(1) as conn:
            assert mktopic(conn, name, 1, {"retention.ms": "1", "segment.bytes": str(SEGMENT_BYTES)}) == 0

            # Apache's server deletes only full segments. After a single record, a partition would look new.
            for size in [SEGMENT_BYTES // 2] * 5 if self.is_apache else [1, 1]:
                assert perr(produce(conn, [(name, 0, batch([(None, bytes(size))]))], timeout=60_000))["err"] == 0

        if not self.is_apache:
            self._restart_listener()
        with self.connect(1) as conn:
            wait_until(lambda: list_offset(conn, name, 0, -2)["off"] > 0, "a retention pass", PATIENCE_S, pause=0.1)

    def pass_retention(self):
        """Returns when a pass that began after this call has visited all topics.

        Our listener has a pass at its start, and then only once a minute. It visits the newest topic last.
        Apache's order is unknown, but the second of three passes is a whole one."""
        for _ in range(3 if self.is_apache else 1):
            self._expire_canary()
