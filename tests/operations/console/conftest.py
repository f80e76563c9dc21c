"""One Chromium for all tests of the page."""

import pytest

from tests.operations.console.tabs import HEIGHT
from tests.support.browser import Browser

# Makes the page's timers twice as fast, and counts them and the requests. `reads` has the requests for
# records, which wait for the promise `gate`.
PROBE = """{
    const { setTimeout: later, fetch: request } = window;
    window.timers = window.requests = 0;
    window.setTimeout = (work, ms) => later(() => { timers++; work() }, ms / 2);
    window.reads = [];
    window.fetch = async (url, options) => {
        requests++;
        if (url.pathname?.endsWith("/records")) {
            reads.push(Object.fromEntries(url.searchParams));
            await window.gate;
        }
        return request(url, options);
    };
}"""


@pytest.fixture(scope="package")
def chromium():
    with Browser() as browser:
        browser.call("Page.addScriptToEvaluateOnNewDocument", source=PROBE)
        browser.call("Emulation.setTimezoneOverride", timezoneId="Asia/Kolkata")
        yield browser


@pytest.fixture
def tab(chromium, request):
    chromium.errors.clear()
    chromium.screen(1400, "light", HEIGHT)
    yield chromium
    assert chromium.run("window.injected") is None
    if "shop" not in request.fixturenames:
        chromium.visit("about:blank")  # the test's server has stopped
    assert chromium.errors == []
