//! The JSON names of the enums in `IThings` and `ISemantics`.
use core::fmt;
use serde::{Deserialize, Serialize};

/// Defines an enum that is serialized by name. The variants must be in the same order as in the Solidity enum.
macro_rules! abi_enum {
    ($(#[$meta:meta])* $name:ident { $($(#[$variant_meta:meta])* $variant:ident = $json:literal,)+ }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
        pub enum $name {
            $($(#[$variant_meta])* #[serde(rename = $json)] $variant,)+
        }

        impl $name {
            /// Returns the variant with the given ABI value, or `None` if the value is out of range.
            pub fn from_abi(value: u8) -> Option<Self> {
                [$(Self::$variant),+].get(usize::from(value)).copied()
            }

            /// Returns the variant's name in JSON.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $json,)+
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}

abi_enum! {
    /// The signature scheme of a thing's key (`IThings.KeyType`).
    KeyType {
        /// ECDSA over secp256k1.
        Secp256k1 = "secp256k1",
        /// ECDSA over NIST P-256.
        P256 = "p256",
        /// Ed25519.
        Ed25519 = "ed25519",
        /// The thing has no key.
        #[default]
        None = "none",
    }
}

abi_enum! {
    /// The progress of a fleet command for one device (`IFleetCommands.DeviceStatus`).
    DeviceStatus {
        /// The command is waiting for a gateway.
        #[default]
        Pending = "pending",
        /// A gateway has taken custody.
        Claimed = "claimed",
        /// The device may or may not have executed the command.
        Unknown = "unknown",
        /// The device has executed the command.
        Confirmed = "confirmed",
        /// The device has refused the command.
        Refused = "refused",
        /// A newer write arrived before the command was sent.
        Replaced = "replaced",
        /// The command was not sent.
        NotSent = "notSent",
        /// A broker or the device has taken the command without a confirmation.
        HandedOver = "handedOver",
    }
}

abi_enum! {
    /// The origin of an observation's time (`ISemantics.TimeSource`).
    TimeSource {
        /// A timestamp in the payload.
        #[default]
        Payload = "payload",
        /// The message's own time.
        Message = "message",
        /// A substitute for a time that was missing or implausible.
        Fallback = "fallback",
        /// The arrival of a message that may have waited at its source for five minutes or more. Logs, contracts and bills
        /// have `message` instead.
        Backlog = "backlog",
    }
}

abi_enum! {
    /// The strength of the proof behind an observation (`IThings.TrustLevel`), in ascending order.
    TrustLevel {
        /// No proof.
        #[default]
        None = "none",
        /// An attestation by one of the thing's gateways.
        Gateway = "gateway",
        /// Attestations by more than two thirds of the thing's gateways.
        Quorum = "quorum",
        /// A signature by the device itself.
        Device = "device",
    }
}

impl TrustLevel {
    /// Returns whether a thing with this minimum trust level accepts unsigned messages that gateways attest.
    pub const fn accepts_attestations(self) -> bool {
        matches!(self, Self::Gateway | Self::Quorum)
    }
}

abi_enum! {
    /// The operation that a request performs on an affordance (`IThings.Operation`).
    RequestOperation {
        /// Reads a property.
        #[default]
        ReadProperty = "readProperty",
        /// Writes a property.
        WriteProperty = "writeProperty",
        /// Invokes an action.
        InvokeAction = "invokeAction",
    }
}

abi_enum! {
    /// The rule that turns responses into the result of a request (`IThings.Aggregation`).
    Aggregation {
        /// The response of any one of the request's gateways.
        #[default]
        Gateway = "gateway",
        /// Identical responses from a quorum of gateways.
        Identical = "identical",
        /// The median of the responses from a quorum of gateways.
        Median = "median",
        /// A response that the device signed.
        Device = "device",
        /// A response that the device returned in an attestation token.
        Attested = "attested",
    }
}

impl Aggregation {
    /// Returns whether every gateway of the request executes it and signs a response.
    pub const fn needs_quorum(self) -> bool {
        matches!(self, Self::Identical | Self::Median)
    }

    /// Returns whether the device itself signs the result.
    pub const fn is_device_signed(self) -> bool {
        matches!(self, Self::Device | Self::Attested)
    }
}

abi_enum! {
    /// The stage of a request's life cycle (`IThings.Status`).
    RequestStatus {
        /// The request does not exist.
        #[default]
        None = "none",
        /// The request is waiting for a response.
        Pending = "pending",
        /// A gateway holds the request until the device is reachable.
        Queued = "queued",
        /// The result is known, and the callback is scheduled.
        Settled = "settled",
        /// The request succeeded.
        Fulfilled = "fulfilled",
        /// The request failed.
        Failed = "failed",
        /// The deadline passed without a result.
        Expired = "expired",
        /// The requester canceled the request.
        Canceled = "canceled",
        /// The callback failed. The result is stored so that the callback can be retried.
        Parked = "parked",
    }
}
