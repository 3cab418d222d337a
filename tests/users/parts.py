"""The measurements. Each gets a function that starts a network, yields its figures, and fails if a result is wrong.

The other parameters are sizes, which the command line can replace.
"""
import random
import statistics
import threading
import time

from agreements import Agreements
from fleets import HUMIDITY, QUARTER_HOUR, Meters, Trucks, check_count
from network import AFTERMATH_SECONDS, Mqtt, cpu_seconds, peak_mib, percentile, stopwatch
from signing import calldata, keccak, raw
from testkit import ROOT

DAY = 86_400
# A gas budget per minute that never binds, so that it cannot hide what a part measures.
AMPLE_GAS = 10**12


def recent_reports(trucks, count):
    """Returns `count` messages of trucks that have reported once a minute until now."""
    now, size = time.time(), len(trucks.all)
    return [trucks.report(index % size, now - 60 * (count - index) / size) for index in range(count)]


def keys(start, devices=1_000_000):
    network = start(1)
    senders = [0, devices // 2, devices - 1]
    trucks = Trucks(network, devices).add_private(senders=senders)
    network.start_gateway(1)
    network.publish([trucks.report(it, time.time()) for it in senders])
    network.await_readers()
    check_count(trucks.count(), len(senders))
    yield "signing devices that one private fleet has accepted", devices


def private(start, devices=20_000, seconds=60):
    network = start(1)
    trucks = Trucks(network, devices).add_private()
    network.start_gateway(1)
    messages, gas = recent_reports(trucks, devices * seconds // 60), network.metric("gas_total")
    network.publish(messages, devices / 60)
    network.await_readers()
    yield "private carrier: gas per message", (network.metric("gas_total") - gas) / len(messages)
    for which in "first", "repeated":
        before = cpu_seconds(network.nodes[0])
        check_count(trucks.count(), len(messages))
        spent = cpu_seconds(network.nodes[0]) - before
        yield f"{which} hourly query of private readings: µs per message", 1e6 * spent / len(messages)


def billing(start, devices=150, days=7, readings=1):
    network = start(3)
    meters = Meters(network, devices).add_private()
    meters.grant([1])
    network.start_gateway(1)
    now = int(time.time()) // QUARTER_HOUR * QUARTER_HOUR
    first, *times = range(now - days * DAY, now + 1, QUARTER_HOUR)
    meters.upload(meters.all, first, times, readings)
    # The readings after the period precede the agreement, so that the parties bill only once.
    agreements = Agreements(network, meters)
    network.publish([meters.report(it, *range(now + 1, now + 5), is_idle=True) for it in meters.all])
    network.await_readers()
    agreements.conclude([(1, agreements.supply(meters.all, first, now), sum(meters.watt_hours) // 10)])
    accepted, before = agreements.accepted
    agreements.settle(1)
    spent = cpu_seconds(network.nodes[1]) - before
    yield "billing private meters: µs per stored message", 1e6 * spent / network.sent
    yield "the same: µs per reading of both counters", 1e6 * spent / (devices * len(times))
    yield "the same: seconds until the parties agree", time.time() - accepted
    yield "the same: seconds for the draft", agreements.draft_seconds
    yield "the same: peak MiB of a node", max(map(peak_mib, network.nodes))


def shipments_under_way(network, devices, minutes, gateway_node=0):
    """Returns public trucks that have each had an agreement for some minutes, and have sent one message."""
    trucks, began = Trucks(network, devices).add_public("--no-latest"), int(time.time()) - 60 * minutes
    network.start_gateway(1, tenant_gas=AMPLE_GAS, node=gateway_node)
    Agreements(network, trucks).ship(trucks.all, began, began + 60 * minutes + 4 * 3_600)
    network.publish([trucks.report(it, began) for it in trucks.all])
    network.drain()
    # An agent examines each new agreement.
    previous = None
    while previous != (previous := network.metric("agreements_evaluations_total")):
        time.sleep(3)
    return trucks


def public(start, devices=1_000, seconds=20, rate=1_000):
    network, count = start(1), rate * seconds
    trucks = shipments_under_way(network, devices, 1 + count // devices)
    messages, (kept, _) = recent_reports(trucks, count), network.stored()
    before, gas = cpu_seconds(network.nodes[0]), network.metric("gas_total")
    network.publish(messages, rate)
    network.drain()
    time.sleep(AFTERMATH_SECONDS)
    spent = cpu_seconds(network.nodes[0]) - before
    yield "public signed message under an agreement: µs of a validator", 1e6 * spent / count
    yield "the same: gas", (network.metric("gas_total") - gas) / count
    yield "the same: bytes kept", (network.stored()[0] - kept) / count
    check_count(trucks.count(), network.sent)


def backlog(start, devices=20_000):
    network = start(1)
    trucks = Trucks(network, devices, "secp256k1").add_public("--no-latest")
    network.start_gateway(1, round_trip_ms=50, tenant_gas=AMPLE_GAS)
    messages = recent_reports(trucks, 3 * devices)
    network.publish(messages[:devices])
    network.drain()
    started = time.time()
    network.publish(messages[devices:])
    network.drain()
    yield "backlog of signing devices, 50 ms from the node: messages/s", 2 * devices / (time.time() - started)
    check_count(trucks.count(), network.sent)


def escrow(start):
    network, count = start(2), 5
    trucks = Trucks(network, count + 1).add_public("--no-latest")
    network.start_gateway(1)
    agreements, began = Agreements(network, trucks), int(time.time())
    # The first agreement also pays for what all of them share.
    agreements.ship([count], began, began + DAY, "ether")
    network.publish([trucks.report(it, began) for it in range(count)])
    network.drain()
    (_, slots), first = network.stored(), network.head() + 1
    agreements.ship(range(count), began, began + 120, "ether")
    network.publish([trucks.report(it, time.time(), has_arrived=True) for it in range(count)])
    agreements.settle(count)
    agreements.withdraw()
    blocks = network.batch("eth_getBlockReceipts", [[hex(it)] for it in range(first, network.head() + 1)])
    steps = [it for block in blocks for it in block if it["from"].lower() != network.gateway_account.lower()]
    yield "one shipment with an escrow: gas for its whole life", sum(int(it["gasUsed"], 16) for it in steps) / count
    yield "the same: slots left afterward", (network.stored()[1] - slots) / count


def watching(start, devices=1_000, seconds=60):
    # Member 2 serves the gateway. Member 3 is no party either, so its validator shows the cost of everything else.
    network = start(4)
    trucks = shipments_under_way(network, devices, 3 * DAY // 60, gateway_node=2)
    network.publish(recent_reports(trucks, devices))
    network.drain()
    time.sleep(5)
    now, spent = time.time(), stopwatch(network.nodes)
    count = devices * seconds // 60
    network.publish([trucks.report(it % devices, now + 60 * it / devices) for it in range(count)], devices / 60)
    supplier, customer, _, other = spent()
    yield f"{devices:,} open public agreements: % of a core at the supplier", 100 * (supplier - other) / seconds
    yield "the same: at the customer", 100 * (customer - other) / seconds


def control(start, devices=3_000, seconds=60, rate=1_000, is_urgent=False):
    network = start(4)
    trucks = Trucks(network, devices, curve=None).add_public()
    code = bytes.fromhex((ROOT / "tests/contracts/Echo.hex").read_text())
    [receipt] = network.send(0, [(None, code)])
    contract = receipt["contractAddress"]
    gateway = f"--gateway {network.gateway_account} --no-check {'--urgent' if is_urgent else ''}"
    form = {"href": network.broker, "mqv:topic": "valve", "op": "writeproperty"}
    network.write("valve.json", {"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "Valve",
                                 "securityDefinitions": {"none": {"scheme": "nosec"}}, "security": "none",
                                 "properties": {"state": {"forms": [form]}}})
    sensor = network.cli(f"thing add urn:sensor --mqtt {network.broker}/sensor --mapping mapping.json {gateway} "
                         f"--grant {contract}")
    valve = network.cli(f"thing add urn:valve --description valve.json {gateway}")
    network.cli(f"thing grant urn:valve {contract} --operations write")
    names = raw(sensor["thing"]), raw(sensor["model"]), keccak(HUMIDITY), raw(valve["thing"])
    network.send(0, [(contract, calldata("connect", ["bytes32"] * 4, *names), 10**21)])
    network.start_gateway(2, tenant_gas=AMPLE_GAS)
    network.publish(recent_reports(trucks, devices))
    network.drain()
    sent, arrived = [], {}
    probe = Mqtt(network, "valve", lambda payload: arrived.setdefault(int(payload), time.time()))
    load = threading.Thread(target=network.publish, args=(recent_reports(trucks, rate * seconds), rate))
    spent = stopwatch(network.nodes)
    load.start()
    while load.is_alive():
        sent.append(time.time())
        probe.publish([("sensor", f'{{"t":1,"h":{len(sent)},"lat":1,"lon":1}}')])
        time.sleep(random.uniform(0.13, 0.21))
    network.until("the last command", lambda: len(sent) in arrived)
    # The gateway also counts the sensor's messages.
    network.sent += len(sent)
    network.drain()
    time.sleep(AFTERMATH_SECONDS)

    # If a newer command replaces one, its time runs until the newer one arrives.
    delays = [min(at for number, at in arrived.items() if number > index) - began for index, began in enumerate(sent)]
    yield f"reading to command, next to {rate:,} messages/s: median ms", 1_000 * statistics.median(delays)
    yield "the same: 99th percentile", 1_000 * percentile(delays, 99)
    yield "the same: µs of a validator per message", 1e6 * statistics.mean(spent()) / (rate * seconds)
