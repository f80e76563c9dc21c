"""The comparison of compare.py as a test."""

import pytest

from tests.server.probes import compare

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]


def test_answers_differ_from_kafka_only_where_a_rule_says_so():
    assert compare.main([]) == 0
