"""The archives for x86-64 and ARM64, in a clean Debian 12 on x86-64. ARM64 runs under qemu-user."""

import json
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from tests import ROOT
from tests.operations.packages.clean_root import beside_a_source, clean_root
from tests.operations.packages.oauth import curl_of
from tests.support.peers import need_packages

pytestmark = pytest.mark.release("packages")

ARCHS = ["x86_64", "aarch64"]
KCAT = "timeout 120 kcat -b 127.0.0.1:9093"


@pytest.fixture(scope="module")
def archives(tmp_path_factory):
    # Installing a library for ARM64 can upgrade the native one, which must not happen between the builds.
    need_packages("arm64")

    command = [ROOT / "packaging/build_archive", tmp_path_factory.mktemp("archives"), "--arch"]
    return {arch: Path(subprocess.check_output([*command, arch], text=True).strip()) for arch in ARCHS}


@pytest.fixture(scope="module")
def debian(archives, tmp_path_factory):
    """The link /ARCH leads to the program of each archive."""
    with clean_root(tmp_path_factory.mktemp("debian") / "root") as root:
        for arch, archive in archives.items():
            shutil.copy(archive, root.path)
            root.run(f"""mkdir -p '/opt/a folder'; tar xf /{archive.name} -C '/opt/a folder'
                ln -s /opt/*/*-{arch}/bin/iggy-gateway-kafka /{arch}""")

        root.run("dpkg --add-architecture arm64")
        root.install("kcat", "qemu-user", "libstdc++6:arm64", "zlib1g:arm64")
        assert root.run("type -p cc gcc clang python3", check=False).stdout == ""
        yield root


def serving(program, commands, end="kill $server; wait $server"):
    return f"""
        {program} --auto-create-topics --group-initial-rebalance-delay-ms=0 >&2 &
        server=$!
        until /x86_64 --check-ready >&2; do kill -0 $server; sleep 0.1; done
        {commands}
        {end}"""


def output(debian, script):
    return debian.run(f'cd "$(mktemp -d)"\n{script}', arm64=True).stdout


@pytest.mark.parametrize("arch", ARCHS)
def test_an_archive_has_the_manual_and_the_licences(archives, arch):
    with tarfile.open(archives[arch]) as archive:
        names = {name.removeprefix(archives[arch].name.removesuffix(".tar.gz")) for name in archive.getnames()}
    assert {"/licenses/LICENSE", "/licenses/THIRD-PARTY.txt", "/licenses/libssl3.copyright",
            "/share/doc/iggy-gateway-kafka/docs/SECURITY.md", "/bin/iggy-gateway-kafka-check"} <= names


@pytest.mark.parametrize("arch", ARCHS)
def test_the_sbom_of_an_archive_has_its_version_and_each_library(archives, arch):
    top = archives[arch].name.removesuffix(".tar.gz")
    with tarfile.open(archives[arch]) as archive:
        sbom = json.load(archive.extractfile(f"{top}/licenses/sbom.cdx.json"))
        licensed = {Path(name).stem for name in archive.getnames() if name.endswith(".copyright")}

    own, libraries = sbom["metadata"]["component"], sbom["components"]
    assert sbom["bomFormat"] == "CycloneDX" and f"-{own['version']}-" in top
    assert {one["name"] for one in libraries} == licensed > {"libssl3", "libcurl4", "libre2-dev"}

    (runtime,) = [one for one in libraries if one["name"] == "libstdc++"]
    major = "12" if arch == "aarch64" else subprocess.check_output(["g++", "-dumpfullversion"], text=True).split(".")[0]
    assert runtime["purl"].startswith(f"pkg:generic/gcc@{major}.")
    libraries.remove(runtime)

    for one in libraries:
        query = ["dpkg-query", "--show", "--showformat=${Version}\n", one["name"]]
        assert one["version"] in subprocess.check_output(query, text=True).split()
        assert one["purl"].startswith(f"pkg:deb/debian/{one['name']}@")


@pytest.mark.parametrize("arch", ARCHS)
def test_an_archive_needs_only_what_every_linux_with_glibc_2_34_has(debian, arch):
    (top,) = debian.path.glob(f"opt/*/*-{arch}")
    programs = set(top.glob("bin/*")) - {top / "bin/iggy-gateway-kafka-check"}
    facts = subprocess.check_output(["readelf", "-dVW", *programs, *top.glob("lib/*")], text=True)
    assert max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", facts))) <= 34
    assert max(map(int, re.findall(r"Name: GLIBCXX_3\.4\.(\d+)", facts))) <= 29  # that of gcc 11

    needed = set(re.findall(r"\(NEEDED\).*\[(lib.*)\]", facts)) - {library.name for library in top.glob("lib/*")}
    assert {name.partition(".")[0] for name in needed} <= {"libc", "libm", "libstdc++", "libgcc_s", "libz", "libresolv"}


@pytest.mark.parametrize("arch", ARCHS)
def test_an_archive_serves_and_imports_a_record(debian, arch):
    commands = f"/{arch} import --from 127.0.0.1:9092 >&2; {KCAT} -C -t old -o beginning -e"
    assert output(debian, beside_a_source(f"/{arch}", serving(f"/{arch}", commands))) == "tea\n"


@pytest.mark.parametrize("arch", ARCHS)
def test_an_archive_manages_topics_and_groups(debian, arch):
    commands = f"/{arch} topics --create --topic new; /{arch} groups --reset-offsets --group g --topic new --to-latest --export"
    assert output(debian, serving(f"/{arch}", commands)) == "Created topic new.\nnew,0,0\n"


@pytest.mark.parametrize(("writer", "reader"), [ARCHS, ARCHS[::-1]])
def test_a_data_folder_moves_to_the_other_processor_after_a_kill(debian, writer, reader):
    group = f"{KCAT} -q -G shop -X auto.offset.reset=earliest -X check.crcs=true -e orders"
    write = f"""echo first | {KCAT} -P -t orders; {group}
        for codec in none gzip snappy lz4 zstd; do seq 5000 | {KCAT} -P -t orders -z $codec; done"""

    script = serving(f"/{writer}", write, end="kill -9 $server; wait $server || true")
    script += serving(f"/{reader}", group) + f"; /{reader} verify >&2; /{writer} verify >&2"
    assert output(debian, script).split() == ["first", *5 * [str(number) for number in range(1, 5001)]]


def test_the_readme_of_an_archive_leads_to_a_record_and_to_a_service(debian):
    (top,) = debian.path.glob("opt/*/*-x86_64")
    start, clients, install = re.findall(r"```sh\n(.*?)\n```", (top / "README.md").read_text(), re.S)
    unit = dict(re.findall(r"^(\w+)=(.*)$", (top / "iggy-gateway-kafka.service").read_text(), re.M))
    ready = "until /x86_64 --check-ready >&2; do kill -0 $!; sleep 0.1; done"

    # No systemd runs here, so the function does what it would do with the unit.
    debian.install("man-db", "systemd")
    done = debian.run(f"""cp -r '/{top.relative_to(debian.path)}' /tmp/archive; cd /tmp/archive
        {start} >&2 &
        {ready}; {clients}; kill $!; wait $!
        man -w iggy-gateway-kafka
        systemctl() {{
            systemd-analyze verify "/etc/systemd/system/$3.service" 2>&1
            install -d -o {unit["User"]} /var/lib/{unit["StateDirectory"]}
            cd {unit["WorkingDirectory"]}
            setpriv --reuid {unit["User"]} --regid {unit["User"]} --init-groups {unit["ExecStart"]} >&2 &
        }}
        {install}
        {ready}; {clients}
        /usr/local/bin/iggy-gateway-kafka verify --config /etc/iggy-gateway-kafka/config.toml >&2
        kill $!; wait $!""")
    assert done.stdout == "hello\n/tmp/archive/share/man/man1/iggy-gateway-kafka.1\nhello\n"


def test_an_archive_brings_the_library_for_an_oauth_provider(debian):
    assert curl_of(debian, "/x86_64").startswith("/opt/a folder/")


def test_arm64_checks_batches_with_the_crc_instructions(debian):
    traced = "qemu-aarch64 -cpu cortex-a53 -d in_asm -D executed /aarch64"
    script = serving(traced, f"echo tea | {KCAT} -P -t orders") + "; grep -c crc32cx executed"
    assert int(output(debian, script)) > 0
