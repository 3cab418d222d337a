"""What must hold after every step of the upgrade. The expected values come from the test's own record of the load.

Each `find_` function returns the first violation, or nothing.
"""

from collections import Counter
from functools import partial

from commands import fetch_json
from invariants import find_difference, find_wrong_amount, find_wrong_document, seconds
from load import TRANSFER_WEI
from meter import REGISTER
from waiting import Broken, Refused, eventually, until

READINGS = "every acknowledged reading is on each entitled node exactly once, and in its sink"
TRANSFERS = "every acknowledged transfer is paid exactly once"
BLOCKS = "all nodes agree on every block"
BILLS = "both parties state the same, right bill"

AGREEMENTS = "0x0000000000000000000000000000000000007105"
STATEMENT = "(bytes32,uint64,bool,bool,uint128,uint128,(int128,uint128,uint128,uint128)[])"
STATED = f"Stated(uint64,uint16,address,uint8,{STATEMENT},bytes)"
BATCH_CALLS_MAX = 50


class Checker:
    def __init__(self, network):
        self.network = network
        # The hash of each block, as the first node has reported it.
        self.hashes = {}
        # The number of blocks that each process has reported.
        self.compared_blocks = Counter()

    def check(self):
        network = self.network
        nodes = network.nodes()
        for node in nodes:
            node.await_ready()

        # Only new readings and transfers show that the whole path still works.
        now = network.clock.now()
        transfers = len(network.transfers.acknowledged)
        network.site.reporter.check()
        network.transfers.sender.check()
        until("the meters report", lambda: network.site.acknowledged_until() > now)
        last = network.site.acknowledged_until()
        until("a transfer succeeds", lambda: len(network.transfers.acknowledged) > transfers)
        recipients = list(network.transfers.acknowledged)

        for member in network.members.values():
            self.check_readings(member, last)
            if member in (network.supplier, network.customer):
                self.check_bills(member)
        head = max(node.head() for node in nodes)
        for node in nodes:
            self.check_chain(node, head, recipients)

    def check_readings(self, member, last):
        network = self.network
        for meter in network.site.meters:
            if not meter.is_private or member is network.supplier:
                check_nodes(network, member, meter, meter.times(0, last))
                check_sink(member, meter, meter.times(0, last))
            elif any(it.meter is meter and member in it.parties for it in network.agreements):
                check_nodes(network, member, meter, meter.times(network.supply_start, last))
                # A sink does not go back to the private readings that precede their agreement.
                check_sink(member, meter, meter.times(network.agreed_at, last))

        if member is network.supplier:
            eventually(READINGS, lambda: find_missed_alarm(member.sink, network.site.meters, last))

    def check_bills(self, member):
        periods = range(1, self.network.ended_periods + 1)
        for node in member.nodes():
            for agreement in self.network.agreements:
                check_agreement(node, agreement, periods)

    def check_documents(self):
        """Invoices and proves every period, on the node that was rolled back and on one from a snapshot."""
        network = self.network
        periods = range(1, network.ended_periods + 1)
        for node in network.supplier.node, network.customer.second_node:
            for agreement in network.agreements:
                eventually(BILLS, partial(find_wrong_document, node, agreement, periods))

    def check_chain(self, node, head, recipients):
        self.network.await_block(node, head)
        eventually(BLOCKS, lambda: self.compare_blocks(node, head))
        eventually(TRANSFERS, lambda: find_wrong_balance(node, recipients))

    def compare_blocks(self, node, head):
        """Raises a difference at once, because blocks are final. A restarted node reports all blocks again."""
        numbers = range(self.compared_blocks[node.process], head + 1)
        blocks = call_all(node, "eth_getBlockByNumber", [[hex(number), False] for number in numbers])
        for number, block in zip(numbers, blocks, strict=True):
            if not block:
                return f"{node.name} lacks block {number}"
            if self.hashes.setdefault(number, block["hash"]) != block["hash"]:
                raise Broken(
                    f"{BLOCKS}: block {number} is {block['hash']} on {node.name}, but {self.hashes[number]} elsewhere"
                )
        self.compared_blocks[node.process] = head + 1
        return None


def check_nodes(network, member, meter, times):
    for node in member.nodes():
        claim = f"{READINGS}: {node.name}"
        # The new release hides repeats by default, and the old one does not know the option.
        options = {"original": True} if (node.directory / "release").resolve() == network.new.resolve() else {}
        read = partial(query, node, meter, times[0], options)
        eventually(claim, lambda read=read: find_difference(meter, times, read(), gaps=[]))


def check_sink(member, meter, times):
    if member.sink:
        claim = f"{READINGS}: the sink of {member.name}"
        eventually(claim, lambda: find_difference(meter, times, member.sink.readings(meter), gaps=[]))


def check_agreement(node, agreement, periods):
    claim = f"{BILLS}: agreement {agreement.id} on {node.name}"
    eventually(claim, lambda: find_wrong_amount(node, agreement, periods))
    for period in periods:
        eventually(claim, partial(find_unequal_statements, node, agreement, period))


def query(node, meter, first, options):
    """Returns a node's readings as pairs of a time and a value, and raises if one is there twice."""
    readings = Counter()
    criteria = {"source": meter.thing, "fromBlock": "earliest", "fromTimeMs": hex(1_000 * first)} | options
    while criteria:
        page = node.rpc("pervade_getObservations", criteria)
        values = [it["observation"] for it in page["observations"]]
        readings.update((seconds(it["timeMs"]), int(it["value"])) for it in values if it["iri"] == REGISTER)
        criteria = page.get("next") and criteria | {"cursor": page["next"], "toBlock": page["toBlock"]}

    if doubled := [reading for reading, count in readings.items() if count > 1]:
        raise Broken(f"{READINGS}: {node.name} has these readings of {meter.id} twice: {doubled}")
    return set(readings)


def find_missed_alarm(sink, meters, last):
    for meter in meters:
        if missed := meter.alarms(last) - sink.alarms(meter):
            return f"the supplier's sink lacks the alarms of {meter.id} at {sorted(missed)}"
    return None


def find_wrong_balance(node, recipients):
    balances = call_all(node, "eth_getBalance", [[recipient, "latest"] for recipient in recipients])
    wrong = {it: balance for it, balance in zip(recipients, balances, strict=True) if int(balance, 16) != TRANSFER_WEI}
    return wrong and f"{node.name} has the balances {wrong} instead of {TRANSFER_WEI:#x}"


def find_unequal_statements(node, agreement, period):
    """Reads the contract's logs, because a ruling of the arbiter would also settle a period at the right amount."""
    topics = [node.rpc("web3_sha3", f"0x{STATED.encode().hex()}"), f"0x{agreement.id:064x}", f"0x{period - 1:064x}"]
    logs = node.rpc("eth_getLogs", {"address": AGREEMENTS, "fromBlock": "earliest", "topics": topics})
    parties = {log["topics"][3] for log in logs}
    statements = {statement_of(log) for log in logs}
    if len(parties) != 2 or len(statements) != 1:
        return f"in period {period}, {len(parties)} parties have made the statements {sorted(statements)}"
    return None


def statement_of(log):
    # The data has the stage, and then the offsets of the statement and of the basis that follows it.
    data = bytes.fromhex(log["data"].removeprefix("0x"))
    start = int.from_bytes(data[32:64])
    end = int.from_bytes(data[64:96])
    return data[start:end].hex()


def call_all(node, method, parameters):
    """Calls a method once for each list of parameters, in batches."""
    results = []
    for start in range(0, len(parameters), BATCH_CALLS_MAX):
        batch = enumerate(parameters[start : start + BATCH_CALLS_MAX])
        calls = [{"jsonrpc": "2.0", "id": number, "method": method, "params": params} for number, params in batch]
        for response in sorted(fetch_json(node.url(), calls), key=lambda it: it["id"]):
            if "error" in response:
                raise Refused(f"{method} on {node.name}: {response['error']['message']}")
            results.append(response["result"])
    return results
