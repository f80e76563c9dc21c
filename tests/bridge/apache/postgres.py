"""Debian's PostgreSQL on 127.0.0.1, with a temporary data directory."""

import contextlib
import os
import pwd
import secrets
import signal
import subprocess
import tempfile
from pathlib import Path

from tests.support.server import reserve_port
from tests.support.wait import wait_until


def program(name):
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    if not found:
        raise RuntimeError("this test needs Debian's package postgresql")
    return found[-1].with_name(name)


def query(url, sql):
    """The rows, as lists of texts."""
    command = [program("psql"), "--no-psqlrc", "--no-align", "--tuples-only", "--field-separator=\t", "-c", sql, url]
    return [line.split("\t") for line in subprocess.check_output(command, env={}, text=True).splitlines()]


@contextlib.contextmanager
def database():
    """Yields the URL of an empty database. The server logs to the test's output."""
    # PostgreSQL refuses to run as root, and another user cannot enter the folders of pytest.
    with tempfile.TemporaryDirectory(prefix="postgres-", dir="/tmp") as folder, reserve_port() as holder:
        port, password = holder.getsockname()[1], secrets.token_hex()
        Path(folder, "password").write_text(password)
        how = {"cwd": folder, "env": {}}
        if os.geteuid() == 0:
            user = pwd.getpwnam("nobody")
            how |= {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
            for path in folder, Path(folder, "password"):
                os.chown(path, user.pw_uid, user.pw_gid)

        options = ["--username=test", "--auth=scram-sha-256", "--pwfile=password", "--encoding=UTF8", "--no-sync"]
        subprocess.run([program("initdb"), *options, "data"], stdout=subprocess.DEVNULL, check=True, **how)

        url = f"postgresql://test:{password}@127.0.0.1:{port}/postgres"
        options = ["--listen_addresses=127.0.0.1", f"--port={port}", "--unix_socket_directories=", "--fsync=off"]
        with subprocess.Popen([program("postgres"), "-D", "data", "--log_min_messages=fatal", *options], **how) as server:

            def is_ready():
                assert server.poll() is None, "PostgreSQL has ended"
                return subprocess.call([program("pg_isready"), "--quiet", "-d", url], env={}) == 0

            try:
                wait_until(is_ready, "PostgreSQL starts", pause=0.2)
                yield url
            finally:
                server.send_signal(signal.SIGQUIT)
