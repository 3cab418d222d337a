"""Lists the explorer's pages from its routes, and has the queries that each page makes when it opens.

The parameters are those in explorer/src. A lookup that a page repeats for each row of a list appears once.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from chain import ACTIVE_AGREEMENT, ENDED_AGREEMENT, METER, PROPERTY, Facts
from eth_utils import keccak
from node import DATABASE, GOVERNANCE, PRIVATE_STREAMS, SEMANTICS, THINGS, Interface, Json, Node, raw, word
from testkit import ROOT

# The pages that are not timed, with the reason.
UNTIMED = {"propose": "it makes no query until its form is sent"}
# The queries of the frame around all pages, which has no route.
FRAME = "*"
TRANSFER = "0x" + keccak(text="Transfer(address,address,uint256)").hex()
ABI_TABLE = "0x" + keccak(text="pervade.abi").hex()
TRIGGER_EVENTS = (
    "TriggerCreated Triggered ActionFailed FiringRetried FiringSkipped TriggerSuspended TriggerResumed TriggerDeleted"
)


@dataclass
class Query:
    """Calls of one method, which the explorer sends in one batch."""

    method: str
    calls: list[list[Json]]

    def run(self, node: Node) -> Json:
        return node.batch(self.method, self.calls)


@dataclass
class Search:
    """A list that the explorer fills by following the node's cursor, like `collect` in queries.ts."""

    method: str
    selection: Json
    # The member of the answer that has the rows.
    rows: str
    size: int
    calls_max: int = 8
    encode_limit: Callable[[int], Json] = hex

    def run(self, node: Node) -> Json:
        found: list[Json] = []
        cursor: Json = {}
        for _ in range(self.calls_max):
            limit = self.encode_limit(self.size - len(found))
            page = node.rpc(self.method, self.selection | {"limit": limit} | cursor)
            found += page[self.rows]
            if not page["next"] or len(found) >= self.size:
                break
            cursor = {"cursor": page["next"]}
        return found


@dataclass
class Proposals:
    """The newest open or closed proposals, like `newest` in governance/proposals.tsx."""

    is_open: bool
    method: str = "pervade_getProposals"
    size: int = 11

    def run(self, node: Node) -> Json:
        found: list[Json] = []
        cursor = None
        while True:
            page = node.rpc(self.method, {"open": self.is_open, "cursor": cursor, "limit": self.size - len(found)})
            found += page["proposals"]
            cursor = page["next"]
            if cursor is None or len(found) >= self.size:
                return found


# The queries by what the page shows with them.
Page = dict[str, Query | Search | Proposals]


def routes() -> set[str]:
    """Returns the names that `view` in main.tsx tells apart. The overview has the empty name."""
    source = (ROOT / "explorer/src/main.tsx").read_text()
    body = source.split("\nfunction view(")[1].split("\n}\n")[0]
    # Every return but that for an unknown page must have a route that this function can read.
    names = re.findall(r'^  if \(name === "([\w-]*)"[^\n]*\) return ', body, re.M)
    if len(names) != len(re.findall(r"\breturn\b", body)) - 1:
        raise LookupError("tests/age/pages.py cannot read every route of `view` in explorer/src/main.tsx")
    return set(names)


def call(method: str, *parameters: Json) -> Query:
    return Query(method, [list(parameters)])


def read(interface: Interface, function: str, *arguments: Any) -> Query:
    return call("eth_call", {"to": interface.address, "data": interface.encode(function, *arguments)}, "latest")


def catalog(method: str, size: int, **selection: Json) -> Query:
    return call(method, selection | {"offset": "0x0", "limit": hex(size)})


def logs(size: int, **selection: Json) -> Search:
    return Search("pervade_getLogs", selection, "logs", size)


def events(size: int, names: str, *topics: Json, of: Interface = THINGS) -> Search:
    return logs(size, address=of.address, topics=[[of.topic(name) for name in names.split()], *topics])


def newest(size: int, **selection: Json) -> Search:
    whole = {"fromBlock": "earliest", "order": "newestFirst"}
    return Search("pervade_getObservations", whole | selection, "observations", size)


def prefixed(prefix: str, page: Page) -> Page:
    return {f"{prefix} {name}": query for name, query in page.items()}


def blocks(last: int, count: int) -> Page:
    numbers = [[hex(last - offset)] for offset in range(min(count, last + 1))]
    return {
        "headers": Query("pervade_getCommitCertificate", numbers),
        "transaction counts": Query("eth_getBlockTransactionCountByNumber", numbers),
    }


def thing_list(**scope: Json) -> Page:
    return {
        "devices": catalog("pervade_getCatalog", 50, **({"text": "", "sort": "alarms", "descending": True} | scope)),
        "map": call("pervade_getMap", {"text": "", "columns": 1, "rows": 1} | scope),
    }


def consumption(facts: Facts, **meters: Json) -> Page:
    days = {"interval": "hour", "timeZone": "UTC", "fromDate": facts.day(1), "toDate": facts.day(2)}
    return {"consumption": call("pervade_getConsumption", meters | days)}


def thing_or_fleet(thing: str) -> Page:
    return {
        "record": call("pervade_getThing", thing),
        "agreements": call("pervade_getAgreements", {"device": thing, "limit": 10}),
        "corrections": call("pervade_getCorrections", {"thing": thing}),
        "triggers": events(20, "TriggerCreated", None, [thing]),
        "grants": Search("pervade_getGrants", {"thing": thing}, "grants", 20, calls_max=64, encode_limit=int),
        "requests": events(8, "Requested", None, [thing], None),
        "explanation": call("pervade_explain", {"thing": thing}),
    }


def device_page(facts: Facts, thing: str) -> Page:
    series = {"source": thing, "subject": thing, "property": PROPERTY, "fromBlock": "earliest", "points": hex(1000)}
    month = {"source": thing, "interval": "day", "timeZone": "UTC", "fromDate": facts.day(-27), "toDate": facts.day(3)}
    return {
        **thing_or_fleet(thing),
        **consumption(facts, source=thing),
        "latest values": call("pervade_getLatestValues", {"source": thing, "limit": "0x40"}),
        "status": call("pervade_getCatalog", {"thing": thing}),
        "last reading": newest(1, source=thing),
        "month's consumption": call("pervade_getConsumption", month),
        "limits": events(128, "TriggerCreated", None, [thing]),
        "chart": call("pervade_getSeries", series),
        "alarms": catalog("pervade_getAlarms", 0, thing=thing),
        "rejected messages": events(8, "MessageRejected", thing),
        "other sources": newest(64, subject=thing),
    }


def fleet_page(fleet: str) -> Page:
    return {
        **thing_or_fleet(fleet),
        **thing_list(fleet=fleet),
        "quota": read(THINGS, "enrollmentQuotaOf", raw(fleet)),
        "last reading": newest(1, fleet=fleet),
        "alarms": catalog("pervade_getAlarms", 0, fleet=fleet),
    }


def account_page(address: str) -> Page:
    return {
        "balance": call("eth_getBalance", address, "latest"),
        "nonce": call("eth_getTransactionCount", address, "latest"),
        "code": call("eth_getCode", address, "latest"),
        "funds": read(THINGS, "balanceOf", address),
        "agreements": call("pervade_getAgreements", {"account": address, "limit": 10}),
        "things": catalog("pervade_getCatalog", 20, owner=address),
        "transactions": Search("pervade_getTransactions", {"account": address}, "transactions", 20, calls_max=3),
        "tokens sent": logs(20, topics=[TRANSFER, word(address)]),
        "tokens received": logs(20, topics=[TRANSFER, None, word(address)]),
        "logs": logs(20, address=address),
    }


def agreement_page(account: str, agreement: int) -> Page:
    return {
        "details": call("pervade_getAgreement", {"account": account, "agreement": agreement}),
        "bills": call("pervade_getBills", {"agreement": agreement, "sort": "dueDate", "limit": 1000}),
        "bill": call("pervade_getAgreementBill", {"agreement": agreement}),
    }


def ledger(method: str, account: str) -> Page:
    order = {"sort": "newest", "descending": True}
    own = order | {"account": account}
    return {
        "all": call(method, order | {"limit": 25}),
        "own": call(method, own | {"limit": 25}),
        "totals": Query(method, [[own | {"role": role, "limit": 1}] for role in ("supplier", "customer")]),
        "company": call("pervade_getMandates", {"account": account}),
    }


def timed(facts: Facts, head: int = 0) -> dict[str, Page]:
    """Returns the queries by the route."""
    owner = facts.accounts[0]
    meter, contract = facts.meter, facts.contract
    members: Page = {"member count": read(GOVERNANCE, "memberCount"), "member": read(GOVERNANCE, "member", 1)}
    validators: Page = {"validators": call("pervade_getValidators"), "gateways": read(GOVERNANCE, "gateways")}
    mappings: Page = {
        "gateway": call("pervade_gatewayStatus"),
        "gateway contacts": call("pervade_getGateways"),
        "models": events(32, "ModelDefined", of=SEMANTICS),
    }
    transaction: Page = {
        "transaction": call("eth_getTransactionByHash", facts.transaction),
        "receipt": call("eth_getTransactionReceipt", facts.transaction),
    }
    waiting: Page = {"waiting for you": call("pervade_getAgreements", {"account": owner, "waiting": True, "limit": 10})}
    search = {"text": METER, "offset": "0x0", "limit": hex(20)}
    return {
        FRAME: {
            "status": call("pervade_nodeStatus"),
            "open alarms": catalog("pervade_getAlarms", 0, open=True),
            "search for things": call("pervade_getCatalog", search),
            "search for fleets": call("pervade_getFleets", search),
            "name of a thing": call("pervade_getThing", meter),
            "name of a private thing": call("pervade_getThingIds", [facts.private_meter], True),
            "name of an account": read(GOVERNANCE, "memberOf", owner),
            "name of a contract": events(256, "Changed", None, ABI_TABLE, word(contract), of=DATABASE),
        },
        "": {
            **blocks(head, 60),
            **validators,
            **waiting,
            "counts": catalog("pervade_getCatalog", 0, countPrivate=True),
            "fleets": catalog("pervade_getFleets", 10),
            "pool": call("txpool_status"),
            "observations": newest(64),
            "gateway": call("pervade_gatewayStatus"),
            "gateway's balance": call("eth_getBalance", facts.gateway, "latest"),
        },
        "things": {
            **thing_list(),
            **prefixed("matching", thing_list(text=METER)),
            "private streams": call("pervade_privateStatus"),
            "fleets": catalog("pervade_getFleets", 10),
        },
        "thing": {
            **device_page(facts, meter),
            **prefixed("private", device_page(facts, facts.private_meter)),
            **prefixed("fleet's", fleet_page(facts.fleet) | consumption(facts, fleet=facts.fleet)),
            # The consumption of this fleet is a sum over all its devices, which is no equal answer.
            **prefixed("large fleet's", fleet_page(facts.large_fleet)),
            "private stream": read(PRIVATE_STREAMS, "privateStreamOf", raw(facts.private_meter)),
        },
        "add": {
            **mappings,
            "audience": call("pervade_prepareThingAction", {"account": word(0)[:42], "action": {"checkPublic": {}}}),
        },
        "correct": {
            **mappings,
            "record": call("pervade_getThing", facts.private_meter),
            "settings": call("pervade_getThingSettings", facts.private_meter),
        },
        "alarms": {
            "open": catalog("pervade_getAlarms", 50, open=True, text=""),
            "all": catalog("pervade_getAlarms", 50, text=""),
            "private": catalog("pervade_getAlarms", 0, unresolved=True, text=""),
        },
        "agreements": ledger("pervade_getAgreements", owner) | waiting,
        "bills": ledger("pervade_getBills", owner),
        "colleagues": {**members, "mandates": call("pervade_getMandates", {"account": owner})},
        "agreement": {
            **agreement_page(owner, ENDED_AGREEMENT),
            **prefixed("active", agreement_page(owner, ACTIVE_AGREEMENT)),
        },
        "change": {
            "details": call("pervade_getAgreement", {"account": owner, "agreement": ACTIVE_AGREEMENT}),
            "sources": call("pervade_getAgreementBill", {"agreement": ACTIVE_AGREEMENT}),
        },
        "offer": {
            **members,
            "forms": call("pervade_getTermsForms"),
            "suggested devices": catalog("pervade_getCatalog", 10, text=""),
        },
        "requests": {
            "requests": events(25, "Requested", None, None, None),
            "request": call("pervade_getRequest", "0x1"),
            "triggers": events(20, "TriggerCreated", None, None),
            "trigger": read(THINGS, "triggerOf", 1),
        },
        "request": {
            "record": call("pervade_getRequest", "0x1"),
            "events": events(64, "Requested StatusChanged CallbackFailed", word(1)),
            "callback": read(THINGS, "requestOf", 1),
            "responses": call("pervade_getResponses", ["0x1"]),
            "domain": call("pervade_signingDomain"),
            "explanation": call("pervade_explain", {"request": "0x1"}),
        },
        "trigger": {
            "record": read(THINGS, "triggerOf", 1),
            "delivery": read(THINGS, "deliveryOf", 1),
            "events": events(20, TRIGGER_EVENTS, word(1)),
            "explanation": call("pervade_explain", {"trigger": "0x1"}),
        },
        "history": {
            "subjects": newest(256),
            "timeline": call("pervade_getAssetHistory", meter, {"fromBlock": "earliest"}),
            "corrections": call("pervade_getCorrections", {"thing": meter}),
            "proof": call("pervade_getReceiptProof", facts.transaction),
        },
        "chain": {**blocks(head, 25), **prefixed("oldest", blocks(int(facts.block, 16), 25))},
        "block": {
            **transaction,
            "block": call("eth_getBlockByNumber", facts.block, False),
            "certificate": call("pervade_getCommitCertificate", facts.block),
        },
        "transaction": {
            **transaction,
            "calls": call("debug_traceTransaction", facts.transaction, {"tracer": "callTracer"}),
        },
        "account": {
            **account_page(owner),
            **prefixed("contract's", account_page(contract)),
            "contract's creator": call("pervade_getContractCreator", contract),
            "contract's requests": events(8, "Requested", None, None, word(contract)),
        },
        "governance": {
            **members,
            **validators,
            "parameter": read(GOVERNANCE, "parameter", b"parkedSeconds"),
            "open proposals": Proposals(is_open=True),
            "closed proposals": Proposals(is_open=False),
        },
        "proposal": {"proposal": call("pervade_getProposal", 1)},
    }
