"""A client for devices and backends on a Pervade chain.

    Device ── sign ──► Message ──► MQTT broker or w3.pervade.publish ──► w3.pervade.latest, observations, watch
                          '──► Outbox: stored on disk until it is on chain

`connect` returns a `Web3` with the module `w3.pervade`, which trusts the node. Use your own node, or use `LightClient`,
which verifies certificates and proofs.
"""

from .certificates import Header, ProofError
from .connection import PervadeWeb3, RevertError, connect, explain_revert
from .device import Device, Message, thing_name
from .keys import Ed25519Key, Key, KeyType, P256Key, Secp256k1Key
from .light import LightClient
from .observations import Observation, Position
from .outbox import Delivery, Outbox, OutboxFull
from .pervade import Pervade, RequestResult
from .proofs import ProvedAccount, ProvedLog, ProvedReceipt

__all__ = [
    "Delivery", "Device", "Ed25519Key", "Header", "Key", "KeyType", "LightClient", "Message", "Observation", "Outbox",
    "OutboxFull", "P256Key", "Pervade", "PervadeWeb3", "Position", "ProofError", "ProvedAccount", "ProvedLog",
    "ProvedReceipt", "RequestResult", "RevertError", "Secp256k1Key", "connect", "explain_revert", "thing_name",
]
