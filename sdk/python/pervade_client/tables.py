"""The names of tables and time series in the Contract Database."""

from __future__ import annotations

import re


def table_name(name: str | bytes) -> bytes:
    """Returns the 32 bytes that name a table or series. A plain name is padded, as Solidity pads a string literal."""
    if isinstance(name, str) and re.fullmatch("(0x)?[0-9a-fA-F]{64}", name):
        return bytes.fromhex(name[-64:])
    encoded = name.encode() if isinstance(name, str) else bytes(name)
    if len(encoded) > 32:
        raise ValueError(f"the name {name!r} has more than 32 bytes")
    return encoded.ljust(32, b"\0")
