"""SIGHUP, and what the log says to it."""

import signal

GOOD = '"read the TLS files again for new connections"'
BAD = '"can\'t use the new TLS files, so the old certificate stays in use"'
OFF = '"signal ignored: TLS is off"'


def hang_up(server, line):
    """SIGHUP, and the log says line."""
    before = server.log().count(line)
    server.process.send_signal(signal.SIGHUP)
    server.wait_for_line(line, before + 1)
