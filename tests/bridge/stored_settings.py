"""Requests about the settings of topics, and the records of the settings log as MAPPING.md describes them."""

import contextlib
import struct

from tests.support.bridge import gateway
from tests.support.kwire import Conn, batch, perr, produce

TOPIC, BROKER = 2, 4
OWN = 1
SET, DELETE = 0, 1
LOG = ("kafka.meta", "topic_settings")


def record(topic_id, revision, settings, version=1):
    texts = [text.encode() for pair in settings.items() for text in pair]
    head = struct.pack("<3sB16sQQH", b"kts", version, topic_id, revision, 7, len(settings))
    return head + b"".join(struct.pack("<H", len(text)) + text for text in texts)


class Admin:
    """One connection to a gateway."""

    def __init__(self, gateway):
        self.gateway = gateway
        self.conn = Conn(gateway.bootstrap, timeout=90)

    def create(self, topic, settings, factor=-1):
        configs = [{"name": key, "value": value} for key, value in settings.items()]
        wanted = {"name": topic, "n": 1, "rf": factor, "configs": configs}
        (answer,) = self.conn.rq("CreateTopics", 5, {"topics": [wanted], "timeout": 60_000})["topics"]
        assert answer["err"] == 0, answer

    def alter(self, name, changes, kind=TOPIC):
        """The error code. None removes a setting."""
        configs = [{"name": k, "op": DELETE if v is None else SET, "value": v} for k, v in changes.items()]
        request = {"res": [{"type": kind, "name": name, "configs": configs}]}
        return self.conn.rq("IncrementalAlterConfigs", 1, request)["res"][0]["err"]

    def own(self, topic):
        """The topic's own settings, or an error code."""
        (answer,) = self.conn.rq("DescribeConfigs", 2, {"res": [{"type": TOPIC, "name": topic}]})["res"]
        return answer["err"] or {one["name"]: one["value"] for one in answer["configs"] if one["source"] == OWN}

    def factor(self, topic):
        return len(perr(self.conn.rq("Metadata", 12, {"topics": [{"name": topic}]}))["replicas"])

    def send(self, topic, size=1, partition=0, **fields):
        """The response for one record."""
        records = batch([(b"k", bytes(size))], **fields)
        return perr(produce(self.conn, [(topic, partition, records)], timeout=60_000))

    def lines(self, text):
        return self.gateway.log().count(text)


@contextlib.contextmanager
def another(bridge, **settings):
    address = bridge.proxy.address if bridge.proxy else bridge.server.iggy_address
    with gateway(address, **(bridge.settings | settings)) as running:
        yield Admin(running)
