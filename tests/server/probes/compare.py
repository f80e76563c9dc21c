"""compare.py [BOOTSTRAP] [SECTION...] [options]   raw probes, compared with the answers recorded from Apache Kafka 4.4.0

Without BOOTSTRAP it starts the gateway's binary. Prints one line for each probe whose answer differs from Kafka's and is not accepted by a row of
kafka_differences.md, and each row there that no probe needed any more; exit 1 when there is such a line.
  --probe REGEX  only probes whose name matches     --list  names the probes
  --all          print accepted differences too     --show  print every answer
  --jobs N       probes at a time (4)               --record FILE.gz  write the server's answers instead of comparing
  --text         compare the texts of errors too
Sections: frames produce idempotence fetch listoffsets metadata topics configs groups offsets tools.
"""

import argparse
import concurrent.futures
import gzip
import json
import os
import re
import sys
import time

from tests.server.probes import (
    group_probes,  # noqa: F401  (its probes are in probes.PROBES)
    probes,
    tool_probes,  # noqa: F401
)
from tests.support.deployment import deployment

HERE = os.path.dirname(os.path.abspath(__file__))
RECORDING = os.path.join(HERE, "kafka-4.4.0.json.gz")
PATIENCE = 30  # seconds
TABLE = os.path.join(HERE, "kafka_differences.md")


class Row:
    """A row of the table: section, and regular expressions of the probe's name, of Kafka's and of our part of the difference."""

    def __init__(self, number, cells):
        self.number, self.section, self.used = number, cells[0], False
        self.name, self.kafka, self.ours = (re.compile(cell.strip("`").replace("\\|", "|")) for cell in cells[1:4])

    def accepts(self, section, name, kafka, ours):
        fits = section == self.section and self.name.fullmatch(name) and self.kafka.fullmatch(kafka) and self.ours.fullmatch(ours)
        self.used = self.used or bool(fits)
        return bool(fits)


def table():
    rows = []
    with open(TABLE, encoding="utf-8") as file:
        for number, text in enumerate(file, 1):
            cells = [cell.strip() for cell in re.split(r"(?<!\\)\|", text)[1:-1]]
            if len(cells) == 5 and cells[0] in {probe[0] for probe in probes.PROBES}:
                rows.append(Row(number, cells))
    return rows


def answers(wanted, bootstrap, jobs):
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        return list(pool.map(lambda probe: probes.run_probe(probe, bootstrap), wanted))


def difference(kafka, ours, with_text=False):
    """('path=value ...' of Kafka, the same of ours) for what differs; None when nothing does."""
    if not with_text:
        kafka, ours = probes.strip_text(kafka), probes.strip_text(ours)
    parts = list(probes.leaves(kafka, ours))
    if not parts:
        return None

    def text(side):
        words = []
        for part in parts:
            value = part[side] if isinstance(part[side], str) else json.dumps(part[side], ensure_ascii=False, separators=(",", ":"))
            words.append(f"{part[0]}={value}" if part[0] else value)
        return " ".join(words)

    return text(1), text(2)


def accepting(rows, section, name, found):
    return next((row for row in rows if found and row.accepts(section, name, *found)), None)


def compare(bootstrap, wanted, jobs, options):
    """Prints what is not accepted; the number of such lines."""
    with gzip.open(RECORDING, "rt", encoding="utf-8") as file:
        recorded = json.load(file)["probes"]
    began, rows, bad, accepted = time.monotonic(), table(), 0, 0
    for probe, ours in zip(wanted, answers(wanted, bootstrap, jobs)):
        section, name = probe[:2]
        kafka = recorded[f"{section}|{name}"]
        if options.show:
            print(f"     {section} {name} | kafka: {json.dumps(kafka, ensure_ascii=False)} | ours: {json.dumps(ours, ensure_ascii=False)}")
        found = difference(kafka, ours, options.text)
        row = accepting(rows, section, name, found)
        if found and not row:  # once more, alone and with more time: on a busy machine some answers come too late
            found = difference(kafka, probes.run_probe(probe, bootstrap, PATIENCE), options.text)
            row = accepting(rows, section, name, found)
        if not found:
            continue
        accepted, bad = accepted + bool(row), bad + (not row)
        if not row or options.all:
            print(f"{'row %d' % row.number if row else 'DIFFERENCE'} {section} | {name} | kafka: {found[0]} | ours: {found[1]}")
    if len(wanted) == len(probes.PROBES):
        for row in rows:
            if not row.used:
                bad += 1
                print(f"kafka_differences.md:{row.number}: no longer occurs: {row.section} {row.name.pattern}")
    print(f"{len(wanted)} probes, {accepted} accepted differences, {bad} complaints, {time.monotonic() - began:.0f} s")
    return bad


def record(bootstrap, wanted, jobs, path):
    values = answers(wanted, bootstrap, jobs)
    content = {"made": time.strftime("%Y-%m-%d"), "probes": {f"{p[0]}|{p[1]}": value for p, value in zip(wanted, values)}}
    with gzip.GzipFile(path, "wb", mtime=0) as file:
        file.write(json.dumps(content, ensure_ascii=False, separators=(",", ":")).encode())
    print(f"recorded {len(values)} probes in {path}")


def main(arguments):
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("words", nargs="*")
    parser.add_argument("--probe", default="")
    parser.add_argument("--record")
    parser.add_argument("--jobs", type=int, default=4)
    for switch in ("list", "all", "show", "text"):
        parser.add_argument(f"--{switch}", action="store_true")
    options = parser.parse_intermixed_args(arguments)
    sections = [word for word in options.words if ":" not in word]
    wanted = [p for p in probes.PROBES if (not sections or p[0] in sections) and re.search(options.probe, p[1])]
    if options.list:
        print("\n".join(f"{section} | {name}" for section, name, *_ in wanted))
        return 0
    bootstrap = next((word for word in options.words if ":" in word), None)
    if bootstrap:
        return run(bootstrap, wanted, options)
    # As the recorded broker was set up; the rest are our defaults.
    with deployment("embedded", DEFAULT_PARTITIONS=4, RETENTION_MS=604800000, GROUP_INITIAL_REBALANCE_DELAY_MS=0) as server:
        return run(server.bootstrap, wanted, options)


def run(bootstrap, wanted, options):
    if options.record:
        record(bootstrap, wanted, options.jobs, options.record)
        return 0
    return 1 if compare(bootstrap, wanted, options.jobs, options) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
