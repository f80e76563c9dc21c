"""What the console shows can be found, and an opened record is whole: in the API and in Chromium."""

import json
import random

import pytest

from tests.operations.console.api_client import Api
from tests.operations.console.tabs import cells, check_layouts, click, create, pass_timers, produce, serving, text

PREFIX = b"\0\0\0\0\7"
WORDS = 'Zürich/<"😀">\n€\\'
ENCODED = {
    "Python": json.dumps(WORDS),
    "Jackson": r'"Zürich/<\"\uD83D\uDE00\">\n€\\"',
    "Go": r'"Zürich/\u003c\"😀\"\u003e\n€\\"',
    ".NET": r'"Z\u00FCrich/\u003C\u0022\uD83D\uDE00\u0022\u003E\n\u20AC\\"',
    "PHP": r'"Z\u00fcrich\/<\"\ud83d\ude00\">\n\u20ac\\"',
}
TRACE = "\tat some.Class.method(Class.java:1)\n" * 180 + "Caused by: the reason"
VALUES = cells(None, 4) + ".flat()"
STATUS = text("[role=status]")


@pytest.fixture(scope="module", params=["embedded", "bridge"])
def shop(request):
    with serving(request.param) as server:
        yield server


def long(number):
    return number.to_bytes(8, "big", signed=True)


def filled(server, topic, records):
    """Gives a function that returns the offsets of a search's results."""
    create(server, {topic: 1})
    produce(server, topic, records)

    def find(words, part=None):
        answer = Api(server).get("records", topic=topic, offset=0, limit=500, search=words, **({"in": part} if part else {}))
        assert answer["next"] == answer["end"]
        return [int(record["offset"]) for record in answer["records"]]

    return find


def test_a_whole_key_is_found_in_each_form(shop):
    keys = ["42", "142", "420", long(42), None, json.dumps("é"), PREFIX + '"é"'.encode(), json.dumps(["é"])]
    find = filled(shop, "keys", [{"key": key, "value": "42"} for key in keys])
    assert find("42", "whole_key") == [0, 3]
    assert find("42", "key") == [0, 1, 2, 3]
    assert find('"é"', "whole_key") == [5, 6]


def test_a_number_is_found_in_exactly_8_bytes(shop):
    least = long(-(2**63))
    records = [{"key": least}, {"value": least}, {"headers": {"h": least}}, {"value": least + b"x"}, {"key": long(7)}]
    find = filled(shop, "numbers", records)
    assert [find(-(2**63), part) for part in (None, "key", "value", "header")] == [[0, 1, 2], [0], [1], [2]]
    assert [find(words) for words in (7, "007", "+7", "7x", -(2**63) - 1)] == [[4], [], [], [], []]


def test_the_escapes_of_each_encoder_are_found(shop):
    assert {json.loads(value) for value in ENCODED.values()} == {WORDS}
    others = [r"Z\\\\u00fcrich", r"\ud83d \ude00 \u00f", "\\"]
    find = filled(shop, "encoders", [{"value": value} for value in [*ENCODED.values(), *others]])
    for words in (WORDS, "Zürich", "😀", "h/<", '"😀"'):
        assert find(words) == [0, 1, 2, 3, 4], words

    assert find(r"Z\u00FC") == [3]
    assert find(r"<\"😀") == [0, 1, 4]  # as the JSON view shows it


def test_json_within_a_json_string_is_found(shop):
    nested = [json.dumps({"payload": value}) for value in ENCODED.values()]
    nested.append(nested[0].replace(r"\"", r"\u0022"))  # as .NET writes the outer text
    cuts = [r"\\ud83d\\ude00"[:length] for length in range(1, 14)]
    find = filled(shop, "nested", [{"value": value} for value in nested + cuts])
    for words in (WORDS, "Zürich", "😀", "h/<"):
        assert find(words) == [0, 1, 2, 3, 4, 5], words


def test_escaped_text_is_found_at_any_place_of_a_long_value(shop):
    draw = random.Random(88)
    texts = ["." * draw.randrange(4070, 4100) + "".join(draw.choices("aü€😀\n", k=8)) for _ in range(100)]
    find = filled(shop, "places", [{"value": json.dumps(one)} for one in texts])
    for one in texts[:20]:
        words = one[-draw.choice([2, 8, 200]) :]
        assert find(words) == [n for n, other in enumerate(texts) if words in other]


def test_long_headers_fit_into_an_answer(shop):
    filled(shop, "full", [{"key": '"' * 9000, "value": "v", "headers": [("\1" * 255, '"' * 25_000)] * 33}])

    def lengths(**query):
        (record,) = Api(shop).get("records", topic="full", **query)["records"]
        return [len(header["value"]["text"]) for header in record["headers"]]

    assert lengths() == lengths(bytes=1) == [4096] * 32
    assert lengths(bytes=524288)[::31] == [25_000, 4096]
    assert lengths(bytes=524288, headers_skip=32) == [25_000]


def test_an_opened_record_has_its_whole_headers(tab, shop):
    headers = [("trace", TRACE), *((f"h{n}", str(n)) for n in range(70)), ("last", TRACE)]
    filled(shop, "dead", [{"value": "v " * 180_000, "headers": headers}])
    tab.open(shop.http_address, "records?topic=dead&record=0-0")
    tab.wait("$$('[data-key=headers] + dl dd').map(one => one.textContent)", [value for _, value in headers])


def test_numbers_and_json_behind_a_prefix_are_shown(tab, shop):
    city, number = json.dumps({"city": "Zürich"}), 2**62 + 1
    first = {"key": long(42), "value": PREFIX + city.encode(), "headers": {"n": long(-2), "trace": TRACE[-93:]}}
    filled(shop, "shown", [first, {"key": long(42), "value": long(number)}])
    tab.open(shop.http_address, "records?topic=shown&search=42&in=whole_key&record=0-0")
    tab.wait(VALUES, [f"{number} · 40 00 00 00 00 00 00 01", f"schema 7 {city}"])
    assert tab.run(text("pre")) == '{\n  "city": "Zürich"\n}'
    assert all(part in tab.run(text("aside")) for part in ("Key42 · 00", "n-2 · ff"))
    tab.wait(text("#following"), "New records wait while a record is open or selected.")
    check_layouts(tab, "forms")


@pytest.mark.parametrize("start", ["", "&offset=0"])
def test_a_search_follows_new_records_while_the_page_is_live(tab, shop, start):
    topic = f"watched{len(start)}"
    create(shop, {topic: 2})
    produce(shop, topic, [{"partition": 0, "key": "42", "value": "old"}])
    tab.open(shop.http_address, f"records?topic={topic}&search=42&in=whole_key{start}")
    tab.wait(f"[{STATUS}, {VALUES}]", ["Finished", ["old"]])

    click(tab, "Live")
    produce(shop, topic, [{"partition": n, "key": key, "value": "new"} for n in (0, 1) for key in ("42", "420")])
    pass_timers(tab, 2)
    paused = tab.run(VALUES)
    click(tab, "Paused")
    assert paused == ["old"]
    tab.wait(f"{VALUES}.sort()", ["new", "new", "old"])

    produce(shop, topic, [{"partition": 1, "key": "42", "value": str(n)} for n in range(450)])
    tab.wait(text("#following") + ".endsWith('the last 200 of 452 new results.')")
    assert sorted(tab.run(VALUES)) == [*map(str, range(250, 450)), "old"]
