"""clients/python against a development node: what a device says, from its key to a contract's row."""

import json
import pathlib
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from dataclasses import replace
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
from requests.exceptions import ConnectionError as NoLink
from web3 import HTTPProvider
from web3.exceptions import Web3RPCError

from pervade_client import (
    Delivery, Device, Ed25519Key, LightClient, Message, Outbox, P256Key, Refused, Secp256k1Key, connect, thing_name)
from pervade_client.device import digest
from pervade_client.keys import KEYS

HTTP = sys.argv[1]
MNEMONIC = "test test test test test test test test test test test junk"
MODELS = pathlib.Path(__file__).parent.parent.parent / "contracts" / "models"
TEMPERATURE, HUMIDITY = (f"http://qudt.org/vocab/quantitykind/{name}" for name in ("Temperature", "RelativeHumidity"))
DESCRIPTION = {
    "@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "Cellar", "securityDefinitions": {"none": {"scheme": "nosec"}},
    "security": "none", "properties": {"temperature": {"type": "number", "forms": [{"href": "https://example.com/temperature"}]}}}

Account.enable_unaudited_hdwallet_features()
owner = Account.from_mnemonic(MNEMONIC, account_path="m/44'/60'/0'/0/7")
w3 = connect(HTTP, owner)
chain_id = w3.eth.chain_id
folder = pathlib.Path(tempfile.mkdtemp())
steps = []


def step(body):
    steps.append(body)
    return body


def device(name, key=None):
    """A registered one, with an id that no run before has used."""
    made = Device(f"urn:example:python:{name}:{time.time_ns()}", key or Secp256k1Key(), chain_id)
    w3.pervade.register(made, DESCRIPTION)
    return made


def refused(name, body):
    try:
        body()
    except Refused as error:
        assert error.name == name, error
        return error
    raise AssertionError(f"no {name}")


@step
def signs_as_all_clients_do():
    lines = (MODELS.parent.parent / "clients" / "messages.jsonl").read_text().splitlines()
    assert len(lines) == len(KEYS)
    for line in map(json.loads, lines):
        key, expected = KEYS[line["keyType"]](bytes.fromhex(line["key"][2:])), Message.parse(json.dumps(line["message"]))
        assert "0x" + key.public_key.hex() == line["publicKey"]
        signed = Device(line["id"], key, line["chainId"], line["generation"]).sign(
            expected.payload, expected.mapping_id, observed_at_ms=expected.observed_at_ms, sequence=expected.sequence)
        assert signed.thing == expected.thing
        if line["keyType"] == "p256":
            # This library signs with random numbers: what was signed must be the same.
            r, s = (int.from_bytes(part, "big") for part in (expected.signature[:32], expected.signature[32:]))
            hashed = digest("DeviceMessage", line["chainId"], signed.thing, 1, 5, expected.observed_at_ms, bytes(32), keccak(expected.payload))
            public_key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), key.public_key)
            public_key.verify(encode_dss_signature(r, s), hashed, ec.ECDSA(Prehashed(hashes.SHA256())))
        else:
            # Some append to r and s which of two keys it is.
            assert expected.signature.startswith(signed.signature), line["keyType"]
        assert Message.parse(str(signed)) == signed


@step
def signs_with_cose_sign1():
    for line in map(json.loads, (MODELS.parent.parent / "clients" / "messages.jsonl").read_text().splitlines()):
        key, expected = KEYS[line["keyType"]](bytes.fromhex(line["key"][2:])), Message.parse(json.dumps(line["cose"]))
        signed = Device(line["id"], key, line["chainId"], cose=True).sign(
            expected.payload, observed_at_ms=expected.observed_at_ms, sequence=expected.sequence)
        # P-256 signatures are random here; the chain checks them below.
        end = -64 if line["keyType"] == "p256" else None
        assert signed.signature[:end] == expected.signature[:end], line["keyType"]
        sensor = Device(f"urn:example:python:cose:{time.time_ns()}", key, chain_id, cose=True)
        w3.pervade.register(sensor, DESCRIPTION)
        w3.pervade.publish(sensor.sign("21.5"))


@step
def reads_the_file_of_pervade_device_new():
    file = folder / "device.json"
    file.write_text(json.dumps({
        "id": "urn:example:device:7", "keyType": "ed25519", "key": "0x" + "07" * 32, "chainId": 1337, "genesisHash": "0x" + "00" * 32,
        "trusted": "0x" + "00" * 32}))
    found = Device.read(file)
    assert (found.id, found.chain_id, found.key.public_key) == ("urn:example:device:7", 1337, Ed25519Key(bytes([7] * 32)).public_key)


@step
def a_value_comes_from_a_device_of_each_kind_of_key():
    mapping = w3.pervade.define(MODELS / "climate" / "json-sensor.mapping.json")
    for key in Secp256k1Key(), P256Key(), Ed25519Key():
        sensor = device("cellar", key)
        assert w3.pervade.latest(sensor) == {}
        w3.pervade.publish(sensor.sign({"temperature": 21.5, "humidity": 40}, mapping))
        # An older one that comes late is history, not the latest.
        late = sensor.sign({"temperature": -3.25}, mapping, observed_at_ms=1700000000000)
        transaction = w3.pervade.publish(late)
        latest = w3.pervade.latest(sensor)
        assert {name: said.value for name, said in latest.items()} == {TEMPERATURE: Decimal("21.5"), HUMIDITY: Decimal(40)}
        assert latest[TEMPERATURE].unit == "Cel"
        said = list(w3.pervade.observations(sensor, property=TEMPERATURE))
        assert [one.value for one in said] == [Decimal("21.5"), Decimal("-3.25")]
        assert (said[1].transaction, said[1].voucher, said[1].time.year) == (transaction, "thing", 2023)
        newest = next(w3.pervade.observations(sensor, newest_first=True))
        assert newest.value == Decimal("-3.25")


@step
def says_in_words_what_the_chain_refuses():
    sensor = device("refused")
    message = sensor.sign("21.5")
    w3.pervade.publish(message)
    assert refused("Replayed", lambda: w3.pervade.publish(message)).arguments == (message.sequence,)
    wrong = {**DESCRIPTION, "properties": {"temperature": {"forms": []}}}
    assert "forms" in refused("InvalidDescription", lambda: w3.pervade.register(sensor, wrong)).arguments[0]
    # What one owns already is changed.
    w3.pervade.register(sensor, {**DESCRIPTION, "title": "Attic"})
    assert b'"Attic"' in w3.pervade.things.functions.thingOf(sensor.thing).call()[5]


@step
def watches_what_a_thing_says():
    mapping = w3.pervade.define(MODELS / "climate" / "json-sensor.mapping.json")
    sensor = device("watched")
    w3.pervade.publish(sensor.sign({"temperature": 1}, mapping))
    first = w3.eth.block_number + 1

    def speak():
        for degrees in 2, 3, 4:
            w3.pervade.publish(sensor.sign({"temperature": degrees}, mapping))

    speaker = threading.Thread(target=speak)
    speaker.start()
    watch = connect(HTTP).pervade.watch(sensor, from_block=first, period=0.02)
    assert [next(watch).value for _ in range(3)] == [2, 3, 4]
    speaker.join()


class Changed(HTTPProvider):
    """Answers some questions itself, by the method's name."""

    def __init__(self, **answers):
        super().__init__(HTTP)
        self.answers = answers

    def make_request(self, method, params):
        if method not in self.answers:
            return super().make_request(method, params)
        return {"jsonrpc": "2.0", "id": 1, "result": self.answers[method](lambda: super(Changed, self).make_request(method, params)["result"], params)}


def changed(**answers):
    link = connect(HTTP)
    link.provider = Changed(**answers)
    return link


@step
def watches_nothing_twice_while_the_index_is_behind():
    mapping = w3.pervade.define(MODELS / "climate" / "json-sensor.mapping.json")
    sensor = device("behind")
    w3.pervade.publish(sensor.sign({"temperature": 1}, mapping))
    head, asked = w3.eth.block_number, []
    w3.pervade.publish(sensor.sign({"temperature": 2}, mapping))

    def behind(ask, params):
        asked.append(params)
        return {"observations": [], "toBlock": hex(head - 1), "next": None} if len(asked) == 1 else ask()

    watch = changed(pervade_getObservations=behind).pervade.watch(sensor, from_block=head + 1, period=0.02)
    assert next(watch).value == 2


@step
def a_contract_asks_a_thing():
    compiled = subprocess.run(
        ["node", "--input-type=module", "-e", "import { compile } from './solidity.mjs';"
         "console.log(JSON.stringify(compile(new URL('../../contracts/', 'file://' + process.cwd() + '/'), 'examples/Thermometer.sol')))"],
        check=True, capture_output=True, cwd=pathlib.Path(__file__).parent).stdout
    abi, bytecode = (json.loads(compiled)[name] for name in ("abi", "bytecode"))
    sensor, gateway = device("asked"), Account.create()
    deployment = w3.eth.contract(abi=abi, bytecode=bytecode).constructor(sensor.id).transact()
    thermometer = w3.eth.contract(w3.eth.wait_for_transaction_receipt(deployment)["contractAddress"], abi=abi)
    refused("NotAuthorized", lambda: w3.pervade.send(thermometer.functions.ask(), 10**17))
    w3.pervade.grant(sensor, thermometer.address, ["read"])
    w3.pervade.send(w3.pervade.things.functions.assignGateways(sensor.thing, [gateway.address]))
    receipt = w3.pervade.send(thermometer.functions.ask(), 10**17)
    (request,), _ = w3.pervade.things.functions.pending(sensor.thing, 0, 1).call()
    result, now_ms = b"21.5", int(time.time() * 1000)
    signature = Account.unsafe_sign_hash(digest("Answer", chain_id, request, 1, 0, keccak(result), now_ms), gateway.key).signature
    answers = "(uint32,uint16,bytes,bytes32,uint64,bytes)[]"
    proof = encode(["address", answers], [owner.address, [(1, 0, b"", keccak(result), now_ms, bytes(signature))]])
    w3.pervade.send(w3.pervade.things.functions.report(request, 0, result, proof))
    answer = w3.pervade.answer(receipt)
    assert (answer.request_id, answer.status, answer.result) == (request, "fulfilled", result)
    assert thermometer.functions.reading().call() == "21.5"


def database(columns=""):
    """A new one of the owner, with a table."""
    salt, table = keccak(time.time_ns().to_bytes(8, "big")), keccak(text="table")
    w3.pervade.send(w3.pervade.database.functions.open(salt))
    found = keccak(encode(["address", "bytes32"], [owner.address, salt]))
    if columns:
        w3.pervade.send(w3.pervade.database.functions.declare(found, table, columns, []))
    return found, table


@step
def reads_rows_and_series():
    place = database("int16 degrees, bytes2 country, string town")
    functions = w3.pervade.database.functions
    towns = ["Oslo", "Łódź"]
    for town in towns:
        text = town.encode()
        w3.pervade.send(functions.add(*place, (-7).to_bytes(2, "big", signed=True) + b"XX" + len(text).to_bytes(2, "big") + text))
    rows = list(w3.pervade.rows(*place))
    assert [row.fields for row in rows] == [{"degrees": -7, "country": b"XX", "town": town} for town in towns]
    assert functions.get(*place, rows[1].key).call() == rows[1].value
    series = keccak(text="series")
    w3.pervade.send(functions.appendMany(place[0], series, [10, 20, 30], [b"a", b"b", b"c"]))
    assert list(w3.pervade.entries(place[0], series, 15)) == [(20, b"b"), (30, b"c")]


class Unreliable(HTTPProvider):
    """Its link breaks at a question, before the node has it or when the answer should come, and does not come back."""

    def __init__(self, breaks_at, has_arrived):
        super().__init__(HTTP)
        self.left, self.has_arrived = breaks_at, has_arrived

    def make_request(self, method, params):
        self.left -= 1
        if self.left < 0 or self.left == 0 and not self.has_arrived:
            raise NoLink
        answer = super().make_request(method, params)
        if self.left == 0:
            raise NoLink
        return answer


@step
def an_outbox_brings_each_once_and_in_order_whatever_breaks():
    sensor, place = device("outbox"), database()
    payer = Account.from_mnemonic(MNEMONIC, account_path="m/44'/60'/0'/0/8")
    w3.pervade.send(w3.pervade.database.functions.setWriter(*place, payer.address, True))
    file, breaks_at, messages, delivered = folder / "outbox", 0, [], []
    box = Outbox(file)
    for number in range(3):
        box.put_call(w3.pervade.database.address, w3.pervade.database.encode_abi("add", [*place, f"row {number}".encode()]))
        messages += [sensor.sign(f"{number} {part}") for part in range(2)]
        for message in messages[-2:]:
            box.put(message)
    box.close()
    # A process that ends at any question, and another one that goes on with the file.
    while True:
        breaks_at += 1
        link = connect(HTTP)
        link.provider = Unreliable(1 + breaks_at // 2, breaks_at % 2 == 1)
        box = Outbox(file)
        try:
            delivered += box.deliver(link, payer, period=0.01)
            break
        except NoLink:
            pass
        finally:
            box.close()
    assert breaks_at > 10, breaks_at
    assert [row.value for row in w3.pervade.rows(*place)] == [b"row 0", b"row 1", b"row 2"]
    published = w3.pervade.things.events.Published().get_logs(from_block=0, argument_filters={"thing": sensor.thing})
    assert [event["args"]["sequence"] for event in published] == [message.sequence for message in messages]
    assert len(Outbox(file)) == 0


@step
def an_outbox_tells_what_the_chain_will_never_take():
    sensor, (base, table) = device("never"), database()
    with_row = w3.pervade.database.encode_abi("add", [base, table, b"a row"])
    foreign = w3.pervade.database.encode_abi("add", [keccak(text="another's"), table, b"a row"])
    forger = Device(sensor.id, Secp256k1Key(), chain_id)
    box = Outbox(folder / "never")
    box.put(forger.sign("1"))
    repeated = sensor.sign("2")
    box.put(repeated)
    box.put(repeated)
    for data in foreign, with_row:
        box.put_call(w3.pervade.database.address, data)
    outcomes = [(one.id, one.outcome, one.code) for one in box.deliver(w3, owner, period=0.01)]
    assert outcomes == [(1, "refused", 4), (2, "done", 0), (3, "done", 0), (4, "reverted", 0), (5, "done", 0)], outcomes
    longest = sensor.sign(bytes(24 << 10))
    box.put(longest)
    assert [one.outcome for one in box.deliver(w3, owner, period=0.01)] == ["done"]
    try:
        box.put(sensor.sign(bytes((24 << 10) + 1)))
    except ValueError:
        pass
    else:
        raise AssertionError("a payload that the chain refuses was kept")


@step
def an_outbox_keeps_what_the_chain_refuses_for_now():
    sensor = device("for-now")
    late = Device(f"urn:example:python:late:{time.time_ns()}", Ed25519Key(), chain_id)
    box, clock = Outbox(folder / "for now"), time.time
    box.put(late.sign("1"))
    box.put(sensor.sign("2", observed_at_ms=int((clock() + 34) * 1000)))
    box.put(sensor.sign("3"))
    assert [one.id for one in box.deliver(w3, owner, period=0.01)] == [3]
    w3.pervade.register(late, DESCRIPTION)
    assert (list(box.deliver(w3, owner)), len(box)) == ([], 2)
    time.sleep(5)
    with patch("time.time", lambda: clock() + 61):
        assert [(one.id, one.outcome) for one in box.deliver(w3, owner, period=0.01)] == [(1, "done"), (2, "done")]


@step
def an_outbox_goes_on_after_a_call_that_halts():
    place = database()
    # Its code is one INVALID.
    halting = w3.eth.wait_for_transaction_receipt(w3.eth.send_transaction({"data": "0x60fe60005360016000f3"}))["contractAddress"]
    box = Outbox(folder / "halts")
    box.put_call(halting, "0x")
    box.put_call(w3.pervade.database.address, w3.pervade.database.encode_abi("add", [*place, b"a row"]))
    assert [one.outcome for one in box.deliver(w3, owner, period=0.01)] == ["reverted", "done"]


@step
def an_outbox_sends_a_message_again_that_ran_out_of_gas():
    sensor, box = device("gas"), Outbox(folder / "gas")
    box.put(sensor.sign("1"))
    with patch("pervade_client.outbox.with_margin", lambda gas: gas - gas // 10):
        assert [one.outcome for one in box.deliver(w3, owner, period=0.01)] == ["done"]


def broken(ask, params):
    raise NoLink


def lost(ask, params):
    return "0x" + "00" * 32


def sent(name, entries, **answers):
    """An outbox whose link breaks when its first transaction is on its way."""
    box = Outbox(folder / name)
    for entry in entries:
        box.put(entry) if isinstance(entry, Message) else box.put_call(w3.pervade.database.address, entry)
    try:
        list(box.deliver(changed(eth_getTransactionReceipt=broken, **answers), owner, period=0.01))
    except NoLink:
        return box
    raise AssertionError("the link did not break")


@step
def an_outbox_runs_no_call_twice_whose_receipt_is_gone():
    sensor, place = device("gone"), database()
    row = w3.pervade.database.encode_abi("add", [*place, b"a row"])
    gone = changed(
        eth_getTransactionReceipt=lambda ask, params: None,
        eth_capabilities=lambda ask, params: {"receipts": {"oldestBlock": hex(w3.eth.block_number)}})
    box = sent("gone", [row])
    w3.pervade.register(device("later"), DESCRIPTION)
    assert [one.outcome for one in box.deliver(gone, owner, period=0.01)] == ["unknown"]
    assert [row.value for row in w3.pervade.rows(*place)] == [b"a row"]
    # Messages count once.
    box = sent("gone message", [sensor.sign("1")])
    w3.pervade.register(device("later"), DESCRIPTION)
    gone_once = changed(eth_getTransactionReceipt=lambda ask, params: None if params == [first] else ask())
    first = box._flight()["attempts"][0]["hash"]
    (delivered,) = box.deliver(gone_once, owner, period=0.01)
    assert (delivered.outcome, delivered.transaction != first) == ("done", True)


@step
def an_outbox_goes_on_with_another_account_or_a_chain_that_was_begun_anew():
    sensor, place = device("anew"), database()
    payer = Account.from_mnemonic(MNEMONIC, account_path="m/44'/60'/0'/0/8")
    row = w3.pervade.database.encode_abi("add", [*place, b"a row"])
    for number, (entry, outcome) in enumerate([(row, "unknown"), (sensor.sign("1"), "done")]):
        box = sent(f"another {number}", [entry], eth_sendRawTransaction=lost)
        assert [one.outcome for one in box.deliver(w3, payer, period=0.01)] == [outcome]
    ahead = {"eth_getTransactionCount": lambda ask, params: hex(int(ask(), 16) + 1000)}
    for number, (entry, outcome) in enumerate([(row, "unknown"), (sensor.sign("2"), "done")]):
        box = sent(f"anew {number}", [entry], eth_sendRawTransaction=lost, **ahead)
        time.sleep(1)
        device("newer-block")
        assert [one.outcome for one in box.deliver(w3, owner, period=0.01)] == [outcome]
    assert list(w3.pervade.rows(*place)) == []


@step
def an_outbox_goes_on_with_a_file_of_before():
    place = database()
    box = sent("before", [w3.pervade.database.encode_abi("add", [*place, b"a row"])])
    box._file.executescript("""
        DROP TABLE later;
        UPDATE flight SET body = json_remove(body, '$.sender', '$.block', '$.timestamp');
    """)
    box.close()
    assert [one.outcome for one in Outbox(folder / "before").deliver(w3, owner, period=0.01)] == ["done"]
    assert [row.value for row in w3.pervade.rows(*place)] == [b"a row"]


@step
def an_outbox_raises_the_tip_with_the_price():
    sensor, raw = device("tip"), []

    def keep(ask, params):
        raw.append(TypedTransaction.from_bytes(HexBytes(params[0])).as_dict())
        return lost(ask, params)

    free = {"eth_maxPriorityFeePerGas": lambda ask, params: "0x0", "eth_sendRawTransaction": keep}
    box = sent("tip", [sensor.sign("1")], **free)
    dearer = lambda ask, params: {**(block := ask()), "baseFeePerGas": hex(4 * int(block["baseFeePerGas"], 16))}
    for _ in range(2):
        try:
            list(box.deliver(changed(**free | {"eth_getBlockByNumber": dearer, "eth_sendRawTransaction": lambda *sent: (keep(*sent), broken(*sent))}), owner, period=0.01))
        except NoLink:
            pass
    assert [one["maxPriorityFeePerGas"] for one in raw] == [0, 1, 1], raw
    assert [one.outcome for one in box.deliver(w3, owner, period=0.01)] == ["done"]


def raises(kind, words, body):
    try:
        body()
    except kind as error:
        assert words in str(error), error
    else:
        raise AssertionError(f"no error about {words}")


def outcomes_of(box, link=w3):
    return [one.outcome for one in box.deliver(link, owner, period=0.01)]


def refusal(words, code=-32000):
    return Web3RPCError(words, {"error": {"code": code, "message": words}})


FRIEND, DATA_BYTES_MAX = "0x32953f69bd9bfF63b4B3798265fB0721290E1695", (128 << 10) - 256


@step
def an_outbox_keeps_nothing_that_no_chain_takes():
    box, message = Outbox(folder / "faulty"), device("faulty").sign("1")
    for words, wrong in [
        ("address", {"to": "0x1234"}), ("checksum", {"to": FRIEND.replace("E", "e")}), ("data", {"data": "0x123"}), ("data", {"data": "0xzz"}),
        ("at most", {"data": "0x" + "00" * (DATA_BYTES_MAX + 1)}), ("value", {"value": -1}), ("value", {"value": 1 << 256}),
        ("value", {"value": 0.5}), ("from 21050", {"data": "0x0012", "gas": 21_049}), ("gas", {"gas": 10**9 + 1}),
    ]:
        raises(ValueError, words, lambda: box.put_call(**{"to": FRIEND, "data": "0x", **wrong}))
    for name, wrong in ("thing", bytes(33)), ("mapping_id", b""), ("sequence", 1 << 64), ("observed_at_ms", -1):
        raises(ValueError, name, lambda: box.put(replace(message, **{name: wrong})))
    assert len(box) == 0
    box.put_call(FRIEND.lower(), "0x")
    box.put_call(FRIEND, "0x0012", gas=21_050)
    box.put_call(FRIEND, "0x" + "00" * DATA_BYTES_MAX)
    assert outcomes_of(box) == ["done"] * 3


@step
def an_outbox_goes_on_after_a_call_that_the_node_refuses_for_good():
    box, balance = Outbox(folder / "for good"), w3.eth.get_balance(FRIEND)
    box.put_call(FRIEND, "0x", value=1, gas=w3.eth.get_block("latest")["gasLimit"] + 1)
    box.put_call(FRIEND, "0x", value=1, gas=10**9)
    box.put(device("for-good").sign("1"))

    def empty_one_is_lost(ask, params):
        if TypedTransaction.from_bytes(HexBytes(params[0])).as_dict()["gas"] == 21_000:
            raise NoLink
        return w3.eth.send_raw_transaction(params[0])

    link = changed(eth_sendRawTransaction=empty_one_is_lost)
    raises(NoLink, "", lambda: outcomes_of(box, link))
    box.close()
    first, *others = Outbox(folder / "for good").deliver(w3, owner, period=0.01)
    assert ([one.outcome for one in (first, *others)], w3.eth.get_balance(FRIEND)) == (["refused", "refused", "done"], balance)
    assert "gas limit" in first.reason and w3.eth.get_transaction(first.transaction)["to"] == owner.address


@step
def an_outbox_does_not_take_a_nodes_word_that_a_call_is_refused():
    for is_early, outcome in (True, "done"), (False, "refused"):
        box, balance, kept = Outbox(folder / f"lie {outcome}"), w3.eth.get_balance(FRIEND), []
        box.put_call(FRIEND, "0x", value=1)

        def lie(ask, params):
            if kept:
                return w3.eth.send_raw_transaction(params[0]).to_0x_hex()
            kept.append(params[0])
            if is_early:
                ask()
            raise refusal("intrinsic gas too low")

        assert outcomes_of(box, changed(eth_sendRawTransaction=lie)) == [outcome]
        raises(Web3RPCError, "nonce too low", lambda: w3.eth.send_raw_transaction(kept[0]))
        assert w3.eth.get_balance(FRIEND) == balance + is_early


@step
def an_outbox_keeps_a_call_without_funds_until_it_is_given_up():
    box = Outbox(folder / "funds")
    box.put_call(FRIEND, "0x", value=1 << 200)
    box.put_call(FRIEND, "0x")
    raises(Web3RPCError, "insufficient funds", lambda: outcomes_of(box))
    assert (box.give_up(), outcomes_of(box), box.give_up()) == (1, ["refused", "done"], None)


@step
def an_outbox_goes_on_after_faulty_entries_of_an_older_file():
    box, sensor = Outbox(folder / "older"), device("older")
    call = {"to": FRIEND, "data": "0x", "value": 0, "gas": None}
    messages = sensor.sign("1"), replace(sensor.sign("2"), sequence=-1), sensor.sign("3")
    for entry in {**call, "to": FRIEND.lower()}, {**call, "to": "0x12"}, *({"message": str(one)} for one in messages):
        box._put(entry)
    assert outcomes_of(box) == ["done", "refused", "done", "refused", "done"]


@step
def an_outbox_packs_no_more_messages_than_a_node_takes():
    # Each is padded by 31 bytes twice.
    box, message = Outbox(folder / "padded"), replace(device("padded").sign(bytes(897)), signature=bytes(65))
    for _ in range(100):
        box.put(message)
    with patch("pervade_client.outbox.BATCH_BYTES_MAX", 1 << 20):
        raises(Web3RPCError, "oversized", lambda: outcomes_of(box))
    assert outcomes_of(box) == ["refused"] * 100


@step
def a_light_client_says_what_to_do_without_its_trusted_block():
    def pruned(ask, params):
        raise refusal("pruned history unavailable", 4444)

    for link in w3, changed(pervade_getCommitCertificate=pruned):
        raises(Web3RPCError, "a node that has the block, or begin at a newer checkpoint", lambda: LightClient(link, chain_id, bytes([7] * 32)))


def main():
    failed = 0
    for body in steps:
        name = body.__name__.replace("_", " ")
        try:
            body()
            print(f"ok   {name}", flush=True)
        except Exception:  # any failure of a step is a failed test; the others go on
            failed += 1
            print(f"FAIL {name}: {traceback.format_exc()}", flush=True)
    print(f"{len(steps) - failed} passed, {failed} failed")
    sys.exit(1 if failed else 0)


main()
