"""Times the tables of agreements and bills. The parties state the bills themselves, so no readings are needed."""
import json
import time

from agreements import AGREEMENTS, Agreements
from eth_abi import decode
from eth_utils.abi import get_abi_input_types
from fleets import Trucks
from network import ACCOUNTS, RpcError, chunks, cpu_seconds, peak_mib, progress
from signing import calldata
from testkit import ROOT

CALL_SECONDS_MAX = 1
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


def expiring_later(offer, seconds):
    """Returns an offer with another hash."""
    index = OFFER_FIELDS.index("timing")
    expiry, *rest = offer[index]
    return (*offer[:index], (expiry + seconds, *rest), *offer[index + 1:])


def cents_of(number):
    return 1 + number * 7_919 % 100


def fill(network, count):
    """Makes agreements of member 0 with member 1, from one reviewed offer for each title."""
    trucks = Trucks(network, 1).add_public()
    drafts = Agreements(network, trucks)
    end = int(time.time()) - 3_600
    _, file, _ = drafts.shipment(0, end - 3_600, end)
    proposals = []
    for number, title in enumerate(TITLES):
        details = {"title": title, "orderReference": f"PO-{number}", "invoice": INVOICE, "expiry": "+1d"}
        *setup, (_, data, deposit) = drafts.draft(1, file | details)
        # This deploys the terms, but names no agent, which would state other bills.
        network.send(0, [it for it in setup if (it[0] or "").lower() != AGREEMENTS])
        proposals.append((*decode(get_abi_input_types(FUNCTIONS["propose"]), data[4:]), deposit))

    for numbers in chunks(range(1, count + 1), 500):
        offers, acceptances, statements, payments = [], [], [[], []], []
        for number in numbers:
            offer, periods, annex, deposit = proposals[number % len(proposals)]
            offer = expiring_later(offer, number)
            statement = (bytes(31) + b"\1", end, False, True, 0, 0, [(cents_of(number), 0, 0, 0)])
            offers.append(call("propose", offer, periods, annex, wei=deposit))
            if number % 10 < ACCEPTED:
                acceptances.append(call("accept", offer, periods, wei=deposit))
            if number % 10 < SETTLED:
                for member, calls in enumerate(statements):
                    calls.append(call("state", offer, 0, ACCOUNTS[member].address, 0, statement, b""))
            if number % 10 < PAID:
                payments.append(call("recordPayment", offer, 0, 0, 0, ""))
        for member, calls in (0, offers), (1, acceptances + statements[1]), (0, statements[0] + payments):
            network.send(member, calls)
        progress(f"{numbers[-1]} agreements")


def office(start, agreements=20_000):
    network = start(1)
    fill(network, agreements)
    numbers = range(1, agreements + 1)
    settled = [it for it in numbers if it % 10 < SETTLED]
    unpaid = [it for it in settled if it % 10 >= PAID]

    def first_page():
        try:
            return network.rpc("pervade_getAgreements", {})
        except RpcError as error:
            if "still reading" not in str(error):
                raise
    before = cpu_seconds(network.nodes[0])
    page = network.until("the table", first_page, 0)
    # The node's agent uses some of this time to look for bills that match the statements.
    yield "first reading of the table: CPU seconds of the whole node", cpu_seconds(network.nodes[0]) - before
    [totals] = page["totals"]
    cents = [int(totals[name].replace(".", "")) for name in ("due", "unpaid")]
    assert cents == [sum(map(cents_of, it)) for it in (settled, unpaid)] and page["omitted"] == 0, page

    customer = ACCOUNTS[1].address
    invoice = network.rpc("pervade_getBills", {"agreement": 1})["bills"][0]["invoiceNumber"]
    # Each query has the agreements that it must find.
    queries = {
        "newest": ({}, numbers),
        "1,000 rows": ({"limit": 1_000}, numbers),
        "search for a title": ({"search": "milk köln"}, [it for it in numbers if it % len(TITLES) == 1]),
        "search for an order": ({"search": "PO-2"}, [it for it in numbers if it % len(TITLES) == 2]),
        "search for an invoice": ({"search": invoice}, [1]),
        "search for a party": ({"search": customer}, numbers),
        "offered": ({"status": "offered"}, [it for it in numbers if it % 10 >= ACCEPTED]),
        "as the customer": ({"account": customer, "role": "customer"}, numbers),
        "waiting": ({"account": customer, "waiting": True}, [it for it in numbers if it % 10 >= ACCEPTED]),
        "unpaid": ({"payment": "unpaid"}, unpaid),
        "overdue": ({"payment": "overdue"}, []),
        "held": ({"isHeld": True}, []),
        **{f"by {it}": ({"sort": it}, numbers) for it in ("start", "title", "party", "amount", "dueDate")},
    }
    for table, rows in ("Agreements", set(numbers)), ("Bills", set(settled)):
        for name, (query, expected) in queries.items():
            started = time.time()
            page = network.rpc(f"pervade_get{table}", query)
            seconds = time.time() - started
            yield f"{table.lower()}, {name}: ms (at most {1_000 * CALL_SECONDS_MAX:,})", 1_000 * seconds
            assert page["count"] == len(rows.intersection(expected)), f"{name} finds {page['count']} rows"
            assert seconds <= CALL_SECONDS_MAX
    yield "peak MiB of the node", peak_mib(network.nodes[0])
