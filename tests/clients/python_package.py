"""Tests the Python SDK against a development node."""

import json
import pathlib
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from dataclasses import replace
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from unittest.mock import patch

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed, encode_dss_signature
from eth_abi import encode
from eth_account import Account
from eth_account.typed_transactions import TypedTransaction
from eth_utils import keccak
from hexbytes import HexBytes
from requests.exceptions import ConnectionError as ConnectionFailure
from web3 import HTTPProvider
from web3.exceptions import Web3RPCError

from pervade_client import PROTOCOL_VERSION, Device, Ed25519Key, LightClient, Message, NotApproved, Outbox, P256Key, ResendBuffer, RevertError, Secp256k1Key, connect, observations_of_log
from pervade_client.device import DeviceRequest, SigningDomain, digest
from pervade_client.keys import KEYS

HTTP = sys.argv[1]
MNEMONIC = "test test test test test test test test test test test junk"
ROOT = pathlib.Path(__file__).parent.parent.parent
MODELS = ROOT / "contracts" / "models"
MESSAGE_VECTORS = ROOT / "sdk" / "vectors" / "messages.jsonl"
TEMPERATURE, HUMIDITY = (f"http://qudt.org/vocab/quantitykind/{name}" for name in ("Temperature", "RelativeHumidity"))
DESCRIPTION = {
    "@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "Cellar", "securityDefinitions": {"none": {"scheme": "nosec"}},
    "security": "none", "properties": {"temperature": {"type": "number", "forms": [{"href": "https://example.com/temperature"}]}}}

Account.enable_unaudited_hdwallet_features()
owner = Account.from_mnemonic(MNEMONIC, account_path="m/44'/60'/0'/0/7")
w3 = connect(HTTP, owner)
chain_id = w3.eth.chain_id
domain = w3.pervade.signing_domain()
directory = pathlib.Path(tempfile.mkdtemp())
steps = []


def step(body):
    steps.append(body)
    return body


def device(name, key=None):
    """Registers a device with an ID that is unique across runs."""
    registered = Device(owner.address, f"urn:example:python:{name}:{time.time_ns()}", key or Secp256k1Key(), domain)
    w3.pervade.register(registered, DESCRIPTION)
    return registered


def expect_revert(name, body):
    try:
        body()
    except RevertError as error:
        assert error.name == name, error
        return error
    raise AssertionError(f"expected a revert with {name}")


@step
def knows_the_newest_protocol_version():
    protocol = w3.manager.request_blocking("pervade_nodeStatus", [])["protocol"]
    assert (PROTOCOL_VERSION, w3.pervade.protocol_version()) == (protocol["supported"], protocol["version"])


@step
def numbers_messages_consecutively_and_resends_them():
    key = Ed25519Key()
    sensor, buffer = Device(owner.address, "urn:example:numbered", key, domain, boot=7), ResendBuffer(3)
    messages = [sensor.sign("1") for _ in range(4)]
    assert [message.sequence for message in messages] == [0x7_0000_0000 + counter for counter in range(4)]
    assert [buffer.push(message) for message in messages] == [None, None, None, messages[0]]
    for acknowledged in 0, 2, 2:
        buffer.acknowledge(messages[acknowledged])
    assert buffer.pending() == [messages[1], messages[3]]

    sensor = Device(owner.address, sensor.id, key, domain)
    first = sensor.sign("1").sequence
    time.sleep(0.005)
    assert first + 1 == sensor.sign("2").sequence < Device(owner.address, sensor.id, key, domain).sign("3").sequence < 2**53


@step
def signs_the_shared_test_vectors():
    lines = MESSAGE_VECTORS.read_text().splitlines()
    assert len(lines) == len(KEYS)
    for line in map(json.loads, lines):
        key, expected = KEYS[line["keyType"]](bytes.fromhex(line["key"][2:])), Message.parse(json.dumps(line["message"]))
        assert "0x" + key.public_key.hex() == line["publicKey"]
        vector_domain = SigningDomain(line["chainId"], line["genesisHash"])
        signer = Device(line["owner"], line["id"], key, vector_domain, line["generation"])
        signed = signer.sign(
            expected.payload, expected.mapping_id, observed_at_ms=expected.observed_at_ms, sequence=expected.sequence)
        assert signed.thing == expected.thing
        if line["keyType"] == "p256":
            # P-256 signatures are randomized here, so verify the vector's signature against this SDK's digest instead.
            r, s = (int.from_bytes(part, "big") for part in (expected.signature[:32], expected.signature[32:]))
            hashed = digest("DeviceMessage", vector_domain, signed.thing, 1, 5, expected.observed_at_ms, bytes(32), keccak(expected.payload))
            public_key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), key.public_key)
            public_key.verify(encode_dss_signature(r, s), hashed, ec.ECDSA(Prehashed(hashes.SHA256())))
        else:
            # The vectors may end with a recovery ID, which this SDK omits.
            assert expected.signature.startswith(signed.signature), line["keyType"]
            answer = signer.sign_response(DeviceRequest(**line["request"]), b"ok", observed_at_ms=expected.observed_at_ms)
            assert json.loads(answer) == {**line["response"], "signature": line["response"]["signature"][:130]}
        assert Message.parse(str(signed)) == signed


@step
def signs_with_cose_sign1():
    for line in map(json.loads, MESSAGE_VECTORS.read_text().splitlines()):
        key, expected = KEYS[line["keyType"]](bytes.fromhex(line["key"][2:])), Message.parse(json.dumps(line["cose"]))
        signed = Device(line["owner"], line["id"], key, SigningDomain(line["chainId"], line["genesisHash"]), cose=True).sign(
            expected.payload, observed_at_ms=expected.observed_at_ms, sequence=expected.sequence)
        # P-256 signatures are random here; the chain checks them below.
        end = -64 if line["keyType"] == "p256" else None
        assert signed.signature[:end] == expected.signature[:end], line["keyType"]
        sensor = Device(owner.address, f"urn:example:python:cose:{time.time_ns()}", key, domain, cose=True)
        w3.pervade.register(sensor, DESCRIPTION)
        w3.pervade.publish(sensor.sign("21.5"))


@step
def reads_a_device_file():
    file = directory / "device.json"
    file.write_text(json.dumps({
        "id": "urn:example:device:7", "keyType": "ed25519", "key": "0x" + "07" * 32, "chainId": 1337, "genesisHash": "0x" + "00" * 32,
        "trusted": "0x" + "00" * 32, "owner": owner.address}))
    found = Device.read(file)
    assert (found.id, found.domain.chain_id, found.key.public_key) == ("urn:example:device:7", 1337, Ed25519Key(bytes([7] * 32)).public_key)


@step
def an_unknown_id_is_an_error():
    sensor = device("named")
    assert w3.pervade.resolve(sensor.id) == w3.pervade.resolve(sensor.id, owner.address) == sensor.thing
    for body in (lambda: w3.pervade.latest(sensor.id + ":unknown"), lambda: w3.pervade.resolve(sensor.id, Account.create().address)):
        try:
            body()
        except Web3RPCError as error:
            assert "no thing with the ID" in str(error), error
        else:
            raise AssertionError("an unknown ID was resolved")


@step
def finds_an_asset_by_any_notation_of_its_gs1_key():
    program = json.loads((MODELS / "climate" / "json-sensor.mapping.json").read_text()) | {"subject": "$.item"}
    with tempfile.TemporaryDirectory() as directory:
        file = pathlib.Path(directory) / "reader.mapping.json"
        file.write_text(json.dumps(program))
        mapping = w3.pervade.define(file, MODELS / "climate" / "model.json")
    reader = device("reader", Secp256k1Key())
    w3.pervade.publish(reader.sign({"item": "urn:epc:id:sgtin:9506000.013435.1005", "temperature": 4}, mapping))
    subjects = ["urn:epc:id:sgtin:9506000.013435.1005", "(01)09506000134352(21)1005", "urn:epc:id:sgtin:9506000.013435.1006"]
    found = [[it.value for it in w3.pervade.observations(reader, subject=subject)] for subject in subjects]
    assert found == [[4], [4], []], found


@step
def publishes_and_reads_values_with_each_key_type():
    mapping = w3.pervade.define(MODELS / "climate" / "json-sensor.mapping.json")
    for key in Secp256k1Key(), P256Key(), Ed25519Key():
        sensor = device("cellar", key)
        assert w3.pervade.latest(sensor) == {}
        w3.pervade.publish(sensor.sign({"temperature": 21.5, "humidity": 40}, mapping))
        # A late observation is added to the history but does not replace the latest value.
        yesterday = int(time.time()) - 86_400
        late = sensor.sign({"temperature": -3.25}, mapping, observed_at_ms=yesterday * 1000)
        transaction = w3.pervade.publish(late)
        latest = w3.pervade.latest(sensor)
        assert {name: observation.value for name, observation in latest.items()} == {TEMPERATURE: Decimal("21.5"), HUMIDITY: Decimal(40)}
        assert latest[TEMPERATURE].unit == "Cel"
        observations = list(w3.pervade.observations(sensor, property=TEMPERATURE))
        assert [item.value for item in observations] == [Decimal("21.5"), Decimal("-3.25")]
        assert (observations[1].transaction, observations[1].trust_level, observations[1].time.timestamp()) == (transaction, "device", yesterday)
        logged = [item for log in w3.eth.get_transaction_receipt(transaction)["logs"] for item in observations_of_log(log)]
        assert logged == [replace(observations[1], property=w3.to_hex(w3.keccak(text=TEMPERATURE)))]
        assert (latest[TEMPERATURE].time_source, observations[1].time_source) == ("message", "message")
        newest = next(w3.pervade.observations(sensor, newest_first=True))
        assert newest.value == Decimal("-3.25")


@step
def takes_an_agreement_from_the_offer_to_the_invoice():
    meter, mapping = device("meter"), w3.pervade.define(MODELS / "energy-meter" / "tasmota-energy.mapping.json")
    buyer, start = Account.from_mnemonic(MNEMONIC, account_path="m/44'/60'/0'/0/6"), int(time.time()) - 3 * 3600
    supplier, customer = w3.pervade.agreements, connect(HTTP, buyer).pervade.agreements
    for quarter in range(9):
        w3.pervade.publish(meter.sign({"ENERGY": {"Total": 100 + quarter}}, mapping, observed_at_ms=(start + 900 * quarter) * 1000))
    address = {"street": "Kai 1", "postalCode": "20457", "city": "Hamburg", "country": "DE"}
    parties = {"seller": {"name": "Utility", "vatId": "DE123456789", **address}, "buyer": {"name": "Bakery", **address}}
    offer = {
        "terms": "metered", "supplier": owner.address, "customer": buyer.address, "currency": "EUR",
        "invoice": {"vatPercent": "19", **parties},
        "start": datetime.fromtimestamp(start, timezone.utc).isoformat(), "period": "1h",
        "sources": [{"device": meter.id, "property": "ActiveEnergy", "mapping": w3.to_hex(HexBytes(mapping))}],
        "parameters": {"registers": [{"label": "Energy", "counter": {"maxPerHour": "11"}, "prices": [{"value": "0.25"}]}]}}
    raises(NotApproved, "past-start", lambda: supplier.offer(supplier.draft(offer)))
    risks = ["past-start", "no-referee", "related-arbiter", "unknown-party"]
    number = supplier.offer(supplier.draft(offer, risks))
    assert number in [row["id"] for row in customer.list(account=buyer.address, waiting=True)]
    customer.accept(customer.review(number, risks))
    deadline = time.monotonic() + 120
    while (bill := customer.bill(number))["stage"] != "settled":
        assert time.monotonic() < deadline, bill
        time.sleep(0.2)
    assert bill["amounts"]["due"] == "1.00", bill
    assert supplier.invoice(number, 0)["gross"] == "1.19"
    supplier.act("recordPayment", number, period=0)
    assert customer.get(number)["periods"][0]["isPaid"]
    [awaited] = supplier.amend(supplier.draft_amendment(number, {"corrects": 0, "amount": "-0.25"}, risks))
    assert awaited["address"].lower() == buyer.address.lower()
    assert customer.accept(customer.review(number, risks)) == []
    credit = supplier.invoice(number, version=1)
    assert (credit["isCreditNote"], credit["gross"]) == (True, "0.30"), credit
    assert sorted(row["amount"] for row in customer.bills(account=buyer.address) if row["agreement"] == number) == ["-0.25", "1.00"]


@step
def explains_reverts():
    sensor = device("reverts")
    message = sensor.sign("21.5")
    w3.pervade.publish(message)
    assert expect_revert("Replayed", lambda: w3.pervade.publish(message)).arguments == (message.sequence,)
    invalid = {**DESCRIPTION, "properties": {"temperature": {"forms": []}}}
    assert "forms" in str(expect_revert("InvalidDescription", lambda: w3.pervade.register(sensor, invalid)))
    # Registering an owned device again updates its description.
    w3.pervade.register(sensor, {**DESCRIPTION, "title": "Attic"})
    assert b'"Attic"' in w3.pervade.things.functions.thingOf(sensor.thing).call()[5]


@step
def watches_observations():
    mapping = w3.pervade.define(MODELS / "climate" / "json-sensor.mapping.json")
    sensor = device("watched")
    w3.pervade.publish(sensor.sign({"temperature": 1}, mapping))
    first = w3.eth.block_number + 1

    def publish_all():
        for degrees in 2, 3, 4:
            w3.pervade.publish(sensor.sign({"temperature": degrees}, mapping))

    publisher = threading.Thread(target=publish_all)
    publisher.start()
    watch = connect(HTTP).pervade.watch(sensor, from_block=first, period=0.02)
    assert [next(watch).value for _ in range(3)] == [2, 3, 4]
    publisher.join()


class InterceptingProvider(HTTPProvider):
    """A provider whose `overrides` intercept JSON-RPC methods by name."""

    def __init__(self, **overrides):
        super().__init__(HTTP)
        self.overrides = overrides

    def make_request(self, method, params):
        if method not in self.overrides:
            return super().make_request(method, params)
        return {"jsonrpc": "2.0", "id": 1, "result": self.overrides[method](lambda: super(InterceptingProvider, self).make_request(method, params)["result"], params)}


def intercepted(**overrides):
    client = connect(HTTP)
    client.provider = InterceptingProvider(**overrides)
    return client


@step
def queries_a_time_range_and_combines_pages_of_aggregates():
    mapping = w3.pervade.define(MODELS / "climate" / "json-sensor.mapping.json")
    sensor, hour, second = device("aggregated"), timedelta(hours=1), timedelta(seconds=1)
    start = datetime.now(timezone.utc).replace(minute=0, second=0, microsecond=0) - 3 * hour
    for offset, degrees in (hour, 30), (2 * second, -0.01), (0 * second, 0.02), (second, 0.01):
        w3.pervade.publish(sensor.sign({"temperature": degrees}, mapping, observed_at_ms=int((start + offset).timestamp()) * 1000))
    found = w3.pervade.observations(sensor, start=start + second, end=start + hour, order_by="time")
    assert [item.value for item in found] == [Decimal("0.01"), Decimal("-0.01")]
    hours = w3.pervade.aggregates(sensor, interval=hour)
    assert [(item.start, item.count, item.min, item.mean, item.max) for item in hours] == [
        (start, 3, Decimal("-0.01"), Decimal("0.00666667"), Decimal("0.02")), (start + hour, 1, 30, 30, 30)]
    pages = []

    def twice(forward, _params):
        pages.append(pages[0] if pages else forward())
        return {**pages[0], "next": "0x00" if len(pages) == 1 else None}

    merged, _ = intercepted(pervade_getAggregates=twice).pervade.aggregates(sensor, interval=hour)
    assert merged == replace(hours[0], count=6, sum=Decimal("0.04"))


@step
def does_not_repeat_observations_while_the_index_lags():
    mapping = w3.pervade.define(MODELS / "climate" / "json-sensor.mapping.json")
    sensor = device("behind")
    w3.pervade.publish(sensor.sign({"temperature": 1}, mapping))
    head, requests = w3.eth.block_number, []
    w3.pervade.publish(sensor.sign({"temperature": 2}, mapping))

    def behind(forward, params):
        requests.append(params)
        return {"observations": [], "toBlock": hex(head - 1), "next": None} if len(requests) == 1 else forward()

    watch = intercepted(pervade_getObservations=behind).pervade.watch(sensor, from_block=head + 1, period=0.02)
    assert next(watch).value == 2


@step
def waits_for_the_result_of_a_request():
    compiled = subprocess.run(
        ["node", "--input-type=module", "-e", "import { compile } from './solidity.mjs';"
         "console.log(JSON.stringify(compile(new URL('../../contracts/', 'file://' + process.cwd() + '/'), 'examples/Thermometer.sol')))"],
        check=True, capture_output=True, cwd=pathlib.Path(__file__).parent).stdout
    abi, bytecode = (json.loads(compiled)[name] for name in ("abi", "bytecode"))
    sensor, gateway = device("asked"), Account.create()
    deployment = w3.eth.contract(abi=abi, bytecode=bytecode).constructor(owner.address, sensor.id).transact()
    thermometer = w3.eth.contract(w3.eth.wait_for_transaction_receipt(deployment)["contractAddress"], abi=abi)
    expect_revert("NotAuthorized", lambda: w3.pervade.send(thermometer.functions.ask(), 10**17))
    w3.pervade.grant(sensor, thermometer.address, ["read"])
    w3.pervade.send(w3.pervade.things.functions.assignGateways(sensor.thing, [gateway.address]))
    receipt = w3.pervade.send(thermometer.functions.ask(), 10**17)
    (request,), _ = w3.pervade.things.functions.pending(sensor.thing, 0, 1).call()
    result, now_ms = b"21.5", int(time.time() * 1000)
    _, request_hash = w3.pervade.things.functions.challengeOf(request).call()
    signed = digest("ThingResponse", domain, request, request_hash, 1, 0, keccak(result), now_ms)
    signature = Account.unsafe_sign_hash(signed, gateway.key).signature
    responses_type = "(uint32,uint16,bytes,bytes32,uint64,bytes)[]"
    proof = encode(["address", responses_type], [owner.address, [(1, 0, b"", keccak(result), now_ms, bytes(signature))]])
    w3.pervade.send(w3.pervade.things.functions.report(request, 0, result, proof))
    response = w3.pervade.wait_for_result(receipt)
    assert (response.request_id, response.status, response.result) == (request, "fulfilled", result)
    assert thermometer.functions.reading().call() == "21.5"


def database(columns=""):
    """Creates a database that the owner controls, with one table."""
    salt, table = keccak(time.time_ns().to_bytes(8, "big")), keccak(text="table")
    w3.pervade.send(w3.pervade.database.functions.open(salt))
    found = keccak(encode(["address", "bytes32"], [owner.address, salt]))
    if columns:
        w3.pervade.send(w3.pervade.database.functions.declare(found, table, columns, []))
    return found, table


@step
def reads_a_table_that_has_grown_by_its_plain_name():
    found, _ = database("uint8 other")
    functions = w3.pervade.database.functions
    table = b"Parcel".ljust(32, b"\0")
    w3.pervade.send(functions.declare(found, table, "uint8 status", []))
    w3.pervade.send(functions.add(found, table, b"\x07"))
    w3.pervade.send(functions.grow(found, table, "uint8 status, string note, uint16 grams"))
    assert [row.fields for row in w3.pervade.rows(found, "Parcel")] == [{"status": 7, "note": "", "grams": 0}]


@step
def defines_a_later_revision_of_a_model():
    file = MODELS / "climate" / "json-sensor.mapping.json"
    model = json.loads(file.with_name("model.json").read_text())
    count = len(model["properties"])
    model["properties"].append({"iri": "urn:example:loudness", "revision": 2})
    functions = w3.pervade.semantics.functions
    with tempfile.TemporaryDirectory() as directory:
        grown = pathlib.Path(directory) / "model.json"
        grown.write_text(json.dumps(model))
        revision = functions.mappingOf(w3.pervade.define(file, grown)).call()[0]
    base = functions.mappingOf(w3.pervade.define(file)).call()[0]
    assert [tuple(it) for it in functions.revisionsOf(revision).call()] == [(base, count)]


@step
def reads_rows_and_series():
    target = database("int16 degrees, bytes2 country, string town")
    functions = w3.pervade.database.functions
    towns = ["Oslo", "Łódź"]
    for town in towns:
        text = town.encode()
        w3.pervade.send(functions.add(*target, (-7).to_bytes(2, "big", signed=True) + b"XX" + len(text).to_bytes(2, "big") + text))
    rows = list(w3.pervade.rows(*target))
    assert [row.fields for row in rows] == [{"degrees": -7, "country": b"XX", "town": town} for town in towns]
    assert functions.get(*target, rows[1].key).call() == rows[1].value
    series = keccak(text="series")
    w3.pervade.send(functions.appendMany(target[0], series, [10, 20, 30], [b"a", b"b", b"c"]))
    assert list(w3.pervade.entries(target[0], series, 15)) == [(20, b"b"), (30, b"c")]


class Unreliable(HTTPProvider):
    """A provider whose connection fails permanently at the given request, before or after the node receives it."""

    def __init__(self, breaks_at, has_arrived):
        super().__init__(HTTP)
        self.left, self.has_arrived = breaks_at, has_arrived

    def make_request(self, method, params):
        self.left -= 1
        if self.left < 0 or self.left == 0 and not self.has_arrived:
            raise ConnectionFailure
        response = super().make_request(method, params)
        if self.left == 0:
            raise ConnectionFailure
        return response


@step
def outbox_delivers_once_and_in_order_despite_connection_failures():
    sensor, target = device("outbox"), database()
    payer = Account.from_mnemonic(MNEMONIC, account_path="m/44'/60'/0'/0/8")
    w3.pervade.send(w3.pervade.database.functions.setWriter(*target, payer.address, True))
    file, breaks_at, messages, delivered = directory / "outbox", 0, [], []
    outbox = Outbox(file)
    for number in range(3):
        outbox.put_call(w3.pervade.database.address, w3.pervade.database.encode_abi("add", [*target, f"row {number}".encode()]))
        messages += [sensor.sign(f"{number} {part}") for part in range(2)]
        for message in messages[-2:]:
            outbox.put(message)
    outbox.close()
    # Simulate a crash at each request in turn, and reopen the file each time.
    while True:
        breaks_at += 1
        client = connect(HTTP)
        client.provider = Unreliable(1 + breaks_at // 2, breaks_at % 2 == 1)
        outbox = Outbox(file)
        try:
            delivered += outbox.deliver(client, payer, period=0.01)
            break
        except ConnectionFailure:
            pass
        finally:
            outbox.close()
    assert breaks_at > 10, breaks_at
    assert [row.value for row in w3.pervade.rows(*target)] == [b"row 0", b"row 1", b"row 2"]
    published = w3.pervade.things.events.Published().get_logs(from_block=0, argument_filters={"thing": sensor.thing})
    assert [event["args"]["sequence"] for event in published] == [message.sequence for message in messages]
    assert len(Outbox(file)) == 0


@step
def outbox_reports_permanent_rejections():
    sensor, (base, table) = device("never"), database()
    with_row = w3.pervade.database.encode_abi("add", [base, table, b"a row"])
    foreign = w3.pervade.database.encode_abi("add", [keccak(text="another's"), table, b"a row"])
    forger = Device(owner.address, sensor.id, Secp256k1Key(), domain)
    outbox = Outbox(directory / "never")
    outbox.put(forger.sign("1"))
    repeated = sensor.sign("2")
    outbox.put(repeated)
    outbox.put(repeated)
    for data in foreign, with_row:
        outbox.put_call(w3.pervade.database.address, data)
    outcomes = [(item.id, item.outcome, item.code) for item in outbox.deliver(w3, owner, period=0.01)]
    assert outcomes == [(1, "rejected", 4), (2, "succeeded", 0), (3, "succeeded", 0), (4, "reverted", 0), (5, "succeeded", 0)], outcomes
    longest = sensor.sign(bytes(24 << 10))
    outbox.put(longest)
    assert [item.outcome for item in outbox.deliver(w3, owner, period=0.01)] == ["succeeded"]
    try:
        outbox.put(sensor.sign(bytes((24 << 10) + 1)))
    except ValueError:
        pass
    else:
        raise AssertionError("an oversized payload was queued")


@step
def outbox_retries_temporarily_rejected_messages():
    sensor = device("temporary")
    late = Device(owner.address, f"urn:example:python:late:{time.time_ns()}", Ed25519Key(), domain)
    outbox, clock = Outbox(directory / "temporary"), time.time
    outbox.put(late.sign("1"))
    outbox.put(sensor.sign("2", observed_at_ms=int((clock() + 34) * 1000)))
    outbox.put(sensor.sign("3"))
    assert [item.id for item in outbox.deliver(w3, owner, period=0.01)] == [3]
    w3.pervade.register(late, DESCRIPTION)
    assert (list(outbox.deliver(w3, owner)), len(outbox)) == ([], 2)
    time.sleep(5)
    with patch("time.time", lambda: clock() + 61):
        assert [(item.id, item.outcome) for item in outbox.deliver(w3, owner, period=0.01)] == [(1, "succeeded"), (2, "succeeded")]


@step
def outbox_continues_after_a_call_that_halts():
    target = database()
    # The contract's code is a single INVALID opcode.
    halting = w3.eth.wait_for_transaction_receipt(w3.eth.send_transaction({"data": "0x60fe60005360016000f3"}))["contractAddress"]
    outbox = Outbox(directory / "halts")
    outbox.put_call(halting, "0x")
    outbox.put_call(w3.pervade.database.address, w3.pervade.database.encode_abi("add", [*target, b"a row"]))
    assert [item.outcome for item in outbox.deliver(w3, owner, period=0.01)] == ["reverted", "succeeded"]


@step
def outbox_resends_a_message_that_ran_out_of_gas():
    sensor, outbox = device("gas"), Outbox(directory / "gas")
    outbox.put(sensor.sign("1"))
    with patch("pervade_client.outbox.with_margin", lambda gas: gas - gas // 10):
        assert [item.outcome for item in outbox.deliver(w3, owner, period=0.01)] == ["succeeded"]


def broken(forward, params):
    raise ConnectionFailure


def lost(forward, params):
    return "0x" + "00" * 32


def with_in_flight(name, entries, **overrides):
    """Returns an outbox whose connection failed while its first transaction was in flight."""
    outbox = Outbox(directory / name)
    for entry in entries:
        outbox.put(entry) if isinstance(entry, Message) else outbox.put_call(w3.pervade.database.address, entry)
    try:
        list(outbox.deliver(intercepted(eth_getTransactionReceipt=broken, **overrides), owner, period=0.01))
    except ConnectionFailure:
        return outbox
    raise AssertionError("the connection did not fail")


@step
def outbox_does_not_repeat_a_call_whose_receipt_was_pruned():
    sensor, target = device("gone"), database()
    row = w3.pervade.database.encode_abi("add", [*target, b"a row"])
    gone = intercepted(
        eth_getTransactionReceipt=lambda forward, params: None,
        eth_capabilities=lambda forward, params: {"receipts": {"oldestBlock": hex(w3.eth.block_number)}})
    outbox = with_in_flight("gone", [row])
    w3.pervade.register(device("later"), DESCRIPTION)
    assert [item.outcome for item in outbox.deliver(gone, owner, period=0.01)] == ["unknown"]
    assert [row.value for row in w3.pervade.rows(*target)] == [b"a row"]
    # Messages are safe to resend.
    outbox = with_in_flight("gone message", [sensor.sign("1")])
    w3.pervade.register(device("later"), DESCRIPTION)
    gone_once = intercepted(eth_getTransactionReceipt=lambda forward, params: None if params == [first] else forward())
    first = outbox._in_flight()["attempts"][0]["hash"]
    (delivered,) = outbox.deliver(gone_once, owner, period=0.01)
    assert (delivered.outcome, delivered.transaction != first) == ("succeeded", True)


@step
def outbox_continues_with_another_account_or_a_restarted_chain():
    sensor, target = device("restarted"), database()
    payer = Account.from_mnemonic(MNEMONIC, account_path="m/44'/60'/0'/0/8")
    row = w3.pervade.database.encode_abi("add", [*target, b"a row"])
    for number, (entry, outcome) in enumerate([(row, "unknown"), (sensor.sign("1"), "succeeded")]):
        outbox = with_in_flight(f"another {number}", [entry], eth_sendRawTransaction=lost)
        assert [item.outcome for item in outbox.deliver(w3, payer, period=0.01)] == [outcome]
    ahead = {"eth_getTransactionCount": lambda forward, params: hex(int(forward(), 16) + 1000)}
    for number, (entry, outcome) in enumerate([(row, "unknown"), (sensor.sign("2"), "succeeded")]):
        outbox = with_in_flight(f"restarted {number}", [entry], eth_sendRawTransaction=lost, **ahead)
        time.sleep(1)
        device("newer-block")
        assert [item.outcome for item in outbox.deliver(w3, owner, period=0.01)] == [outcome]
    assert list(w3.pervade.rows(*target)) == []


@step
def outbox_refuses_an_older_file_untouched():
    target = database()
    outbox = with_in_flight("before", [w3.pervade.database.encode_abi("add", [*target, b"a row"])], eth_sendRawTransaction=lost)
    outbox._file.executescript("""
        DROP TABLE deferred;
        UPDATE in_flight SET body = json_remove(body, '$.sender', '$.block', '$.timestamp');
    """)
    outbox.close()
    old = (directory / "before").read_bytes()
    raises(ValueError, "not an outbox in a supported format", lambda: Outbox(directory / "before"))
    assert (directory / "before").read_bytes() == old


@step
def outbox_refuses_a_newer_format_untouched():
    outbox = Outbox(directory / "newer")
    outbox._file.executescript("DROP TABLE deferred; PRAGMA user_version = 2;")
    outbox.close()
    newer = (directory / "newer").read_bytes()
    raises(ValueError, "has format 2", lambda: Outbox(directory / "newer"))
    assert (directory / "newer").read_bytes() == newer


@step
def outbox_raises_the_tip_when_it_raises_the_fee():
    sensor, raw = device("tip"), []

    def keep(forward, params):
        raw.append(TypedTransaction.from_bytes(HexBytes(params[0])).as_dict())
        return lost(forward, params)

    free = {"eth_maxPriorityFeePerGas": lambda forward, params: "0x0", "eth_sendRawTransaction": keep}
    outbox = with_in_flight("tip", [sensor.sign("1")], **free)
    higher_base_fee = lambda forward, params: {**(block := forward()), "baseFeePerGas": hex(4 * int(block["baseFeePerGas"], 16))}
    for _ in range(2):
        try:
            list(outbox.deliver(intercepted(**free | {"eth_getBlockByNumber": higher_base_fee, "eth_sendRawTransaction": lambda *args: (keep(*args), broken(*args))}), owner, period=0.01))
        except ConnectionFailure:
            pass
    assert [item["maxPriorityFeePerGas"] for item in raw] == [0, 1, 1], raw
    assert [item.outcome for item in outbox.deliver(w3, owner, period=0.01)] == ["succeeded"]


def raises(kind, fragment, body):
    try:
        body()
    except kind as error:
        assert fragment in str(error), error
    else:
        raise AssertionError(f"expected an error that contains {fragment!r}")


def outcomes_of(outbox, client=w3):
    return [item.outcome for item in outbox.deliver(client, owner, period=0.01)]


def rpc_error(fragment, code=-32000):
    return Web3RPCError(fragment, {"error": {"code": code, "message": fragment}})


FRIEND, DATA_BYTES_MAX = "0x32953f69bd9bfF63b4B3798265fB0721290E1695", (128 << 10) - 256


@step
def outbox_rejects_invalid_entries():
    outbox, message = Outbox(directory / "faulty"), device("faulty").sign("1")
    for fragment, invalid in [
        ("address", {"to": "0x1234"}), ("checksum", {"to": FRIEND.replace("E", "e")}), ("data", {"data": "0x123"}), ("data", {"data": "0xzz"}),
        ("at most", {"data": "0x" + "00" * (DATA_BYTES_MAX + 1)}), ("value", {"value": -1}), ("value", {"value": 1 << 256}),
        ("value", {"value": 0.5}), ("from 21050", {"data": "0x0012", "gas": 21_049}), ("gas", {"gas": 10**9 + 1}),
    ]:
        raises(ValueError, fragment, lambda: outbox.put_call(**{"to": FRIEND, "data": "0x", **invalid}))
    for name, invalid in ("thing", bytes(33)), ("mapping_id", b""), ("sequence", 1 << 64), ("observed_at_ms", -1):
        raises(ValueError, name, lambda: outbox.put(replace(message, **{name: invalid})))
    assert len(outbox) == 0
    outbox.put_call(FRIEND.lower(), "0x")
    outbox.put_call(FRIEND, "0x0012", gas=21_050)
    outbox.put_call(FRIEND, "0x" + "00" * DATA_BYTES_MAX)
    assert outcomes_of(outbox) == ["succeeded"] * 3


@step
def outbox_continues_after_a_permanently_rejected_call():
    outbox, balance = Outbox(directory / "permanent"), w3.eth.get_balance(FRIEND)
    outbox.put_call(FRIEND, "0x", value=1, gas=w3.eth.get_block("latest")["gasLimit"] + 1)
    outbox.put_call(FRIEND, "0x", value=1, gas=10**9)
    outbox.put(device("permanent").sign("1"))

    def lose_cancellation(forward, params):
        if TypedTransaction.from_bytes(HexBytes(params[0])).as_dict()["gas"] == 21_000:
            raise ConnectionFailure
        return w3.eth.send_raw_transaction(params[0])

    client = intercepted(eth_sendRawTransaction=lose_cancellation)
    raises(ConnectionFailure, "", lambda: outcomes_of(outbox, client))
    outbox.close()
    first, *others = Outbox(directory / "permanent").deliver(w3, owner, period=0.01)
    assert ([item.outcome for item in (first, *others)], w3.eth.get_balance(FRIEND)) == (["rejected", "rejected", "succeeded"], balance)
    assert "gas limit" in first.reason and w3.eth.get_transaction(first.transaction)["to"] == owner.address


@step
def outbox_confirms_a_reported_rejection_on_chain():
    for is_early, outcome in (True, "succeeded"), (False, "rejected"):
        outbox, balance, original = Outbox(directory / f"lie {outcome}"), w3.eth.get_balance(FRIEND), []
        outbox.put_call(FRIEND, "0x", value=1)

        def false_rejection(forward, params):
            if original:
                return w3.eth.send_raw_transaction(params[0]).to_0x_hex()
            original.append(params[0])
            if is_early:
                forward()
            raise rpc_error("intrinsic gas too low")

        assert outcomes_of(outbox, intercepted(eth_sendRawTransaction=false_rejection)) == [outcome]
        raises(Web3RPCError, "nonce too low", lambda: w3.eth.send_raw_transaction(original[0]))
        assert w3.eth.get_balance(FRIEND) == balance + is_early


@step
def outbox_keeps_an_unfunded_call_until_it_is_canceled():
    outbox = Outbox(directory / "funds")
    outbox.put_call(FRIEND, "0x", value=1 << 200)
    outbox.put_call(FRIEND, "0x")
    raises(Web3RPCError, "insufficient funds", lambda: outcomes_of(outbox))
    assert (outbox.give_up(), outcomes_of(outbox), outbox.give_up()) == (1, ["rejected", "succeeded"], None)


@step
def outbox_skips_invalid_entries_in_a_damaged_file():
    outbox, sensor = Outbox(directory / "edited"), device("edited")
    call = {"to": FRIEND, "data": "0x", "value": 0, "gas": None}
    messages = sensor.sign("1"), replace(sensor.sign("2"), sequence=-1), sensor.sign("3")
    for entry in {**call, "to": FRIEND.lower()}, {**call, "to": "0x12"}, *({"message": str(item)} for item in messages):
        outbox._put(entry)
    assert outcomes_of(outbox) == ["succeeded", "rejected", "succeeded", "rejected", "succeeded"]


@step
def outbox_keeps_batches_within_the_transaction_size_limit():
    # The payload and the signature each get 31 bytes of padding.
    outbox, message = Outbox(directory / "padded"), replace(device("padded").sign(bytes(3073)), signature=bytes(65))
    for _ in range(100):
        outbox.put(message)
    with patch("pervade_client.outbox.BATCH_BYTES_MAX", 1 << 20):
        raises(Web3RPCError, "oversized", lambda: outcomes_of(outbox))
    assert outcomes_of(outbox) == ["rejected"] * 100


@step
def light_client_explains_a_missing_trusted_block():
    def pruned(forward, params):
        raise rpc_error("pruned history unavailable", 4444)

    for client in w3, intercepted(pervade_getCommitCertificate=pruned):
        raises(Web3RPCError, "a node that has the block, or start from a newer checkpoint", lambda: LightClient(client, chain_id, bytes([7] * 32)))


def main():
    failed = 0
    for body in steps:
        name = body.__name__.replace("_", " ")
        try:
            body()
            print(f"ok   {name}", flush=True)
        except Exception:  # A failed step does not stop the remaining steps.
            failed += 1
            print(f"FAIL {name}: {traceback.format_exc()}", flush=True)
    print(f"{len(steps) - failed} passed, {failed} failed")
    sys.exit(1 if failed else 0)


main()
