"""The smallest import, for an installed program."""

import subprocess

from tests.support.migration import Side
from tests.support.server import Server


def assert_imports(program, folder):
    """The program serves both sides, and copies a record between them."""
    with Server(program=program) as source, Server(program=program) as target:
        Side(source.bootstrap).write("old", [{"value": b"tea"}])
        command = [program, "import", "--from", source.bootstrap, "--to", target.bootstrap]
        subprocess.run(command, cwd=folder, env={}, check=True, timeout=300)

        (records,) = Side(target.bootstrap).read("old")
        assert [content[1] for _, content in records] == [b"tea"]
