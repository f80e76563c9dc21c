"""Prometheus scrapes both backends from another host, and evaluates the alerts and the dashboard's queries."""

import json
import re
import subprocess
import urllib.parse
from pathlib import Path

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests import ROOT
from tests.support.authority import Authority, files_of
from tests.support.network import on
from tests.support.peers import need_packages
from tests.support.server import ROOT_PASSWORD, ROOT_USER, crash, page
from tests.support.tokens import SigningKey, key_set, oauth_settings
from tests.support.wait import wait_until

pytestmark = [pytest.mark.release("packages"), pytest.mark.root]

JOB = "iggy-gateway-kafka"
RULES = ROOT / "contrib/alerts.yaml"
DASHBOARD = json.loads((ROOT / "contrib/dashboard.json").read_text())
HTTP = {"HTTP_ADDR": "0.0.0.0:9096"}


class Prometheus:
    """The targets of `discover` have their name as the label namespace."""

    def __init__(self, folder, host):
        self.targets, self.address = folder / "targets.json", f"{host.ip}:9090"
        self.discover()
        job = {"job_name": JOB, "basic_auth": {"username": ROOT_USER, "password": ROOT_PASSWORD},
               "file_sd_configs": [{"files": [str(self.targets)]}]}
        intervals = {"scrape_interval": "2s", "evaluation_interval": "2s"}
        (folder / "prometheus.yml").write_text(json.dumps({"global": intervals, "rule_files": [str(RULES)], "scrape_configs": [job]}))

        with on(host), (folder / "prometheus.log").open("w") as log:
            self.process = subprocess.Popen(["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=series"], cwd=folder, stderr=log)
        wait_until(lambda: "Server is ready" in (folder / "prometheus.log").read_text())

    def discover(self, **servers):
        groups = [{"targets": [server.http_address], "labels": {"namespace": name}} for name, server in servers.items()]
        self.targets.with_suffix(".new").write_text(json.dumps(groups))
        self.targets.with_suffix(".new").rename(self.targets)

    def ask(self, path, **arguments):
        status, text = page(self.address, f"/api/v1/{path}?{urllib.parse.urlencode(arguments)}")
        assert status == 200, text
        return json.loads(text)["data"]

    def query(self, expression):
        return self.ask("query", query=expression)["result"]

    def wait_for(self, expression):
        """Until the expression has a value that is a number."""
        wait_until(lambda: any(one["value"][1] != "NaN" for one in self.query(expression)), expression, seconds=120, pause=0.5)

    def firing(self):
        return {(one["metric"]["namespace"], one["metric"]["alertname"]) for one in self.query('ALERTS{alertstate="firing"}')}


@pytest.fixture
def prometheus(network, tmp_path):
    need_packages("prometheus")
    started = Prometheus(tmp_path, network.host("prometheus"))
    with started.process:
        yield started
        started.process.kill()


def use(server):
    """Writes and reads a record, leaves a group behind, and causes an error."""
    kcat = ["kcat", "-b", server.bootstrap, "-t"]
    subprocess.run([*kcat, "orders", "-P"], input=b"record", check=True)
    subprocess.run([*kcat, "orders", "-C", "-o", "beginning", "-e", "-q"], check=True)
    subprocess.run([*kcat, "not a name", "-L"], check=False)

    consumer = Consumer({"bootstrap.servers": server.bootstrap, "group.id": 'shop "1"'})
    consumer.commit(offsets=[TopicPartition("orders", 0, 0)], asynchronous=False)
    consumer.close()


def test_each_query_of_the_alerts_and_the_dashboard_has_its_series(network, prometheus, deploy, tmp_path):
    authority, client_ca = Authority(tmp_path, "lasting", days=30), tmp_path / "client-ca.pem"
    client_ca.write_bytes(Path(authority.ca).read_bytes() + authority.revocations())
    (tmp_path / "keys.json").write_bytes(key_set(SigningKey(tmp_path, "key").jwk()))

    log = deploy("embedded", host=network.host("log"), iggy=True, **HTTP)
    gateway = deploy("cluster", gateways=1, network=network, **HTTP)[1]  # only a cluster has the gauges of replicas
    secured = deploy("embedded", host=network.host("secured"), iggy=True,
                     **HTTP | files_of(authority.issue(days=30), str(client_ca)) | oauth_settings(tmp_path / "keys.json"))

    # A rate needs a sample from before the load.
    servers = {"log": log, "gateway": gateway}
    for server in servers.values():
        use(server)
    prometheus.discover(**servers, secured=secured)
    prometheus.wait_for("sum(up) == 3")
    for server in servers.values():
        use(server)

    for panel in DASHBOARD["panels"]:
        backend = {"Embedded log": ["log"], "Iggy backend": ["gateway"]}.get(panel["title"].partition(":")[0], servers)
        for name, target in ((name, target) for name in backend for target in panel["targets"]):
            prometheus.wait_for(target["expr"].replace("$job", JOB).replace("$namespace", name).replace("$__rate_interval", "5m"))
    for variable in DASHBOARD["templating"]["list"][1:]:
        selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
        assert prometheus.ask(f"label/{label}/values", **{"match[]": selector.replace("$job", JOB)})

    # A division gives a result only for equal labels.
    selector = r"(?:iggy_kafka_gateway|process)_\w+(?:\{.*?\})?"
    for expression in re.findall(rf"{selector}(?: / {selector})?", RULES.read_text()):
        prometheus.wait_for(expression)
    assert {rule["health"] for group in prometheus.ask("rules")["groups"] for rule in group["rules"]} == {"ok"}
    assert prometheus.query("ALERTS") == []


def test_each_way_to_lose_a_server_raises_its_alert(network, prometheus, deploy):
    """This waits for the two minutes of the rules."""
    names = "healthy", "crashing", "down", "vanishing"
    servers = {name: deploy("embedded", host=network.host(name), iggy=True, **HTTP) for name in names}
    gateways = deploy("0.12", gateways=1, network=network, HTTP_PUBLIC_METRICS="true", **HTTP)
    servers["gateway"] = gateways[1]
    prometheus.discover(**servers)
    prometheus.wait_for(f"sum(up) == {len(servers)}")

    del servers["vanishing"]
    prometheus.discover(**servers)
    servers["down"].kill()
    network.isolate(gateways.iggy_hosts)
    for count in range(1, 4):
        crash(servers["crashing"])
        prometheus.wait_for(f'changes(process_start_time_seconds{{namespace="crashing"}}[15m]) == {count}')

    wanted = {"crashing": "RestartsOften", "down": "Down", "vanishing": "Vanished", "gateway": "IggyUnreachable"}
    alerts = {(name, f"IggyKafka{alert}") for name, alert in wanted.items()}
    wait_until(lambda: alerts <= prometheus.firing(), lambda: str(prometheus.firing()), seconds=400, pause=1)
    assert {one for one in prometheus.firing() - alerts if one[0] != "gateway"} == set()
    network.heal()
