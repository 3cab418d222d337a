"""Times changes to what is stored: corrections of readings, and a new column of a table."""
import json
import time
from collections.abc import Iterator
from functools import partial

from costs import Figure, Start, spending
from eth_abi import decode, encode
from fleets import BACKLOG_MAX, HUMIDITY, QUARTER_HOUR, TEMPERATURE, Devices, check_count
from network import ACCOUNTS, Network, chunks
from parts import AMPLE_GAS
from signing import calldata, keccak, raw, word

DATABASE = f"0x{0x7102:040x}"
FLEET = "urn:example:f0:{{NAME}}"
# The numbers of rows that fit into a transaction, and the size of a page.
PUT_ROWS, FILL_ROWS, PAGE_ROWS = 100, 100, 50


class Freezers(Devices):
    """Devices whose messages have a humidity that their mapping does not read."""

    PROPERTIES = [{"iri": TEMPERATURE, "unit": "Cel"}, {"iri": HUMIDITY, "unit": "%"}]
    RULES = [{"property": TEMPERATURE, "value": "$.t", "time": {"path": "$.at", "format": "unix-s"}}]

    def upload(self, times: range) -> None:
        network = self.network
        network.start_gateway(1, tenant_gas=AMPLE_GAS)
        for seconds in times:
            values = {"at": seconds, "t": self.random.randrange(2, 8), "h": 60}
            network.publish([self.message(device, seconds, values) for device in self.all])
            network.until("the gateway", lambda: network.backlog() < BACKLOG_MAX)
        network.await_readers()

    def is_listed_with_humidity(self, device: int) -> bool:
        [thing] = self.network.rpc("pervade_getCatalog", {"thing": "0x" + self.names[device].hex()})["things"]
        return any(value["iri"] == HUMIDITY for value in thing["values"])


def quarter_hours(count: int) -> range:
    now = int(time.time())
    return range(now - count * QUARTER_HOUR, now, QUARTER_HOUR)


def iso(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def read_back(freezers: Freezers, when: str, temperatures: int, humidities: int) -> Iterator[Figure]:
    """Times the queries of a fleet, whose devices must each have these numbers of readings."""
    network, devices = freezers.network, len(freezers.all)
    with spending(network) as cost:
        check_count(freezers.count(), devices * temperatures)
    yield from cost.figures(f"{when}, hourly aggregates", network.sent)
    with spending(network) as cost:
        history = network.run(f"readings export - --thing {freezers.id(0)}")
    check_count(len(history.stdout.splitlines()) - 1, temperatures + humidities)
    yield from cost.figures(f"{when}, export of a device")
    with spending(network) as cost:
        export = network.run(f"readings export - --thing {FLEET}")
    check_count(len(export.stdout.splitlines()) - 1, devices * (temperatures + humidities))
    yield from cost.figures(f"{when}, export of the fleet", network.sent)


def corrections(start: Start, devices: int, reports: int, is_private: bool = False) -> Iterator[Figure]:
    network, times = start(1), quarter_hours(reports)
    freezers = Freezers(network, devices).add_private() if is_private else Freezers(network, devices, None).add_public()
    freezers.upload(times)
    yield from read_back(freezers, f"{network.sent:,} messages", reports, 0)

    options, valid = f"--from {iso(times[0])} --reason Test {'--reveal' if is_private else ''}", reports - reports // 4
    with spending(network) as cost:
        network.cli(f"readings invalidate {FLEET} {options} --to {iso(times[reports // 4])}")
    yield from cost.figures("`readings invalidate` for a quarter")
    yield from read_back(freezers, "invalidated", valid, 0)

    mapping = json.loads((network.scope.path / "mapping.json").read_text())
    mapping["observations"].append(Freezers.RULES[0] | {"property": HUMIDITY, "value": "$.h"})
    network.write("mapping.json", mapping)
    with spending(network) as cost:
        network.cli(f"readings decode {FLEET} {options} --mapping mapping.json --model model.json")
    yield from cost.figures("`readings decode` for all")
    with spending(network) as cost:
        for device in freezers.all:
            network.until("the catalog", partial(freezers.is_listed_with_humidity, device))
    yield from cost.figures("until the catalog has each device's new value", devices)
    yield from read_back(freezers, "decoded again", valid, valid)


class Table:
    """A table of the first account."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self.names = keccak(encode(["address", "bytes32"], [ACCOUNTS[0].address, word(0)])), b"Lot".ljust(32, b"\0")
        network.send(0, [(DATABASE, calldata("open", ["bytes32"], word(0)))])

    def call(self, name: str, types: list[str], *values: object) -> tuple[str, bytes]:
        return DATABASE, calldata(name, ["bytes32", "bytes32", *types], *self.names, *values)

    def first_keys(self) -> list[bytes]:
        """Returns the first page of keys, in the order of the first index."""
        types = ["uint8", "uint256", "uint256", "uint256", "uint256", "bool"]
        to, data = self.call("find", types, 0, 0, 2**32 - 1, 0, PAGE_ROWS, False)
        page = self.network.rpc("eth_call", {"to": to, "data": "0x" + data.hex()}, "latest")
        return list(decode(["bytes32[]", "bytes[]", "uint256"], raw(page))[0])


def new_column(start: Start, rows: int) -> Iterator[Figure]:
    network = start(1)
    table = Table(network)
    # Multiplying by an odd number shuffles the numbers of 32 bits.
    values = {word(row): (row * 2_654_435_761 % 2**32).to_bytes(4, "big") for row in range(1, rows + 1)}
    puts = [table.call("putMany", ["bytes32[]", "bytes[]"], keys, [values[key] for key in keys])
            for keys in chunks(list(values), PUT_ROWS)]
    network.send(0, [table.call("declare", ["string", "(uint8,uint16,uint8)[]"], "uint32 due", []), *puts])

    with spending(network) as cost:
        [receipt] = network.send(0, [table.call("grow", ["string"], "uint32 sorted due, uint16 weight")])
    yield from cost.figures(f"a column and an index for {rows:,} rows")
    yield "the same: gas", int(receipt["gasUsed"], 16)
    with spending(network, writes_state=True) as cost:
        receipts = network.send(0, [table.call("fillIndexes", ["uint256"], FILL_ROWS)] * -(-rows // FILL_ROWS))
    yield from cost.figures("filling the index", rows)
    yield "filling the index: gas each", sum(int(receipt["gasUsed"], 16) for receipt in receipts) / rows
    with spending(network) as cost:
        keys = table.first_keys()
    yield from cost.figures("a page of the index")
    assert keys == sorted(values, key=values.__getitem__)[:PAGE_ROWS], "the index has the wrong order"
