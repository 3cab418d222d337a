"""Times the delivery of whole messages to the example `PartsOrder`, which pays for each part that was not too hot."""
import bisect
import time
from collections.abc import Iterator

from costs import Figure, Start, spending
from eth_abi import decode, encode
from fleets import TEMPERATURE, Devices
from network import ACCOUNTS, Network, RpcError, peak_mib
from parts import AMPLE_GAS, DAY
from signing import GAS_PRICE, THINGS, calldata, raw
from testkit import ROOT

COUNT = "urn:example:partCount"
SUPPLIER = "0x" + "5a" * 20
# The bit of a grant that allows triggers.
WATCH = 1 << 3
AMPLE_WEI = 10**21
TRIGGER = 1


class Machines(Devices):
    PROPERTIES = [{"iri": COUNT}, {"iri": TEMPERATURE, "unit": "Cel"}]
    RULES = [{"property": COUNT, "value": "$.part"}, {"property": TEMPERATURE, "value": "$.celsius"}]


class Order:
    """An order at one wei per part, whose machines have signed their reports but not sent them."""

    def __init__(self, network: Network, machine_count: int, parts: int) -> None:
        self.network = network
        machines = Machines(network, machine_count, "secp256k1").add_public()
        fleet, end = raw(machines.fleet(0)), int(time.time()) + DAY
        code = bytes.fromhex((ROOT / "tests/contracts/PartsOrder.hex").read_text())
        [receipt] = network.send(0, [(None, code + encode(["address", "uint256", "uint64"], [SUPPLIER, 1, end]))])
        self.address = receipt["contractAddress"]
        grant = calldata("grantBinding", ["bytes32", "address", "uint8", "uint64"], fleet, self.address, WATCH, end)
        network.send(0, [(THINGS, grant), (self.address, b"", AMPLE_WEI)])
        self.start_call = calldata("start", ["bytes32"] * 2, fleet, raw(machines.fleets[0]["mapping"]))
        network.start_gateway(1, tenant_gas=AMPLE_GAS)

        # Every fifth part is too hot.
        self.price = machine_count * parts * 4 // 5
        self.reports = [machines.message(machine, time.time(), {"part": part, "celsius": 70 if part % 5 else 95})
                        for part in range(1, parts + 1) for machine in machines.all]

    def can_start_with(self, wei: int) -> bool:
        call = {"from": ACCOUNTS[0].address, "to": self.address, "data": "0x" + self.start_call.hex()}
        try:
            # Without a gas price, the call would see a base fee of zero.
            self.network.rpc("eth_call", call | {"value": hex(wei), "gasPrice": hex(GAS_PRICE)}, "latest")
        except RpcError:
            return False
        return True

    def start(self, wei: int) -> None:
        self.network.send(0, [(self.address, self.start_call, wei)])

    def queued(self) -> int:
        call = {"to": THINGS, "data": "0x" + calldata("deliveryOf", ["uint256"], TRIGGER).hex()}
        return decode(["bool", "bool", "bool", "uint64"], raw(self.network.rpc("eth_call", call, "latest")))[-1]

    def paid(self) -> int:
        return int(self.network.rpc("eth_getBalance", SUPPLIER, "latest"), 16)

    def await_payment(self) -> None:
        self.network.until("the firings", lambda: self.queued() == 0)
        assert self.paid() == self.price, f"the order has paid {self.paid()} wei, not {self.price}"


def whole(start: Start, devices: int, reports: int) -> Iterator[Figure]:
    network = start(1)
    order = Order(network, devices, reports)
    order.start(AMPLE_WEI)
    count, gas = len(order.reports), network.metric("gas_total")
    with spending(network) as cost:
        network.publish(order.reports)
        network.drain()
        order.await_payment()
    yield from cost.figures(f"{count:,} signed messages, delivered whole", count)
    yield "the same: gas each", (network.metric("gas_total") - gas) / count


def owed(start: Start, devices: int, reports: int) -> Iterator[Figure]:
    network = start(1)
    order = Order(network, devices, reports)
    # The least amount that is accepted is the deposit, which leaves nothing for the messages.
    order.start(bisect.bisect_left(range(10**18), True, key=order.can_start_with))
    count = len(order.reports)
    with spending(network) as cost:
        network.publish(order.reports)
        network.drain()
    yield from cost.figures(f"{count:,} signed messages, evaluated on credit", count)
    assert order.queued() >= count and order.paid() == 0, f"only {order.queued()} firings are owed"

    with spending(network) as cost:
        advice = network.run(f"explain --trigger {TRIGGER}").stdout
    yield from cost.figures("`explain --trigger`")
    assert "thing resume" in advice, advice
    with spending(network) as cost:
        network.cli(f"thing resume {TRIGGER} --value {AMPLE_WEI}")
        order.await_payment()
    yield from cost.figures("`thing resume`, until all are delivered", count)
    yield "peak MiB of the node", peak_mib(network.nodes[0])
