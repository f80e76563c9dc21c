"""Overrides of compose.yaml and values of the chart keep the effect that they had in each release."""

import json

import pytest

from tests import ROOT
from tests.storage.promises.containers import Containers, chart_facts
from tests.storage.promises.surface import RELEASES


def recorded(suffix):
    return [pytest.param(json.loads(path.read_bytes()), id=path.stem) for path in sorted(RELEASES.glob(f"*.{suffix}"))]


def first_recorded(suffix):
    """Without the cases that an earlier file has too, with the same result."""
    seen = []
    for release in recorded(suffix):
        if cases := [case for case in release.values[0] if case not in seen]:
            yield pytest.param(cases, id=release.id)
        seen += cases


def admitted(clients):
    return {(client, seen.partition(", ")[2]) for client, seen in clients.items()}


@pytest.mark.root
@pytest.mark.release("upgrades", builds=["release", "asan"])
@pytest.mark.parametrize("cases", list(first_recorded("compose")))
def test_an_override_has_its_released_effect_and_opens_no_listener_further(cases, network, authority):
    containers = Containers(ROOT, None, network, authority)
    for case in cases:
        before, now = case["ports"], containers.observe(case["service"], case["override"])
        assert {port: now.get(port) for port in before} == before, case["override"]

        for port in now.keys() - before.keys():
            assert all(admitted(now[port]) <= admitted(clients) for clients in before.values()), case["override"]


@pytest.mark.needs("helm")
@pytest.mark.parametrize("cases", recorded("chart"))
def test_values_of_the_chart_have_their_released_effect(cases):
    for case in cases:
        assert set(case["facts"]) - set(chart_facts(ROOT, case["values"])) == set(), case["values"]
