"""`bench/run` without a mode: starts Apache Kafka and our servers, and compares them (README.md).

options, rows   what is measured, and the goals
servers, loads  the processes on both sides; followers are the consumers of the light loads
meter           CPU time, memory, and the traffic between a gateway and Iggy
rounds          the order of the runs, and the quiet between them
results         ratios and verdicts; ../headline/report.py shows them
command         the course of a call, which ../headline and ../bystander share
method          the rounds, ratios and goals that the other modes of bench/run use too
"""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
HOME = os.environ.get("PEERS_HOME", os.path.expanduser("~/.cache/iggy-gateway-kafka/peers"))
