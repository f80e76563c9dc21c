"""The listeners of compose.yaml, with a test host in place of each container."""

import re

import pytest
import yaml

from tests.operations.packages.pods import kcat_with_hosts
from tests.support.compose import IMAGE, LISTENER_SETTINGS, TEXT, settings_of
from tests.support.deployment import deployment
from tests.support.network import on

pytestmark = pytest.mark.root


@pytest.mark.parametrize("service", ["kafka", "gateway", "gateway-1", "gateway-2"])
def test_another_container_and_this_machine_each_get_an_address_that_they_reach(service, network, tmp_path):
    listeners = {key: value for key, value in (IMAGE | settings_of(service)).items() if key in LISTENER_SETTINGS}
    (internal,) = re.findall(rf"\b{service}:\d+", TEXT.partition("\nservices:")[0])
    published = yaml.safe_load(TEXT)["services"][service]["ports"][0].split(":")[1]

    host, hosts = network.host(service), tmp_path / "hosts"
    hosts.write_text(f"127.0.0.1 localhost\n{host.ip} {service}\n")
    options = [f"--bind-addr={listeners.pop('BIND_ADDR')}"]
    with deployment("embedded", host=host, options=options, **listeners) as server:
        server.wait_for_line("listener=internal")
        kcat_with_hosts(hosts, "-b", internal, "-P", "-t", "orders", lines="tea\n")

        with on(host):  # a published port leads there from localhost
            assert kcat_with_hosts(hosts, "-b", f"127.0.0.1:{published}", "-C", "-t", "orders", "-e").stdout == "tea\n"
            assert f" at localhost:{published} " in kcat_with_hosts(hosts, "-b", f"127.0.0.1:{published}", "-L").stdout
