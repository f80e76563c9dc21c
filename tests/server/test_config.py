"""The binary's options, start-up errors and exit codes."""
import pathlib
import re
import subprocess

import pytest

from tests import ROOT
from tests.support.command_line import run

pytestmark = pytest.mark.build("asan")


def test_help_goes_to_stdout():
    result = run("--help")
    assert (result.returncode, result.stderr) == (0, "")
    assert "  --bind-addr=IP:PORT, IGGY_KAFKA_BIND_ADDR [127.0.0.1:9093]\n" in result.stdout


def test_version_says_what_it_is():
    result = run("--version")
    assert result.returncode == 0
    assert re.match(r"iggy-gateway-kafka \d+\.\d+\.\d+: ", result.stdout)


def test_check_config_prints_the_settings_and_writes_nothing(tmp_path):
    result = run("--check-config", "--threads=2", cwd=tmp_path, BACKEND="embedded", FSYNC="always", IGGY_PASSWORD="topsecret")
    assert result.returncode == 0
    assert "IGGY_KAFKA_THREADS=2 (--threads)\n" in result.stdout
    assert "IGGY_KAFKA_FSYNC=always (environment)\n" in result.stdout
    assert "IGGY_KAFKA_BIND_ADDR=127.0.0.1:9093 (default)\n" in result.stdout
    assert "IGGY_KAFKA_IGGY_PASSWORD=*** (environment)\n" in result.stdout
    assert "topsecret" not in result.stdout + result.stderr
    assert ("iggy-gateway-kafka: warning: IGGY_KAFKA_IGGY_PASSWORD has no effect without IGGY_KAFKA_BACKEND=iggy: "
            "remove it. Another backend does not have the present topics\n") in result.stderr
    assert list(tmp_path.iterdir()) == []


def certificate(folder, name):
    """The options for a new certificate and its key."""
    cert, key = folder / f"{name}.pem", folder / f"{name}.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=test",
                    "-out", cert, "-keyout", key], check=True, capture_output=True)
    return f"--tls-cert-file={cert}", f"--tls-key-file={key}"


def test_check_config_refuses_what_a_start_refuses(tmp_path):
    """Each row: options, and a part of the error line that both print."""
    (cert, key), (_, other_key) = certificate(tmp_path, "one"), certificate(tmp_path, "other")
    text, topics = tmp_path / "text", tmp_path / "topics.toml"
    text.write_text("no certificate\n")
    topics.write_text("[topics.orders]\nstream = 'sales'\n")
    bridge = ["--backend=iggy", "--iggy-password=x", "--iggy-addr=127.0.0.1:1"]
    rows = [
        ([cert, other_key], "is not the key of the certificate"),
        ([cert, key, f"--tls-client-ca-file={text}"], f"{text}: "),
        ([*bridge, f"--topic-map-path={topics}"], "the topic map has no default_stream"),
        ([*bridge, "--iggy-stream=' kafka'"], "without blanks around it"),
        ([*bridge, "--iggy-tls-enabled", f"--iggy-tls-ca-file={text}"], f"{text}: "),
        ([f"--data-dir={text}"], "can't open the data folder"),
        ([f"--data-dir={text}/below/it"], "can't open the data folder"),
        ([f"--data-dir={tmp_path}/data", "--bind-addr=192.0.2.1:0"], "can't listen for Kafka clients"),
        ([f"--data-dir={tmp_path}/data", "--iggy-listen-addr=192.0.2.1:0"], "can't listen for Iggy clients"),
    ]
    for options, problem in rows:
        checked, started = run(*options, "--check-config"), run("--bind-addr=127.0.0.1:0", *options)
        assert (checked.returncode, checked.stdout) == (2, ""), options
        assert problem in checked.stderr and len(checked.stderr.splitlines()) == 1
        assert problem in started.stderr and started.returncode == (1 if problem.startswith("can't") else 2)
    good = run("--check-config", cert, key, f"--data-dir={tmp_path}/not/there/yet")
    assert good.returncode == 0 and not (tmp_path / "not").exists()


def test_check_config_reports_every_file(tmp_path):
    cert, _ = certificate(tmp_path, "one")
    result = run("--check-config", cert, f"--tls-key-file={tmp_path}/one.pem", f"--data-dir={tmp_path}/one.pem")
    assert [line.partition(" app ")[2].partition('" ')[0] for line in result.stderr.splitlines()] == [
        '"can\'t use the TLS files', '"can\'t open the data folder']


def test_check_config_reads_the_file(tmp_path):
    file = tmp_path / "gateway.toml"
    file.write_text('bind_addr = "127.0.0.1:0"\nmax_connections = 5\n')
    result = run("--check-config", f"--config={file}", MAX_CONNECTIONS="6")
    assert result.returncode == 0
    assert "IGGY_KAFKA_BIND_ADDR=127.0.0.1:0 (file, line 1)\n" in result.stdout
    assert "IGGY_KAFKA_MAX_CONNECTIONS=6 (environment)\n" in result.stdout


def test_all_errors_come_at_once_with_exit_code_2(tmp_path):
    file = tmp_path / "gateway.toml"
    file.write_text('bind_adr = "127.0.0.1:1"\n')
    for check in (["--check-config"], []):
        result = run(*check, "--thread=2", f"--config={file}", MAX_CONNECTIONS="0", FSNYC="always")
        assert result.returncode == 2
        assert result.stdout == ""
        assert result.stderr.splitlines() == [
            "iggy-gateway-kafka: unknown option --thread; did you mean --threads?",
            "iggy-gateway-kafka: IGGY_KAFKA_FSNYC is not a known variable; did you mean IGGY_KAFKA_FSYNC?",
            f"iggy-gateway-kafka: {file}, line 1: unknown key bind_adr; did you mean bind_addr?",
            'iggy-gateway-kafka: IGGY_KAFKA_MAX_CONNECTIONS="0": must be a whole number from 1 to 2147483647',
        ]


def test_a_feature_that_is_not_there_yet_stops_the_start():
    result = run(TOPIC_MAP_PATH=__file__)
    assert result.returncode == 2
    assert result.stderr == f"iggy-gateway-kafka: IGGY_KAFKA_TOPIC_MAP_PATH={__file__}: the embedded log has no topic map yet\n"


def test_more_errors_than_are_shown_are_counted():
    result = run(*[f"--no-such-option-{i}" for i in range(30)])
    assert result.returncode == 2
    assert result.stderr.splitlines()[-1] == "iggy-gateway-kafka: and 6 more"


def test_only_documented_variables_are_named_in_the_documents():
    known = set(re.findall(r"IGGY_KAFKA_(\w+)", run("--help").stdout))
    for document in [ROOT / "README.md", *sorted(pathlib.Path(ROOT / "docs").glob("*.md"))]:
        named = set(re.findall(r"\bIGGY_KAFKA_([A-Z][A-Z_]*[A-Z])\b", document.read_text(encoding="utf-8")))
        assert named <= known | {"SERVICE_HOST", "X_Y", "FSNYC"}, document  # examples of what is not known
