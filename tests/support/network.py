"""Test hosts on one Ethernet bridge without a way out, and the faults between them. They need root.

The receiver's firewall drops a packet, so the sender sees no error and its kernel retransmits.
"""

import contextlib
import itertools
import re
import threading
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Self

from tests.support.namespaces import Namespace
from tests.support.peers import need_packages

IP = ["ip", "-batch", "-"]
DROP, RESET = "-j DROP", "-p tcp -j REJECT --reject-with tcp-reset"
PORT_RANGE = Path("/proc/sys/net/ipv4/ip_local_port_range")  # each namespace has its own


class Host(Namespace):
    def __init__(self, name: str, ip: str) -> None:
        super().__init__()
        self.name, self.ip, self.ipv6 = name, ip, ""

    def __repr__(self) -> str:
        return self.name

    def add_ipv6(self, keeps_ipv4: bool = True) -> None:
        """The faults of Network do not apply to this address. The loopback device keeps both families."""
        self.ipv6 = f"fd77::{self.ip.rpartition('.')[2]}"
        self.run(IP, f"address replace {self.ipv6}/64 dev eth0 nodad")
        if not keeps_ipv4:
            self.run(IP, f"address delete {self.ip}/24 dev eth0")

    def retransmits(self, receivers: Iterable[Host]) -> bool:
        """Whether a connection to one of them waits to repeat a packet, also one that its process has closed."""
        lines = self.run(["ss", "--tcp", "--numeric", "--options", "--no-header"]).splitlines()
        waiting = [line for line in lines if re.search(r"timer:\(on,[^,]*,[1-9]", line)]
        return any(f" {host.ip}:" in line for host in receivers for line in waiting)

    def discard_after_close(self, match: str) -> None:
        """Once a process has closed a connection, this host no longer delivers its data, if it has sent a
        packet on it that these options of iptables select."""
        mark = f"-A OUTPUT {match} -j CONNMARK --set-mark 1"
        discard = f"-A OUTPUT -p tcp --tcp-flags PSH PSH -m connmark --mark 1 -m owner ! --socket-exists {DROP}"
        self.run(["iptables-restore", "--wait"], "*mangle", mark, discard, "COMMIT")


Hosts = Host | Iterable[Host]
Direction = tuple[Host, Host]  # sender and receiver


def on(host: Host | None) -> contextlib.AbstractContextManager[None]:
    """The sockets, threads and processes that the block creates belong to the host. None: to the current one."""
    return host.entered() if host else contextlib.nullcontext()


def ip_of(host: Host | None) -> str:
    return host.ip if host else "127.0.0.1"


def _one_way(senders: Hosts, receivers: Hosts) -> list[Direction]:
    sides = [[side] if isinstance(side, Host) else side for side in (senders, receivers)]
    return [(sender, receiver) for sender, receiver in itertools.product(*sides) if sender is not receiver]


def _both_ways(some: Hosts, others: Hosts) -> list[Direction]:
    paths = _one_way(some, others)
    return paths + [(receiver, sender) for sender, receiver in paths]


class Network:
    """`with` moves the calling thread to the host `clients`, and at its end kills what still runs on any host.
    A fault replaces an earlier one of the same sender and receiver. Any thread may cause and mend faults."""

    def __init__(self) -> None:
        self.hosts: dict[str, Host] = {}
        self.rules: dict[Direction, str] = {}
        self.watchers: list[Callable[[], None]] = []  # called after each change
        self.lock, self.cleanup = threading.RLock(), contextlib.ExitStack()

    def __enter__(self) -> Self:
        need_packages("network")
        with self.cleanup:
            self.switch = self.cleanup.enter_context(contextlib.closing(Namespace()))
            self.switch.run(IP, "link add switch type bridge", "link set switch up")

            self.clients = self.host("clients")
            self.cleanup.enter_context(on(self.clients))
            self.cleanup = self.cleanup.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.cleanup.close()

    def host(self, name: str) -> Host:
        """The host of that name, which the first call creates."""
        if name in self.hosts:
            return self.hosts[name]

        number = len(self.hosts) + 1
        assert number < 255
        host = self.hosts[name] = self.cleanup.enter_context(contextlib.closing(Host(name, f"10.77.0.{number}")))

        cable = f"link add port{number} type veth peer name eth0 netns {host.holder.pid}"
        self.switch.run(IP, cable, f"link set port{number} master switch up")
        host.run(IP, "link set lo up", f"address add {host.ip}/24 dev eth0", "link set eth0 up")
        return host

    def _set(self, paths: list[Direction], rule: str) -> None:
        with self.lock:
            changed = {path[1] for path in paths if self.rules.get(path, "") != rule}
            self.rules.update(dict.fromkeys(paths, rule))

            for host in changed:
                lines = [f"-A INPUT -s {by.ip} {one}" for (by, to), one in self.rules.items() if one and to is host]
                host.run(["iptables-restore", "--wait"], "*filter", *lines, "COMMIT")
            for watcher in self.watchers:
                watcher()

    def drop(self, senders: Hosts, receivers: Hosts, match: str = "") -> None:
        """A silent partition in one direction. match: only the packets that these options of iptables select."""
        self._set(_one_way(senders, receivers), f"{match} {DROP}".lstrip())

    def drop_connections(self, sender: Host, receivers: Hosts) -> None:
        """As drop(), but only the connections that the sender has opened so far. New ones get lower ports."""
        with on(sender):
            lowest = int(PORT_RANGE.read_text(encoding="ascii").split()[0])
            PORT_RANGE.write_text(f"{lowest - 2000} {lowest - 1}", encoding="ascii")
        self.drop(sender, receivers, f"-p tcp --sport {lowest}:65535")

    def cut(self, some: Hosts, others: Hosts) -> None:
        """A silent partition in both directions."""
        self._set(_both_ways(some, others), DROP)

    def isolate(self, hosts: Hosts) -> None:
        """Each of them is cut from all other hosts."""
        self.cut(hosts, self.hosts.values())

    def lose(self, some: Hosts, others: Hosts, share: float) -> None:
        """Random packet loss in both directions."""
        assert 0 < share < 1
        self._set(_both_ways(some, others), f"-m statistic --mode random --probability {share:.3f} {DROP}")

    def refuse(self, senders: Hosts, receivers: Hosts) -> None:
        """Each packet is answered with a reset, which closes old and new connections."""
        self._set(_one_way(senders, receivers), RESET)

    def mend(self, some: Hosts, others: Hosts) -> None:
        """Ends the faults of both directions."""
        self._set(_both_ways(some, others), "")

    def heal(self) -> None:
        """Ends all faults."""
        self._set(list(self.rules), "")

    def connects(self, one: Host, other: Host) -> bool:
        """Whether at least some packets pass in each direction."""
        return not any(self.rules.get(path) in (DROP, RESET) for path in _both_ways(one, other))

    def dropped(self, receiver: Host) -> int:
        """The packets that the host has dropped since the last change of a fault with this receiver."""
        lines = receiver.run(["iptables-save", "--counters", "--table=filter"]).splitlines()
        return sum(int(line[1:].partition(":")[0]) for line in lines if line.endswith(DROP))
