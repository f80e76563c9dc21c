"""How a command line names a command, and the help texts."""

import re
import subprocess

import pytest

from tests.support.builds import binary


@pytest.fixture
def run(tmp_path):
    yield lambda *words: subprocess.run(
        [binary(), *words], env={}, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False
    )
    assert not list(tmp_path.iterdir())


def commands_in(text):
    return re.findall(r"^  ([a-z]+(?: [a-z]+)?)(?: \[?[A-Z]+\]?)?  ", text, re.M)


def test_the_short_help_has_ten_settings_and_all_commands(run):
    short, full = run("-h"), run("--help").stdout
    settings = re.findall(r"^  --\S+", short.stdout, re.M)

    assert (short.returncode, short.stderr, len(settings)) == (0, "", 10)
    assert all(f"{setting}, IGGY_KAFKA_" in full for setting in settings)
    assert commands_in(short.stdout) == commands_in(full)
    assert run("help").stdout == short.stdout


def test_no_line_of_a_help_text_is_wider_than_100_columns(run):
    texts = [run("-h"), run("--help"), *(run(*name.split(), "--help") for name in commands_in(run("-h").stdout))]
    assert [line for text in texts for line in text.stdout.splitlines() if len(line) > 100] == []


def test_each_command_has_help(run):
    names = commands_in(run("-h").stdout)
    assert names[:6] == commands_in(run("users", "-h").stdout) != []

    for name in names:
        done = run(*name.split(), "--help")
        assert done.returncode == 0
        assert done.stdout.startswith(f"Usage: iggy-gateway-kafka {name} ")
    assert run("help", *name.split()).stdout == done.stdout


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("user list", 'unknown command "user"'),
        ("password=topsecret", 'unknown command "password"'),
        ("users", "users delete NAME"),
        ("users remove alice", "users delete NAME"),
        ("users add", "users add needs NAME"),
        ("users add alice topsecret", "too many arguments"),
        ("users add alice --password topsecret", "unknown option --password; see users add --help"),
        ("users list --login", "--login needs a value"),
        ("users list --data-dri=x", "did you mean --data-dir?"),
        ("--root-password my topsecret", 'unexpected argument "***"'),
        ("--iggy-listen-addr off users list", "IGGY_LISTEN_ADDR is off"),
        ("users list --iggy-listen-addr=127.0.0.1:0", "no fixed port"),
        ("users add al", "3 to 50 bytes"),
        ("users grant alice", "users grant needs --permissions"),
        ("users grant alice --permissions Send-Messages", "did you mean send_messages?"),
        ("users revoke alice --permissions poll", "did you mean poll_messages?"),
        ("users add alice --permissions streams", 'unknown permission "streams"; users grant --help lists'),
        ("users add alice --permissions read_users,", 'unknown permission ""'),
        ("users passwd alice --permissions read_users", "unknown option --permissions"),
    ],
)
def test_wrong_use_is_refused_without_showing_a_password(run, line, message):
    done = run(*line.split())
    assert (done.returncode, done.stdout) == (2, "")
    assert message in done.stderr
    assert "topsecret" not in done.stderr


@pytest.mark.parametrize("value", ["users", "-h", "help"])
def test_the_value_of_an_option_is_no_command(run, value):
    assert f"IGGY_KAFKA_DATA_DIR={value} (" in run("--data-dir", value, "--check-config").stdout


def test_help_and_version_win_over_a_wrong_word(run):
    assert "IGGY_KAFKA_BIND_ADDR" in run("nonsense", "--help").stdout
    assert run("users", "--version").stdout == run("--version").stdout
