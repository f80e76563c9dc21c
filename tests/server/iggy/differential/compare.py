"""Repeats the calls on the embedded log, and collects how its results differ from those of Apache's server."""

import collections
import json
from collections.abc import Iterator
from typing import Any

from tests.server.iggy.differential import accepted
from tests.server.iggy.differential.calls import Call, is_refusal
from tests.server.iggy.differential.recording import Results
from tests.server.iggy.differential.sides import log_side

SHOWN = 300  # characters of a call or a result
READS = ("get_", "has_", "sync_", "poll_by_time")


def differences(apache: Any, log: Any, field: str = "") -> Iterator[tuple[str, str]]:
    """Each field that differs, and its two values. So an accepted field hides no other."""
    if isinstance(apache, dict) and isinstance(log, dict):
        for key in apache | log:
            yield from differences(apache.get(key), log.get(key), f"{field} {key}".lstrip())
    elif apache == log:
        return
    elif is_refusal(apache) or is_refusal(log):
        yield " / ".join(result if is_refusal(result) else "ok" for result in (apache, log)), ""
    else:
        yield field or "result", f" {json.dumps(apache)} / {json.dumps(log)}"


class Findings:
    """Of any number of seeds."""

    def __init__(self) -> None:
        self.calls: collections.Counter[tuple[str, bool]] = collections.Counter()  # by command and Apache's refusal
        self.accepted: collections.Counter[str] = collections.Counter()  # by pattern
        self.kinds: collections.Counter[str] = collections.Counter()  # of the other differences
        self.examples: dict[str, str] = {}
        self.ignored = 0  # calls to a topic whose state had diverged

    def add(self, kind: str, example: str) -> None:
        self.kinds[kind] += 1
        self.examples.setdefault(kind, example)

    def judge(self, where: str, call: Call, apache: Any, log: Any) -> bool:
        """False if a difference is not accepted."""
        if call.is_counted:
            self.calls[call.command, is_refusal(apache)] += 1
        is_right = True

        for field, values in differences(apache, log):
            if pattern := accepted.pattern_for(f"{call.kind}: {field}{values}"):
                self.accepted[pattern] += 1
                continue
            lines = (f"{where}, {call}", f"Apache: {json.dumps(apache)}", f"log:    {json.dumps(log)}")
            self.add(f"{call.kind}: {field}", values[:SHOWN] + "".join(f"\n        {line[:SHOWN]}" for line in lines))
            is_right = False

        return is_right

    def report(self) -> str:
        return "\n".join(f"{count:5}  {kind}{self.examples[kind]}" for kind, count in sorted(self.kinds.items()))

    def summary(self) -> str:
        commands = sorted({command for command, _ in self.calls})
        rows: collections.Counter[str] = collections.Counter()
        for pattern, count in self.accepted.items():
            rows[accepted.patterns()[pattern]] += count

        refused = sum(count for (_, is_refused), count in self.calls.items() if is_refused)
        return "\n".join([
            "succeeded/refused: " + ", ".join(f"{command} {self.calls[command, False]}/{self.calls[command, True]}" for command in commands),
            "accepted differences: " + ", ".join(f"{row} {count}" for row, count in sorted(rows.items())),
            f"{self.calls.total() - refused} calls succeeded, {refused} were refused, and {self.ignored} were not compared after a difference",
            f"{len(self.kinds)} kinds of difference are not accepted",
        ])  # fmt: skip


def compare(seed: int, results: Results, folder: str, findings: Findings, program: str | None = None) -> None:
    """Starts the log in a new folder. After a change with another result, the calls to that topic are not
    compared until it is recreated: they would only repeat the difference."""
    diverged = set()

    with log_side(folder, program) as side:
        for number, (call, apache) in enumerate(results, 1):
            where, topic = f"seed {seed}, call {number}", call.target and call.target.topic and call.target.names
            try:
                log = side.perform(call)
            except Exception as error:
                raise RuntimeError(f"the log, {where}: {call}") from error

            if call.command == "create_topic" and not is_refusal(log):
                diverged.discard(topic)
            if topic in diverged:
                findings.ignored += 1
            elif not findings.judge(where, call, apache, log):
                has_changed = not call.command.startswith(READS) and not (is_refusal(apache) and is_refusal(log))
                if topic and has_changed:
                    diverged.add(topic)
