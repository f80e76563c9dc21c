"""tests/peers/setup.sh with other versions of Python, and with an index that the test serves."""

import http.server
import io
import os
import shutil
import subprocess
import sys
import threading
import zipfile

import pytest

from tests import TESTS
from tests.support.harness.wheels import NO_WHEEL_STATUS

pytestmark = [pytest.mark.build(None), pytest.mark.release("packages")]

FITTING, FOREIGN = "apache_iggy-1.0-py3-none-any.whl", "apache_iggy-1.0-cp39-cp39-win32.whl"
SOURCES = "apache_iggy-1.0.tar.gz"

# It has the version $VERSION. Its venvs use the pip of the tests, which saves seconds.
PYTHON = f"""#!/bin/bash
case "$*" in
"-m venv --without-pip "*) exec "{sys.executable}" "$@" ;;
"-m venv "*) mkdir -p "$3/bin" && cp "$0" "$3/bin/python" ;;
"-c "*) exec "{sys.executable}" -c "import sys, sysconfig; sysconfig.get_paths(); sys.version_info = ($VERSION)
$2" ;;
*requirements.txt) ;;
*) exec "{sys.executable}" "$@" ;;
esac
"""


def wheel():
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr("apache_iggy.py", "")
        archive.writestr("apache_iggy-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: apache-iggy\nVersion: 1.0\n")
        archive.writestr("apache_iggy-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        archive.writestr("apache_iggy-1.0.dist-info/RECORD", "")
    return content.getvalue()


class Index(http.server.BaseHTTPRequestHandler):
    """Lists server.files. The path that ends with server.broken gets an error."""

    def do_GET(self):
        self.server.requests.append(self.path)
        if self.server.broken and self.path.endswith(self.server.broken):
            self.send_error(503)
            return

        page = "<!DOCTYPE html>" + "".join(f'<a href="/{name}">{name}</a>' for name in self.server.files)
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(page.encode() if self.path.endswith("/") else wheel())


@pytest.fixture
def index():
    with http.server.HTTPServer(("127.0.0.1", 0), Index) as server:
        server.files, server.broken, server.requests = [], None, []
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.fixture
def setup(tmp_path, index):
    """setup(part, version) runs a copy of setup.sh."""
    files = {"bin/python3": PYTHON, "tools/setup": "#!/bin/sh\n", "tests/requirements.txt": ""}
    files |= {f"tests/peers/iggy/requirements-{one}.txt": "apache-iggy==1.0\n" for one in ("0.11", "0.12")}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    for name in ("setup.sh", "env.sh"):
        shutil.copy(TESTS / "peers" / name, tmp_path / "tests/peers")

    variables = {
        "PATH": f"{tmp_path}/bin:{os.environ['PATH']}",
        "PEERS_HOME": f"{tmp_path}/a space",
        "PEERS_OLD_PYTHON": f"{tmp_path}/bin/python3",
        "PIP_CONFIG_FILE": os.devnull,
        "PIP_DISABLE_PIP_VERSION_CHECK": "1",
        "PIP_INDEX_URL": f"http://127.0.0.1:{index.server_port}/simple",
        "PIP_NO_CACHE_DIR": "1",
        "PIP_RETRIES": "0",
    }

    def one(part, version="3, 14"):
        command = [tmp_path / "tests/peers/setup.sh", part]
        done = subprocess.run(command, env=variables | {"VERSION": version}, capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr

    return one


def test_the_venv_of_another_python_is_made_again(setup):
    outputs = [setup("python", version) for version in ("3, 14", "3, 14", "3, 15")]
    assert [(status, "installing" in text) for status, text in outputs] == [(0, True), (0, False), (0, True)]


def test_a_missing_wheel_is_reported_without_a_compilation_until_python_changes(setup, index, tmp_path):
    index.files = [FOREIGN, SOURCES]
    for _ in range(2):
        status, text = setup("iggy_python")
        assert status == NO_WHEEL_STATUS and "(apache-iggy==1.0) has no wheel for Python" in text
    assert index.requests == ["/simple/apache-iggy/"]

    index.files.append(FITTING)
    assert setup("iggy_python", "3, 15")[0] == 0
    subprocess.run([tmp_path / "a space/iggy-py-0.12/bin/python", "-c", "import apache_iggy"], check=True)


@pytest.mark.parametrize("broken", ["apache-iggy/", FITTING])
def test_a_network_error_is_no_missing_wheel(setup, index, broken):
    index.files, index.broken = [FOREIGN, FITTING], broken
    status, text = setup("iggy_python")
    assert status == 1 and "has no wheel" not in text
