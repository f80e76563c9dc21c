"""The import takes the client files of Java as they are, or prints the command that converts a store."""

import contextlib
import os
import re
import shutil
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests import TESTS
from tests.operations.migration.test_refusals import assert_one_error, errors
from tests.support.authority import Authority, Certificate, files_of, openssl
from tests.support.deployment import deployment
from tests.support.gated import one_in
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.peers import HOME, installed

pytestmark = pytest.mark.release("upgrades", builds=["release", "asan"])

PASSWORD = "s3cret-sample"  # of tests/fuzz/make_stores
TRUST, KEYS = "ssl.truststore.location=", "ssl.keystore.location="
UNLOCK = f"\nssl.truststore.password={PASSWORD}"
PEM_TRUST = f"ssl.truststore.type=PEM\n{TRUST}"
PEM_KEYS = "ssl.keystore.type=PEM\n"
ENV = "config.providers=env\n"
ENV += "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"
VARIABLES = {"STORE_PASSWORD": PASSWORD, "STORE": "far"}


class Stores:
    """A folder with stores, and a source that needs a client certificate. The sample "root" has signed
    "middle", and that has signed the certificates of the source and of the client "far"."""

    def __init__(self, folder):
        self.folder = shutil.copytree(TESTS / "fuzz/corpus/fuzz_import_stores", folder, dirs_exist_ok=True)
        self.move = self.address = None
        root = SimpleNamespace(ca=folder / "root.pem", key=folder / "root.key")
        openssl("pkcs12", "-in", folder / "root.p12", "-passin", f"pass:{PASSWORD}", "-nodes", "-out", root.key)

        middle = Authority(folder, "middle", root)
        server, far = middle.issue(), middle.issue()
        pack = f"openssl pkcs12 -export -in far.pem -inkey {far.key} -passout"
        self.shell(f"""
            cat {server.cert} {middle.ca} > server.pem
            cat {far.cert} {middle.ca} > far.pem
            cp {far.key} far.key
            cat {far.key} far.pem > far-all.pem
            {pack} pass:{PASSWORD} -certfile other.pem -out far.p12
            {pack} pass:{PASSWORD} -legacy -out far-rc2.p12
            {pack} pass: -out far-open.p12
            openssl ec -in {far.key} -aes128 -passout pass:{PASSWORD} | cat - far.pem > far-old.pem
            openssl pkcs12 -export -nokeys -in root.pem -passout pass:{PASSWORD} -out unmarked.p12
            cp far.p12 far-p12.jks
            head -c 500 trust.jks > cut.jks
            sed 's/^/  /' root.pem > indented.pem
            sed 's/^/#/' root.pem | cat - other.pem > commented.pem
            mkdir hashed; cp root.pem hashed; openssl rehash hashed
        """)
        self.tls = files_of(Certificate(f"{folder}/server.pem", server.key), str(root.ca))
        self.inline = {"KEY": Path(far.key).read_text(), "CHAIN": (folder / "far.pem").read_text()}

    def shell(self, script, typed=""):
        options = {"capture_output": True, "text": True, "timeout": 5 * PATIENCE_S, "cwd": self.folder}
        done = subprocess.run(["sh", "-ec", script], input=typed, check=False, **options)
        assert done.returncode == 0, done.stdout + done.stderr

    def prepare(self, lines, **variables):
        """Writes the client file, with working stores where it names none. Returns arguments of Popen."""
        text = "security.protocol=SSL\n"
        if "ssl.truststore." not in lines:
            text += f"{PEM_TRUST}root.pem\n"
        if PEM_KEYS not in lines:
            text += f"{KEYS}root.p12\nssl.keystore.password={PASSWORD}\n"

        (self.folder / "client").write_text(text + lines)
        return {"cwd": self.folder, "env": os.environ | VARIABLES | self.inline | variables}

    def run(self, lines, code=0, **variables):
        output = self.move.run("--dry-run", code=code, **self.prepare(lines, **variables))
        assert "s3cret" not in output and "PRIVATE KEY" not in output
        return output

    def follow_advice(self, lines, typed="", **variables):
        (error,) = errors(self.run(lines, code=2, **variables))
        key, name, command = re.search(r"Set (\S+)=([^ ,]+).* after this command: (.*)", error).groups()
        (self.folder / name).unlink(missing_ok=True)

        self.shell(command, typed)
        assert (self.folder / name).stat().st_mode & 0o077 == 0
        self.run(f"{lines}\n{key}={name}", **variables)


@pytest.fixture(scope="module")
def stores(tmp_path_factory, embedded):
    made = Stores(tmp_path_factory.mktemp("stores"))
    with deployment("embedded", LISTENERS="PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0", **made.tls) as server:
        ports = server.listeners()
        made.address = ports["SSL"]
        options = [f"--from={made.address}", "--from-config=client"]

        made.move = Move(Side(ports["PLAINTEXT"]), embedded, made.folder, *options)
        made.move.source.create(made.move.name("orders"))
        yield made


# ---- files that work ----

JAVA_FILES = {
    "jks": f"{TRUST}trust.jks{UNLOCK}",
    "jks-without-password": f"{TRUST}trust.jks",
    "jceks": f"ssl.truststore.type=JCEKS\n{TRUST}trust.jceks{UNLOCK}",
    "pkcs12": f"ssl.truststore.type=PKCS12\n{TRUST}trust.p12{UNLOCK}",
    "pkcs12-without-password": f"{TRUST}trust-mac.p12",
    "key-store-as-trust-store": f"{TRUST}root.p12{UNLOCK}",
    "only-the-intermediate": f"{PEM_TRUST}middle-ca.pem",
    "indented-pem": f"{PEM_TRUST}indented.pem",
    "chain-in-pkcs12-named-jks": f"{KEYS}far-p12.jks",
    "rc2": f"{KEYS}far-rc2.p12\n{TRUST}trust-rc2.p12{UNLOCK}",
    "inline-chain": ENV + PEM_KEYS + "ssl.keystore.key=${env:KEY}\nssl.keystore.certificate.chain=${env:CHAIN}",
    "inline-intermediate": ENV + "ssl.truststore.type=PEM\nssl.truststore.certificates=${env:CHAIN}",
    "variables": ENV + KEYS + "${env:STORE}.p12\nssl.keystore.password=${env:STORE_PASSWORD}\n"
    "config.providers.env.param.allowlist.pattern=^STORE.*",
    "cipher-suites": "ssl.protocol=TLSv1.3\nssl.enabled.protocols=TLSv1.2,TLSv1.3\n"
    "ssl.cipher.suites=TLS_AES_256_GCM_SHA384, TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
}
FILES = JAVA_FILES | {
    "pem-without-type": f"{TRUST}root.pem\n{KEYS}far-all.pem",
    "pkcs12-of-openssl": f"{TRUST}unmarked.p12{UNLOCK}\n{KEYS}far-open.p12\nssl.keystore.password=",
    "pem-and-key-file": f"{PEM_KEYS}{KEYS}far.pem\nssl.key.location=far.key",
    "pem-and-certificate-file": f"{PEM_KEYS}{KEYS}far.key\nssl.certificate.location=far.pem",
    "folder-and-old-key": f"{PEM_TRUST}hashed\n{PEM_KEYS}{KEYS}far-old.pem\nssl.key.password={PASSWORD}",
}


@pytest.mark.parametrize("name", FILES)
def test_the_import_connects_with_this_file(stores, name):
    stores.run(FILES[name])


@pytest.mark.release("upgrades", builds=["release"])
@pytest.mark.needs("librdkafka")
def test_a_newer_librdkafka_connects_with_the_same_files(stores):
    for lines in FILES.values():
        stores.run(lines, LD_PRELOAD=f"{HOME}/librdkafka/lib/librdkafka.so.1")


@pytest.mark.parametrize("name", one_in("upgrades", "jks", JAVA_FILES))
def test_java_connects_with_this_file_too(stores, name):
    java = installed(["java", "-XX:TieredStopAtLevel=1", "-cp", f"{HOME}/kafka/libs/*"])
    tool = ["org.apache.kafka.tools.TopicCommand", "--list", "--command-config=client"]
    command = [*java, *tool, f"--bootstrap-server={stores.address}"]
    subprocess.run(command, check=True, timeout=5 * PATIENCE_S, **stores.prepare(JAVA_FILES[name]))


@pytest.mark.needs("kafka")
@pytest.mark.parametrize("kind", one_in("upgrades", "JKS", ["JKS", "PKCS12"]))
def test_a_copy_of_the_trust_store_of_java_with_one_more_authority_works(stores, kind):
    many = Path(shutil.which("keytool")).resolve().parents[1] / "lib/security/cacerts"
    tool = f"keytool -noprompt -keystore many.{kind} -storetype {kind} -storepass {PASSWORD}"
    stores.shell(f"{tool} -importkeystore -srckeystore {many} -srcstorepass changeit")
    assert_one_error(stores.run(f"{TRUST}many.{kind}{UNLOCK}", code=1), "certificate verify failed")

    stores.shell(f"{tool} -importcert -file middle-ca.pem")
    stores.run(f"{TRUST}many.{kind}{UNLOCK}")


@pytest.mark.release("upgrades", builds=["release"])
@pytest.mark.needs("kafka")
def test_of_several_keys_the_first_is_used_with_a_note(stores):
    tool = f"keytool -genkeypair -keyalg EC -dname CN=second -storepass {PASSWORD}"
    stores.shell(f"cp far.p12 two.p12; {tool} -keystore two.p12")
    assert "has several keys" in stores.run(f"{KEYS}two.p12")


def test_a_decrypted_key_is_only_in_memory_that_other_users_cannot_read(stores):
    arguments = stores.prepare(f"{KEYS}far.p12")
    with stores.move.following(**arguments) as process:
        keys = []
        for fd in Path(f"/proc/{process.pid}/fd").iterdir():
            with contextlib.suppress(OSError):  # the import closes files meanwhile
                if fd.is_file() and fd.stat().st_nlink == 0 and b"PRIVATE KEY" in fd.read_bytes():
                    keys.append(fd)

        (key,) = keys
        assert os.readlink(key).startswith("/memfd:") and key.stat().st_mode & 0o077 == 0
        assert "s3cret" not in Path(f"/proc/{process.pid}/cmdline").read_text()


# ---- files that do not ----

REFUSALS = {
    "chain-of-a-key-is-not-trusted": (f"{TRUST}far.p12{UNLOCK}", 1, "certificate verify failed"),
    "comment-is-not-trusted": (f"{TRUST}commented.pem", 1, "certificate verify failed"),
    "wrong-password": (f"{TRUST}trust.jks{UNLOCK}x", 2, "ssl.truststore.password is wrong"),
    "no-password": (f"{TRUST}trust.p12", 2, "set ssl.truststore.password"),
    "cut": (f"{TRUST}cut.jks", 2, "cut.jks: it is damaged or cut off"),
    "no-store": (f"{TRUST}client", 2, "it is not a store"),
    "no-key": (f"{KEYS}trust.p12", 2, "it has no private key"),
    "key-as-path": (PEM_KEYS + "ssl.key.location=${env:KEY}", 2, "ssl.key.location must be the path"),
    "base64-as-path": (KEYS + "s3cret/+" * 8, 2, "ssl.keystore.location must be the path"),
    "unset": (ENV + "ssl.key.password=${env:NOT_SET}", 2, "the variable NOT_SET is not set"),
    "not-allowed": (JAVA_FILES["variables"].removesuffix(".*"), 2, "STORE_PASSWORD does not match"),
}


@pytest.mark.parametrize("name", REFUSALS)
def test_a_refusal_names_its_cause(stores, name):
    lines, code, message = REFUSALS[name]
    assert_one_error(stores.run(lines, code), "--from-config", message)


CONVERSIONS = {
    "der": "openssl x509 -in root.pem -outform DER",
    "pkcs7": "openssl crl2pkcs7 -nocrl -certfile other.pem -certfile root.pem",
    "pkcs7-der": "openssl crl2pkcs7 -nocrl -certfile root.pem -outform DER",
    "base64": "base64 trust.jks",
    "utf-16": "iconv -t UTF-16 root.pem",
}


@pytest.mark.parametrize("form", CONVERSIONS)
def test_the_printed_command_converts_a_trust_store(stores, form):
    stores.shell(f"{CONVERSIONS[form]} > made")
    path = (stores.folder / "made").rename(stores.folder / f"Bob's $HOME {form}")
    stores.follow_advice(f"{TRUST}{path}")


@pytest.mark.release("upgrades", builds=["release"])
@pytest.mark.needs("kafka")
@pytest.mark.parametrize(("kind", "key_password"), [("JKS", "s3cret-of-the-key"), ("JCEKS", PASSWORD)])
def test_the_printed_command_converts_a_key_store(stores, kind, key_password):
    stores.shell(
        f"keytool -importkeystore -srckeystore far.p12 -srcstorepass {PASSWORD} -srcalias 1 "
        f"-destkeystore far.{kind} -deststoretype {kind} -deststorepass {PASSWORD} -destkeypass {key_password}"
    )
    typed = f"{PASSWORD}\n" * 3 + f"{key_password}\n"
    stores.follow_advice(f"{KEYS}far.{kind}\nssl.key.password={key_password}", typed)


@pytest.mark.release("upgrades", builds=["release"])
@pytest.mark.needs("kafka")
def test_the_printed_command_converts_rc2_for_an_openssl_without_it(stores, tmp_path):
    stores.follow_advice(f"{KEYS}far-rc2.p12", f"{PASSWORD}\n" * 3, OPENSSL_MODULES=str(tmp_path))


@pytest.mark.parametrize("is_newer", [False, pytest.param(True, marks=[pytest.mark.release, pytest.mark.needs("librdkafka")])])
@pytest.mark.parametrize("module", ["OAuthBearerLoginModule", "Krb5LoginModule", "IAMLoginModule"])
def test_the_loaded_library_accepts_each_key_that_the_advice_for_a_login_names(stores, module, is_newer):
    variables = {"LD_PRELOAD": f"{HOME}/librdkafka/lib/librdkafka.so.1"} if is_newer else {}
    (error,) = errors(stores.run(f"sasl.jaas.config=a.{module} required secret=s3cret;", 2, **variables))

    # The protocol stays SSL, so the library checks the keys and does not use them.
    advised = re.findall(r"sasl\.(?:oauthbearer|kerberos)[\w.=]*\w", error)
    stores.run("\n".join(key if "=" in key else f"{key}=x" for key in advised), **variables)
