"""error, with which the tests read whether a request succeeded."""

import pytest

from tests.support.kwire import CLOSED, SILENT
from tests.support.permissions import error

pytestmark = pytest.mark.build(None)


@pytest.mark.parametrize("code", [0, 29])
def test_the_error_of_a_partition_is_found(code):
    assert error({"err": 0, "topics": [{"name": "t", "parts": [{"err": 0}, {"err": code}]}]}) == code


@pytest.mark.parametrize("failure", [SILENT, CLOSED, "bad answer: 1 bytes too many"])
def test_a_missing_or_malformed_response_is_no_success(failure):
    with pytest.raises(AssertionError, match=failure):
        error(failure)
