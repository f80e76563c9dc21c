"""The smallest use of the commands with librdkafka, for an installed program."""

import subprocess

from tests.support.deployment import deployment
from tests.support.migration import Side


def assert_imports(program, folder):
    """The program serves both sides, creates a topic, copies its record between them, shows the copy, and adds a record."""

    def output(server, line, **options):
        command = [program, *line.split(), "--bootstrap-server", server.bootstrap]
        return subprocess.check_output(command, cwd=folder, env={}, text=True, timeout=300, **options)

    settings = {"program": program, "AUTO_CREATE_TOPICS": None}
    with deployment("embedded", **settings) as source, deployment("embedded", **settings) as target:
        assert output(source, "topics --create --topic old") == "Created topic old.\n"
        Side(source.bootstrap).write("old", [{"value": b"tea"}])
        command = [program, "import", "--from", source.bootstrap, "--to", target.bootstrap]
        subprocess.run(command, cwd=folder, env={}, check=True, timeout=300)

        (records,) = Side(target.bootstrap).read("old")
        assert [content[1] for _, content in records] == [b"tea"]

        assert output(target, "topics --list") == "old\n"
        assert output(target, "groups --reset-offsets --group g --topic old --to-latest --export") == "old,0,1\n"

        output(target, "produce --topic old", input="milk\n")
        assert output(target, "consume --topic old --from-beginning --max-messages 2") == "tea\nmilk\n"
