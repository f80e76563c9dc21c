import pytest

from tests.support.moved_clock import MovedClock


@pytest.fixture
def clock(tmp_path):
    with MovedClock(tmp_path) as made:
        yield made
