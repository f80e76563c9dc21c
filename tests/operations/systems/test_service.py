"""The Debian package of Debian 12 under the systemd of Debian 13, with the lines of the manual."""

import re
import shutil
import subprocess

import pytest

from tests import ROOT
from tests.operations.packages.clean_root import beside_a_source
from tests.operations.systems.guest import OUTSIDE_PORT, running_guest
from tests.support import releases
from tests.support.manual import commands_under
from tests.support.wait import wait_until

pytestmark = [pytest.mark.release("systems"), pytest.mark.ungated("virtual machine"), pytest.mark.root]

NAME = "iggy-gateway-kafka"
CONFIG, DATA = f"/etc/{NAME}/config.toml", f"/var/lib/{NAME}"
READ = "timeout 300 kcat -b 127.0.0.1:9093 -q -G shop -X auto.offset.reset=earliest -c 1 orders"
READ_ALL = "kcat -b 127.0.0.1:9093 -q -C -t orders -o beginning -e"
WRITE = "kcat -b 127.0.0.1:9093 -P -t orders"
UNCLEAN = "recovering from an unclean shutdown"
KILLS, RECORDS_BEFORE_KILL = 5, 3000

# Each acknowledgement leaves the guest at once. The value has the boot's number and the record's.
PRODUCER = f"""
import itertools, sys
from confluent_kafka import Producer

outside = open("{OUTSIDE_PORT}", "w", buffering=1)
producer = Producer({{"bootstrap.servers": "127.0.0.1:9093", "acks": "all"}})

def report(error, record):
    if not error:
        print(record.partition(), record.offset(), record.value().decode(), file=outside)

for number in itertools.count():
    producer.produce("orders", f"{{sys.argv[1]}}-{{number}}.", partition=number % 3, on_delivery=report)
    while len(producer) > 200:
        producer.poll(1)
"""


@pytest.fixture(scope="module")
def machine(tmp_path_factory):
    folder = tmp_path_factory.mktemp("service")
    subprocess.run([ROOT / "tools/make_deb", "-B", folder / "package"], check=True)
    (package,) = folder.glob("package/*.deb")

    # The last release's program goes into a copy of this package, with a library that Debian 13 lacks.
    old = folder / "old"
    subprocess.run(["dpkg-deb", "--raw-extract", package, old], check=True)
    shutil.copy(releases.last_program(), old / f"usr/bin/{NAME}")
    subprocess.run(["install", "-Dt", old / "usr/lib", "/usr/lib/x86_64-linux-gnu/libre2.so.9"], check=True)
    (old / "DEBIAN/md5sums").unlink()
    subprocess.run(["sed", "-i", "s/^Version: .*/Version: 0/; /^#/d", old / "DEBIAN/control", f"{old}{CONFIG}"], check=True)
    subprocess.run(["dpkg-deb", "-Znone", "--build", old, folder / "old.deb"], check=True)

    with running_guest(folder, {package.name: package, "old.deb": folder / "old.deb"}) as guest:
        yield guest


@pytest.fixture
def guest(machine):
    """The guest without the package and its data."""
    yield machine
    print(log_of(machine))
    machine.run(f"dpkg --purge {NAME}; rm -rf {DATA}* backup*; journalctl --rotate --vacuum-time=1us")


def install(guest):
    (command,) = commands_under("docs/INSTALL.md", "Debian package")
    guest.run(f"cd /inputs; {command}")


def log_of(guest):
    return guest.run(f"journalctl --sync; journalctl --boot --output=cat --unit={NAME}").stdout


def state_of(guest, *names):
    return guest.run("\n".join(f"systemctl show --value -p {name} {NAME}" for name in names)).stdout.split()


def test_the_service_serves_reloads_restarts_and_is_removed_without_its_data(guest):
    install(guest)
    assert "VERSION_ID=\"13\"" in guest.run("cat /etc/os-release").stdout
    assert state_of(guest, "ActiveState", "UnitFileState") == ["active", "enabled"]
    assert guest.run(f"echo first | {WRITE}; {READ}; {NAME} verify --config {CONFIG} >&2").stdout == "first\n"

    first = state_of(guest, "MainPID")
    guest.run(f"systemctl reload {NAME}")
    assert state_of(guest, "MainPID") == first
    install_again = f"dpkg --install /inputs/{NAME}_*.deb"
    guest.run(install_again)
    assert state_of(guest, "MainPID") != first
    assert guest.run(f"journalctl --sync; journalctl --quiet --priority=warning _COMM={NAME[:15]}").stdout == ""

    guest.run(f"systemctl kill --signal=KILL {NAME}")
    wait_until(lambda: state_of(guest, "NRestarts", "ActiveState") == ["1", "active"], seconds=300)
    assert UNCLEAN in guest.run(f"journalctl --sync; journalctl --priority=warning _COMM={NAME[:15]}").stdout

    files = f"find {DATA} -printf '%p %u %g %m %T@\\n' -type f -exec sha256sum {{}} + | sort"
    guest.run(f"dpkg --remove {NAME}; test -f {CONFIG}; ! pgrep -u {NAME}")
    before = guest.run(files).stdout
    assert f"{DATA}/catalog.db {NAME} {NAME} 600 " in before
    guest.run(f"dpkg --purge {NAME}")
    assert guest.run(files).stdout == before

    guest.run(f"{install_again}; systemctl stop {NAME}; echo forgotten > password")
    guest.run(f"{NAME} users passwd iggy --config {CONFIG} --password-file password; systemctl start {NAME}")
    assert guest.run(f"echo second | {WRITE}; {READ}").stdout == "second\n"


def test_the_lines_of_the_manual_back_up_and_restore_the_service(guest):
    export, set_aside, backup = commands_under("docs/OPERATING.md", "Backup and restore")
    export = export.replace("iggy-kafka-data", DATA)
    restore = commands_under("docs/OPERATING.md", "Restore")[0]

    install(guest)
    guest.run(f"echo kept | {WRITE}; {export}; {set_aside}; {backup}")
    guest.run(f"echo later | {WRITE}; chown -R root:root backup")
    assert "is in use" in guest.run(f"{export}; {restore}", check=False).stderr

    guest.run(f"systemctl stop {NAME}")
    assert guest.run(restore, check=False).returncode != 0
    guest.run(f"{export}; {restore}")

    assert guest.run(f"systemctl start {NAME}; echo new | {WRITE}; {READ_ALL}").stdout == "kept\nnew\n"
    assert UNCLEAN not in log_of(guest)


def test_the_package_imports_a_record_into_its_service(guest):
    install(guest)
    guest.run(beside_a_source(NAME, f"{NAME} import --config {CONFIG} --from 127.0.0.1:9092 --state import.db"))
    assert guest.run("kcat -b 127.0.0.1:9093 -C -t old -o beginning -e").stdout == "tea\n"


def test_an_upgrade_keeps_records_commits_settings_and_a_disabled_service(guest):
    guest.run("dpkg --install /inputs/old.deb")
    edited = guest.run(f"systemctl disable {NAME}; echo 'node_id = 7' >> {CONFIG}; cat {CONFIG}").stdout
    assert guest.run(f"echo first | {WRITE}; {READ}; echo second | {WRITE}").stdout == "first\n", log_of(guest)

    guest.run(f"echo | dpkg --install /inputs/{NAME}_*.deb")  # the default answer to the question about the settings
    assert guest.run(f"cat {CONFIG}").stdout == edited
    assert state_of(guest, "ActiveState", "UnitFileState") == ["active", "disabled"]

    assert guest.run(READ).stdout == "second\n"
    assert "broker 7 at" in guest.run("kcat -b 127.0.0.1:9093 -L").stdout


def test_kills_of_the_machine_lose_no_acknowledged_record(guest):
    def acknowledged():
        return set(re.findall(r"^\d+ \d+ \d+-\d+\.$", guest.outside.read_text(), re.M))

    install(guest)
    guest.write("producer.py", PRODUCER)
    guest.run(f"echo 'default_partitions = 3' >> {CONFIG}; systemctl restart {NAME}; sync")

    for boot in range(KILLS):
        wanted = len(acknowledged()) + RECORDS_BEFORE_KILL
        guest.run(f"systemd-run --same-dir python3 producer.py {boot}")
        wait_until(lambda wanted=wanted: len(acknowledged()) >= wanted, "acknowledgements", seconds=600, pause=0.1)
        guest.kill()
        with guest.outside.open("a") as file:
            print(file=file)  # ends a line that the kill has cut

        guest.boot()
        stored = set(guest.run(f"{READ_ALL} -f '%p %o %s\\n'").stdout.splitlines())
        assert not acknowledged() - stored, f"{len(acknowledged() - stored)} records are lost"
        assert UNCLEAN in log_of(guest)

    guest.run(f"{NAME} verify --config {CONFIG}")
