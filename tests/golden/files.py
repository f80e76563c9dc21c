"""Reads and writes the recordings of this directory, compressed or not."""

import gzip
from pathlib import Path

GOLDEN = Path(__file__).parent


def read(path: Path) -> list[str]:
    if not path.exists():
        return []

    data = path.read_bytes()
    return (gzip.decompress(data) if path.suffix == ".gz" else data).decode().splitlines()


def write(path: Path, lines: list[str]) -> None:
    """Leaves a file with these lines as it is, because another zlib may compress them differently."""
    before = read(path)
    print(f"{path.name}: {len(set(lines) - set(before))} lines added, {len(set(before) - set(lines))} removed")

    if lines != before:
        data = "".join(f"{line}\n" for line in lines).encode()
        path.write_bytes(gzip.compress(data, mtime=0) if path.suffix == ".gz" else data)
