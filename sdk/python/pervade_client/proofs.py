"""Verifies accounts, storage slots, rows and receipts against a verified header. This module performs no I/O."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

import rlp
from eth_abi import decode
from eth_utils import big_endian_to_int, decode_hex, keccak, to_canonical_address, to_checksum_address
from trie import HexaryTrie
from trie.constants import BLANK_NODE_HASH

from .certificates import Header, checking, require

# The storage layout of Contract Database rows. See the diagram in sdk/rust/src/row.rs.
_TABLES, _ROWS_BY_KEY, _ROWS_BY_NUMBER = 1, 7, 8
_EXTENT_BITS, _KEYED_BIT = 0x3F, 0x40
_PREFIX_AND_HASH, _HASH_ONLY = 33, 34


@dataclass(frozen=True)
class ProvedAccount:
    """A verified account with the values of the requested slots, in order. Absent accounts and slots are zero."""

    nonce: int
    balance: int
    code_hash: bytes
    slots: list[int]


@dataclass(frozen=True)
class ProvedLog:
    """A verified log, with its block number and transaction hash."""

    block: int
    transaction: bytes
    address: str
    topics: list[bytes]
    data: bytes


@dataclass(frozen=True)
class ProvedReceipt:
    """The verified outcome of the transaction at `index` in `block`."""

    block: int
    index: int
    succeeded: bool
    logs: list[ProvedLog]


def verify_account(header: Header, address: str, slots: Sequence[int], response: Any) -> ProvedAccount:
    """Verifies the result of `eth_getProof`."""
    with checking("account"):
        leaf = _leaf(header.state_root, keccak(to_canonical_address(address)), response["accountProof"])
        nonce, balance = int(response["nonce"], 16), int(response["balance"], 16)
        storage_root, code_hash = decode_hex(response["storageHash"]), decode_hex(response["codeHash"])
        is_empty = (nonce, balance, storage_root) == (0, 0, BLANK_NODE_HASH) and code_hash in (keccak(b""), bytes(32))
        require(leaf == rlp.encode([nonce, balance, storage_root, code_hash]) if leaf else is_empty, f"{address} differs from its proof")
    with checking("slot"):
        values = [int(slot_proof["value"], 16) for slot_proof in response["storageProof"]]
        require(len(values) == len(slots), f"expected {len(slots)} slots, found {len(values)}")
        for slot, value, slot_proof in zip(slots, values, response["storageProof"]):
            leaf = _leaf(storage_root, keccak(word(slot)), slot_proof["proof"])
            require(leaf == (rlp.encode(value) if value else b""), f"{slot:#x} differs from its proof")
    return ProvedAccount(nonce, balance, code_hash, values)


def verify_receipt(header: Header, transaction: bytes, response: Any) -> ProvedReceipt:
    """Verifies the result of `pervade_getReceiptProof`."""
    with checking("transaction"):
        index = int(response["transactionIndex"], 16)
        leaf = _leaf(header.transactions_root, rlp.encode(index), response["transactionProof"])
        require(leaf and keccak(leaf) == transaction, f"the transaction is not at index {index} of block {header.number}")
    with checking("receipt"):
        leaf = _leaf(header.receipts_root, rlp.encode(index), response["proof"])
        require(leaf == decode_hex(response["receipt"]), "the receipt differs from its proof")
        # A typed receipt starts with a type byte (EIP-2718).
        status, _, _, logs = rlp.decode(leaf[1:] if leaf[0] < 0x80 else leaf)
    proved = [ProvedLog(header.number, transaction, to_checksum_address(address), topics, data) for address, topics, data in logs]
    return ProvedReceipt(header.number, index, status == b"\1", proved)


def row_slots(database: bytes, table: bytes, key: bytes) -> list[int]:
    """Returns the two Contract Database slots that hold a row."""
    def mapped(slot: int, name: bytes) -> int:
        return big_endian_to_int(keccak(name + word(slot)))

    if any(len(name) != 32 for name in (database, table, key)):
        raise ValueError("database, table and key must have 32 bytes each")
    base, number = mapped(mapped(_TABLES, database), table), big_endian_to_int(key)
    row = base + _ROWS_BY_NUMBER + 2 * number if number < 1 << 32 else mapped(base + _ROWS_BY_KEY, key)
    return [row, row + 1]


def verify_row(slots: Sequence[int], get: Callable[[], str]) -> bytes | None:
    """Returns a row's value, given its verified slots.

    `get` fetches the output of `IContractDatabase.get`, which only long values need.
    """
    first, hashed = map(word, slots)
    extent = first[31] & _EXTENT_BITS
    if extent < _PREFIX_AND_HASH:
        return first[:extent - 1] if extent else None
    prefix = 0 if extent == _HASH_ONLY else 27 if first[31] & _KEYED_BIT else 31
    output = get()
    with checking("row"):
        (value,) = decode(["bytes"], decode_hex(output))
        require(value[:prefix] == first[:prefix] and keccak(value[prefix:]) == hashed, "the value does not match its proof")
    return value


def word(number: int) -> bytes:
    """Encodes a number as 32 big-endian bytes."""
    return number.to_bytes(32, "big")


def _leaf(root: bytes, key: bytes, nodes: list[str]) -> bytes:
    """Returns the value of a key, or `b""` if the key is proved to be absent. Raises if a trie node is missing."""
    return HexaryTrie.get_from_proof(root, key, [rlp.decode(decode_hex(node)) for node in nodes])
