"""Compares the growth of a validator's database with the formula of the sizing guide, whose table has the costs."""
import re
import time

from fleets import Trucks, check_count
from network import AFTERMATH_SECONDS
from parts import AMPLE_GAS, recent_reports
from testkit import ROOT

ERROR_FACTOR_MAX = 1.5
# The guide assumes the default of a genesis file, which is longer than that of a test network.
BLOCK_PERIOD_MS = 500
TABLE = r"\| A block \| (\d+), plus (\d+) .*\n\| A batch \| (\d+) .*\n\| A message \| (\d+) "


def predicted_bytes_per_second(validators, rate):
    """Applies the guide to one gateway and one owner."""
    costs = re.search(TABLE, (ROOT / "docs/operate/sizing.md").read_text())
    block, signature, batch, message = map(int, costs.groups())
    blocks = min(rate + 0.1, 1.33 if rate > 320 else 2)
    return blocks * (block + validators * signature) + min(rate, 10) * batch + rate * message


def disk(start, devices, rate, seconds, validators=4):
    network = start(validators, block_period_ms=BLOCK_PERIOD_MS)
    trucks = Trucks(network, devices, curve=None).add_public()
    network.start_gateway(1, tenant_gas=AMPLE_GAS)

    def kept_after(messages, rate):
        network.publish(messages, rate)
        network.drain()
        time.sleep(AFTERMATH_SECONDS)
        return network.stored()[0]

    # The first message of a device also stores its names, which does not repeat.
    before = kept_after(recent_reports(trucks, devices), 1_000)
    measured = (kept_after(recent_reports(trucks, int(rate * seconds)), rate) - before) / seconds
    check_count(trucks.count(), network.sent)

    predicted = predicted_bytes_per_second(validators, rate)
    yield "growth of the database: bytes per second", measured
    yield "the same, by the sizing guide", predicted
    factor = max(measured / predicted, predicted / measured)
    assert factor <= ERROR_FACTOR_MAX, f"the sizing guide is off by a factor of {factor:.2f}"
