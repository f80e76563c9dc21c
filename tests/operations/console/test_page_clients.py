"""The page Clients, in Chromium."""

import json

from tests.operations.console.tabs import check_layouts, click, produce, serving, text
from tests.support import kwire



MARKUP = "<img src=x onerror=window.injected=1>"
FIRST_CLIENT = text("tbody strong")


def test_the_failing_and_the_busiest_client_are_one_click_from_the_overview(tab):
    with serving("embedded") as server, kwire.Conn(server.bootstrap, MARKUP) as failing:
        assert kwire.mktopic(failing, "invoices", 1, {"max.message.bytes": "1000"}) == kwire.mktopic(failing, "bulk") == 0
        kwire.produce(failing, [("invoices", 0, kwire.batch([(None, bytes(2000))]))])
        produce(server, "bulk", [{"value": bytes(10_000)}] * 100)

        tab.open(server.http_address)
        tab.wait(text("[data-key='Refused clients']") + f".includes({json.dumps(MARKUP)})")
        check_layouts(tab, "refused")

        click(tab, "All clients")
        tab.wait(text("h1"), "Clients")
        tab.wait(FIRST_CLIENT, MARKUP)
        assert all(word in tab.run(text("main")) for word in ("MESSAGE_TOO_LARGE", "topic invoices", "this broker only"))

        tab.run("$('nav a[href=\"#/clients\"]').click()")
        tab.wait(FIRST_CLIENT, "rdkafka")
        check_layouts(tab, "clients")
