"""Tokens that no server may accept."""

import hmac
import time

from tests.support.tokens import b64, claims_of, signed_part


def refused_tokens(key, stranger, issuer):
    """By their flaw: the token, and words of the cause in the log. The provider has `key`, but not `stranger`."""
    now = int(time.time())

    def changed(**changes):
        return key.sign(claims_of(issuer, **changes))

    def with_hmac(secret):
        text = signed_part({"alg": "HS256", "kid": key.id}, claims_of(issuer))
        return f"{text}.{b64(hmac.digest(secret, text.encode(), 'sha256'))}"

    good = changed()
    return {
        "expired": (changed(iat=now - 7200, exp=now - 3600), "has expired"),
        "not yet valid": (changed(nbf=now + 3000), "not yet valid"),
        "no expiry": (changed(exp=None), "no expiry"),
        "an expiry as text": (changed(exp=str(now + 3600)), "no expiry"),
        "another issuer": (changed(iss=issuer + "/"), "wrong issuer"),
        "no issuer": (changed(iss=None), "wrong issuer"),
        "another audience": (changed(aud=["kafka2", "kafk", ""]), "wrong audience"),
        "no audience": (changed(aud=None), "wrong audience"),
        "no name": (changed(sub=None), "claim with the name"),
        "unsigned": (signed_part({"alg": "none", "kid": key.id}, claims_of(issuer)) + ".", "unsigned"),
        "without its signature": (good.rpartition(".")[0] + ".", "unsigned"),
        "an HMAC with the public key": (with_hmac(key.public()), "algorithm is not accepted"),
        "an HMAC with its DER": (with_hmac(key.public("DER")), "algorithm is not accepted"),
        "an unknown key": (stranger.sign(claims_of(issuer)), "key is unknown"),
        "its own key": (stranger.sign(claims_of(issuer), kid=key.id, jwk=stranger.jwk()), "signature is wrong"),
        "other claims": (changed(sub="bob").rpartition(".")[0] + "." + good.rpartition(".")[2], "signature is wrong"),
        "a critical header": (key.sign(claims_of(issuer), crit=["x"], x=1), "critical header"),
        "opaque": ("b3BhcXVlLXRva2VuLW9mLWEtcHJvdmlkZXI", "not a JWT"),
    }
