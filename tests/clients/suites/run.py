"""tests/python run.py SUITE [--on kafka] [--record] [TEST...]   the tests that other projects test their Kafka clients with, against the gateway

SUITE: kgo (franz-go's pkg/kgo), librdkafka (its own tests), librdkafka-consumer (the same with the protocol of KIP-848), librdkafka-admin (the parts of
its test 0081, which as a whole ends with the first that fails).
SUITE.txt beside this file names the tests that pass on Apache Kafka 4.4.0, which --on kafka --record writes; exceptions.txt those that need not pass here,
with the reason. Exit 1: one that passes on Kafka has failed here, or did not run, or an exception passes. tests/peers/setup.sh suites builds the programs.
TEST: only tests whose name begins so.
Some of these tests judge how long something took, and fail on a busy machine. So tests that failed run a second time, with fewer others beside them.
env: IGGY_KAFKA_BIN, PEERS_HOME; KEEP=DIR keeps the logs.
"""

import argparse
import concurrent.futures
import os
import re
import subprocess
import sys
import tempfile
import time

from tests import TESTS
from tests.support.deployment import deployment
from tests.support.peers import HOME

HERE = os.path.dirname(os.path.abspath(__file__))
# librdkafka's tests ask for four partitions, and 0118 for two members that meet in their first generation.
SETTINGS = {"DEFAULT_PARTITIONS": 4, "GROUP_INITIAL_REBALANCE_DELAY_MS": 200}
SECONDS_MAX = 540
RDKAFKA_TESTS = f"{HOME}/src/librdkafka/tests"
# Of librdkafka: logins (0115, 0119, 0126, 0142), a second broker (0101), tests by hand (1000, 8000).
NOT_HERE = "0101,0115,0119,0126,0142,1000,8000"


def kgo(bootstrap, folder, wanted, left_out):
    """Tests that never end without what they need are left out."""
    command = [f"{HOME}/bin/kgo-tests", "-test.v", f"-test.timeout={SECONDS_MAX}s", f"-test.skip=^({'|'.join(left_out)})$"]
    if wanted:
        command.append(f"-test.run=^({'|'.join(wanted)})")
    settings = {"KGO_SEEDS": bootstrap, "KGO_TEST_RF": "1", "KGO_TEST_RECORDS": "20000", "KGO_TEST_MAX_TOPIC_PARTS": "3"}
    text = output(command, f"{HOME}/src/franz-go/pkg/kgo", settings, folder)
    return {name: word for word, name in re.findall(r"^--- (PASS|FAIL|SKIP): (\S+)", text, re.MULTILINE)}


def run_test_runner(bootstrap, folder, tests, at_once, **settings):
    """{test: PASSED, FAILED or SKIPPED} and the log. -L -E: none that need no broker; -Q: quick; -p: so many at once, and the more patient each is."""
    tools = os.path.join(folder, "bin")  # its tests call the tools of a Kafka distribution
    os.makedirs(tools, exist_ok=True)
    for tool in ("kafka-topics", "kafka-acls"):
        path = os.path.join(tools, tool + ".sh")
        with open(path, "w", encoding="ascii") as file:
            file.write(f'#!/bin/sh\nexec "{TESTS}/peers/kafka-tool.sh" {tool} "$@"\n')
        os.chmod(path, 0o755)
    config = os.path.join(folder, "test.conf")
    with open(config, "w", encoding="ascii") as file:
        file.write(f"bootstrap.servers={bootstrap}\ntest.topic.random=true\n")
    settings |= {
        "RDKAFKA_TEST_CONF": config,
        "BROKERS": bootstrap,
        "KAFKA_PATH": folder,
        "TEST_KAFKA_VERSION": "4.0.0",
        "LD_LIBRARY_PATH": f"{HOME}/librdkafka/lib",
    }
    if tests:
        settings["TESTS"] = ",".join(tests)
    text = output(["./test-runner", "-L", "-Q", "-E", f"-p{at_once}"], RDKAFKA_TESTS, settings, folder)
    return dict(re.findall(r"^\| *(\d{4}_\S+) *\| *(PASSED|FAILED|SKIPPED) *\|", text, re.MULTILINE)), text


def librdkafka(bootstrap, folder, wanted, left_out, protocol="classic"):
    skip = ",".join([NOT_HERE, *(name[:4] for name in left_out)])
    seen, _ = run_test_runner(bootstrap, folder, wanted, 20, TESTS_SKIP=skip, TEST_CONSUMER_GROUP_PROTOCOL=protocol)
    words = {"PASSED": "PASS", "FAILED": "FAIL", "SKIPPED": "SKIP"}
    return {name: words[word] for name, word in seen.items()}


def librdkafka_consumer(bootstrap, folder, wanted, left_out):
    return librdkafka(bootstrap, folder, wanted, left_out, "consumer")


def librdkafka_admin(bootstrap, folder, wanted, left_out):
    with open(f"{RDKAFKA_TESTS}/0081-admin.c", encoding="utf-8") as source:
        parts = re.findall(r"^(?:static void )?(do_test_\w+)\(", source.read(), re.MULTILINE)

    def run(part):
        own = os.path.join(folder, part)
        os.makedirs(own)
        seen, text = run_test_runner(bootstrap, own, ["0081"], 5, SUBTESTS=part + ":")
        passed = seen.get("0081_admin") == "PASSED" and re.search(rf"\[ {part}:.*: PASS ", text)
        return "PASS" if passed else "FAIL"

    parts = sorted({part for part in parts if part not in left_out and part.startswith(tuple(wanted or [""]))})
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        return dict(zip(parts, pool.map(run, parts)))


SUITES = {"kgo": kgo, "librdkafka": librdkafka, "librdkafka-consumer": librdkafka_consumer, "librdkafka-admin": librdkafka_admin}


def output(command, folder, settings, logs):
    """What the suite writes, without colours. It is ended when it takes too long; what it has said until then counts."""
    path = os.path.join(os.environ.get("KEEP", logs), os.path.basename(logs) + ".log")
    with open(path, "wb") as log:
        environment = {key: value for key, value in os.environ.items() if key != "CI"}  # with it librdkafka leaves tests out
        process = subprocess.Popen(command, cwd=folder, env=environment | settings, stdout=log, stderr=subprocess.STDOUT)
        try:
            process.wait(SECONDS_MAX + 10)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
    with open(path, encoding="utf-8", errors="replace") as log:
        return re.sub(r"\x1b\[[0-9;]*m", "", log.read())


def rows(path):
    """The rows of a table file, comments left out."""
    with open(os.path.join(HERE, path), encoding="utf-8") as file:
        return [line.strip() for line in file if line.strip() and not line.startswith("#")]


def exceptions(suite):
    """{test: left out} of the suite's rows of exceptions.txt."""
    cells = [[cell.strip() for cell in row.split("|")] for row in rows("exceptions.txt")]
    return {test: how == "left out" for suites, test, how, _ in cells if suite in suites.split(" ")}


def complaints(seen, passes_on_kafka, excepted):
    for test in sorted(passes_on_kafka):
        word = seen.get(test, "did not run")
        if word == "PASS" and test in excepted:
            yield f"{test}: an exception, and passes"
        elif word != "PASS" and test not in excepted:
            yield f"{test}: {word}"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("suite", choices=SUITES)
    parser.add_argument("tests", nargs="*")
    parser.add_argument("--on", choices=["gateway", "kafka"], default="gateway")
    parser.add_argument("--record", action="store_true")
    options = parser.parse_args()
    excepted = exceptions(options.suite) if options.on == "gateway" else {}
    expected = {test for test in rows(options.suite + ".txt") if test.startswith(tuple(options.tests or [""]))}
    os.environ["KEXTRA"] = "num.partitions=4"  # of Kafka
    began = time.monotonic()
    kind, settings = ("kafka", {}) if options.on == "kafka" else ("embedded", SETTINGS)
    with tempfile.TemporaryDirectory(prefix="suites-") as folder, deployment(kind, **settings) as server:
        left_out = [test for test, is_out in excepted.items() if is_out]
        seen = SUITES[options.suite](server.bootstrap, folder, options.tests, left_out)
        again = sorted(test for test in expected - set(excepted) if seen.get(test) != "PASS")
        if again and options.on == "gateway":
            print(f"once more: {' '.join(again)}", flush=True)
            folder = os.path.join(folder, "again")
            os.makedirs(folder)
            seen |= SUITES[options.suite](server.bootstrap, folder, again, left_out)
    passed = {test for test, word in seen.items() if word == "PASS"}
    if options.record:
        with open(os.path.join(HERE, options.suite + ".txt"), "w", encoding="ascii") as file:
            file.write("\n".join(sorted(passed)) + "\n")
    bad = list(complaints(seen, expected, excepted))
    for line in bad:
        print("FAIL " + line)
    print(f"{len(passed)} pass, {len(expected & set(excepted))} exceptions, {len(bad)} complaints, {time.monotonic() - began:.0f} s")
    return 1 if bad or not passed else 0


if __name__ == "__main__":
    sys.exit(main())
