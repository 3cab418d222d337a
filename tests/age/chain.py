"""Builds a development chain with one thing, trigger and agreement of interest, and then makes it old."""

import json
import signal
import time
from dataclasses import dataclass
from datetime import datetime, timezone

import eth_abi
from eth_utils import function_abi_to_4byte_selector, get_abi_input_types, keccak
from hexbytes import HexBytes
from network import Connection, chunks, encode_calls, progress
from testkit import ROOT, Process, free_port, until
from web3 import Web3

THINGS_ADDRESS = "0x0000000000000000000000000000000000007101"
INTERFACES = json.loads((ROOT / "sdk/python/pervade_client/interfaces.json").read_text())
# Of two functions with one name, this has that of IThings.
FUNCTIONS = {
    it["name"]: it for name in ["IAgreements", "IThings"] for it in INTERFACES[name] if it["type"] == "function"
}
PROPERTY = "http://qudt.org/vocab/quantitykind/ActiveEnergy"
MAPPING = {
    "model": "urn:pervade:model:smart-meter:1",
    "format": "Json",
    "observations": [
        {"property": PROPERTY, "each": "$.rows", "value": "@[1]", "time": {"path": "@[0]", "format": "unix-s"}}
    ],
}
# A contract that accepts a call with the selector 1, and forwards any other to the Things precompile.
FORWARDER = "0x60218060095f395ff35f3560e01c600114601f57365f5f375f5f365f346171015af1601f575f5ffd5b00"
METER = "urn:example:meter"
# A message has one reading for each hour, so that it covers a day and its neighbors.
MESSAGE_READINGS = 29
TRANSACTION_GAS = 16_000_000
TRUST_GATEWAY = 1
NO_KEY = 3
PUBLISHED = 5
WATCH = 8


@dataclass
class Size:
    blocks: int
    things: int
    readings: int
    agreements: int
    triggers: int

    def times(self, factor):
        return Size(**{name: max(1, round(count * factor)) for name, count in vars(self).items()})


def encode(function, *arguments):
    """Returns the data of a call. With web3's contracts, encoding would take longer than the node's work."""
    abi = FUNCTIONS[function]
    return "0x" + (function_abi_to_4byte_selector(abi) + eth_abi.encode(get_abi_input_types(abi), arguments)).hex()


def rfc3339(seconds):
    return datetime.fromtimestamp(seconds, timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


def description(thing_id):
    document = {"@context": "https://www.w3.org/2022/wot/td/v1.1", "id": thing_id, "title": "Meter"}
    return json.dumps(document | {"securityDefinitions": {"open": {"scheme": "nosec"}}, "security": "open"}).encode()


class Chain:
    """A development node. Its first three accounts own what is measured, and the next three what makes it old."""

    def __init__(self, scope, binary, name):
        self.scope, self.binary, self.port = scope, binary, free_port()
        flags = f"node --dev --dev.period 0 --datadir {name} --http.port {self.port} --ws=false --rpc.evmtimeout 600s"
        self.node = Process(scope, name, [binary, *flags.split(), "--rpc.txfeecap", "0", "--gcmode", "archive"])
        self.connect()
        self.accounts = [Web3.to_checksum_address(it) for it in self.rpc("eth_accounts")]
        self.start = int(time.time()) - 30 * 3600

    def connect(self):
        def answers():
            self.connection = Connection(self.port, "/")
            return self.node.check() and self.rpc("eth_chainId")

        until("the node", answers)

    def restart(self):
        """Returns the seconds from the start of the process to its first answer."""
        self.node.kill(signal.SIGTERM)
        started = time.perf_counter()
        self.node.start()
        self.connect()
        return time.perf_counter() - started

    def rpc(self, method, *parameters):
        return self.connection.results(encode_calls(method, [parameters]))[0]

    def command(self, line):
        """Returns the arguments that run a command against this node."""
        return [self.binary, *line.split(), "--rpc", f"http://127.0.0.1:{self.port}"]

    def send(self, sender, to, data, value="0x0"):
        """Sends a transaction that must succeed, and returns its receipt."""
        sent = self.rpc(
            "eth_sendTransaction", {"from": sender, "to": to, "data": data, "value": value, "gas": hex(TRANSACTION_GAS)}
        )
        receipt = until("a receipt", lambda: self.rpc("eth_getTransactionReceipt", sent))
        assert receipt["status"] == "0x1", receipt
        return receipt

    def things(self, sender, function, *arguments, to=THINGS_ADDRESS, value="0x0"):
        return self.send(sender, to, encode(function, *arguments), value)

    def accept_messages(self, owner, thing):
        self.things(owner, "assignGateways", HexBytes(thing), [owner])
        self.things(owner, "setMinTrustLevel", HexBytes(thing), TRUST_GATEWAY)

    def register(self, owner, thing_id):
        return self.things(owner, "register", thing_id, NO_KEY, b"", description(thing_id), b"")["logs"][0]["topics"][1]

    def publish(self, owner, things):
        rows = [[self.start + 3600 * hour, 1000 * hour] for hour in range(MESSAGE_READINGS)]
        payload = json.dumps({"rows": rows}).encode()
        now_ms = int(time.time() * 1000)
        messages = [(HexBytes(thing), 0, now_ms, HexBytes(self.mapping), payload, b"") for thing in things]
        receipt = self.things(owner, "publishBatch", messages)
        assert len(receipt["logs"]) >= MESSAGE_READINGS * len(things), receipt
        return receipt

    def consumer(self, owner, thing):
        """Deploys a funded contract that may watch a thing."""
        contract = Web3.to_checksum_address(self.send(owner, None, FORWARDER)["contractAddress"])
        self.things(owner, "grant", HexBytes(thing), contract, WATCH, 2**64 - 1)
        self.things(owner, "fund", contract, value=hex(10**19))
        return contract

    def watch(self, owner, contract, thing):
        """Creates a trigger, and returns its ID."""
        members = FUNCTIONS["createTrigger"]["inputs"][0]["components"]
        zero = {"bytes32": bytes(32), "int256[]": []}
        trigger = {it["name"]: zero.get(it["type"], 0) for it in members}
        trigger |= {
            "kind": PUBLISHED,
            "thing": HexBytes(thing),
            "action": bytes([0, 0, 0, 1]),
            "actionGas": 100_000,
            "maxFeePerGas": 10**11,
        }
        receipt = self.things(owner, "createTrigger", list(trigger.values()), to=contract)
        return int(receipt["logs"][0]["topics"][1], 16)

    def offer(self, supplier, customer, device):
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
            "sources": [{"device": device, "property": PROPERTY, "mapping": self.mapping}],
            "parameters": {"registers": [register]},
            "invoice": {
                "vatPercent": "19",
                "seller": company | {"vatId": "DE123456789"},
                "buyer": company | {"vatId": "DE987654321"},
            },
        }

    def risks(self, method, request):
        """Returns the overrides that a review needs."""
        return [it["code"] for it in self.rpc(method, request)["findings"] if it["severity"] == "override"]

    def sign(self, method, request):
        """Accepts every risk of a review, and sends its transactions."""
        review = self.rpc(method, request | {"overrides": self.risks(method, request)})
        assert review["isApproved"], review["findings"]
        for transaction in review["transactions"]:
            self.send(request["account"], transaction["to"], transaction["data"], transaction["value"])

    def agree(self, supplier, customer, device):
        """Offers and accepts an agreement, and returns its ID."""
        self.sign("pervade_draftAgreement", {"account": supplier, "offer": self.offer(supplier, customer, device)})
        self.agreements += 1
        self.sign("pervade_reviewAgreement", {"account": customer, "agreement": self.agreements})
        return self.agreements

    def agree_in_bulk(self, supplier, customer, devices):
        """Makes an agreement on each device between parties that have agents, and returns the IDs.

        A review reads the other agreements on its fleet. The customer therefore drafts all offers before it makes the
        first, and the supplier accepts them without a review.
        """
        proposals = []
        overrides = None
        for device in devices:
            request = {"account": customer, "offer": self.offer(supplier, customer, device)}
            overrides = overrides or self.risks("pervade_draftAgreement", request)
            review = self.rpc("pervade_draftAgreement", request | {"overrides": overrides})
            assert review["isApproved"], review["findings"]
            proposals += review["transactions"]

        types = get_abi_input_types(FUNCTIONS["propose"])
        for proposal in proposals:
            self.send(customer, proposal["to"], proposal["data"], proposal["value"])
            offer, periods, *_ = eth_abi.decode(types, HexBytes(proposal["data"])[4:])
            self.send(supplier, proposal["to"], encode("accept", offer, periods, (0, [])), proposal["value"])
        self.agreements += len(proposals)
        return range(self.agreements - len(proposals) + 1, self.agreements + 1)

    def await_end(self, agreement):
        until(
            "an agreement's end",
            lambda: self.rpc("pervade_getAgreement", {"agreement": agreement})["summary"]["status"] == "ended",
        )

    def found(self):
        """Creates what the calls ask for, in the oldest blocks."""
        owner, customer = self.accounts[:2]
        (self.scope.path / "mapping.json").write_text(json.dumps(MAPPING))
        defined = Process(self.scope, f"define-{self.port}", self.command("mapping define mapping.json"))
        assert defined.child.wait() == 0, defined.log()
        self.mapping = next(line.split()[1] for line in defined.log().splitlines() if line.startswith("mapping"))
        self.property = "0x" + keccak(text=PROPERTY).hex()

        self.meter = self.register(owner, METER)
        self.accept_messages(owner, self.meter)
        self.contract = self.consumer(owner, self.meter)
        self.watch(owner, self.contract, self.meter)
        self.receipt = self.publish(owner, [self.meter])
        self.agreements = 0
        self.await_end(self.agree(owner, customer, METER))

    def age(self, size):
        """Adds other accounts' things, readings, ended agreements and triggers, and then empty blocks."""
        owner, customer = self.accounts[3:5]
        progress(f"registering {size.things} things")
        model = json.loads(description("urn:other:{{N}}")) | {"@type": "tm:ThingModel"}
        fleet = self.things(owner, "registerFleet", model["id"], json.dumps(model).encode())["logs"][0]["topics"][1]
        self.accept_messages(owner, fleet)
        devices = []
        for numbers in chunks(range(size.things - size.things // 10), 50):
            logs = self.things(owner, "enroll", HexBytes(fleet), [[str(number)] for number in numbers])["logs"]
            devices += dict.fromkeys(log["topics"][1] for log in logs)
        self.unbilled = f"urn:other:{len(devices) - 1}"
        for number in range(size.things // 10):
            self.register(owner, f"urn:single:{number}")

        progress(f"publishing {size.readings} readings")
        for numbers in chunks(range(max(size.agreements, size.readings // MESSAGE_READINGS)), 10):
            self.publish(owner, [devices[number % len(devices)] for number in numbers])

        progress(f"ending {size.agreements} agreements and {size.triggers} triggers")
        first, *others = [f"urn:other:{number}" for number in range(size.agreements)]
        for agreement in [self.agree(owner, customer, first), *self.agree_in_bulk(owner, customer, others)]:
            self.await_end(agreement)
        contract = self.consumer(owner, fleet)
        for _ in range(size.triggers):
            self.things(owner, "deleteTrigger", self.watch(owner, contract, fleet), to=contract)

        progress(f"mining up to block {size.blocks}")
        while (missing := size.blocks - int(self.rpc("eth_blockNumber"), 16)) > 0:
            self.rpc("hardhat_mine", hex(min(missing, 1000)), "0x0")
