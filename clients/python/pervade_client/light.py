"""`LightClient`: asks an untrusted node, and returns only what is proved."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from eth_utils import decode_hex, encode_hex, keccak, to_checksum_address, to_normalized_address
from hexbytes import HexBytes
from web3 import Web3
from web3.exceptions import Web3RPCError
from web3.types import RPCEndpoint

from .certificates import Header, LightState, ProofError, checking, named_powers
from .proofs import ProvedAccount, ProvedLog, ProvedReceipt, row_slots, verify_account, verify_receipt, verify_row, word

LOG_BLOCKS_MAX = 1000
"""Blocks that one call of `logs` reads."""

_DATABASE_ADDRESS = "0x0000000000000000000000000000000000007102"
# The contract with the hashes of recent blocks (EIP-2935).
_HISTORY_ADDRESS, _HISTORY_BLOCKS = "0x0000F90827F1C53a10cb7A02335B175320002935", 8191
_LIMIT_EXCEEDED, _PRUNED = -32005, 4444


class LightClient:
    """Starts at the genesis block, or at the block whose hash is `checkpoint`, and follows to the head. Do not take these hashes from
    the node. Methods raise `ProofError` for a forged answer. Use it from one thread at a time."""

    def __init__(self, w3: Web3, chain_id: int, genesis_hash: str | bytes, checkpoint: str | bytes | None = None) -> None:
        self._w3 = w3
        trusted = HexBytes(checkpoint or genesis_hash)
        try:
            header, validators = self._trusted_block(trusted)
        except Web3RPCError as error:
            said: Any = (error.rpc_response or {}).get("error") or {}
            if said.get("code") != _PRUNED and not re.search("header (for hash )?not found", str(error)):
                raise
            raise Web3RPCError(
                f"the node does not have the trusted block {encode_hex(trusted)} ({said.get('message')}): it has pruned it, is behind, or is "
                "on another chain. Ask a node that has the block, or begin at a newer checkpoint", error.rpc_response) from error
        self._start = self._state = LightState(chain_id, bytes(HexBytes(genesis_hash)), header, named_powers(header, validators))
        self.follow()

    @property
    def head(self) -> Header:
        """The newest proved header. A node can hide newer ones: check its `timestamp`. Its `hash` is a checkpoint."""
        return self._state.header

    def follow(self) -> Header:
        """Advances `head` to the node's latest block."""
        self._state = self._walk(self._state, "latest")
        return self.head

    def account(self, address: str, slots: Sequence[int] = ()) -> ProvedAccount:
        """An account and some of its storage slots, at `head`."""
        keys = [encode_hex(word(slot)) for slot in slots]
        answer = self._ask("eth_getProof", to_normalized_address(address), keys, hex(self.head.number))
        return verify_account(self.head, address, slots, answer)

    def row(self, database: str | bytes, table: str | bytes, key: str | bytes) -> bytes | None:
        """A value of the Contract Database at `head`; `None` if the row is proved absent."""
        names = [bytes(HexBytes(name)) for name in (database, table, key)]
        slots = self.account(_DATABASE_ADDRESS, row_slots(*names)).slots
        call = {"to": _DATABASE_ADDRESS, "input": encode_hex(keccak(b"get(bytes32,bytes32,bytes32)")[:4] + b"".join(names))}
        return verify_row(slots, lambda: self._ask("eth_call", call, hex(self.head.number)))

    def receipt(self, transaction: str | bytes) -> ProvedReceipt | None:
        """The outcome of a transaction. `None` if the node knows none, which is not proved."""
        transaction = bytes(HexBytes(transaction))
        answer = self._ask("pervade_getReceiptProof", encode_hex(transaction))
        if answer is None:
            return None
        header = Header.of(answer)
        if header.hash != self._block_hash(header.number):
            raise ProofError("header", f"block {header.number} cannot be proved to be on the chain")
        return verify_receipt(header, transaction, answer)

    def logs(self, address: str, topics: Sequence[str | bytes | None] = (), *, from_block: int) -> tuple[list[ProvedLog], int]:
        """Follows the chain. Returns a contract's logs of the next blocks in order, and `from_block` for the next call. A topic `None`
        matches any. A node can omit logs, but cannot invent, repeat or reorder them."""
        last = min(self.follow().number, from_block + LOG_BLOCKS_MAX - 1)
        if last < from_block:
            return [], from_block
        address, wanted = to_checksum_address(address), [topic and encode_hex(HexBytes(topic)) for topic in topics]

        def matches(log: ProvedLog) -> bool:
            is_same = all(one in (None, encode_hex(topic)) for one, topic in zip(wanted, log.topics))
            return log.address == address and len(log.topics) >= len(wanted) and is_same

        transactions, last = self._listed({"address": address, "topics": wanted}, from_block, last)
        found = {}
        for transaction in transactions:
            receipt = self.receipt(transaction)
            if not (receipt and from_block <= receipt.block <= last and any(map(matches, receipt.logs))):
                raise ProofError("log", f"transaction {encode_hex(transaction)} has no such log in the requested blocks")
            found[receipt.block, receipt.index] = receipt.logs
        return [log for position in sorted(found) for log in found[position] if matches(log)], last + 1

    def _trusted_block(self, trusted: bytes) -> tuple[Header, Any]:
        """Its header, and the validators that the node names for the next block."""
        header = Header.of(self._ask("pervade_getCommitCertificate", {"blockHash": encode_hex(trusted)}))
        if header.hash != trusted:
            raise ProofError("header", "it does not have the trusted hash")
        number = hex(header.number)
        changes = self._ask("pervade_getValidatorChanges", number, number)
        return header, changes[0]["nextValidators"] if changes else self._ask("pervade_getValidators", number)["validators"]

    def _listed(self, query: dict[str, Any], first: int, last: int) -> tuple[set[bytes], int]:
        """Transactions that the node lists, and the last block read. Halves a range that exceeds the node's limits."""
        try:
            listed = self._ask("eth_getLogs", {**query, "fromBlock": hex(first), "toBlock": hex(last)})
        except Web3RPCError as error:
            if first == last or not error.rpc_response or error.rpc_response["error"]["code"] != _LIMIT_EXCEEDED:
                raise
            return self._listed(query, first, (first + last) // 2)
        with checking("log"):
            return {decode_hex(log["transactionHash"]) for log in listed}, last

    def _block_hash(self, number: int) -> bytes:
        """A proved block hash: that of block `number` if it is within reach."""
        if number > self.head.number:
            self.follow()
        if number >= self.head.number:
            return self.head.hash
        if self.head.number - number <= _HISTORY_BLOCKS:
            return word(self.account(_HISTORY_ADDRESS, [number % _HISTORY_BLOCKS]).slots[0])
        return (self._walk(self._start, hex(number)) if number > self._start.header.number else self._start).header.hash

    def _walk(self, state: LightState, to: str) -> LightState:
        """Goes along the changes of the validator set. It ends: each step needs a certificate of a later block."""
        block = self._ask("pervade_getCommitCertificate", to)
        target = Header.of(block)
        while state.header.number < target.number:
            changes = self._ask("pervade_getValidatorChanges", hex(state.header.number + 1), hex(target.number))
            if not changes:
                break
            for change in changes:
                state = state.advance(change)
        return state if state.header.hash == target.hash else state.advance(block)

    def _ask(self, method: str, *params: Any) -> Any:
        return self._w3.manager.formatted_response(self._w3.provider.make_request(RPCEndpoint(method), list(params)), params)
