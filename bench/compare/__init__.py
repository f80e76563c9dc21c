"""`bench/run` without an address: starts Apache Kafka and our servers, and compares them (../README.md).

options, rows   what is measured, and the goals
servers, loads  the processes on both sides
rounds          the order of the runs, and the quiet between them
results         ratios and verdicts; report and chart show them
"""
