"""The profile `cluster` of compose.yaml without containers: its variables, with addresses of this machine."""

import contextlib
import re
import subprocess

import pytest

from tests.support.apache import Apache
from tests.support.compose import LISTENER_SETTINGS, SERVICES, environment_of, settings_of
from tests.support.deployment import deployment

pytestmark = [pytest.mark.apache, pytest.mark.three_nodes]


class ComposedNodes(Apache):
    def _spawn(self, node):
        service = f"iggy-{node}"
        variables = environment_of(service)
        assert f"ipv4_address: {variables[f'IGGY_CLUSTER_NODES_{node}_IP']}\n" in SERVICES[service]

        here = {"IGGY_TCP_ADDRESS": self.addresses[node]}
        for other in self.nodes:
            values = {
                "IP": "127.0.0.1",
                "PORTS_TCP": self.ports[other],
                "PORTS_TCP_REPLICA": self.replica_ports[other],
            }
            here |= {f"IGGY_CLUSTER_NODES_{other}_{name}": str(value) for name, value in values.items()}
        assert set(here) < set(variables)
        here["IGGY_SHARDING_CPU_ALLOCATION"] = "1"  # other tests need the cores, too

        (self.folder / service).mkdir()
        command = [self.program, re.search(r"command: \[(\S+)\]", SERVICES[service])[1]]
        with (self.folder / f"node-{node}.log").open("ab") as log:
            return subprocess.Popen(
                command, stdout=log, stderr=log, cwd=self.folder / service, env=variables | here
            )


def kcat(gateway, *options, lines=""):
    command = ["kcat", "-b", gateway.bootstrap, *options]
    return subprocess.run(
        command, input=lines, stdout=subprocess.PIPE, text=True, timeout=120, check=True
    ).stdout


def test_a_group_continues_on_the_second_gateway(tmp_path):
    with ComposedNodes(tmp_path, 3) as iggy, contextlib.ExitStack() as stack:
        here = {"IGGY_ADDR": ",".join(iggy.addresses)}
        settings = [{key: value for key, value in settings_of(f"gateway-{node}").items() if key not in LISTENER_SETTINGS} for node in (1, 2)]
        gateways = [stack.enter_context(deployment("embedded", **one | here)) for one in settings]
        assert " 2 brokers:" in kcat(gateways[1], "-L")

        for gateway, line in zip(gateways, ("first\n", "second\n"), strict=True):
            kcat(gateway, "-P", "-t", "orders", lines=line)
            assert kcat(gateway, "-G", "shop", "-X", "auto.offset.reset=earliest", "-c1", "orders") == line
            assert gateway.stop() == 0
