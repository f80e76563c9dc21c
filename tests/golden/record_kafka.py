"""Writes kafka.jsonl.gz, records.jsonl.gz and defaults.txt with Kafka's own codec.

Only the keys, names and versions come from src/wire/messages. All fields and defaults come from kafka-clients.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from tests import ROOT, TESTS
from tests.golden.files import GOLDEN, write
from tests.support.peers import HOME, need

LIBRARIES = Path(HOME) / "kafka/libs"
REQUEST = re.compile(r"^REQUEST\((\w+)_req,\s*KEY\((\d+)\),\s*VERSIONS\((\d+),\s*(\d+)\)", re.M)

Json = dict[str, Any]


class Api(NamedTuple):
    key: int
    name: str
    versions: range


def our_apis() -> list[Api]:
    text = "\n".join(path.read_text() for path in ROOT.glob("src/wire/messages/*.def"))
    rows = REQUEST.findall(text)
    return sorted(Api(int(key), name, range(int(first), int(last) + 1)) for name, key, first, last in rows)


def descriptions() -> dict[tuple[int, str], Json]:
    """Kafka's message descriptions, by API key and "request" or "response"."""
    need("kafka")
    (library,) = LIBRARIES.glob("kafka-clients-*.jar")
    with zipfile.ZipFile(library) as jar:
        names = [name for name in jar.namelist() if name.endswith(("Request.json", "Response.json"))]
        texts = [jar.read(name).decode() for name in names]

    messages = [json.loads(re.sub(r"^\s*//.*", "", text, flags=re.M)) for text in texts]
    return {(message["apiKey"], message["type"]): message for message in messages}


def includes(versions: str, version: int) -> bool:
    """`versions` has Kafka's notation: "3", "3-5", "3+" or "none"."""
    bounds = [int(number) for number in re.findall(r"\d+", versions)]
    return bool(bounds) and bounds[0] <= version and (versions.endswith("+") or version <= bounds[-1])


def defaults(message: Json, fields: list[Json], path: str, versions: range) -> Iterator[str]:
    """The lines of defaults.txt for these fields, and for the structs in them."""
    shared = {struct["name"]: struct["fields"] for struct in message.get("commonStructs", [])}

    for field in fields:
        if not any(includes(field.get("versions") or field["taggedVersions"], one) for one in versions):
            continue

        name = path + "." + re.sub(r"(?<!^)(?=[A-Z])", "_", field["name"]).lower()
        members = field.get("fields") or shared.get(field["type"].removeprefix("[]"), [])
        is_struct = members and not field["type"].startswith("[]")  # an absent struct is always NULL in C
        default = str(field.get("default", "")).lower()

        if default not in ("", "0", "false") and not is_struct:
            value = {"null": "null", "true": "1"}.get(default) or int(default, 0)
            yield f"{name} {value}"
        yield from defaults(message, members, name, versions)


def run_java(classes: str, *arguments: str) -> list[str]:
    options = [
        "-Dfile.encoding=UTF-8",
        "-Dstdout.encoding=UTF-8",
        f"-Dlog4j2.configurationFile={TESTS}/peers/kafka/log4j2.properties",
    ]
    command = ["java", *options, "-cp", f"{LIBRARIES}/*:{classes}", *arguments]
    return subprocess.check_output(command, encoding="utf-8").splitlines()


def record(apis: list[Api]) -> dict[str, list[str]]:
    """The lines of each file."""
    described = descriptions()
    default_lines: list[str] = []
    for api in apis:
        valid = described.get((api.key, "request"), {}).get("validVersions", "none")
        if unknown := [version for version in api.versions if not includes(valid, version)]:
            sys.exit(f"{api.name}: kafka-clients lacks version {unknown[0]} of key {api.key}; it has {valid}")

        for kind, suffix in (("request", "req"), ("response", "res")):
            message = described[api.key, kind]
            default_lines += defaults(message, message["fields"], f"{api.name}_{suffix}", api.versions)

    with tempfile.TemporaryDirectory() as classes:
        options = ["-encoding", "UTF-8", "-proc:none", "-cp", f"{LIBRARIES}/*", "-d", classes]
        subprocess.run(["javac", *options, *GOLDEN.glob("java/*.java")], check=True)

        versions = [f"{api.key}:{version}" for api in apis for version in api.versions]
        return {
            "kafka.jsonl.gz": run_java(classes, "Messages", *versions),
            "records.jsonl.gz": run_java(classes, "Batches"),
            "defaults.txt": default_lines,
        }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--describe", type=int, metavar="KEY", help="only print Kafka's description of this API")
    key = parser.parse_args().describe

    if key is None:
        for name, lines in record(our_apis()).items():
            write(GOLDEN / name, lines)
        return

    described = descriptions()
    if (key, "request") not in described:
        sys.exit(f"kafka-clients has no API with the key {key}")
    print(json.dumps([described[key, "request"], described[key, "response"]], indent=2))


if __name__ == "__main__":
    main()
