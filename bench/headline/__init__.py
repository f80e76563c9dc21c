"""`bench/run --headline`: long runs with Kafka's Java clients (../README.md). It builds on ../compare.

rows            what is measured, and the goals
sites           the servers of a run, and the delay in front of them
loads           the course of a run; Clients.java has its clients
report          text, Markdown, and the chart of the README
"""
