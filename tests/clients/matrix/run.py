"""run.py BOOTSTRAP [CLIENT-REGEX] [SCENARIO-REGEX]   try real clients against a Kafka-protocol server

Prints PASS, FAIL and transcript lines (README.md), last `TOTAL pass= fail= seconds=`. Exit 0: all passed; 1: a FAIL or a client that
is not set up; 2: usage. The server must create topics on first use.
env: BROKERS_COUNT=1 brokers of the server; PAR=6 clients at a time; LOGS=DIR keeps the clients' standard error; TB=1 prints stack traces; PEERS_HOME as tests/peers/setup.sh.
"""

import concurrent.futures
import os
import re
import subprocess
import sys
import tempfile
import time

from tests import TESTS
from tests.clients.matrix.report import Report, line
from tests.clients.matrix.scenarios import Scenarios
from tests.support.clients import DRIVERS, OLD_DRIVERS, PYTHON, start

HERE = TESTS / "clients/matrix"
SCRIPTS = {"java-tools": [PYTHON, f"{HERE}/java_tools.py"], "kcat": [PYTHON, f"{HERE}/kcat.py"]}
CLIENTS = [*SCRIPTS, *DRIVERS, *OLD_DRIVERS]


def run_driver(client, bootstrap, only, logs):
    """The scenarios of one client. Helpers stand in where it cannot create topics or read without a group."""
    report = Report(client, only)
    began = time.monotonic()
    drivers = []
    try:
        driver = start(client, bootstrap, logs)
        drivers.append(driver)
        helper = driver
        if not {"create", "topics", "consume", "time", "offset"} <= driver.can:
            helper = start("confluent-kafka-python", bootstrap, logs)
            drivers.append(helper)

        def another():
            drivers.append(start(client, bootstrap, logs))
            return drivers[-1]

        scenarios = Scenarios(report, driver, helper, helper, another)
        for name, scenario in scenarios.all():
            report.scenario(name, scenario, on_timeout=scenarios.driver.kill)
            if scenarios.driver.process.poll() is not None:
                drivers.append(start(client, bootstrap, logs))
                scenarios.restarted(drivers[-1])
    except Exception as error:
        report.fail("start", began, f"{type(error).__name__}: {error}")
    for driver in drivers:
        driver.close()
    return report.passed, report.failed


def run_script(client, bootstrap, only, logs):
    """kcat and the Java tools print the same lines from a program of their own."""
    with open(f"{logs}/{client}.err", "ab") as errors:
        command = [*SCRIPTS[client], bootstrap, only]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=errors, text=True)
    lines = done.stdout.splitlines()
    for text in lines:
        line(text)
    passed, failed = (sum(text.startswith(word) for text in lines) for word in ("PASS ", "FAIL "))
    if not passed and not failed or done.returncode not in (0, 1):
        line(f"FAIL {client} start 0ms ended with status {done.returncode}")
        failed += 1
    return passed, failed


def main():
    if len(sys.argv) < 2 or ":" not in sys.argv[1]:
        print(__doc__, file=sys.stderr)
        return 2
    bootstrap, wanted, only = (sys.argv[1:] + ["", ""])[:3]
    logs = os.environ.get("LOGS") or tempfile.mkdtemp(prefix="clients-")
    os.makedirs(logs, exist_ok=True)
    clients = [client for client in CLIENTS if re.search(wanted, client)]
    if not clients:
        print(f"no client matches {wanted}; there are: {' '.join(CLIENTS)}", file=sys.stderr)
        return 2
    os.environ["SESSION_MS"] = "60000"  # No scenario needs the end of a session, and on a busy machine a member may be silent for seconds.
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("PAR", "6"))) as pool:
        runs = [pool.submit(run_script if client in SCRIPTS else run_driver, client, bootstrap, only, logs) for client in clients]
        results = [run.result() for run in runs]
    passed, failed = (sum(column) for column in zip(*results))
    line(f"TOTAL pass={passed} fail={failed} seconds={time.monotonic() - began:.0f}")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main())
