"""Signs registrations, messages and responses for a device, without network access."""

from __future__ import annotations

import json
import threading
import time
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Any

from eth_abi import encode
from eth_utils import keccak, to_canonical_address, to_checksum_address

from .keys import KEYS, SECP256K1_ORDER, Key, KeyType

THINGS_ADDRESS = "0x0000000000000000000000000000000000007101"
"""The address of the Things precompile, which is the verifying contract of the EIP-712 domain."""

_TYPES = {
    "Register": "Register(string id,address owner)",
    "DeviceMessage": "DeviceMessage(bytes32 thing,uint64 generation,uint64 sequence,uint64 observedAtMs,"
                     "bytes32 mappingId,bytes32 payloadHash)",
    "RequestContent": "RequestContent(bytes32 thing,uint8 operation,string affordance,bytes input,bytes32 challenge)",
    "DeviceResponse": "DeviceResponse(bytes32 requestHash,uint16 code,bytes32 resultHash,uint64 observedAtMs)",
    "ThingResponse": "ThingResponse(uint256 requestId,bytes32 requestHash,uint32 attempt,uint16 code,bytes32 resultHash,"
                     "uint64 observedAtMs)",
}
_DOMAIN = "EIP712Domain(string name,string version,uint256 chainId,address verifyingContract,bytes32 salt)"
_OPERATIONS = ["read", "write", "invoke"]
# COSE's protected header {1: algorithm} as a byte string: ES256K (RFC 8812), ES256 and EdDSA (RFC 9053).
_PROTECTED = {KeyType.SECP256K1: "44a101382e", KeyType.P256: "43a10126", KeyType.ED25519: "43a10127"}


@dataclass(frozen=True)
class SigningDomain:
    """The network on which signatures are valid. `w3.pervade.signing_domain` returns it."""

    chain_id: int
    genesis_hash: str | bytes


@dataclass(frozen=True)
class DeviceRequest:
    """A request as a device has understood it. `operation` is "read", "write" or "invoke".

    Fill it in from what the device has actually done. The signature is then valid only if that is what the contract
    asked for. Gateways pass the exact `input` in the URI variable `requestInput`, and the challenge in `challenge`.
    """

    operation: str
    affordance: str
    challenge: str | bytes
    input: str = ""


def bytes32(value: str | bytes) -> bytes:
    """Returns 32 bytes that are given either raw or in hex."""
    raw = bytes.fromhex(value.removeprefix("0x")) if isinstance(value, str) else bytes(value)
    if len(raw) != 32:
        raise ValueError(f"expected 32 bytes, but got {len(raw)}")
    return raw


def _hash_struct(declaration: str, *fields: int | bytes) -> bytes:
    words = (value if isinstance(value, bytes) else value.to_bytes(32, "big") for value in fields)
    return keccak(keccak(text=declaration) + b"".join(words))


def digest(struct: str, domain: SigningDomain, *fields: int | bytes) -> bytes:
    """Returns the EIP-712 digest of a struct. The caller must hash fields of type `string` or `bytes` first."""
    separator = _hash_struct(
        _DOMAIN, keccak(text="Pervade"), keccak(text="1"), domain.chain_id, int(THINGS_ADDRESS, 16), bytes32(domain.genesis_hash))
    return keccak(b"\x19\x01" + separator + _hash_struct(_TYPES[struct], *fields))


def cose_sign1(key: Key, payload: bytes) -> bytes:
    """Signs a 32-byte payload as COSE_Sign1 (RFC 9052). All fields have a fixed length, so the framing is constant."""
    protected = bytes.fromhex(_PROTECTED[key.key_type])
    signed = b"\x84\x6aSignature1" + protected + b"\x40\x58\x20" + payload
    signature = key.sign(signed if key.key_type == KeyType.ED25519 else sha256(signed).digest())
    return b"\xd2\x84" + protected + b"\xa0\x58\x20" + payload + b"\x58\x40" + signature


@dataclass(frozen=True)
class Message:
    """A signed message (`IThings.Message`). `str` encodes it as the JSON that gateways accept from a broker."""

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
        """Parses the JSON that `str` produces."""
        document = json.loads(text)
        thing, mapping, payload, signature = (
            bytes.fromhex(document[name][2:]) for name in ("thing", "mappingId", "payload", "signature"))
        return cls(thing, document["sequence"], document["observedAtMs"], mapping, payload, signature)

    def as_tuple(self) -> tuple[bytes, int, int, bytes, bytes, bytes]:
        """Returns the fields in ABI order."""
        return self.thing, self.sequence, self.observed_at_ms, self.mapping_id, self.payload, self.signature


class Device:
    """A thing with its key, which signs messages for one chain.

    `owner` is the account that registers the device. `thing` is the on-chain identifier, which must be given for a
    transferred thing and for an instance of a fleet. `generation` starts at 1 and increases when the thing is
    transferred or registered again. If `cose` is true, signatures use COSE_Sign1.

    Messages are numbered consecutively, so keep one `Device` while the program runs. The first number follows from the
    clock. If the clock is unreliable, pass a stored `boot` number that grows with each start, to count from `boot << 32`.
    """

    def __init__(
        self, owner: str, id: str, key: Key, domain: SigningDomain, generation: int = 1, *, thing: str | bytes | None = None,
        cose: bool = False, boot: int | None = None,
    ) -> None:
        self.owner, self.id, self.key, self.domain = to_checksum_address(owner), id, key, domain
        self.generation, self.cose = generation, cose
        self.thing = bytes32(thing) if thing else keccak(encode(["address", "string"], [self.owner, id]))
        if boot is not None and not 0 <= boot < 1 << 32:
            raise ValueError(f"boot must be from 0 to 2**32 - 1, but is {boot}")
        self._next_sequence = time.time_ns() // 1_000_000 << 10 if boot is None else boot << 32
        self._numbering = threading.Lock()

    @classmethod
    def read(cls, file: str | Path, generation: int = 1, *, cose: bool = False, boot: int | None = None) -> Device:
        """Loads a device from a file that `pervade device new` created."""
        document = json.loads(Path(file).read_text())
        key = KEYS[document["keyType"]](bytes.fromhex(document["key"][2:]))
        domain = SigningDomain(document["chainId"], document["genesisHash"])
        return cls(document["owner"], document["id"], key, domain, generation, thing=document.get("thing"), cose=cose, boot=boot)

    def possession(self) -> bytes:
        """Signs the proof of possession with which the device accepts its owner. `w3.pervade.register` calls this."""
        return self._sign("Register", keccak(text=self.id), to_canonical_address(self.owner).rjust(32, b"\0"))

    def sign(
        self, payload: Any, mapping: str | bytes = bytes(32), *, observed_at_ms: int | None = None, sequence: int | None = None
    ) -> Message:
        """Signs a message.

        `payload` is bytes, a string, or a value to encode as JSON. `mapping` is the ID of the mapping that decodes it.

        The chain accepts each `sequence` once. It defaults to the next number.
        """
        if isinstance(payload, str):
            payload = payload.encode()
        elif not isinstance(payload, (bytes, bytearray)):
            payload = json.dumps(payload, separators=(",", ":")).encode()
        payload = bytes(payload)
        mapping = bytes.fromhex(mapping.removeprefix("0x")) if isinstance(mapping, str) else bytes(mapping)
        if observed_at_ms is None:
            observed_at_ms = time.time_ns() // 1_000_000
        with self._numbering:
            number = self._next_sequence if sequence is None else sequence
            signature = self._sign("DeviceMessage", self.thing, self.generation, number, observed_at_ms, mapping, keccak(payload))
            # A failure to sign must not skip a number, because a bill would see a lost message.
            if sequence is None:
                self._next_sequence += 1
        return Message(self.thing, number, observed_at_ms, mapping, payload, signature)

    def sign_response(self, request: DeviceRequest, result: bytes = b"", *, code: int = 0, observed_at_ms: int | None = None) -> str:
        """Signs the response to a request with `Device` aggregation, and returns it as JSON.

        To report a failure, pass a `code` from 1 to 5 instead of a result.
        """
        if observed_at_ms is None:
            observed_at_ms = time.time_ns() // 1_000_000
        request_hash = _hash_struct(
            _TYPES["RequestContent"], self.thing, _OPERATIONS.index(request.operation), keccak(text=request.affordance),
            keccak(text=request.input), bytes32(request.challenge))
        signature = self._sign("DeviceResponse", request_hash, code, keccak(result), observed_at_ms)
        outcome = {"code": code} if code else {"result": "0x" + result.hex()}
        return json.dumps({**outcome, "observedAtMs": observed_at_ms, "signature": "0x" + signature.hex()}, separators=(",", ":"))

    def _sign(self, struct: str, *fields: int | bytes) -> bytes:
        hashed = digest(struct, self.domain, *fields)
        if self.cose:
            return cose_sign1(self.key, hashed)
        signature = self.key.sign(hashed)
        if self.key.key_type is not KeyType.SECP256K1:
            return signature
        # The chain requires a low s, but secure elements may return a high one.
        s = int.from_bytes(signature[32:], "big")
        return signature[:32] + min(s, SECP256K1_ORDER - s).to_bytes(32, "big")
