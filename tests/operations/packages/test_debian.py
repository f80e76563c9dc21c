"""The Debian package: Debian's own checks, and its life in a clean Debian 12. No systemd runs there."""

import re
import shutil
import subprocess

import pytest

from tests import ROOT
from tests.operations.packages.clean_root import beside_a_source, clean_root
from tests.operations.packages.oauth import curl_of
from tests.support import releases
from tests.support.peers import need_packages

pytestmark = pytest.mark.release("packages")

NAME = "iggy-gateway-kafka"
CONFIG, DATA = f"/etc/{NAME}/config.toml", f"/var/lib/{NAME}"
UNIT = f"lib/systemd/system/{NAME}.service"
ENABLED = f"etc/systemd/system/multi-user.target.wants/{NAME}.service"
READ = "timeout 120 kcat -b 127.0.0.1:9093 -q -G shop -X auto.offset.reset=earliest -c 1 orders"
WRITE = "kcat -b 127.0.0.1:9093 -P -t orders"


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


def serve(root, clients):
    """Run the unit's command as the unit's user, until the clients are done. stderr has the server's log."""
    unit = dict(re.findall(r"^(\w+)=(.*)$", (root.path / UNIT).read_text(), re.MULTILINE))
    return root.run(f"""
        mount --bind {DATA} {DATA}
        for folder in /etc /usr /var; do mount -o rbind,ro $folder $folder; done # as ProtectSystem=strict
        cd {unit["WorkingDirectory"]}
        umask {unit["UMask"]}
        setpriv --reuid {unit["User"]} --regid {unit["User"]} --init-groups --no-new-privs {unit["ExecStart"]} >&2 &
        export MAINPID=$!
        until {NAME} --check-ready &> /dev/null; do kill -0 $MAINPID; sleep 0.1; done
        {unit["ExecReload"]}
        {clients}
        kill $MAINPID
        wait $MAINPID""")


def data_of(root):
    return root.run(f"find {DATA} -printf '%p %u %g %m %T@\\n' -type f -exec sha256sum {{}} + | sort").stdout


def test_lintian_finds_only_that_the_maintainer_has_no_address(package):
    result = subprocess.run(["lintian", package], capture_output=True, text=True, check=False)
    assert re.findall(r"^[EW]: \S+ (\S+)", result.stdout, re.MULTILINE) == ["malformed-contact"], result.stdout


def test_the_image_installs_the_libraries_of_the_package(package):
    depends = subprocess.check_output(["dpkg-deb", "--field", package, "Depends"], text=True)
    libraries = set(re.findall(r"\w*lib[^ ,\n]+", depends))
    assert libraries - set((ROOT / "Containerfile").read_text().split()) == {"libc6", "libgcc-s1"}  # in every Debian


def test_the_package_serves_and_is_removed_without_touching_the_data(root):
    root.install("/new.deb")
    assert "not found" not in root.run(f"ldd /usr/bin/{NAME}*").stdout  # before kcat brings its libraries
    assert curl_of(root, NAME).startswith("/usr/lib/")
    assert root.run("command -v cc gcc clang", check=False).stdout == ""
    assert (root.path / ENABLED).is_symlink()
    assert (root.path / f"usr/share/doc/{NAME}/docs/SECURITY.md").exists()
    assert root.run(f"stat -c '%U %G %a' /etc/{NAME} {DATA}").stdout == f"root {NAME} 750\n{NAME} {NAME} 700\n"

    root.install("kcat")
    served = serve(root, f"echo first | {WRITE}; {READ}; {NAME} verify --config {CONFIG} >&2")
    assert served.stdout == "first\n"
    assert not re.search(r"Z (warn|error) ", served.stderr)
    before = data_of(root)
    assert f"{DATA}/catalog.db {NAME} {NAME} 600 " in before

    root.run(f"apt-get remove -y {NAME}; test -f {CONFIG}; test ! -e /usr/bin/{NAME}")
    assert data_of(root) == before
    root.run(f"apt-get purge -y {NAME}")
    assert data_of(root) == before
    assert root.run(f"find / -xdev -name '{NAME}*'").stdout == DATA + "\n"

    root.install("/new.deb")
    root.run(f"echo forgotten > /password; {NAME} users passwd iggy --config {CONFIG} --password-file /password")
    assert serve(root, f"echo second | {WRITE}; {READ}").stdout == "second\n"

    root.install("systemd", "man-db")
    assert root.run(f"systemd-analyze verify /{UNIT} 2>&1; man --warnings {NAME} 2>&1 > /dev/null").stdout == ""
    assert root.run(f"man {NAME}-import").stdout == root.run(f"man {NAME}").stdout
    root.run(f"systemd-analyze security --offline=true --threshold=20 /{UNIT}")  # an exposure of 2.0 out of 10


def test_the_package_imports_a_record_into_its_service(root):
    root.install("/new.deb", "kcat")
    copy = f"{NAME} import --config {CONFIG} --from 127.0.0.1:9092 --state /import.db >&2"
    read = "kcat -b 127.0.0.1:9093 -C -t old -o beginning -e"
    assert serve(root, f"{beside_a_source(NAME, copy)}; {read}").stdout == "tea\n"


def test_an_upgrade_keeps_records_commits_settings_and_a_disabled_service(root):
    # 0.1.0 had no package, so its program goes into a copy of this one.
    shutil.copy(releases.program("9b780aa"), root.path / "released")
    root.run(f"""
        dpkg-deb --raw-extract /new.deb /old
        cp /released /old/usr/bin/{NAME}
        rm /old/DEBIAN/md5sums
        sed -i 's/^Version: .*/Version: 0.1.0/' /old/DEBIAN/control
        sed -i '/^#/d' /old{CONFIG}
        dpkg-deb -Znone --build /old /old.deb""")
    root.install("/old.deb", "kcat")
    edited = root.run(f"rm /{ENABLED}; echo 'node_id = 7' >> {CONFIG}; cat {CONFIG}").stdout
    old = serve(root, f"echo first | {WRITE}; {READ}; echo second | {WRITE}")
    assert old.stdout == "first\n"
    assert "version=0.1.0" in old.stderr

    root.run("echo | dpkg --install /new.deb")  # the default answer to dpkg's question about the settings
    assert root.run(f"cat {CONFIG}").stdout == edited
    assert not (root.path / ENABLED).is_symlink()

    new = serve(root, f"{READ}; kcat -b 127.0.0.1:9093 -L")
    assert new.stdout.startswith("second\n")
    assert "broker 7 at" in new.stdout
    assert "converted the data folder" in new.stderr


def test_the_package_asks_a_running_systemd_to_restart_and_to_stop_the_service(root):
    (root.path / "run/systemd/system").mkdir(parents=True)
    systemctl = root.path / "usr/bin/systemctl"  # a stand-in that records its calls
    systemctl.write_text('#!/bin/sh\necho "$*" >> /calls\necho enabled\n')
    systemctl.chmod(0o755)

    root.install("/new.deb")
    calls = root.run(f"dpkg --install /new.deb >&2; dpkg --remove {NAME} >&2; cat /calls").stdout
    assert re.findall(rf"\b(restart|stop) {NAME}", calls) == ["restart", "restart", "stop"]
