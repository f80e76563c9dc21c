"""tools/release: one build in all packages, with the function names that a crash report needs."""

import ctypes
import re
import shutil
import signal
import subprocess

import pytest

from tests import ROOT
from tests.support.deployment import deployment
from tests.support.peers import HOME, installed

NAME = "iggy-gateway-kafka"
VERSION = re.search(r"kafka VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]
PACKAGES = ["*.tar.gz", "*.whl", "*.deb"]


def run(*command, **options):
    return subprocess.check_output(command, text=True, **options)


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    directory = tmp_path_factory.mktemp("release") / "a directory"
    run(ROOT / "tools/release", "--dirty", directory)
    return directory


@pytest.fixture(scope="module")
def programs(release, tmp_path_factory):
    """The server of each unpacked package."""
    found = {}
    for pattern in PACKAGES:
        (package,), files = release.glob(pattern), tmp_path_factory.mktemp("package")
        if pattern == "*.deb":
            run("dpkg-deb", "--extract", package, files)
        else:
            shutil.unpack_archive(package, files, "zip" if pattern == "*.whl" else "gztar")

        (found[pattern],) = files.glob(f"**/bin/{NAME}")
        found[pattern].chmod(0o755)
    return found


@pytest.mark.release("packages")
def test_each_package_has_the_version_and_a_checksum(release):
    checked = re.findall(r"(.*): OK", run("sha256sum", "--check", "SHA256SUMS", cwd=release))
    assert sorted([*checked, "SHA256SUMS"]) == sorted(path.name for path in release.iterdir())
    assert len(checked) == 4 and all(VERSION in name for name in checked)


@pytest.mark.release("packages")
def test_all_packages_have_the_same_build(programs):
    paths = [ROOT / "build/release" / NAME, *programs.values()]
    assert len({re.search(r"Build ID: (\w+)", run("readelf", "--notes", path))[1] for path in paths}) == 1


@pytest.mark.release("packages")
@pytest.mark.parametrize("package", PACKAGES)
def test_the_backtrace_of_a_crash_leads_to_function_names(programs, package):
    with deployment("embedded", program=programs[package]) as server:
        pid = server.process.pid
        server.process.expect_crash()
        assert ctypes.CDLL(None).tgkill(pid, pid, signal.SIGSEGV) == 0  # to the main thread; kill() reaches any thread
        server.process.wait(60)
        addresses = re.findall(rf"{NAME}\(\+(0x\w+)\)", server.log())
        server.start()
    assert re.search(r"^main\b", run("addr2line", "-fipe", programs[package], *addresses), re.M)


@pytest.mark.release("packages")
def test_helm_accepts_the_packed_chart(release):
    helm = installed([f"{HOME}/helm/bin/helm", "template", "kafka", release / f"{NAME}-{VERSION}.tgz"])
    assert f'"gateway:{VERSION}"' in run(*helm, "--set=image.repository=gateway,embedded.superuserSecret=user")


@pytest.mark.release("packages")
def test_no_link_of_the_archive_is_dead(programs):
    top = programs["*.tar.gz"].parent.parent
    assert subprocess.call([ROOT / "tools/check_manual", top]) == 0


@pytest.mark.build(None)
@pytest.mark.parametrize(
    ("file", "text", "message"),
    [
        ("CHANGELOG.md", "## Unreleased\n## 1.2.3 - 2030-01-01\n", 'must be "## 1.2.3 - YYYY-MM-DD"'),
        ("CHANGELOG.md", "## 1.2.3\n", 'must be "## 1.2.3 - YYYY-MM-DD"'),
        (f"contrib/helm/{NAME}/Chart.yaml", "version: 1.2.3\nappVersion: 1.2.2\n", "must be 1.2.3"),
        ("Containerfile", 'LABEL org.opencontainers.image.version="1.2.2"\n', "Containerfile must be 1.2.3"),
        ("src.c", "", "commit them"),
        ("build/release-1.2.3/old.deb", "", "is not empty"),
    ],
)
def test_a_tree_that_is_not_ready_is_refused_before_the_build(tmp_path, file, text, message):
    def write(files):
        for name, content in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(content)

    write({
        ".gitignore": "/build/\n",
        "CMakeLists.txt": f"project({NAME} VERSION 1.2.3 LANGUAGES C)\n",
        "CHANGELOG.md": "## 1.2.3 - 2030-01-01\n",
        f"contrib/helm/{NAME}/Chart.yaml": "version: 1.2.3\nappVersion: 1.2.3\n",
        "Containerfile": 'LABEL org.opencontainers.image.version="1.2.3"\n',
        "tools/release": (ROOT / "tools/release").read_text(),
    })
    for words in ["init"], ["add", "."], ["commit", "-m", "first"]:
        run("git", "-C", tmp_path, "-c", "user.name=test", "-c", "user.email=", *words)

    write({file: text})
    done = subprocess.run(["bash", tmp_path / "tools/release"], capture_output=True, text=True, check=False)
    assert done.returncode == 1 and message in done.stderr, done.stderr
