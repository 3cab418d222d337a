"""Validates outbox entries. An entry that no chain accepts would block the queue forever."""

from __future__ import annotations

import re
from typing import Any

from eth_utils import is_checksum_formatted_address, to_checksum_address

from .device import Message

PAYLOAD_BYTES_MAX, SIGNATURE_BYTES_MAX = 24 << 10, 1024
"""The chain's size limits for a message."""

DATA_BYTES_MAX = (128 << 10) - 256
"""The maximum size of calldata. Nodes accept transactions of 128 KiB, and the other fields need less than 256 bytes."""

EMPTY_GAS = 21_000
"""The gas of an empty transaction."""

GAS_MAX = 1_000_000_000
"""The highest transaction gas limit that any chain can allow. A given chain's limit may be lower."""


def message_entry(message: Message) -> dict[str, Any]:
    """Converts a message to an entry. Raises `ValueError` if the message is invalid on every chain."""
    if len(message.payload) > PAYLOAD_BYTES_MAX or len(message.signature) > SIGNATURE_BYTES_MAX:
        raise ValueError(f"the payload must have at most {PAYLOAD_BYTES_MAX} bytes and the signature at most {SIGNATURE_BYTES_MAX}")
    if len(message.thing) != 32 or len(message.mapping_id) != 32:
        raise ValueError("thing and mapping_id must have 32 bytes")
    _check_number("sequence", message.sequence, 0, (1 << 64) - 1)
    _check_number("observed_at_ms", message.observed_at_ms, 0, (1 << 64) - 1)
    return {"message": str(message)}


def call_entry(to: str, data: str, value: int, gas: int | None) -> dict[str, Any]:
    """Converts a call to an entry. Raises `ValueError` if the call is invalid on every chain."""
    if not isinstance(to, str) or not re.fullmatch("0x[0-9a-fA-F]{40}", to):
        raise ValueError(f"to must be an address (0x followed by 40 hex digits): {to!r}")
    if is_checksum_formatted_address(to) and to != to_checksum_address(to):
        raise ValueError(f"to has an invalid checksum: {to}")
    if not isinstance(data, str) or not re.fullmatch("(0x)?[0-9a-fA-F]*", data) or len(data) % 2:
        raise ValueError("data must be 0x followed by two hex digits per byte")
    content = bytes.fromhex(data.removeprefix("0x"))
    if len(content) > DATA_BYTES_MAX:
        raise ValueError(f"data must have at most {DATA_BYTES_MAX} bytes")
    _check_number("value", value, 0, (1 << 256) - 1)
    if gas is not None:
        # The minimum is the calldata floor of EIP-7623.
        _check_number("gas", gas, EMPTY_GAS + 40 * len(content) - 30 * content.count(0), GAS_MAX)
    return {"to": to_checksum_address(to), "data": "0x" + content.hex(), "value": value, "gas": gas}


def validate_entry(entry: dict[str, Any]) -> dict[str, Any]:
    """Validates a stored entry. The file has no checksums."""
    return message_entry(Message.parse(entry["message"])) if "message" in entry else call_entry(**entry)


def _check_number(name: str, number: int, minimum: int, maximum: int) -> None:
    if not isinstance(number, int) or isinstance(number, bool) or not minimum <= number <= maximum:
        raise ValueError(f"{name} must be an integer from {minimum} to {maximum}: {number!r}")
