"""A light client, which queries an untrusted node and returns only verified results."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from eth_utils import decode_hex, encode_hex, keccak, to_checksum_address, to_normalized_address
from hexbytes import HexBytes
from web3 import Web3
from web3.exceptions import Web3RPCError
from web3.types import RPCEndpoint

from .certificates import Header, LightState, ProofError, checking, verify_validator_set
from .proofs import ProvedAccount, ProvedLog, ProvedReceipt, row_slots, verify_account, verify_receipt, verify_row, word
from .tables import table_name

LOG_BLOCKS_MAX = 1000
"""The maximum number of blocks that one call to `logs` reads."""

_DATABASE_ADDRESS = "0x0000000000000000000000000000000000007102"
# The contract with the hashes of recent blocks (EIP-2935).
_HISTORY_ADDRESS, _HISTORY_BLOCKS = "0x0000F90827F1C53a10cb7A02335B175320002935", 8191
_LIMIT_EXCEEDED, _PRUNED = -32005, 4444


class LightClient:
    """A light client that starts at the genesis block, or at the block with hash `checkpoint`, and syncs to the head.

    These hashes must not come from the node. Methods raise `ProofError` if a response fails verification. The class is
    not thread-safe.
    """

    def __init__(self, w3: Web3, chain_id: int, genesis_hash: str | bytes, checkpoint: str | bytes | None = None) -> None:
        self._w3 = w3
        trusted = HexBytes(checkpoint or genesis_hash)
        try:
            header, validators = self._trusted_block(trusted)
        except Web3RPCError as error:
            rpc_error: Any = (error.rpc_response or {}).get("error") or {}
            if rpc_error.get("code") != _PRUNED and not re.search("header (for hash )?not found", str(error)):
                raise
            raise Web3RPCError(
                f"the node does not have the trusted block {encode_hex(trusted)} ({rpc_error.get('message')}): it has pruned it, is behind, or is "
                "on another chain. Use a node that has the block, or start from a newer checkpoint", error.rpc_response) from error
        self._start = self._state = LightState(chain_id, bytes(HexBytes(genesis_hash)), header, verify_validator_set(header, validators))
        self.follow()

    @property
    def head(self) -> Header:
        """The latest verified header, whose `hash` can serve as a checkpoint.

        Check its `timestamp`, because a node can hide newer blocks.
        """
        return self._state.header

    def follow(self) -> Header:
        """Advances `head` to the node's latest block."""
        self._state = self._walk(self._state, "latest")
        return self.head

    def account(self, address: str, slots: Sequence[int] = ()) -> ProvedAccount:
        """Returns a verified account and the given storage slots at `head`."""
        keys = [encode_hex(word(slot)) for slot in slots]
        response = self._rpc("eth_getProof", to_normalized_address(address), keys, hex(self.head.number))
        return verify_account(self.head, address, slots, response)

    def row(self, database: str | bytes, table: str | bytes, key: str | bytes) -> bytes | None:
        """Returns a verified Contract Database value at `head`, or `None` if the row is proved to be absent."""
        names = [bytes(HexBytes(database)), table_name(table), bytes(HexBytes(key))]
        slots = self.account(_DATABASE_ADDRESS, row_slots(*names)).slots
        call = {"to": _DATABASE_ADDRESS, "input": encode_hex(keccak(b"get(bytes32,bytes32,bytes32)")[:4] + b"".join(names))}
        return verify_row(slots, lambda: self._rpc("eth_call", call, hex(self.head.number)))

    def receipt(self, transaction: str | bytes) -> ProvedReceipt | None:
        """Returns a transaction's verified receipt, or `None` if the node has none. The absence is not verified."""
        transaction = bytes(HexBytes(transaction))
        response = self._rpc("pervade_getReceiptProof", encode_hex(transaction))
        if response is None:
            return None
        header = Header.decode(response)
        if header.hash != self._block_hash(header.number):
            raise ProofError("header", f"cannot verify that block {header.number} belongs to the chain")
        return verify_receipt(header, transaction, response)

    def logs(self, address: str, topics: Sequence[str | bytes | None] = (), *, from_block: int) -> tuple[list[ProvedLog], int]:
        """Syncs to the head. Returns a contract's logs in the next range of blocks, and `from_block` for the next call.

        A `None` topic matches any value. A node can omit logs, but cannot invent, repeat or reorder them.
        """
        last = min(self.follow().number, from_block + LOG_BLOCKS_MAX - 1)
        if last < from_block:
            return [], from_block
        address, wanted = to_checksum_address(address), [topic and encode_hex(HexBytes(topic)) for topic in topics]

        def matches(log: ProvedLog) -> bool:
            is_same = all(expected in (None, encode_hex(topic)) for expected, topic in zip(wanted, log.topics))
            return log.address == address and len(log.topics) >= len(wanted) and is_same

        transactions, last = self._list_transactions({"address": address, "topics": wanted}, from_block, last)
        found = {}
        for transaction in transactions:
            receipt = self.receipt(transaction)
            if not (receipt and from_block <= receipt.block <= last and any(map(matches, receipt.logs))):
                raise ProofError("log", f"transaction {encode_hex(transaction)} has no matching log in the requested blocks")
            found[receipt.block, receipt.index] = receipt.logs
        return [log for position in sorted(found) for log in found[position] if matches(log)], last + 1

    def _trusted_block(self, trusted: bytes) -> tuple[Header, Any]:
        """Fetches the trusted block's header and the validators that the node reports for the next block."""
        header = Header.decode(self._rpc("pervade_getCommitCertificate", {"blockHash": encode_hex(trusted)}))
        if header.hash != trusted:
            raise ProofError("header", "the header does not match the trusted hash")
        number = hex(header.number)
        changes = self._rpc("pervade_getValidatorChanges", number, number)
        return header, changes[0]["nextValidators"] if changes else self._rpc("pervade_getValidators", number)["validators"]

    def _list_transactions(self, query: dict[str, Any], first: int, last: int) -> tuple[set[bytes], int]:
        """Returns the transactions that the node lists and the last block searched.

        Halves a range that exceeds the node's limits.
        """
        try:
            listed = self._rpc("eth_getLogs", {**query, "fromBlock": hex(first), "toBlock": hex(last)})
        except Web3RPCError as error:
            if first == last or not error.rpc_response or error.rpc_response["error"]["code"] != _LIMIT_EXCEEDED:
                raise
            return self._list_transactions(query, first, (first + last) // 2)
        with checking("log"):
            return {decode_hex(log["transactionHash"]) for log in listed}, last

    def _block_hash(self, number: int) -> bytes:
        """Returns the verified hash of block `number`, or that of the nearest verified block if it is out of reach."""
        if number > self.head.number:
            self.follow()
        if number >= self.head.number:
            return self.head.hash
        if self.head.number - number <= _HISTORY_BLOCKS:
            return word(self.account(_HISTORY_ADDRESS, [number % _HISTORY_BLOCKS]).slots[0])
        return (self._walk(self._start, hex(number)) if number > self._start.header.number else self._start).header.hash

    def _walk(self, state: LightState, to: str) -> LightState:
        """Advances through the validator set changes up to block `to`.

        The loop terminates because each step requires a certificate for a later block.
        """
        block = self._rpc("pervade_getCommitCertificate", to)
        target = Header.decode(block)
        while state.header.number < target.number:
            changes = self._rpc("pervade_getValidatorChanges", hex(state.header.number + 1), hex(target.number))
            if not changes:
                break
            for change in changes:
                state = state.advance(change)
        return state if state.header.hash == target.hash else state.advance(block)

    def _rpc(self, method: str, *params: Any) -> Any:
        return self._w3.manager.formatted_response(self._w3.provider.make_request(RPCEndpoint(method), list(params)), params)
