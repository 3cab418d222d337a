"""Measures settlement, blocks, transfers and commands. docs/development/benchmarks.md describes the parts."""
import argparse
import inspect
import signal
import statistics
import sys
import traceback
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "kit"))
from disk import disk
from firings import owed, whole
from network import Network, progress
from office import office
from parts import backlog, billing, control, escrow, keys, private, public, watching
from revisions import corrections, new_column
from sustained import carrier, shipments, utility
from testkit import Scope, require_optimized
from transfers import blocks, flood, singly
from upkeep import backup, migration

DEFAULT_PARTS = {
    "rush": partial(shipments, devices=20_000),
    "shipments": shipments,
    **{f"blocks{count}": partial(blocks, validators=count) for count in (4, 16, 32)},
    "singly": singly,
    "control": control,
    "flood": flood,
    "public": public,
}
# Each of these has a small and a large size. They run only with the current binary, because release 0.4.0 lacks them.
FEATURES = {
    "whole": (partial(whole, reports=20), {"devices": 10}, {"devices": 100}),
    "owed": (partial(owed, reports=20), {"devices": 10}, {"devices": 100}),
    "correct": (partial(corrections, reports=40), {"devices": 25}, {"devices": 250}),
    "correct-private": (partial(corrections, reports=40, is_private=True), {"devices": 25}, {"devices": 250}),
    "column": (new_column, {"rows": 1_000}, {"rows": 10_000}),
    "backup": (partial(backup, reports=100), {"devices": 20, "fleets": 2}, {"devices": 200, "fleets": 20}),
    "migration": (partial(migration, reports=100), {"agreements": 10}, {"agreements": 100}),
}
FEATURE_PARTS = {f"{name}-{size}": partial(part, **values)
                 for name, (part, *sizes) in FEATURES.items() for size, values in zip(("small", "large"), sizes)}
PARTS = DEFAULT_PARTS | FEATURE_PARTS | {
    "urgent": partial(control, is_urgent=True),
    "month": partial(billing, devices=10_000, days=30, readings=96),
    "disk-small": partial(disk, devices=30, rate=0.5, seconds=600),
    "disk-medium": partial(disk, devices=600, rate=10, seconds=120),
    "disk-large": partial(disk, devices=100_000, rate=1_667, seconds=300),
    **{part.__name__: part for part in (keys, private, billing, backlog, escrow, watching, utility, carrier, office)},
}
# The parts that take so long that they run once per binary.
LONG_PARTS = ["rush", "utility", "carrier", "month", "office", "disk-small", "disk-medium", "disk-large"]
SIZES = {
    "devices": "number of devices",
    "seconds": "duration of the load",
    "rate": "public messages or single transfers per second",
    "transfers": "number of transfers in the flood",
    "interval": "seconds between two reports of a private truck or meter",
    "reports": "number of reports per device",
    "setup": "seconds in which their agreements must be concluded, instead of an estimate",
    "billed": "number of the utility's meters under an agreement",
    "days": "length of the billed period",
    "readings": "quarter hours in each message of a billed meter",
    "agreements": "number of agreements in the tables or in the migration",
    "rows": "number of rows in the table that gains a column",
    "fleets": "number of private fleets in the backup",
}


def number(value):
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def measure(part, binary, sizes, record):
    """Runs a part on a new network, and returns whether it has succeeded."""
    with Scope() as scope:
        try:
            for name, value in part(partial(Network, scope, binary=binary.resolve()), **sizes):
                progress(f"{name}: {number(value)}")
                record(name, value)
            return True
        except (Exception, KeyboardInterrupt) as error:
            traceback.print_exc()
            for log in sorted(scope.path.glob("*.log")):
                for line in [it for it in log.read_text().splitlines() if "WARN" in it or "ERROR" in it][-3:]:
                    progress(f"{log.stem}: {line}")
            if isinstance(error, KeyboardInterrupt):
                sys.exit(1)
            return False


def print_table(rows, columns):
    print(f"{'median ± half of the range':94}", *(f"{it:>20}" for it in columns), "     ratio" * (len(columns) - 1))
    for (part, name), row in rows.items():
        medians = {column: statistics.median(values) for column, values in row.items()}
        cells = {it: f"{number(medians[it])} ±{number((max(row[it]) - min(row[it])) / 2)}" for it in row}
        ratio = number(medians["current"] / medians["baseline"]) if len(row) == 2 and medians["baseline"] else ""
        print(f"{part:22}{name:72}", *(f"{cells.get(it, ''):>20}" for it in columns), f"{ratio:>10}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--baseline", type=Path, help="another binary to compare with")
    parser.add_argument("--only", default=",".join(DEFAULT_PARTS),
                        help=f"some of {', '.join(PARTS)}; features stands for {', '.join(FEATURE_PARTS)}")
    parser.add_argument("--runs", type=int, default=3, help="runs per binary, except for " + ", ".join(LONG_PARTS))
    parser.add_argument("--unoptimized", action="store_true", help="accept a development build, which is slower")
    for name, text in SIZES.items():
        parser.add_argument(f"--{name}", type=int, help=text)
    options = parser.parse_args()
    names = options.only.replace("features", ",".join(FEATURE_PARTS)).split(",")
    parts = {name: PARTS.get(name) or parser.error(f"--only: there is no part {name}") for name in names}
    for name in filter(lambda it: it.startswith("migration"), names):
        if not options.baseline:
            parser.error(f"the part {name} needs release 0.4.0 as --baseline")
        parts[name] = partial(parts[name], baseline=options.baseline.resolve(), current=options.binary.resolve())
    binaries = ({"baseline": options.baseline} if options.baseline else {}) | {"current": options.binary}
    if not options.unoptimized:
        require_optimized(*binaries.values())
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    rows, failed = {}, []
    for title, part in parts.items():
        sizes = {name: size for name in inspect.signature(part).parameters.keys() & SIZES
                 if (size := vars(options)[name])}
        columns = ["current"] if title in FEATURE_PARTS else list(binaries)
        for column in columns * (1 if title in LONG_PARTS else options.runs):
            def record(name, value):
                rows.setdefault((title, name), {}).setdefault(column, []).append(value)
            print(f"{title}, {column}", file=sys.stderr)
            if not measure(part, binaries[column], sizes, record):
                failed.append(f"{title} ({column})")
    print_table(rows, binaries)
    sys.exit(f"these runs have failed: {', '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
