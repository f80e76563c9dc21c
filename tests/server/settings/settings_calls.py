"""Requests about settings, on a kwire connection. A resource is a pair of its type and name."""

import pytest

from tests.support.apache import APACHE_NODES
from tests.support.asks import done
from tests.support.kwire import batch, perr, produce

TOPIC, BROKER = 2, 4
SET, DELETE, APPEND, SUBTRACT = range(4)
OF_TOPIC, OF_NODE, OF_CLUSTER, OF_START, BUILT_IN = range(1, 6)
TOO_LARGE, INVALID_TIMESTAMP, INVALID_CONFIG, INVALID_REQUEST = 10, 32, 40, 42
CLUSTER = (BROKER, "")

BRIDGES = ["cluster", pytest.param("0.11", marks=pytest.mark.release)]
BRIDGES += [pytest.param(kind, marks=pytest.mark.apache) for kind in APACHE_NODES]


def node_of(conn):
    return BROKER, str(conn.rq("Metadata", 12, {"topics": []})["controller"])


def entries(settings):
    return [{"name": name, "value": value} for name, value in settings.items()]


def create(conn, name, settings, partitions=1, factor=1):
    topic = {"name": name, "n": partitions, "rf": factor, "configs": entries(settings)}
    return conn.rq("CreateTopics", 7, {"topics": [topic], "timeout": 30000})["topics"][0]


def alter(conn, resource, settings, verb=SET, validate=False):
    """None deletes a setting."""
    configs = [one | {"op": DELETE if one["value"] is None else verb} for one in entries(settings)]
    asked = {"type": resource[0], "name": resource[1], "configs": configs}
    return conn.rq("IncrementalAlterConfigs", 1, {"res": [asked], "validate": validate})["res"][0]


def replace(conn, resource, settings):
    asked = {"type": resource[0], "name": resource[1], "configs": entries(settings)}
    return conn.rq("AlterConfigs", 2, {"res": [asked]})["res"][0]


def describe(conn, resource):
    answer = conn.rq("DescribeConfigs", 4, {"res": [{"type": resource[0], "name": resource[1]}], "syn": True})
    return {one["name"]: one for one in done(answer["res"][0])["configs"]}


def of_source(described, source):
    return {name: one["value"] for name, one in described.items() if one["source"] == source}


def send(conn, topic, records, **fields):
    return perr(produce(conn, [(topic, 0, batch(records, **fields))], v=8, acks=1, timeout=30000))
