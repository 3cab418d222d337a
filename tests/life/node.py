"""A node's directory and process."""
import signal
from collections import defaultdict

from commands import fetch_json, pervade
from testkit import Process, binary, free_port
from waiting import Broken, Refused, eventually

KEPT_BLOCKS = 16


class Node:
    def __init__(self, scope, name):
        self.scope = scope
        self.name = name
        self.directory = scope.path / name
        self.peer_port = free_port()
        self.rpc_port = free_port()
        self.metrics_port = free_port()
        self.process = None
        self.has_been_ready = False
        # The periods that this process has shown as settled, and those that it has invoiced and proved, by agreement.
        self.settled_periods = defaultdict(set)
        self.proved_periods = defaultdict(set)
        # The time through which this process has returned each meter's readings.
        self.queried_until = defaultdict(int)

    def start(self, flags=""):
        # All nodes share one host. Reviews can exceed the default time for a call in a development build.
        line = (f"node --config node.toml --addr 127.0.0.1 --http.port {self.rpc_port} --ws.port {self.rpc_port} "
                f"--metrics 127.0.0.1:{self.metrics_port} --rpc.evmtimeout 120s {flags}")
        self.process = Process(self.scope, self.name, [binary(), *line.split()], cwd=self.directory)
        self.note_start()

    def note_start(self):
        """Forgets what the node has shown, because a new process may have lost records."""
        self.has_been_ready = False
        self.queried_until.clear()
        self.settled_periods.clear()
        self.proved_periods.clear()

    def stop(self):
        if code := self.process.kill(signal.SIGTERM):
            raise Broken(f"{self.name} has stopped with the exit code {code}")

    def kill(self):
        self.process.kill()

    def restart(self):
        self.stop()
        self.start()

    def await_ready(self):
        def find_problem():
            if self.process.child.poll() is not None:
                raise Broken(f"{self.name} has exited: {self.process.log()[-1_000:]}")
            if not self.has_been_ready:
                self.cli("status --wait 5s")
                self.has_been_ready = True

        eventually(f"{self.name} becomes ready", find_problem)

    def url(self):
        return f"http://127.0.0.1:{self.rpc_port}/{(self.directory / 'api-keys.txt').read_text().split()[0]}"

    def cli(self, line):
        return pervade(self.directory, line, self.url())

    def rpc(self, method, *params):
        response = fetch_json(self.url(), {"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        if "error" in response:
            raise Refused(f"{method} on {self.name}: {response['error']['message']}")
        return response["result"]

    def head(self):
        return int(self.rpc("eth_blockNumber"), 16)

    def has_block(self, number):
        try:
            return self.rpc("eth_getBlockByNumber", hex(number), False) is not None
        except Refused as refusal:
            if "pruned" not in str(refusal):
                raise
            return False

    def address(self):
        return pervade(self.directory, f"keys node nodekey --host 127.0.0.1 --port {self.peer_port}").strip()

    def edit_settings(self, edit):
        file = self.directory / "node.toml"
        file.write_text(edit(file.read_text()))

    def keep_few_blocks(self):
        history = f"\n[history]\nblocks = {KEPT_BLOCKS}\nchain = {KEPT_BLOCKS}\n"
        self.edit_settings(lambda text: text if "[history]" in text else text + history)

    def trust(self, address):
        self.cli(f"member trust {address} --dir .")
        self.cli("admin reload")

    def distrust(self, address):
        self.edit_settings(lambda text: text.replace(f'"{address}",', "").replace(f'"{address}"', ""))
        self.cli("admin reload")

    def problems(self):
        """Returns what the node's status reports as wrong."""
        status = self.rpc("pervade_nodeStatus")
        cluster = status.get("cluster", {})
        found = [
            *status.get("agentProblems", []),
            *[f"sink {sink['name']}: {sink['problem']}" for sink in status.get("sinks", []) if sink.get("problem")],
            cluster.get("notSigningReason"),
            cluster.get("stall", {}).get("advice"),
            self.rpc("pervade_privateStatus").get("agentProblem"),
        ]
        return [f"{self.name}: {problem}" for problem in found if problem]
