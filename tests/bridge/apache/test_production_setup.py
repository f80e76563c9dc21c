"""The production setup of docs/BRIDGE.md on Apache's server. clients/test_documents.py runs it on our Iggy listener."""

import pytest

from tests.clients.test_documents import IGGY_SDK, Reader
from tests.support.apache import Apache, ask_version
from tests.support.manual import blocks, commands_under
from tests.support.server import ROOT_PASSWORD
from tests.support.wait import wait_until

pytestmark = [pytest.mark.apache, pytest.mark.protocol_0_11, pytest.mark.needs("iggy_python")]

PAGE = "docs/BRIDGE.md"


def test_restricted_users_are_enough_for_the_production_setup(tmp_path, tmp_path_factory):
    reader = Reader(tmp_path)
    reader.environment["PYTHONPATH"] = IGGY_SDK.replace("iggy-py-0.12", "iggy-py-0.11")
    commands = [line.replace("echo iggy >", f"echo {ROOT_PASSWORD} >") for line in commands_under(PAGE, "Production setup")]

    with Apache(tmp_path_factory.mktemp("iggy")) as iggy:
        wait_until(lambda: ask_version(iggy.iggy_address), "a login", 90)
        reader.ports["8090"] = iggy.ports[0]
        for name in "add_user.py", "gateway.toml", "client.conf":
            (content,) = (content for before, _, content in blocks(PAGE) if before.endswith(f"`{name}`:\n\n"))
            (tmp_path / name).write_text(reader.here(content))

        try:
            printed = "".join(map(reader.do, commands))
            logs = reader.logs()
            reader.interrupt()
        finally:
            reader.end()

    assert "IGGY_KAFKA_IGGY_USERNAME=gateway " in printed
    assert "IGGY_KAFKA_MAX_CONCURRENT_AUTHENTICATIONS=1 " in printed
    assert printed.endswith("authenticated\nready\n"), logs
