"""Devices and backends on a Pervade chain.

    Device ── sign ──► Message ──► an MQTT broker, or w3.pervade.publish ──► w3.pervade.latest, observations, watch
                          '──► Outbox: kept on disk until it is on the chain

`connect` gives a `Web3` with `w3.pervade`. What it answers is the node's word: ask one of your own, or use `LightClient`,
which checks certificates and proofs.
"""

from .certificates import Header, ProofError
from .connection import PervadeWeb3, Refused, connect
from .device import Device, Message, thing_name
from .keys import Ed25519Key, Key, KeyType, P256Key, Secp256k1Key
from .light import LightClient
from .observations import Observation, Position
from .outbox import Delivery, Outbox, OutboxFull
from .pervade import Answer, Pervade
from .proofs import ProvedAccount, ProvedLog, ProvedReceipt

__all__ = [
    "Answer", "Delivery", "Device", "Ed25519Key", "Header", "Key", "KeyType", "LightClient", "Message", "Observation", "Outbox",
    "OutboxFull", "P256Key", "Pervade", "PervadeWeb3", "Position", "ProofError", "ProvedAccount", "ProvedLog", "ProvedReceipt", "Refused",
    "Secp256k1Key", "connect", "thing_name",
]
