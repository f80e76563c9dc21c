"""A crowd of producers starts, and a machine dies (crowd.py). The times are printed, and not judged."""

import math

import pytest

from tests.bridge.apache.crowd import trial

pytestmark = [pytest.mark.apache, pytest.mark.alone, pytest.mark.three_nodes]


@pytest.mark.parametrize("producers", [3, 1000])
def test_all_clients_go_on_after_iggys_leader_and_a_gateway_are_killed(producers, tmp_path):
    times, report = trial(tmp_path, producers)
    print(f"{producers} producers: {times}\n{report}")
    assert max(vars(times).values()) < math.inf, f"clients stand: {times}"
