"""Access tokens with any content, signed by the openssl command, and OAUTHBEARER on a raw connection."""

import base64
import json
import subprocess
import time
from pathlib import Path

from tests.support.kwire import Conn

ISSUER, AUDIENCE = "https://issuer.example", "kafka"
INVALID_TOKEN = '{"status":"invalid_token"}'
CURVE_BYTES = {"P-256": 32, "P-384": 48, "P-521": 66}


def b64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def _openssl(*words, given=None):
    return subprocess.run(["openssl", *words], input=given, check=True, capture_output=True, timeout=120).stdout


def _raw_signature(der, size):
    """ECDSA's two numbers, from a DER sequence."""
    rest, raw = der[3 if der[1] & 0x80 else 2 :], b""
    while rest:
        raw += int.from_bytes(rest[2 : 2 + rest[1]]).to_bytes(size)
        rest = rest[2 + rest[1] :]
    return raw


def signed_part(header, claims):
    """Each is a dict, in which None leaves a member out, or the bytes themselves."""

    def encode(part):
        kept = part if isinstance(part, bytes) else {key: value for key, value in part.items() if value is not None}
        return b64(kept if isinstance(kept, bytes) else json.dumps(kept).encode())

    return f"{encode(header)}.{encode(claims)}"


def claims_of(issuer=ISSUER, **changes):
    now = int(time.time())
    return {"iss": issuer, "aud": AUDIENCE, "sub": "alice", "iat": now, "exp": now + 3600} | changes


class SigningKey:
    """kind: the bits of an RSA key, or the name of a curve."""

    def __init__(self, folder, key_id, kind=2048):
        self.id, self.kind, self.file = key_id, kind, str(Path(folder, f"{key_id}.pem"))
        option = f"ec_paramgen_curve:{kind}" if kind in CURVE_BYTES else f"rsa_keygen_bits:{kind}"
        _openssl("genpkey", "-algorithm", "EC" if kind in CURVE_BYTES else "RSA", "-pkeyopt", option, "-out", self.file)

    def public(self, form="PEM"):
        return _openssl("pkey", "-in", self.file, "-pubout", "-outform", form)

    def jwk(self, **changes):
        if size := CURVE_BYTES.get(self.kind):
            point = self.public("DER")[-2 * size :]
            members = {"kty": "EC", "crv": self.kind, "x": b64(point[:size]), "y": b64(point[size:])}
        else:
            modulus = _openssl("rsa", "-in", self.file, "-noout", "-modulus").decode().strip().partition("=")[2]
            members = {"kty": "RSA", "n": b64(bytes.fromhex(modulus)), "e": "AQAB"}
        return members | {"kid": self.id} | changes

    def sign(self, claims=None, alg="RS256", **header):
        text = signed_part({"alg": alg, "kid": self.id} | header, claims or claims_of())
        padding = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"] * alg.startswith("PS")
        signature = _openssl("dgst", f"-sha{alg[2:]}", "-sign", self.file, *padding, given=text.encode())

        if size := CURVE_BYTES.get(self.kind):
            signature = _raw_signature(signature, size)
        return f"{text}.{b64(signature)}"


def key_set(*jwks):
    return json.dumps({"keys": list(jwks)}).encode()


def oauth_settings(source, issuer=ISSUER, **more):
    """Of a server. The names in `more` lack SASL_OAUTHBEARER_."""
    own = {"JWKS_ENDPOINT_URL": source, "EXPECTED_ISSUER": issuer, "EXPECTED_AUDIENCE": AUDIENCE} | more
    return {"SASL_ENABLED": "true"} | {f"SASL_OAUTHBEARER_{name}": value for name, value in own.items()}


def first_message(token, authorization_id=""):
    return f"n,{authorization_id and 'a=' + authorization_id},\x01auth=Bearer {token}\x01\x01".encode()


def send_token(conn, token, authorization_id=""):
    """conn.recv() then has the response."""
    assert conn.rq("SaslHandshake", 1, {"mech": "OAUTHBEARER"})["err"] == 0
    conn.send("SaslAuthenticate", 2, {"data": first_message(token, authorization_id)})


def accept(conn, token, authorization_id=""):
    """Returns the length of the session in ms."""
    send_token(conn, token, authorization_id)
    answer = conn.recv()
    assert isinstance(answer, dict) and answer["err"] == 0 and not answer["data"], answer
    return answer["life"]


def refuse(conn, token, authorization_id=""):
    """The course of RFC 7628: the error is a challenge, and its answer gets the refusal."""
    send_token(conn, token, authorization_id)
    challenge = conn.recv()
    assert isinstance(challenge, dict) and (challenge["err"], challenge["data"]) == (0, INVALID_TOKEN.encode()), challenge

    refusal = conn.rq("SaslAuthenticate", 2, {"data": b"\x01"})
    assert (refusal["err"], refusal["msg"]) == (58, INVALID_TOKEN) and conn.eof() == ""


def connect(bootstrap, client_id="tokens"):
    return Conn(bootstrap, client_id, timeout=60)
