"""The nearest equivalents of `Agreements` in release 0.2.0, which had measurements and a contract for each escrow."""
import subprocess
import time

from eth_abi import encode
from fleets import COUNTERS, TEMPERATURE
from network import ACCOUNTS, cpu_seconds
from signing import THINGS, calldata, keccak, raw, word
from testkit import ROOT

COMMIT = "e0ded21a"
PARTIES = [it.address for it in ACCOUNTS[:3]]
LIMIT = ("(address,address,address,bytes32,bytes32,uint8,bytes,bytes32,bytes32,bytes32,uint8,int256,int8,int256[],"
         "uint32,uint64,uint64,uint32,uint32,uint32)")
TOTAL = "(address,address,address,bytes32,bytes32,bytes32,bytes32,uint32,uint32)"
TARIFF = "(uint64[],uint32,(bytes32,uint64,uint64,uint64,uint64,uint64,int64[])[])"
METERS = "(bytes32,uint8,bytes)[]"
GREATER, PRICE = 5, 10**18


def creation_code(name):
    path = f"{COMMIT}:tests/contracts/{name}.hex"
    return bytes.fromhex(subprocess.check_output(["git", "show", path], cwd=ROOT, text=True))


class Measurements:
    def __init__(self, network, devices):
        self.network, self.devices, self.count, self.escrows, self.draft_seconds = network, devices, 0, [], None
        self.mapping = raw(devices.fleets[0]["mapping"])

    def key(self, device):
        return self.devices.signer.key_type, self.devices.keys[device][1]

    def approve(self, count):
        ids, self.count = range(self.count + 1, self.count + count + 1), self.count + count
        self.network.send(0, [(THINGS, calldata("approveMeasurement", ["uint64"], id)) for id in ids])
        if self.devices.is_private:
            self.network.send(1, [(THINGS, calldata("confirmMeasurement", ["uint64"], id), 10**16) for id in ids])

    def ship(self, trucks, start, end, currency="EUR"):
        send, slot = self.network.send, min(600, end - start)
        terms = [(*PARTIES, self.devices.names[it], word(0), *self.key(it), self.mapping, word(0), keccak(TEMPERATURE),
                  GREATER, 8, 0, [], 0, start, end, slot, slot, 3_600) for it in trucks]
        if currency != "ether":
            send(0, [(THINGS, calldata("createMeasurement", [LIMIT], it)) for it in terms])
            return self.approve(len(terms))
        code, types = creation_code("ColdChain"), [LIMIT, "(address,uint128,uint128)", "uint32", "uint128"]
        receipts = send(0, [(None, code + encode(types, [it, (bytes(20), PRICE, 0), 0, 1])) for it in terms])
        self.escrows = [it["contractAddress"] for it in receipts]
        self.approve(len(terms))
        send(0, [(it, calldata("accept")) for it in self.escrows])
        send(1, [(it, calldata("fund"), PRICE) for it in self.escrows])

    def supply(self, start, end):
        meters, fleets, calls = self.devices, len(self.devices.fleets), []
        tariff = [start, end], 3_600, [(keccak(it), 43_000, 1, 0, 0, 43_000, [1]) for it in COUNTERS]
        for fleet in range(fleets):
            listed = [(meters.names[it], *self.key(it)) for it in meters.all[fleet::fleets]]
            hashes = keccak(encode([TARIFF], [tariff])), keccak(encode([METERS], [listed]))
            terms = *PARTIES, raw(meters.fleet(fleet)), self.mapping, *hashes, 10, 3_600
            calls += [calldata("defineMeters", [METERS], listed), calldata("createTotal", [TOTAL], terms)]
        self.network.send(0, [(THINGS, it) for it in [calldata("defineTariff", [TARIFF], tariff), *calls]])
        self.accepted = time.time(), cpu_seconds(self.network.nodes[1])
        self.approve(fleets)

    def settle(self, _count):
        if not self.escrows:
            return self.network.await_events("TotalsSubmitted(uint64,uint32,bytes32)", 2 * self.count)
        call, settled = {"to": self.escrows[-1], "data": "0x" + calldata("phase").hex()}, 3
        self.network.until("the escrows", lambda: int(self.network.rpc("eth_call", call, "latest"), 16) == settled)

    def withdraw(self):
        self.network.send(0, [(it, calldata("withdraw", ["address"], PARTIES[0])) for it in self.escrows])
