"""Servers with records, and scripts that read and use the console's page."""

import contextlib
import json
import os
import re

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.support.deployment import deployment

SCREENSHOTS = os.environ.get("SCREENSHOTS")
HEIGHT = 900 if SCREENSHOTS else 240  # painting a tall window costs CPU time

MARKUP = """<img src=x onerror="window.injected=1"></td><b>&amp;'#?%41+"""

APACHE = pytest.param("apache", marks=[pytest.mark.apache, pytest.mark.protocol_0_12])
BACKENDS = ["embedded", pytest.param("0.12", marks=pytest.mark.release), APACHE]  # where the code is shared


@contextlib.contextmanager
def logged_in(tab, user, password):
    """The next login dialog gets this user."""
    tab.call("Fetch.enable", handleAuthRequests=True)
    tab.logins.append((user, password))
    try:
        yield
    finally:
        tab.visit("about:blank")
        tab.call("Fetch.disable")


@contextlib.contextmanager
def serving(backend):
    with deployment("0.12" if backend == "bridge" else backend, HTTP_ADDR="127.0.0.1:0") as running:
        yield running.brokers[0]


def create(server, partitions):
    admin = AdminClient({"bootstrap.servers": server.bootstrap})
    for created in admin.create_topics([NewTopic(*topic) for topic in partitions.items()]).values():
        created.result()


def produce(server, topic, records):
    producer, errors = Producer({"bootstrap.servers": server.bootstrap, "enable.idempotence": True}), []
    producer.list_topics(topic, 60)
    for record in records:
        producer.produce(topic, on_delivery=lambda error, _: errors.append(error), **record)
    assert producer.flush(60) == 0 and not any(errors)


def text(selector):
    return f"$({json.dumps(selector)})?.textContent"


def shows(tab, selector, words):
    tab.wait(f"!!{text(selector)}?.includes({json.dumps(words)})")


def figure(title):
    return text(f".figures [data-key='{title}'] dd")


def cells(card, *columns):
    """The script for these columns of the table in a card, or in a view with one table."""
    rows = f"[data-key='{card}'] tbody tr" if card else "tbody tr"
    return f"$$({json.dumps(rows)}).map(row => {list(columns)}.map(n => row.cells[n]?.textContent))"


def click(tab, label):
    link = f"$$('main a[href], button').find(link => link.textContent === {json.dumps(label)})"
    tab.wait(f"!!{link}")
    tab.run(f"{link}.click()")


def pass_timers(tab, count):
    tab.wait(f"timers >= {tab.run('timers') + count}")


def check_layouts(tab, name):
    tab.wait(text(".error"), None)
    for width, scheme in ((400, "light"), (400, "dark"), (1400, "dark"), (1400, "light")):
        tab.screen(width, scheme, HEIGHT)
        tab.wait(
            "[innerWidth, +getComputedStyle(document.body).backgroundColor.match(/\\d+/) < 128]",
            [width, scheme == "dark"],
        )
        if SCREENSHOTS:
            tab.screenshot(f"{SCREENSHOTS}/{re.sub(r'[^a-z0-9]+', '-', name)[:50]}-{width}-{scheme}.png")

        too_wide = "$$('html, .card, .table, .figures').filter(box => box.scrollWidth > box.clientWidth)"
        assert tab.run(f"{too_wide}.map(box => box.innerText)") == [], (name, width)

    assert not re.search(r"undefined|NaN|\[object", tab.run(text("main"))), name
    assert tab.run("$$('main img, main b').length") == 0, name
