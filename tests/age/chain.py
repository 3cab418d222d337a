"""Builds a development chain whose oldest blocks have what the calls ask for, and then makes it old."""

import contextlib
import functools
import json
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timezone

import eth_abi
from eth_utils import keccak, to_checksum_address
from network import ACCOUNTS, Connection, chunks, progress
from node import AGREEMENTS, DATABASE, GOVERNANCE, THINGS, Json, Node, raw, word
from testkit import until

PROPERTY_IRI = "http://qudt.org/vocab/quantitykind/ActiveEnergy"
PROPERTY = "0x" + keccak(text=PROPERTY_IRI).hex()
MAPPING = {
    "model": "urn:pervade:model:smart-meter:1",
    "format": "Json",
    "observations": [
        {"property": PROPERTY_IRI, "each": "$.rows", "value": "@[1]", "time": {"path": "@[0]", "format": "unix-s"}}
    ],
}
# A contract that accepts a call with the selector 1, and forwards any other to the Things precompile.
FORWARDER = "0x60218060095f395ff35f3560e01c600114601f57365f5f375f5f365f346171015af1601f575f5ffd5b00"
CALLBACK = bytes([0, 0, 0, 1])

METER = "urn:example:meter"
PRIVATE_METER = "urn:example:private-meter"
FLEET = "urn:example:flat:{{N}}"
LARGE_FLEET = "urn:other:{{N}}"
ENDED_AGREEMENT = 1
ACTIVE_AGREEMENT = 2
TABLE = word(1)
SERIES = word(2)
COLUMNS = "uint256 amount"

# A message has one reading for each hour, so that it covers a day and its neighbors.
MESSAGE_READINGS = 29
TABLE_ROWS = 100
# The chain's open request expires after this time, which is about the longest that the rules allow.
LIFE_SECONDS = 29 * 86_400
# The explorer lists the newest blocks, so both chains end with this many empty ones.
LAST_EMPTY_BLOCKS = 60
WAIT_SECONDS = 3600

TRUST_GATEWAY = 1
NO_KEY = 3
PUBLISHED = 5
READ = 1
WATCH = 8
SET_PARAMETER = 2


@dataclass
class Size:
    blocks: int
    things: int
    readings: int
    agreements: int
    triggers: int
    private_readings: int
    requests: int
    proposals: int
    tables: int

    def times(self, factor: float) -> "Size":
        return Size(**{name: max(1, round(count * factor)) for name, count in vars(self).items()})


@dataclass
class Facts:
    """What the calls must know of a chain. The defaults serve to list the calls before there is a chain."""

    # The first three accounts own what is measured, and the next three what makes the chain old.
    accounts: list[str] = field(default_factory=lambda: [word(0)[:42]] * 6)
    gateway: str = word(0)[:42]
    # The contract with the meter's trigger and request.
    contract: str = word(0)[:42]
    # The Unix time of the meter's first reading.
    start: int = 0
    mapping: str = word(0)
    meter: str = word(0)
    private_meter: str = word(0)
    fleet: str = word(0)
    large_fleet: str = word(0)
    # The ID of a device of the large fleet that has no agreement.
    unbilled: str = ""
    database: str = word(0)
    # The transaction with the meter's readings, and its block.
    transaction: str = word(0)
    block: str = "0x0"
    block_hash: str = word(0)
    # A block after the first bill, as NUMBER:HASH.
    checkpoint: str = ""

    def offer(self, supplier: str, customer: str, device: str) -> Json:
        register = {
            "label": "Energy",
            "counter": {"maxPerHour": "2", "maxStepSeconds": "90m"},
            "prices": [{"value": "0.50"}],
        }
        company = {"name": "Company", "street": "Kai 1", "postalCode": "20457", "city": "Hamburg", "country": "DE"}
        return {
            "terms": "metered",
            "currency": "EUR",
            "start": rfc3339(self.start),
            "period": "24h",
            "supplier": supplier,
            "customer": customer,
            "sources": [{"device": device, "property": PROPERTY_IRI, "mapping": self.mapping}],
            "parameters": {"registers": [register]},
            "invoice": {
                "vatPercent": "19",
                "seller": company | {"vatId": "DE123456789"},
                "buyer": company | {"vatId": "DE987654321"},
            },
        }

    def day(self, days_later: int = 0) -> str:
        return rfc3339(self.start + 86_400 * days_later)[:10]


def rfc3339(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


def description(thing_id: str, members: Json = None) -> bytes:
    document = {"@context": "https://www.w3.org/2022/wot/td/v1.1", "id": thing_id, "title": "Meter"}
    security = {"securityDefinitions": {"open": {"scheme": "nosec"}}, "security": "open"}
    return json.dumps(document | security | (members or {})).encode()


@functools.cache
def payload(start: int, messages_before: int = 0) -> bytes:
    """Returns the readings from `start` on, or those of an earlier message of the same counter."""
    first = -messages_before * MESSAGE_READINGS
    hours = range(first, first + MESSAGE_READINGS)
    return json.dumps({"rows": [[start + 3600 * hour, 1_000_000 + 1000 * hour] for hour in hours]}).encode()


def created(receipt: Json) -> str:
    """Returns the identifier of what a transaction has created."""
    return receipt["logs"][0]["topics"][1]


def fields(output: str) -> dict[str, str]:
    """Returns the second word of each line of a command's output by the first."""
    return {words[0]: words[1] for words in map(str.split, reversed(output.splitlines())) if len(words) > 1}


class Builder:
    def __init__(self, node: Node) -> None:
        self.node = node
        accounts: list[str] = [to_checksum_address(it) for it in node.rpc("eth_accounts")]
        self.facts = Facts(
            accounts=accounts, gateway=node.rpc("pervade_gatewayStatus")["account"], start=int(time.time()) - 30 * 3600
        )
        self.agreements = 0

    def found(self) -> None:
        """Creates what the calls ask for, in the oldest blocks."""
        facts = self.facts
        owner, customer = facts.accounts[:2]
        (self.node.scope.path / "mapping.json").write_text(json.dumps(MAPPING))
        facts.mapping = fields(self.node.command("mapping define mapping.json"))["mapping"]

        facts.meter = self.register_readable(owner, METER)
        facts.contract = self.consumer(owner, facts.meter)
        self.node.send(owner, facts.contract, self.trigger(facts.meter))
        self.node.send(owner, facts.contract, self.request(facts.meter))
        receipt = self.node.send(owner, THINGS.address, self.messages([(facts.meter, 0)]))
        facts.transaction = receipt["transactionHash"]
        facts.block, facts.block_hash = receipt["blockNumber"], receipt["blockHash"]
        self.agree(owner, customer, facts.offer(owner, customer, METER))

        facts.fleet, flats = self.register_fleet(owner, FLEET, 3)
        self.publish(owner, facts.fleet, flats, len(flats))
        first_ms = 1000 * facts.start
        self.things(owner, "invalidateReadings", raw(flats[-1]), bytes(32), bytes(32), first_ms, first_ms + 1, "Test")
        self.agree(owner, customer, facts.offer(owner, customer, FLEET.replace("{{N}}", "0")) | {"period": "60d"})

        facts.private_meter = self.publish_privately("thing", PRIVATE_METER, 1)
        facts.database = self.fill_database(owner, 1)
        self.await_end([ENDED_AGREEMENT])
        self.propose(1)
        self.mine(1)
        head = self.node.rpc("eth_getHeaderByNumber", "latest")
        facts.checkpoint = f"{int(head['number'], 16)}:{head['hash']}"

    def age(self, size: Size) -> None:
        """Adds what no call asks for, and then empty blocks."""
        facts = self.facts
        owner, customer = facts.accounts[3:5]
        # The node's agent can take the voter's nonces, so the proposals come while it has nothing to send.
        progress(f"adding {size.proposals} proposals")
        self.propose(size.proposals)

        progress(f"registering {size.things} things")
        facts.large_fleet, devices = self.register_fleet(owner, LARGE_FLEET, size.things - size.things // 10)
        names = [LARGE_FLEET.replace("{{N}}", str(number)) for number in range(len(devices))]
        facts.unbilled = names[-1]
        singles = (f"urn:single:{number}" for number in range(size.things // 10))
        calls = (THINGS.encode("register", it, NO_KEY, b"", description(it), b"") for it in singles)
        self.node.send_all(owner, THINGS.address, calls)

        progress(f"publishing {size.readings} readings")
        self.publish(owner, facts.large_fleet, devices, max(len(devices), size.readings // MESSAGE_READINGS))

        progress(f"signing {size.agreements} agreements")
        first, *others = [facts.offer(owner, customer, name) for name in names[: size.agreements]]
        agreements = [self.agree(owner, customer, first), *self.agree_in_bulk(owner, customer, others)]

        # Meanwhile, the node's agent settles the agreements.
        progress(f"ending {size.triggers} triggers and {size.requests} requests")
        self.create_and_end(owner, facts.large_fleet, self.trigger(facts.large_fleet), "deleteTrigger", size.triggers)
        valve = self.register_readable(owner, "urn:single:valve")
        self.create_and_end(owner, valve, self.request(valve), "cancel", size.requests)
        progress(f"adding {size.tables} tables and {size.private_readings} private readings")
        self.fill_database(owner, size.tables)
        private_devices = max(1, size.private_readings // MESSAGE_READINGS)
        self.publish_privately("fleet", "urn:private:{{N}}", private_devices, self.key_flags(owner))
        progress("waiting for the agreements to end")
        self.await_end(agreements)

        progress(f"mining up to block {size.blocks}")
        self.mine(max(LAST_EMPTY_BLOCKS, size.blocks - self.node.head()))

    def mine(self, blocks: int) -> None:
        for part in chunks(range(blocks), 10_000):
            self.node.rpc("hardhat_mine", hex(len(part)), "0x0")

    def key_flags(self, account: str) -> str:
        """Writes a keystore, and returns the flags with which a command signs for a development account."""
        secret = next(it.secret for it in ACCOUNTS if it.address == account)
        for name, content in [("key.hex", f"{secret:064x}"), ("password", "bench")]:
            path = self.node.scope.path / name
            path.touch(0o600)
            path.write_text(content)
        self.node.command("keys import key.hex key.json --password password")
        return "--key key.json --password password"

    # Things and readings

    def things(self, sender: str, function: str, *arguments: Json) -> Json:
        return self.node.send(sender, THINGS.address, THINGS.encode(function, *arguments))

    def accept_messages(self, owner: str, thing: str) -> None:
        self.things(owner, "assignGateways", raw(thing), [owner])
        self.things(owner, "setMinTrustLevel", raw(thing), TRUST_GATEWAY)

    def register_readable(self, owner: str, thing_id: str) -> str:
        """Registers a thing with a property. Its owner is its only gateway, so nothing answers a request."""
        properties = {"properties": {"state": {"forms": [{"href": "http://meter.example/state"}]}}}
        thing = created(self.things(owner, "register", thing_id, NO_KEY, b"", description(thing_id, properties), b""))
        self.accept_messages(owner, thing)
        return thing

    def register_fleet(self, owner: str, fleet_id: str, count: int) -> tuple[str, list[str]]:
        """Returns the identifiers of a new fleet and of its devices."""
        model = description(fleet_id, {"@type": "tm:ThingModel"})
        fleet = created(self.things(owner, "registerFleet", fleet_id, model))
        self.accept_messages(owner, fleet)
        calls = (THINGS.encode("enroll", raw(fleet), [[str(it)] for it in part]) for part in chunks(range(count), 50))
        receipts = self.node.send_all(owner, THINGS.address, calls)
        return fleet, list(dict.fromkeys(log["topics"][1] for receipt in receipts for log in receipt["logs"]))

    def messages(self, messages: Sequence[tuple[str, int]]) -> str:
        """Encodes a batch. Each message has a device, and the number of that device's later messages."""
        now_ms = int(time.time() * 1000)
        mapping = raw(self.facts.mapping)
        batch = [(raw(device), 0, now_ms, mapping, payload(self.facts.start, later), b"") for device, later in messages]
        return THINGS.encode("publishBatch", batch)

    def publish(self, owner: str, fleet: str, devices: Sequence[str], count: int) -> None:
        """Publishes messages in rounds, of which the last has the readings that agreements bill."""
        rounds = [divmod(number, len(devices)) for number in reversed(range(count))]
        calls = (self.messages([(devices[-1 - index], later) for later, index in part]) for part in chunks(rounds, 10))
        hashes = self.node.submit({"from": owner, "to": THINGS.address, "data": data} for data in calls)

        # All receipts would be gigabytes of JSON. The count also shows that no reading repeats another.
        self.node.receipts(hashes[-1:])
        self.await_readings({"fleet": fleet}, count * MESSAGE_READINGS)

    def publish_privately(self, kind: str, thing_id: str, devices: int, key: str = "") -> str:
        """Adds a private thing or fleet, posts a message for each device to the gateway, and returns the stream."""
        added = fields(
            self.node.command(f"{kind} add {thing_id} --private --webhook --no-check --mapping mapping.json {key}")
        )
        path = "/" + added["webhook"].split("/", 3)[3]
        headers = {"content-type": "application/json", "authorization": f"Bearer {added['secret']}"}
        with contextlib.closing(Connection(self.node.webhook_port, "/")) as gateway:

            def post(device: int) -> bool:
                gateway.request("POST", path.replace("{{N}}", str(device)), payload(self.facts.start), headers)
                response = gateway.getresponse()
                response.read()
                return response.status == 200

            for device in range(devices):
                # The gateway may not have seen the stream yet.
                until("the webhook", functools.partial(post, device))

        stream = self.node.command(f"private tag {thing_id}").split()[-1]
        self.await_readings(
            {"fleet" if kind == "fleet" else "source": stream, "private": True}, devices * MESSAGE_READINGS
        )
        return stream

    def await_readings(self, selection: Json, expected: int) -> None:
        """Waits until queries count this many readings. They leave out repeats."""

        def counts() -> Iterator[int]:
            query = selection | {"fromBlock": "earliest", "intervalMs": hex(86_400_000), "mergeSubjects": True}
            while True:
                page = self.node.rpc("pervade_getAggregates", query)
                yield from (it["count"] for it in page["aggregates"])
                if not page["next"]:
                    return
                query |= {"cursor": page["next"], "toBlock": page["toBlock"]}

        until(f"{expected} readings of {selection}", lambda: sum(counts()) == expected, seconds=600)

    # Triggers, requests, proposals and tables

    def consumer(self, owner: str, thing: str) -> str:
        """Deploys a funded contract that may read and watch a thing."""
        contract = to_checksum_address(self.node.send(owner, None, FORWARDER)["contractAddress"])
        self.things(owner, "grant", raw(thing), contract, READ | WATCH, 2**64 - 1)
        self.node.send(owner, THINGS.address, THINGS.encode("fund", contract), hex(10**19))
        return contract

    def trigger(self, thing: str) -> str:
        trigger = THINGS.struct(
            "createTrigger", kind=PUBLISHED, thing=raw(thing), action=CALLBACK, actionGas=100_000, maxFeePerGas=10**11
        )
        return THINGS.encode("createTrigger", trigger)

    def request(self, thing: str) -> str:
        request = THINGS.struct(
            "request",
            thing=raw(thing),
            affordance="state",
            deadline=int(time.time()) + LIFE_SECONDS,
            maxAttempts=1,
            maxResultBytes=32,
            onResult=CALLBACK,
            callbackGas=100_000,
            maxFeePerGas=10**11,
        )
        return THINGS.encode("request", request)

    def create_and_end(self, owner: str, thing: str, creation: str, ending: str, count: int) -> None:
        """Creates triggers or requests, and ends each before the next. They follow the meter's, which has the ID 1."""
        calls = (call for number in range(2, 2 + count) for call in (creation, THINGS.encode(ending, number)))
        self.node.send_all(owner, self.consumer(owner, thing), calls)

    def propose(self, count: int) -> None:
        """Makes proposals, which the only validator's vote enacts at once."""
        expiry = int(time.time()) + 86_400
        changes = (eth_abi.encode(["bytes32", "uint256"], [b"parkedSeconds", 600_000 + it]) for it in range(count))
        calls = (GOVERNANCE.encode("propose", SET_PARAMETER, change, expiry) for change in changes)
        self.node.send_all(self.node.rpc("pervade_getTestVoter"), GOVERNANCE.address, calls)

    def fill_database(self, owner: str, tables: int) -> str:
        """Opens a database with tables, and with a series for each of them."""
        database = created(self.node.send(owner, DATABASE.address, DATABASE.encode("open", bytes(32))))
        values = [raw(word(number + 1)) for number in range(TABLE_ROWS)]
        times_ms = [1000 * (self.facts.start + number) for number in range(TABLE_ROWS)]

        def calls() -> Iterator[str]:
            for number in range(tables):
                table, series = (raw(word(int(first, 16) + 2 * number)) for first in (TABLE, SERIES))
                yield DATABASE.encode("declare", raw(database), table, COLUMNS, [])
                yield DATABASE.encode("putMany", raw(database), table, values, values)
                yield DATABASE.encode("appendMany", raw(database), series, times_ms, values)

        self.node.send_all(owner, DATABASE.address, calls())
        return database

    # Agreements

    def sign(self, method: str, request: Json) -> None:
        """Accepts every risk of a review, and sends its transactions."""
        review = self.node.rpc(method, request | {"overrides": risks(self.node.rpc(method, request))})
        assert review["isApproved"], review["findings"]
        for transaction in review["transactions"]:
            self.node.send(request["account"], transaction["to"], transaction["data"], transaction["value"])

    def agree(self, supplier: str, customer: str, offer: Json) -> int:
        """Offers and accepts an agreement, and returns its ID."""
        self.sign("pervade_draftAgreement", {"account": supplier, "offer": offer})
        self.agreements += 1
        self.sign("pervade_reviewAgreement", {"account": customer, "agreement": self.agreements})
        return self.agreements

    def agree_in_bulk(self, supplier: str, customer: str, offers: Sequence[Json]) -> range:
        """Makes agreements between parties that have agents, and returns the IDs.

        To save time, the customer drafts all offers at once, and the supplier accepts them without a review.
        """
        proposals = []
        for part in chunks(offers, 1000):
            requests = [{"account": customer, "offer": offer | {"expiry": "+1d"}} for offer in part]
            overrides = {"overrides": risks(self.node.rpc("pervade_draftAgreement", requests[0]))}
            for review in self.node.batch("pervade_draftAgreement", [[it | overrides] for it in requests]):
                assert review["isApproved"], review["findings"]
                proposals += [{name: it[name] for name in ("to", "data", "value")} for it in review["transactions"]]

        def transactions() -> Iterator[Json]:
            for proposal in proposals:
                yield proposal | {"from": customer}
                offer, periods, *_ = AGREEMENTS.decode("propose", proposal["data"])
                yield proposal | {"from": supplier, "data": AGREEMENTS.encode("accept", offer, periods, (0, []))}

        self.node.receipts(self.node.submit(transactions()))
        self.agreements += len(proposals)
        return range(self.agreements - len(proposals) + 1, self.agreements + 1)

    def await_end(self, agreements: Sequence[int]) -> None:
        def has_ended(agreement: int) -> bool:
            return self.node.rpc("pervade_getAgreement", {"agreement": agreement})["summary"]["status"] == "ended"

        for agreement in agreements:
            until(f"the end of agreement {agreement}", functools.partial(has_ended, agreement), seconds=WAIT_SECONDS)


def risks(review: Json) -> list[str]:
    """Returns the overrides that a review needs."""
    return [it["code"] for it in review["findings"] if it["severity"] == "override"]
