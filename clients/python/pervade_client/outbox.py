"""`Outbox`: what has to reach the chain, kept on disk until it has.

    put, put_call ──► entries, in order ──► one transaction in flight ──► its receipt ──► gone
                       (synced)              (synced before it is sent)    (in one commit)

What holds, also when power fails:
- An entry is on disk when `put` returns, and leaves when a receipt says what came of it, or when nobody can say it any more ("unknown").
- A transaction is on disk before it is sent, and is sent again as it is. Another one takes its place only with the same nonce, so
  that one of them counts, or when the node has all blocks since and it is in none of them. Messages count once by their sequence.
- The next entry goes out when the one before has its receipt; messages that follow each other share a transaction. One that the chain
  refuses for now, since its thing is not registered yet or its clock is ahead, goes again after `FIRST_PAUSE_S`, and later each time,
  and holds up no others.
- A call that a node refuses for good is signed, and may still come into a block. So an empty transaction goes out with its nonce, and
  the receipt says which of the two counts.

The account should send nothing else meanwhile. The node's word is taken for receipts and nonces: ask one of your own.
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
from .entries import EMPTY_GAS, call_entry, checked, message_entry

ENTRIES_MAX = 100_000
"""Entries that an outbox holds: a message a second for a day."""

BATCH_MESSAGES_MAX, BATCH_BYTES_MAX = 100, 96 << 10
"""Messages of a transaction, and bytes of their payloads and signatures in whole words; nodes take 128 KiB in all."""

FIRST_PAUSE_S = 60
"""Seconds until a message that is refused for now goes again; twice as many after each further refusal."""

REFUSALS_MAX = 11
"""Times that a message may be refused for now: with such pauses, 34 hours."""

REFUSED_FOR_NOW = 1, 3
"""Codes of messages that the chain may take later: their thing is not registered yet, or they are from the future."""

SEEN_BEFORE = 2
"""Code of a message that has arrived already."""

FAILED = 3, -32000
"""Codes of JSON-RPC's errors for a call that reverts, and for one that fails in another way."""

REFUSED_FOR_GOOD = (
    "oversized data", "gas limit too high", "exceeds block gas limit", "intrinsic gas too low", "floor data gas cost", "rlp: ")
"""What nodes say of a transaction that neither time nor money mends."""


class OutboxFull(Exception):
    """Nothing was kept: too many entries wait."""


@dataclass(frozen=True)
class Delivery:
    """An entry that has left. `outcome`: "done"; "reverted", for what was executed and failed; "refused", for a message that the chain
    will never take, with the `code` of `IThings.publishBatch`, or for a call that was not executed and never will be, with a `reason`; or
    "unknown", for a call that was sent, and of which nobody can say any more whether it was executed: the node no longer has the blocks
    since then, or the account or the chain is another one. `transaction` carried it, took its place, or was the last that should carry
    it; zeros if there was none."""

    id: int
    outcome: str
    code: int
    transaction: str
    reason: str = ""


class Outbox:
    """A durable queue of messages and calls in a file, which one process uses at a time."""

    def __init__(self, file: str | Path) -> None:
        self._given_up: list[int] = []
        self._file = sqlite3.connect(file, isolation_level=None)
        # Every commit is on disk when it returns, the journal's removal included.
        self._file.executescript("""
            PRAGMA locking_mode = EXCLUSIVE;
            PRAGMA synchronous = EXTRA;
            BEGIN EXCLUSIVE;
            CREATE TABLE IF NOT EXISTS entries (id INTEGER PRIMARY KEY AUTOINCREMENT, body TEXT NOT NULL);
            CREATE TABLE IF NOT EXISTS later (id INTEGER PRIMARY KEY, due REAL NOT NULL, refusals INTEGER NOT NULL);
            CREATE TABLE IF NOT EXISTS flight (id INTEGER PRIMARY KEY CHECK (id = 0), body TEXT NOT NULL);
            COMMIT;
        """)

    def close(self) -> None:
        self._file.close()

    def __len__(self) -> int:
        return self._file.execute("SELECT count(*) FROM entries").fetchone()[0]

    def put(self, message: Message) -> int:
        """Keeps a message until it is on the chain. Its number is answered when it is on disk; numbers go up. `ValueError`: no chain
        takes it."""
        return self._put(message_entry(message))

    def put_call(self, to: str, data: str, value: int = 0, gas: int | None = None) -> int:
        """The same for a call of a contract: its address, and what `contract.encode_abi` gives. Without `gas` it is estimated when its
        turn comes."""
        return self._put(call_entry(to, data, value, gas))

    def give_up(self) -> int | None:
        """Gives up the call that is on its way, such as one that the account cannot pay for, and answers its number; `None` if there is
        none. The next `deliver` of this object says whether it was in time: "refused"."""
        flight = self._flight()
        if flight is None or self._carries_messages(flight):
            return None
        self._given_up = flight["ids"]
        return flight["ids"][0]

    def _put(self, entry: dict[str, Any]) -> int:
        if len(self) >= ENTRIES_MAX:
            raise OutboxFull(f"{ENTRIES_MAX} entries wait")
        return self._file.execute("INSERT INTO entries (body) VALUES (?)", [json.dumps(entry)]).lastrowid or 0

    def deliver(self, w3: PervadeWeb3, account: LocalAccount, period: float = 0.1) -> Iterator[Delivery]:
        """Brings all that waits to the chain, and tells of each entry that has left. What the chain refuses for now stays: `len` counts it,
        and a later call brings it. Without a link it raises what web3 raises: call it again later. `period`: seconds between two looks for
        a receipt."""
        while True:
            flight = self._flight()
            if flight is None:
                if faulty := self._drop_faulty():
                    yield faulty
                elif not self._send_next(w3, account):
                    return
                continue
            # The nonce first: if it is used and there is no receipt afterwards, somebody else has used it.
            head, sender = w3.eth.get_block("latest"), flight.get("sender", account.address)
            next_nonce = w3.eth.get_transaction_count(sender, head["number"])
            receipt = _receipt(w3, flight["attempts"])
            is_used = next_nonce > flight["nonce"]
            # A chain that was begun anew. A node that is only behind has no newer blocks.
            is_other_chain = next_nonce < flight["nonce"] and (
                head["number"] == 0 or head["timestamp"] > flight.get("timestamp", 0))
            if receipt is not None:
                yield from self._settle(w3, account, flight, receipt)
            elif not is_used and not is_other_chain and sender == account.address:
                time.sleep(period)
                self._send(w3, account, flight, "given up" if flight["ids"] == self._given_up else "")
            elif self._carries_messages(flight) or is_used and _first_block(w3) <= flight.get("block", 0) + 1:
                # Messages count once. A call goes again only if it is in none of the blocks since it was sent, and can be in no other.
                self._land([])
            else:
                self._land(flight["ids"])
                for id in flight["ids"]:
                    yield Delivery(id, "unknown", 0, flight["attempts"][-1]["hash"])

    def _drop_faulty(self) -> Delivery | None:
        """The first entry, if it is of an older file and no chain takes it."""
        for id, entry in self._first(1):
            if reason := _fault(entry):
                self._land([id])
                return Delivery(id, "refused", 0, "0x" + "00" * 32, reason)
        return None

    def _send_next(self, w3: PervadeWeb3, account: LocalAccount) -> bool:
        """Sends the first entries. False: there are none."""
        count = BATCH_MESSAGES_MAX
        while entries := self._first(count):
            ids, call = _next(w3, entries)
            if call["gas"] is None:
                try:
                    question = {"from": account.address, "to": call["to"], "data": call["data"], "value": call["value"]}
                    call["gas"] = with_margin(w3.eth.estimate_gas(question))
                except (ContractLogicError, Web3RPCError) as error:
                    if isinstance(error, Web3RPCError) and _said(error).get("code") not in FAILED:
                        raise
                    if len(ids) > 1:
                        # More gas than a transaction may have: fewer at once.
                        count = (len(ids) + 1) // 2
                        continue
                    # A node's word is not enough to drop it: the chain shall say that it fails.
                    call["gas"] = TRANSACTION_GAS_MAX
            self._send_first(w3, account, ids, call)
            return True
        return False

    def _send_first(self, w3: PervadeWeb3, account: LocalAccount, ids: list[int], call: dict[str, Any]) -> None:
        """Sends a transaction with a nonce of its own."""
        head = w3.eth.get_block("latest")
        nonce = w3.eth.get_transaction_count(account.address, head["number"])
        self._send(w3, account, {
            "ids": ids, "nonce": nonce, "call": call, "attempts": [], "sender": account.address, "block": head["number"],
            "timestamp": head["timestamp"]})

    def _send(self, w3: PervadeWeb3, account: LocalAccount, flight: dict[str, Any], refusal: str = "") -> None:
        """Signs, keeps, sends: in this order. Later the same bytes again; or, if gas has become too dear for them, the same call with
        the same nonce at a higher price. From a `refusal` on, an empty transaction takes the call's place."""
        attempts, tip, head = flight["attempts"], w3.eth.max_priority_fee, w3.eth.get_block("latest")
        fee = 2 * head["baseFeePerGas"] + tip
        last = attempts[-1] if attempts else None
        earlier = last.get("refusal", "") if last else ""
        refusal = earlier or refusal
        if last is None or refusal != earlier or fee > last["fee"] and fee >= 2 * last["fee"]:
            call = {"to": account.address, "value": 0, "gas": EMPTY_GAS} if refusal else flight["call"]
            if last is not None:
                # Pools take another one in its place only if the tip is higher, too.
                tip = min(fee, max(tip, 2 * last["tip"], 1))
            signed = account.sign_transaction({
                "type": 2, "chainId": w3.eth.chain_id, "nonce": flight["nonce"], "maxFeePerGas": fee, "maxPriorityFeePerGas": tip,
                **call})
            last = {"fee": fee, "tip": tip, "hash": signed.hash.to_0x_hex(), "raw": signed.raw_transaction.to_0x_hex()}
            if refusal:
                last["refusal"] = refusal
            attempts.append(last)
            self._file.execute("INSERT OR REPLACE INTO flight VALUES (0, ?)", [json.dumps(flight)])
        try:
            w3.eth.send_raw_transaction(last["raw"])
        except Web3RPCError as error:
            # What the next look finds out.
            if any(known in str(error) for known in ("already known", "nonce too low")):
                return
            if refusal and "replacement transaction underpriced" in str(error):
                return  # the call is in the pool after all
            # Of more gas than a block has, a node may name the price first.
            is_for_good = any(words in str(error) for words in REFUSED_FOR_GOOD) or (
                flight["call"]["gas"] > head["gasLimit"] and "exceeds the configured cap" in str(error))
            if refusal or not is_for_good:
                raise
            if self._carries_messages(flight):
                # The fault is not theirs, and they count once: the next call packs them anew.
                self._land([])
                raise
            self._send(w3, account, flight, _said(error).get("message") or str(error))

    def _settle(self, w3: PervadeWeb3, account: LocalAccount, flight: dict[str, Any], receipt: TxReceipt) -> Iterator[Delivery]:
        ids, succeeded = flight["ids"], receipt["status"] == 1
        for attempt in flight["attempts"]:
            if "refusal" in attempt and attempt["hash"] == receipt["transactionHash"].to_0x_hex():
                self._land(ids)
                yield Delivery(ids[0], "refused", 0, attempt["hash"], attempt["refusal"])
                return
        had_all_gas = flight["call"]["gas"] >= TRANSACTION_GAS_MAX
        if not succeeded and self._carries_messages(flight) and (len(ids) > 1 or not had_all_gas):
            # Out of gas: with all that a transaction may have; and if it had that, fewer at once.
            ids, call = _next(w3, self._entries(ids[:(len(ids) + 1) // 2] if had_all_gas else ids))
            self._send_first(w3, account, ids, {**call, "gas": TRANSACTION_GAS_MAX})
            return
        skipped = {}
        for event in w3.pervade.things.events.Skipped().process_receipt(receipt, errors=DISCARD):
            skipped[event["args"]["thing"], event["args"]["sequence"]] = event["args"]["code"]
        delivered, later = [], []
        for id, entry in self._entries(ids):
            code = 0
            if "message" in entry:
                message = Message.parse(entry["message"])
                code = skipped.get((message.thing, message.sequence), 0)
            if code in REFUSED_FOR_NOW:
                (refusals,) = self._file.execute("SELECT refusals FROM later WHERE id = ?", [id]).fetchone() or (0,)
                if refusals < REFUSALS_MAX:
                    later.append((id, time.time() + FIRST_PAUSE_S * 2 ** refusals, refusals + 1))
                    continue
            outcome = "reverted" if not succeeded else "done" if code in (0, SEEN_BEFORE) else "refused"
            delivered.append(Delivery(id, outcome, code if outcome == "refused" else 0, receipt["transactionHash"].to_0x_hex()))
        self._land([one.id for one in delivered], later)
        yield from delivered

    def _flight(self) -> dict[str, Any] | None:
        found = self._file.execute("SELECT body FROM flight").fetchone()
        return json.loads(found[0]) if found else None

    def _carries_messages(self, flight: dict[str, Any]) -> bool:
        return any("message" in entry for _, entry in self._entries(flight["ids"]))

    def _first(self, count: int) -> list[tuple[int, dict[str, Any]]]:
        """What may go next, in order. What is due later than anything can be is due now: the clock was set back."""
        now = time.time()
        found = self._file.execute(
            "SELECT id, body FROM entries WHERE id NOT IN (SELECT id FROM later WHERE due > ? AND due <= ?) ORDER BY id LIMIT ?",
            [now, now + FIRST_PAUSE_S * 2 ** REFUSALS_MAX, count])
        return [(id, json.loads(body)) for id, body in found]

    def _entries(self, ids: list[int]) -> list[tuple[int, dict[str, Any]]]:
        found = self._file.execute(f"SELECT id, body FROM entries WHERE id IN ({','.join('?' * len(ids))}) ORDER BY id", ids)
        return [(id, json.loads(body)) for id, body in found]

    def _land(self, ids: list[int], later: list[tuple[int, float, int]] | None = None) -> None:
        """Nothing is in flight any more, these entries have left, and those of `later` wait until their time."""
        self._file.execute("BEGIN")
        for table in "entries", "later":
            self._file.executemany(f"DELETE FROM {table} WHERE id = ?", [(id,) for id in ids])
        self._file.executemany("INSERT OR REPLACE INTO later VALUES (?, ?, ?)", later or [])
        self._file.execute("DELETE FROM flight")
        self._file.execute("COMMIT")


def _next(w3: PervadeWeb3, entries: list[tuple[int, dict[str, Any]]]) -> tuple[list[int], dict[str, Any]]:
    """The transaction of the first entries, and which they are."""
    first, call = entries[0]
    if "message" not in call:
        return [first], checked(call)
    ids, messages, size = [], [], 0
    for id, entry in entries:
        if "message" not in entry or _fault(entry):
            break
        message = Message.parse(entry["message"])
        size += sum(len(part) + -len(part) % 32 for part in (message.payload, message.signature))
        if size > BATCH_BYTES_MAX and ids:
            break
        ids.append(id)
        messages.append(message.as_tuple())
    return ids, {"to": THINGS_ADDRESS, "data": w3.pervade.things.encode_abi("publishBatch", [messages]), "value": 0, "gas": None}


def _first_block(w3: PervadeWeb3) -> int:
    """The block from which on the node has all receipts."""
    found: Any = w3.manager.request_blocking("eth_capabilities", [])
    return int(found["receipts"]["oldestBlock"], 16)


def _fault(entry: dict[str, Any]) -> str | None:
    try:
        checked(entry)
    except ValueError as error:
        return str(error)
    return None


def _said(error: Web3RPCError) -> Any:
    return (error.rpc_response or {}).get("error") or {}


def _receipt(w3: PervadeWeb3, attempts: list[dict[str, Any]]) -> TxReceipt | None:
    """Of whichever of them is in a block."""
    for attempt in reversed(attempts):
        try:
            return w3.eth.get_transaction_receipt(attempt["hash"])
        except TransactionNotFound:
            pass
    return None
