"""tests/python against_server.py ADDRESS [USER PASSWORD] [CLIENT-REGEX] [SCENARIO-REGEX]   all Kafka clients through a gateway in front of a running Iggy server

Starts the gateway's binary (IGGY_KAFKA_BIN, default build/release/iggy-gateway-kafka) with BACKEND=iggy, runs tests/clients/matrix/run.py on it, and prints what
failed or differs from Apache Kafka. Topics are made in the stream STREAM (default kafka-clients), and stay there. USER and PASSWORD: iggy and iggy unless given.
Exit 1: something failed; 2: usage. Not part of ./test: it needs a server that somebody started.
env: PAR=6 clients at a time; KEEP=DIR keeps logs and transcript.
"""

import os
import sys
import tempfile

from tests.clients.matrix import compare
from tests.support.bridge import gateway


def main():
    address, *rest = sys.argv[1:] or [""]
    if ":" not in address or len(rest) == 1:
        print(__doc__, file=sys.stderr)
        return 2
    user, password, *selection = rest or ["iggy", "iggy"]
    logs = os.environ.get("KEEP") or tempfile.mkdtemp(prefix="against-")
    os.makedirs(logs, exist_ok=True)
    stream = os.environ.get("STREAM", "kafka-clients")
    with gateway(address, logs, IGGY_USERNAME=user, IGGY_PASSWORD=password, IGGY_STREAM=stream) as one:
        facts, wrong, summary = compare.observe(one.bootstrap, selection, logs)
    wrong += compare.differences(compare.recorded(*selection), facts, compare.exceptions("bridge-0.12"))[0]
    for text in wrong:
        print(text)
    print(f"{summary}, {len(facts)} facts, logs in {logs}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
