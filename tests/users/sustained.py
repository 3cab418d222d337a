"""The parts in which an owner's private devices report in real time, and three customers are billed for them."""
import collections
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from agreements import Agreements
from fleets import QUARTER_HOUR, READINGS_PER_DAY, Meters, Trucks, check_count
from network import AFTERMATH_SECONDS, peak_mib, progress, sleep_until, stopwatch

# The members that are customers. The devices take turns among them.
CUSTOMERS = (1, 2, 3)
# The delay of a reading at which a run fails. Batches are committed every five seconds.
DELAY_SECONDS_MAX = 30
POLL_SECONDS = 0.5
# An ample time to offer and accept a drafted shipment.
SIGNING_SECONDS = 0.015

Report = collections.namedtuple("Report", "device time")


def customer_of(device):
    return CUSTOMERS[device % len(CUSTOMERS)]


class Schedule:
    """The times at which devices report, one after another and each once per interval."""

    def __init__(self, devices, began, interval, reports):
        self.devices, self.began, self.interval = devices, began, interval
        self.seconds = interval * reports
        progress(f"the devices start in {began - time.time():.0f} s")

    def due_in(self, second):
        size, interval = len(self.devices.all), self.interval
        indexes = range(second * size // interval, (second + 1) * size // interval)
        return [Report(index % size, self.began + index * interval / size) for index in indexes]

    def await_start(self):
        assert time.time() < self.began, "concluding the agreements took longer than planned; raise --setup"
        sleep_until(self.began)

    def publish(self, message):
        """Publishes each second's messages at its end. `message` takes a device and a time."""
        network = self.devices.network
        for second in range(self.seconds):
            messages = [message(*it) for it in self.due_in(second)]
            sleep_until(self.began + second + 1)
            network.publish(messages)

    def longest_delay(self, customer, is_aborted):
        """Follows a customer's node, and returns an upper bound for the time until it could return a reading.

        A stream keeps the order of its messages, so this asks only for the last reading of each second, and counts
        from the first. A batch that the node has skipped shows in a metric.
        """
        network, longest = self.devices.network, 0
        for second in range(self.seconds):
            if own := [it for it in self.due_in(second) if customer_of(it.device) == customer]:
                sleep_until(self.began + second + 1)
                while not self.devices.readings(own[-1].device, customer, fromTimeMs=hex(1_000 * int(own[-1].time))):
                    if is_aborted.wait(POLL_SECONDS):
                        return None
                longest = max(longest, time.time() - own[0].time)
            if second % 5 == 0:
                longest = max(longest, network.metric("private_missing_seconds", customer))
            if second % 60 == 59:
                progress(f"customer {customer}: {longest:.0f} s late at most, {peak_mib(network.nodes[customer]):.0f} MiB")
        return longest


def sustain(schedule, message):
    """Publishes the messages of a schedule, yields their cost, and returns the longest delay of a reading."""
    network, is_aborted = schedule.devices.network, threading.Event()
    schedule.await_start()
    spent = stopwatch([*network.nodes, network.gateway])
    earlier, gas = network.sent, network.metric("gas_total")
    stored = [network.metric("private_store_bytes", node) for node in (0, *CUSTOMERS)]
    with ThreadPoolExecutor(len(CUSTOMERS)) as pool:
        delays = [pool.submit(schedule.longest_delay, it, is_aborted) for it in CUSTOMERS]
        try:
            schedule.publish(message)
            network.until("the last readings", lambda: all(it.done() for it in delays))
        finally:
            is_aborted.set()
    network.await_readers()

    count, late = network.sent - earlier, max(it.result() for it in delays)
    owner, *customers, gateway = (1e6 * seconds / count for seconds in spent())
    yield "messages", count
    yield "longest delay of a reading at its customer, seconds", late
    yield "gas per message, with any statements", (network.metric("gas_total") - gas) / count
    yield "µs per message: the gateway", gateway
    yield "µs per message: the owner's node", owner
    yield "µs per message: the three customers' nodes", sum(customers)
    owner, *customers = (network.metric("private_store_bytes", node) - old for node, old in enumerate(stored))
    yield "bytes per message at the owner", owner / count
    yield "bytes per message at its customer", sum(customers) / count
    return late


def check_customers(devices, late=0):
    """Checks that each customer has got every reading of its own devices in time, and no other."""
    network = devices.network
    yield "peak MiB of a node", max(map(peak_mib, network.nodes))
    yield "peak MiB of the gateway", peak_mib(network.gateway)
    for customer in CUSTOMERS:
        own = devices.fleets[(customer - 1) % len(devices.fleets)]
        check_count(devices.count(customer, [own]), sum(devices.reading_counts[customer - 1::len(CUSTOMERS)]))
        for device in range(len(CUSTOMERS)):
            found = devices.readings(device, customer)
            assert bool(found) == (customer_of(device) == customer), f"member {customer} has {found} of device {device}"
    assert late <= DELAY_SECONDS_MAX, f"a reading was {late:.0f} s late"


def utility(start, devices=1_000_000, interval=QUARTER_HOUR, reports=2, billed=10_000, days=30, setup=None):
    assert reports >= 2, "a meter must report before and after the period's end"
    network = start(4)
    meters = Meters(network, devices).add_private(len(CUSTOMERS))
    meters.grant(CUSTOMERS)
    network.start_gateway(len(CUSTOMERS))
    # Each customer's billed meters are spread over its fleet, so that some report while the agents bill.
    share = -(-min(billed, devices) // len(CUSTOMERS))
    fleets = [meters.all[index::len(CUSTOMERS)] for index in range(len(CUSTOMERS))]
    items = [fleet[::max(1, len(fleet) // share)][:share] for fleet in fleets]
    now = int(time.time())
    first, *times = range(now - days * READINGS_PER_DAY * interval, now + 1, interval)
    meters.upload([meter for own in items for meter in own], first, times, READINGS_PER_DAY)

    agreements = Agreements(network, meters, len(CUSTOMERS))
    schedule = Schedule(meters, int(time.time()) + (setup or 15 + billed // 50), interval, reports)
    end = schedule.began + schedule.seconds // 2
    # A last period would wait for each meter's next reading, and the default response time would end after the run.
    timing = {"periods": 2, "responseTime": f"{DELAY_SECONDS_MAX}s"}
    agreements.conclude([(customer, agreements.supply(own, first, end, interval) | timing, None)
                         for customer, own in zip(CUSTOMERS, items)])
    first_block = network.head()

    # A bill charges a cent for each 10 Wh up to the meter's last reading of the period.
    cents = {meter: None for own in items for meter in own}

    def message(meter, seconds):
        result = meters.report(meter, seconds)
        if meter in cents and int(seconds) <= end:
            cents[meter] = meters.watt_hours[meter] // 10
        return result

    late = yield from sustain(schedule, message)
    agreements.expected = {id: sum(cents[it] for it in own) for id, own in enumerate(items, 1)}
    yield f"seconds from the period's end until {len(cents):,} meters have settled", \
        agreements.settle(len(CUSTOMERS), first_block) - end
    for id, (customer, own) in enumerate(zip(CUSTOMERS, items), 1):
        progress(f"checking the bills of customer {customer}")
        for item, meter in enumerate(own):
            bill = network.rpc("pervade_getAgreementBill", {"agreement": id, "period": 0, "item": item}, node=customer)
            found = [int(bill["amounts"][name].replace(".", "")) for name in ("due", "held")]
            assert found == [cents[meter], 0], f"meter {meter} has the bill {bill['amounts']}, not {cents[meter]} cents"
    yield from check_customers(meters, late)


class Trips:
    """Private trucks under one agreement each. A truck's first report precedes its trip, and its last is the arrival."""

    def __init__(self, network, devices, interval, reports, setup):
        assert reports >= 3, "a trip takes at least three reports"
        self.trucks = Trucks(network, devices).add_private()
        # The terms round a frost to minutes, so they would not see that of a shorter trip.
        self.trucks.can_freeze = interval >= 60
        network.start_gateway(1)
        self.agreements = Agreements(network, self.trucks, len(CUSTOMERS))
        began = int(time.time()) + (setup or self.setup_seconds())
        self.schedule = Schedule(self.trucks, began, interval, reports)
        self.last_arrival = began + self.schedule.seconds
        self.agreements.ship(self.trucks.all, began + interval, self.last_arrival + DELAY_SECONDS_MAX)
        self.first_block = network.head()

    def setup_seconds(self):
        """Estimates the time to conclude all agreements, which must be known first because an offer names its start."""
        start, samples = int(time.time()) + 3_600, []
        for _ in range(5):
            self.agreements.draft(*self.agreements.shipment(0, start, start + 3_600)[:2])
            samples.append(self.agreements.draft_seconds)
        return 15 + int(len(self.trucks.all) * (statistics.median(samples) + SIGNING_SECONDS))

    def message(self, truck, seconds):
        return self.trucks.report(truck, seconds, has_arrived=seconds >= self.last_arrival - self.schedule.interval)

    def settle(self):
        count = len(self.trucks.all)
        settled = self.agreements.settle(count, self.first_block)
        yield f"{count:,} shipments: seconds from the last arrival until all have settled", settled - self.last_arrival


def shipments(start, devices=2_400, interval=60, setup=None):
    network = start(4)
    trips = Trips(network, devices, interval, 3, setup)
    trips.schedule.await_start()
    spent = stopwatch(network.nodes)
    trips.schedule.publish(trips.message)
    yield from trips.settle()
    time.sleep(AFTERMATH_SECONDS)
    yield "the same: CPU ms of four nodes per shipment", 1_000 * sum(spent()) / devices
    gas = trips.agreements.gas_of_steps(trips.first_block + 1)
    yield "the same: transactions of the agents per shipment", len(gas) / devices
    yield "the same: their gas per shipment", sum(gas) / devices
    yield from check_customers(trips.trucks)


def carrier(start, devices=20_000, interval=60, reports=30, setup=None):
    trips = Trips(start(4), devices, interval, reports, setup)
    late = yield from sustain(trips.schedule, trips.message)
    yield from trips.settle()
    yield from check_customers(trips.trucks, late)
