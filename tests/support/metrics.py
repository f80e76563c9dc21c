"""What a server says of itself: /metrics and DescribeLogDirs. From ./test --all on, promtool checks the text."""
import re
import subprocess

from kafka import KafkaAdminClient
from tests.support import effort
from tests.support.peers import need_packages
from tests.support.server import page

SAMPLE = re.compile(r"(?:iggy_kafka_gateway_)?(\w+)(?:\{(.*)\})? (\S+)")


def metrics(server, arguments=""):
    """{"requests_total": {(("api", "fetch"), ("version", "11")): 2.0}}; a metric without labels has the key ()."""
    status, text = page(server.http_address, "/metrics" + arguments)
    assert status == 200
    if effort.tier() != "main":
        need_packages("prometheus")
        checked = subprocess.run(["promtool", "check", "metrics"], input=text + "\n", capture_output=True, text=True, check=False)
        assert (checked.returncode, checked.stdout, checked.stderr) == (0, "", ""), checked
    found = {}
    for line in text.splitlines():
        if not line.startswith("#"):
            name, labels, value = SAMPLE.fullmatch(line).groups()
            key = tuple(re.findall(r'(\w+)="((?:\\.|[^"\\])*)"', labels or ""))
            assert key not in found.setdefault(name, {}), line
            found[name][key] = float(value)
    return found


def used_shares(server):
    """{"users": 0.5}: the gauge of the limits."""
    status, text = page(server.http_address, "/metrics")
    assert status == 200
    return {limit: float(share) for limit, share in re.findall(r'limit_used_ratio\{limit="(\w+)"\} (\S+)', text)}


def log_dir(bootstrap, topics=None):
    """The only log dir, and {(topic, partition): size}."""
    admin = KafkaAdminClient(bootstrap_servers=bootstrap)
    (broker,) = admin.describe_log_dirs(topics)
    admin.close()
    (found,) = broker["log_dirs"]
    partitions = [(topic["name"], partition) for topic in found["topics"] for partition in topic["partitions"]]
    assert all((partition["offset_lag"], partition["is_future_key"]) == (0, False) for _, partition in partitions)
    return found, {(topic, partition["partition_index"]): partition["partition_size"] for topic, partition in partitions}
