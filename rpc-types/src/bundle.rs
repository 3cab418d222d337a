//! The argument and the response of `pervade_getProofBundle`. The format is specified in
//! `docs/specification/proof-bundles.md`.
use crate::{CertifiedHeader, ValidatorChange};
use alloc::{string::String, vec::Vec};
use alloy_primitives::{Address, B256, Bytes, U64, keccak256};
use pervade_light::ValidatorConfig;
use serde::{Deserialize, Serialize};

/// The version of the bundle format.
pub const PROOF_BUNDLE_VERSION: u32 = 1;
/// The version of the format of bundles that have a [`PrivateProof`].
pub const PRIVATE_BUNDLE_VERSION: u32 = 3;
/// The version of the format of files whose first bundle has a [`CountProof`].
pub const COUNTED_BUNDLE_VERSION: u32 = 4;

/// The argument of `pervade_getProofBundle`. It needs a source, a subject or both.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BundleRequest {
    /// The thing or account that reported the readings.
    pub source: Option<B256>,
    /// The asset that the readings describe.
    pub subject: Option<B256>,
    /// The earliest event time, in Unix milliseconds.
    pub from_time_ms: Option<U64>,
    /// The event time at which the period ends, in Unix milliseconds. It is not included.
    pub to_time_ms: Option<U64>,
    /// The first block to search.
    pub from_block: Option<U64>,
    /// The last block to search, or `None` for the head.
    pub to_block: Option<U64>,
    /// The number of a block that the verifier will use as its checkpoint.
    pub checkpoint: Option<U64>,
    /// The private fleet of the source. It is needed only if the node has no message of that device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fleet: Option<B256>,
    /// For a private source, the `nextBatch` of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_batch: Option<U64>,
    /// Whether to prove that no reading of a public source is missing, if the chain counts them. It needs `to_block`
    /// and no `subject`. On further pages, set it only if the first had `counts`.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub complete: bool,
}

/// The response of `pervade_getProofBundle`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BundlePage {
    /// The proofs of the readings on this page.
    pub bundle: ProofBundle,
    /// The `fromBlock` of the next page, or `None` on the last page.
    pub next: Option<U64>,
    /// For a private source, the `fromBatch` of the next page, or `None` on the last page.
    #[serde(default, rename = "nextBatch", skip_serializing_if = "Option::is_none")]
    pub next_batch: Option<U64>,
}

/// The proofs that a chain contains some readings. A file has one or more bundles, each on a line.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProofBundle {
    /// The version of the format: [`PROOF_BUNDLE_VERSION`], [`COUNTED_BUNDLE_VERSION`] or [`PRIVATE_BUNDLE_VERSION`].
    pub version: u32,
    /// The hash of the chain's genesis block.
    pub genesis_hash: B256,
    /// The readings that the bundle is about.
    pub selection: BundleSelection,
    /// The strings whose keccak-256 hashes occur in the readings: the IRIs of properties and the IDs of assets.
    pub labels: Vec<String>,
    /// The names of the things that reported the readings.
    pub things: Vec<ThingName>,
    /// The link to a checkpoint, if one was requested.
    pub checkpoint: Option<BundleCheckpoint>,
    /// All changes of the validator set from genesis to the last block.
    pub validator_changes: Vec<ValidatorChange>,
    /// The blocks with readings, in ascending order.
    pub blocks: Vec<BundleBlock>,
    /// The messages of a private source. Such a bundle has no `labels`, `things` or `blocks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private: Option<PrivateProof>,
    /// The number of readings that the whole file must show. Only its first bundle has this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts: Option<CountProof>,
}

/// The proof of the number of a public device's readings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CountProof {
    /// The last block whose readings the file covers.
    pub block: CertifiedHeader,
    /// The trie nodes that prove the counts of the period in its state, each listed once.
    pub state: Vec<Bytes>,
}

/// The proof of all messages that one device has in consecutive batches of a private stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct PrivateProof {
    /// The stream.
    pub stream: B256,
    /// The values from which the device's tag is derived, if these batches have any of its messages.
    pub device: Option<ProvedDevice>,
    /// The block whose state records the stream.
    pub block: CertifiedHeader,
    /// The trie nodes that prove the stream's record, the headers of the batches and the tombstones, each listed once.
    pub state: Vec<Bytes>,
    /// The number of the first batch.
    pub from_batch: U64,
    /// The number of the batch after the last one.
    pub to_batch: U64,
    /// One entry for each of these batches that overlaps the period, in ascending order.
    pub batches: Vec<ProvedBatch>,
    /// The indexes of the tombstones that have erased messages of the period from these batches.
    pub tombstones: Vec<U64>,
    /// The documents whose hashes are the IDs of the messages' mappings and of their models.
    pub documents: Vec<Bytes>,
}

/// The values from which the tag of a private device is derived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProvedDevice {
    /// The device's ID.
    pub id: String,
    /// The salt of the ID.
    pub salt: B256,
    /// The owner, if the stream is that of a single thing.
    pub owner: Option<Address>,
    /// The device's public key, if it signs its messages.
    pub key: Option<String>,
}

/// The evidence for one device in one batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub enum ProvedBatch {
    /// All messages of the device, which may be none.
    Messages {
        /// The trie nodes from the batch's root to the device, or to the proof of its absence.
        proof: Vec<Bytes>,
        /// The messages, in order.
        messages: Vec<ProvedLeaf>,
    },
    /// Every day of the batch has been erased for the device.
    Erased,
}

/// One of a device's messages in a batch, with the event times that the owner has declared for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProvedLeaf {
    /// The earliest event time, in Unix milliseconds.
    pub first_ms: U64,
    /// The latest event time, which is included.
    pub last_ms: U64,
    /// The hash of the message and its salt.
    pub hash: B256,
    /// The message, unless it lies outside the period or has been erased.
    pub message: Option<ProvedMessage>,
}

/// A private message with the salt of its leaf.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProvedMessage {
    /// The salt.
    pub salt: B256,
    /// The time at which the message arrived, in Unix milliseconds.
    pub time_ms: U64,
    /// The mapping that decodes the payload, or zero.
    pub mapping_id: B256,
    /// Whether the gateway may have delivered the message before.
    pub possible_duplicate: bool,
    /// Whether the gateway has marked the message as part of a backlog.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_backlog: bool,
    /// The payload.
    pub payload: Bytes,
    /// Empty, or the rest of the device's signed envelope.
    pub signature: Bytes,
}

/// The readings that a bundle is about. The receipts in the bundle can contain others too.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct BundleSelection {
    /// The thing or account that reported the readings, or `None` for any.
    pub source: Option<B256>,
    /// The asset that the readings describe, or `None` for any.
    pub subject: Option<B256>,
    /// The earliest event time, in Unix milliseconds.
    pub from_time_ms: Option<U64>,
    /// The event time at which the period ends, in Unix milliseconds. It is not included.
    pub to_time_ms: Option<U64>,
}

impl BundleSelection {
    /// Returns whether a reading is selected.
    pub fn contains(&self, source: B256, subject: B256, time_ms: u64) -> bool {
        self.source.is_none_or(|it| it == source)
            && self.subject.is_none_or(|it| it == subject)
            && self.from_time_ms.is_none_or(|from| from.to::<u64>() <= time_ms)
            && self.to_time_ms.is_none_or(|to| time_ms < to.to::<u64>())
    }

    /// Returns the period in Unix milliseconds.
    pub fn times_ms(&self) -> core::ops::Range<u64> {
        self.from_time_ms.map_or(0, |time| time.to())..self.to_time_ms.map_or(u64::MAX, |time| time.to())
    }
}

/// The values from which the on-chain identifier of a thing is derived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ThingName {
    /// The account that registered the thing, padded to 32 bytes, or the fleet of an instance.
    pub namespace: B256,
    /// The thing's ID.
    pub id: String,
}

impl ThingName {
    /// Returns the on-chain identifier: `keccak256(abi.encode(namespace, id))`.
    pub fn identifier(&self) -> B256 {
        let word = |number: usize| B256::left_padding_from(&number.to_be_bytes());
        let mut encoded = [self.namespace, word(64), word(self.id.len())].map(|word| word.0).concat();
        encoded.extend_from_slice(self.id.as_bytes());
        encoded.resize(encoded.len().next_multiple_of(32), 0);
        keccak256(encoded)
    }
}

/// The data that links the blocks of a bundle to a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BundleCheckpoint {
    /// The RLP-encoded headers from the checkpoint back to the first block of the bundle. If that block is later, this
    /// is only the checkpoint's header.
    pub headers: Vec<Bytes>,
    /// The validators that decide the block after the checkpoint.
    pub validators: Vec<ValidatorConfig>,
}

/// A block with the receipts that contain selected readings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BundleBlock {
    /// The header and its commit certificate.
    pub block: CertifiedHeader,
    /// The receipts, in ascending order.
    pub receipts: Vec<BundleReceipt>,
}

/// The Merkle proof of a receipt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct BundleReceipt {
    /// The index of the transaction in the block.
    pub transaction_index: U64,
    /// The RLP-encoded trie nodes from `receiptsRoot` to the leaf, which holds the receipt.
    pub proof: Vec<Bytes>,
}
