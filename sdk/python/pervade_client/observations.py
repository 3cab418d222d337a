"""Observations and their conversion from the ABI and JSON-RPC formats."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any, NamedTuple

KINDS = ["number", "text", "bool", "bytes", "position"]
"""The members of `ISemantics.ValueKind`, in order."""

TIME_SOURCES = ["payload", "message", "fallback"]
"""The members of `ISemantics.TimeSource`, in order."""


class Position(NamedTuple):
    """A WGS 84 position in degrees."""

    latitude: Decimal
    longitude: Decimal


@dataclass(frozen=True)
class Observation:
    """A value that a mapping decoded, with its subject, property, unit and time. Numbers are exact.

    `time_source` is "payload", "message", or "fallback" if the device's time was missing or implausible.

    `block`, `transaction` and `trust_level` are only set for observations from the history. `trust_level` is "device",
    "quorum" or "gateway", or `None` if the source is not a thing.
    """

    subject: str
    property: str
    value: Decimal | str | bool | bytes | Position
    unit: str
    time: datetime
    time_source: str
    source: str
    block: int | None = None
    transaction: str | None = None
    trust_level: str | None = None


def value_of(kind: str, number: int, exponent: int, data: bytes) -> Decimal | str | bool | bytes | Position:
    """Converts the fields of an `ISemantics.Observation` to a Python value."""
    if kind == "number":
        return Decimal(f"{number}e{exponent}")
    if kind == "position":
        latitude, longitude = number >> 128, number & ((1 << 128) - 1)
        if longitude >> 127:
            longitude -= 1 << 128
        return Position(Decimal(f"{latitude}e-7"), Decimal(f"{longitude}e-7"))
    if kind == "bool":
        return number != 0
    return data.decode(errors="replace") if kind == "text" else data


def time_of(time_ms: int) -> datetime:
    """Converts Unix milliseconds to a UTC time."""
    return datetime(1970, 1, 1, tzinfo=timezone.utc) + timedelta(milliseconds=time_ms)


def from_history(entry: Any) -> Observation:
    """Converts an entry of `pervade_getObservations`."""
    fields = entry["observation"]
    number = int(fields["number"], 16)
    if number >> 255:
        number -= 1 << 256
    return Observation(
        subject=fields["subject"], property=fields["iri"] or fields["property"],
        value=value_of(fields["kind"], number, fields["exponent"], bytes.fromhex(fields["data"][2:])), unit=fields["unit"],
        time=time_of(int(fields["timeMs"], 16)), time_source=fields["timeSource"], source=entry["source"],
        block=int(entry["blockNumber"], 16), transaction=entry["transactionHash"], trust_level=entry.get("trustLevel"),
    )
