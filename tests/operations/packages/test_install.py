"""cmake --install: the programs, their version, the manual page and the example configuration."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import tomllib

from tests import ROOT
from tests.operations.packages.importing import assert_imports
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.migration import Side
from tests.support.peers import need_packages

NAME = "iggy-gateway-kafka"
SETTINGS = re.findall(r"^VARIABLE\((\w+),", (ROOT / "src/config/config.def").read_text(), re.MULTILINE)


def run(*command):
    variables = {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8", "MANWIDTH": "80"}
    result = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return result


@pytest.fixture(scope="module")
def prefix(tmp_path_factory):
    folder = tmp_path_factory.mktemp("install") / "a prefix"
    run("cmake", "--install", Path(binary()).parent, "--prefix", folder)
    return folder


def test_the_installed_program_has_the_newest_version_of_the_changelog(prefix):
    version = re.search(r"\n## (\d\S+)", (ROOT / "CHANGELOG.md").read_text())[1]
    printed = run(prefix / "bin" / NAME, "--version").stdout
    assert re.fullmatch(rf"{NAME} {version}: .* \(commit ([0-9a-f]{{7,}}|unknown)\)\n", printed)
    assert run(prefix / f"bin/{NAME}-check", "--version").stdout == f"{NAME}-check {version}\n"


def test_the_installed_program_imports_a_record_also_through_a_link(prefix, tmp_path):
    (tmp_path / "link").symlink_to(prefix / "bin" / NAME)
    assert_imports(tmp_path / "link", tmp_path)


def test_the_pages_that_the_program_names_are_installed(prefix):
    pages = set(re.findall(rb"docs/[\w/]+\.md", (prefix / "bin" / NAME).read_bytes()))
    assert pages and all((prefix / "share/doc" / NAME / page.decode()).exists() for page in pages)


def test_no_link_of_the_installed_manual_is_dead(prefix):
    assert subprocess.call([ROOT / "tools/check_manual", prefix / "share/doc" / NAME]) == 0
    assert "(`tests/bridge/apache/README.md` in the sources)" in (prefix / f"share/doc/{NAME}/docs/COMPATIBILITY.md").read_text()


def test_only_the_second_program_links_librdkafka(prefix):
    assert "librdkafka" not in run("ldd", prefix / "bin" / NAME).stdout
    assert "librdkafka" in run("ldd", prefix / f"bin/{NAME}-import").stdout


@pytest.mark.release("packages")
def test_a_build_with_an_old_librdkafka_serves_and_says_what_the_import_needs(tmp_path):
    (tmp_path / "rdkafka.pc").write_text("Name: librdkafka\nDescription: too old\nVersion: 1.9.2\n")
    build, program = ROOT / "build/old-librdkafka", tmp_path / "bin" / NAME
    variables = os.environ | {"PKG_CONFIG_PATH": str(tmp_path)}
    subprocess.run(["cmake", "--preset=release", "--fresh", "-B", build], cwd=ROOT, env=variables, check=True)
    subprocess.run(["cmake", "--build", build], env=variables, check=True)
    run("cmake", "--install", build, "--prefix", tmp_path)
    assert sorted(program.parent.iterdir()) == [program, program.with_name(f"{NAME}-check")]

    with deployment("embedded", program=program) as server:
        side = Side(server.bootstrap)
        side.write("orders", [{"value": b"tea"}])
        assert [content[1] for _, content in side.read("orders")[0]] == [b"tea"]

        command = [program, "import", "--from", server.bootstrap, "--to", server.bootstrap]
        refused = subprocess.run(command, env={}, capture_output=True, text=True, check=False)
    assert refused.returncode == 1 and "librdkafka 2.0" in refused.stderr, refused.stderr


def test_the_commit_is_that_of_the_sources_and_not_of_a_repository_around_them(tmp_path):
    git = ["git", "-C", tmp_path, "-c", "user.name=test", "-c", "user.email="]
    run(*git, "init")
    run(*git, "commit", "--allow-empty", "-m", "first")
    head = run(*git, "rev-parse", "HEAD").stdout[:7]

    for sources, commit in (tmp_path, head), (tmp_path / "unpacked", "unknown"):
        shutil.copytree(ROOT / "cmake", sources / "cmake")
        run("env", "-C", sources, "cmake", "-DOUTPUT=commit.c", "-P", "cmake/commit.cmake")
        assert f'"{commit}"' in (sources / "commit.c").read_text()


def test_the_manual_has_every_setting_and_command_and_no_warning(prefix):
    need_packages("groff")
    manual = run("groff", "-man", "-ww", "-Tascii", "-P-cbou", prefix / f"share/man/man1/{NAME}.1")
    assert manual.stderr == ""
    assert set(re.findall(r"IGGY_KAFKA_(\w+)", manual.stdout)) == set(SETTINGS)

    sources = "".join(path.read_text() for path in (ROOT / "src/app/commands").glob("*.c"))
    commands = re.findall(r'struct app_command \w+ = \{\s*\.name = "(.+?)"', sources)
    assert {"users passwd", "topics", "groups"} <= set(commands)
    assert "--config=KEY=VALUE" in manual.stdout and "--reset-offsets" in manual.stdout
    for command in commands:
        description = run(binary(), *command.split(), "--help").stdout.split("\n\n")[1]
        assert f"\n   {command}" in manual.stdout
        assert "".join(description.split("  --")[0].split()) in "".join(manual.stdout.split())


def test_the_example_has_every_setting_with_its_default(prefix, tmp_path):
    example = (prefix / f"share/doc/{NAME}/examples/config.toml").read_text()
    assert tomllib.loads(example) == {}
    lines = re.findall(r"^#(\w.*\n)", example, re.MULTILINE)
    assert list(tomllib.loads("".join(lines))) == [name.lower() for name in SETTINGS]

    defaults = tmp_path / "defaults.toml"
    needs_more = re.compile(r'"<|^tls_client_auth')  # a value, or a file with certificates
    defaults.write_text("".join(line for line in lines if not needs_more.search(line)))
    from_file = run(binary(), "--check-config", "--config", defaults).stdout
    assert from_file.count("(default)") == 1
    assert re.sub(r"file, line \d+", "default", from_file) == run(binary(), "--check-config").stdout
