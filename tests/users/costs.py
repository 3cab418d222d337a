"""The time that a step takes: on the clock, and on the CPU of the nodes and of the commands that it runs."""
import contextlib
import dataclasses
import resource
import time
from collections.abc import Callable, Iterator

from network import AFTERMATH_SECONDS, Network, cpu_seconds

# A function that starts a network with a number of validators.
Start = Callable[..., Network]
Figure = tuple[str, float]


@dataclasses.dataclass
class Cost:
    seconds: float = 0
    cpu_seconds: float = 0

    def figures(self, step: str, count: int | None = None) -> Iterator[Figure]:
        """Yields both times, and the CPU time for each of `count` items."""
        yield f"{step}: ms", 1_000 * self.seconds
        yield f"{step}: CPU ms", 1_000 * self.cpu_seconds
        if count:
            yield f"{step}: CPU µs each", 1e6 * self.cpu_seconds / count


def total_cpu_seconds(network: Network) -> float:
    """Returns the CPU time of the running nodes, and of all processes that have ended."""
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    running = [node for node in network.nodes if node.child.returncode is None]
    return ended.ru_utime + ended.ru_stime + sum(map(cpu_seconds, running))


@contextlib.contextmanager
def spending(network: Network, writes_state: bool = False) -> Iterator[Cost]:
    """Measures a block of code. The result is complete once the block has ended.

    With `writes_state`, the CPU time includes what the node writes afterward, but not for earlier steps.
    """
    aftermath = AFTERMATH_SECONDS if writes_state else 0
    time.sleep(aftermath)
    cost, started, used = Cost(), time.monotonic(), total_cpu_seconds(network)
    yield cost
    cost.seconds = time.monotonic() - started
    time.sleep(aftermath)
    cost.cpu_seconds = total_cpu_seconds(network) - used
