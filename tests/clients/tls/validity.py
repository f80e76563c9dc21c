"""Files of certificates, and a client that tries one."""

import contextlib
import ssl
from pathlib import Path

from tests.clients.tls.clients import Trust
from tests.support.kwire import Conn

REFUSALS = ssl.SSLError, ConnectionError  # a timeout is none
DAY_MINUTES = 24 * 60


def joined(path, *parts):
    """Writes the parts, which are bytes or the names of files."""
    path.write_bytes(b"".join(part if isinstance(part, bytes) else Path(part).read_bytes() for part in parts))
    return str(path)


class Visitor:
    """A client that resumes its last session if the server allows that."""

    def __init__(self, ca, own, version=ssl.TLSVersion.TLSv1_3):
        self.context, self.session = Trust(ca, own).context(), None
        self.context.maximum_version = version

    def visit(self, server):
        with contextlib.closing(Conn(server.bootstrap, timeout=60)) as conn, contextlib.suppress(*REFUSALS):
            conn.s = self.context.wrap_socket(conn.s, server_hostname="localhost", session=self.session)
            conn.rq("ApiVersions", 0, {})
            self.session = conn.s.session
            return "resumed" if conn.s.session_reused else "accepted"
        return "refused"
