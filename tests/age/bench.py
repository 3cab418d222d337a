"""Times the same calls on an old chain and on one a hundredth of its size. See docs/development/benchmarks.md."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Collection
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "kit"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "users"))
import calls
import commands
import pages
from chain import LIFE_SECONDS, WAIT_SECONDS, Builder, Facts, Size
from network import RpcError, progress
from node import DATA, Json, Node
from testkit import Scope, require_optimized, until

FULL_SIZE = Size(
    blocks=1_000_000,
    things=100_000,
    readings=10_000_000,
    agreements=10_000,
    triggers=10_000,
    private_readings=100_000,
    requests=5_000,
    proposals=2_000,
    tables=500,
)
RATIO_MAX = 3
# Below this, the ratio only shows the noise of the machine.
NOISE_SECONDS = 0.005
# Equal answers differ by less than this factor in size, because their numbers have more digits.
EQUAL_SIZE_MAX = 1.5
RUNS = 5
# A slow call gets no further run after this time, once it has had two.
RUNS_SECONDS = 10
# A generous estimate of the space that the build of a full chain needs.
BUILD_BYTES = 12 * 2**30
MEMORY = Path("/dev/shm")
FACTS = "facts.json"


@dataclass
class Timing:
    seconds: float
    answer_bytes: int = 0


# The timing of each call by its name, or the error with which it has failed.
Results = dict[str, Timing | str]


def compare(kind: str, existing: set[str], timed: Collection[str], untimed: Collection[str]) -> list[str]:
    """Returns the differences between the commands or pages that exist, and those that the benchmark knows."""
    file = f"tests/age/{kind}s.py"
    known = {*timed, *untimed}
    return [
        *(f"{file} needs the {kind} `{it}`, or a reason not to time it" for it in sorted(existing - known)),
        *(f"{file} has the {kind} `{it}`, which does not exist" for it in sorted(known - existing)),
        *(f"{file} both times the {kind} `{it}` and has a reason not to" for it in timed if it in untimed),
    ]


def check(binary: str) -> tuple[int, list[str]]:
    """Returns the number of methods, commands and pages, and what the benchmark lacks to time them."""
    with Scope() as scope:
        methods = Node(scope, binary).rpc("rpc_discover")["methods"]
    problems = []
    for method in methods:
        try:
            if not calls.reason_to_skip(method["name"]):
                calls.arguments(Facts(), method)
        except LookupError as error:
            problems.append(str(error))

    names = set(commands.listed(binary))
    problems += compare("command", names, commands.timed(Facts()), commands.untimed())
    routes = pages.routes()
    problems += compare("page", routes | {pages.FRAME}, pages.timed(Facts()), pages.UNTIMED)
    return len(methods) + len(names) + len(routes), problems


def free_memory() -> int:
    """Returns the bytes that files in memory can take."""
    if not MEMORY.is_dir():
        return 0
    available = next(it for it in Path("/proc/meminfo").read_text().splitlines() if it.startswith("MemAvailable"))
    return min(shutil.disk_usage(MEMORY).free, 1024 * int(available.split()[1]))


def build(binary: str, scale: float, target: Path) -> None:
    """Builds a chain. The target directory appears only once it is complete."""
    size = FULL_SIZE.times(scale)
    # The node syncs every block and every transaction, which takes no time in memory.
    is_in_memory = free_memory() > BUILD_BYTES * scale
    progress(f"building a chain {'in memory' if is_in_memory else 'on disk'}: {size}")
    with Scope(MEMORY if is_in_memory else target.parent) as scope, Scope(target.parent) as staging:
        node = Node(scope, binary, "--cache 2048")
        builder = Builder(node)
        builder.found()
        builder.age(size)
        node.stop()
        shutil.move(scope.path / DATA, staging.path / DATA)
        (staging.path / FACTS).write_text(json.dumps(asdict(builder.facts)))
        staging.path.rename(target)


def fastest(work: Callable[[], Json]) -> tuple[float, Json]:
    """Returns the least seconds of several runs, because the first can fill caches, and the last answer."""
    seconds: list[float] = []
    while len(seconds) < (RUNS if sum(seconds) < RUNS_SECONDS else 2):
        started = time.perf_counter()
        answer = work()
        seconds.append(time.perf_counter() - started)
    return min(seconds), answer


def time_query(node: Node, query: Callable[[], Json]) -> Timing | str:
    try:
        seconds, answer = fastest(query)
    except (RpcError, TimeoutError) as error:
        node.connection.close()
        return str(error)
    return Timing(seconds, len(json.dumps(answer)))


def time_command(node: Node, line: str) -> Timing | str:
    def run() -> tuple[str, Path]:
        directory = Path(tempfile.mkdtemp(dir=node.scope.path))
        return node.command(line, directory), directory

    try:
        seconds, (output, directory) = fastest(run)
    except subprocess.CalledProcessError as error:
        return error.stderr.strip()
    return Timing(seconds, len(output) + sum(it.stat().st_size for it in directory.iterdir()))


def measure(node: Node, facts: Facts) -> Results:
    results: Results = {"start": Timing(min(node.restart() for _ in range(2)))}
    until("the catalog", lambda: not node.rpc("pervade_getCatalog", {})["isLoading"], seconds=WAIT_SECONDS)
    until("the list of agreements", lambda: not node.rpc("pervade_getAgreements", {})["loading"], seconds=WAIT_SECONDS)

    for method in node.rpc("rpc_discover")["methods"]:
        name = method["name"]
        if not calls.reason_to_skip(name):
            results[name] = time_query(node, partial(node.rpc, name, *calls.arguments(facts, method)))
    for variant, (name, argument) in calls.variants(facts).items():
        results[f"{name} {variant}"] = time_query(node, partial(node.rpc, name, argument))

    for route, page in pages.timed(facts, node.head()).items():
        for name, query in page.items():
            results[f"#/{route}: {name} ({query.method})"] = time_query(node, partial(query.run, node))

    # The arguments differ between the chains, so a run is named by those for the defaults.
    labels = commands.timed(Facts())
    with commands.prepare(node, facts) as arguments:
        for name in sorted(arguments, key=lambda it: it in commands.OFFLINE):
            if name in commands.OFFLINE:
                node.stop()
            for label, line in zip(labels[name], arguments[name], strict=True):
                results[f"pervade {name} {label}".strip()] = time_command(node, f"{name} {line}")
    return results


def measure_copy(binary: str, chain: Path) -> Results:
    """Measures a copy, because a node writes to its directory and may migrate it."""
    facts = Facts(**json.loads((chain / FACTS).read_text()))
    if time.time() > facts.start + LIFE_SECONDS:
        sys.exit(f"the request on the chain in {chain} has expired; delete that directory")
    progress(f"measuring {chain}")
    with Scope(chain.parent) as scope:
        shutil.copytree(chain / DATA, scope.path / DATA)
        os.sync()
        return measure(Node(scope, binary), facts)


def report(young: Results, old: Results) -> int:
    """Prints the results with the worst first, and returns the number of failures."""
    rows = []
    errors = []
    for name, before in young.items():
        after = old[name]
        if isinstance(before, str) or isinstance(after, str):
            errors.append(f"{name} failed: {after if isinstance(after, str) else before}"[:400])
            continue
        growth = after.answer_bytes / max(1, before.answer_bytes)
        is_larger = growth > EQUAL_SIZE_MAX
        ratio = after.seconds / before.seconds / (growth if is_larger else 1)
        is_slow = ratio > RATIO_MAX and after.seconds > NOISE_SECONDS
        notes = " (per byte)" * is_larger + " (smaller answer)" * (0 < growth < 1 / EQUAL_SIZE_MAX)
        times = f"{1000 * before.seconds:9.1f} {1000 * after.seconds:9.1f} {ratio:6.1f}"
        sizes = f"{before.answer_bytes:11} {after.answer_bytes:9}"
        rows.append((is_slow, ratio, f"{times} {sizes}  {name}{notes}{'  too slow' * is_slow}"))

    print(f"{'young ms':>9} {'old ms':>9} {'ratio':>6} {'young bytes':>11} {'old bytes':>9}")
    print(*(line for *_, line in sorted(rows, reverse=True)), *errors, sep="\n")
    failed = len(errors) + sum(is_slow for is_slow, *_ in rows)
    print(f"{len(young) - failed} passed, {failed} failed")
    return failed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath)
    parser.add_argument("--check", action="store_true", help="only check that no method, command or page is missing")
    parser.add_argument("--scale", type=float, default=1, help="size of the old chain, as a fraction of the full one")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the chains here, and reuse those that are here")
    parser.add_argument("--unoptimized", action="store_true", help="accept a development build")
    options = parser.parse_args()
    if not options.unoptimized and not options.check:
        require_optimized(options.binary)

    count, problems = check(options.binary)
    if problems or options.check:
        print(*problems, f"{count - len(problems)} passed, {len(problems)} failed", sep="\n")
        sys.exit(bool(problems))

    with Scope() as scope:
        directory = (options.keep or scope.path).resolve()
        directory.mkdir(parents=True, exist_ok=True)
        results = []
        for scale in (options.scale / 100, options.scale):
            chain = directory / f"scale-{scale:g}"
            if not chain.exists():
                build(options.binary, scale, chain)
            results.append(measure_copy(options.binary, chain))
    sys.exit(report(*results) > 0)


if __name__ == "__main__":
    main()
