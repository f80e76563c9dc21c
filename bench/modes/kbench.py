"""Loads from librdkafka (../kbench.c) on any Kafka server."""

import subprocess

from compare import HOME

from .rows import Figures

KBENCH = f"{HOME}/bin/kbench"
CLIENT_SECONDS_MAX = 400


def client(*words: object) -> Figures:
    """The line of key=value that a load generator prints."""
    command = [str(word) for word in words]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=CLIENT_SECONDS_MAX)
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)}: status {done.returncode}: {done.stdout.strip()}")

    pairs = (word.partition("=") for word in done.stdout.split())
    return {key: float(value) for key, _, value in pairs if value[:1].isdigit()}
