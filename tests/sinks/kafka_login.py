"""An imitation of a Kafka listener with SASL: PLAIN (RFC 4616) and SCRAM (RFC 5802), framed as in KIP-152."""

import base64
import hashlib
import hmac
import os
import struct

from imitations import with_length

SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 17, 18, 36
UNSUPPORTED_VERSION, SASL_AUTHENTICATION_FAILED = 35, 58
DIGESTS = {"SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512"}
MECHANISMS = ["PLAIN", *DIGESTS]
ITERATIONS = 4_096


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


class Connection:
    """Answers one client, and passes its requests on only after a login. `logins` gets the mechanism of each one."""

    def __init__(self, user, password, logins, exchange):
        self.user, self.password, self.logins, self.exchange = user, password, logins, exchange
        self.mechanism, self.steps, self.is_logged_in = None, None, False

    def __call__(self, request):
        key, version, correlation, name_length = struct.unpack_from(">hh4sh", request)
        body = request[10 + max(name_length, 0) :]
        if key == API_VERSIONS:
            return correlation + self.versions(version)
        if self.is_logged_in:
            return self.exchange(request)
        if key == SASL_HANDSHAKE:
            self.mechanism = body[2:].decode()
            self.steps = self.plain() if self.mechanism == "PLAIN" else self.scram(DIGESTS[self.mechanism])
            next(self.steps)
            return (
                correlation
                + struct.pack(">hi", 0, len(MECHANISMS))
                + b"".join(with_length(name.encode(), 2) for name in MECHANISMS)
            )
        if key == SASL_AUTHENTICATE and self.steps:
            return correlation + self.authenticate(version, body)
        raise ConnectionError("Kafka closes a connection that sends a request before its login")

    def versions(self, version):
        """Adds the requests of SASL to those that the mock cluster supports."""
        if version > 3:
            return struct.pack(">hihhh", UNSUPPORTED_VERSION, 1, API_VERSIONS, 0, 3)
        listed = self.exchange(struct.pack(">hhih", API_VERSIONS, 0, 0, -1))[10:]
        ranges = {key: (first, last) for key, first, last in struct.iter_unpack(">hhh", listed)}
        ranges |= {SASL_HANDSHAKE: (0, 1), API_VERSIONS: (0, 3), SASL_AUTHENTICATE: (0, 2)}
        entries = [struct.pack(">hhh", key, *supported) for key, supported in ranges.items()]
        if version == 3:
            return bytes(2) + varint(len(entries) + 1) + b"".join(entry + bytes(1) for entry in entries) + bytes(5)
        return struct.pack(">hi", 0, len(entries)) + b"".join(entries) + bytes(4 if version > 0 else 0)

    def authenticate(self, version, body):
        # Version 2 has compact lengths, and empty tagged fields after its header and its body.
        message = body[(3 if body[1] > 127 else 2) : -1] if version == 2 else body[4:]
        reply = self.steps.send(message.decode())
        error = struct.pack(">h", SASL_AUTHENTICATION_FAILED if reply is None else 0)
        reply = (reply or "").encode()
        if version == 2:
            return bytes(1) + error + bytes(1) + varint(len(reply) + 1) + reply + bytes(9)
        return error + struct.pack(">h", -1) + with_length(reply, 4) + bytes(8 * version)

    def finish(self, is_right, reply):
        self.is_logged_in = is_right
        if is_right:
            self.logins.append(self.mechanism)
        return reply if is_right else None

    def plain(self):
        message = yield
        yield self.finish(message.split("\0")[1:] == [self.user, self.password], "")

    def scram(self, digest):
        first = (yield).split(",", 2)[2]
        user, nonce = (part[2:] for part in first.split(",")[:2])
        salt = os.urandom(16)
        challenge = f"r={nonce}{os.urandom(8).hex()},s={base64.b64encode(salt).decode()},i={ITERATIONS}"
        final, proof = (yield challenge).rsplit(",p=", 1)

        salted = hashlib.pbkdf2_hmac(digest, self.password.encode(), salt, ITERATIONS)
        signed = f"{first},{challenge},{final}".encode()
        client_key = hmac.digest(salted, b"Client Key", digest)
        signature = hmac.digest(hashlib.new(digest, client_key).digest(), signed, digest)
        expected = bytes(left ^ right for left, right in zip(client_key, signature, strict=True))
        verifier = base64.b64encode(hmac.digest(hmac.digest(salted, b"Server Key", digest), signed, digest)).decode()
        yield self.finish(user == self.user and base64.b64decode(proof) == expected, f"v={verifier}")
