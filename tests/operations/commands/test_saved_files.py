"""A text file as editors save it gives the same records or settings as a clean one, or nothing is stored."""

import secrets

import pytest

from tests.operations.commands.command import run, start, values
from tests.support.deployment import deployment
from tests.support.migration import Side
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

FORMS = {
    "mark": lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    "utf-16-le": lambda text: ("\ufeff" + text.replace("\n", "\r\n").rstrip()).encode("utf-16-le"),
    "utf-16-be": lambda text: ("\ufeff" + text).encode("utf-16-be"),
}
BYTES = "--reader-property=line.separator=\n"


@pytest.fixture(scope="module")
def side():
    with deployment("embedded") as server:
        yield Side(server.bootstrap)


@pytest.fixture
def topic(side):
    name = secrets.token_hex(6)
    side.create(name)
    return name


@pytest.mark.parametrize("form", FORMS)
def test_saved_lines_become_the_same_records(side, topic, form):
    """The input takes several reads."""
    pairs = [(f"zoë{number}", "茶🍵" * (number % 7)) for number in range(8000)]
    content = FORMS[form]("".join(f"{key}:{value}\n" for key, value in pairs))

    options = ["--property=parse.key=true", "--property=key.separator=:"]
    assert run(side, "produce", "--topic", topic, *options, content=content) == ("", "")
    assert [(key.decode(), value.decode()) for _, (key, value, *_) in side.read(topic)[0]] == pairs


def test_joined_and_empty_files_leave_no_mark(side, topic):
    run(side, "produce", "--topic", topic, content=b"".join(text.encode("utf-8-sig") for text in ("a\n\n", "b\n", "")))
    assert values(side, topic) == [b"a", b"", b"b"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le"])
def test_a_line_is_sent_at_its_cr(side, topic, encoding):
    with start(side, "produce", "--topic", topic) as producer:
        producer.stdin.write("\ufeffone\r".encode(encoding))
        wait_until(lambda: values(side, topic) == [b"one"])
        assert producer.communicate("\ntwo\r\n".encode(encoding), 120) == (b"", b"")
    assert values(side, topic) == [b"one", b"two"]


@pytest.mark.parametrize(("encoding", "line", "cause"), [("cp1252", 2, "valid UTF-8"), ("utf-16-le", 1, "zero byte")])
def test_other_input_is_refused_unless_bytes_are_asked_for(side, topic, encoding, line, cause):
    content = "tea\ncafé au lait".encode(encoding)
    errors = run(side, "produce", "--topic", topic, content=content, code=1)[1]
    assert all(part in errors for part in (f"line {line} ", cause, "Nothing is sent", "line.separator=$'\\n'"))

    run(side, "produce", "--topic", topic, BYTES, content=content)
    assert values(side, topic) == content.split(b"\n")


@pytest.mark.parametrize("end", ["\n", "\r\n"], ids=["clean", "late-cr"])
def test_a_file_becomes_the_same_records_as_a_pipe(side, topic, tmp_path, end):
    """Characters lie across the ends of the reads."""
    lines = ["茶🍵" * 1000] * 50
    (tmp_path / "file").write_bytes(("\n".join(lines) + end).encode("utf-8-sig"))
    with open(tmp_path / "file", "rb") as file:
        run(side, "produce", "--topic", topic, stdin=file)
    assert values(side, topic) == [line.encode() for line in lines]


@pytest.mark.parametrize("last", [b"caf\xe9\n", b"caf\xc3", b"\0"], ids=["latin-1", "cut", "zero"])
def test_a_late_fault_stores_nothing_of_a_file(side, topic, tmp_path, last):
    (tmp_path / "file").write_bytes(b"\xff\n" + b"tea\n" * 100_000 + last)
    with open(tmp_path / "file", "rb") as file:
        file.seek(2)  # as after a shell has read a heading
        errors = run(side, "produce", "--topic", topic, stdin=file, code=1)[1]
    assert "line 100001 " in errors and values(side, topic) == []


def test_a_late_fault_in_a_pipe_names_the_lines_that_are_stored(side, topic):
    with start(side, "produce", "--topic", topic) as producer:
        producer.stdin.write(b"one\ntwo\n")
        wait_until(lambda: len(values(side, topic)) == 2)
        errors = producer.communicate(b"three\ncaf\xe9\nfive\n", 120)[1]
    assert producer.returncode == 1 and b"line 4 " in errors and b"lines up to 2 are sent" in errors
    assert values(side, topic) == [b"one", b"two"]


@pytest.mark.parametrize("form", [*FORMS, "latin-1"])
def test_saved_properties_give_the_same_settings(side, topic, tmp_path, form):
    save = FORMS.get(form, lambda text: text.encode("latin-1"))
    (tmp_path / "settings").write_bytes(save("retention.ms=7200000\n# für Zoë\nmax.message.bytes=\\\n  5000\n"))
    (tmp_path / "client").write_bytes(save("compression.type=gzip\n# für Zoë\nclient.id=a\n"))

    run(side, "configs", "--alter", "--topic", topic, f"--add-config-file={tmp_path}/settings")
    assert side.config(topic).items() >= {"retention.ms": "7200000", "max.message.bytes": "5000"}.items()

    # This record fits only if it is compressed.
    run(side, "produce", "--topic", topic, f"--command-config={tmp_path}/client", content=b"a" * 20_000)


@pytest.mark.parametrize("form", FORMS)
def test_a_saved_plan_resets_each_group(side, topic, tmp_path, form):
    side.write(topic, [{"value": b"tea"}] * 3)
    (tmp_path / "plan").write_bytes(FORMS[form](f"ä{topic},{topic},0,1 \n\n \nb{topic},{topic},0,2\n"))

    groups = [f"--group=ä{topic}", f"--group=b{topic}"]
    run(side, "groups", "--reset-offsets", *groups, f"--from-file={tmp_path}/plan", "--execute")
    assert [side.positions(letter + topic) for letter in "äb"] == [{(topic, 0): 1}, {(topic, 0): 2}]


@pytest.mark.parametrize(
    "line",
    ["configs --alter --topic a --add-config-file", "groups --reset-offsets --group a --from-file", "topics --list --command-config"],
)
@pytest.mark.parametrize(
    ("content", "cause"),
    [("a=1\n".encode("utf-16-le"), "UTF-16 without a byte order mark"), (b"\xff\xfea\0=", "save it as UTF-8")],
    ids=["unmarked", "cut"],
)
def test_a_file_that_is_not_text_is_refused_with_the_cause(side, tmp_path, line, content, cause):
    (tmp_path / "file").write_bytes(content)
    assert cause in run(side, *line.split(), tmp_path / "file", code=2)[1]


def test_a_client_file_has_a_limit(side, tmp_path):
    (tmp_path / "file").write_bytes(b"#" * (1 << 20) + b"\n")
    assert "larger than 1 MiB" in run(side, "topics", "--list", f"--command-config={tmp_path}/file", code=2)[1]
