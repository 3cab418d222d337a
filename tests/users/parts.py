"""The measurements. Each gets a function that starts a network, yields its figures, and fails if a result is wrong.

The other parameters are sizes, which the command line can replace.
"""
import bisect
import random
import statistics
import threading
import time

import release_0_2
from agreements import Agreements
from fleets import HUMIDITY, Meters, Trucks
from network import Mqtt, RpcError, chunks, cpu_seconds, peak_mib, progress, sleep_until
from office import office
from signing import calldata, keccak, raw
from testkit import ROOT

DAY, QUARTER_HOUR, CUSTOMERS = 86_400, 900, (1, 2, 3)
# A gas budget per minute that never binds. The default of release 0.2.0 would hide what a part measures.
AMPLE_GAS = 10**12
# The delay of the gateway or of a reader at which a sustained run fails. Batches are committed every five seconds.
DELAY_SECONDS_MAX = 30


def agreements_of(network, devices):
    return (release_0_2.Measurements if network.is_release_0_2 else Agreements)(network, devices)


def recent_reports(trucks, count):
    """Returns `count` messages of trucks that have reported once a minute until now."""
    now, size = time.time(), len(trucks.all)
    return [trucks.report(index % size, now - 60 * (count - index) / size) for index in range(count)]


def check_count(found, sent):
    assert found == sent, f"{sent} readings were sent, but a query finds {found}"


def keys(start, devices=1_000_000):
    network = start(1)
    if network.is_release_0_2:
        trucks = Trucks(network, min(devices, 1_000))
        devices = bisect.bisect(trucks.all, False, key=lambda last: network.run(
            trucks.add_command(last, "--private", range(last + 1))).returncode != 0)
    else:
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
    network.start_gateway(len(trucks.fleets))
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
    network.start_gateway(len(meters.fleets))
    now = int(time.time()) // QUARTER_HOUR * QUARTER_HOUR
    first, *times = range(now - days * DAY, now + 1, QUARTER_HOUR)
    network.publish([meters.report(it, first, is_idle=True) for it in meters.all])
    for part in chunks(times, readings):
        network.publish([meters.report(it, *part) for it in meters.all])
        network.until("the gateway", lambda: network.backlog() < 20_000)
    network.await_readers()
    progress(f"stored {network.sent} messages")
    # The readings after the period precede the agreement, so that the parties bill only once.
    agreements, end = agreements_of(network, meters), int(time.time()) + 25 if network.is_release_0_2 else now
    network.publish([meters.report(it, *range(end + 1, end + 5), is_idle=True) for it in meters.all])
    network.await_readers()
    agreements.supply(first, end)
    accepted, before = agreements.accepted
    agreements.settle(1)
    spent = cpu_seconds(network.nodes[1]) - before
    yield "billing private meters: µs per stored message", 1e6 * spent / network.sent
    yield "the same: µs per reading of both counters", 1e6 * spent / (devices * len(times))
    yield "the same: seconds until the parties agree", time.time() - max(end, accepted)
    yield "the same: seconds for the draft", agreements.draft_seconds
    yield "the same: peak MiB of a node", max(map(peak_mib, network.nodes))


def month(start, devices=10_000, days=30, readings=96):
    return billing(start, devices, days, readings)


def shipments_under_way(network, devices, minutes, gateway_node=0):
    """Returns public trucks that have each had an agreement for some minutes, and have sent one message."""
    trucks, began = Trucks(network, devices).add_public("--no-latest"), int(time.time()) - 60 * minutes
    network.start_gateway(1, tenant_gas=AMPLE_GAS, node=gateway_node)
    agreements_of(network, trucks).ship(trucks.all, began, began + 60 * minutes + 4 * 3_600)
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
    # The state and the index are written in the background.
    time.sleep(2)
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


def shipment(start):
    network, count = start(2), 5
    trucks = Trucks(network, count + 1).add_public("--no-latest")
    network.start_gateway(1)
    agreements, began = agreements_of(network, trucks), int(time.time())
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
    # The cost of release 0.2.0 grows with the age of an agreement, even without readings.
    trucks = shipments_under_way(network, devices, 3 * DAY // 60, gateway_node=2)
    network.publish(recent_reports(trucks, devices))
    network.drain()
    time.sleep(5)
    now, before = time.time(), list(map(cpu_seconds, network.nodes))
    count = devices * seconds // 60
    network.publish([trucks.report(it % devices, now + 60 * it / devices) for it in range(count)], devices / 60)
    supplier, customer, _, other = (cpu_seconds(it) - old for it, old in zip(network.nodes, before))
    yield f"{devices:,} open public agreements: % of a core at the supplier", 100 * (supplier - other) / seconds
    yield "the same: at the customer", 100 * (customer - other) / seconds


def control(start, devices=3_000, seconds=20, rate=1_000):
    network = start(4)
    trucks = Trucks(network, devices, curve=None).add_public()
    code = bytes.fromhex((ROOT / "tests/contracts/Echo.hex").read_text())
    [receipt] = network.send(0, [(None, release_0_2.creation_code("Echo") if network.is_release_0_2 else code)])
    contract, gateway = receipt["contractAddress"], f"--gateway {network.gateway_account} --no-check"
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
    load.start()
    while load.is_alive():
        sent.append(time.time())
        probe.publish([("sensor", f'{{"t":1,"h":{len(sent)},"lat":1,"lon":1}}')])
        time.sleep(random.uniform(0.13, 0.21))
    network.until("the last command", lambda: len(sent) in arrived)
    # If a newer command replaces one, its time runs until the newer one arrives.
    delays = sorted(min(at for number, at in arrived.items() if number > index) - began
                    for index, began in enumerate(sent))
    yield "reading to contract to device, under load: median ms", 1_000 * statistics.median(delays)
    yield "the same: 99th percentile", 1_000 * delays[len(delays) * 99 // 100]


def sustain(network, devices, began, seconds, interval, report):
    """Lets each device report once per interval, and checks that neither the gateway nor a reader falls behind."""
    size, delays, processes = len(devices.all), [], [*network.nodes, network.gateway]
    sleep_until(began)
    before, gas = list(map(cpu_seconds, processes)), network.metric("gas_total")
    for second in range(seconds):
        due = range(second * size // interval, (second + 1) * size // interval)
        messages = [report(index % size, began + index * interval / size) for index in due]
        sleep_until(began + second + 1)
        network.publish(messages)
        if second % 7 == 6:
            gateway = time.time() - began - (network.sent - network.backlog()) * interval / size
            delays.append(max(gateway, *(network.metric("private_missing_seconds", it) for it in CUSTOMERS)))
        if second % 60 == 59:
            progress(f"delay {delays[-1]:.0f} s, peak MiB {[round(peak_mib(it)) for it in processes]}")
    network.await_readers()
    owner, *customers, gateway = (1e6 * (cpu_seconds(it) - old) / network.sent for it, old in zip(processes, before))
    late = max(delays[len(delays) // 2:])
    yield "messages", network.sent
    yield "longest delay in the second half, seconds", late
    yield "gas per message, with any statements", (network.metric("gas_total") - gas) / network.sent
    yield "µs per message: the gateway", gateway
    yield "µs per message: the owner's node", owner
    yield "µs per message: the three customers' nodes", sum(customers)
    for name, nodes in ("the owner", [0]), ("its customer", CUSTOMERS):
        stored = sum(network.metric("private_store_bytes", it) for it in nodes)
        yield f"bytes per message at {name}", stored / network.sent
    assert late <= DELAY_SECONDS_MAX, "the network does not keep up"


def check_customers(network, devices):
    """Checks that each customer has every reading of its own devices, and no other."""
    for customer in CUSTOMERS:
        own = devices.fleets[(customer - 1) % len(devices.fleets)]
        check_count(devices.count(customer, [own]), sum(devices.sequences[customer - 1::len(CUSTOMERS)]))
        for device in range(len(CUSTOMERS)):
            query = {"fleet": devices.fleet(device), "source": "0x" + devices.names[device].hex()}
            try:
                found = network.rpc("pervade_getObservations", query, node=customer)["observations"]
            except RpcError:
                found = []
            assert bool(found) == (device == customer - 1), f"member {customer} has {found} of device {device}"
    yield "peak MiB of a node", max(map(peak_mib, network.nodes))
    yield "peak MiB of the gateway", peak_mib(network.gateway)


def utility(start, devices=1_000_000, seconds=1_800):
    network = start(4)
    senders = range(min(devices, devices * seconds // QUARTER_HOUR))
    meters = Meters(network, devices).add_private(len(CUSTOMERS), senders)
    meters.grant(CUSTOMERS)
    network.start_gateway(len(CUSTOMERS))
    yield from sustain(network, meters, time.time(), seconds, QUARTER_HOUR, meters.report)
    yield from check_customers(network, meters)


def carrier(start, devices=20_000, seconds=1_800):
    assert seconds >= 180, "a trip takes at least 180 seconds"
    network = start(4)
    trucks = Trucks(network, devices).add_private()
    network.start_gateway(1)
    agreements, now = Agreements(network, trucks, len(CUSTOMERS)), int(time.time())
    for _ in range(3):
        agreements.draft(*agreements.shipment(0, now, now + seconds)[:2])
    # The trips start once all agreements should be in force. Each truck has reported once by then.
    began = now + 10 + int(devices * (1.5 * agreements.draft_seconds + 0.02))
    progress(f"the trucks start in {began - now} s")
    end = began + seconds + DELAY_SECONDS_MAX
    agreements.ship(trucks.all, began + 60, end)
    yield "agreements concluded per second", devices / (time.time() - now)
    yield from sustain(network, trucks, began, seconds, 60,
                       lambda truck, at: trucks.report(truck, at, has_arrived=at >= began + seconds - 60))
    agreements.settle(devices)
    yield "seconds from the last arrival until all have settled correctly", time.time() - began - seconds
    yield from check_customers(network, trucks)


COMPARED = [keys, private, billing, public, backlog, shipment, watching, control]
SUSTAINED = [utility, carrier, month, office]
