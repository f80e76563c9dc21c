"""promtool evaluates the rules of contrib/alerts.yaml."""

import json
import subprocess
import tempfile
from pathlib import Path

from tests import TESTS
from tests.support.peers import need_packages

RULES = Path(TESTS).parent / "contrib/alerts.yaml"
PREFIX = "iggy_kafka_gateway_"


def check_query(series, query, expected):
    """After 30 minutes with these series, the query has one sample of 1 for each expected set of labels."""
    samples = [{"labels": labels, "value": 1} for labels in expected]
    check = {"expr": query, "eval_time": "30m", "exp_samples": samples}
    tests = [{"interval": "1m", "input_series": series, "promql_expr_test": [check]}]

    need_packages("prometheus")
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"rule_files": [str(RULES)], "tests": tests}, file)
        file.flush()
        subprocess.run(["promtool", "test", "rules", file.name], check=True)


def check_limit_alerts(shares, *limits):
    """With the result of used_shares, the alert fires for exactly these limits."""
    series = [
        {"series": f'{PREFIX}limit_used_ratio{{limit="{limit}"}}', "values": f"{share:f}x30"}
        for limit, share in shares.items()
    ]
    query = 'count by (limit) (ALERTS{alertname="IggyKafkaNearLimit",alertstate="firing"})'
    check_query(series, query, [f'{{limit="{limit}"}}' for limit in limits])
