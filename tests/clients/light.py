"""Tests the Python light client for light.sh: light.py FILE [URL].

FILE has the format of sdk/vectors/responses.jsonl. If URL is given, responses come from that node instead of the file.
"""

import json
import pathlib
import sys

from eth_utils import encode_hex
from web3 import Web3
from web3.providers import BaseProvider

from pervade_client import LightClient, ProofError, connect

chain, *cases = map(json.loads, pathlib.Path(sys.argv[1]).read_text().splitlines())


class Recorded(BaseProvider):
    def __init__(self, responses):
        super().__init__()
        self.responses = responses

    def make_request(self, method, params):
        if method == "eth_getLogs" and params[0]["toBlock"] == self.responses.get("oversizedToBlock"):
            return {"jsonrpc": "2.0", "id": 1, "error": {"code": -32005, "message": "too many"}}
        return {"jsonrpc": "2.0", "id": 1, "result": self.responses[f"{method} {params[0]}" if isinstance(params[0], str) else method]}


def run_query(light, query):
    match query:
        case ["head"]:
            return light.head.number
        case ["account", address, slots]:
            account = light.account(address, [int(slot, 16) for slot in slots])
            return [account.nonce, hex(account.balance), list(map(hex, account.slots))]
        case ["row", *names]:
            value = light.row(*names)
            return None if value is None else encode_hex(value)
        case ["receipt", transaction]:
            receipt = light.receipt(transaction)
            return receipt and [receipt.succeeded, len(receipt.logs)]
        case ["logs", address, topics, first]:
            logs, next_block = light.logs(address, topics, from_block=first)
            return [[[log.block, encode_hex(log.transaction), encode_hex(log.data)] for log in logs], next_block]
        case ["transactions", address, topics, first]:
            found, head = [], light.head.number
            while first <= head:
                logs, first = light.logs(address, topics, from_block=first)
                found += [encode_hex(log.transaction) for log in logs]
            return found
    raise ValueError(query)


assert cases
for case in cases:
    print(case["name"])
    w3 = connect(sys.argv[2]) if sys.argv[2:] else Web3(Recorded(chain["responses"] | case["responses"]))
    try:
        found = {"proved": run_query(LightClient(w3, chain["chainId"], chain["genesisHash"], case.get("checkpoint")), case["query"])}
    except ProofError as error:
        print(" ", error)
        found = {"rejected": error.part}
    assert found == case["expected"], f"{case['name']}: {found}"
