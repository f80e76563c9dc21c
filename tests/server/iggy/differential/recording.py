"""The results of Apache's server for one seed. A file has a line for each call: its hash, and JSON."""

import json
from pathlib import Path
from typing import Any

from tests.server.iggy.differential import steps
from tests.server.iggy.differential.calls import Call
from tests.server.iggy.differential.sides import apache_side
from tests.support.wire import xxh32

FOLDER = Path(__file__).with_name("recorded")
RECORDED = (0, 1, 2)  # the seeds in FOLDER
CALLS = 500  # of each, at least

Results = list[tuple[Call, Any]]


class Outdated(Exception):
    """The generator no longer makes the calls of a recording."""


def path_of(folder: Path, seed: int) -> Path:
    return folder / f"seed-{seed}.txt"


def _mark(call: Call) -> str:
    return f"{xxh32(str(call).encode()) & 0xFFFF:04x}"


def record(seed: int, calls: int, folder: str, program: str | None = None) -> Results:
    """Starts Apache's server in a new folder."""
    results: Results = []

    with apache_side(folder, program) as side:

        def answer(call: Call) -> Any:
            try:
                results.append((call, side.perform(call)))
            except Exception as error:
                raise RuntimeError(f"Apache's server, seed {seed}, call {len(results) + 1}: {call}") from error
            return results[-1][1]

        steps.play(seed, calls, answer)

    return results


def write(path: Path, results: Results) -> None:
    lines = (f"{_mark(call)} {json.dumps(result, ensure_ascii=False, separators=(',', ':'))}\n" for call, result in results)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(lines), encoding="utf-8")


def read(path: Path, seed: int, calls: int) -> Results:
    """The generator makes the calls again from the results, without a server."""
    lines = path.read_text(encoding="utf-8").splitlines()
    results: Results = []
    advice = f"{path} is from another version of the generator, or for another number of calls. Record it again (tests/golden/README.md)"

    def answer(call: Call) -> Any:
        mark, _, result = lines[len(results)].partition(" ") if len(results) < len(lines) else ("", "", "")
        if mark != _mark(call):
            raise Outdated(f"{advice}: line {len(results) + 1} is not for {call}")
        results.append((call, json.loads(result)))
        return results[-1][1]

    steps.play(seed, calls, answer)
    if len(results) < len(lines):
        raise Outdated(f"{advice}: the calls end at line {len(results)}")
    return results
