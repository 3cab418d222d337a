"""Four members, founded as in docs/operate/deploy-a-consortium.md, and their business."""
import contextlib

from agreement import NEIGHBOR_SECONDS, PERIOD_SECONDS, PERIODS_MAX, Agreement
from commands import field, pervade
from member import Member
from metering_site import Site
from prometheus import Prometheus
from sink import Sink
from waiting import Refused, until

# The auditor is the arbiter of private agreements, and keeps the whole history. The bystander has no open agreement.
NAMES = ["supplier", "customer", "auditor", "bystander"]
# Most procedures wait for several transactions in a row, and a node prunes nothing before it has 256 blocks.
BLOCK_PERIOD_MS = 20


class Consortium:
    def __init__(self, scope, seed):
        self.scope = scope
        self.seed = seed
        self.members = {}
        self.agreements = []
        self.retired_gateways = set()
        self.prometheus = Prometheus(scope)

    def found(self):
        path = self.scope.path
        self.members = {name: Member(self.scope, name) for name in NAMES}
        self.supplier, self.customer, self.auditor, self.bystander = self.members.values()
        files = " ".join(f"{name}.member.json" for name in NAMES)
        pervade(path, f"genesis new --chain-id 4242 --block-period-ms {BLOCK_PERIOD_MS} --out genesis.json {files}")
        for name, member in self.members.items():
            pervade(path, f"member join genesis.json --dir {name} --http.port {member.node.rpc_port}")
        for member in self.supplier, self.customer:
            member.sink = Sink(self.scope, member.node)
        # This party's restored and second nodes prune from their first start.
        [self.supplier, self.customer][self.seed % 2].node.keep_few_blocks()
        for node in self.nodes():
            node.start()
        for node in self.nodes():
            node.await_ready()

        self.site = Site(self.scope, self.seed, self.supplier)
        self.watch()
        # The customer may read the private meter from this time on.
        self.supply_start = self.site.acknowledged_until() - PERIOD_SECONDS
        for meter in self.site.meters:
            self.agreements.append(Agreement(self, meter, self.supply_start, PERIODS_MAX))
            self.agree_on_the_past(meter)
        # An open agreement makes a node download old blocks and readings, which would hide the loss of an ended one, and
        # so would a later backup. With every third seed, the bystander needs no old block at all.
        self.bystander.back_up()
        if meter := [None, self.site.public, self.site.private][self.seed % 3]:
            self.agree_on_the_past(meter, customer=self.bystander)
        self.founded_block = self.supplier.node.head()
        self.await_block(self.customer.node, self.founded_block)
        for member in self.others(self.bystander):
            member.back_up()

    def agree_on_the_past(self, meter, **changes):
        """Makes an agreement whose only period can be settled at once."""
        start = self.site.acknowledged_until() - NEIGHBOR_SECONDS - PERIOD_SECONDS
        self.agreements.append(Agreement(self, meter, start, 1, **changes))

    def nodes(self):
        return [node for member in self.members.values() for node in member.nodes()]

    def others(self, member):
        return [it for it in self.members.values() if it is not member]

    def watch(self):
        self.prometheus.watch([*self.nodes(), *self.site.gateways()])

    def decide(self, voters, proposal):
        """Lets the first member propose a change and the others vote for it."""
        proposer = voters[0]
        number = field(proposer.node.cli(f"governance propose {proposal} {proposer.voter}"), "proposal").strip(":")
        self.vote(proposer, voters[1:], number)

    def vote(self, proposer, voters, number):
        for member in voters:
            self.await_block(member.node, proposer.node.head())
            member.node.cli(f"governance vote {number} {member.voter}")

    def await_block(self, node, number):
        until(f"{node.name} reaches block {number}", lambda: node.head() >= number)

    def await_effect(self, node):
        """Waits for the changes of governance that a node has seen, which take effect two blocks later."""
        self.await_block(node, node.head() + 2)

    def grow_to(self, number):
        """Lets the validators make empty blocks as fast as they can, up to a block."""
        node = self.auditor.node
        if node.head() < number:
            voters = self.others(self.bystander)
            self.decide(voters, f"parameter emptyBlockPeriodMs {BLOCK_PERIOD_MS}ms")
            self.await_block(node, number)
            self.decide(voters, "parameter emptyBlockPeriodMs 10s")
        for node in self.nodes():
            self.await_block(node, number)

    def alerts(self):
        """Returns the alerts, except those that name a retired gateway for a day."""
        return [it for it in self.prometheus.alerts() if it.get("gateway", "").lower() not in self.retired_gateways]

    def complaints(self):
        """Returns what the nodes that respond report about themselves."""
        found = []
        for source in [self.alerts, *[node.problems for node in self.nodes()]]:
            with contextlib.suppress(OSError, Refused):
                found += source()
        return found

    def summary(self):
        last = self.site.acknowledged_until()
        readings = sum(len(meter.times(0, last)) for meter in self.site.meters)
        periods = sum(len(agreement.due_periods(last)) for agreement in self.agreements)
        return f"{readings} readings, {periods} periods and {self.auditor.node.head()} blocks"
