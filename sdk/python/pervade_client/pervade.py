"""The web3.py module `w3.pervade`."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from fractions import Fraction
from functools import cached_property
from pathlib import Path
from typing import Any, Literal

from eth_utils import keccak, to_checksum_address
from web3 import Web3
from web3.contract.contract import Contract, ContractFunction
from web3.exceptions import ContractLogicError
from web3.module import Module
from web3.logs import DISCARD
from web3.types import TxReceipt

from .agreements import Agreements
from .connection import INTERFACES, RevertError, with_margin
from .device import THINGS_ADDRESS, Device, Message, SigningDomain, bytes32
from .observations import KINDS, Aggregate, Observation, from_history, merge_aggregates
from .observed import SEMANTICS_ADDRESS
from .tables import table_name

DATABASE_ADDRESS = "0x0000000000000000000000000000000000007102"
GOVERNANCE_ADDRESS = "0x0000000000000000000000000000000000007104"

RECEIPT_SECONDS_MAX = 60
"""The maximum time to wait for a transaction's receipt."""

OPERATIONS = {"read": 1, "write": 2, "invoke": 4, "watch": 8}
FORMATS = [
    "Json", "Cbor", "SenmlJson", "SenmlCbor", "Binary", "Epcis", "AbiEvent", "AbiCall", "Protobuf", "Sparkplug", "Text", "MessagePack",
    "Xml", "MBus",
]
STATUSES = ["none", "pending", "queued", "settled", "fulfilled", "failed", "expired", "canceled", "parked"]

FirstBlock = int | Literal["earliest"]
"""The first block of a history query, or the first one that the node retains."""

Thing = Device | str | bytes
"""A device, a thing's on-chain identifier, or an ID that only one thing on the chain has. See `Pervade.resolve`."""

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
    def private_streams(self) -> Contract:
        """The functions of the Things precompile for private streams."""
        return self.w3.eth.contract(THINGS_ADDRESS, abi=INTERFACES["IPrivateStreams"])

    @cached_property
    def fleet_commands(self) -> Contract:
        """The functions of the Things precompile for fleet commands."""
        return self.w3.eth.contract(THINGS_ADDRESS, abi=INTERFACES["IFleetCommands"])

    @cached_property
    def database(self) -> Contract:
        return self.w3.eth.contract(DATABASE_ADDRESS, abi=INTERFACES["IContractDatabase"])

    @cached_property
    def semantics(self) -> Contract:
        return self.w3.eth.contract(SEMANTICS_ADDRESS, abi=INTERFACES["ISemantics"])

    @cached_property
    def governance(self) -> Contract:
        return self.w3.eth.contract(GOVERNANCE_ADDRESS, abi=INTERFACES["IGovernance"])

    @cached_property
    def agreements(self) -> Agreements:
        """The review and the life cycle of agreements."""
        return Agreements(self.w3)

    # --- Things ---

    def signing_domain(self) -> SigningDomain:
        """Returns the chain ID and genesis hash that a `Device` needs."""
        domain = self._rpc("pervade_signingDomain")
        return SigningDomain(domain["chainId"], domain["salt"])

    def protocol_version(self) -> int:
        """Returns the protocol version of the latest block. One above `PROTOCOL_VERSION` has features that this SDK lacks."""
        return (int(self._rpc("eth_getBlockByNumber", "latest", False)["nonce"], 16) >> 48) + 1

    def resolve(self, thing: Thing, owner: str | None = None) -> bytes:
        """Returns a thing's on-chain identifier. Raises `Web3RPCError` if no thing or several things have the ID.

        An ID without `owner` works while only one thing on the chain has it. Any account can change that, so programs
        should specify the owner.
        """
        if isinstance(thing, Device):
            return thing.thing
        if _is_identifier(thing):
            return bytes32(thing)
        return bytes32(self._rpc("pervade_resolveThing", thing, *([owner] if owner else [])))

    def _subject(self, subject: Thing) -> bytes:
        """Returns the identifier of a subject. A string names an asset, in any notation that mappings accept."""
        if isinstance(subject, Device) or _is_identifier(subject):
            return self.resolve(subject)
        return bytes32(self.semantics.functions.subjectOf(subject).call())

    def register(self, device: Device, description: dict[str, Any]) -> None:
        """Registers a device with the sender as its owner, or updates the description if the sender already owns it.

        `description` is a Thing Description. Its `id` is optional.
        """
        text = json.dumps({**description, "id": device.id}, separators=(",", ":"))
        owner = self.w3.eth.default_account
        if owner != device.owner:
            raise ValueError(f"only the device's owner {device.owner} can register it")
        known = self._rpc("pervade_getThing", "0x" + device.thing.hex())
        if known and to_checksum_address(known["owner"]) == owner and known["key"] == "0x" + device.key.public_key.hex():
            if known["description"] != text:
                self.send(self.things.functions.update(device.thing, text.encode()))
            return
        self.send(self.things.functions.register(
            device.id, int(device.key.key_type), device.key.public_key, text.encode(), device.possession()))

    def publish(self, message: Message) -> str:
        """Publishes a message and returns the transaction hash. Use an `Outbox` if the connection is unreliable."""
        return self.send(self.things.functions.publish(message.as_tuple()))["transactionHash"].to_0x_hex()

    def grant(self, thing: Thing, contract: str, operations: Iterable[str] = ("read", "watch"), until: int = (1 << 64) - 1) -> None:
        """Grants a contract "read", "write", "invoke" or "watch" access to a thing. An empty list revokes the grant."""
        bits = sum(OPERATIONS[operation] for operation in set(operations))
        self.send(self.things.functions.grant(self.resolve(thing, self.w3.eth.default_account), contract, bits, until))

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
        first, *later = _revisions(document["properties"])
        define_model = self.semantics.functions.defineModel(document["iri"], first)
        # IDs are content hashes, so a read-only call returns the ID whether or not the definition exists.
        model_id = self._define(define_model, self.semantics.functions.modelOf)
        for added in later:
            model_id = self._define(self.semantics.functions.extendModel(model_id, added), self.semantics.functions.modelOf)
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

    def latest(self, thing: Thing, subject: Thing | None = None, *, from_block: FirstBlock = 0) -> dict[str, Observation]:
        """Returns a thing's latest values by property IRI.

        `subject` is the asset that the values describe, and defaults to the thing. A pruned node omits values from
        before its history, and fails if none are left.
        """
        source = self.resolve(thing)
        criteria = self._criteria(source, None, subject or source, None) | _range(from_block)
        entries = (entry for page in self._pages("pervade_getLatestValues", criteria) for entry in page["observations"])
        return {found.property: found for found in map(from_history, entries)}

    def observations(
        self, thing: Thing | None = None, *, fleet: Thing | None = None, subject: Thing | None = None, property: str | None = None,
        start: datetime | None = None, end: datetime | None = None, from_block: FirstBlock = 0, to_block: int | None = None,
        order_by: Literal["block", "time"] = "block", newest_first: bool = False, original: bool = False,
    ) -> Iterator[Observation]:
        """Yields past observations in chain order, or by event time, which requires a `thing` or `subject`.

        All given filters must match. `property` is an IRI, and `start` and `end` limit the event time, excluding `end`.
        If the node has pruned some of the range, `Web3RPCError` is raised with code 4444. `from_block="earliest"`
        searches whatever the node retains. `original` includes repeats, and applies no correction.
        """
        criteria = self._criteria(thing, fleet, subject, property) | _range(from_block, to_block, start, end)
        if original:
            criteria["original"] = True
        order = {"orderBy": order_by, "order": "newestFirst" if newest_first else "oldestFirst"}
        for page in self._pages("pervade_getObservations", criteria | order):
            yield from map(from_history, page["observations"])

    def aggregates(
        self, thing: Thing | None = None, *, interval: timedelta, fleet: Thing | None = None, subject: Thing | None = None,
        property: str | None = None, start: datetime | None = None, end: datetime | None = None, from_block: FirstBlock = 0,
        to_block: int | None = None, exclude_possible_duplicates: bool = False, merge_subjects: bool = False,
    ) -> list[Aggregate]:
        """Summarizes numbers and booleans for each property and each interval that has any, in time order.

        Intervals start at multiples of `interval` in Unix time. The filters are those of `observations`.
        Each subject has its own summaries, unless `merge_subjects` is set.
        """
        criteria = self._criteria(thing, fleet, subject, property) | _range(from_block, to_block, start, end)
        criteria |= {"intervalMs": hex(interval // timedelta(milliseconds=1)), "excludePossibleDuplicates": exclude_possible_duplicates}
        if merge_subjects:
            criteria["mergeSubjects"] = True
        return merge_aggregates(entry for page in self._pages("pervade_getAggregates", criteria) for entry in page["aggregates"])

    def watch(
        self, thing: Thing | None = None, *, fleet: Thing | None = None, subject: Thing | None = None, property: str | None = None,
        from_block: int | None = None, period: float = 0.25,
    ) -> Iterator[Observation]:
        """Yields observations indefinitely, starting at `from_block` or the next block.

        `period` is the polling interval in seconds.
        """
        next_block = self.w3.eth.block_number + 1 if from_block is None else from_block
        criteria = self._criteria(thing, fleet, subject, property)
        while True:
            head, previous = self.w3.eth.block_number, next_block
            if head >= next_block:
                for page in self._pages("pervade_getObservations", criteria | _range(next_block, head)):
                    yield from map(from_history, page["observations"])
                    # The index may lag behind the head.
                    next_block = max(next_block, int(page["toBlock"], 16) + 1)
            if next_block == previous:
                time.sleep(period)

    def _criteria(self, thing: Thing | None, fleet: Thing | None, subject: Thing | None, property: str | None) -> dict[str, Any]:
        found = {
            "source": thing and self.resolve(thing), "fleet": fleet and self.resolve(fleet), "subject": subject and self._subject(subject),
            "property": property and keccak(text=property),
        }
        return {name: _hex(word) for name, word in found.items() if word is not None}

    def _pages(self, method: str, criteria: dict[str, Any]) -> Iterator[Any]:
        """Yields the pages of a history method. All of them end at the same block."""
        while True:
            page = self._rpc(method, criteria)
            yield page
            if page["next"] is None:
                return
            criteria = criteria | {"cursor": page["next"], "toBlock": page["toBlock"]}

    # --- The Contract Database ---

    def rows(self, database: Bytes32, table: str | bytes) -> Iterator[Row]:
        """Yields all rows of a table at the latest block. `table` is its name, such as `Shipment`, or 32 bytes."""
        block, cursor = hex(self.w3.eth.block_number), "0x0"
        while cursor is not None:
            page = self._rpc("pervade_getDatabase", _hex(database), _hex(table_name(table)), cursor, block)
            for row in page["rows"]:
                fields = _fields(page["columns"], row["fields"]) if "fields" in row else {}
                yield Row(bytes.fromhex(row["key"][2:]), bytes.fromhex(row["value"][2:]), fields)
            cursor = page["next"]

    def entries(self, database: Bytes32, series: str | bytes, from_ms: int = 0, to_ms: int = (1 << 64) - 1) -> Iterator[tuple[int, bytes]]:
        """Yields the entries of a time series as pairs of Unix milliseconds and value."""
        block, cursor = hex(self.w3.eth.block_number), "0x0"
        while cursor is not None:
            times = {"fromMs": hex(from_ms), "toMs": hex(to_ms), "cursor": cursor}
            page = self._rpc("pervade_getDatabaseSeries", _hex(database), _hex(table_name(series)), times, block)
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


def _range(from_block: FirstBlock, to_block: int | None = None, start: datetime | None = None, end: datetime | None = None) -> dict[str, Any]:
    times = {"fromTimeMs": start and round(start.timestamp() * 1000), "toTimeMs": end and round(end.timestamp() * 1000)}
    bounds = {"fromBlock": from_block, "toBlock": to_block, **times}
    return {name: bound if isinstance(bound, str) else hex(bound) for name, bound in bounds.items() if bound is not None}


def _is_identifier(thing: str | bytes) -> bool:
    return isinstance(thing, bytes) or (thing.startswith("0x") and len(thing) == 66)


def _hex(word: Bytes32) -> str:
    return word if isinstance(word, str) else "0x" + word.hex()


def _fields(columns: str, fields: dict[str, Any]) -> dict[str, Any]:
    """Decodes fields by name. `columns` is the table's declaration, such as "uint8 status, address indexed customer".
    """
    kinds = {column.split()[-1]: column.split()[0] for column in columns.split(",")}
    read = {"uint": int, "int": int, "bytes": lambda text: bytes.fromhex(text[2:])}
    return {name: read.get(kinds[name].rstrip("0123456789"), lambda value: value)(value) for name, value in fields.items()}


def _revisions(properties: list[dict[str, Any]]) -> list[list[tuple[Any, ...]]]:
    """Converts the properties of a model file, grouped by the revision that has added them."""
    revisions: list[list[tuple[Any, ...]]] = [[]]
    for entry in properties:
        revision = entry.get("revision", 1)
        if revisions[-1] and revision == len(revisions) + 1:
            revisions.append([])
        if revision != len(revisions):
            raise ValueError(f"{entry['iri']}: revision must start at 1 and rise in steps of one")
        revisions[-1].append(_property(entry))
    return revisions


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

    kind = [*KINDS, "counter"].index(document.get("kind", "Number").lower())
    limits = bound("minimum", -(1 << 255)), bound("maximum", (1 << 255) - 1)
    return keccak(text=document["iri"]), document["iri"], kind, document.get("unit", ""), exponent, *limits
