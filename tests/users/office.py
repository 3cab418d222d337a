"""Times the tables of agreements and bills. The parties state the bills themselves, so no readings are needed.

No party belongs to the node's member, whose agent would otherwise keep searching for the readings behind those bills.
"""
import json
import os
import signal
import statistics
import time
from unittest.mock import patch

from agreements import AGREEMENTS, Agreements
from eth_abi import decode
from eth_utils.abi import get_abi_input_types
from fleets import Trucks
from network import ACCOUNTS, RpcError, chunks, cpu_seconds, peak_mib, progress
from signing import calldata
from testkit import ROOT, until

CALL_SECONDS_MAX = 1
CALLS = 5
# The time after which the first list after a restart counts as missing.
RESTART_SECONDS_MAX = 60
# On a busy machine, a development build can exceed the default limit for a review.
SETTINGS = {"PERVADE_RPC_EVMTIMEOUT": "120s"}
CUSTOMER, SUPPLIER = 1, 2
TITLES = [f"{load} to {town}" for load in ("Milk", "Fish", "Vaccines", "Flowers") for town in ("Berlin", "Köln")]
COMPANY = {"street": "Kai 1", "postalCode": "20457", "city": "Hamburg", "country": "DE", "vatId": "DE123456789"}
INVOICE = {"vatPercent": "19", "seller": COMPANY | {"name": "Nordfrost"}, "buyer": COMPANY | {"name": "Freshmart"}}
ABI = json.loads((ROOT / "sdk/python/pervade_client/interfaces.json").read_text())["IAgreements"]
FUNCTIONS = {entry["name"]: entry for entry in ABI if entry["type"] == "function"}
OFFER_FIELDS = [field["name"] for field in FUNCTIONS["propose"]["inputs"][0]["components"]]
# Of each ten agreements, this many are accepted, settled and paid.
ACCEPTED, SETTLED, PAID = 9, 7, 4


def call(name, *values, wei=0):
    return AGREEMENTS, calldata(name, get_abi_input_types(FUNCTIONS[name]), *values), wei


def variant(offer, number):
    """Returns an offer as the supplier's, with a hash of its own."""
    fields = dict(zip(OFFER_FIELDS, offer))
    supplier = ACCOUNTS[SUPPLIER].address
    expiry, *timing = fields["timing"]
    fields.update(proposer=supplier, supplier=supplier, payees=[supplier], timing=(expiry + number, *timing))
    return tuple(fields.values())


def try_list(network):
    """Returns the first page of agreements, unless the node is still reading them."""
    try:
        return network.rpc("pervade_getAgreements", {})
    except RpcError as error:
        if "still reading" not in str(error):
            raise


def cents_of(number):
    return 1 + number * 7_919 % 100


def fill(network, count):
    """Makes agreements from one reviewed offer for each title, and returns their device."""
    trucks = Trucks(network, 1).add_public()
    drafts = Agreements(network, trucks)
    end = int(time.time()) - 3_600
    _, file, _ = drafts.shipment(0, end - 3_600, end)
    proposals = []
    for number, title in enumerate(TITLES):
        details = {"title": title, "orderReference": f"PO-{number}", "invoice": INVOICE, "expiry": "+1d"}
        *setup, (_, data, deposit) = drafts.draft(CUSTOMER, file | details)
        # This deploys the terms, but names no agent, which would state other bills.
        network.send(0, [it for it in setup if (it[0] or "").lower() != AGREEMENTS])
        types = get_abi_input_types(FUNCTIONS["propose"])
        proposals.append((*decode(types, data[4:]), deposit))

    for numbers in chunks(range(1, count + 1), 500):
        offers, acceptances, statements, payments = [], [], {SUPPLIER: [], CUSTOMER: []}, []
        for number in numbers:
            offer, periods, *rest, deposit = proposals[number % len(proposals)]
            offer = variant(offer, number)
            statement = (bytes(31) + b"\1", end, False, True, 0, 0, [(cents_of(number), 0, 0, 0)])
            offers.append(call("propose", offer, periods, *rest, wei=deposit))
            if number % 10 < ACCEPTED:
                # All these offers are for one truck and time, so the customer claims nothing.
                acceptances.append(call("accept", offer, periods, (0, []), wei=deposit))
            if number % 10 < SETTLED:
                for member, calls in statements.items():
                    calls.append(call("state", offer, 0, ACCOUNTS[member].address, 0, statement, b""))
            if number % 10 < PAID:
                payments.append(call("recordPayment", offer, 0, 0, 0, ""))
        network.send(SUPPLIER, offers)
        network.send(CUSTOMER, acceptances + statements[CUSTOMER])
        network.send(SUPPLIER, statements[SUPPLIER] + payments)
        # An office has its lists open while it works.
        network.until("the table", lambda: try_list(network), 0)
        progress(f"{numbers[-1]} agreements")
    return "0x" + trucks.names[0].hex()


def timed(network, method, query):
    """Returns a page, and the median seconds of a call: on the clock, and of the node's CPU."""
    clock, cpu = [], []
    for _ in range(CALLS):
        started, used = time.time(), cpu_seconds(network.nodes[0])
        page = network.rpc(method, query)
        clock.append(time.time() - started)
        cpu.append(cpu_seconds(network.nodes[0]) - used)
    return page, statistics.median(clock), statistics.median(cpu)


def restart(network):
    """Returns the first page after a restart, and the seconds from the node's first answer until then."""
    [node] = network.nodes
    node.kill(signal.SIGTERM)
    with patch.dict(os.environ, SETTINGS):
        node.start()
    network.until("the node", network.head, 0)
    started = time.time()
    page = until("the first list after a restart", lambda: try_list(network), RESTART_SECONDS_MAX)
    return page, time.time() - started


def office(start, agreements=20_000):
    with patch.dict(os.environ, SETTINGS):
        network = start(1)
    device = fill(network, agreements)
    numbers = range(1, agreements + 1)
    offered = [it for it in numbers if it % 10 >= ACCEPTED]
    settled = [it for it in numbers if it % 10 < SETTLED]
    unpaid = [it for it in settled if it % 10 >= PAID]

    first = network.until("the table", lambda: try_list(network), 0)
    [totals] = first["totals"]
    cents = [int(totals[name].replace(".", "")) for name in ("due", "unpaid")]
    assert cents == [sum(map(cents_of, it)) for it in (settled, unpaid)] and first["omitted"] == 0, first

    customer, supplier = ACCOUNTS[CUSTOMER].address, ACCOUNTS[SUPPLIER].address
    invoice = network.rpc("pervade_getBills", {"agreement": 1})["bills"][0]["invoiceNumber"]
    # Each query has the agreements that it must find.
    queries = {
        "newest": ({}, numbers),
        "1,000 rows": ({"limit": 1_000}, numbers),
        "search for a title": ({"search": "milk köln"}, [it for it in numbers if it % len(TITLES) == 1]),
        "search for an order": ({"search": "PO-2"}, [it for it in numbers if it % len(TITLES) == 2]),
        "search for an invoice": ({"search": invoice}, [1]),
        "search for a party": ({"search": customer}, numbers),
        "one agreement": ({"agreement": 1}, [1]),
        "of a device": ({"device": device}, numbers),
        "offered": ({"status": "offered"}, offered),
        "in force": ({"status": "active"}, [it for it in numbers if SETTLED <= it % 10 < ACCEPTED]),
        "ended": ({"status": "ended"}, settled),
        "of a company": ({"account": supplier}, numbers),
        "as the supplier": ({"account": supplier, "role": "supplier"}, numbers),
        "as the customer": ({"account": customer, "role": "customer"}, numbers),
        "waiting": ({"account": customer, "waiting": True}, offered),
        "unpaid": ({"payment": "unpaid"}, unpaid),
        "paid": ({"payment": "paid"}, [it for it in settled if it % 10 < PAID]),
        "overdue": ({"payment": "overdue"}, []),
        "held": ({"isHeld": True}, []),
        **{f"by {it}": ({"sort": it}, numbers) for it in ("start", "title", "party", "amount", "dueDate")},
    }
    slow, cpu_max = [], 0
    for table, rows in ("Agreements", set(numbers)), ("Bills", set(settled)):
        method = f"pervade_get{table}"
        following = {"sort": "amount", "cursor": network.rpc(method, {"sort": "amount", "limit": 1})["next"]}
        for name, (query, expected) in (queries | {"a further page": (following, numbers)}).items():
            page, seconds, cpu = timed(network, method, query)
            name = f"{table.lower()}, {name}"
            yield f"{name}: ms (at most {1_000 * CALL_SECONDS_MAX:,})", 1_000 * seconds
            assert page["count"] == len(rows.intersection(expected)), f"{name} finds {page['count']} rows"
            slow += [name] * (seconds > CALL_SECONDS_MAX)
            cpu_max = max(cpu_max, cpu)
    yield "the most CPU ms of the node for any of these", 1_000 * cpu_max
    yield "peak MiB of the node", peak_mib(network.nodes[0])

    try:
        page, seconds = restart(network)
        yield "first list after a restart: ms", 1_000 * seconds
        assert page == first, "the restart has changed the list"
    except TimeoutError:
        slow.append("the first list after a restart")
    assert not slow, f"too slow: {'; '.join(slow)}"
