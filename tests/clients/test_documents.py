"""A reader who follows README.md and docs/*.md from top to bottom finds what they say: every command is run in that order, and what it prints is compared.

A code block says what it is by its language:

    sh       commands, run as they stand. A program that serves (./run, iggy-gateway-kafka) goes on in a terminal of its own
    text     all that the commands of the block before it print; "..." stands for any text. Without such a block they print nothing
    others   a file; its name stands in the last `backticks` before the block, and a later command or file uses it

The comment <!-- stop all --> before a block stops the servers as Ctrl-C does, and <!-- stop last --> the newest one.
Ports are replaced by free ones, so that tests can run beside other servers.
A document that names port 9092 has an Apache Kafka broker there, and one that names port 8080 an OAuth provider.
"""

import glob
import os
import pathlib
import re
import signal
import subprocess
import sys
import time

import pytest

from tests import TESTS
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.manual import SERVES, blocks, commands_of, commands_under
from tests.support.peers import need
from tests.support.provider import Provider
from tests.support.server import free_ports

pytestmark = pytest.mark.needs("kafka", "iggy_python")

REPOSITORY = os.path.dirname(TESTS)
PEERS = os.environ["PEERS_HOME"]
DOCUMENTS = ["README.md", *sorted(os.path.relpath(path, REPOSITORY) for path in glob.glob(f"{REPOSITORY}/docs/*.md"))]
REFERENCE = sorted(os.path.relpath(path, REPOSITORY) for path in glob.glob(f"{REPOSITORY}/docs/reference/*.md"))
FINDS_LOCAL_BROKER = re.compile(r"iggy-gateway-kafka (users|topics|groups|configs|acls|produce|consume|import|restore .*--topic|--check-ready)")

# Commands that are not run here, and what proves them.
PROVED_ELSEWHERE = {
    "./test": "tools/clean_debian sudo-test",
    "./run --build-only": "tests/operations/test_smoke.py and all others need its program",
    "packaging/python/build_wheel": "tests/operations/packages/test_wheel.py",
    "pip install build/iggy_gateway_kafka-*.whl pytest kafka-python": "tests/operations/packages/test_wheel.py",
    'pip install "git+file://$PWD"': "tests/operations/packages/test_wheel.py",
    "pytest test_orders.py": "tests/operations/packages/test_fixture.py",
    "pytest test_servers.py": "tests/operations/packages/test_fixture.py",
    "docker compose up": "tests/operations/systems/test_docker.py",
    "docker compose --profile iggy up": "tests/operations/systems/test_docker.py, without Apache's image",
    "docker compose -f compose.test.yaml up --wait": "tests/operations/systems/test_docker.py",
    "javac ContainerTest.java && java org.junit.platform.console.ConsoleLauncher execute -cp . -c ContainerTest": "tests/operations/systems/test_docker.py",
    "python3 -m pytest test_container.py": "tests/operations/systems/test_docker.py",
    "javac -d . SpringTest.java && java org.junit.platform.console.ConsoleLauncher execute -cp . -c shop.SpringTest": "tests/operations/packages/test_recipes.py",
    "docker compose --profile cluster up": "tests/bridge/apache/test_compose.py runs its settings",
    "pip install kafka-python": "tests/peers/setup.sh python",
    "pip install apache-iggy": "tests/peers/setup.sh iggy_python",
    "tools/release": "tests/operations/packages/test_release.py",
    "javac OrdersTest.java && java org.junit.platform.console.ConsoleLauncher execute -cp . -c OrdersTest": "tests/operations/packages/test_recipes.py",
    "go test -v orders_test.go": "tests/operations/packages/test_recipes.py",
    "node --test orders.test.mjs": "tests/operations/packages/test_recipes.py",
    "sudo apt install ./iggy-gateway-kafka_*.deb": "tests/operations/systems/test_service.py",
    "sudo cmake --install build/release": "tests/operations/packages/test_install.py",
    "kubectl create secret generic iggy-login --from-literal=username=USER --from-literal=password=PASSWORD": "tests/operations/systems/test_kubernetes.py",
    "kubectl create secret generic kafka-superuser --from-literal=username=iggy --from-literal=password=PASSWORD": "tests/operations/systems/test_kubernetes.py",
    "kubectl create secret tls kafka-tls --cert=cert.pem --key=key.pem": "tests/operations/systems/test_kubernetes.py",
    **dict.fromkeys(commands_under("docs/CHECK.md", "With a kill"), "tests/operations/test_installation_check.py, with a mock of docker"),
    **dict.fromkeys(commands_under("docs/OPERATING.md", "One topic in a container"), "tests/operations/commands/test_topic_procedures.py, with mocks"),
    **dict.fromkeys(commands_under("docs/OPERATING.md", "Back up a container"), "tests/operations/systems/test_docker.py"),
    **dict.fromkeys(commands_under("docs/OPERATING.md", "Restore a container"), "tests/operations/systems/test_docker.py"),
    **dict.fromkeys(commands_under("docs/OPERATING.md", "Repair a container"), "tests/storage/durability/test_procedures.py, with a mock of docker"),
    **dict.fromkeys(commands_under("docs/KUBERNETES.md", "Backup and restore"), "tests/operations/packages/test_chart.py"),
    **dict.fromkeys(commands_under("docs/KUBERNETES.md", "Restore"), "tests/operations/packages/test_chart.py and systems/test_kubernetes.py"),
    **dict.fromkeys(commands_under("docs/KUBERNETES.md", "Repair"), "tests/storage/durability/test_procedures.py, with a mock of kubectl"),
}


class Reader:
    """Somebody with a shell in a folder like a fresh clone."""

    def __init__(self, folder):
        self.folder, self.servers = folder, []
        first = free_ports()
        self.ports = {"9092": 9092, "9093": first, "8090": first + 1}
        self.ports["9094"] = free_ports()
        self.ports["9096"] = self.ports["9094"] + 1
        self.ports["9095"] = free_ports()
        self.ports["9097"] = self.ports["9095"] + 1
        self.environment = {key: value for key, value in os.environ.items() if not key.startswith("IGGY_KAFKA_")}
        self.environment |= {"PATH": f"{folder}/bin:{os.path.dirname(sys.executable)}:{os.environ['PATH']}"}
        (folder / "bin").mkdir()
        (folder / "bin/iggy-gateway-kafka").symlink_to(binary())
        (folder / "bin/iggy-gateway-kafka-check").symlink_to(f"{REPOSITORY}/packaging/python/iggy_gateway_kafka/check.py")
        (folder / "build").mkdir()
        (folder / "build/release").symlink_to(folder / "bin")
        (folder / "contrib").symlink_to(f"{REPOSITORY}/contrib")
        self.environment["KUBECONFIG"] = os.devnull  # no command may reach a developer's cluster
        self.script("bin/kubectl", "echo this command belongs into PROVED_ELSEWHERE; exit 1")
        self.script("bin/helm", f'exec "{PEERS}/helm/bin/helm" "$@" --dry-run=client > /dev/null')
        self.script("bin/python3", f'if grep -qs apache_iggy -- "$1"; then exec "{PEERS}/iggy-py-0.12/bin/python" "$@"; fi\n'
                                   f'exec "{sys.executable}" "$@"')  # Iggy's SDK needs an older Python
        self.script("run", f'exec "{REPOSITORY}/run" "$@"')

    def script(self, name, text):
        path = self.folder / name
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def here(self, text):
        """With the ports of this test."""
        return re.sub(r"\b(909[2-7]|80[89]0)\b", lambda found: str(self.ports[found[0]]), text)

    def default_addresses(self):
        defaults = {"BIND_ADDR": "127.0.0.1:9093", "IGGY_LISTEN_ADDR": "127.0.0.1:8090", "HTTP_ADDR": "127.0.0.1:9096"}
        return {f"IGGY_KAFKA_{name}": self.here(address) for name, address in defaults.items()}

    def place(self, settings=None):
        return {"cwd": self.folder, "env": self.environment | (settings or {}), "stdin": subprocess.DEVNULL}

    def do(self, command):
        """What a command prints. One that serves goes on."""
        if command in PROVED_ELSEWHERE:
            return ""
        if exported := re.fullmatch(r"export (\w+)=([\w./-]+)", command):
            self.environment[exported[1]] = exported[2]
            return ""
        if SERVES.fullmatch(command):
            return self.serve(command)
        if command.startswith("helm "):
            need("helm")
        for tool in re.findall(r"\b(kafka-[a-z-]+)\.sh", command):
            self.script(f"bin/{tool}.sh", f'exec "{TESTS}/peers/kafka-tool.sh" {tool} "$@"')
        program = ["stdbuf", "-oL", "bash", "-c", self.here(command)]  # line by line, so that errors stand where a terminal shows them
        settings = self.default_addresses() if FINDS_LOCAL_BROKER.search(command) else None
        began = time.monotonic()
        done = subprocess.run(program, timeout=300, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **self.place(settings))
        print(f"{time.monotonic() - began:5.1f} s  {command}")
        assert done.returncode == 0, f"{command}\nended with {done.returncode}\n{done.stdout}{self.logs()}"
        return done.stdout

    def start(self, command, settings=None):
        log = self.folder / f"server-{len(list(self.folder.glob('server-*')))}"
        with open(log, "wb") as out:
            server = subprocess.Popen(["bash", "-c", self.here(command)], stdout=out, stderr=out, start_new_session=True, **self.place(settings))
        self.servers.append((server, log))
        return server, log

    def serve(self, command):
        """Returns when the server listens. The environment replaces the default addresses that its file does not set."""
        file = re.search(r"--config (\S+)", command)
        own = (self.folder / file[1]).read_text().upper().replace("LISTENERS", "BIND_ADDR") if file else ""
        settings = {name: value for name, value in self.default_addresses().items() if name.removeprefix("IGGY_KAFKA_") not in own}
        settings["IGGY_KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS"] = "0"
        server, log = self.start(command, settings)
        deadline = time.monotonic() + 120
        while "listening for Kafka clients" not in log.read_text():
            assert server.poll() is None, f"{command}\nended with {server.returncode}{self.logs()}"
            assert time.monotonic() < deadline, f"{command}\ndoes not listen{self.logs()}"
            time.sleep(0.01)
        return ""

    def logs(self):
        return "".join(f"\n{log.name}:\n{log.read_text()[-3000:]}" for _, log in self.servers)

    def interrupt(self, keep=0):
        """Ctrl-C in the terminals of the servers, the last one first."""
        while len(self.servers) > keep:
            server, log = self.servers.pop()
            os.killpg(server.pid, signal.SIGINT)
            assert server.wait(60) == 0, f"Ctrl-C ended a server with {server.returncode}\n{log.read_text()[-3000:]}"

    def end(self):
        for server, _ in self.servers:
            if server.poll() is None:
                os.killpg(server.pid, signal.SIGKILL)
                server.wait()


@pytest.fixture
def reader(tmp_path):
    reader = Reader(tmp_path)
    yield reader
    reader.end()


@pytest.fixture
def old_cluster(document, tmp_path, monkeypatch):
    """The port of an Apache Kafka broker, for a document that names one."""
    if "127.0.0.1:9092" not in "".join(content for _, language, content in blocks(document) if language == "sh"):
        yield "9092"
        return
    monkeypatch.setenv("KHEAP", "-Xmx512m -XX:TieredStopAtLevel=1")
    with deployment("kafka", tmp_path / "kafka") as kafka:
        yield kafka.bootstrap.split(":")[1]


@pytest.fixture
def provider(document, tmp_path_factory):
    """The port of an OAuth provider, for a document that names one."""
    if not any("127.0.0.1:8080" in content for _, _, content in blocks(document)):
        yield "8080"
        return
    with Provider(tmp_path_factory.mktemp("provider"), ["billing"]) as running:
        yield running.issuer.rpartition(":")[2]


@pytest.mark.parametrize("document", DOCUMENTS)
def test_all_commands_of(document, old_cluster, provider, reader):
    reader.ports["8080"] = provider
    reader.ports["9092"] = old_cluster
    found = blocks(document)
    for number, (before, language, content) in enumerate(found):
        if "<!-- stop all -->" in before:
            reader.interrupt()
        if "<!-- stop last -->" in before:
            reader.interrupt(keep=len(reader.servers) - 1)
        if language == "sh":
            printed = "".join(reader.do(command) for command in commands_of(content))
            behind = found[number + 1] if number + 1 < len(found) else ("", "", "")
            shown = reader.here(behind[2]) if behind[1] == "text" else ""
            pattern = re.escape(shown).replace(re.escape("..."), ".*")
            assert re.fullmatch(pattern, printed, re.S), f"{document}\n{content}should print\n{shown}\nand printed\n{printed}"
        elif language == "text":
            assert number and found[number - 1][1] == "sh", f"{document}: no command prints\n{content}"
        else:
            assert language, f"{document}: a code block without a language\n{content}"
            name = re.findall(r"`([^`\n]+)`", before)[-1]
            assert any(name in later for _, _, later in found[number + 1 :]), f"{document}: nothing uses {name}"
            (reader.folder / name).write_text(reader.here(content))


def test_what_is_not_run_here_stands_in_a_document():
    commands = [line for document in DOCUMENTS for _, language, content in blocks(document) if language == "sh" for line in commands_of(content)]
    assert not set(PROVED_ELSEWHERE) - set(commands)


def test_only_the_readme_and_the_installation_run_programs_of_a_clone():
    commands = {document: "".join(content for _, language, content in blocks(document) if language == "sh") for document in DOCUMENTS}
    assert [document for document, text in commands.items() if re.search(r"\./run|build/release", text)] == ["README.md", "docs/INSTALL.md"]


def test_only_examples_of_other_clients_need_java_or_kcat():
    needs = [(document, found[0]) for document in DOCUMENTS for _, language, content in blocks(document) if language == "sh"
             if (found := re.search(r"\bkcat\b|kafka-[a-z-]+\.sh", content))]
    assert needs == [("README.md", "kcat"), ("docs/CLIENTS.md", "kcat"), ("docs/CLIENTS.md", "kafka-get-offsets.sh"), ("docs/MIGRATING.md", "kcat"),
                     ("docs/SECURITY.md", "kafka-console-consumer.sh")]


def test_the_table_of_the_readme_has_the_figures_of_its_chart_and_of_the_benchmark():
    readme, chart, results = (pathlib.Path(REPOSITORY, name).read_text() for name in ("README.md", "docs/speed.svg", "bench/README.md"))
    table = re.search(r"^\| \| Apache Kafka.*\n.*\n((?:\|.*\n)+)", readme, re.M)[1]
    rows = [line.strip("| ").split(" | ") for line in table.splitlines()]

    assert [cell for row in rows for cell in row] == re.findall(r'<text class="(?:label|figure)".*?>(.*?)<', chart)
    assert [figure for row in rows for figure in row[1:] if f" {figure}" not in results] == []


def test_the_broker_settings_that_are_said_to_keep_their_names_do():
    text = pathlib.Path(REPOSITORY, "docs/reference/SETTINGS.md").read_text()
    names = re.findall(r"`([a-z.]+)`", re.search(r"keep their names.*?\n\n", text, re.S)[0])
    options = subprocess.check_output([binary(), "--help"], text=True)
    assert len(names) > 10 and [name for name in names if f"  --{name.replace('.', '-')}=" not in options] == []


@pytest.mark.parametrize("name", ["TROUBLESHOOTING.md", "reference/IMPORT.md"])
def test_the_messages_of_the_program_are_in_its_sources(name):
    text = "".join(pathlib.Path(path).read_text() for path in glob.glob(f"{REPOSITORY}/src/**/*.[ch]", recursive=True))
    sources = re.sub(r'"\s*\n\s*"', "", text)
    document = pathlib.Path(REPOSITORY, "docs", name).read_text()
    tables = re.findall(r"^\| message of the (?:broker|import) .*\n\|.*\n((?:\|.*\n)+)", document, re.M)
    messages = [message for row in "".join(tables).splitlines() for message in re.findall("`(.+?)`", row.split(" | ")[0])]
    assert len(messages) > 10
    assert [message for message in messages if message not in sources] == []


def test_the_blocks_of_a_numbered_list_are_read(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("## Steps\n\n1. Run:\n\n   ```sh\n   one\n   ```\n\n10. Save:\n\n    ```yaml\n    a:\n\n      b: 1\n    ```\n\n```sh\ntwo\n```\n")

    assert [block[1:] for block in blocks(page)] == [("sh", "one\n"), ("yaml", "a:\n\n  b: 1\n"), ("sh", "two\n")]
    assert commands_under(page, "Steps") == ["one", "two"]
