"""The two ways to install the Python package (docs/PYTHON.md). A Git address gives the last commit."""

import os
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
import tomllib

from tests import ROOT
from tests.operations.packages.clean_root import beside_a_source, clean_root
from tests.operations.packages.importing import assert_imports
from tests.operations.packages.oauth import curl_of
from tests.support.authority import Authority
from tests.support.python_package import write_examples

pytestmark = pytest.mark.release("packages")

CLIENTS = ["-c", ROOT / "tests/requirements.txt", "pytest", "kafka-python"]


def run(*command, **options):
    variables = {name: value for name, value in os.environ.items() if not name.startswith("IGGY_KAFKA_")}
    return subprocess.check_output(command, env=variables, text=True, **options)


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    return Path(run(ROOT / "packaging/python/build_wheel", tmp_path_factory.mktemp("wheel")).strip())


@pytest.fixture(scope="module")
def debian(tmp_path_factory):
    """A clean root with a virtual environment. Its pip needs no network: /wheels has all downloads."""
    build_tools = tomllib.loads((ROOT / "pyproject.toml").read_text())["build-system"]["requires"]
    with clean_root(tmp_path_factory.mktemp("debian") / "root") as root:
        root.install("python3-venv", "git", "kcat")
        root.run("python3 -m venv /venv")
        assert root.run("type -p cc gcc clang cmake", check=False).stdout == ""

        run(sys.executable, "-m", "pip", "download", "-d", root.path / "wheels", "--python-version=3.11",
            "--only-binary=:all:", *CLIENTS, *build_tools, "cmake", "ninja")
        (root.path / "venv/pip.conf").write_text("[global]\nno-index = true\nfind-links = /wheels\n")
        yield root


def test_the_wheel_has_the_licence_of_each_library(wheel):
    (dist_info,) = (path for path in zipfile.Path(wheel).iterdir() if path.name.endswith(".dist-info"))
    licences = dist_info / "licenses"
    libraries = [path.name for path in zipfile.Path(wheel, "iggy_gateway_kafka.libs/").iterdir()]
    assert len(libraries) > 10

    for library in libraries:
        original = re.sub(r"-[0-9a-f]{8}\.", ".", library)
        package = run("dpkg-query", "--search", f"*-linux-gnu/{original}").partition(":")[0]
        assert "copyright" in (licences / f"{package}.copyright").read_text().lower()
        assert package in (licences / "THIRD-PARTY.txt").read_text()

    for name in ("LICENSE", "uthash-dev.copyright", "libre2-dev.copyright", "librdkafka1.copyright", "common-licenses/LGPL-3",
                 "common-licenses/GPL-3"):
        assert (licences / name).read_text()


def test_twine_accepts_the_metadata(wheel, tmp_path):
    run(sys.executable, "-m", "venv", tmp_path)
    run(tmp_path / "bin/pip", "install", "twine==6.2.0")
    assert "PASSED" in run(tmp_path / "bin/twine", "check", "--strict", wheel)


def test_the_wheel_serves_a_record_without_a_compiler(wheel, debian):
    shutil.copy(wheel, debian.path)
    debian.run(f"/venv/bin/pip install /{wheel.name} pytest kafka-python")
    assert wheel.name.split("-")[1] in debian.run("/venv/bin/iggy-gateway-kafka --version").stdout
    assert wheel.name.split("-")[1] in debian.run("/venv/bin/iggy-gateway-kafka-check --version").stdout

    # Python, git and kcat bring some of the same libraries, which must not hide a gap in the wheel.
    loaded = debian.run("ldd /venv/lib/*/site-packages/iggy_gateway_kafka/bin/*").stdout
    in_every_manylinux = {"libc", "libm", "libstdc++", "libgcc_s", "libz"}
    assert set(re.findall(r"(\S+)\.so\S* => (?!/venv)", loaded)) <= in_every_manylinux

    served = debian.run("""
        /venv/bin/iggy-gateway-kafka &
        until /venv/bin/iggy-gateway-kafka --check-ready >&2; do kill -0 $!; sleep 0.1; done
        /venv/bin/iggy-gateway-kafka topics --create --topic orders
        echo tea | kcat -b 127.0.0.1:9093 -P -t orders
        kcat -b 127.0.0.1:9093 -C -t orders -o beginning -e
        echo milk | /venv/bin/iggy-gateway-kafka produce --topic orders
        /venv/bin/iggy-gateway-kafka consume --topic orders --from-beginning --max-messages 2
        kill $!
        wait $!""")
    assert served.stdout == "Created topic orders.\ntea\ntea\nmilk\n"
    assert curl_of(debian, "/venv/bin/iggy-gateway-kafka").startswith("/venv/")

    count = write_examples(debian.path / "srv")
    assert f" {count} passed" in debian.run("cd /srv && runuser -u nobody /venv/bin/pytest").stdout


# How the system comes to trust /authority.pem. The mounts end with the script.
HIDE_AUTHORITIES = "mount -t tmpfs none /usr/lib/ssl; mount -t tmpfs none /etc/ssl"
TRUST = {
    "debian": """mount -t tmpfs none /etc/ssl/certs; mount -t tmpfs none /usr/local/share/ca-certificates
        cp /authority.pem /usr/local/share/ca-certificates/test.crt; update-ca-certificates >&2""",
    "red-hat": f"""{HIDE_AUTHORITIES}; mkdir -p /etc/pki; mount -t tmpfs none /etc/pki
        install -D /authority.pem /etc/pki/tls/certs/ca-bundle.crt""",
    "fedora-44": f"""{HIDE_AUTHORITIES}; mkdir -p /etc/pki; mount -t tmpfs none /etc/pki
        install -D /authority.pem /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem""",
}


@pytest.mark.parametrize("system", TRUST)
def test_the_wheel_imports_a_record_over_tls_with_the_authorities_of_the_system(wheel, debian, tmp_path, system):
    shutil.copy(wheel, debian.path)
    debian.run(f"/venv/bin/pip install /{wheel.name}")
    authority = Authority(tmp_path, "test")
    shutil.copy(authority.ca, debian.path / "authority.pem")
    shutil.copy(authority.issue().both, debian.path / "server.pem")

    program = "/venv/bin/iggy-gateway-kafka"
    commands = f"""
        cd "$(mktemp -d)"
        echo security.protocol=SSL > source.properties
        {program} >&2 &
        until {program} --check-ready >&2; do kill -0 $!; sleep 0.1; done
        copy="{program} import --from 127.0.0.1:9092 --from-config source.properties"
        $copy --timeout 5 >&2 || echo refused
        {TRUST[system]}
        $copy >&2
        kcat -b 127.0.0.1:9093 -C -t old -o beginning -e
        kill $!
        wait $!"""
    tls = ["--tls-cert-file=/server.pem", "--tls-key-file=/server.pem"]
    assert debian.run(beside_a_source(program, commands, *tls)).stdout == "refused\ntea\n"


def test_pip_names_the_missing_build_packages(debian):
    run("git", "clone", "-q", "--no-hardlinks", ROOT, debian.path / "checkout")
    failed = debian.run("/venv/bin/pip install --force-reinstall git+file:///checkout", check=False)
    named = re.search(r"apt-get install -y --no-install-recommends --no-remove (.*)", failed.stderr)
    assert failed.returncode != 0 and named, failed.stderr

    needed = set(re.findall(r"^build +(\S+)", (ROOT / "tools/packages").read_text(), re.M))
    assert set(named[1].split()) == needed - {"-", "ninja-build"}  # pip brings Ninja
    assert "GCC 16" in failed.stderr


def test_pip_installs_from_git_with_the_build_packages(tmp_path):
    programs = tmp_path / "venv/bin"
    run(sys.executable, "-m", "venv", programs.parent)
    run(programs / "pip", "install", f"git+{ROOT.as_uri()}", *CLIENTS)

    commit = run("git", "rev-parse", "HEAD", cwd=ROOT)[:7]
    assert commit in run(programs / "iggy-gateway-kafka", "--version")

    (server,) = tmp_path.glob("venv/lib/*/site-packages/iggy_gateway_kafka/bin/iggy-gateway-kafka")
    assert " T main\n" in run("nm", server).replace(" t ", " T ")  # for the backtrace after a crash

    assert_imports(programs / "iggy-gateway-kafka", tmp_path)

    count = write_examples(tmp_path)
    assert f" {count} passed" in run(programs / "pytest", cwd=tmp_path)
