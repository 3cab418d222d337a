"""An agreement, and the steps that people take. Whatever they do not do here, the node's agent must do."""
from decimal import Decimal

from testkit import until
from world import DAY, HOUR, text_of

# The indexes of the accounts. The owner of the devices is a third member in all but name. The last two have no agent.
OWNER, SUPPLIER, CUSTOMER, REFEREE, ARBITER, NEXT_TENANT, SILENT_CUSTOMER, ABSENT_ARBITER = range(8)
# All accounts of a development node belong to one member, and these devices neither sign nor use a bundled mapping.
SETUP_RISKS = ["related-arbiter", "related-referee", "unsigned-source", "unknown-mapping", "unverified-assumption"]
SET_AGENT = "0xbcf685ed"
# Stories that wait for deadlines within this time share one move of the clock.
WAKE_STEP = 6 * HOUR


def codes(review):
    return {finding["code"] for finding in review["findings"]}


def appoint(world):
    """Lets the referee and the arbiters consent to all offers in advance."""
    parties = [world.accounts[role] for role in [SUPPLIER, CUSTOMER, NEXT_TENANT, SILENT_CUSTOMER]]
    policies = [(role, {"kind": "consent", "parties": parties}) for role in [REFEREE, ARBITER, ABSENT_ARBITER]]
    for role, request in [*policies, (ARBITER, {"kind": "setAgent"})]:
        account = world.accounts[role]
        send(world, role, world.rpc("pervade_prepareAgreementAction", {"account": account, **request}))


def send(world, role, prepared):
    has_agent = role not in (SILENT_CUSTOMER, ABSENT_ARBITER)
    world.send(world.accounts[role], [it for it in prepared["transactions"] if has_agent or not it["data"].startswith(SET_AGENT)])


class Deal:
    """An agreement that is in force. `reviews` has what the supplier and the customer were shown."""

    def __init__(self, world, file, customer=CUSTOMER, arbiter=ARBITER, risks=()):
        self.world = world
        self.customer = customer
        self.known = (None, None)
        accounts = world.accounts
        roles = {"supplier": accounts[SUPPLIER], "customer": accounts[customer], "referee": accounts[REFEREE]}
        offer = {"currency": "EUR", **roles, "arbiter": accounts[arbiter], **file}
        self.reviews = {SUPPLIER: self.sign(SUPPLIER, "pervade_draftAgreement", risks, offer=offer)}
        self.id = world.rpc("pervade_getAgreements", {"limit": 1})["agreements"][0]["id"]
        self.reviews[customer] = self.accept(customer, risks)
        if self.awaited(self.reviews[customer]) == [OWNER]:
            self.act(OWNER, "consent")
        assert self.details()["summary"]["status"] == "active", self.details()["nextStep"]
        self.note_periods()

    def review(self, role, method, risks=(), **request):
        return self.world.rpc(method, {**request, "account": self.world.accounts[role], "overrides": [*SETUP_RISKS, *risks]})

    def sign(self, role, method, risks=(), **request):
        """Signs what a review prepares. It must not object to anything but `risks`."""
        review = self.review(role, method, risks, **request)
        assert review["isApproved"], [it for it in review["findings"] if it["severity"] != "note" and not it["isOverridden"]]
        send(self.world, role, review)
        return review

    def accept(self, role, risks=()):
        return self.sign(role, "pervade_reviewAgreement", risks, agreement=self.id)

    def propose(self, amendment, role=SUPPLIER, risks=()):
        return self.sign(role, "pervade_draftAmendment", risks, agreement=self.id, amendment=amendment)

    def amend(self, amendment, risks=()):
        """Lets both parties sign an amendment, and the owner of the devices if it is asked. Returns the proposal's review."""
        version = self.version()
        review = self.propose(amendment, risks=risks)
        if self.awaited(self.accept(self.customer, risks)) == [OWNER]:
            self.act(OWNER, "consent")
        assert self.version() == version + 1, self.details()["nextStep"]
        self.note_periods()
        return review

    def awaited(self, review):
        return [[it.lower() for it in self.world.accounts].index(it["address"].lower()) for it in review["awaited"]]

    def act(self, role, kind, **request):
        account = self.world.accounts[role]
        action = self.world.rpc("pervade_prepareAgreementAction", {"kind": kind, "agreement": self.id, "account": account, **request})
        send(self.world, role, action)
        return action

    def details(self):
        """Asks the node once per block, which keeps polling cheap."""
        block = self.world.rpc("eth_blockNumber")
        if self.known[0] != block:
            self.known = (block, self.world.rpc("pervade_getAgreement", {"agreement": self.id}))
        return self.known[1]

    def version(self):
        return self.details()["summary"]["version"]

    def note_periods(self):
        self.world.period_ends.update(period["end"] for period in self.details()["periods"])

    def reaches(self, stage, index=0):
        """Lets time pass until a period is at a stage, and returns the period."""
        # An agent waits one response time for the readings after the period.
        yield self.details()["periods"][index]["end"] + 2 * HOUR

        def at_rest():
            period = self.details()["periods"][index]
            assert period["stage"] in (stage, "running", "open", "closed", "disputed", "held"), f"agreement {self.id}: {period}"
            # Agents state and rule at once, so only a party without one lets the deadline of a closed period pass.
            is_waiting = period["stage"] in ("open", "held") or (period["stage"], self.customer) == ("closed", SILENT_CUSTOMER)
            return period if period["stage"] == stage or (is_waiting and (period["deadline"] or 0) > self.world.now) else None

        try:
            while (period := until(f"period {index} of agreement {self.id} to be {stage}", at_rest))["stage"] != stage:
                yield (period["deadline"] // WAKE_STEP + 1) * WAKE_STEP
        except TimeoutError as error:
            error.add_note(self.details()["nextStep"])
            raise
        return period

    def starts_waiting(self, index=0):
        """Lets time pass until a period's waiting time has started, unless it needs none. Returns the period's end."""
        end = self.details()["periods"][index]["end"]
        yield end + 2 * HOUR

        def has_started():
            period = self.details()["periods"][index]
            return period["deadline"] or period["stage"] not in ("running", "open")

        until(f"the waiting time of period {index} of agreement {self.id}", has_started)
        return end

    def outwaits_meter(self, index=0):
        """Lets the 30 days pass for which the agents keep a last period open for a silent meter."""
        end = yield from self.starts_waiting(index)
        yield end + 30 * DAY + HOUR

    def settled(self, index=0):
        """Lets time pass until a period is settled, and returns its amount."""
        return Decimal((yield from self.reaches("settled", index))["due"])

    def total(self):
        """Returns the sum of the bills, corrections and fees of an agreement that has ended."""
        summary = self.details()["summary"]
        assert summary["status"] == "ended", self.details()["nextStep"]
        return Decimal(summary["due"])

    def expect(self, amount, owed):
        """Checks that an amount is within the tolerance that the customer was shown."""
        tolerance = Decimal(self.reviews[self.customer]["tolerance"])
        assert abs(amount - Decimal(owed)) <= tolerance, f"agreement {self.id} pays {amount} instead of {owed} ± {tolerance}"

    def summary(self, role):
        return " ".join(self.reviews[role]["summary"])


def supply(meter, start, period, periods=1, kilowatts="43", **changes):
    """Returns an offer of electricity at 0.30 per kWh, for a meter that reports at least every six hours."""
    register = {"counter": {"maxPerHour": kilowatts, "maxStepSeconds": "9h"}, "prices": [{"value": "0.30"}]}
    return {
        "terms": "metered", "start": text_of(start), "period": period, "periods": periods, "confidential": False,
        "sources": [{"device": meter.id, "property": "ActiveEnergy"}], "parameters": {"registers": [register]}, **changes,
    }


def shipment(truck, start, **changes):
    """Returns an offer of 2,000.00 for a load that stays at 2 to 8 °C and is in Berlin within twelve hours."""
    return {
        "terms": "cold-chain", "start": text_of(start), "period": "12h", "confidential": False,
        "sources": [{"device": truck.id, "property": name} for name in ["geo", "Temperature"]],
        "parameters": {"price": "2000.00", "low": "2", "high": "8", "destination": {"latitude": "52.52", "longitude": "13.405"}},
        **changes,
    }
