"""The Debian package: Debian's own checks, and its files in a clean Debian 12. ../systems runs its service."""

import re
import shutil
import subprocess

import pytest

from tests import ROOT
from tests.operations.packages.clean_root import beside_a_source, clean_root
from tests.operations.packages.oauth import curl_of
from tests.support.manual import SERVES, blocks, commands_of
from tests.support.peers import need_packages

pytestmark = pytest.mark.release("packages")

NAME = "iggy-gateway-kafka"
DATA = f"/var/lib/{NAME}"
UNIT = f"lib/systemd/system/{NAME}.service"
ENABLED = f"etc/systemd/system/multi-user.target.wants/{NAME}.service"


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    folder = tmp_path_factory.mktemp("package")
    need_packages("deb-test")
    subprocess.run([ROOT / "tools/make_deb", "-B", folder], check=True)
    (made,) = folder.glob("*.deb")
    return made


@pytest.fixture
def root(package, tmp_path):
    with clean_root(tmp_path / "root") as made:
        shutil.copy(package, made.path / "new.deb")
        yield made


def test_lintian_finds_only_that_the_maintainer_has_no_address(package):
    result = subprocess.run(["lintian", package], capture_output=True, text=True, check=False)
    assert re.findall(r"^[EW]: \S+ (\S+)", result.stdout, re.MULTILINE) == ["malformed-contact"], result.stdout


def test_the_image_installs_the_libraries_of_the_package(package):
    depends = subprocess.check_output(["dpkg-deb", "--field", package, "Depends"], text=True)
    libraries = set(re.findall(r"\w*lib[^ ,\n]+", depends))
    assert libraries - set((ROOT / "Containerfile").read_text().split()) == {"libc6", "libgcc-s1"}  # in every Debian


def steps_before(document, heading):
    """The page up to this heading as one script, and a pattern for its output."""
    script, shown = ["mkdir /work", "cd /work", "exec 2>&1"], ""
    for before, language, content in blocks(document):
        if f"## {heading}\n" in before:
            break
        if "<!-- stop all -->" in before:
            script.append("kill $!; wait $!")

        if language == "text":
            shown += content
        elif language != "sh":
            script.append(f"cat > {re.findall(r'`([^`]+)`', before)[-1]} << 'END'\n{content}END")
        else:
            serve = "{} &> log & until grep -qs 'listening for Kafka' log; do kill -0 $!; sleep 0.1; done; rm log"
            on_the_host = [line for line in commands_of(content) if not line.startswith(("docker ", "kubectl "))]
            script += [serve.format(line) if SERVES.fullmatch(line) else line for line in on_the_host]
    return "\n".join(script), re.escape(shown).replace(re.escape("..."), ".*")


@pytest.mark.parametrize(
    ("document", "end", "subjects"),
    [("docs/SECURITY.md", "Users", [" acls ", " users add "]), ("docs/OPERATING.md", "Repair", [" backup ", " restore ", " --execute"])],
)
def test_the_manual_needs_only_the_package(root, document, end, subjects):
    root.install("/new.deb", "ca-certificates")  # which it recommends
    assert root.run("command -v java kcat", check=False).stdout == ""

    script, pattern = steps_before(document, end)
    assert [subject for subject in subjects if subject not in script] == []
    printed = root.run(f"hostname() {{ echo localhost; }}\n{script}").stdout
    assert re.fullmatch(pattern, printed, re.S), printed


def test_the_package_serves_and_its_purge_leaves_only_the_data(root):
    root.install("/new.deb")
    assert "not found" not in root.run(f"ldd /usr/bin/{NAME} /usr/bin/{NAME}-import").stdout  # before kcat brings its libraries
    assert curl_of(root, NAME).startswith("/usr/lib/")
    assert root.run("command -v cc gcc clang", check=False).stdout == ""
    assert (root.path / ENABLED).is_symlink()
    assert (root.path / f"usr/share/bash-completion/completions/{NAME}").exists()
    assert (root.path / f"usr/share/doc/{NAME}/docs/SECURITY.md").exists()
    assert root.run(f"stat -c '%U %G %a' /etc/{NAME} {DATA}").stdout == f"root {NAME} 750\n{NAME} {NAME} 700\n"

    root.install("kcat")
    assert root.run(beside_a_source(NAME, "kcat -b 127.0.0.1:9092 -C -t old -o beginning -e")).stdout == "tea\n"

    listing = "; ".join(f"{NAME} {command} --list --bootstrap-server 127.0.0.1:9092" for command in ("topics", "groups"))
    assert root.run(beside_a_source(NAME, listing)).stdout == "old\n"

    root.install("python3-confluent-kafka")
    assert "result  passed" in root.run(beside_a_source(NAME, f"{NAME}-check --bootstrap-server 127.0.0.1:9092")).stdout

    root.run(f"apt-get purge -y {NAME}")
    assert root.run(f"find / -xdev -name '{NAME}*'").stdout == DATA + "\n"

    root.install("/new.deb", "systemd", "man-db")
    assert root.run(f"systemd-analyze verify /{UNIT} 2>&1; man --warnings {NAME} 2>&1 > /dev/null").stdout == ""
    assert root.run(f"man {NAME}-import").stdout == root.run(f"man {NAME}").stdout
    root.run(f"systemd-analyze security --offline=true --threshold=20 /{UNIT}")  # an exposure of 2.0 out of 10
