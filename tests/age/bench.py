"""Times the same calls on an old chain and on one a hundredth of its size. See docs/development/benchmarks.md."""

import argparse
import contextlib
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
RUNS = 7
# A slow call gets no further run after this time, once it has had two.
RUNS_SECONDS = 10
# A machine can be slow for many seconds, which lifts a quick call above NOISE_SECONDS on both chains.
PASSES = 5
PAUSE_SECONDS = 15
# A node that is still busy after this time is measured anyway.
IDLE_WAIT_SECONDS = 600
# A generous estimate of the space that the build of a full chain needs.
BUILD_BYTES = 12 * 2**30
MEMORY = Path("/dev/shm")
FACTS = "facts.json"


@dataclass(order=True)
class Timing:
    seconds: float
    answer_bytes: int = 0


@dataclass
class Comparison:
    """The fastest run of a call on each chain."""

    young: Timing
    old: Timing

    @property
    def growth(self) -> float:
        return self.old.answer_bytes / max(1, self.young.answer_bytes)

    @property
    def is_larger(self) -> bool:
        return self.growth > EQUAL_SIZE_MAX

    @property
    def ratio(self) -> float:
        return self.old.seconds / self.young.seconds / (self.growth if self.is_larger else 1)

    @property
    def is_slow(self) -> bool:
        return self.ratio > RATIO_MAX and self.old.seconds > NOISE_SECONDS


# The functions that run a call once, by its name.
Calls = dict[str, Callable[[], Timing]]
# The comparison of each call by its name, or the error with which it has failed.
Results = dict[str, Comparison | str]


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


def time_query(query: Callable[[], Json]) -> Timing:
    started = time.perf_counter()
    answer = query()
    return Timing(time.perf_counter() - started, len(json.dumps(answer)))


def time_command(node: Node, line: str) -> Timing:
    directory = Path(tempfile.mkdtemp(dir=node.scope.path))
    started = time.perf_counter()
    output = node.command(line, directory)
    seconds = time.perf_counter() - started
    return Timing(seconds, len(output) + sum(it.stat().st_size for it in directory.iterdir()))


def time_start(node: Node) -> Timing:
    seconds = node.start()
    node.stop()
    return Timing(seconds)


@dataclass
class Subject:
    """A node on a copy of a chain, with the calls that need it to be running, and those that need it to be stopped."""

    node: Node
    online: Calls
    offline: Calls


def prepare(scope: Scope, binary: str, chain: Path) -> Subject:
    """Starts a node on a copy, because a node writes to its directory and may migrate it."""
    facts = Facts(**json.loads((chain / FACTS).read_text()))
    if time.time() > facts.start + LIFE_SECONDS:
        sys.exit(f"the request on the chain in {chain} has expired; delete that directory")
    progress(f"starting a node on {chain}")
    shutil.copytree(chain / DATA, scope.path / DATA)
    os.sync()
    node = Node(scope, binary)
    until("the catalog", lambda: not node.rpc("pervade_getCatalog", {})["isLoading"], seconds=WAIT_SECONDS)
    until("the list of agreements", lambda: not node.rpc("pervade_getAgreements", {})["loading"], seconds=WAIT_SECONDS)
    progress("waiting for the node's checks after its start")
    node.await_idle(IDLE_WAIT_SECONDS)

    queries: dict[str, Callable[[], Json]] = {}
    for method in node.rpc("rpc_discover")["methods"]:
        name = method["name"]
        if not calls.reason_to_skip(name):
            queries[name] = partial(node.rpc, name, *calls.arguments(facts, method))
    for variant, (name, argument) in calls.variants(facts).items():
        queries[f"{name} {variant}"] = partial(node.rpc, name, argument)
    for route, page in pages.timed(facts, node.head()).items():
        for name, query in page.items():
            queries[f"#/{route}: {name} ({query.method})"] = partial(query.run, node)
    subject = Subject(node, {name: partial(time_query, it) for name, it in queries.items()}, {})

    # The arguments differ between the chains, so a run is named by those for the defaults.
    labels = commands.timed(Facts())
    for name, lines in scope.enter_context(commands.prepare(node, facts)).items():
        group = subject.offline if name in commands.OFFLINE else subject.online
        for label, line in zip(labels[name], lines, strict=True):
            group[f"pervade {name} {label}".strip()] = partial(time_command, node, f"{name} {line}")
    subject.offline["start"] = partial(time_start, node)
    return subject


def alternate(young: Callable[[], Timing], old: Callable[[], Timing], earlier: Comparison | None) -> Comparison | str:
    """Runs a call on both chains in turn, so that both meet the same speeds of the machine. Keeps the fastest runs."""
    youngs, olds = ([earlier.young], [earlier.old]) if earlier else ([], [])
    started = time.perf_counter()
    for run in range(RUNS):
        if run >= 2 and time.perf_counter() - started > RUNS_SECONDS:
            break
        try:
            youngs.append(young())
            olds.append(old())
        except (RpcError, TimeoutError) as error:
            return str(error)
        except subprocess.CalledProcessError as error:
            return error.stderr.strip()
    return Comparison(min(youngs), min(olds))


def measure(nodes: list[Node], young: Calls, old: Calls) -> Results:
    """Compares each call. One that seems too slow gets further runs on both chains, after a pause."""
    results: Results = {}
    pending: dict[str, Comparison | None] = dict.fromkeys(young)
    for number in range(PASSES):
        if number > 0:
            progress(f"measuring again: {', '.join(pending)}")
            time.sleep(PAUSE_SECONDS)
        for name, earlier in pending.items():
            # A node may have closed its idle connection. The first run opens a new one.
            for node in nodes:
                node.connection.close()
            results[name] = alternate(young[name], old[name], earlier)
        pending = {name: it for name, it in results.items() if isinstance(it, Comparison) and it.is_slow}
        if not pending:
            break
    return results


def measure_chains(binary: str, chains: list[Path]) -> Results:
    with contextlib.ExitStack() as stack:
        young, old = (prepare(stack.enter_context(Scope(chain.parent)), binary, chain) for chain in chains)
        nodes = [young.node, old.node]
        progress("measuring")
        results = measure(nodes, young.online, old.online)
        for node in nodes:
            node.stop()
        return results | measure(nodes, young.offline, old.offline)


def report(results: Results) -> int:
    """Prints the results with the worst first, and returns the number of failures."""
    rows = []
    errors = []
    for name, it in results.items():
        if isinstance(it, str):
            errors.append(f"{name} failed: {it}"[:400])
            continue
        notes = " (per byte)" * it.is_larger + " (smaller answer)" * (0 < it.growth < 1 / EQUAL_SIZE_MAX)
        times = f"{1000 * it.young.seconds:9.1f} {1000 * it.old.seconds:9.1f} {it.ratio:6.1f}"
        sizes = f"{it.young.answer_bytes:11} {it.old.answer_bytes:9}"
        rows.append((it.is_slow, it.ratio, f"{times} {sizes}  {name}{notes}{'  too slow' * it.is_slow}"))

    print(f"{'young ms':>9} {'old ms':>9} {'ratio':>6} {'young bytes':>11} {'old bytes':>9}")
    print(*(line for *_, line in sorted(rows, reverse=True)), *errors, sep="\n")
    failed = len(errors) + sum(is_slow for is_slow, *_ in rows)
    print(f"{len(results) - failed} passed, {failed} failed")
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
        chains = []
        for scale in (options.scale / 100, options.scale):
            chain = directory / f"scale-{scale:g}"
            if not chain.exists():
                build(options.binary, scale, chain)
            chains.append(chain)
        results = measure_chains(options.binary, chains)
    sys.exit(report(results) > 0)


if __name__ == "__main__":
    main()
