"""The one way to choose a deployment."""

from tests.support.bridge import Bridge
from tests.support.gateways import Gateways
from tests.support.server import Kafka, Server


def deployment(kind, folder=None, *, gateways=None, iggy=False, **settings):
    """A deployment that `with` starts and stops. Settings are those of its class.

    kind      "embedded", "kafka" for Apache Kafka, or a kind of Iggy server that Bridge knows
    gateways  so many gateways with CLUSTER=on in front of that Iggy server; None: one without CLUSTER
    iggy      the embedded log also serves Iggy clients, as an Iggy server always does
    network   a setting of a bridge: each gateway and each Iggy node gets a host of this Network

    Each started deployment has these attributes:

    bootstrap    the address for Kafka clients
    brokers      our processes that serve Kafka clients, as a list of Server; empty for Apache Kafka
    iggy_server  the server for Iggy clients, or None
    """
    folder = folder and str(folder)
    if gateways is not None and kind in ("embedded", "kafka"):
        raise ValueError(f"{kind} has no gateways")

    if kind == "embedded":
        return Server(folder, iggy=iggy, **settings)
    if kind == "kafka":
        return Kafka(folder, **settings)
    if gateways is None:
        return Bridge(kind, folder, **settings)
    return Gateways(kind, gateways, folder, **settings)
