"""librdkafka loses a result, or never finishes stopping something. The import does not wait for ever."""

import os

import pytest

from tests.operations.migration.sample_topics import fill, numbered
from tests.operations.migration.test_outages import fill_orders, has_orders
from tests.support.preload import compile_library

pytestmark = pytest.mark.release("upgrades", builds=["release", "asan"])

TIME_TYPE = "message.timestamp.type"


@pytest.fixture
def stuck(tmp_path):
    """stuck(what does not stop): the variables of an import."""
    library = compile_library("operations/migration/stuck_library", tmp_path)
    variables = os.environ | {"LD_PRELOAD": library, "ASAN_OPTIONS": "verify_asan_link_order=0"}
    return lambda kind: variables | {"STUCK": kind}


def test_a_copy_goes_on_without_the_result_and_the_consumer(whole, stuck):
    fill_orders(whole.source)
    output = whole.run(env=stuck("consumer"))

    assert "the source does not list all its groups: Local: Timed out" in output
    assert has_orders(whole)


@pytest.mark.parametrize("kind", ["producer", "partition"])
def test_a_hang_that_cannot_be_left_behind_ends_the_import(whole, stuck, kind):
    fill_orders(whole.source)
    fill(whole.source, "stamped", numbered(3), config={TIME_TYPE: "LogAppendTime"})

    output = whole.run("--timeout=15", code=1, env=stuck(kind))
    assert "error: librdkafka hangs. Run the same command again before applications use the target" in output
    assert whole.target.config("stamped")[TIME_TYPE] == "CreateTime"

    whole.run()
    assert has_orders(whole)
    assert whole.target.config("stamped")[TIME_TYPE] == "LogAppendTime"


def test_a_step_of_the_clock_is_no_hang(whole, stuck):
    fill_orders(whole.source)
    whole.run(env=stuck("clock"))
    assert has_orders(whole)
