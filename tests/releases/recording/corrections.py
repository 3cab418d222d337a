"""Checks that an owner can correct the readings that the earlier release has stored."""

import json
import time

from commands import field

from . import devices
from .exports import archiver, expect

# The minutes of the corrections, which the earlier release has put on chain.
INVALID_MINUTE = 5
SCALED_MINUTES = range(0, 20, devices.STEP_MINUTES)


def energies(node, thing):
    page = node.rpc("pervade_getObservations", {"source": thing, "fromBlock": "earliest"})
    return [entry["observation"]["value"] for entry in page["observations"]]


def old_readings_can_be_corrected(network, facts):
    """Doubles four readings of a public and of a private meter, and marks one of them as invalid."""
    supplier = network.supplier
    rules = [rule | {"scale": 2} for rule in devices.RULES["smart-meter"]]
    mapping = {"model": "urn:pervade:model:smart-meter:1", "format": "Json", "observations": rules}
    (network.path / "doubled.mapping.json").write_text(json.dumps(mapping))

    def correct(command, thing, first, end):
        times = f"--from {rfc3339(facts, first)} --to {rfc3339(facts, end)} --reveal"
        return field(supplier.cli(f"readings {command} {thing} {times} --reason wrong {supplier.admin}"), "correction")

    minutes = devices.minutes_of("meter", devices.FIRST_MINUTE, devices.LAST_MINUTE)
    original = [devices.watt_hours(it) for it in minutes]
    corrected = [devices.watt_hours(it) * (2 if it in SCALED_MINUTES else 1) for it in minutes if it != INVALID_MINUTE]
    for name in "meter", "flat-1":
        thing = facts["devices"][name]["thing"]
        made = [
            correct("decode --mapping ../doubled.mapping.json", thing, SCALED_MINUTES.start, SCALED_MINUTES.stop),
            correct("invalidate", thing, INVALID_MINUTE, INVALID_MINUTE + 1),
        ]
        expect(f"the corrected {name}", energies(supplier, thing), corrected)
        network.await_block(supplier.head())
        expect(f"the customer's {name}", energies(network.customer, thing), original)

        archiver(network, f"run --once --private --rpc {network.archive_url()}")
        archiver(network, f"export {name}.jsonl --private --retained --thing {thing}")
        lines = (network.path / f"exports/{name}.jsonl").read_text().splitlines()
        expect(f"the archived {name}", sorted(json.loads(line)["value"] for line in lines), sorted(corrected))

        for number in made:
            supplier.cli(f"readings withdraw {number} {supplier.admin}")
        expect(f"{name} after the withdrawal", energies(supplier, thing), original)


def rfc3339(facts, minute):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(facts["start"] + 60 * minute))
