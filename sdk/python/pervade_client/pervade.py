"""The web3.py module `w3.pervade`."""

from __future__ import annotations

import json
import time
from collections.abc import Generator, Iterable, Iterator
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction
from functools import cached_property
from pathlib import Path
from typing import Any

from eth_utils import keccak, to_checksum_address
from web3 import Web3
from web3.contract.contract import Contract, ContractFunction
from web3.exceptions import ContractLogicError
from web3.module import Module
from web3.logs import DISCARD
from web3.types import TxReceipt

from .connection import INTERFACES, RevertError, with_margin
from .device import THINGS_ADDRESS, Device, Message, thing_name
from .observations import KINDS, TIME_SOURCES, Observation, from_history, time_of, value_of

DATABASE_ADDRESS = "0x0000000000000000000000000000000000007102"
SEMANTICS_ADDRESS = "0x0000000000000000000000000000000000007103"
GOVERNANCE_ADDRESS = "0x0000000000000000000000000000000000007104"

RECEIPT_SECONDS_MAX = 60
"""The maximum time to wait for a transaction's receipt."""

OPERATIONS = {"read": 1, "write": 2, "invoke": 4, "watch": 8}
FORMATS = [
    "Json", "Cbor", "SenmlJson", "SenmlCbor", "Binary", "Epcis", "AbiEvent", "AbiCall", "Protobuf", "Sparkplug", "Text", "MessagePack",
    "Xml", "MBus",
]
STATUSES = ["none", "pending", "queued", "settled", "fulfilled", "failed", "expired", "canceled", "parked"]

Thing = Device | str | bytes
"""A device, a thing's URI, or its on-chain name."""

Bytes32 = str | bytes
"""32 bytes, either raw or in hex with a 0x prefix."""


@dataclass(frozen=True)
class RequestResult:
    """The result of a contract's request to a thing. `code` is 0 unless the request failed."""

    request_id: int
    status: str
    code: int
    result: bytes


@dataclass(frozen=True)
class Row:
    """A Contract Database row. `fields` holds its columns by name, if the table has columns."""

    key: bytes
    value: bytes
    fields: dict[str, Any]


class Pervade(Module):
    """Registers things, publishes messages, and reads observations and tables.

    `things`, `database`, `semantics` and `governance` expose the precompiles as web3 contracts, for functions that have
    no method here. Transactions are sent from `w3.eth.default_account`.
    """

    w3: Web3

    @cached_property
    def things(self) -> Contract:
        return self.w3.eth.contract(THINGS_ADDRESS, abi=INTERFACES["IThings"])

    @cached_property
    def database(self) -> Contract:
        return self.w3.eth.contract(DATABASE_ADDRESS, abi=INTERFACES["IContractDatabase"])

    @cached_property
    def semantics(self) -> Contract:
        return self.w3.eth.contract(SEMANTICS_ADDRESS, abi=INTERFACES["ISemantics"])

    @cached_property
    def governance(self) -> Contract:
        return self.w3.eth.contract(GOVERNANCE_ADDRESS, abi=INTERFACES["IGovernance"])

    # --- Things ---

    def register(self, device: Device, description: dict[str, Any]) -> None:
        """Registers a device with the sender as its owner, or updates the description if the sender already owns it.

        `description` is a Thing Description. Its `id` is optional.
        """
        text = json.dumps({**description, "id": device.id}, separators=(",", ":"))
        owner = self.w3.eth.default_account
        known = self._rpc("pervade_getThing", "0x" + device.thing.hex())
        if known and to_checksum_address(known["owner"]) == owner and known["key"] == "0x" + device.key.public_key.hex():
            if known["description"] != text:
                self.send(self.things.functions.update(device.thing, text.encode()))
            return
        self.send(self.things.functions.register(
            device.id, int(device.key.key_type), device.key.public_key, text.encode(), device.possession(owner)))

    def publish(self, message: Message) -> str:
        """Publishes a message and returns the transaction hash. Use an `Outbox` if the connection is unreliable."""
        return self.send(self.things.functions.publish(message.as_tuple()))["transactionHash"].to_0x_hex()

    def grant(self, thing: Thing, contract: str, operations: Iterable[str] = ("read", "watch"), until: int = (1 << 64) - 1) -> None:
        """Grants a contract "read", "write", "invoke" or "watch" access to a thing. An empty list revokes the grant."""
        bits = sum(OPERATIONS[operation] for operation in set(operations))
        self.send(self.things.functions.grant(thing_name(thing), contract, bits, until))

    def wait_for_result(self, receipt: TxReceipt, timeout: float = 60) -> RequestResult:
        """Waits until the request that a transaction created has finished, and returns its result."""
        (event, *_) = self.things.events.Requested().process_receipt(receipt, errors=DISCARD)
        request_id, end = event["args"]["requestId"], time.monotonic() + timeout
        while True:
            status, code, _ = self.things.functions.statusOf(request_id).call()
            if STATUSES[status] not in ("pending", "queued", "settled"):
                break
            if time.monotonic() > end:
                raise TimeoutError(f"request {request_id} is still {STATUSES[status]} after {timeout} s")
            time.sleep(0.1)
        result = self.things.functions.resultOf(request_id).call() if code == 0 else b""
        return RequestResult(request_id, STATUSES[status], code, result)

    # --- Values ---

    def define(self, mapping: str | Path, model: str | Path | None = None) -> str:
        """Defines the mapping in a file and its model, unless they already exist.

        `model` defaults to `model.json` in the same directory. Returns the mapping ID for `Device.sign`.
        """
        program = Path(mapping).read_bytes()
        document = json.loads((Path(model) if model else Path(mapping).with_name("model.json")).read_text(), parse_float=Decimal)
        define_model = self.semantics.functions.defineModel(document["iri"], [_property(entry) for entry in document["properties"]])
        # IDs are content hashes, so a read-only call returns the ID whether or not the definition exists.
        model_id = self._define(define_model, self.semantics.functions.modelOf)
        format_id = FORMATS.index(json.loads(program)["format"])
        mapping_id = self._define(
            self.semantics.functions.defineMapping(model_id, format_id, program), self.semantics.functions.mappingOf)
        return "0x" + mapping_id.hex()

    def _define(self, define: ContractFunction, known: Any) -> bytes:
        try:
            found = define.call()
        except ContractLogicError as error:
            raise RevertError.from_error(error, define) from None
        try:
            known(found).call()
        except ContractLogicError:
            self.send(define)
        return found

    def latest(self, thing: Thing, subject: Thing | None = None) -> dict[str, Observation]:
        """Returns a thing's latest values by property IRI, for the model of its most recent observation.

        `subject` is the asset that the values describe, and defaults to the thing.
        """
        source = thing_name(thing)
        subject_id = source if subject is None else thing_name(subject)
        criteria = {"source": "0x" + source.hex(), "subject": "0x" + subject_id.hex(), "order": "newestFirst", "limit": "0x1"}
        newest = self._rpc("pervade_getObservations", criteria)["observations"]
        if not newest:
            return {}
        model = self.semantics.functions.mappingOf(newest[0]["mappingId"]).call()[0]
        found = {}
        for name, iri, *_ in self.semantics.functions.modelOf(model).call()[1]:
            try:
                stored = self.semantics.functions.latest(source, subject_id, model, name).call()
            except ContractLogicError:
                continue  # The thing has never reported this property.
            _, _, kind, number, exponent, data, unit, time_ms, time_source = stored
            value = value_of(KINDS[kind], number, exponent, data)
            found[iri] = Observation(
                "0x" + subject_id.hex(), iri, value, unit, time_of(time_ms), TIME_SOURCES[time_source], "0x" + source.hex())
        return found

    def observations(
        self, thing: Thing | None = None, *, subject: Thing | None = None, property: str | None = None, from_block: int = 0,
        to_block: int | None = None, newest_first: bool = False,
    ) -> Iterator[Observation]:
        """Yields past observations in chain order. All given filters must match, and `property` is an IRI."""
        order = "newestFirst" if newest_first else "oldestFirst"
        yield from self._history({**_criteria(thing, subject, property), "order": order}, from_block, to_block)

    def watch(
        self, thing: Thing | None = None, *, subject: Thing | None = None, property: str | None = None, from_block: int | None = None,
        period: float = 0.25,
    ) -> Iterator[Observation]:
        """Yields observations indefinitely, starting at `from_block` or the next block.

        `period` is the polling interval in seconds.
        """
        next_block = self.w3.eth.block_number + 1 if from_block is None else from_block
        criteria = _criteria(thing, subject, property)
        while True:
            head, previous = self.w3.eth.block_number, next_block
            if head >= next_block:
                next_block = max(next_block, (yield from self._history(criteria, next_block, head)) + 1)
            if next_block == previous:
                time.sleep(period)

    def _history(self, criteria: dict[str, Any], from_block: int, to_block: int | None) -> Generator[Observation, None, int]:
        """Yields observations. Returns the last block searched, because the index may lag behind the head."""
        criteria = {**criteria, "fromBlock": hex(from_block)}
        if to_block is not None:
            criteria["toBlock"] = hex(to_block)
        while True:
            page = self._rpc("pervade_getObservations", criteria)
            yield from map(from_history, page["observations"])
            if page["next"] is None:
                return int(page["toBlock"], 16)
            criteria |= {"cursor": page["next"], "toBlock": page["toBlock"]}

    # --- The Contract Database ---

    def rows(self, database: Bytes32, table: Bytes32) -> Iterator[Row]:
        """Yields all rows of a table at the latest block."""
        block, cursor = hex(self.w3.eth.block_number), "0x0"
        while cursor is not None:
            page = self._rpc("pervade_getDatabase", _hex(database), _hex(table), cursor, block)
            for row in page["rows"]:
                fields = _fields(page["columns"], row["fields"]) if "fields" in row else {}
                yield Row(bytes.fromhex(row["key"][2:]), bytes.fromhex(row["value"][2:]), fields)
            cursor = page["next"]

    def entries(self, database: Bytes32, series: Bytes32, from_ms: int = 0, to_ms: int = (1 << 64) - 1) -> Iterator[tuple[int, bytes]]:
        """Yields the entries of a time series as pairs of Unix milliseconds and value."""
        block, cursor = hex(self.w3.eth.block_number), "0x0"
        while cursor is not None:
            times = {"fromMs": hex(from_ms), "toMs": hex(to_ms), "cursor": cursor}
            page = self._rpc("pervade_getDatabaseSeries", _hex(database), _hex(series), times, block)
            for entry in page["entries"]:
                yield int(entry["timeMs"], 16), bytes.fromhex(entry["value"][2:])
            cursor = page["next"]

    # --- Transactions and JSON-RPC ---

    def send(self, function: ContractFunction, value: int = 0) -> TxReceipt:
        """Sends a transaction that calls a contract function, and waits for its receipt. `value` is in wei."""
        try:
            gas = with_margin(function.estimate_gas({"value": value}))
            transaction = function.transact({"value": value, "gas": gas})
        except ContractLogicError as error:
            raise RevertError.from_error(error, function, value) from None
        receipt = self.w3.eth.wait_for_transaction_receipt(transaction, timeout=RECEIPT_SECONDS_MAX, poll_latency=0.05)
        if receipt["status"] != 1:
            raise RevertError(f"{function.fn_name} reverted in transaction {transaction.to_0x_hex()}")
        return receipt

    def _rpc(self, method: str, *parameters: Any) -> Any:
        return self.w3.manager.request_blocking(method, list(parameters))


def _criteria(thing: Thing | None, subject: Thing | None, property: str | None) -> dict[str, Any]:
    found = {"source": thing and thing_name(thing), "subject": subject and thing_name(subject), "property": property and keccak(text=property)}
    return {name: "0x" + word.hex() for name, word in found.items() if word is not None}


def _hex(word: Bytes32) -> str:
    return word if isinstance(word, str) else "0x" + word.hex()


def _fields(columns: str, fields: dict[str, Any]) -> dict[str, Any]:
    """Decodes fields by name. `columns` is the table's declaration, such as "uint8 status, address indexed customer".
    """
    kinds = {column.split()[-1]: column.split()[0] for column in columns.split(",")}
    read = {"uint": int, "int": int, "bytes": lambda text: bytes.fromhex(text[2:])}
    return {name: read.get(kinds[name].rstrip("0123456789"), lambda value: value)(value) for name, value in fields.items()}


def _property(document: dict[str, Any]) -> tuple[Any, ...]:
    """Converts a property of a model file to the struct that `ISemantics` expects."""
    exponent = document.get("exponent", 0)

    def bound(name: str, default: int) -> int:
        if name not in document:
            return default
        scaled = Fraction(document[name]) / Fraction(10) ** exponent
        if scaled.denominator != 1:
            raise ValueError(f"{document['iri']}: {name} has more digits than the exponent allows")
        return int(scaled)

    kind = KINDS.index(document.get("kind", "Number").lower())
    limits = bound("minimum", -(1 << 255)), bound("maximum", (1 << 255) - 1)
    return keccak(text=document["iri"]), document["iri"], kind, document.get("unit", ""), exponent, *limits
