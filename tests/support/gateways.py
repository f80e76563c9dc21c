"""Several gateways with CLUSTER=on in front of one Iggy server of any kind that Bridge knows."""

import contextlib
import itertools
import shutil

from tests.support.bridge import Bridge, gateway
from tests.support.kwire import Conn, crc32c
from tests.support.relay import Link, Relay
from tests.support.wait import wait_until

SLOTS = 16
NOT_SERVED = (14, 15, 16)  # loading, no coordinator, another coordinator


def slot_of(group):
    return crc32c(group.encode()) % SLOTS


def group_in(slot, prefix="group"):
    """A group name that belongs to the slot, 0 to 15."""
    return next(name for n in itertools.count() if slot_of(name := f"{prefix}-{n}") == slot)


PROBES = [group_in(slot, "probe") for slot in range(SLOTS)]


class Gateways(Bridge):
    """A node is a gateway's node id, from 1, and gateways[node] is its Server, which keeps its port.
    links: each gateway reaches Iggy through relays, which cut() needs without a network. Other arguments, `server` and
    `cluster` are those of Bridge. `with` starts all gateways and waits until they are settled."""

    def __init__(self, generation, count=3, folder=None, links=False, **settings):
        super().__init__(generation, folder, **({"CLUSTER": "on", "HTTP_ADDR": "127.0.0.1:0"} | settings))
        assert not (links and self.network), "a relay would hide the faults of the network"
        self.count, self.has_links = count, links
        self.nodes, self.links = {}, {}
        self.paused, self.cut_off = set(), set()
        self.cleanup = contextlib.ExitStack()

    def __getitem__(self, node):
        return self.nodes[node]

    @property
    def bootstrap(self):
        return ",".join(one.bootstrap for one in self.nodes.values())

    @property
    def brokers(self):
        return list(self.nodes.values())

    @property
    def iggy_addresses(self):
        if self.proxy:
            return getattr(self.proxy, "addresses", [self.proxy.address])
        return getattr(self.server, "addresses", [self.server.iggy_address])

    def start(self):
        with self.cleanup:
            if self.temporary:
                self.cleanup.callback(shutil.rmtree, self.folder, ignore_errors=True)
            self.cleanup.enter_context(self.server)
            self.cleanup.callback(self._close_proxy)
            self._start_proxy()

            for node in range(1, self.count + 1):
                self.add(node).start()
            if self.count:
                self.gateway = self[1]
                self.settle()
            self.cleanup = self.cleanup.pop_all()
        return self

    def add(self, node, **settings):
        """One more gateway, not yet started."""
        addresses = self.iggy_addresses
        if self.has_links:
            self.links[node] = self.cleanup.enter_context(contextlib.closing(Link(addresses)))
            addresses = self.links[node].addresses

        settings = self.settings | {"NODE_ID": node, "host": self._host(f"gateway-{node}")} | settings
        one = self.nodes[node] = gateway(",".join(addresses), self._folder(f"gateway-{node}"), **settings)
        return self.cleanup.push(one)

    def balancer(self):
        """The address of a new load balancer in front of all gateways."""
        return self.cleanup.enter_context(contextlib.closing(Relay(self.bootstrap.split(",")))).address

    def __exit__(self, *error):
        for node in self.paused | self.cut_off:
            self.kill(node)
        self.cleanup.__exit__(*error)

    # ---- faults ----

    def stop(self, node):
        assert self[node].stop() == 0, self[node].log()[-2000:]

    def kill(self, node):
        self[node].kill()
        self.paused.discard(node)

    def restart(self, node, **settings):
        """After stop() or kill(). Returns when the gateway listens."""
        self[node].settings |= {name: str(value) for name, value in settings.items()}
        self[node].start()

    def pause(self, node):
        self[node].pause()
        self.paused.add(node)

    def resume(self, node):
        self[node].resume()
        self.paused.discard(node)

    def cut(self, node, silent=True):
        """The link to Iggy, as Relay.cut. Clients still reach the gateway."""
        if self.network:
            (self.network.cut if silent else self.network.refuse)(self[node].host, self.iggy_hosts)
        else:
            self.links[node].cut(silent)
        self.cut_off.add(node)

    def mend(self, node):
        if self.network:
            self.network.mend(self[node].host, self.iggy_hosts)
        else:
            self.links[node].mend()
        self.cut_off.discard(node)

    # ---- what clients see, on a listener without logins ----

    def running(self):
        """The nodes that run, and are neither paused nor cut off."""
        alive = {node for node, one in self.nodes.items() if one.process and one.process.poll() is None}
        return sorted(alive - self.paused - self.cut_off)

    def connect(self, node):
        """For `with`."""
        return contextlib.closing(Conn(self[node].bootstrap, timeout=60))

    def owner(self, group):
        """The coordinator that the first running gateway names, or -1."""
        with self.connect(self.running()[0]) as conn:
            return conn.rq("FindCoordinator", 3, {"key": group})["node"]

    def group_of(self, node, prefix="group"):
        """A group name that the node coordinates."""
        return group_in(self.settle().index(node), prefix)

    def _view(self, node):
        """(brokers, the owner of each slot). The owner is -1 where the node names itself but refuses."""
        with self.connect(node) as conn:
            brokers = sorted(one["id"] for one in conn.rq("DescribeCluster", 0)["brokers"])
            owners = [one["node"] for one in conn.rq("FindCoordinator", 4, {"keys": PROBES})["coords"]]
            for slot, group in enumerate(PROBES):
                beat = {"group": group, "gen": 1, "member": "probe"}
                if owners[slot] == node and conn.rq("Heartbeat", 4, beat)["err"] in NOT_SERVED:
                    owners[slot] = -1
        return brokers, owners

    def settle(self, seconds=90):
        """Waits until the running gateways list exactly each other, agree on the owners, and serve their
        shares of the slots. Returns the owner of each slot."""
        views = []

        def agreed_owners():
            nodes = self.running()
            views[:] = [self._view(node) for node in nodes]
            owners = views[0][1]
            return all(view == (nodes, owners) for view in views) and is_balanced(owners, nodes) and owners

        return wait_until(agreed_owners, lambda: f"the gateways {self.running()} do not settle: {views}", seconds, pause=0.1)


def is_balanced(owners, nodes):
    shares = [owners.count(node) for node in nodes]
    return sum(shares) == SLOTS and max(shares) - min(shares) <= 1
