"""The command iggy-gateway-kafka. The program replaces this process, and so receives its signals."""

import os
import signal
import sys

from . import PROGRAM

# The wheel's OpenSSL is Debian's, and looks for the system's authorities only in this folder.
OPENSSL_AUTHORITIES = "/usr/lib/ssl/certs"
OTHER_AUTHORITIES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
                     "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem")


def main() -> None:
    # Python ignores these signals, and the program would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)

    if not os.path.isdir(OPENSSL_AUTHORITIES) and "SSL_CERT_DIR" not in os.environ:
        if found := next(filter(os.path.isfile, OTHER_AUTHORITIES), None):
            os.environ.setdefault("SSL_CERT_FILE", found)

    os.execv(PROGRAM, [PROGRAM.name, *sys.argv[1:]])


if __name__ == "__main__":
    main()
