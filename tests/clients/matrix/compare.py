"""compare.py [--on SERVER] [--all] [--old] [--no-wrappers] [--record] [CLIENT-REGEX] [SCENARIO-REGEX]   run all clients; they must see what they see on Apache Kafka

Starts a server, runs run.py on it, and compares the facts that the clients report with kafka-4.4.0.txt. Exit 1: a scenario failed, a fact differs that
exceptions.txt does not list, or one that it lists does not differ. The last line says what was wrong.
--on embedded: the gateway keeps the records itself (default); --on bridge-0.11, bridge-0.12: it stands in front of a second process, whose Iggy listener
speaks that protocol version, bridge-0.12.2 an older one of 0.12; --on kafka: a live Apache Kafka.
--on bridge-node, bridge-cluster: in front of one or three nodes of the stand-in for Iggy 0.10 (tests/peers/iggy/standin).
--on bridge-apache, bridge-apache-cluster: in front of one or three nodes of Apache's server, whose program IGGY_SERVER names.
--on gateways-cluster and so on: as bridge-, but three gateways with CLUSTER=on. The bootstrap address is a load balancer.
--all: on the bridge, also the scenarios in which only the code above the backend matters.
--old: the older releases of OLD_DRIVERS in support/clients.py instead of the other clients. A CLIENT-REGEX chooses among both.
--no-wrappers: without the WRAPPERS of librdkafka in support/clients.py.
--record: writes what the chosen clients see to kafka-4.4.0.txt; with --on kafka.
env: IGGY_KAFKA_BIN (default build/release/iggy-gateway-kafka); PAR=6 clients at a time; KEEP=DIR keeps logs and transcripts.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile

from tests.support.apache import APACHE_NODES
from tests.support.bridge import GENERATIONS, PINNED, STANDINS
from tests.support.clients import OLD_DRIVERS, WRAPPERS
from tests.support.deployment import deployment

HERE = os.path.dirname(os.path.abspath(__file__))
RECORDING = os.path.join(HERE, "kafka-4.4.0.txt")
SETTINGS = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0}  # as of tests/peers' Kafka
# Apache Kafka's retention would delete the records, whose timestamps are old. And its Metadata can lack a topic
# that it has just created, which kafkajs takes for a failure.
ON_KAFKA = {"KEXTRA": "log.initial.task.delay.ms=3600000", "LATE_METADATA": "yes"}
BRIDGES = {
    f"{name}-{kind}": {"kind": kind, "gateways": gateways, "FETCH_BEYOND_END_WAIT_MS": 0, **SETTINGS}
    for name, gateways in (("bridge", None), ("gateways", 3))
    for kind in (*GENERATIONS, *PINNED, *STANDINS, *APACHE_NODES)
}
SERVERS = {"kafka": {"kind": "kafka"}, "embedded": {"kind": "embedded", **SETTINGS}} | BRIDGES
# The coordinator of groups is the same code on every backend. It uses the backend only to commit and to look up topics: group-resume and commit try that.
ABOVE_THE_BACKEND = "group-(split|static|consumer|pattern).*"
MISTAKES = r"api=(create_topics|create_partitions|\w*alter_configs) error=INVALID_|api=delete_records error=OFFSET_OUT|error=INVALID_REGULAR"
OLD = "|".join(map(re.escape, OLD_DRIVERS))


def facts_of(text):
    """(client, scenario, key) -> value, from lines `client scenario key=value ...`."""
    facts = {}
    for line in text:
        client, scenario, *pairs = line.split(" ")
        for pair in pairs:
            key, _, value = pair.partition("=")
            facts[client, scenario, key] = value
    return facts


def observe(bootstrap, selection, logs):
    """(facts, failures, summary) of all clients on one server."""
    command = [sys.executable, "-m", "tests.clients.matrix.run", bootstrap, *selection]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, env=dict(os.environ, LOGS=logs))
    with open(os.path.join(logs, "transcript"), "w", encoding="utf-8") as file:
        file.write(done.stdout)
    lines = done.stdout.splitlines()
    summary = lines[-1] if lines else "no output"
    failures = [line for line in lines if line.startswith("FAIL ")]
    if done.returncode and not failures:
        failures = [f"FAIL run ended with status {done.returncode}: {summary}"]
    return facts_of(line.removeprefix("T ") for line in lines if line.startswith("T ")), failures, summary


def recorded(clients="", scenarios=""):
    with open(RECORDING, encoding="utf-8") as file:
        facts = facts_of(file.read().splitlines())
    return {fact: value for fact, value in facts.items() if re.search(clients, fact[0]) and re.search(scenarios, fact[1])}


def record(facts, clients):
    facts = {fact: value for fact, value in recorded().items() if not re.search(clients, fact[0])} | facts
    lines = {}
    for (client, scenario, key), value in sorted(facts.items()):
        lines.setdefault(f"{client} {scenario}", []).append(f"{key}={value}")
    with open(RECORDING, "w", encoding="utf-8") as file:
        file.writelines(f"{name} {' '.join(pairs)}\n" for name, pairs in lines.items())


def exceptions(server):
    """(line number, patterns of the fact, Kafka's value, our value) of those for this server."""
    found = []
    with open(os.path.join(HERE, "exceptions.txt"), encoding="utf-8") as file:
        for number, text in enumerate(file, 1):
            if text.strip() and not text.startswith("#"):
                patterns, kafka, ours, _ = (part.strip() for part in text.split("|", 3))
                where, *fact = patterns.split()
                if re.fullmatch(where, server) or re.fullmatch(where, server.replace("gateways-", "bridge-")):
                    found.append((number, fact, kafka, ours))
    return found


def differences(kafka, ours, rules):
    """A line for each fact that differs without a rule; and one for each rule without a difference."""
    found, used = [], set()
    for fact in sorted(set(kafka) | set(ours)):
        values = kafka.get(fact, "(none)"), ours.get(fact, "(none)")
        if values[0] == values[1]:
            continue
        matching = [number for number, patterns, *expected in rules if tuple(expected) == values and all(map(re.fullmatch, patterns, fact))]
        used.update(matching)
        if not matching:
            found.append(f"DIFFERENCE {' '.join(fact)}: Kafka {values[0]}, here {values[1]}")
    return found, [f"exceptions.txt:{number}: did not occur: {' '.join(patterns)}" for number, patterns, *_ in rules if number not in used]


def is_false_alarm(line):
    """Only the scenarios that make a mistake on purpose may cause a warning about a client (B-70)."""
    return "a client's request failed" in line and not re.search(MISTAKES, line)


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--on", choices=SERVERS, default="embedded")
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--old", action="store_true")
    parser.add_argument("--no-wrappers", action="store_true")
    parser.add_argument("--record", action="store_true")
    parser.add_argument("clients", nargs="?", default="")
    parser.add_argument("scenarios", nargs="?", default="")
    asked = parser.parse_args()
    if asked.record and (asked.on != "kafka" or asked.scenarios):
        parser.error("--record needs --on kafka, and all scenarios")
    if asked.on == "kafka":
        os.environ.update(ON_KAFKA)
    left_out = "|".join([OLD, *(WRAPPERS if asked.no_wrappers else ())])
    clients = asked.clients or (f"^({OLD})$" if asked.old else f"^(?!({left_out})$)")
    scenarios = asked.scenarios
    if asked.on in BRIDGES and not asked.all and not scenarios:
        scenarios = f"^(?!{ABOVE_THE_BACKEND}$)"
    logs = os.environ.get("KEEP") or tempfile.mkdtemp(prefix="compare-")
    os.makedirs(logs, exist_ok=True)
    with deployment(folder=logs, **SERVERS[asked.on]) as server:
        is_cluster = len(server.brokers) > 1
        os.environ["BROKERS_COUNT"] = str(server.count if is_cluster else 1)
        facts, wrong, summary = observe(server.balancer() if is_cluster else server.bootstrap, [clients, scenarios], logs)
        if asked.on != "kafka":
            wrong += [f"WARNING {line}" for broker in server.brokers for line in broker.lines(" warn ") if is_false_alarm(line)]
    if asked.record and not wrong:
        record(facts, clients)
    different, unused = differences(recorded(clients, scenarios), facts, exceptions(asked.on))
    wrong += different if asked.old or asked.clients or asked.scenarios else different + unused
    for text in wrong:
        print(text)
    print(f"{asked.on}: {summary}, {len(facts)} facts, logs in {logs}")
    if wrong:
        print(f"{len(wrong)} problems, first: {wrong[0]}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
