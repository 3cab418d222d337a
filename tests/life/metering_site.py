"""The supplier's site: a broker, a public and a private meter, and two gateways."""
import json
import threading
import time

from gateway import Gateway
from meter import ALARM_ABOVE, MAPPING, STEP_SECONDS, Meter
from testkit import start_mosquitto

# The meters start with a backlog, so that an agreement can already have ended.
BACKLOG_SECONDS = 30 * STEP_SECONDS


class Site:
    def __init__(self, scope, seed, supplier):
        self.scope = scope
        self.supplier = supplier
        self.owner = supplier.new_account(supplier.workstation, "owner")
        self.broker_port = start_mosquitto(scope, "log_type error")
        self.gateway = Gateway(self)
        self.second_gateway = Gateway(self)
        first_time = int(time.time()) // STEP_SECONDS * STEP_SECONDS - BACKLOG_SECONDS
        self.public = Meter("public", seed, self.broker_port, first_time)
        self.private = Meter("private", seed, self.broker_port, first_time)
        self.meters = [self.public, self.private]
        # While someone holds this lock, the meters keep their readings.
        self.uplink = threading.Lock()

        (scope.path / "meter.json").write_text(json.dumps(MAPPING))
        for meter in self.meters:
            self.register(meter)
            supplier.node.cli(f"thing alarm {meter.id} SessionEnergy --above {ALARM_ABOVE} {self.owner}")
        self.gateway.await_subscriptions(2)
        self.second_gateway.await_subscriptions(1)
        self.report()
        is_over = threading.Event()
        scope.callback(is_over.set)
        threading.Thread(target=self.keep_reporting, args=[is_over], daemon=True).start()

    def gateways(self):
        return [self.gateway, self.second_gateway]

    def register(self, meter):
        meter.register(self.supplier.node, self.owner, [self.gateway] if meter.is_private else self.gateways())

    def restart_gateways(self):
        for gateway in self.gateways():
            gateway.restart()

    def keep_reporting(self, is_over):
        while not is_over.wait(STEP_SECONDS - time.time() % STEP_SECONDS):
            self.report()

    def report(self):
        with self.uplink:
            for meter in self.meters:
                meter.report(int(time.time()))

    def acknowledged_until(self):
        return min(meter.acknowledged_until for meter in self.meters)
