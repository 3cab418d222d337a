//! The parts of a subscription that differ for a private stream.
use crate::{config::Split, identity::fingerprint, service::envelope};
use alloy_primitives::{Address, B256, Bytes, keccak256};
use pervade_private_streams::{Message, PAYLOAD_BYTES_MAX, SIGNATURE_BYTES_MAX};

/// The settings that all subscriptions of a private stream share.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PrivateFeed {
    own: Address,
    /// The gateways among which the devices are divided.
    gateways: Vec<Address>,
    /// A secret for the names of sessions. The journal stores hashes of them together with brokers and topics.
    pub(crate) salt: B256,
    pub(crate) is_fleet: bool,
}

impl PrivateFeed {
    pub(crate) fn new(own: Address, gateways: &[Address], split: Split, secret: B256, is_fleet: bool) -> Self {
        Self::with_salt(own, gateways, split, keccak256([b"pervade.gateway", secret.as_slice()].concat()), is_fleet)
    }

    pub(crate) fn with_salt(own: Address, gateways: &[Address], split: Split, salt: B256, is_fleet: bool) -> Self {
        Self { own, gateways: if split == Split::Hash { gateways.to_vec() } else { vec![own] }, salt, is_fleet }
    }

    /// Returns whether this gateway commits the messages of a device. It does if the hash of its position in the list
    /// with the device's ID is the highest. Replacing a gateway's account therefore moves no device, and adding or
    /// removing the last gateway moves none between the others.
    pub(crate) fn is_responsible(&self, device_id: &str) -> bool {
        let score = |position: u32| fingerprint([position.to_be_bytes().as_slice(), device_id.as_bytes()]);
        let chosen = || self.gateways.iter().zip(0..).max_by_key(|(_, position)| score(*position));
        self.gateways.len() == 1 || chosen().is_some_and(|(gateway, _)| *gateway == self.own)
    }
}

/// Takes a message's payload out of its signed envelope, if it has one. The other fields of the envelope become the
/// signature: `thing ‖ sequence ‖ observedAtMs ‖ mappingId ‖ signature`, with big-endian integers of 8 bytes.
///
/// # Errors
/// Returns a description, which quotes nothing, if a batch cannot hold the message.
pub(crate) fn unwrap_envelope(mut message: Message) -> Result<Message, String> {
    if let Ok(signed) = envelope::read(&message.payload, B256::ZERO) {
        let numbers = [signed.sequence, signed.observedAtMs].map(u64::to_be_bytes);
        let rest =
            [signed.thing.as_slice(), numbers.as_flattened(), signed.mappingId.as_slice(), &signed.signature[..]];
        (message.payload, message.signature) = (signed.payload, Bytes::from(rest.concat()));
        if !signed.mappingId.is_zero() {
            message.mapping = signed.mappingId;
        }
    }
    if message.payload.len() > PAYLOAD_BYTES_MAX || message.signature.len() > SIGNATURE_BYTES_MAX {
        return Err(format!(
            "the payload exceeds {PAYLOAD_BYTES_MAX} bytes, or the rest of its envelope exceeds {SIGNATURE_BYTES_MAX}"
        ));
    }
    Ok(message)
}
