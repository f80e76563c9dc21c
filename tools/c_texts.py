"""Reads the texts of the C sources, for the checks that compare them with a document."""

import re
from collections.abc import Iterator
from pathlib import Path

STRING = r'"(?:\\.|[^"\\\n])*"'
LITERAL = rf"{STRING}|'(?:\\.|[^'\\\n])*'"

HEADER_MACROS = {
    "CONFIG_PREFIX": '"IGGY_KAFKA_"',
    "LOG_TOPIC": '"cluster_log"',
    "PRId64": '"d"',
}


def simplified(code: str) -> str:
    """The code without comments, with its macros for texts expanded, and with adjacent strings joined."""
    code = re.sub(rf"({LITERAL})|/\*.*?\*/|\\\n", lambda m: m[1] or "", code, flags=re.S)

    macros = HEADER_MACROS | dict(re.findall(r'^#define (\w+) +((?:\w+ )?".*") *$', code, re.M))
    code = re.sub(r"^#.*", "", code, flags=re.M)
    code = re.sub(rf"{LITERAL}|\b[A-Z]\w+", lambda m: macros.get(m[0], m[0]), code)

    def joined(run: re.Match[str]) -> str:
        return '"' + "".join(part[1:-1] for part in re.findall(STRING, run[1])) + '"' if run[1] else run[0]

    return re.sub(rf"({STRING}(?:\s*{STRING})+)|{LITERAL}", joined, code)


def sources(root: Path) -> Iterator[tuple[str, str]]:
    """The path below src/ and the simplified code of each file that is no test."""
    for file in sorted(root.glob("src/**/*.c")):
        path = file.relative_to(root / "src")
        if not path.stem.endswith("_test") and "testing" not in path.parts:
            yield path.as_posix(), simplified(file.read_text(encoding="utf-8"))


def strings(code: str) -> list[str]:
    return [text[1:-1].replace('\\"', '"') for text in re.findall(LITERAL, code) if text[0] == '"']


def arguments(code: str, start: int) -> list[str]:
    """The parts between the commas, from start up to the bracket that closes the list."""
    found = []
    depth = 0

    for token in re.compile(LITERAL + r"|[(){},]").finditer(code, start):
        if depth == 0 and token[0] in ",)}":
            found.append(code[start : token.start()].strip())
            start = token.end()

        depth += (token[0] in "({") - (token[0] in ")}")
        if depth < 0:
            break

    return found
