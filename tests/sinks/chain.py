"""A node with a gateway and a fleet, and the readings that its logs contain."""
import collections
import json
import os
import socket
import subprocess
import urllib.request
from decimal import Decimal

import eth_abi
from eth_utils import keccak
from testkit import ROOT, Process, binary, free_port, start_mosquitto, until

SEMANTICS = "0x0000000000000000000000000000000000007103"
OBSERVED = "0x" + keccak(text="Observed(bytes32,bytes32,bytes32,uint64,uint8,uint8,bool,(bytes32,uint8,int256,int8,bytes32)[],bytes[])").hex()
FLEET = "urn:example:room:{{NAME}}"
QUDT = "http://qudt.org/vocab/quantitykind/"
TEMPERATURE, HUMIDITY, PRESSURE = QUDT + "Temperature", QUDT + "RelativeHumidity", QUDT + "AtmosphericPressure"
AIR = {
    "temperature": {"iri": TEMPERATURE, "unit": "Cel", "exponent": -2, "minimum": -100, "maximum": 200_000},
    "humidity": {"iri": HUMIDITY, "unit": "%", "exponent": -2, "minimum": 0, "maximum": 200_000},
    "pressure": {"iri": PRESSURE, "unit": "Pa", "exponent": 0, "minimum": 0, "maximum": 10**9},
}
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))

# What a target must have for a reading. `value` is None unless it is a number.
Reading = collections.namedtuple("Reading", "id thing property value")


def property_id(iri):
    return "0x" + keccak(text=iri).hex()


def reading_of(data):
    """Converts the JSON form of a reading."""
    return Reading(data["id"], data["thing"], data["propertyId"], Decimal(data["text"]) if data["kind"] == "number" else None)


class Node:
    """A running node. By default, it is a development node with an embedded gateway."""

    def __init__(self, scope, *flags, name="node", cwd=None):
        self.scope, self.program, self.cwd = scope, binary(), cwd or scope.path
        port, self.metrics_port, self.publisher = free_port(), free_port(), None
        self.url = f"http://127.0.0.1:{port}"
        self.broker_port = free_port() if cwd else start_mosquitto(scope, "max_queued_messages 1000000")
        if not cwd:
            flags = ["--dev", "--datadir", scope.path / name, "--gateway.allow", f"mqtt://127.0.0.1:{self.broker_port}", *flags]
        ports = ["--http.port", port, "--ws.port", port, "--metrics", f"127.0.0.1:{self.metrics_port}"]
        self.process = Process(scope, name, [self.program, "node", *ports, *flags], cwd=self.cwd)
        self.wait()

    def wait(self):
        until("the node", lambda: self.process.check() and self.rpc("eth_blockNumber"))

    def kill(self):
        self.process.kill()

    def start(self):
        self.process.start()
        self.wait()

    def response(self, method, *params):
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
        return json.load(HTTP.open(urllib.request.Request(self.url, body, {"content-type": "application/json"}), timeout=60))

    def rpc(self, method, *params):
        response = self.response(method, *params)
        assert "error" not in response, f"{method}: {response['error']}"
        return response["result"]

    def head(self):
        return int(self.rpc("eth_blockNumber"), 16)

    def metric(self, name):
        lines = HTTP.open(f"http://127.0.0.1:{self.metrics_port}/metrics").read().decode().splitlines()
        return next((float(line.split()[-1]) for line in lines if line.startswith(name + " ")), 0)

    def run(self, *arguments, succeeds=True):
        """Runs a command against this node, and returns its output, or its error output if it must fail."""
        command = [self.program, *map(str, arguments)]
        done = subprocess.run(command, env=self.environment(), cwd=self.scope.path, capture_output=True, text=True, timeout=120)
        assert (done.returncode == 0) == succeeds, f"{arguments} exited with {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout if succeeds else done.stderr

    def environment(self):
        return {**os.environ, "PERVADE_RPC": self.url, "NO_PROXY": "127.0.0.1,localhost"}

    def sink(self, name, *arguments):
        return Process(self.scope, name, [self.program, "sink", "run", "--name", name, *arguments], env=self.environment())

    def sink_status(self, name):
        return next((sink for sink in self.rpc("pervade_nodeStatus").get("sinks", []) if sink["name"] == name), {})

    def wait_for_sink(self, name):
        head = self.head()
        until(f"the sink {name}", lambda: int(self.sink_status(name).get("nextBlock") or "0x0", 16) > head)

    def write_mapping(self, name, properties, rules=()):
        """Writes a model and a JSON mapping that reads each property from the member with its key."""
        directory = self.scope.path / name
        directory.mkdir(exist_ok=True)
        model = {"iri": f"urn:example:model:{name}", "properties": list(properties.values())}
        rules = rules or [{"property": found["iri"], "value": f"$.{key}"} for key, found in properties.items()]
        (directory / "model.json").write_text(json.dumps(model))
        (directory / "mapping.json").write_text(json.dumps({"model": model["iri"], "format": "Json", "observations": rules}))
        return directory / "mapping.json"

    def add(self, kind, name, topic, mapping, *flags):
        """Registers a thing or fleet, and returns the values that the command prints by their labels."""
        output = self.run(kind, "add", name, "--mqtt", f"mqtt://127.0.0.1:{self.broker_port}/{topic}", "--mapping", mapping, *flags)
        return {words[0]: words[1] for words in map(str.split, output.splitlines()) if len(words) > 1}

    def add_fleet(self, devices):
        """Registers the fleet, and waits until its first message is on chain."""
        added = self.add("fleet", FLEET, "air/{{NAME}}", self.write_mapping("air", AIR), "--admit", devices)
        self.publish_air(0, 0, retain=True)
        until("the first message", lambda: self.metric("pervade_observations_total") >= len(AIR))
        # An empty message deletes the retained one, which the gateway would otherwise get again after each restart.
        self.publish("air/d0", b"", retain=True)
        return added

    def publish(self, topic, payload, retain=False):
        """Publishes with MQTT 3.1.1 and QoS 0."""
        if not self.publisher:
            self.publisher = self.scope.enter_context(socket.create_connection(("127.0.0.1", self.broker_port)))
            self.publisher.sendall(b"\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00")
        payload = payload if isinstance(payload, bytes) else json.dumps(payload).encode()
        body = len(topic.encode()).to_bytes(2, "big") + topic.encode() + payload
        length = bytes([len(body)] if len(body) < 128 else [len(body) & 127 | 128, len(body) >> 7])
        self.publisher.sendall(bytes([0x30 | retain]) + length + body)

    def publish_air(self, device, serial, retain=False):
        values = {"temperature": (serial % 4_000 - 2_000) / 100, "humidity": serial % 997 / 10, "pressure": serial}
        self.publish(f"air/d{device}", values, retain)

    def send(self, to, signature, *values, wei=0):
        """Sends a transaction from the first development account, and returns its receipt."""
        types = [kind for kind in signature[signature.index("(") + 1 : -1].split(",") if kind]
        return self.transact({"to": to, "data": "0x" + (keccak(text=signature)[:4] + eth_abi.encode(types, values)).hex(), "value": hex(wei)})

    def deploy(self, contract):
        code = (ROOT / "tests/contracts" / f"{contract}.hex").read_text().strip().removeprefix("0x")
        return self.transact({"data": "0x" + code})["contractAddress"]

    def transact(self, transaction):
        sent = self.rpc("eth_sendTransaction", {"from": self.rpc("eth_accounts")[0], "gas": hex(8_000_000), **transaction})
        receipt = until("the receipt", lambda: self.rpc("eth_getTransactionReceipt", sent))
        assert receipt["status"] == "0x1", receipt
        return receipt

    def sign(self, account, method, **request):
        """Sends the transactions that a method prepares, and overrides every finding."""
        answer = self.rpc(method, {**request, "account": account})
        if "findings" in answer:
            answer = self.rpc(method, {**request, "account": account, "overrides": [found["code"] for found in answer["findings"]]})
        for prepared in answer["transactions"]:
            self.transact({"from": account, **{name: prepared[name] for name in ["to", "data", "value"]}})

    def readings(self, first=1, last=None):
        """Decodes the readings from the `Observed` logs. It uses neither the observation index nor the sinks' feed."""
        readings, last = [], last or self.head()
        for start in range(first, last + 1, 20):
            query = {"address": SEMANTICS, "topics": [OBSERVED], "fromBlock": hex(start), "toBlock": hex(min(start + 19, last))}
            for log in self.rpc("eth_getLogs", query):
                data = bytes.fromhex(log["data"][2:])
                words = [int.from_bytes(data[at : at + 32], "big", signed=True) for at in range(0, len(data), 32)]
                block, transaction, index = (int(log[name], 16) for name in ["blockNumber", "transactionIndex", "logIndex"])
                values = words[4] // 32
                for position in range(words[values]):
                    name, kind, number, exponent, _ = words[values + 1 + 5 * position :][:5]
                    event = f"{block:012}-{transaction:06}-{index + 1:07}-{position + 1:05}"
                    value = Decimal(f"{number}e{exponent}") if kind == 0 else None
                    readings.append(Reading(event, log["topics"][1], f"0x{name % 2**256:064x}", value))
        return readings


def stored_readings(postgres, schema):
    """Returns the readings of a PostgreSQL sink in chain order."""
    rows = postgres.query(f"""
        SELECT r.id, r.thing, s.property_id, CASE WHEN r.kind = 'number' THEN r.value END AS value
        FROM {schema}.readings r JOIN {schema}.series s ON s.id = r.series_id ORDER BY r.id""")
    return [Reading(*row.values()) for row in rows]


def check_exactly_once(expected, stored):
    surplus, missing = (collections.Counter(one) - collections.Counter(other) for one, other in [(stored, expected), (expected, stored)])
    assert not missing, f"{len(missing)} readings are missing, such as {next(iter(missing))}"
    assert not surplus, f"{len(surplus)} readings are repeated or unknown, such as {next(iter(surplus))}"


def check_at_least_once(expected, received):
    """Checks that all readings arrived, and that no reading first arrived before an earlier one of its thing."""
    first_arrivals = list(dict.fromkeys(received))
    check_exactly_once(expected, first_arrivals)
    latest = {}
    for reading in first_arrivals:
        assert latest.get(reading.thing, "") < reading.id, f"{reading.id} arrived after {latest[reading.thing]}"
        latest[reading.thing] = reading.id
