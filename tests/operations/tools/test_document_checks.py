"""The checks of the manual, the messages and the metrics pass a small tree, and fail on each planted fault."""

import subprocess

import pytest

from tests import ROOT

pytestmark = [pytest.mark.build(None), pytest.mark.release("packages")]

TOOLS = ROOT / "tools"
MESSAGES = "docs/reference/MESSAGES.md"
METRICS = "docs/reference/METRICS.md"


def plant(root, path, text):
    (root / path).parent.mkdir(parents=True, exist_ok=True)
    (root / path).write_text(text, encoding="utf-8")


def plant_code(root, path, body):
    plant(root, f"src/{path}", f'#define TEXT "it broke"\n\nstatic void warn_of_x(void) {{\n    {body}\n}}\n')


def complaints(check, *arguments):
    run = subprocess.run([TOOLS / f"check_{check}", *arguments], capture_output=True, text=True, check=False)
    assert run.returncode == bool(run.stderr)
    return run.stderr


@pytest.mark.parametrize("link", ["gone.md", "#gone", "../README.md#comment", "../README.md#a-b-2"])
def test_a_link_must_resolve(tmp_path, link):
    plant(tmp_path, "README.md", "# A `b`!\n# A b\n```sh\n# comment [x](y)\n```\n`f[0](x)` [a](https://a.example)")
    plant(tmp_path, "tests/X.md", "[a](../README.md#a-b) [b](../README.md#a-b-1) [c](..)")
    assert not complaints("manual", tmp_path)

    plant(tmp_path, "tests/X.md", f"\n[a]({link})")
    assert complaints("manual", tmp_path).startswith("tests/X.md:2: ")


@pytest.mark.parametrize("text", ["`FSYNC`", "`FSYNC=always`"])
def test_a_setting_in_the_manual_has_its_prefix(tmp_path, text):
    plant(tmp_path, "README.md", "`IGGY_KAFKA_FSYNC=always`, `PATH` and `settings.FSYNC`")
    plant(tmp_path, "docs/CONFIGURATION.md", "| `IGGY_KAFKA_FSYNC` | a |")
    assert not complaints("manual", tmp_path)

    plant(tmp_path, "docs/reference/A.md", f"Set {text}.")
    assert "docs/reference/A.md:1: write IGGY_KAFKA_FSYNC" in complaints("manual", tmp_path)


@pytest.mark.parametrize(
    ("path", "body", "texts"),
    [
        ("net/x.c", 'log_line(LOG_WARN, "net", "it, "\n        "broke", LTEXT("a", "b"));', ["it, broke"]),
        ("net/x.c", 'goto fail;\nfail:\n    log_line_limited(/* why */ level, "net", TEXT);', ["it broke"]),
        ("net/x.c", 'log_line(a ? LOG_INFO : LOG_ERROR, "net", f(a, b) ? "one" : "two");', ["one", "two"]),
        ("cluster/x.c", 'context_report(x, FULL, "at %" PRId64 " of %.*s", a, b, c);', ["at … of …"]),
        ("config/x.c", 'report_add(report, CONFIG_PREFIX "%s is odd", name);', ["IGGY_KAFKA_… is odd"]),
        ("backend/iggy/x.c", 'owner.contents = "keys";', ["the Iggy server has lost keys"]),
    ],
)
def test_a_warning_must_be_both_in_the_source_and_on_the_page(tmp_path, path, body, texts):
    plant(tmp_path, MESSAGES, "")
    plant_code(tmp_path, path, body)
    assert complaints("messages", tmp_path) == "".join(f"src/{path}: {MESSAGES} lacks `{t}`\n" for t in texts)

    plant(tmp_path, MESSAGES, "".join(f"| `{text}` | Mend `cause` |\n" for text in texts))
    assert not complaints("messages", tmp_path)

    plant_code(tmp_path, path, 'log_line(LOG_INFO, "net", TEXT);')
    assert complaints("messages", tmp_path) == "".join(f"{MESSAGES}: src/ lacks `{t}`\n" for t in texts)


@pytest.mark.parametrize(
    ("listed", "is_enough"),
    [
        ("it: the disk is full", True),
        ("it: the disk is full; nothing is lost", True),
        ("it", False),
        ("it: the disk is", False),
        ("the disk is full; nothing is lost", False),
    ],
)
def test_a_warning_may_be_listed_by_its_first_clauses(tmp_path, listed, is_enough):
    plant_code(tmp_path, "net/x.c", 'log_line(LOG_WARN, "net", "it: the disk is full; nothing is lost. Fix it");')
    plant(tmp_path, MESSAGES, f"| `{listed}` | Free some space |\n")
    assert len(complaints("messages", tmp_path).splitlines()) == (0 if is_enough else 2)


def test_a_beginning_does_not_stand_for_two_warnings(tmp_path):
    plant_code(tmp_path, "net/x.c", 'log_line(LOG_WARN, "net", a ? "the disk is full: wait" : "the disk is full: run");')
    plant(tmp_path, MESSAGES, "| `the disk is full` | Wait |\n")
    assert "lacks `the disk is full: run`" in complaints("messages", tmp_path)


def test_a_warning_from_an_unknown_variable_is_refused(tmp_path):
    plant_code(tmp_path, "net/x.c", 'log_line(LOG_WARN, "net", text);')
    assert "warn_of_x logs a variable" in complaints("messages", tmp_path)


def test_the_tables_of_metrics_follow_the_help_texts(tmp_path):
    plant(tmp_path, METRICS, "<!-- metrics -->\n<!-- end -->\nNotes\n")

    for meaning in ("Old.", "New."):
        plant_code(tmp_path, "app/x.c", f'metric_single(to, GATEWAY "a_total", METRIC_COUNTER, "{meaning}", 1);')
        assert "not current" in complaints("metrics", tmp_path)

        assert not complaints("metrics", "--fix", tmp_path)
        assert not complaints("metrics", tmp_path)

        page = (tmp_path / METRICS).read_text()
        assert f"| `a_total` | counter | {meaning} |" in page
        assert page.endswith("Notes\n")


def test_a_metric_without_a_help_text_is_refused(tmp_path):
    plant(tmp_path, METRICS, "<!-- metrics -->\n<!-- end -->\n")
    plant_code(tmp_path, "app/x.c", 'new_wrapper(to, GATEWAY "hidden");')
    assert "no help text for hidden" in complaints("metrics", tmp_path)
