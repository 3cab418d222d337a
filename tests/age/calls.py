"""Chooses arguments for each method that a node offers, such that a young and an old chain give an equal answer."""

import re

from chain import (
    ACTIVE_AGREEMENT,
    COLUMNS,
    ENDED_AGREEMENT,
    METER,
    PRIVATE_METER,
    PROPERTY,
    SERIES,
    TABLE,
    Facts,
)
from eth_utils import keccak
from node import THINGS, Json

# The methods that are not timed, with the reason.
UNTIMED = {
    r"(admin|evm|testing)_.*|hardhat_mine|eth_send.*|pervade_(submit|put|enroll).*": "it changes the node or the chain",
    r".*_(un)?subscribe|eth_(new.*Filter|getFilter.*|uninstallFilter)": "it follows new blocks",
    r"pervade_get(CustomerDevices|WalletKey)": "it needs an API key",
    r"pervade_get(ValidatorChanges|Evidence)": "a development chain has no consensus",
    r"pervade_prepareVote": "the proposals of a sole validator need no further vote",
    r"pervade_prepareNodeRemoval": "a development chain has no network",
    r"pervade_simulateStep|trace_rawTransaction|debug_traceBlock": "it executes what the client has encoded",
}


def reason_to_skip(method: str) -> str | None:
    return next((reason for pattern, reason in UNTIMED.items() if re.fullmatch(pattern, method)), None)


def by_method(facts: Facts) -> tuple[dict[str, list[Json]], dict[str, Json]]:
    """Returns the arguments of some methods, and the values by the name of a parameter that suit all others."""
    owner, customer = facts.accounts[:2]
    block, block_hash = facts.block, facts.block_hash
    source = {"source": facts.meter}
    bill = {"agreement": ENDED_AGREEMENT, "period": 0}
    offer = facts.offer(owner, customer, METER)
    call = {"from": owner, "to": THINGS.address, "data": THINGS.encode("triggerOf", 1)}
    grant = {"thing": facts.meter, "consumer": facts.contract, "operations": ["read", "watch"]}
    gateway = {"type": "gateway", "account": customer, "serves": True}
    return {
        "eth_feeHistory": ["0x4", block],
        "eth_getStorageValues": [{THINGS.address: ["0x0"]}],
        "eth_simulateV1": [{"blockStateCalls": [{"calls": [call]}]}],
        "eth_getLogs": [{"fromBlock": "0x0", "topics": [None, facts.meter]}],
        "eth_fillTransaction": [call],
        "eth_signTransaction": [call],
        "debug_accountRange": ["latest", "0x", 4, True, True],
        "debug_storageRangeAt": [block_hash, 0, facts.contract, "0x", 4],
        "trace_filter": [{"fromBlock": block, "toBlock": block}],
        "trace_callMany": [[[call, ["trace"]]]],
        "ots_searchTransactionsBefore": [facts.contract, 0, 1],
        "ots_searchTransactionsAfter": [facts.contract, 0, 1],
        "ots_getTransactionBySenderAndNonce": [owner, 1],
        "pervade_resolveThing": [METER],
        "pervade_getThings": [{"id": METER}],
        "pervade_getThingIds": [[facts.meter]],
        "pervade_getLogs": [{"topics": [None, facts.meter]}],
        "pervade_getTransactions": [{"account": facts.contract}],
        "pervade_explain": [{"thing": facts.meter}],
        "pervade_getGrants": [{"thing": facts.meter}],
        "pervade_getRequests": [{"thing": facts.meter}],
        "pervade_getResponses": [["0x1"]],
        "pervade_prepareThingAction": [{"account": owner, "action": {"grant": grant}}],
        "pervade_draftMapping": [{"examples": '{"temperature": 21.5}'}],
        "pervade_getProposals": [{"limit": 10}],
        "pervade_getProposal": [1],
        "pervade_prepareProposal": [{"account": owner, "change": gateway}],
        "pervade_getReceiptProof": [facts.transaction],
        "pervade_getObservations": [source],
        "pervade_getLatestValues": [source],
        "pervade_getAggregates": [source | {"intervalMs": hex(3_600_000)}],
        "pervade_getSeries": [source | {"subject": facts.meter, "property": PROPERTY}],
        "pervade_getCorrections": [{"thing": facts.fleet}],
        "pervade_getConsumption": [source | {"interval": "day", "fromDate": facts.day()}],
        "pervade_getProofBundle": [source],
        "pervade_getEvents": [{"source": [facts.meter], "fromBlock": block, "toBlock": block}],
        "pervade_getArchiveBlocks": [block, block],
        "pervade_getCatalog": [{"text": METER}],
        "pervade_getFleets": [{"text": METER}],
        "pervade_findPrivateDefinitions": [PRIVATE_METER],
        "pervade_getPrivateTag": [facts.private_meter, PRIVATE_METER],
        "pervade_getContractCreator": [facts.contract],
        "ots_getContractCreator": [facts.contract],
        "pervade_getContent": ["0x" + keccak(text=COLUMNS).hex()],
        "pervade_draftAmendment": [{"account": owner, "agreement": ACTIVE_AGREEMENT, "amendment": {"periods": 2}}],
        "pervade_prepareAgreementAction": [
            {"account": owner, "kind": "recordPayment", "reference": "transfer 1", "reveal": True} | bill
        ],
        "pervade_tryTerms": [{"offer": offer}],
        "pervade_draftAgreement": [{"account": owner, "offer": offer}],
        "pervade_reviewAgreement": [{"account": customer, "agreement": ENDED_AGREEMENT}],
        "pervade_getAgreements": [{"account": owner}],
        "pervade_getBills": [{"account": owner}],
        "pervade_getAgreement": [{"agreement": ENDED_AGREEMENT}],
        "pervade_getMandates": [{"account": owner}],
        "pervade_getAgreementBill": [bill],
        "pervade_getAgreementProof": [bill],
        "pervade_getArchiveBills": [bill],
        "pervade_getInvoice": [bill | {"payee": 0}],
    }, {
        "address": owner,
        "gateway": facts.gateway,
        "block": block,
        "hash": facts.transaction,
        "thing": facts.meter,
        "subject": facts.meter,
        "call": call,
        "full": True,
        "index": "0x0",
        "slot": "0x0",
        "slots": ["0x0"],
        "data": "0x00",
        "message": "0x00",
        "types": ["trace"],
        "traceAddress": [],
        "page": 0,
        "size": 4,
        "requestId": "0x1",
        "database": facts.database,
        "table": TABLE,
        "series": SERIES,
        "stream": facts.private_meter,
    }


def arguments(facts: Facts, method: Json) -> list[Json]:
    """Returns the arguments for a method of the node's OpenRPC document, or raises LookupError."""
    special, usual = by_method(facts)
    name = method["name"]
    if name in special:
        return special[name]
    if re.search("(Block|Header)[A-Za-z]*ByHash|ByBlockHash", name):
        usual["hash"] = facts.block_hash
    required = [it["name"] for it in method["params"] if it.get("required")]
    if unknown := [it for it in required if it not in usual]:
        raise LookupError(f"tests/age/calls.py has no value for {', '.join(unknown)} of {name}")
    return [usual[it] for it in required]


def variants(facts: Facts) -> dict[str, tuple[str, Json]]:
    """Returns further calls, each with its method and its argument, that take another path through the node."""
    supplier, _, newcomer = facts.accounts[3:6]
    draft = {"account": supplier, "offer": facts.offer(supplier, newcomer, facts.unbilled)}
    private = {"source": facts.private_meter, "private": True}
    whole = {"fromBlock": "earliest"}
    return {
        "on the other agreements' fleet": ("pervade_draftAgreement", draft),
        "of a running period": ("pervade_getAgreementBill", {"agreement": ACTIVE_AGREEMENT, "period": 0}),
        "of a private meter's readings": ("pervade_getObservations", private | whole),
        "of a private meter's hours": ("pervade_getAggregates", private | whole | {"intervalMs": hex(3_600_000)}),
        "of an account's private streams": ("pervade_getThings", {"privateOwner": facts.accounts[0]}),
    }
