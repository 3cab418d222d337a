"""Advances from a trusted header to a later one by verifying commit certificates.

See docs/specification/blocks.md. This module performs no I/O.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import rlp
from eth_keys.datatypes import Signature
from eth_utils import big_endian_to_int, decode_hex, keccak

_VOTE = b"pervade:vote:v1\0"
_PRECOMMIT = b"\2"


class ProofError(Exception):
    """A node's response failed verification.

    `part` is "header", "certificate", "account", "slot", "row", "transaction", "receipt" or "log".
    """

    def __init__(self, part: str, reason: str) -> None:
        super().__init__(f"{part}: {reason}; check the trusted hash, or use another node")
        self.part = part


@contextmanager
def checking(part: str) -> Iterator[None]:
    """Converts any failure into a `ProofError`, because libraries raise many kinds of exceptions on forged input."""
    try:
        yield
    except ProofError:
        raise
    except Exception as error:
        raise ProofError(part, str(error)) from error


def require(condition: object, reason: str) -> None:
    """Raises if the condition is false. Use it inside `checking`."""
    if not condition:
        raise ValueError(reason)


@dataclass(frozen=True)
class Header:
    """A block header. `timestamp` is in Unix seconds; `extra_data` is the hash of the next block's validator set."""

    hash: bytes
    number: int
    timestamp: int
    state_root: bytes
    transactions_root: bytes
    receipts_root: bytes
    extra_data: bytes

    @classmethod
    def decode(cls, response: Any) -> Header:
        """Decodes the `header` field of a response without verifying it."""
        with checking("header"):
            encoded = decode_hex(response["header"])
            fields = rlp.decode(encoded)
            number, timestamp = big_endian_to_int(fields[8]), big_endian_to_int(fields[11])
            return cls(keccak(encoded), number, timestamp, fields[3], fields[4], fields[5], fields[12])


def verify_validator_set(header: Header, validators: Any) -> dict[bytes, int]:
    """Verifies that the header commits to `validators`, and returns the voting power by public key."""
    with checking("header"):
        require(validators, f"the node did not return the validator set of block {header.number}")
        members = sorted((decode_hex(member["account"]), decode_hex(member["publicKey"]), member["power"]) for member in validators)
        require(all((len(account), len(key)) == (20, 33) for account, key, _ in members), "a validator is malformed")
        entries = b"".join(account + key + power.to_bytes(8, "big") for account, key, power in members)
        hashed = keccak(b"\1" + len(members).to_bytes(4, "big") + entries)
        require(hashed == header.extra_data, f"the validator set does not match the hash in block {header.number}")
        return {key: power for _, key, power in members}


@dataclass(frozen=True)
class LightState:
    """A verified header and the validator set of the blocks after it."""

    chain_id: int
    genesis_hash: bytes
    header: Header
    powers: dict[bytes, int]

    def advance(self, block: Any) -> LightState:
        """Verifies a later block and returns the state at that block.

        `block` is the result of `pervade_getCommitCertificate` or an element of `pervade_getValidatorChanges`.
        """
        header = Header.decode(block)
        if header.number <= self.header.number:
            raise ProofError("header", f"block {header.number} is not after block {self.header.number}")
        powers = self.powers if header.extra_data == self.header.extra_data else verify_validator_set(header, block.get("nextValidators"))
        with checking("certificate"):
            require(block["certificate"], f"the node has no certificate for block {header.number} (nodes with --dev produce none)")
            self._verify(header, decode_hex(block["certificate"]))
        return LightState(self.chain_id, self.genesis_hash, header, powers)

    def _verify(self, header: Header, certificate: bytes) -> None:
        height, round_, block_hash, signatures = rlp.decode(certificate)
        require((big_endian_to_int(height), block_hash) == (header.number, header.hash), "the certificate is for another block")
        height_and_round = header.number.to_bytes(8, "big") + big_endian_to_int(round_).to_bytes(4, "big")
        vote = keccak(_VOTE + self.chain_id.to_bytes(8, "big") + self.genesis_hash + height_and_round + _PRECOMMIT + header.hash)
        unsigned, signed = dict(self.powers), 0
        for _, signature in signatures:
            key = Signature(signature[:64] + bytes([signature[64] - 27])).recover_public_key_from_msg_hash(vote).to_compressed_bytes()
            require(key in unsigned, "a signature is duplicated or not from a validator")
            signed += unsigned.pop(key)
        require(3 * signed > 2 * sum(self.powers.values()), "the signers do not have more than two thirds of the voting power")
