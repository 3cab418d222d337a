"""Chooses arguments for each method that a node offers, such that a young and an old chain give an equal answer."""

import re

from chain import METER, THINGS_ADDRESS, encode, rfc3339

# The methods that are not timed, with the reason.
UNTIMED = {
    r"(admin|evm|testing)_.*|hardhat_mine|eth_send.*|pervade_(submit|put|enroll).*": "it changes the node or the chain",
    r".*_(un)?subscribe|eth_(new.*Filter|getFilter.*|uninstallFilter)": "it follows new blocks",
    r"pervade_get(CustomerDevices|WalletKey)": "it needs an API key",
    r"pervade_get(CommitCertificate|ValidatorChanges|Evidence)": "a development chain has no consensus",
    r"pervade_(draftAmendment|prepareAgreementAction|prepareVote)": "the chain has no open agreement or proposal",
    r"pervade_prepareNodeRemoval": "a development chain has no network",
    r"pervade_getPrivateTag": "the chain has no private stream",
    r"pervade_simulateStep|trace_rawTransaction|debug_traceBlock": "it executes what the client has encoded",
}
COMMANDS = [
    f"thing latest {METER}",
    f"thing history {METER}",
    f"thing show {METER}",
    f"explain {METER}",
    "explain --trigger 1",
    "explain --agreement 1",
    "agreement show 1",
    "agreement bill 1",
    "agreement bills --agreement 1",
    "status",
]
ZERO_HASH = "0x" + "00" * 32


def reason_to_skip(method):
    return next((reason for pattern, reason in UNTIMED.items() if re.fullmatch(pattern, method)), None)


def by_method(chain):
    """Returns the arguments of some methods, and the values by the name of a parameter that suit all others."""
    owner, customer = chain.accounts[:2]
    block, block_hash = chain.receipt["blockNumber"], chain.receipt["blockHash"]
    source = {"source": chain.meter}
    bill = {"agreement": 1, "period": 0}
    offer = chain.offer(owner, customer, METER)
    call = {"from": owner, "to": THINGS_ADDRESS, "data": encode("triggerOf", 1)}
    grant = {"thing": chain.meter, "consumer": chain.contract, "operations": ["read", "watch"]}
    gateway = {"type": "gateway", "account": customer, "serves": True}
    return {
        "eth_feeHistory": ["0x4", block],
        "eth_getStorageValues": [{THINGS_ADDRESS: ["0x0"]}],
        "eth_simulateV1": [{"blockStateCalls": [{"calls": [call]}]}],
        "eth_getLogs": [{"fromBlock": "0x0", "topics": [None, chain.meter]}],
        "eth_fillTransaction": [call],
        "eth_signTransaction": [call],
        "debug_accountRange": ["latest", "0x", 4, True, True],
        "debug_storageRangeAt": [block_hash, 0, chain.contract, "0x", 4],
        "trace_filter": [{"fromBlock": block, "toBlock": block}],
        "trace_callMany": [[[call, ["trace"]]]],
        "ots_searchTransactionsBefore": [chain.contract, 0, 1],
        "ots_searchTransactionsAfter": [chain.contract, 0, 1],
        "ots_getTransactionBySenderAndNonce": [owner, 1],
        "pervade_resolveThing": [METER],
        "pervade_getThings": [{"id": METER}],
        "pervade_getThingIds": [[chain.meter]],
        "pervade_getLogs": [{"topics": [None, chain.meter]}],
        "pervade_getTransactions": [{"account": chain.contract}],
        "pervade_explain": [{"thing": chain.meter}],
        "pervade_getGrants": [{"thing": chain.meter}],
        "pervade_getRequests": [{"thing": chain.meter}],
        "pervade_getResponses": [["0x1"]],
        "pervade_prepareThingAction": [{"account": owner, "action": {"grant": grant}}],
        "pervade_draftMapping": [{"examples": '{"temperature": 21.5}'}],
        "pervade_getProposal": [1],
        "pervade_prepareProposal": [{"account": owner, "change": gateway}],
        "pervade_getReceiptProof": [chain.receipt["transactionHash"]],
        "pervade_getObservations": [source],
        "pervade_getLatestValues": [source],
        "pervade_getAggregates": [source | {"intervalMs": hex(3_600_000)}],
        "pervade_getSeries": [source | {"subject": chain.meter, "property": chain.property}],
        "pervade_getCorrections": [{"thing": chain.meter}],
        "pervade_getConsumption": [source | {"interval": "day", "fromDate": rfc3339(chain.start)[:10]}],
        "pervade_getProofBundle": [source],
        "pervade_getEvents": [{"source": [chain.meter], "fromBlock": block, "toBlock": block}],
        "pervade_getArchiveBlocks": [block, block],
        "pervade_getCatalog": [{"text": METER}],
        "pervade_getFleets": [{"text": METER}],
        "pervade_findPrivateDefinitions": [METER],
        "pervade_tryTerms": [{"offer": offer}],
        "pervade_draftAgreement": [{"account": owner, "offer": offer}],
        "pervade_reviewAgreement": [{"account": customer, "agreement": 1}],
        "pervade_getAgreements": [{"account": owner}],
        "pervade_getBills": [{"account": owner}],
        "pervade_getAgreement": [{"agreement": 1}],
        "pervade_getMandates": [{"account": owner}],
        "pervade_getAgreementBill": [bill],
        "pervade_getAgreementProof": [bill],
        "pervade_getArchiveBills": [bill],
        "pervade_getInvoice": [bill | {"payee": 0}],
    }, {
        "address": owner,
        "gateway": owner,
        "block": block,
        "hash": chain.receipt["transactionHash"],
        "thing": chain.meter,
        "subject": chain.meter,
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
        **dict.fromkeys(["database", "table", "series", "stream"], ZERO_HASH),
    }


def arguments(chain, method):
    """Returns the arguments for a method of the node's OpenRPC document. A new method without any fails the run."""
    special, usual = by_method(chain)
    name = method["name"]
    if name in special:
        return special[name]
    if re.search("(Block|Header)[A-Za-z]*ByHash|ByBlockHash", name):
        usual["hash"] = chain.receipt["blockHash"]
    required = [it["name"] for it in method["params"] if it.get("required")]
    if unknown := [it for it in required if it not in usual]:
        raise LookupError(f"tests/age/calls.py has no value for {', '.join(unknown)}")
    return [usual[it] for it in required]
