"""Which servers promise the same in a row, and so which of their ratios to Kafka is at equal guarantees."""

from compare import rows as short_rows

from . import rows

SYNCING = ("kafka-sync", "log", "control-log", "old-log", "bridge-sync")  # before they answer acks=all
WITH_ACKS_ALL = {row.title for row in rows.ROWS if row.has_acks_all}
WITH_ACKS_ALL |= {row.title for row in short_rows.ROWS if row.has_acks_all}
WITH_FRESH_READS = {row.title for row in rows.ROWS if row.has_fresh_reads}


def waits_for_disk(title: str, server: str) -> bool:
    """Whether the server's result in the row with this title includes its syncs."""
    return (title in WITH_ACKS_ALL and server in SYNCING) or (title in WITH_FRESH_READS and server == "log")


def equal_peer(title: str, server: str) -> str:
    """The Kafka that promises what the server does in this row."""
    return "kafka-sync" if waits_for_disk(title, server) else "kafka"
