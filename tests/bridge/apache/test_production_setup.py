"""The production setup of docs/BRIDGE.md on Apache's server. clients/test_documents.py runs it on our Iggy listener."""

import pytest

from tests.clients.test_documents import Reader
from tests.support.apache import Apache
from tests.support.authority import Authority
from tests.support.manual import blocks, commands_under, quoted_under
from tests.support.server import ROOT_PASSWORD

pytestmark = pytest.mark.apache

PAGE, PROGRAM = "docs/BRIDGE.md", "iggy-gateway-kafka"
SETUP = [line.replace("echo iggy >", f"echo {ROOT_PASSWORD} >") for line in commands_under(PAGE, "Production setup")]


@pytest.fixture
def reader(tmp_path):
    reader = Reader(tmp_path)
    del reader.environment["PYTHONPATH"]  # the setup must not need Iggy's SDK
    yield reader
    reader.end()


def without_prompt(command):
    return command.replace("--login iggy", f"--login iggy --login-password-file <(echo {ROOT_PASSWORD})")


@pytest.mark.parametrize("link", ["plain", "tls"])
def test_restricted_users_are_enough_for_the_production_setup(link, reader, tmp_path_factory):
    folder = tmp_path_factory.mktemp("iggy")
    with Apache(folder, tls=Authority(folder, "iggy") if link == "tls" else None) as iggy:
        reader.ports["8090"] = iggy.ports[0]
        for name in "gateway.toml", "client.conf":
            (content,) = (reader.here(text) for before, _, text in blocks(PAGE) if before.endswith(f"`{name}`:\n\n"))
            if iggy.ca:
                content = content.replace("# iggy_tls", "iggy_tls").replace("iggy-ca.pem", str(iggy.ca))
            (reader.folder / name).write_text(content)

        printed = "".join(map(reader.do, SETUP))
        assert "IGGY_KAFKA_IGGY_USERNAME=gateway " in printed
        assert "IGGY_KAFKA_MAX_CONCURRENT_AUTHENTICATIONS=1 " in printed
        assert printed.endswith("authenticated\nProcessed a total of 1 messages\nready\n"), reader.logs()

        *_, listed = (reader.do(without_prompt(line)) for line in quoted_under(PAGE, "Permissions", PROGRAM))
        assert listed.endswith("shop\n       global: read_servers,poll_messages,send_messages\n")

        (passwd,) = quoted_under(PAGE, "Production setup", PROGRAM)
        reader.do(f"{without_prompt(passwd)} --password-file <(echo a-strong-one)")
        reader.interrupt()


def test_the_user_for_the_chart_needs_no_settings_file(reader, tmp_path_factory):
    (add,) = quoted_under("docs/KUBERNETES.md", "Gateways with TLS and SASL", PROGRAM)
    reader.do("\n".join(line for line in SETUP if "umask" in line))

    with Apache(tmp_path_factory.mktemp("iggy")) as iggy:
        printed = reader.do(add.replace("iggy-0.iggy:8090", iggy.iggy_address))
    assert printed.endswith("global: read_users,manage_streams,read_streams,manage_topics\n")
