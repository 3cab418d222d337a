"""Observations and their conversion from the ABI and JSON-RPC formats."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from typing import Any, NamedTuple

KINDS = ["number", "text", "bool", "bytes", "position"]
"""The members of `ISemantics.ValueKind`, in order."""

TIME_SOURCES = ["payload", "message", "fallback"]
"""The members of `ISemantics.TimeSource`, in order."""

MEAN_EXTRA_DIGITS = 6
"""The number of digits that a mean has in addition to those of the values."""


class Position(NamedTuple):
    """A WGS 84 position in degrees."""

    latitude: Decimal
    longitude: Decimal


@dataclass(frozen=True)
class Observation:
    """A value that a mapping decoded, with its subject, property, unit and time. Numbers are exact.

    `time_source` is "payload", "message", "backlog" for the arrival of a message that may have waited for five minutes
    or more, or "fallback" if the device's time was missing or implausible.

    `trust_level` is "device", "quorum" or "gateway", or `None` if the source is not a thing. `possible_duplicate` is set
    if the gateway could not rule out that the message had already been published.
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
    possible_duplicate: bool = False


@dataclass(frozen=True)
class Aggregate:
    """The summary of the observations in one interval that have the same subject, property, unit and scale.

    `min`, `max` and `sum` are exact. `mean` has six more digits than the values and is rounded half to even.
    `possible_duplicates` is the number of counted observations that are marked as such.
    `subject` is `None` if the things report about themselves, or with `merge_subjects`.
    """

    start: datetime
    property: str
    unit: str
    count: int
    possible_duplicates: int
    min: Decimal
    max: Decimal
    sum: Decimal
    mean: Decimal
    subject: str | None = None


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
        possible_duplicate=entry["possibleDuplicate"],
    )


def merge_aggregates(entries: Iterable[Any]) -> list[Aggregate]:
    """Combines the entries of all pages of `pervade_getAggregates`, several of which can contribute to one interval."""
    groups: dict[tuple[int, str, str, int, str], list[Any]] = {}
    for entry in entries:
        key = (int(entry["startTimeMs"], 16), entry["property"], entry["unit"], entry["exponent"], entry.get("subject", ""))
        groups.setdefault(key, []).append(entry)
    merged = []
    for (start_ms, name, unit, exponent, subject), parts in sorted(groups.items()):
        # Decimal arithmetic would round to the precision of the context.
        total = int(sum(Fraction(part["sum"]) for part in parts) / Fraction(10) ** exponent)
        count = sum(part["count"] for part in parts)
        mean = round(Fraction(total * 10**MEAN_EXTRA_DIGITS, count))
        merged.append(Aggregate(
            start=time_of(start_ms), property=parts[0]["iri"] or name, unit=unit, count=count, subject=subject or None,
            possible_duplicates=sum(part["possibleDuplicates"] for part in parts),
            min=min(Decimal(part["min"]) for part in parts), max=max(Decimal(part["max"]) for part in parts),
            sum=Decimal(f"{total}e{exponent}"), mean=Decimal(f"{mean}e{exponent - MEAN_EXTRA_DIGITS}"),
        ))
    return merged
