//! The messages of one device in a batch, of which any can be reduced to its hash and its span.
//!
//! ```text
//!  trie value = hash(leaf of message 0, …, leaf of message n, hash of all spans)
//! ```
use crate::{
    DEVICE_MESSAGES_MAX, Invalid, Message, Span,
    codec::{Put, Reader},
    message::MessageCodec,
};
use alloy_primitives::{B256, Keccak256, keccak256};
use hmac::{Hmac, Mac};
use pervade_contracts::private as hashes;
use sha2::Sha256;

/// The size of a seed. At 128 bits, guessing one is as hard as finding a collision of the hash function.
pub(crate) const SEED_BYTES: usize = 16;

/// The random secret from which the salts of one device's messages in one batch are derived.
pub(crate) type Seed = [u8; SEED_BYTES];

/// The part of a message that proves a batch without revealing the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Leaf {
    /// The index among the device's messages in the batch.
    pub index: u8,
    /// The declared event times.
    pub span: Span,
    /// The hash of the salt and the message.
    pub hash: B256,
}

/// Returns the hashes that make up a device's trie value, given the leaves of all its messages in order.
pub fn trie_leaves(leaves: &[Leaf]) -> Vec<B256> {
    let mut spans = Keccak256::new();
    for Leaf { span, .. } in leaves {
        spans.update([span.first_ms, span.last_ms].map(u64::to_be_bytes).as_flattened());
    }
    // The input of the second hash is shorter than any message, so this leaf cannot be disclosed as one.
    leaves.iter().map(|leaf| leaf.hash).chain([keccak256(spans.finalize())]).collect()
}

/// A message with its place and its event times.
#[derive(Clone)]
pub(crate) struct DatedMessage {
    pub index: u8,
    pub span: Span,
    /// The salt, or zero if it is derived from a seed.
    pub salt: B256,
    pub message: Message,
    /// Whether this node has verified the signature. It is never sent to another node.
    pub is_verified: bool,
}

/// The messages of a device that are at hand, in order.
#[derive(Clone)]
pub(crate) struct Messages {
    /// The seed, as long as no message is hidden. It would let its holder test guesses of a hidden one.
    pub seed: Option<Seed>,
    pub list: Vec<DatedMessage>,
}

impl Messages {
    /// Returns the salt of each message. With a seed, it is HMAC-SHA-256 of the message's index.
    pub fn salts(&self) -> impl Iterator<Item = B256> {
        let mac = self.seed.map(|seed| {
            // HMAC pads a short key with zeros (RFC 2104). Doing so here selects the constructor that cannot fail.
            let mut key = [0; 64];
            key[..SEED_BYTES].copy_from_slice(&seed);
            Hmac::<Sha256>::new(&key.into())
        });
        self.list.iter().map(move |dated| {
            mac.clone()
                .map_or(dated.salt, |mac| B256::new(mac.chain_update([dated.index]).finalize().into_bytes().into()))
        })
    }

    pub fn leaves(&self) -> impl Iterator<Item = Leaf> {
        self.list.iter().zip(self.salts()).map(|(dated, salt)| dated.leaf(salt))
    }

    /// Removes some messages, and returns their leaves.
    pub fn hide(&mut self, is_hidden: impl Fn(&DatedMessage) -> bool) -> Vec<Leaf> {
        if self.seed.is_some() && self.list.iter().any(&is_hidden) {
            let salts: Vec<_> = self.salts().collect();
            self.list.iter_mut().zip(salts).for_each(|(dated, salt)| dated.salt = salt);
            self.seed = None;
        }
        self.list.extract_if(.., |dated| is_hidden(dated)).map(|dated| dated.leaf(dated.salt)).collect()
    }

    /// Writes everything but the seed.
    pub fn put(&self, out: &mut Vec<u8>, codec: &mut MessageCodec) {
        out.put_length(self.list.len());
        for DatedMessage { index, span, salt, message, .. } in &self.list {
            if self.seed.is_none() {
                out.push(*index);
                out.extend(*salt);
            }
            codec.put(out, message);
            span.put(out, message.time_ms);
        }
    }

    pub fn read(reader: &mut Reader<'_>, codec: &mut MessageCodec, seed: Option<Seed>) -> Result<Self, Invalid> {
        // Most devices have one message in a batch.
        let mut list = Vec::with_capacity(1);
        Self::read_each(reader, codec, seed.is_some(), Some(|dated| list.push(dated)))?;
        Ok(Self { seed, list })
    }

    /// Passes each message to `visit`. Without that, it skips them, and copies nothing.
    pub fn read_each(
        reader: &mut Reader<'_>,
        codec: &mut MessageCodec,
        has_seed: bool,
        mut visit: Option<impl FnMut(DatedMessage)>,
    ) -> Result<(), Invalid> {
        for count in 0..reader.length("the number of messages of a device", DEVICE_MESSAGES_MAX)? {
            let (index, salt) = if has_seed {
                (count as u8, B256::ZERO)
            } else {
                (reader.byte("the index of a message")?, reader.array("a salt")?.into())
            };
            let message = codec.read(reader)?;
            let span = Span::read(reader, message.time_ms)?;
            if let Some(visit) = &mut visit {
                visit(DatedMessage { index, span, salt, message: message.into(), is_verified: false });
            }
        }
        Ok(())
    }
}

impl DatedMessage {
    fn leaf(&self, salt: B256) -> Leaf {
        Leaf { index: self.index, span: self.span, hash: hashes::leaf(salt, (&self.message).into()) }
    }
}
