"""`Device`: a thing that signs what it says. Speaks to nobody."""

from __future__ import annotations

import json
import time
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Any

from eth_abi import encode
from eth_utils import keccak, to_canonical_address

from .keys import KEYS, SECP256K1_ORDER, Key, KeyType

THINGS_ADDRESS = "0x0000000000000000000000000000000000007101"
"""Thing Communication, whose domain is signed for."""

_TYPES = {
    "Register": "Register(string id,address owner)",
    "DeviceMessage": "DeviceMessage(bytes32 thing,uint64 generation,uint64 sequence,uint64 observedAtMs,"
                     "bytes32 mappingId,bytes32 payloadHash)",
    "Answer": "Answer(uint256 requestId,uint32 attempt,uint16 code,bytes32 resultHash,uint64 observedAtMs)",
}
_DOMAIN = "EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)"
# COSE's protected header {1: algorithm} as a byte string: ES256K (RFC 8812), ES256 and EdDSA (RFC 9053).
_PROTECTED = {KeyType.SECP256K1: "44a101382e", KeyType.P256: "43a10126", KeyType.ED25519: "43a10127"}


def digest(struct: str, chain_id: int, *fields: int | bytes) -> bytes:
    """What is signed (EIP-712): texts and bytes among the fields are hashed before."""
    def words(values):
        return b"".join(value if isinstance(value, bytes) else value.to_bytes(32, "big") for value in values)

    domain = [keccak(text=_DOMAIN), keccak(text="Pervade"), keccak(text="1"), chain_id, int(THINGS_ADDRESS, 16)]
    return keccak(b"\x19\x01" + keccak(words(domain)) + keccak(words([keccak(text=_TYPES[struct]), *fields])))


def cose_sign1(key: Key, payload: bytes) -> bytes:
    """COSE_Sign1 (RFC 9052) of 32 bytes. Every field has a fixed length, so the CBOR around them is constant."""
    protected = bytes.fromhex(_PROTECTED[key.key_type])
    signed = b"\x84\x6aSignature1" + protected + b"\x40\x58\x20" + payload
    signature = key.sign(signed if key.key_type == KeyType.ED25519 else sha256(signed).digest())
    return b"\xd2\x84" + protected + b"\xa0\x58\x20" + payload + b"\x58\x40" + signature


def thing_name(thing: Device | str | bytes, owner: str | None = None) -> bytes:
    """The 32 bytes that name a thing on the chain: of a device, of an id, or such a name itself. `owner` is that of a thing
    without a key, whose name is below its owner's."""
    if isinstance(thing, Device):
        return thing.thing
    if isinstance(thing, str) and thing.startswith("0x") and len(thing) == 66:
        thing = bytes.fromhex(thing[2:])
    if isinstance(thing, bytes):
        if len(thing) != 32:
            raise ValueError("a thing's name has 32 bytes")
        return thing
    if owner is not None:
        return keccak(encode(["address", "string"], [owner, thing]))
    return keccak(text=thing)


@dataclass(frozen=True)
class Message:
    """A signed message: `IThings.Message`. Its text (`str`) is what a gateway takes from a broker."""

    thing: bytes
    sequence: int
    observed_at_ms: int
    mapping_id: bytes
    payload: bytes
    signature: bytes

    def __str__(self) -> str:
        return json.dumps({
            "thing": "0x" + self.thing.hex(), "sequence": self.sequence, "observedAtMs": self.observed_at_ms,
            "mappingId": "0x" + self.mapping_id.hex(), "payload": "0x" + self.payload.hex(), "signature": "0x" + self.signature.hex(),
        }, separators=(",", ":"))

    @classmethod
    def parse(cls, text: str | bytes) -> Message:
        """Reads what `str` gave, as a server that takes messages from a broker does."""
        found = json.loads(text)
        thing, mapping, payload, signature = (
            bytes.fromhex(found[name][2:]) for name in ("thing", "mappingId", "payload", "signature"))
        return cls(thing, found["sequence"], found["observedAtMs"], mapping, payload, signature)

    def as_tuple(self) -> tuple[bytes, int, int, bytes, bytes, bytes]:
        """As the ABI has it."""
        return self.thing, self.sequence, self.observed_at_ms, self.mapping_id, self.payload, self.signature


class Device:
    """A thing with its key, on a chain. `generation` is 1 until the thing is retired and registered again. With `cose` its
    signatures are COSE_Sign1."""

    def __init__(self, id: str, key: Key, chain_id: int, generation: int = 1, *, cose: bool = False) -> None:
        self.id, self.key, self.chain_id, self.generation, self.cose = id, key, chain_id, generation, cose
        self._last_sequence = 0

    @classmethod
    def read(cls, file: str | Path, generation: int = 1, *, cose: bool = False) -> Device:
        """The device of a file that `pervade device new` wrote."""
        found = json.loads(Path(file).read_text())
        key = KEYS[found["keyType"]](bytes.fromhex(found["key"][2:]))
        return cls(found["id"], key, found["chainId"], generation, cose=cose)

    @property
    def thing(self) -> bytes:
        """Its name on the chain."""
        return keccak(text=self.id)

    def possession(self, owner: str) -> bytes:
        """The signature with which the device agrees to its owner; `w3.pervade.register` asks for it."""
        return self._sign("Register", keccak(text=self.id), to_canonical_address(owner).rjust(32, b"\0"))

    def sign(
        self, payload: Any, mapping: str | bytes = bytes(32), *, observed_at_ms: int | None = None, sequence: int | None = None
    ) -> Message:
        """A message. `payload`: bytes, text, or what becomes JSON. `mapping` is the identifier of the mapping that reads it.

        `sequence` counts once. Without one it is the time in milliseconds: a device that loses its clock needs a counter that it keeps.
        """
        if isinstance(payload, str):
            payload = payload.encode()
        elif not isinstance(payload, (bytes, bytearray)):
            payload = json.dumps(payload, separators=(",", ":")).encode()
        payload = bytes(payload)
        mapping = bytes.fromhex(mapping.removeprefix("0x")) if isinstance(mapping, str) else bytes(mapping)
        if observed_at_ms is None:
            observed_at_ms = time.time_ns() // 1_000_000
        if sequence is None:
            sequence = max(self._last_sequence + 1, time.time_ns() // 1_000_000)
        self._last_sequence = sequence
        fields = self.thing, self.generation, sequence, observed_at_ms, mapping, keccak(payload)
        return Message(self.thing, sequence, observed_at_ms, mapping, payload, self._sign("DeviceMessage", *fields))

    def answer(self, request_id: int, result: bytes = b"", *, code: int = 0, observed_at_ms: int | None = None) -> str:
        """The JSON with which a thing answers for itself (agreement Device). `code` 1 to 5 instead of a result: it failed."""
        if observed_at_ms is None:
            observed_at_ms = time.time_ns() // 1_000_000
        signature = self._sign("Answer", request_id, 0, code, keccak(result), observed_at_ms)
        said = {"code": code} if code else {"result": "0x" + result.hex()}
        return json.dumps({**said, "observedAtMs": observed_at_ms, "signature": "0x" + signature.hex()}, separators=(",", ":"))

    def _sign(self, struct: str, *fields: int | bytes) -> bytes:
        hashed = digest(struct, self.chain_id, *fields)
        if self.cose:
            return cose_sign1(self.key, hashed)
        signature = self.key.sign(hashed)
        if self.key.key_type is not KeyType.SECP256K1:
            return signature
        # The chain takes the lower s; secure elements give either.
        s = int.from_bytes(signature[32:], "big")
        return signature[:32] + min(s, SECP256K1_ORDER - s).to_bytes(32, "big")
