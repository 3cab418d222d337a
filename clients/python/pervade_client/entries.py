"""What an outbox keeps: only what some chain can take, since nothing else would ever leave."""

from __future__ import annotations

import re
from typing import Any

from eth_utils import is_checksum_formatted_address, to_checksum_address

from .device import Message

PAYLOAD_BYTES_MAX, SIGNATURE_BYTES_MAX = 24 << 10, 1024
"""What the chain takes of a message."""

DATA_BYTES_MAX = (128 << 10) - 256
"""Nodes take 128 KiB of a transaction; its other fields need less than 256 bytes."""

EMPTY_GAS = 21_000
"""Gas of a transaction that does nothing."""

GAS_MAX = 1_000_000_000
"""Most gas that a chain may allow a transaction. What this one allows, only it can say."""


def message_entry(message: Message) -> dict[str, Any]:
    """Raises `ValueError` for a message that no chain takes."""
    if len(message.payload) > PAYLOAD_BYTES_MAX or len(message.signature) > SIGNATURE_BYTES_MAX:
        raise ValueError(f"a payload has at most {PAYLOAD_BYTES_MAX} bytes, a signature {SIGNATURE_BYTES_MAX}")
    if len(message.thing) != 32 or len(message.mapping_id) != 32:
        raise ValueError("thing and mapping_id have 32 bytes")
    _check_number("sequence", message.sequence, 0, (1 << 64) - 1)
    _check_number("observed_at_ms", message.observed_at_ms, 0, (1 << 64) - 1)
    return {"message": str(message)}


def call_entry(to: str, data: str, value: int, gas: int | None) -> dict[str, Any]:
    """Raises `ValueError` for a call that no chain takes."""
    if not isinstance(to, str) or not re.fullmatch("0x[0-9a-fA-F]{40}", to):
        raise ValueError(f"to must be an address, 0x and 40 digits: {to!r}")
    if is_checksum_formatted_address(to) and to != to_checksum_address(to):
        raise ValueError(f"to has a wrong checksum: {to}")
    if not isinstance(data, str) or not re.fullmatch("(0x)?[0-9a-fA-F]*", data) or len(data) % 2:
        raise ValueError("data must be 0x and two digits a byte")
    content = bytes.fromhex(data.removeprefix("0x"))
    if len(content) > DATA_BYTES_MAX:
        raise ValueError(f"data has at most {DATA_BYTES_MAX} bytes")
    _check_number("value", value, 0, (1 << 256) - 1)
    if gas is not None:
        # What the data alone costs (EIP-7623).
        _check_number("gas", gas, EMPTY_GAS + 40 * len(content) - 30 * content.count(0), GAS_MAX)
    return {"to": to_checksum_address(to), "data": "0x" + content.hex(), "value": value, "gas": gas}


def checked(entry: dict[str, Any]) -> dict[str, Any]:
    """The same for an entry of a file: older ones were not checked."""
    return message_entry(Message.parse(entry["message"])) if "message" in entry else call_entry(**entry)


def _check_number(name: str, number: int, least: int, most: int) -> None:
    if not isinstance(number, int) or isinstance(number, bool) or not least <= number <= most:
        raise ValueError(f"{name} must be a whole number from {least} to {most}: {number!r}")
