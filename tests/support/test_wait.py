"""wait_until, on a clock that only its pauses advance."""

from types import SimpleNamespace

import pytest

from tests.support import wait
from tests.support.wait import TimedOut, wait_until

pytestmark = pytest.mark.build(None)


@pytest.fixture
def pauses(monkeypatch):
    taken = []
    monkeypatch.setattr(wait, "time", SimpleNamespace(monotonic=lambda: sum(taken), sleep=taken.append))
    return taken


def test_a_true_result_is_returned_without_a_pause(pauses):
    assert wait_until(lambda: [7], seconds=0) == [7]
    assert not pauses


def test_pauses_grow_to_their_limit(pauses):
    wait_until(lambda: len(pauses) == 5, pause=0.01)
    assert pauses == [0.002, 0.004, 0.008, 0.01, 0.01]


def test_the_condition_is_checked_once_more_at_the_deadline(pauses):
    assert wait_until(lambda: sum(pauses) >= 1, seconds=1)


@pytest.mark.parametrize("what", ["a leader", lambda: "a leader"], ids=["text", "function"])
def test_a_timeout_names_the_limit_and_the_condition(pauses, what):
    with pytest.raises(TimedOut, match="not within 3 s: a leader"):
        wait_until(lambda: False, what, seconds=3)

    assert 3 <= sum(pauses) <= 3.02


def test_an_exception_of_the_condition_ends_the_wait(pauses):
    with pytest.raises(ZeroDivisionError):
        wait_until(lambda: 1 / 0)

    assert not pauses
