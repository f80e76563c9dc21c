"""A TLS file, as people save it, has the effect of the clean file, or ends the start with the cause. H-7."""

import base64
import socket
import ssl
import subprocess
from pathlib import Path

import pytest

from tests.clients.tls.clients import Trust
from tests.support.authority import files_of
from tests.support.deployment import deployment

BOM = b"\xef\xbb\xbf"
CERT, KEY, ROOTS, IGGY_ROOTS = "TLS_CERT_FILE", "TLS_KEY_FILE", "TLS_CLIENT_CA_FILE", "IGGY_TLS_CA_FILE"

HARMLESS = {
    "BOM and CRLF": lambda pem: BOM + pem.replace(b"\n", b"\r\n"),
    "no last line end": bytes.strip,
    "spaces at line ends": lambda pem: pem.replace(b"\n", b" \n"),
    "text around": lambda pem: b"Bag Attributes\n    name: \xfc\n# -----BEGIN OLD-----\n" + pem + b"\nend\n",
    "NUL at the end": lambda pem: pem + b"\0",
}

WRONG = [
    (KEY, "is empty", lambda _: b""),
    (CERT, "JKS", lambda _: bytes.fromhex("feedfeed00000002") + bytes(24)),
    (IGGY_ROOTS, "JKS", lambda _: bytes.fromhex("cececece00000002") + bytes(24)),
    (KEY, "UTF-16", lambda pem: pem.decode().encode("utf-16")),
    (ROOTS, "UTF-16", lambda pem: pem.decode().encode("utf-16-be")),
    (CERT, "base64", base64.b64encode),
    (KEY, "line ends", lambda pem: pem.replace(b"\n", b"\\n")),
    (CERT, "line ends", lambda pem: pem.replace(b"\n", b"\r")),
    (ROOTS, "line ends", lambda pem: pem.strip() + pem),
    (CERT, "quotes", lambda pem: b'"' + pem + b'"'),
    (KEY, "damaged or incomplete", lambda pem: pem[:100]),
    (CERT, "damaged or incomplete", lambda pem: pem + pem[:100]),
]

CONVERTED = [
    (KEY, "encrypted", "pkey -in {key} -aes256 -passout pass:secret"),
    (KEY, "encrypted", "ec -in {key} -aes256 -passout pass:secret"),
    (KEY, "DER", "pkey -in {key} -outform der"),
    (KEY, "no private key", "x509 -in {cert}"),
    (CERT, "DER", "x509 -in {cert} -outform der"),
    (CERT, "no certificate, but a private key", "pkey -in {key}"),
    (CERT, "only a request", "req -new -key {key} -subj /CN=a"),
    (CERT, "PKCS#12", "pkcs12 -export -inkey {key} -in {cert} -passout pass:secret"),
    (ROOTS, "PKCS#7", "crl2pkcs7 -nocrl -certfile {cert}"),
]

WRONG_LISTS = {
    "UTF-16": lambda pem: pem.decode().encode("utf-16"),
    "binary data": lambda pem: base64.b64decode(b"".join(pem.splitlines()[1:-1])),
    "indented": lambda pem: b"  " + pem.replace(b"\n", b"\n  "),
    "BOM": lambda pem: b"\n" + BOM + pem,
    "damaged or incomplete": lambda pem: pem[:100],
}


@pytest.fixture(scope="module")
def own(authority):
    return authority.issue()


@pytest.fixture
def clean(own, authority):
    return files_of(own, authority.ca)


@pytest.fixture
def reason(clean, secure, tmp_path):
    """reason(setting, content): why the start with this file ends with exit code 2."""

    def start(setting, content):
        (tmp_path / "file").write_bytes(content)
        settings = clean | {setting: tmp_path / "file", "LOG_LEVEL": "error"}
        if setting == IGGY_ROOTS:
            settings |= {"BACKEND": "iggy", "IGGY_ADDR": secure.iggy_address}
            settings |= {"IGGY_PASSWORD": "secret", "IGGY_TLS_ENABLED": "true"}

        with deployment("embedded", **settings).spawn() as server:
            assert server.process.wait(60) == 2
            (line,) = server.log().splitlines()
        return line.split('reason="')[1].split('"')[0].replace(str(tmp_path), "")

    return start


@pytest.mark.parametrize("form", HARMLESS)
def test_a_harmless_form_works_in_all_files(form, clean, own, authority, tmp_path):
    for setting, file in clean.items():
        (tmp_path / setting).write_bytes(HARMLESS[form](Path(file).read_bytes()))

    context = Trust(authority.ca, own).context()
    context.maximum_version = ssl.TLSVersion.TLSv1_2  # its handshake includes the server's verdict
    with deployment("embedded", **{setting: tmp_path / setting for setting in clean}) as server:
        plain = socket.create_connection(("127.0.0.1", server.port), 60)
        with context.wrap_socket(plain, server_hostname="localhost") as secret:
            assert secret.version() == "TLSv1.2"


@pytest.mark.parametrize(("setting", "cause", "change"), WRONG)
def test_a_wrong_form_is_named(setting, cause, change, clean, reason):
    assert cause in reason(setting, change(Path(clean.get(setting, clean[ROOTS])).read_bytes()))


@pytest.mark.parametrize(("setting", "cause", "command"), CONVERTED)
def test_another_format_is_named(setting, cause, command, own, reason):
    words = [word.format(key=own.key, cert=own.cert) for word in command.split()]
    assert cause in reason(setting, subprocess.check_output(["openssl", *words]))


@pytest.mark.parametrize("cause", WRONG_LISTS)
def test_a_revocation_list_in_a_wrong_form_is_not_skipped(cause, authority, reason):
    assert cause in reason(ROOTS, Path(authority.ca).read_bytes() + WRONG_LISTS[cause](authority.revocations()))


def test_a_chain_in_the_wrong_order_is_named(own, authority, reason):
    assert "before its chain" in reason(CERT, Path(authority.ca).read_bytes() + Path(own.cert).read_bytes())
