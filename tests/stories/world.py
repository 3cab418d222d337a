"""A development node whose clock the stories move, and the devices that report to it. Times are Unix seconds."""
import itertools
import json
import os
import subprocess
import urllib.request
from datetime import datetime, timezone

from testkit import Process, binary, free_port, until

MINUTE, HOUR, DAY = 60, 3_600, 86_400
# Agreements start with the year 2099 in Berlin, and are made six hours earlier. The clock cannot go back.
START = 4_070_905_200
EVE = START - 6 * HOUR
ROWS_PER_MESSAGE = 100
GAS_MARGIN = 300_000
TRANSACTION_GAS_MAX = 1 << 24
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
QUDT = "http://qudt.org/vocab/quantitykind/"
ROW = {"each": "$.rows", "time": {"path": "@[0]", "format": "unix-s"}}
# A meter sends rows of a time and its register in Wh. A truck sends a time, a temperature, a latitude and a longitude.
MAPPINGS = {
    "meter": ("smart-meter", [ROW | {"property": QUDT + "ActiveEnergy", "value": "@[1]"}]),
    "truck": ("cold-chain", [
        ROW | {"property": QUDT + "Temperature", "value": "@[1]", "unit": "Cel"},
        ROW | {"property": "https://gs1.org/voc/geo", "position": {"latitude": "@[2]", "longitude": "@[3]"}},
    ]),
}


class Refused(Exception):
    """The node has answered with an error."""


def text_of(time):
    return datetime.fromtimestamp(time, timezone.utc).isoformat()


def post(url, body, **headers):
    request = urllib.request.Request(url, json.dumps(body).encode(), {"content-type": "application/json", **headers})
    return HTTP.open(request, timeout=120).read()


class World:
    """The node with its gateway and its agent. The first account is the validator's, and owns all devices."""

    def __init__(self, scope):
        self.path = scope.path
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        (self.path / "gateway.toml").write_text("[batch]\ndelay_ms = 100\n")
        for kind, (model, rules) in MAPPINGS.items():
            mapping = {"model": f"urn:pervade:model:{model}:1", "format": "Json", "observations": rules}
            (self.path / f"{kind}.json").write_text(json.dumps(mapping))

        flags = f"--http.port {port} --ws.port {port} --gateway gateway.toml --gateway.webhooks 127.0.0.1:{free_port()}"
        # Calls have a low priority, so an unoptimized node on a busy machine can exceed the default limit.
        flags += " --dev --dev.accounts 12 --dev.balance 1000000 --rpc.evmtimeout 120s"
        self.node = Process(scope, "node", [binary(), "node", *flags.split()])
        self.accounts = until("the node", lambda: self.node.check() and self.rpc("eth_accounts"))
        self.devices = []
        self.period_ends = set()
        self.numbers = itertools.count(1)
        self.now = 0

    def rpc(self, method, *params):
        response = json.loads(post(self.url, {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}))
        if "error" in response:
            raise Refused(f"{method}: {response['error']['message']}")
        return response["result"]

    def run(self, *arguments):
        """Runs a command that must succeed, and returns its output."""
        environment = {**os.environ, "PERVADE_RPC": self.url, "NO_PROXY": "127.0.0.1"}
        done = subprocess.run([binary(), *map(str, arguments)], env=environment, cwd=self.path, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stdout

    def send(self, account, transactions):
        """Sends prepared transactions. The node refuses one that would revert."""
        for prepared in transactions:
            call = {"from": account, **{name: prepared[name] for name in ["to", "data", "value"]}}
            # Like the command line and the explorer, leave room for what the agent changes after the estimate.
            estimate = int(self.rpc("eth_estimateGas", call), 16)
            gas = min(estimate + estimate // 4 + GAS_MARGIN, TRANSACTION_GAS_MAX)
            sent = self.rpc("eth_sendTransaction", {**call, "gas": hex(gas)})
            receipt = until("the receipt", lambda: self.rpc("eth_getTransactionReceipt", sent))
            assert receipt["status"] == "0x1", f"{prepared['description']}: used {int(receipt['gasUsed'], 16)} of {gas} gas"

    def add(self, kind, rows, is_private=False, key=None):
        device = Device(self, kind, rows, is_private, key)
        self.devices.append(device)
        return device

    def advance(self, time):
        """Moves the clock, and stops at the end of each period, because an agent waits only an hour for its readings."""
        for stop in sorted({end for end in self.period_ends if self.now < end < time} | {time}):
            latest = int(self.rpc("eth_getBlockByNumber", "latest", False)["timestamp"], 16)
            if stop > latest:
                self.rpc("evm_setNextBlockTimestamp", stop)
                self.rpc("evm_mine")
            self.now = stop
            self.deliver()

    def deliver(self):
        """Sends the rows that are due, and waits until they are on chain."""
        devices = [it for it in self.devices if it.due(self.now)]
        for device, time in [(it, it.send_until(self.now)) for it in devices]:
            until(f"the readings of {device.id}", lambda: self.has_reading(device, time))

    def has_reading(self, device, time):
        query = {"source": device.thing, "fromBlock": "0x0", "fromTimeMs": hex(time * 1_000), "toTimeMs": hex((time + DAY) * 1_000)}
        return self.rpc("pervade_getObservations", query)["observations"]


class Device:
    """A device that sends each of its rows once the row's time has come."""

    def __init__(self, world, kind, rows, is_private, key):
        self.id = f"urn:example:{kind}-{next(world.numbers)}"
        self.rows = list(rows)
        self.is_private = is_private
        flags = ["--private"] * is_private + (["--device-key", key] if key else [])
        output = world.run("thing", "add", self.id, "--webhook", "--no-check", "--mapping", f"{kind}.json", *flags)
        printed = {words[0]: words[1] for words in map(str.split, output.splitlines()) if len(words) > 1}
        self.thing = printed["thing"]
        self.url = printed["webhook"]
        self.secret = printed["secret"]

    def post(self, message):
        # The gateway may not have seen a new device yet.
        until(f"the webhook of {self.id}", lambda: post(self.url, message, authorization=f"Bearer {self.secret}") is not None)

    def due(self, now):
        return [row for row in self.rows if row[0] <= now]

    def send_until(self, now):
        """Sends the rows that are due, and returns the time of the latest."""
        due = self.due(now)
        self.rows = [row for row in self.rows if row[0] > now]
        for first in range(0, len(due), ROWS_PER_MESSAGE):
            self.post({"rows": due[first : first + ROWS_PER_MESSAGE]})
        return max(row[0] for row in due)
