"""In-memory device keys, and the `Key` protocol that a secure element can implement."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from enum import IntEnum
from typing import Protocol

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed, decode_dss_signature
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from eth_keys.datatypes import PrivateKey

SECP256K1_ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


class KeyType(IntEnum):
    """The signature algorithm of a key (`IThings.KeyType`)."""

    SECP256K1 = 0
    P256 = 1
    ED25519 = 2


class Key(Protocol):
    """A device's signing key. `public_key` is a 33-byte compressed point, or 32 bytes for Ed25519."""

    key_type: KeyType
    public_key: bytes

    def sign(self, digest: bytes) -> bytes:
        """Signs a 32-byte digest and returns 64 bytes.

        For ECDSA, these are r and s over the digest itself, and s may be high or low. For Ed25519, the digest is the
        message, and COSE_Sign1 passes the whole Sig_structure instead.
        """
        ...


class _MemoryKey:
    """A key with a 32-byte secret in memory. The secret is random by default."""

    key_type: KeyType
    order: int

    def __init__(self, secret: bytes | None = None) -> None:
        if secret is None:
            secret = (secrets.randbelow(self.order - 1) + 1).to_bytes(32, "big")
        if len(secret) != 32 or not 0 < int.from_bytes(secret, "big") < self.order:
            raise ValueError(f"invalid secret for a {self.key_type.name} key")
        self.secret = bytes(secret)

    def __repr__(self) -> str:
        return f"{type(self).__name__}(public_key={self.public_key.hex()})"

    public_key: bytes


class Secp256k1Key(_MemoryKey):
    """A secp256k1 key, the type that Ethereum accounts use."""

    key_type = KeyType.SECP256K1
    order = SECP256K1_ORDER

    def __init__(self, secret: bytes | None = None) -> None:
        super().__init__(secret)
        self._key = PrivateKey(self.secret)
        self.public_key = self._key.public_key.to_compressed_bytes()

    def sign(self, digest: bytes) -> bytes:
        return self._key.sign_msg_hash(digest).to_bytes()[:64]


class P256Key(_MemoryKey):
    """A P-256 key, the type that most secure elements support."""

    key_type = KeyType.P256
    order = P256_ORDER

    def __init__(self, secret: bytes | None = None) -> None:
        super().__init__(secret)
        self._key = ec.derive_private_key(int.from_bytes(self.secret, "big"), ec.SECP256R1())
        self.public_key = self._key.public_key().public_bytes(Encoding.X962, PublicFormat.CompressedPoint)

    def sign(self, digest: bytes) -> bytes:
        # `Prehashed` signs the digest as it is. SHA256 only specifies its length.
        r, s = decode_dss_signature(self._key.sign(digest, ec.ECDSA(Prehashed(hashes.SHA256()))))
        return r.to_bytes(32, "big") + s.to_bytes(32, "big")


class Ed25519Key(_MemoryKey):
    """An Ed25519 key, the smallest and fastest type."""

    key_type = KeyType.ED25519
    order = 1 << 256

    def __init__(self, secret: bytes | None = None) -> None:
        super().__init__(secret)
        self._key = ed25519.Ed25519PrivateKey.from_private_bytes(self.secret)
        self.public_key = self._key.public_key().public_bytes_raw()

    def sign(self, digest: bytes) -> bytes:
        return self._key.sign(digest)


KEYS: dict[str, Callable[[bytes], Key]] = {"secp256k1": Secp256k1Key, "p256": P256Key, "ed25519": Ed25519Key}
