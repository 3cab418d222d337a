"""Times an operator's work on a node's files: an encrypted backup, and the migration of what a release has written."""
import signal
import time
from collections.abc import Iterator
from pathlib import Path

from costs import Figure, Start, spending
from fleets import Trucks, check_count
from network import cpu_seconds, peak_mib
from office import try_list
from parts import AMPLE_GAS, recent_reports, shipments_under_way


def files_in(directory: Path) -> dict[Path, bytes]:
    return {file.relative_to(directory): file.read_bytes() for file in directory.rglob("*") if file.is_file()}


def backup(start: Start, devices: int, reports: int, fleets: int) -> Iterator[Figure]:
    network = start(1)
    trucks = Trucks(network, devices).add_private(fleets)
    network.start_gateway(fleets, tenant_gas=AMPLE_GAS)
    network.publish(recent_reports(trucks, devices * reports))
    network.await_readers()
    assert network.gateway
    network.gateway.kill(signal.SIGTERM)
    network.cli("member backup-key --dir node0 --keys offline")

    for name, option in ("plain", "--plain"), ("encrypted", ""):
        with spending(network) as cost:
            network.cli(f"backup {name} --dir node0 {option}")
        yield from cost.figures(f"{name} backup of {network.sent:,} private messages", network.sent)
    saved = files_in(network.scope.path / "encrypted")
    yield "files", len(saved)
    yield "MiB", sum(map(len, saved.values())) / 2**20

    network.nodes[0].kill(signal.SIGTERM)
    with spending(network) as cost:
        network.cli("restore encrypted --dir restored --backup-key offline/backup-key.txt --yes")
    yield from cost.figures("restore", network.sent)
    restored, plain = (files_in(network.scope.path / name / "data/private") for name in ("restored", "plain"))
    assert restored and restored == plain, "the restored private store differs from the plain backup"


def migration(start: Start, baseline: Path, current: Path, agreements: int, reports: int) -> Iterator[Figure]:
    """The baseline concludes agreements, and its gateway journals each truck's `reports` while the node is down."""
    network = start(1, binary=baseline)
    trucks = shipments_under_way(network, agreements, reports + 1)
    assert network.gateway
    [node], gateway, count = network.nodes, network.gateway, agreements * reports
    node.kill(signal.SIGTERM)
    network.publish(recent_reports(trucks, count))
    network.until("the journal", lambda: network.gateway_status()["journal"]["entries"] >= count)
    gateway.kill(signal.SIGTERM)

    network.binary = node.command[0] = gateway.command[0] = current
    yield f"files of {agreements:,} agreements", len(files_in(network.scope.path / "node0/data/agreements"))
    network.cli("member backup-key --dir node0 --keys offline")
    for command in "rehearse", "migrate":
        with spending(network) as cost:
            network.cli(f"datadir {command} --datadir node0/data")
        yield from cost.figures(f"`datadir {command}`", agreements)
    assert (network.scope.path / "node0/data/agreements/records.redb").exists(), "nothing was migrated"
    with spending(network) as cost:
        node.start()
        network.until("the node", network.head, 0)
    yield from cost.figures("the node's first start")

    started = time.monotonic()
    gateway.start()
    network.until("the gateway", network.gateway_status, 0)
    yield f"the gateway's first start, with {count:,} messages: ms", 1_000 * (time.monotonic() - started)
    network.until("the backlog", lambda: network.gateway_status()["journal"]["entries"] == 0)
    yield "until it has published them: ms", 1_000 * (time.monotonic() - started)
    yield "the same: CPU µs of the gateway each", 1e6 * cpu_seconds(gateway) / count
    yield "peak MiB of the gateway", peak_mib(gateway)
    check_count(trucks.count(), network.sent)
    assert network.until("the list", lambda: try_list(network))["count"] == agreements
