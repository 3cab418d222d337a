"""Connects to a node and decodes revert errors."""

from __future__ import annotations

import json
from importlib.resources import files
from typing import TYPE_CHECKING, Any

from eth_abi import decode
from eth_account import Account
from eth_account.signers.local import LocalAccount
from eth_utils import keccak
from web3 import Web3
from web3.contract.contract import ContractFunction
from web3.exceptions import ContractLogicError
from web3.middleware import SignAndSendRawMiddlewareBuilder
from web3.types import RPCEndpoint

if TYPE_CHECKING:
    from .pervade import Pervade

INTERFACES: dict[str, list[dict[str, Any]]] = json.loads(files(__package__).joinpath("interfaces.json").read_text())
"""The ABIs of the precompiles, by interface name."""

TRANSACTION_GAS_MAX = 1 << 24
"""The transaction gas limit that every chain allows (EIP-7825)."""

GAS_MARGIN = 300_000
"""Extra gas for scheduling calls and settling fees, which estimates can omit because they run at a gas price of zero.
"""


class PervadeWeb3(Web3):
    """A `Web3` with the module `pervade`."""

    pervade: Pervade


def connect(url: str, account: LocalAccount | str | bytes | None = None, **request: Any) -> PervadeWeb3:
    """Connects to a node's JSON-RPC endpoint.

    `account` is the account, or its private key, that signs and pays for transactions. `request` is passed to web3's
    `HTTPProvider`.
    """
    from .pervade import Pervade

    w3 = PervadeWeb3(Web3.HTTPProvider(url, request_kwargs={"timeout": 20, **request}), external_modules={"pervade": Pervade})
    if account is not None:
        if not isinstance(account, LocalAccount):
            account = Account.from_key(account)
        w3.middleware_onion.inject(SignAndSendRawMiddlewareBuilder.build(account), layer=0)
        w3.eth.default_account = account.address
    return w3


def with_margin(estimate: int) -> int:
    """Returns a gas limit for an estimate, with a margin for state changes before the transaction is executed."""
    return min(estimate + estimate // 4 + GAS_MARGIN, TRANSACTION_GAS_MAX)


class RevertError(Exception):
    """A call reverted. `name` and `arguments` identify the error in `contracts/I*.sol`, and `str()` explains it."""

    def __init__(self, name: str, arguments: tuple[Any, ...] = (), message: str | None = None) -> None:
        super().__init__(message or name)
        self.name, self.arguments = name, arguments

    @classmethod
    def from_error(cls, error: ContractLogicError, function: ContractFunction | None = None, value: int = 0) -> RevertError:
        """Decodes a revert. Given the `function` that reverted, the message includes the node's details about an invalid document."""
        data = bytes.fromhex(error.data[2:]) if isinstance(error.data, str) else b""
        decoded = _decode_error(data)
        if decoded is None:
            return cls(str(error.message))
        name, arguments = decoded
        message = _node_message(function, value, data) if function is not None else None
        return cls(name, tuple(arguments.values()), message or explain_revert(data))


def explain_revert(data: bytes) -> str | None:
    """Returns the name and message of the precompile error in revert data or in `ValueRejected.reason`, or `None` if it is not one."""
    decoded = _decode_error(data)
    if decoded is None:
        return None
    name, arguments = decoded
    message, members = _MESSAGES[name]["message"], _MESSAGES[name]["members"]
    for parameter, value in arguments.items():
        if parameter in members and value < len(members[parameter]):
            value = members[parameter][value]
        message = message.replace(f"{{{parameter}}}", f"0x{value.hex()}" if isinstance(value, bytes) else str(value))
    return f"{name}: {message}"


def _decode_error(data: bytes) -> tuple[str, dict[str, Any]] | None:
    item = _ERRORS.get(bytes(data[:4]))
    if item is None or len(data) != 4 + 32 * len(item["inputs"]):
        return None
    values = decode([parameter["type"] for parameter in item["inputs"]], bytes(data[4:]))
    return item["name"], {parameter["name"]: value for parameter, value in zip(item["inputs"], values)}


def _node_message(function: ContractFunction, value: int, data: bytes) -> str | None:
    """Repeats a call to get the node's error message, which web3.py discards for custom errors."""
    w3 = function.w3
    call = {"to": function.address, "data": function._encode_transaction_data(), "value": hex(value)}
    if isinstance(w3.eth.default_account, str):
        call["from"] = w3.eth.default_account
    try:
        error = w3.provider.make_request(RPCEndpoint("eth_call"), [call, "latest"]).get("error")
    except OSError:
        return None
    if not isinstance(error, dict) or error.get("data") != f"0x{data.hex()}":
        return None
    return error["message"].partition("execution reverted: ")[2]


def _selector(item: dict[str, Any]) -> bytes:
    return keccak(text=f"{item['name']}({','.join(parameter['type'] for parameter in item['inputs'])})")[:4]


_ERRORS = {_selector(item): item for abi in INTERFACES.values() for item in abi if item["type"] == "error"}
_MESSAGES: dict[str, Any] = json.loads(files(__package__).joinpath("error_messages.json").read_text())
