"""An on-disk queue that retries calls and messages until they are on chain.

    put, put_call ──► entries, in order ──► one transaction in flight ──► receipt ──► removed
                       (synced)              (synced before it is sent)    (in one commit)

These guarantees also hold after a power loss:
- Durability. An entry is on disk when `put` returns. It is removed only when a receipt shows its outcome, or when the
  outcome can no longer be determined ("unknown").
- No duplicates. A transaction is stored before it is sent, and retries send the same bytes. A replacement reuses the
  nonce, unless the node has all later blocks and none contains the transaction. The chain deduplicates messages by
  sequence.
- Order. An entry is sent after the previous one has a receipt, and consecutive messages share a transaction. A message
  that is rejected because its thing is not registered yet or its clock is ahead does not block the queue. It is retried
  with exponential backoff, starting at `INITIAL_BACKOFF_S`.
- Progress. A call that a node rejects permanently is already signed and could still be included. The outbox therefore
  sends an empty transaction with the same nonce, and the receipt shows which of the two was included.

The account should not send other transactions in the meantime. The outbox trusts the node's receipts and nonces, so use
your own node.
"""

from __future__ import annotations

import json
import sqlite3
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from eth_account.signers.local import LocalAccount
from web3.exceptions import ContractLogicError, TransactionNotFound, Web3RPCError
from web3.logs import DISCARD
from web3.types import TxReceipt

from .connection import TRANSACTION_GAS_MAX, PervadeWeb3, with_margin
from .device import THINGS_ADDRESS, Message
from .entries import EMPTY_GAS, call_entry, validate_entry, message_entry

FORMAT = 1
"""The newest format that this release reads. A later format has its number in SQLite's `user_version`."""

ENTRIES_MAX = 100_000
"""The capacity of an outbox. It holds one message per second for a day."""

BATCH_MESSAGES_MAX, BATCH_BYTES_MAX = 100, 96 << 10
"""The limits of a batch: its messages, and the padded size of their payloads and signatures. Nodes accept 128 KiB."""

INITIAL_BACKOFF_S = 60
"""The delay before the first retry of a temporarily rejected message. It doubles after each further rejection."""

REJECTIONS_MAX = 11
"""The maximum number of retries of a temporarily rejected message. With backoff, they span 34 hours."""

TEMPORARY_REJECTION_CODES = 1, 3
"""The rejection codes that are temporary: the thing is not registered yet, or the timestamp is in the future."""

DUPLICATE_SEQUENCE = 2
"""The rejection code for a duplicate sequence number, which means that the message is already on chain."""

EXECUTION_ERROR_CODES = 3, -32000
"""The JSON-RPC error codes for a call that reverts and for one that fails in another way."""

PERMANENT_REJECTIONS = (
    "oversized data", "gas limit too high", "exceeds block gas limit", "intrinsic gas too low", "floor data gas cost", "rlp: ")
"""The error messages of rejections that neither waiting nor higher fees can resolve."""


class OutboxFull(Exception):
    """The entry was not queued, because the outbox is at capacity."""


@dataclass(frozen=True)
class Delivery:
    """An entry that has been removed from the outbox, with its outcome.

    - "succeeded": the entry is on chain.
    - "reverted": the transaction was included but reverted.
    - "rejected": the chain permanently rejected a message with the `code` of `IThings.publishBatch`, or a call will
      never be executed for the given `reason`.
    - "unknown": a call was sent, but its outcome cannot be determined. Either the node no longer has the blocks since
      then, or the account or the chain has changed.

    `transaction` is the hash of the transaction that carried or canceled the entry, or of the last attempt. It is zero
    if no transaction was sent.
    """

    id: int
    outcome: str
    code: int
    transaction: str
    reason: str = ""


class Outbox:
    """A durable queue of messages and calls. Only one process at a time can open its file."""

    def __init__(self, file: str | Path) -> None:
        self._canceled_ids: list[int] = []
        self._file = sqlite3.connect(file, isolation_level=None)
        # With `synchronous = EXTRA`, a commit is durable when it returns, including the removal of the journal.
        self._file.executescript("""
            PRAGMA locking_mode = EXCLUSIVE;
            PRAGMA synchronous = EXTRA;
            BEGIN EXCLUSIVE;
            CREATE TABLE IF NOT EXISTS entries (id INTEGER PRIMARY KEY AUTOINCREMENT, body TEXT NOT NULL);
            CREATE TABLE IF NOT EXISTS deferred (id INTEGER PRIMARY KEY, due REAL NOT NULL, rejections INTEGER NOT NULL);
            CREATE TABLE IF NOT EXISTS in_flight (id INTEGER PRIMARY KEY CHECK (id = 0), body TEXT NOT NULL);
        """)
        found = self._file.execute("PRAGMA user_version").fetchone()[0]
        if found > FORMAT:
            self._file.close()  # This rolls the transaction back.
            raise ValueError(
                f"the outbox has format {found}, but this release reads only up to format {FORMAT}; upgrade pervade-client"
            )
        if (in_flight := self._in_flight()) and "sender" not in in_flight:
            self._file.close()  # This rolls the transaction back.
            raise ValueError(
                "the file is not an outbox in a supported format; open it with the release that wrote it, or use a new file"
            )
        self._file.execute("COMMIT")

    def close(self) -> None:
        self._file.close()

    def __len__(self) -> int:
        return self._file.execute("SELECT count(*) FROM entries").fetchone()[0]

    def put(self, message: Message) -> int:
        """Queues a message, and returns its ID once it is on disk. IDs increase. Raises `ValueError` if it is invalid.
        """
        return self._put(message_entry(message))

    def put_call(self, to: str, data: str, value: int = 0, gas: int | None = None) -> int:
        """Queues a contract call, and returns its ID once it is on disk.

        Use `contract.encode_abi` to build `data`. If `gas` is omitted, it is estimated when the call is sent.
        """
        return self._put(call_entry(to, data, value, gas))

    def give_up(self) -> int | None:
        """Tries to cancel the in-flight call, for example if the account cannot pay for it.

        Returns its ID, or `None` if there is none. If the cancellation is in time, the next `deliver` on this object
        reports "rejected".
        """
        in_flight = self._in_flight()
        if in_flight is None or self._carries_messages(in_flight):
            return None
        self._canceled_ids = in_flight["ids"]
        return in_flight["ids"][0]

    def _put(self, entry: dict[str, Any]) -> int:
        if len(self) >= ENTRIES_MAX:
            raise OutboxFull(f"the outbox is full ({ENTRIES_MAX} entries); deliver some before adding more")
        return self._file.execute("INSERT INTO entries (body) VALUES (?)", [json.dumps(entry)]).lastrowid or 0

    def deliver(self, w3: PervadeWeb3, account: LocalAccount, period: float = 0.1) -> Iterator[Delivery]:
        """Sends all queued entries, and yields the outcome of each.

        Temporarily rejected messages stay queued for a later call, and `len` includes them. If the connection fails,
        web3's exception is raised and the caller should retry later. `period` is the time between receipt checks, in
        seconds.
        """
        while True:
            in_flight = self._in_flight()
            if in_flight is None:
                if invalid := self._drop_invalid():
                    yield invalid
                elif not self._send_next(w3, account):
                    return
                continue
            # Read the nonce before the receipts. If the nonce is used and there is still no receipt, another sender
            # used it.
            head, sender = w3.eth.get_block("latest"), in_flight["sender"]
            next_nonce = w3.eth.get_transaction_count(sender, head["number"])
            receipt = _receipt(w3, in_flight["attempts"])
            is_used = next_nonce > in_flight["nonce"]
            # Detect a chain that was restarted from genesis. A node that is merely behind has no newer blocks.
            is_other_chain = next_nonce < in_flight["nonce"] and (
                head["number"] == 0 or head["timestamp"] > in_flight["timestamp"])
            if receipt is not None:
                yield from self._settle(w3, account, in_flight, receipt)
            elif not is_used and not is_other_chain and sender == account.address:
                time.sleep(period)
                self._send(w3, account, in_flight, "canceled" if in_flight["ids"] == self._canceled_ids else "")
            elif self._carries_messages(in_flight) or is_used and _first_block(w3) <= in_flight["block"] + 1:
                # Messages are safe to resend. A call is resent only if it is in no block since it was sent and can no
                # longer be included.
                self._complete([])
            else:
                self._complete(in_flight["ids"])
                for id in in_flight["ids"]:
                    yield Delivery(id, "unknown", 0, in_flight["attempts"][-1]["hash"])

    def _drop_invalid(self) -> Delivery | None:
        """Removes the first entry if it is invalid, which can only happen in a damaged or edited file."""
        for id, entry in self._first(1):
            if reason := _validation_error(entry):
                self._complete([id])
                return Delivery(id, "rejected", 0, "0x" + "00" * 32, reason)
        return None

    def _send_next(self, w3: PervadeWeb3, account: LocalAccount) -> bool:
        """Sends the first entries. Returns `False` if there are none."""
        count = BATCH_MESSAGES_MAX
        while entries := self._first(count):
            ids, call = _next_call(w3, entries)
            if call["gas"] is None:
                try:
                    request = {"from": account.address, "to": call["to"], "data": call["data"], "value": call["value"]}
                    call["gas"] = with_margin(w3.eth.estimate_gas(request))
                except (ContractLogicError, Web3RPCError) as error:
                    if isinstance(error, Web3RPCError) and _rpc_error(error).get("code") not in EXECUTION_ERROR_CODES:
                        raise
                    if len(ids) > 1:
                        # The batch may need more gas than a transaction can have, so halve it.
                        count = (len(ids) + 1) // 2
                        continue
                    # An untrusted estimate is no reason to drop the entry. Send it, and let the receipt show the
                    # failure.
                    call["gas"] = TRANSACTION_GAS_MAX
            self._send_first(w3, account, ids, call)
            return True
        return False

    def _send_first(self, w3: PervadeWeb3, account: LocalAccount, ids: list[int], call: dict[str, Any]) -> None:
        """Sends a transaction with a new nonce."""
        head = w3.eth.get_block("latest")
        nonce = w3.eth.get_transaction_count(account.address, head["number"])
        self._send(w3, account, {
            "ids": ids, "nonce": nonce, "call": call, "attempts": [], "sender": account.address, "block": head["number"],
            "timestamp": head["timestamp"]})

    def _send(self, w3: PervadeWeb3, account: LocalAccount, in_flight: dict[str, Any], rejection: str = "") -> None:
        """Signs a transaction, stores it, and only then sends it.

        A retry sends the same bytes or, if the base fee has risen too far, a replacement with higher fees. Once there
        is a `rejection`, an empty transaction replaces the call.
        """
        attempts, tip, head = in_flight["attempts"], w3.eth.max_priority_fee, w3.eth.get_block("latest")
        fee = 2 * head["baseFeePerGas"] + tip
        last = attempts[-1] if attempts else None
        earlier = last.get("rejection", "") if last else ""
        rejection = earlier or rejection
        if last is None or rejection != earlier or fee > last["fee"] and fee >= 2 * last["fee"]:
            call = {"to": account.address, "value": 0, "gas": EMPTY_GAS} if rejection else in_flight["call"]
            if last is not None:
                # A transaction pool accepts a replacement only if its tip is also higher.
                tip = min(fee, max(tip, 2 * last["tip"], 1))
            signed = account.sign_transaction({
                "type": 2, "chainId": w3.eth.chain_id, "nonce": in_flight["nonce"], "maxFeePerGas": fee, "maxPriorityFeePerGas": tip,
                **call})
            last = {"fee": fee, "tip": tip, "hash": signed.hash.to_0x_hex(), "raw": signed.raw_transaction.to_0x_hex()}
            if rejection:
                last["rejection"] = rejection
            attempts.append(last)
            self._file.execute("INSERT OR REPLACE INTO in_flight VALUES (0, ?)", [json.dumps(in_flight)])
        try:
            w3.eth.send_raw_transaction(last["raw"])
        except Web3RPCError as error:
            # The next step finds the receipt or the used nonce.
            if any(known in str(error) for known in ("already known", "nonce too low")):
                return
            if rejection and "replacement transaction underpriced" in str(error):
                return  # The original call is in the pool after all.
            # If the gas limit exceeds the block's, a node may report the fee cap first.
            is_permanent = any(fragment in str(error) for fragment in PERMANENT_REJECTIONS) or (
                in_flight["call"]["gas"] > head["gasLimit"] and "exceeds the configured cap" in str(error))
            if rejection or not is_permanent:
                raise
            if self._carries_messages(in_flight):
                # The messages are not at fault and are safe to resend, so the next call builds a new batch.
                self._complete([])
                raise
            self._send(w3, account, in_flight, _rpc_error(error).get("message") or str(error))

    def _settle(self, w3: PervadeWeb3, account: LocalAccount, in_flight: dict[str, Any], receipt: TxReceipt) -> Iterator[Delivery]:
        ids, succeeded = in_flight["ids"], receipt["status"] == 1
        for attempt in in_flight["attempts"]:
            if "rejection" in attempt and attempt["hash"] == receipt["transactionHash"].to_0x_hex():
                self._complete(ids)
                yield Delivery(ids[0], "rejected", 0, attempt["hash"], attempt["rejection"])
                return
        had_all_gas = in_flight["call"]["gas"] >= TRANSACTION_GAS_MAX
        if not succeeded and self._carries_messages(in_flight) and (len(ids) > 1 or not had_all_gas):
            # The batch ran out of gas. Retry with the maximum gas limit or, if it already had that, with half the
            # messages.
            ids, call = _next_call(w3, self._entries(ids[:(len(ids) + 1) // 2] if had_all_gas else ids))
            self._send_first(w3, account, ids, {**call, "gas": TRANSACTION_GAS_MAX})
            return
        # Only its index identifies a message, because a device can restart its sequence numbers.
        rejection_codes = {}
        for event in w3.pervade.things.events.MessageRejected().process_receipt(receipt, errors=DISCARD):
            rejection_codes[event["args"]["index"]] = event["args"]["code"]
        delivered, deferred = [], []
        for id, entry in self._entries(ids):
            code = rejection_codes.get(ids.index(id), 0) if "message" in entry else 0
            if code in TEMPORARY_REJECTION_CODES:
                (rejections,) = self._file.execute("SELECT rejections FROM deferred WHERE id = ?", [id]).fetchone() or (0,)
                if rejections < REJECTIONS_MAX:
                    deferred.append((id, time.time() + INITIAL_BACKOFF_S * 2 ** rejections, rejections + 1))
                    continue
            outcome = "reverted" if not succeeded else "succeeded" if code in (0, DUPLICATE_SEQUENCE) else "rejected"
            delivered.append(Delivery(id, outcome, code if outcome == "rejected" else 0, receipt["transactionHash"].to_0x_hex()))
        self._complete([delivery.id for delivery in delivered], deferred)
        yield from delivered

    def _in_flight(self) -> dict[str, Any] | None:
        found = self._file.execute("SELECT body FROM in_flight").fetchone()
        return json.loads(found[0]) if found else None

    def _carries_messages(self, in_flight: dict[str, Any]) -> bool:
        return any("message" in entry for _, entry in self._entries(in_flight["ids"]))

    def _first(self, count: int) -> list[tuple[int, dict[str, Any]]]:
        """Returns the next entries that are ready, in order.

        A retry time beyond the longest backoff means that the clock was set back, so that entry is ready too.
        """
        now = time.time()
        found = self._file.execute(
            "SELECT id, body FROM entries WHERE id NOT IN (SELECT id FROM deferred WHERE due > ? AND due <= ?) ORDER BY id LIMIT ?",
            [now, now + INITIAL_BACKOFF_S * 2 ** REJECTIONS_MAX, count])
        return [(id, json.loads(body)) for id, body in found]

    def _entries(self, ids: list[int]) -> list[tuple[int, dict[str, Any]]]:
        found = self._file.execute(f"SELECT id, body FROM entries WHERE id IN ({','.join('?' * len(ids))}) ORDER BY id", ids)
        return [(id, json.loads(body)) for id, body in found]

    def _complete(self, ids: list[int], deferred: list[tuple[int, float, int]] | None = None) -> None:
        """Clears the in-flight transaction, removes the entries in `ids`, and schedules the retries in `deferred`."""
        self._file.execute("BEGIN")
        for table in "entries", "deferred":
            self._file.executemany(f"DELETE FROM {table} WHERE id = ?", [(id,) for id in ids])
        self._file.executemany("INSERT OR REPLACE INTO deferred VALUES (?, ?, ?)", deferred or [])
        self._file.execute("DELETE FROM in_flight")
        self._file.execute("COMMIT")


def _next_call(w3: PervadeWeb3, entries: list[tuple[int, dict[str, Any]]]) -> tuple[list[int], dict[str, Any]]:
    """Builds the next transaction from the first entries, and returns it with their IDs."""
    first, call = entries[0]
    if "message" not in call:
        return [first], validate_entry(call)
    ids, messages, size = [], [], 0
    for id, entry in entries:
        if "message" not in entry or _validation_error(entry):
            break
        message = Message.parse(entry["message"])
        size += sum(len(part) + -len(part) % 32 for part in (message.payload, message.signature))
        if size > BATCH_BYTES_MAX and ids:
            break
        ids.append(id)
        messages.append(message.as_tuple())
    return ids, {"to": THINGS_ADDRESS, "data": w3.pervade.things.encode_abi("publishBatch", [messages]), "value": 0, "gas": None}


def _first_block(w3: PervadeWeb3) -> int:
    """Returns the oldest block for which the node has receipts."""
    found: Any = w3.manager.request_blocking("eth_capabilities", [])
    return int(found["receipts"]["oldestBlock"], 16)


def _validation_error(entry: dict[str, Any]) -> str | None:
    try:
        validate_entry(entry)
    except ValueError as error:
        return str(error)
    return None


def _rpc_error(error: Web3RPCError) -> Any:
    return (error.rpc_response or {}).get("error") or {}


def _receipt(w3: PervadeWeb3, attempts: list[dict[str, Any]]) -> TxReceipt | None:
    """Returns the receipt of the attempt that was included, if any."""
    for attempt in reversed(attempts):
        try:
            return w3.eth.get_transaction_receipt(attempt["hash"])
        except TransactionNotFound:
            pass
    return None
