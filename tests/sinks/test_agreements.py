"""Tests that the steps of agreements reach real targets."""
import json
import unittest
from decimal import Decimal

import servers
from chain import Node
from testkit import ROOT, Scope, until


class Agreements(unittest.TestCase):
    def test_every_step_arrives_and_no_confidential_amount(self):
        scope = self.enterContext(Scope())
        postgres, kafka, node = servers.Postgres(scope), servers.Kafka(scope), Node(scope, "--dev.period", "1s")
        supplier, customer, auditor = node.rpc("eth_accounts")[:3]
        node.add("thing", "urn:example:press-4", "press", ROOT / "contracts/models/machine-state/sparkplug-machine.mapping.json")
        offer = json.loads((ROOT / "contracts/terms/offers/availability.json").read_text())
        offer["sources"][0]["subject"] = "Press"
        offer.update(supplier=supplier, customer=customer, referee=auditor, arbiter=auditor, start="-3h", period="30m", periods=1, waitingTime="1s")
        for agreement, confidential in [(1, False), (2, True)]:
            node.sign(supplier, "pervade_draftAgreement", offer={**offer, "confidential": confidential})
            for account in [customer, auditor]:
                node.sign(account, "pervade_reviewAgreement", agreement=agreement)
        for agreement in [1, 2]:
            until("the held amount", lambda: node.rpc("pervade_getAgreement", {"agreement": agreement})["periods"][0]["stage"] == "held")
            node.sign(auditor, "pervade_prepareAgreementAction", kind="share", agreement=agreement, period=0, shares=["40%"])
            node.sign(supplier, "pervade_prepareAgreementAction", kind="recordPayment", agreement=agreement, period=0)

        # A silent machine leaves the highest credit open, and the referee awards 40% of it.
        amounts = {
            "offered": (None, None), "started": (None, None), "waiting": (None, 5000), "closed": (None, 5000),
            "held": (3750, 1250), "settled": (4250, None), "ended": (None, None), "paid": (None, None),
        }
        node.run("sink", "run", "--once", postgres.url, "--schema", "money")
        rows = [tuple(row.values()) for row in postgres.query("SELECT agreement_id, kind, due, at_risk FROM money.agreement_events ORDER BY id")]
        steps = lambda agreement: [row[1:] for row in rows if row[0] == agreement]
        self.assertEqual(steps(1), [(kind, *pair) for kind, pair in amounts.items()])
        self.assertEqual(steps(2), [(kind, None, None) for kind in amounts])

        url, records = kafka.create("money"), kafka.consume("money")
        node.run("sink", "run", "--once", url, "--cursor", "money.cursor")
        until("the records", lambda: len(records) == len(rows))
        events = [servers.record_event(record).get_data() for record in records]
        exact = lambda text: text and Decimal(text)
        self.assertCountEqual([(int(event["agreementId"]), event["kind"], exact(event["due"]), exact(event["atRisk"])) for event in events], rows)
