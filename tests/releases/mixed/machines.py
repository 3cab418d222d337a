"""Installing a release on the machine of a node or a gateway."""

import contextlib
import os
import time

import waiting
from commands import fetch_json
from testkit import Process, binary
from waiting import Broken

from gateway import Gateway

# The first start of a release is killed once after each of these numbers of changes to its data.
CHANGES_BEFORE_KILLS = (1, 2, 4, 8)


def install(program, release):
    """Makes installed.sh run a binary in the directory of a node or a gateway."""
    draft = program.directory / "release.draft"
    draft.symlink_to(release)
    draft.replace(program.directory / "release")


def replace(program, release):
    program.stop()
    install(program, release)
    program.start()


def start_with_kills(program, release):
    """Starts a release on a stopped program's data, and kills it several times while it opens and converts the data."""
    install(program, release)
    data = program.directory / "data"
    for changes in CHANGES_BEFORE_KILLS:
        before = list_files(data)
        program.start()
        await_changes(program, data, before, changes)
        program.process.kill()
    program.start()


def await_changes(program, data, seen, count):
    # A conversion of so little data takes milliseconds, so this loop polls much faster than `eventually`.
    deadline = time.monotonic() + waiting.patience_seconds
    while count:
        if program.process.child.poll() is not None or time.monotonic() > deadline:
            raise Broken(f"{program.name} does not open its data: {program.process.log()[-1_000:]}")
        files = list_files(data)
        count -= files != seen
        seen = files
        time.sleep(0.002)


def list_files(directory):
    """Returns the time of the last change to each file, except RocksDB's own log."""
    files = {}
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                if not name.startswith("LOG"):
                    files[parent, name] = os.stat(os.path.join(parent, name)).st_mtime_ns
    return files


class SiteGateway(Gateway):
    """A gateway that runs its machine's release, and knows only one node."""

    def __init__(self, site):
        self.node = site.supplier.node
        super().__init__(site)

    def start(self):
        site = self.site
        line = (
            f"gateway --rpc {self.node.url()} {self.key} --journal-dir data --metrics 127.0.0.1:{self.metrics_port} "
            f"--config gateway.toml --allow mqtt://localhost:{site.broker_port} --tenants {site.owner.address}"
        )
        self.process = Process(site.scope, self.name, [binary(), *line.split()], cwd=self.directory)

    def status(self):
        return fetch_json(f"http://127.0.0.1:{self.metrics_port}/status")
