"""`bench/run --headline`: long runs with Kafka's Java clients and librdkafka (../README.md). It builds on ../compare.

rows            what is measured, and the goals
sites           the servers of a run, and the delay in front of them
loads           the course of a run; Clients.java has its clients
services        the course of a run with many small services; services.c has its clients
perf_test       the course of a run with Kafka's own performance tools; Tools.java calls them
spread          the course of a run in which many producers write to thousands of partitions
jvm             the process of Clients.java or Tools.java
costs           CPU time, memory and disk bytes of a run
guarantees      which servers promise the same, in these rows and in the short ones
report          text for a terminal, also of the short rows; page has the Markdown
chart           what the chart of the README shows; picture draws it
"""
