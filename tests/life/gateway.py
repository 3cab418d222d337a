"""A gateway on a machine of its own, as in docs/connect/remote-site.md."""
import signal

from commands import fetch_json
from testkit import Process, binary, free_port
from waiting import until


class Gateway:
    def __init__(self, site):
        self.site = site
        self.metrics_port = free_port()
        self.name = f"gateway-{self.metrics_port}"
        self.directory = site.scope.path / self.name
        self.key = site.supplier.new_account(self.directory, "gateway")
        # The agreements' periods last only seconds, so the private meter cannot wait for the end of each minute.
        (self.directory / "gateway.toml").write_text("[batch]\ndelay_ms = 1000\n")
        self.start()

    def start(self):
        site = self.site
        urls = ",".join(node.url() for node in site.supplier.nodes())
        line = (f"gateway --rpc {urls} {self.key} --journal-dir {self.name}/journal --metrics 127.0.0.1:{self.metrics_port} "
                f"--config {self.name}/gateway.toml --allow mqtt://localhost:{site.broker_port} --tenants {site.owner.address}")
        self.process = Process(site.scope, self.name, [binary(), *line.split()])

    def stop(self):
        self.process.kill(signal.SIGTERM)

    def restart(self):
        self.stop()
        self.start()

    def await_subscriptions(self, count):
        def has_subscribed():
            status = fetch_json(f"http://127.0.0.1:{self.metrics_port}/status")
            is_connected = all(source["state"] == "connected" for source in status.get("sources", []))
            return status["subscriptions"] == count and is_connected

        until("the gateway subscribes", has_subscribed)

    def await_contact(self):
        node = self.site.supplier.node
        until("the gateway reports to its node", lambda: self.key.address in node.cli("gateway list").lower())
