"""contrib/alerts.yaml: promtool evaluates each rule, and real servers have the series that the rules read."""

import json
import re
import subprocess
from pathlib import Path

from confluent_kafka import Consumer, TopicPartition

from tests import TESTS
from tests.support.authority import Authority, files_of
from tests.support.deployment import deployment
from tests.support.metrics import metrics
from tests.support.peers import need_packages
from tests.support.tokens import key_set, oauth_settings
from tests.support.wait import wait_until

RULES = Path(TESTS).parent / "contrib/alerts.yaml"
PREFIX = "iggy_kafka_gateway_"

# alert: {series: (values of a healthy server, values that raise the alert)}, one for each of 30 minutes
CASES = {
    "Down": {'up{job="iggy-gateway-kafka"}': ("1x28 0 0", "1x25 0x4")},
    "NotReady": {"ready": ("1x28 0 0", "1x25 0x4")},
    "LogsErrors": {'log_lines_total{level="error"}': ("0 3x29", "0x28 1 1")},
    "ConnectionsNearLimit": {"connections_open": ("89x30", "91x30"), "connections_limit": ("100x30",) * 2},
    "CertificateExpires": {"tls_certificate_expiry_timestamp_seconds": ("1300000x30", "1200000x30")},
    "OAuthKeysExpire": {"oauth_keys_valid_seconds": ("82800x30", "0x30")},
    "GroupFallsBehind": {"group_lag_records": ("90000-1000x30", "20000x30")},
    "DiskAlmostFull": {"disk_free_bytes": ("11x30", "9x30"), "disk_size_bytes": ("100x30",) * 2},
    "WritesFail": {"append_failures_total": ("5x25 0x4", "0x28 1 1")},
    "DamagedRecords": {"damaged_reads_total": ("0x30", "0+1x30")},
    "RetentionPaused": {"retention_paused": ("0x30", "1x30")},
    "ReadsFail": {"failed_reads_total": ("0x30", "0+1x30")},
    "CompactionFails": {"compaction_failures_total": ("0x25 1x4", "0+1x30")},
    "IggyUnreachable": {"iggy_reachable": ("1x29 0", "1x25 0x4")},
    "IggyNodeUnusable": {'iggy_node_up{address="a:1"}': ("1x28 0 0", "1x25 0x4")},
    "GatewayServesNothing": {"cluster_serving": ("1x29 0", "1x25 0x4")},
    "GroupsWithoutCoordinator": {
        'cluster_slots{state="here",instance="a"}': ("8x30", "8x30"),
        'cluster_slots{state="here",instance="b"}': ("8x30", "7x30"),
        'cluster_slots{state="loading",instance="b"}': ("0x30", "1x30"),
    },
    "GatewayMissing": {"cluster_gateways": ("3x28 2 2", "3x20 2x9")},
}


def series_of(alert, is_raised):
    """Each case has its own namespace, so that one evaluation covers all cases."""
    namespace = alert if is_raised else f"healthy {alert}"
    for selector, values in CASES[alert].items():
        name, _, labels = selector.rstrip("}").partition("{")
        name = name if name == "up" else PREFIX + name
        yield {"series": f'{name}{{namespace="{namespace}",{labels}}}', "values": values[is_raised]}


def test_each_alert_fires_for_its_fault_and_not_for_a_healthy_server(tmp_path):
    assert re.findall(r"alert: IggyKafka(\w+)", RULES.read_text()) == list(CASES)
    series = [one for alert in CASES for is_raised in (False, True) for one in series_of(alert, is_raised)]
    firing = [{"labels": f'{{alertname="IggyKafka{alert}",namespace="{alert}"}}', "value": 1} for alert in CASES]
    query = {"expr": 'count by (alertname, namespace) (ALERTS{alertstate="firing"})', "eval_time": "30m"}
    tests = [{"interval": "1m", "input_series": series, "promql_expr_test": [query | {"exp_samples": firing}]}]

    (tmp_path / "tests.yaml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
    need_packages("prometheus")
    subprocess.run(["promtool", "test", "rules", tmp_path / "tests.yaml"], check=True)


def test_real_servers_have_every_series_of_the_rules(tmp_path):
    tls = files_of(Authority(tmp_path, "root").issue())
    listeners = "inside:PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0"
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0", LISTENERS=listeners, **tls) as server:
        subprocess.run(["kcat", "-b", server.bootstrap, "-P", "-t", "orders"], input=b"record", check=True)
        consumer = Consumer({"bootstrap.servers": server.bootstrap, "group.id": "shop"})
        consumer.commit(offsets=[TopicPartition("orders", 0, 0)], asynchronous=False)
        consumer.close()
        wait_until(lambda: "group_lag_records" in metrics(server))
        served = metrics(server)
    (tmp_path / "keys.json").write_bytes(key_set())
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0", **oauth_settings(tmp_path / "keys.json")) as server:
        served = metrics(server) | served
    with deployment("0.12", gateways=1) as gateways:
        served |= metrics(gateways[1])

    selectors = re.findall(PREFIX + r'(\w+)(?:\{(\w+)="(\w+)"\})?', RULES.read_text())
    divisions = re.findall(rf"{PREFIX}(\w+) / {PREFIX}(\w+)", RULES.read_text())
    assert selectors and divisions
    for name, label, value in selectors:
        assert any(not label or (label, value) in labels for labels in served[name]), name
    for part, whole in divisions:  # a division gives a result only for equal labels
        assert served[part].keys() == served[whole].keys()
