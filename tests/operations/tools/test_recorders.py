"""The recorders of tests/golden produce the recordings beside them."""

import json

import pytest

from tests.golden import record_iggy, record_kafka
from tests.golden.files import GOLDEN, read
from tests.support.sdk import SDKS


def rows_of(path):
    return [json.loads(line) for line in read(path)]


def commands_in(rows):
    return {record_iggy.command_of(bytes.fromhex(row["hex"])) for row in rows if row["direction"] == "c2s"}


@pytest.mark.build(None)
@pytest.mark.release("packages")
def test_kafkas_codec_writes_the_recorded_messages():
    recorded = record_kafka.record(record_kafka.our_apis())
    stale = [name for name, lines in recorded.items() if lines != read(GOLDEN / name)]
    assert not stale, "run tests/python tests/golden/record_kafka.py"


@pytest.mark.build(None)
def test_a_version_that_kafka_lacks_is_named():
    with pytest.raises(SystemExit, match="heartbeat: kafka-clients lacks version 99"):
        record_kafka.record([record_kafka.Api(12, "heartbeat", range(99, 100))])


@pytest.mark.build(None)
def test_the_iggy_batches_are_those_of_the_recorded_frames():
    assert list(record_iggy.extract_batches(rows_of(record_iggy.FRAMES))) == rows_of(record_iggy.BATCHES)


@pytest.mark.parametrize("sdk", SDKS)
def test_a_new_session_has_the_recorded_commands_of_its_protocol(sdk, deploy):
    session = record_iggy.record(sdk, deploy("embedded", iggy=True).iggy_address, "new")
    recorded = commands_in(row for row in rows_of(record_iggy.FRAMES) if row["version"] == session[0]["version"])

    # The SDK cancels a fetch only if one is still waiting when its reader closes.
    assert recorded and recorded - commands_in(session) <= {"cancel_deferred_request"}
    assert {batch["sent"] for batch in record_iggy.extract_batches(session)} == {True, False}
