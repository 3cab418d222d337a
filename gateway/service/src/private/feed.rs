//! The parts of a subscription that differ for a private stream.
use crate::envelope;
use alloy_primitives::{Address, B256, Bytes, keccak256};
use parking_lot::RwLock;
use pervade_bindings::fingerprint;
use pervade_private_store::{Message, PAYLOAD_BYTES_MAX, SIGNATURE_BYTES_MAX};

/// A gateway's part in committing the messages of a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Duty {
    None,
    /// The device is being handed over, so another gateway may commit the same messages.
    Shared,
    Sole,
}

/// The gateways among which the devices are divided.
#[derive(Debug, Clone)]
struct Division {
    gateways: Vec<Address>,
    /// The lists that apply instead during a handover.
    handover: Vec<Vec<Address>>,
}

/// The settings that all subscriptions of a private stream share.
#[derive(Debug)]
pub(crate) struct PrivateFeed {
    /// The current and the former accounts of this gateway.
    own: Vec<Address>,
    division: RwLock<Division>,
    /// A secret for the names of sessions. The journal stores hashes of them together with brokers and topics.
    pub(crate) salt: B256,
    pub(crate) is_fleet: bool,
    /// Whether the gateway has committed nothing since it was added to the stream, as of the subscriptions' start.
    pub(crate) has_joined: bool,
    /// Whether the stream had a tombstone by then.
    pub(crate) has_erasures: bool,
}

impl PrivateFeed {
    pub(crate) fn new(own: Address, gateways: &[Address], secret: B256, is_fleet: bool) -> Self {
        Self::with_salt(own, gateways, keccak256([b"pervade.gateway", secret.as_slice()].concat()), is_fleet)
    }

    pub(crate) fn with_salt(own: Address, gateways: &[Address], salt: B256, is_fleet: bool) -> Self {
        let division = RwLock::new(Division { gateways: gateways.to_vec(), handover: Vec::new() });
        Self { own: vec![own], division, salt, is_fleet, has_joined: false, has_erasures: false }
    }

    /// Adds the lists of a handover, which may name any of the `accounts` that this gateway has had.
    pub(crate) fn with_handover(mut self, handover: Vec<Vec<Address>>, accounts: Vec<Address>) -> Self {
        self.own.extend(accounts);
        self.division.get_mut().handover = handover;
        self
    }

    pub(crate) fn handover(&self) -> Vec<Vec<Address>> {
        self.division.read().handover.clone()
    }

    /// Takes over the gateways of a later lookup. The subscriptions stay connected, and so miss nothing.
    pub(crate) fn follow(&self, later: &Self) {
        let division = later.division.read().clone();
        *self.division.write() = division;
    }

    /// Returns whether this gateway commits the messages of a device. It does if the hash of its position in a list
    /// with the device's ID is the highest. Replacing a gateway's account therefore moves no device, and adding or
    /// removing the last gateway moves none between the others.
    pub(crate) fn duty(&self, device_id: &str) -> Duty {
        let score = |position: u32| fingerprint([position.to_be_bytes().as_slice(), device_id.as_bytes()]);
        let chosen = |list: &[Address]| match list {
            [only] => Some(*only),
            _ => list.iter().zip(0..).max_by_key(|(_, position)| score(*position)).map(|(gateway, _)| *gateway),
        };
        let Division { gateways, handover } = &*self.division.read();
        let lists = if handover.is_empty() { std::slice::from_ref(gateways) } else { handover.as_slice() };
        match lists.iter().filter_map(|list| chosen(list)).filter(|gateway| self.own.contains(gateway)).count() {
            0 => Duty::None,
            count if count < lists.len() => Duty::Shared,
            _ => Duty::Sole,
        }
    }
}

impl PartialEq for PrivateFeed {
    /// Compares the settings that cannot change while a subscription runs.
    fn eq(&self, other: &Self) -> bool {
        (self.salt, self.is_fleet) == (other.salt, other.is_fleet)
    }
}

/// Takes a message's payload out of its signed envelope, if it has one. The other fields of the envelope become the
/// signature: `thing ‖ sequence ‖ observedAtMs ‖ mappingId ‖ signature`, with big-endian integers of 8 bytes.
///
/// # Errors
/// Returns a description, which quotes nothing, if a batch cannot hold the message.
pub(crate) fn unwrap_envelope(mut message: Message) -> Result<Message, String> {
    if let Some(signed) = envelope::find(&message.payload, B256::ZERO) {
        let numbers = [signed.sequence, signed.observedAtMs].map(u64::to_be_bytes);
        let rest =
            [signed.thing.as_slice(), numbers.as_flattened(), signed.mappingId.as_slice(), &signed.signature[..]];
        message.payload = signed.payload;
        message.signature = Bytes::from(rest.concat());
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
