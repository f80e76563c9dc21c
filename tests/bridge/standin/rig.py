"""A gateway in front of the stand-in, and single Kafka requests to it. Nothing here repeats a request."""

import tempfile

from tests.support import kwire
from tests.support.bridge import gateway
from tests.support.server import ROOT_PASSWORD, ROOT_USER

# Kafka's errors after which clients repeat a request: to a partition, and to a group's coordinator.
RETRIED = {5, 6, 7, 19, 20, 56}
RETRIED_BY_GROUPS = {7, 14, 15, 16}
EARLIEST, LATEST = -2, -1


class Requests:
    """One connection. Methods return the response's entry for the partition."""

    def __init__(self, bootstrap):
        self.conn = kwire.Conn(bootstrap, timeout=120)

    def create(self, topic, partitions=1, settings=None, factor=-1):
        configs = [{"name": key, "value": str(value)} for key, value in (settings or {}).items()]
        wanted = {"name": topic, "n": partitions, "rf": factor, "configs": configs}
        (created,) = self.conn.rq("CreateTopics", 5, {"topics": [wanted], "timeout": 60_000})["topics"]
        assert created["err"] == 0, created

    def produce(self, partition, count=1, topic="t", timeout_ms=60_000, **batch):
        parts = [(topic, partition, kwire.batch(n=count, **batch))]
        return kwire.perr(kwire.produce(self.conn, parts, timeout=timeout_ms))

    def fill(self, partition, count=1, topic="t"):
        """The first offset."""
        stored = self.produce(partition, count, topic)
        assert stored["err"] == 0, stored
        return stored["base"]

    def fetch(self, partition, offset, wait_ms=100):
        return kwire.perr(kwire.fetch(self.conn, [("t", partition, offset)], wait=wait_ms))

    def offset(self, partition, which=LATEST):
        return kwire.list_offset(self.conn, "t", partition, which)

    def commit(self, group, partition, offset):
        topics = [{"name": "t", "parts": [{"p": partition, "off": offset}]}]
        return kwire.perr(self.conn.rq("OffsetCommit", 7, {"group": group, "topics": topics}))

    def committed(self, group, partition):
        found = self.conn.rq("OffsetFetch", 5, {"group": group, "topics": [{"name": "t", "parts": [partition]}]})
        return found if found["err"] else kwire.perr(found)


class Rig(Requests):
    """settings: the gateway's. Without `address` it is given only the first node."""

    def __init__(self, cluster, folder, address=None, **settings):
        usual = {"IGGY_USERNAME": ROOT_USER, "IGGY_PASSWORD": ROOT_PASSWORD, "HTTP_ADDR": "127.0.0.1:0"}
        settings = usual | {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0} | settings
        self.gateway = gateway(address or cluster.address, tempfile.mkdtemp(dir=folder), **settings).start()
        self.bootstrap = self.gateway.bootstrap
        self.client = {"bootstrap.servers": self.bootstrap, "log_level": 0}  # for confluent_kafka
        super().__init__(self.bootstrap)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.conn.close()
        print(self.gateway.log()[-6000:])  # pytest shows it if the test fails
        self.gateway.__exit__(*error)


def offsets_of(fetched):
    return [record.off for batch in kwire.batches(fetched["rec"] or b"") for record in batch["recs"]]
