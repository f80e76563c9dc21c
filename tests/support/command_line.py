"""Our binary with options, as a user types them. Variables are named without IGGY_KAFKA_."""

import subprocess

from tests.support.builds import binary
from tests.support.server import Server, environment


def without_default_ports(options, variables):
    """The variables, and off for listeners that the test does not name: another server may use their default ports."""

    def named(*names):
        return any(option.startswith(names) for option in options)

    if named("--check-", "--help", "--version"):
        return variables

    off = {} if named("--http-addr") else {"HTTP_ADDR": "off"}
    elsewhere = variables.get("BACKEND", "embedded") != "embedded" or "BRIDGE_ENABLED" in variables
    if not elsewhere and not named("--backend", "--bridge-enabled", "--iggy-listen-addr"):
        off["IGGY_LISTEN_ADDR"] = "off"
    return off | variables


def run(*options, cwd=None, **variables):
    """Runs it to its end."""
    env = environment(without_default_ports(options, variables))
    return subprocess.run([binary(), *options], env=env, cwd=cwd, timeout=20, capture_output=True, text=True, check=False)


def serve(folder, *options, **variables):
    """A started Server without the usual variables. It works in the folder, and its log has only stderr."""
    unset = dict.fromkeys(["AUTO_CREATE_TOPICS", "BIND_ADDR", "DATA_DIR", "HTTP_ADDR", "IGGY_LISTEN_ADDR"])
    options = ["--bind-addr=127.0.0.1:0", f"--data-dir={folder}/data", *options]

    server = Server(str(folder), options=options, **(unset | without_default_ports(options, variables)))
    server.log_path = f"{folder}.log"  # the folder holds only what the program creates
    return server.start(["sh", "-c", 'cd "$0" && exec "$@" >/dev/null', folder])
