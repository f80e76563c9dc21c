"""Runs a command of ours that is a Kafka client."""

import subprocess

from tests.operations.migration.secured import login
from tests.support.builds import binary
from tests.support.server import environment


def start(side, *words, **streams):
    streams = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE) | streams
    command = [binary(), *words, "--bootstrap-server", side.bootstrap]
    return subprocess.Popen(command, env=environment({}), bufsize=0, **streams)


def run(side, *words, content=None, code=0, **streams):
    """stdout and stderr as texts."""
    with start(side, *words, **streams) as process:
        try:
            output, errors = process.communicate(content, 120)
        finally:
            process.kill()
    assert process.returncode == code, (output, errors)
    return output.decode(), errors.decode()


def as_user(folder, user):
    """The option for a user of secured_server."""
    (folder / user).write_text("".join(f"{key}={value}\n" for key, value in login(user).items()))
    return f"--command-config={folder / user}"


def values(side, topic):
    return [content[1] for partition in side.read(topic) for _, content in partition]
