"""The fixture kafka_server. pytest finds this module by the entry point in pyproject.toml."""

from collections.abc import Iterator

import pytest

from . import KafkaServer


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "kafka_server(**settings): settings for the fixture kafka_server")


@pytest.fixture
def kafka_server(request: pytest.FixtureRequest) -> Iterator[KafkaServer]:
    """A new Kafka server for one test, at `kafka_server.bootstrap_servers`.

    `@pytest.mark.kafka_server(default_partitions=3)` on the test, its class or its module changes settings.
    """
    settings = {}
    for node in request.node.listchain():  # the test comes last, and so wins over its class and module
        for marker in node.own_markers:
            if marker.name == "kafka_server":
                if marker.args:
                    raise TypeError("the marker kafka_server takes only keywords: default_partitions=3")
                settings.update({name.lower(): value for name, value in marker.kwargs.items()})

    with KafkaServer(**settings) as server:
        yield server
    request.node.add_report_section("teardown", "kafka_server log", server.log)
