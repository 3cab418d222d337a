"""Times the same calls on an old chain and on one a hundredth of its size. See docs/development/benchmarks.md."""

import argparse
import os
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "kit"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "users"))
from calls import COMMANDS, arguments, reason_to_skip
from chain import Chain, Size
from network import RpcError, progress
from testkit import Scope, require_optimized, until

FULL_SIZE = Size(blocks=1_000_000, things=100_000, readings=10_000_000, agreements=10_000, triggers=10_000)
RATIO_MAX = 3
# Below this, the ratio only shows the noise of the machine.
NOISE_SECONDS = 0.005
RUNS = 5


def fastest(work):
    """Returns the least seconds of several runs. The first one can fill caches."""
    seconds = []
    for _ in range(RUNS):
        started = time.perf_counter()
        work()
        seconds.append(time.perf_counter() - started)
    return min(seconds)


def measure(chain):
    """Returns the seconds of the start, of each method and of each command, or the error with which it has failed."""
    results = {"start": min(chain.restart() for _ in range(2))}
    until("the catalog", lambda: not chain.rpc("pervade_getCatalog", {})["isLoading"], seconds=3600)
    for method in chain.rpc("rpc_discover")["methods"]:
        name = method["name"]
        if not reason_to_skip(name):
            try:
                values = arguments(chain, method)
                results[name] = fastest(lambda name=name, values=values: chain.rpc(name, *values))
            except (LookupError, RpcError) as error:
                results[name] = str(error)
    supplier, _, newcomer = chain.accounts[3:6]
    request = {"account": supplier, "offer": chain.offer(supplier, newcomer, chain.unbilled)}
    results["a draft on the other agreements' fleet"] = fastest(lambda: chain.risks("pervade_draftAgreement", request))
    for line in COMMANDS:
        try:
            results[line] = fastest(
                lambda line=line: subprocess.run(chain.command(line), capture_output=True, text=True, check=True)
            )
        except subprocess.CalledProcessError as error:
            results[line] = error.stderr.strip()
    return results


def report(young, old):
    """Prints the results with the worst first, and returns the number of failures."""
    errors = {name: result for results in (young, old) for name, result in results.items() if isinstance(result, str)}
    ratios = {name: old[name] / young[name] for name in young if name not in errors}
    slow = [name for name, ratio in ratios.items() if ratio > RATIO_MAX and old[name] > NOISE_SECONDS]
    print(f"{'':44} {'young ms':>9} {'old ms':>9} {'ratio':>6}")
    for name in sorted(ratios, key=ratios.get, reverse=True):
        verdict = "  too slow" if name in slow else ""
        print(f"{name:44} {1000 * young[name]:9.1f} {1000 * old[name]:9.1f} {ratios[name]:6.1f}{verdict}")
    for name, error in errors.items():
        print(f"{name:44} failed: {error[:300]}")
    print(f"{len(ratios) - len(slow)} passed, {len(slow) + len(errors)} failed")
    return len(slow) + len(errors)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath)
    parser.add_argument("--scale", type=float, default=1, help="size of the old chain, as a fraction of the full one")
    parser.add_argument("--unoptimized", action="store_true", help="accept a development build")
    options = parser.parse_args()
    if not options.unoptimized:
        require_optimized(options.binary)

    results = []
    for name, scale in [("young", options.scale / 100), ("old", options.scale)]:
        with Scope() as scope:
            size = FULL_SIZE.times(scale)
            progress(f"building the {name} chain: {size}")
            chain = Chain(scope, options.binary, name)
            chain.found()
            chain.age(size)
            results.append(measure(chain))
    sys.exit(report(*results) > 0)


if __name__ == "__main__":
    main()
