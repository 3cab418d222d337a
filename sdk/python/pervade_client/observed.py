"""Decodes `Observed` logs."""

from __future__ import annotations

from eth_abi import decode
from eth_utils import encode_hex, keccak
from web3.types import LogReceipt

from .observations import KINDS, TIME_SOURCES, Observation, time_of, value_of
from .proofs import ProvedLog

SEMANTICS_ADDRESS = "0x0000000000000000000000000000000000007103"
"""The address of the Semantics precompile, which emits `Observed`."""

_DATA_TYPES = ["uint64", "uint8", "uint8", "bool", "(bytes32,uint8,int256,int8,bytes32)[]", "bytes[]"]
_TRUST_LEVELS = [None, "gateway", "quorum", "device"]

OBSERVED_TOPIC = keccak(text=f"Observed(bytes32,bytes32,bytes32,{','.join(_DATA_TYPES)})")
"""The first topic of `Observed`. The other three are the source, the subject and the mapping ID."""


def observations_of_log(log: ProvedLog | LogReceipt) -> list[Observation]:
    """Returns the observations in a log, or an empty list unless it is an `Observed` log of the Semantics precompile.

    Each `property` is the keccak256 hash of its IRI. No request is made, so the observations of a verified log are
    verified.
    """
    if not isinstance(log, ProvedLog):
        topics = [bytes(topic) for topic in log["topics"]]
        log = ProvedLog(log["blockNumber"], bytes(log["transactionHash"]), log["address"], topics, bytes(log["data"]))
    if log.address != SEMANTICS_ADDRESS or log.topics[:1] != [OBSERVED_TOPIC]:
        return []
    time_ms, time_source, trust_level, possible_duplicate, values, data = decode(_DATA_TYPES, log.data)
    return [
        Observation(
            subject=encode_hex(log.topics[2]), property=encode_hex(property_hash),
            value=value_of(KINDS[kind], number, exponent, data[number] if KINDS[kind] in ("text", "bytes") else b""),
            unit=unit.rstrip(b"\0").decode(), time=time_of(time_ms), time_source=TIME_SOURCES[time_source],
            source=encode_hex(log.topics[1]), block=log.block, transaction=encode_hex(log.transaction),
            trust_level=_TRUST_LEVELS[trust_level], possible_duplicate=possible_duplicate,
        )
        for property_hash, kind, number, exponent, unit in values
    ]
