"""A development node with an embedded gateway, and the encoding of calls to its precompiles."""

import functools
import json
import os
import signal
import subprocess
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

import eth_abi
from eth_utils import event_abi_to_log_topic, function_abi_to_4byte_selector, get_abi_input_types
from network import Connection, RpcError, chunks, encode_calls
from testkit import ROOT, Process, Scope, free_port, until

Json = Any

INTERFACES = json.loads((ROOT / "sdk/python/pervade_client/interfaces.json").read_text())
TRANSACTION_GAS = 16_000_000
BATCH_CALLS = 50
# A node is idle once it has used less than this share of a core for this time.
IDLE_LOAD_MAX = 0.1
IDLE_SECONDS = 2
# The node's data directory, in the directory of its scope.
DATA = "data"


class Interface:
    """The ABI of a precompile. With web3's contracts, encoding would take longer than the node's work."""

    def __init__(self, name: str, address: str) -> None:
        self.address = address
        self.entries = {(it["type"], it.get("name")): it for it in INTERFACES[name]}
        self.signature = functools.cache(self.read_signature)

    def read_signature(self, function: str) -> tuple[bytes, list[str]]:
        abi = self.entries["function", function]
        return function_abi_to_4byte_selector(abi), get_abi_input_types(abi)

    def encode(self, function: str, *arguments: Any) -> str:
        selector, types = self.signature(function)
        return "0x" + (selector + eth_abi.encode(types, arguments)).hex()

    def decode(self, function: str, data: str) -> Sequence[Any]:
        return eth_abi.decode(self.signature(function)[1], raw(data)[4:])

    def struct(self, function: str, **values: Any) -> list[Any]:
        """Returns the first argument of a function, whose other members are zero."""
        zero = {"bytes32": bytes(32), "bytes4": bytes(4), "bytes": b"", "int256[]": []}
        members = self.entries["function", function]["inputs"][0]["components"]
        return list(({it["name"]: zero.get(it["type"], 0) for it in members} | values).values())

    def topic(self, event: str) -> str:
        return "0x" + event_abi_to_log_topic(self.entries["event", event]).hex()


THINGS = Interface("IThings", "0x0000000000000000000000000000000000007101")
PRIVATE_STREAMS = Interface("IPrivateStreams", THINGS.address)
DATABASE = Interface("IContractDatabase", "0x0000000000000000000000000000000000007102")
SEMANTICS = Interface("ISemantics", "0x0000000000000000000000000000000000007103")
GOVERNANCE = Interface("IGovernance", "0x0000000000000000000000000000000000007104")
# Only the transactions that the node prepares go to this contract, and they have its address.
AGREEMENTS = Interface("IAgreements", "")


def raw(text: str) -> bytes:
    return bytes.fromhex(text[2:])


def word(value: int | str) -> str:
    """Returns a number or an address as a topic."""
    return f"0x{value if isinstance(value, int) else int(value, 16):064x}"


class Node:
    """Runs on the data directory in a scope, and creates it if it is missing."""

    def __init__(self, scope: Scope, binary: str, flags: str = "") -> None:
        self.scope, self.binary = scope, binary
        self.port, self.webhook_port = free_port(), free_port()
        # The user's own settings must not direct a command to another node.
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("PERVADE_")}
        self.environment["PERVADE_RPC"] = f"http://127.0.0.1:{self.port}"
        self.environment["PERVADE_DATADIR"] = str(scope.path / DATA)
        line = (
            f"node --dev --dev.period 0 --gcmode archive --http.port {self.port} --ws=false --rpc.evmtimeout 600s "
            f"--rpc.txfeecap 0 --gateway.webhooks 127.0.0.1:{self.webhook_port} {flags}"
        )
        self.process = Process(scope, "node", [binary, *line.split()], env=self.environment)
        self.connect()

    def connect(self) -> None:
        def answers() -> Json:
            self.connection = Connection(self.port, "/")
            return self.process.check() and self.rpc("eth_chainId")

        until("the node", answers, seconds=3600)

    def stop(self) -> None:
        assert self.process.kill(signal.SIGTERM) == 0, self.process.log()[-3000:]

    def start(self) -> float:
        """Starts the stopped node, and returns the seconds from the start of the process to its first answer."""
        started = time.perf_counter()
        self.process.start()
        self.connect()
        return time.perf_counter() - started

    def await_idle(self, seconds_max: int) -> None:
        """Waits until the node's background work has ended, which would compete with the calls for the cores."""

        def cpu_seconds() -> float:
            fields = Path(f"/proc/{self.process.child.pid}/stat").read_text().rsplit(")", 1)[1].split()
            user, system = map(int, fields[11:13])
            return (user + system) / os.sysconf("SC_CLK_TCK")

        self.connection.close()
        for _ in range(seconds_max // IDLE_SECONDS):
            before = cpu_seconds()
            time.sleep(IDLE_SECONDS)
            if cpu_seconds() - before < IDLE_LOAD_MAX * IDLE_SECONDS:
                return

    def batch(self, method: str, parameters: Sequence[Sequence[Json]]) -> list[Json]:
        """Calls a method once for each list of parameters. The node runs the calls of a batch on all cores."""
        parts = chunks(parameters, BATCH_CALLS)
        return [result for part in parts for result in self.connection.results(encode_calls(method, part))]

    def rpc(self, method: str, *parameters: Json) -> Json:
        return self.batch(method, [parameters])[0]

    def head(self) -> int:
        return int(self.rpc("eth_blockNumber"), 16)

    def command(self, line: str, directory: Path | None = None) -> str:
        """Runs a command against this node, and returns its output."""
        # The node may close an idle connection meanwhile. The next call opens a new one.
        self.connection.close()
        return subprocess.run(
            [self.binary, *line.split()],
            cwd=directory or self.scope.path,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=True,
        ).stdout

    def submit(self, transactions: Iterable[Json]) -> list[str]:
        """Puts each transaction into a block of its own, and returns the hashes.

        A generator encodes its next transaction while the node executes the previous one.
        """
        hashes = []
        is_waiting = False

        def receive() -> None:
            reply = json.load(self.connection.getresponse())
            if "error" in reply:
                raise RpcError(reply["error"])
            hashes.append(reply["result"])

        for transaction in transactions:
            body = encode_calls("eth_sendTransaction", [[transaction | {"gas": hex(TRANSACTION_GAS)}]])
            if is_waiting:
                receive()
            self.connection.request("POST", "/", body, {"content-type": "application/json"})
            is_waiting = True
        if is_waiting:
            receive()
        return hashes

    def receipts(self, hashes: Sequence[str]) -> list[Json]:
        """Returns the receipts of transactions that must succeed."""
        receipts = self.batch("eth_getTransactionReceipt", [[it] for it in hashes])
        for index, sent in enumerate(hashes):
            receipt = receipts[index] or until("a receipt", lambda it=sent: self.rpc("eth_getTransactionReceipt", it))
            assert receipt["status"] == "0x1", self.rpc("pervade_getTransactionFailure", sent)
            receipts[index] = receipt
        return receipts

    def send_all(self, sender: str, to: str, calls: Iterable[str]) -> list[Json]:
        return self.receipts(self.submit({"from": sender, "to": to, "data": data} for data in calls))

    def send(self, sender: str, to: str | None, data: str, value: str = "0x0") -> Json:
        return self.receipts(self.submit([{"from": sender, "to": to, "data": data, "value": value}]))[0]
