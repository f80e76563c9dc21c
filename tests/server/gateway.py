"""The gateway's binary as a process: run it to its end, or start it and read its log lines."""
import os
import re
import signal
import subprocess

from tests.support.builds import binary

WAIT_SECS = 20


def environment(variables):
    """Ours without any IGGY_KAFKA_ variable, and these. None: not set."""
    clean = {k: v for k, v in os.environ.items() if not k.startswith("IGGY_KAFKA_") and k != "NOTIFY_SOCKET"}
    return clean | {k if k == "NOTIFY_SOCKET" else "IGGY_KAFKA_" + k: v for k, v in variables.items() if v is not None}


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
    """Run it to its end; variables by their names without IGGY_KAFKA_."""
    variables = without_default_ports(options, variables)
    return subprocess.run([binary(), *options], env=environment(variables), cwd=cwd, timeout=WAIT_SECS,
                          capture_output=True, text=True, check=False)


class Gateway:
    """A gateway that serves, on a free port; ends with the with block."""

    def __init__(self, folder, *options, **variables):
        command = [binary(), "--bind-addr=127.0.0.1:0", f"--data-dir={folder}/data", *options]
        variables = without_default_ports(options, variables)
        self.process = subprocess.Popen(command, env=environment(variables), cwd=folder, text=True, stderr=subprocess.PIPE)
        self.lines = []
        try:
            self.ready = self.wait_for_line("listening for Kafka clients")
            self.port = int(re.search(r'address"?[=:]"?127\.0\.0\.1:(\d+)', self.ready)[1])
        except BaseException:
            self.__exit__()
            raise

    def wait_for_line(self, text):
        for line in self.process.stderr:
            self.lines.append(line)
            if text in line:
                return line
        raise AssertionError(f"it ended without saying {text!r}: {self.lines}")

    def send_signal(self, number):
        self.process.send_signal(number)

    def wait(self):
        """Its exit code, and all lines it wrote in lines."""
        self.lines += self.process.stderr.readlines()
        return self.process.wait(timeout=WAIT_SECS)

    def stop(self):
        self.send_signal(signal.SIGTERM)
        return self.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        self.process.stderr.close()
