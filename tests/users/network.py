"""Validators, a gateway and Mosquitto, with default settings. Member 0 owns the devices, and its node serves the gateway."""
import collections
import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time

import testkit
from link import Link, background
from signing import InsecureSigner, keccak
from testkit import Process, free_port

Account = collections.namedtuple("Account", "address secret")
# The public development accounts. Each belongs to the member with the same index.
ACCOUNTS = [
    Account("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266",
            0xAC0974BEC39A17E36BA4A6B4D238FF944BACB478CBED5EFCAE784D7BF4F2FF80),
    Account("0x70997970C51812dc3A010C7d01b50e0d17dc79C8",
            0x59C6995E998F97A5A0044966F0945389DC9E86DAE88C7A8412F4603B6B78690D),
    Account("0x3C44CdDdB6a900fa2b585dd299e03d12FA4293BC",
            0x5DE4111AFA1A4B94908F83103EB1F1706367C2E68CA870FC3FB9A804CDAB365A),
    Account("0x90F79bf6EB2c4f870365E785982E1f101E93b906",
            0x7C852118294E51E653712A81E05800F419141751BE58F605C371E15141B007A6),
]
STATE_COLUMNS = {"accounts", "slots", "code", "content", "content_refs", "account_trie", "storage_trie"}
WAIT_SECONDS_MAX = 3_600
# The time after a load in which a node still writes its state and its index, which belongs to the load's cost.
AFTERMATH_SECONDS = 2


class RpcError(Exception):
    pass


def progress(text):
    print(f"  {time.strftime('%X')} {text}", file=sys.stderr, flush=True)


def chunks(items, size):
    return (items[first:first + size] for first in range(0, len(items), size))


def sleep_until(unix_seconds):
    time.sleep(max(0, unix_seconds - time.time()))


def port_range(count):
    """Returns the first of `count` consecutive free ports."""
    while True:
        ports = sorted(free_port() for _ in range(count))
        if ports[-1] - ports[0] == count - 1:
            return ports[0]


def cpu_seconds(process):
    """Reads the process's CPU clock, which includes the threads that have ended."""
    return time.clock_gettime((~process.child.pid << 3) | 2)


def peak_mib(process):
    with open(f"/proc/{process.child.pid}/status") as status:
        return int(re.search(r"VmHWM:\s+(\d+)", status.read())[1]) / 1024


def stopwatch(processes):
    """Returns a function that returns the CPU seconds that each process has used since now."""
    before = list(map(cpu_seconds, processes))
    return lambda: [cpu_seconds(it) - old for it, old in zip(processes, before)]


def percentile(values, percent):
    return sorted(values)[len(values) * percent // 100]


class Connection(http.client.HTTPConnection):
    def __init__(self, port, path):
        super().__init__("127.0.0.1", port, timeout=300)
        self.path = path

    def exchange(self, body=None):
        self.request("POST" if body else "GET", self.path, body, {"content-type": "application/json"})
        return self.getresponse().read().decode()

    def results(self, body):
        """Sends an encoded call or batch of JSON-RPC, and returns the list of its results."""
        replies = json.loads(self.exchange(body))
        replies = sorted(replies, key=lambda it: it["id"]) if isinstance(replies, list) else [replies]
        for reply in replies:
            if "error" in reply:
                raise RpcError(f"{reply['error']} for {body[:100]}")
        return [reply["result"] for reply in replies]


def encode_calls(method, parameters):
    """Encodes one call for each list of parameters, and more than one as a batch."""
    calls = [{"jsonrpc": "2.0", "id": id, "method": method, "params": each} for id, each in enumerate(parameters)]
    return json.dumps(calls if len(calls) > 1 else calls[0]).encode()


def request(port, path):
    with contextlib.closing(Connection(port, path)) as connection:
        return connection.exchange()


class Mqtt:
    """A client that publishes with QoS 1, and can receive short messages on one topic."""

    def __init__(self, network, topic=None, on_message=None):
        self.socket = network.scope.enter_context(socket.create_connection(("127.0.0.1", network.mqtt)))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.id = 0
        self.socket.sendall(b"\x10\x0c\0\4MQTT\4\2\0\0\0\0")
        if topic:
            self.socket.sendall(bytes([0x82, len(topic) + 5, 0, 1, 0, len(topic)]) + topic.encode() + b"\0")
        background(self.read, on_message)

    def read(self, on_message):
        with contextlib.suppress(OSError), self.socket.makefile("rb") as stream:
            while not on_message and stream.read1(65_536):
                time.sleep(0.02)
            while head := stream.read(2):
                body = stream.read(head[1])
                if head[0] >> 4 == 3:
                    on_message(body[2 + body[1]:])

    def publish(self, messages):
        packets = bytearray()
        for topic, payload in messages:
            self.id, size = self.id % 65_535 + 1, len(topic) + len(payload) + 4
            packets += bytes([0x32, *([size] if size < 128 else [size % 128 + 128, size >> 7]), 0, len(topic)])
            packets += topic.encode() + self.id.to_bytes(2, "big") + payload.encode()
        self.socket.sendall(packets)


class Network:
    def __init__(self, scope, validators, senders=(), block_period_ms=200, *, binary):
        """Starts the validators. `senders` are further funded accounts, which the members own in turn."""
        self.scope, self.binary, self.signer = scope, binary, InsecureSigner("secp256k1")
        self.rpc_port, self.nodes, self.api_keys, self.gateway, self.sent = port_range(validators), [], [""], None, 0
        self.metrics_ports = [free_port() for _ in range(validators + 1)]
        self.cli(f"testnet init --dir . --validators {validators} --port {port_range(validators)} "
                 f"--http.port {self.rpc_port} --block-period-ms {block_period_ms}")
        genesis = json.loads((scope.path / "genesis.json").read_text())
        members = genesis["config"]["pervade"]["members"]
        for member, account in zip(members, ACCOUNTS):
            member["accounts"].append(account.address)
        for index, sender in enumerate(senders):
            members[index % validators]["accounts"].append(sender.address)
            genesis["alloc"][sender.address] = {"balance": hex(10**21)}
        names = [f"node{index}" for index in range(validators)]
        self.api_keys = [(scope.path / name / "api-keys.txt").read_text().split()[0] for name in names]
        for directory in ".", *names:
            self.write(f"{directory}/genesis.json", genesis)
        for name, port in zip(names, self.metrics_ports):
            command = [binary, "node", "--config", "node.toml", "--metrics", f"127.0.0.1:{port}"]
            self.nodes.append(Process(scope, name, command, cwd=scope.path / name))
        self.mqtt = testkit.start_mosquitto(scope, "max_queued_messages 0\nset_tcp_nodelay true\nlog_type error")
        self.broker = f"mqtt://broker.example:{self.mqtt}"
        self.write("password", "bench\n")
        self.cli("keys new gateway.json --password password")
        self.gateway_account = "0x" + json.loads((scope.path / "gateway.json").read_text())["address"][-40:]
        self.until("the nodes", lambda: all(self.rpc("pervade_privateStatus", node=node)["isSynced"]
                                            for node in range(validators)))
        self.send(0, [(self.gateway_account, b"", 10**21)])

    def start_gateway(self, subscriptions, round_trip_ms=0, tenant_gas=None, node=0):
        owner, port = ACCOUNTS[0].address, self.rpc_port + node
        budget = f'[[tenant]]\naccount = "{owner}"\ngas = {tenant_gas}\n' if tenant_gas else ""
        self.write("gateway.toml", f'{budget}[[allow]]\nscheme = "mqtt"\nhost = "broker.example"\nport = {self.mqtt}\n'
                   f'path = "/**"\ntenants = ["{owner}"]\noperations = ["subscribe", "read", "write"]\n'
                   '[[alias]]\nhost = "broker.example"\naddress = "127.0.0.1"\n')
        if round_trip_ms:
            link = Link(port)
            link.delay, port = round_trip_ms / 2_000, link.port
        line = (f"gateway --rpc http://127.0.0.1:{port}/{self.api_keys[node]} --config gateway.toml "
                f"--key gateway.json --password password --journal-dir journal "
                f"--metrics 127.0.0.1:{self.metrics_ports[-1]}")
        self.gateway = Process(self.scope, "gateway", [self.binary, *line.split()])
        self.until("the subscriptions", lambda: self.gateway_status()["subscriptions"] >= subscriptions)
        self.devices = Mqtt(self)
        # A subscription is listed before the broker has confirmed it.
        time.sleep(2)

    def gateway_status(self):
        return json.loads(request(self.metrics_ports[-1], "/status"))

    def until(self, what, test, pause=0.2):
        def check():
            for process in filter(None, [*self.nodes, self.gateway]):
                # A process that `kill` has stopped is meant to be down.
                if process.child.returncode is None:
                    process.check()
            return test() or time.sleep(pause)
        return testkit.until(what, check, WAIT_SECONDS_MAX)

    def write(self, name, content):
        path = self.scope.path / name
        path.touch(0o600)
        path.write_text(content if isinstance(content, str) else json.dumps(content))

    def run(self, line):
        environment = os.environ | {"PERVADE_RPC": f"http://127.0.0.1:{self.rpc_port}/{self.api_keys[0]}"}
        return subprocess.run([self.binary, *line.split()], cwd=self.scope.path, env=environment,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX)

    def cli(self, line):
        """Runs a command, and returns the second word of each line by the first."""
        result = self.run(line)
        assert result.returncode == 0, f"{line[:200]}: {result.stderr}"
        rows = map(str.split, reversed(result.stdout.splitlines()))
        return {row[0].lower().strip(":"): row[1] for row in rows if len(row) > 1}

    def connect(self, node):
        return contextlib.closing(Connection(self.rpc_port + node, "/" + self.api_keys[node]))

    def batch(self, method, parameters, node=0):
        with self.connect(node) as connection:
            return [it for part in chunks(parameters, 50) for it in connection.results(encode_calls(method, part))]

    def rpc(self, method, *parameters, node=0):
        return self.batch(method, [parameters], node)[0]

    def head(self, node=0):
        return int(self.rpc("eth_blockNumber", node=node), 16)

    def metric(self, name, node=0):
        """Returns a metric of a node, or with -1 of the gateway."""
        text = request(self.metrics_ports[node], "/metrics")
        return sum(map(float, re.findall(rf"^pervade_{re.escape(name)} (\S+)$", text, re.M)))

    def send(self, member, calls):
        """Sends a transaction for each (to, data[, value]), and returns the receipts."""
        (address, secret), receipts = ACCOUNTS[member], []
        for part in chunks(calls, 2_000):
            nonce = int(self.rpc("eth_getTransactionCount", address, "pending"), 16)
            signed = [[self.signer.transaction(secret, nonce + index, *call)] for index, call in enumerate(part)]
            hashes = self.batch("eth_sendRawTransaction", signed)
            self.until("the transactions", lambda: self.rpc("eth_getTransactionReceipt", hashes[-1]), 0.05)
            receipts += self.batch("eth_getTransactionReceipt", [[it] for it in hashes])
        for receipt in receipts:
            assert receipt["status"] == "0x1", f"a transaction of member {member} has reverted: {receipt}"
        return receipts

    def await_events(self, signature, count, first):
        """Waits until the blocks from `first` on have `count` events, and returns those."""
        found, topics = [], ["0x" + keccak(signature).hex()]

        def has_all():
            nonlocal first
            blocks = range(first, self.head() + 1)
            for part in chunks(blocks, 20):
                found.extend(self.rpc("eth_getLogs", {"topics": topics, "fromBlock": hex(part[0]), "toBlock": hex(part[-1])}))
            if first // 32 < blocks.stop // 32:
                progress(f"{len(found)} of {count} events {signature.split('(')[0]}")
            first = blocks.stop
            return len(found) >= count
        self.until(f"{count} times {signature}", has_all, 1)
        return found

    def publish(self, messages, rate=10**6):
        """Publishes a list of (topic, payload), at a number per second."""
        start, size = time.time(), min(500, max(1, int(rate / 100)))
        for index, part in enumerate(chunks(messages, size)):
            sleep_until(start + index * size / rate)
            self.devices.publish(part)
            self.sent += len(part)

    def backlog(self):
        return self.sent - self.metric('gateway_messages_total{outcome="published"}', -1)

    def drain(self):
        self.until("the gateway's backlog", lambda: self.backlog() <= 0)

    def await_readers(self):
        """Waits until every node has the private messages that it may read."""
        self.drain()
        head = self.head()
        self.until("the readers", lambda: all(
            int(stream["completeBlock"], 16) >= head
            for node in range(len(self.nodes)) for stream in self.rpc("pervade_privateStatus", node=node)["streams"]))

    def stored(self):
        """Returns the compressed bytes that stay with the blocks, and the slots of the state, from a flushed copy."""
        child, copy, where = self.nodes[0].child, self.scope.path / "copy", "--datadir copy --chain genesis.json"
        child.send_signal(signal.SIGSTOP)
        os.waitpid(child.pid, os.WUNTRACED)
        shutil.copytree(self.scope.path / "node0/data/db", copy / "db")
        child.send_signal(signal.SIGCONT)
        self.cli(f"datadir prune {where} --keep 1000000000")
        rows = re.findall(r"^(\w+) +\d+ +([\d.]+) +[\d.]+$", self.run(f"datadir stats {where}").stdout, re.M)
        kept = sum(float(mib) for name, mib in rows if name not in STATE_COLUMNS and not name.startswith("history"))
        counts = self.cli(f"datadir check {where} --body-every 1000000")
        shutil.rmtree(copy)
        # The ring buffers of EIP-2935 and EIP-4788 stop growing after 8,191 entries, so they do not count.
        headers = self.batch("eth_getHeaderByNumber", [[hex(number)] for number in range(int(counts["headers"]))])
        return kept * 2**20, int(counts["slots"]) - len(headers) - len({it["timestamp"] for it in headers})
