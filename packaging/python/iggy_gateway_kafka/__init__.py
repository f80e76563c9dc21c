"""A Kafka server for tests: `with KafkaServer() as server`, or the pytest fixture `kafka_server`."""

from ._server import PROGRAM, KafkaServer, ServerError

__all__ = ["PROGRAM", "KafkaServer", "ServerError"]
