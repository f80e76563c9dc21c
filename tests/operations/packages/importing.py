"""The smallest use of the commands with librdkafka, for an installed program."""

import subprocess

from tests.support.deployment import deployment
from tests.support.migration import Side


def assert_imports(program, folder):
    """The program serves both sides, copies a record between them, and shows the copy."""
    with deployment("embedded", program=program) as source, deployment("embedded", program=program) as target:
        Side(source.bootstrap).write("old", [{"value": b"tea"}])
        command = [program, "import", "--from", source.bootstrap, "--to", target.bootstrap]
        subprocess.run(command, cwd=folder, env={}, check=True, timeout=300)

        (records,) = Side(target.bootstrap).read("old")
        assert [content[1] for _, content in records] == [b"tea"]

        def output(line):
            return subprocess.check_output([program, *line.split(), "--bootstrap-server", target.bootstrap], env={}, text=True, timeout=300)

        assert output("topics --list") == "old\n"
        assert output("groups --reset-offsets --group g --topic old --to-latest --export") == "old,0,1\n"
