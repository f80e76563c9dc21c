"""The installed completion, as a user meets it: bash in a terminal, and the tab key."""

import os
import pty
import re
import subprocess
from pathlib import Path

import pytest

from tests.support.builds import binary

NAME = "iggy-gateway-kafka"
LIST_AND_PRINT = b"\x1b*\x01echo '<'\x05'>'\n"  # readline's insert-completions, then the line between marks


@pytest.fixture(scope="module")
def complete(tmp_path_factory):
    folder = tmp_path_factory.mktemp("completion")
    subprocess.run(["cmake", "--install", Path(binary()).parent, "--component", "manual", "--prefix", folder], check=True)
    (folder / "start").write_text(f"source share/bash-completion/completions/{NAME}\n")
    (folder / "admin.properties").touch()

    def words_after(typed):
        ours, theirs = pty.openpty()
        variables = {"PATH": os.environ["PATH"], "TERM": "dumb", "INPUTRC": os.devnull, "HISTFILE": os.devnull}
        with subprocess.Popen(["bash", "--rcfile", "start", "-i"], cwd=folder, env=variables, stdin=theirs, stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, text=True, start_new_session=True) as shell:
            os.write(ours, f"{NAME} {typed}".encode() + LIST_AND_PRINT + b"exit\n")
            printed = shell.communicate(timeout=60)[0]
        os.close(ours)
        os.close(theirs)

        kept = re.sub(r"[^ =]*$", "", typed)
        return set(printed.strip().removeprefix(f"<{NAME} {kept}").removesuffix(">").split())

    return words_after


def help_of(*words):
    return subprocess.check_output([binary(), *words, "--help"], text=True, env={})


def options_in(text):
    return set(re.findall(r"^  (--[\w.-]+)", text, re.M))


def test_each_command_and_each_of_its_options_is_offered(complete):
    commands = re.findall(r"^  ([a-z]+(?: [a-z]+)?)(?: \S+)?  ", help_of().split("\n\n")[2], re.M)
    assert {"users add", "backup", "verify", "restore", "configs", "consume"} <= set(commands)
    assert complete("") == {command.split()[0] for command in commands}
    assert complete("--") == options_in(help_of())

    for command in commands:
        text = help_of(*command.split())
        settings = options_in(help_of()) if "the server's settings;" in text else {"--help"}
        assert complete(f"{command} --") == options_in(text) | settings, command


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("con", "configs consume"),
        ("users ", "list add grant revoke passwd delete"),
        ("users p", "passwd"),
        ("topics --create --rep", "--replication-factor"),
        ("--backend ", "embedded iggy stub"),
        ("--backend=", "embedded iggy stub"),
        ("backup --sasl-enabled=t", "true"),
        ("acls --command-config ad", "admin.properties"),
        ("acls --command-config=ad", "admin.properties"),
        ("restore sh", "share"),
    ],
)
def test_commands_choices_and_files(complete, typed, offered):
    assert complete(typed) == set(offered.split())
