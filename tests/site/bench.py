#!/usr/bin/env python3
"""Measures a gateway at a remote site: its traffic, writes, CPU time and delays.

It starts a development node, Mosquitto, and a proxy that counts and delays the link. The gateway is the `pervade-gateway`
next to the binary. Every phase fails unless all of its messages reach the chain.
"""
import argparse
import json
import os
import queue
import random
import re
import statistics
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "kit"))
import testkit
from link import Link, background
from testkit import ROOT, Process, Scope, free_port, start_mosquitto

MAPPING = ROOT / "contracts/models/climate/json-sensor.mapping.json"
OWNER = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"
THINGS = f"0x{0x7101:040x}"
DAY = 86_400


def until(what, condition):
    return testkit.until(what, condition, seconds=300)


class Site:
    """The processes of one phase. The node's embedded gateway serves another member's fleet."""

    def __init__(self, binary, block_period, scope):
        self.binary, self.scope, self.gateway, self.publishers = binary, scope, None, {}
        self.program = binary.with_name("pervade-gateway")
        self.dir, self.metrics, port = scope.path, free_port(), free_port()
        self.mqtt = start_mosquitto(scope, "max_queued_messages 0\nset_tcp_nodelay true\nlog_type error")
        self.url, self.broker, self.link = f"http://127.0.0.1:{port}", f"mqtt://127.0.0.1:{self.mqtt}", Link(port)
        self.spawn(binary, "-q", "node", "--dev", "--datadir", "node", "--dev.period", block_period, "--dev.gaslimit", 200_000_000,
                   "--http.port", port, "--ws.port", port, "--gateway.allow", self.broker)
        until("the node", lambda: self.rpc("eth_chainId"))
        (self.dir / "password").touch(0o600)
        (self.dir / "password").write_text("bench\n")
        self.cli("keys", "new", "key.json", "--password", "password")
        self.account = "0x" + json.loads((self.dir / "key.json").read_text())["address"]
        self.transact(self.account, "0x", ether=1_000)
        self.contract = self.transact(None, "0x" + (ROOT / "tests/contracts/Reflex.hex").read_text().strip())["contractAddress"]

    def spawn(self, *command, stdout=None, **options):
        return Process(self.scope, Path(command[0]).name, command, text=True, stdout=stdout, stderr=None, **options).child

    def cli(self, *arguments):
        environment = {**os.environ, "PERVADE_RPC": self.url}
        return subprocess.check_output([self.binary, *map(str, arguments)], cwd=self.dir, env=environment, text=True)

    def rpc(self, method, *params):
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
        response = json.load(urllib.request.urlopen(urllib.request.Request(self.url, body, {"content-type": "application/json"})))
        return response["result"] if "result" in response else sys.exit(f"{method}: {response}")

    def send(self, to, data, **fields):
        return self.rpc("eth_sendTransaction", {"from": OWNER, "to": to, "data": data, **fields})

    def transact(self, to, data, ether=0):
        sent = self.send(to, data, value=hex(ether * 10**18))
        return until("a receipt", lambda: self.rpc("eth_getTransactionReceipt", sent))

    def encode(self, signature, *words):
        return self.rpc("web3_sha3", "0x" + signature.encode().hex())[:10] + "".join(word[2:].rjust(64, "0") for word in words)

    def call(self, to, signature, *words, ether=0):
        self.transact(to, self.encode(signature, *words), ether)

    def add_fleet(self, name, *options):
        self.cli("fleet", "add", f"urn:{name}:{{{{ID}}}}", "--mqtt", f"{self.broker}/{name}", "--device-field", "$.id",
                 "--mapping", MAPPING, "--admit", 100_000, *options)

    def add_thing(self, name, *options):
        printed = self.cli("thing", "add", f"urn:{name}", "--gateway", self.account, "--no-check", *options)
        thing = re.search(r"^thing .*(0x[0-9a-f]{64})", printed, re.M)[1]
        self.call(THINGS, "grant(bytes32,address,uint8,uint64)", thing, self.contract, "0xf", hex(2**64 - 1))
        return thing

    def add_valve(self, name):
        form = {"href": f"{self.broker}/valve/{name}", "op": "writeproperty"}
        (self.dir / "valve.json").write_text(json.dumps({
            "@context": "https://www.w3.org/2022/wot/td/v1.1", "id": f"urn:valve:{name}", "title": "Valve", "security": "none",
            "securityDefinitions": {"none": {"scheme": "nosec"}}, "properties": {"open": {"type": "boolean", "forms": [form]}}}))
        return self.add_thing(f"valve:{name}", "--description", "valve.json")

    def start_gateway(self, delay_ms):
        if self.gateway:
            self.gateway.terminate()
            self.gateway.wait()
        batch = f"[batch]\ndelay_ms = {delay_ms}\n" if delay_ms else ""
        (self.dir / "gateway.toml").write_text(f"{batch}[[tenant]]\naccount = '{OWNER}'\ngas = 1_000_000_000_000\n")
        self.gateway, self.sent = self.spawn(
            self.program, "--rpc", f"http://127.0.0.1:{self.link.port}", "--key", "key.json", "--password", "password",
            "--journal-dir", "journal", "--config", "gateway.toml", "--allow", self.broker, "--tenants", OWNER,
            "--metrics", f"127.0.0.1:{self.metrics}", env={**os.environ, "RUST_LOG": "error"}), 0
        until("the subscriptions", lambda: (status := self.status())["subscriptions"] == 2 and not status["lookups"])

    def page(self, name):
        return urllib.request.urlopen(f"http://127.0.0.1:{self.metrics}/{name}").read().decode()

    def status(self):
        return json.loads(self.page("status"))

    def publish(self, topic, count, devices=1, seconds=0):
        """Publishes messages of 55 bytes, evenly over a period."""
        if topic not in self.publishers:
            command = "mosquitto_pub", "-h", "127.0.0.1", "-p", self.mqtt, "-q", 1, "-t", topic, "-l", "--nodelay"
            self.publishers[topic] = self.spawn(*command, stdin=subprocess.PIPE).stdin
        started = time.monotonic()
        for number in range(count):
            values = f'"temperature":{random.uniform(10, 30):.2f},"humidity":{random.uniform(30, 70):.1f}'
            print(f'{{"id":"room-{number % devices:05}",{values}}}', file=self.publishers[topic], flush=True)
            time.sleep(max(0, started + seconds * (number + 1) / count - time.monotonic()))
        if topic != "other":
            self.sent += count

    def drain(self):
        until(f"{self.sent} published messages", lambda: f'{{outcome="published"}} {self.sent}\n' in self.page("metrics"))

    def proc(self, name, field):
        return int(re.search(rf"^{field}:\s*(\d+)", Path(f"/proc/{self.gateway.pid}/{name}").read_text(), re.M)[1])

    def cost(self, work):
        """Returns the bytes on the link, the bytes written and the CPU seconds of the gateway during `work`."""
        def counters():
            ticks = Path(f"/proc/{self.gateway.pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
            return self.link.bytes, self.proc("io", "write_bytes"), sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
        before = counters()
        work()
        return [after - start for start, after in zip(before, counters())]


def small_site(site, options):
    period, settle = options.period, min(options.period, 20)
    site.start_gateway(period * 1_000)
    # A device's first message enrolls it, and its second has it looked up.
    for _ in range(2):
        site.publish("site", 10, 10)
        site.drain()
    time.sleep(settle)
    yield "Small site, idle: MB a day", site.cost(lambda: time.sleep(period))[0] * DAY / period / 1e6
    yield "Small site: MiB of memory", site.proc("status", "VmRSS") / 1024

    def one_period():
        site.publish("site", 10, 10, period)
        site.drain()
    traffic, written, _ = site.cost(one_period)
    yield "Small site: MB a day", traffic * DAY / period / 1e6
    yield "Small site: MB written a day", written * DAY / period / 1e6
    background(site.publish, "other", options.devices, options.devices, period)
    yield "Small site, another member is busy: MB a day", site.cost(one_period)[0] * DAY / period / 1e6
    site.link.cut()
    until("the outage", lambda: site.status()["problem"])
    site.link.is_up = True
    reconnect = lambda: (until("the link", lambda: not site.status()["problem"]), time.sleep(settle / 4))
    yield f"Reconnection with {options.devices:,} foreign devices: kB", site.cost(reconnect)[0] / 1e3


def large_site(site, options):
    count, devices = options.messages, options.devices
    site.start_gateway(0)
    site.publish("site", devices, devices)
    site.drain()
    _, written, cpu = site.cost(lambda: (site.publish("site", count, devices, count / options.rate), site.drain()))
    yield f"At {options.rate:,}/s: bytes written per message", written / count
    yield f"At {options.rate:,}/s: µs of CPU per message", cpu / count * 1e6

    commands, site.link.delay = queue.Queue(), 0.025
    valve = site.spawn("mosquitto_sub", "-h", "127.0.0.1", "-p", site.mqtt, "-t", "valve/+", stdout=subprocess.PIPE)
    background(lambda: [commands.put(time.monotonic()) for _ in valve.stdout])

    def reflex():
        started = time.monotonic()
        site.publish("sensor", 1)
        return (commands.get(timeout=300) - started) * 1e3
    yield "50 ms away: ms from reading to contract to device", statistics.median(time.sleep(1) or reflex() for _ in range(9))
    site.drain()
    site.link.cut()
    site.publish("site", count, devices)
    until("the backlog", lambda: site.status()["messages"] == count)
    site.link.is_up = True
    until("the first batch", lambda: site.status()["messages"] < count)
    yield f"50 ms away: ms for the same behind {count:,} messages", reflex()
    site.drain()
    yield "50 ms away: messages/s of a backlog", count / (time.monotonic() - site.link.connected_at)

    site.link.delay = 0
    calls = [site.encode("close(bytes32[20])", *(site.add_valve(f"{group}-{n}") for n in range(20))) for group in range(5)]
    time.sleep(5)
    site.link.delay, started = 0.025, time.monotonic()
    for data in calls:
        site.send(site.contract, data, gas=hex(16_000_000))
    yield "50 ms away: ms for 100 commands to 100 devices", (max(commands.get(timeout=300) for _ in range(100)) - started) * 1e3


def measure(phase, block_period, options):
    # /tmp can be in memory, where writes are not counted.
    with Scope(ROOT / "target") as scope:
        site = Site(options.binary.resolve(), block_period, scope)
        site.add_fleet("other")
        site.add_fleet("site", "--gateway", site.account, "--no-check")
        sensor = site.add_thing("sensor", "--mqtt", f"{site.broker}/sensor", "--mapping", MAPPING)
        site.call(THINGS, "fund(address)", site.contract, ether=100)
        site.call(site.contract, "connect(bytes32,bytes32)", sensor, site.add_valve("main"), ether=100)
        results = {"Program: MB": site.program.stat().st_size / 1e6}
        for name, value in phase(site, options):
            print(f"{name}: {value:,.1f}", file=sys.stderr)
            results[name] = value
        return results


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the `pervade` binary")
    parser.add_argument("--period", type=int, default=60, help="seconds between the messages of each of the small site's ten devices")
    parser.add_argument("--devices", type=int, default=2_000, help="devices of the large site and of the other member")
    parser.add_argument("--messages", type=int, default=10_000, help="messages under load and in the backlog")
    parser.add_argument("--rate", type=int, default=1_000, help="messages per second under load")
    options = parser.parse_args()
    testkit.require_optimized(options.binary)
    os.environ["PATH"] += ":/usr/sbin"
    (ROOT / "target").mkdir(exist_ok=True)
    results = measure(small_site, "1s", options) | measure(large_site, "50ms", options)
    for name, value in results.items():
        print(f"{name:60}{value:12,.1f}")


if __name__ == "__main__":
    main()
