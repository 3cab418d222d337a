"""From a trusted header to a later one, by commit certificates (docs/protocol.md). No I/O."""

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
    """A node's answer is not proved. `part`: header, certificate, account, slot, row, transaction, receipt or log."""

    def __init__(self, part: str, reason: str) -> None:
        super().__init__(f"{part}: {reason}; check the trusted hash, or ask another node")
        self.part = part


@contextmanager
def checking(part: str) -> Iterator[None]:
    """Turns any failure into a `ProofError`: libraries raise many kinds of exceptions on forged bytes."""
    try:
        yield
    except ProofError:
        raise
    except Exception as error:
        raise ProofError(part, str(error)) from error


def require(condition: object, reason: str) -> None:
    """For use inside `checking`."""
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
    def of(cls, answer: Any) -> Header:
        """Decodes the `header` of a node's answer. Proves nothing."""
        with checking("header"):
            encoded = decode_hex(answer["header"])
            fields = rlp.decode(encoded)
            number, timestamp = big_endian_to_int(fields[8]), big_endian_to_int(fields[11])
            return cls(keccak(encoded), number, timestamp, fields[3], fields[4], fields[5], fields[12])


def named_powers(header: Header, validators: Any) -> dict[bytes, int]:
    """Voting power by public key, if `validators` is the set that the header names."""
    with checking("header"):
        require(validators, f"block {header.number} names a validator set that the node does not show")
        members = sorted((decode_hex(one["account"]), decode_hex(one["publicKey"]), one["power"]) for one in validators)
        require(all((len(account), len(key)) == (20, 33) for account, key, _ in members), "a validator is malformed")
        entries = b"".join(account + key + power.to_bytes(8, "big") for account, key, power in members)
        hashed = keccak(b"\1" + len(members).to_bytes(4, "big") + entries)
        require(hashed == header.extra_data, f"block {header.number} names other validators")
        return {key: power for _, key, power in members}


@dataclass(frozen=True)
class LightState:
    """A proved header, and the validators that decide the blocks after it."""

    chain_id: int
    genesis_hash: bytes
    header: Header
    powers: dict[bytes, int]

    def advance(self, block: Any) -> LightState:
        """The state at a later block: an answer of `pervade_getCommitCertificate`, or an item of `pervade_getValidatorChanges`."""
        header = Header.of(block)
        if header.number <= self.header.number:
            raise ProofError("header", f"block {header.number} is not after block {self.header.number}")
        powers = self.powers if header.extra_data == self.header.extra_data else named_powers(header, block.get("nextValidators"))
        with checking("certificate"):
            require(block["certificate"], f"the node has none of block {header.number} (nodes with --dev have none)")
            self._verify(header, decode_hex(block["certificate"]))
        return LightState(self.chain_id, self.genesis_hash, header, powers)

    def _verify(self, header: Header, certificate: bytes) -> None:
        height, round_, block_hash, signatures = rlp.decode(certificate)
        require((big_endian_to_int(height), block_hash) == (header.number, header.hash), "it is for another block")
        place = header.number.to_bytes(8, "big") + big_endian_to_int(round_).to_bytes(4, "big")
        vote = keccak(_VOTE + self.chain_id.to_bytes(8, "big") + self.genesis_hash + place + _PRECOMMIT + header.hash)
        unsigned, signed = dict(self.powers), 0
        for _, signature in signatures:
            key = Signature(signature[:64] + bytes([signature[64] - 27])).recover_public_key_from_msg_hash(vote).to_compressed_bytes()
            require(key in unsigned, "a signature is repeated or not a validator's")
            signed += unsigned.pop(key)
        require(3 * signed > 2 * sum(self.powers.values()), "no more than two thirds of the voting power signed")
