//! The part of the chain that concerns one gateway.
use crate::LinkRules;
use alloy_primitives::{Address, B64, B256, Bytes, U256, keccak256};
use pervade_rpc_types::{RegisteredThing, ThingRequest};
use serde::{Deserialize, Serialize};

/// The changes since the previous update.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Update {
    /// The last block that the update covers.
    pub head: Head,
    /// The node's rules for the next block. Only the first update has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<LinkRules>,
    /// The time for which the node has withheld that block, in milliseconds.
    pub age_ms: u64,
    /// Whether changes were left out, so that the gateway must load its state again.
    pub has_gap: bool,
    /// The logs about the gateway's requests, things and signed messages, in the order of the chain.
    pub logs: Vec<ThingsLog>,
    /// The new requests as of `head`. The gateway asks for any that did not fit.
    pub requests: Vec<ThingRequest>,
    /// The batches of the gateway's streams, in the order of the chain.
    pub batches: Vec<IngestedBatch>,
    /// The receipts of the gateway's transactions.
    pub receipts: Vec<Receipt>,
    /// Whether the `things` and `grants` of earlier updates are no longer valid.
    pub invalidates: bool,
    /// The things of `requests`, unless those of earlier updates include them.
    pub things: Vec<RegisteredThing>,
    /// The grants of their requesters, likewise.
    pub grants: Vec<Grant>,
}

/// A block, and the gateway's account after it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The block number.
    pub number: u64,
    /// The timestamp in Unix seconds.
    pub timestamp: u64,
    /// The base fee in wei per gas.
    pub base_fee: u64,
    /// The header's nonce, which holds the protocol version.
    pub header_nonce: B64,
    /// The account's next nonce.
    pub nonce: u64,
    /// The account's balance in wei.
    pub balance: U256,
    /// The [payers](crate::Hello::payers) that have no funded allowance.
    pub unpaid: Vec<Address>,
    /// Whether the account has a member but may not send transactions, typically because it is revoked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_barred: bool,
}

/// A log of the Things or Semantics precompile.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ThingsLog {
    /// The topics.
    pub topics: Vec<B256>,
    /// The data.
    pub data: Bytes,
    /// The hash of the transaction.
    pub transaction_hash: B256,
}

/// A batch that became the head of its stream.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct IngestedBatch {
    /// The block number.
    pub block: u64,
    /// The hash of the transaction.
    pub transaction: B256,
    /// The hash of the batch.
    pub hash: B256,
    /// The gateway that sent the transaction.
    pub submitter: Address,
    /// The batch, unless the recipient has submitted it or it did not fit.
    pub encoded: Option<Bytes>,
    /// The transaction's `MessageRejected` and `ValueRejected` logs.
    pub rejections: Vec<ThingsLog>,
}

/// The result of `link_batches`, with which a gateway resumes after a block.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BatchPage {
    /// The next batches.
    Found {
        /// The last block that the page covers.
        until: u64,
        /// The batches of the gateway's streams.
        batches: Vec<IngestedBatch>,
    },
    /// The node has pruned the next block.
    Pruned {
        /// The number of its oldest block.
        oldest: u64,
        /// The timestamp of that block in Unix seconds.
        timestamp: u64,
    },
}

/// The outcome of a transaction.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Receipt {
    /// The hash of the transaction.
    pub hash: B256,
    /// Whether it succeeded.
    pub is_success: bool,
    /// The gas that it used and that no owner refunded.
    pub unrefunded_gas: u64,
}

/// The result of `IThings.grantOf`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Grant {
    /// The thing.
    pub thing: B256,
    /// The account that holds the grant.
    pub consumer: Address,
    /// The bit set of the operations.
    pub operations: u8,
    /// The end of the grant in Unix seconds.
    pub expiry: u64,
}

/// A result of `link_keys`: what a gateway needs to verify a thing's signatures.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ThingKey {
    /// The `IThings.KeyType`.
    pub key_type: u8,
    /// The public key, as it was registered.
    pub key: Bytes,
    /// The generation that the thing signs for.
    pub generation: u64,
    /// The fleet, if the thing is an instance.
    pub fleet: Option<B256>,
}

/// Returns a hash of the fields that determine a thing's subscriptions, for `link_changed`.
pub fn fingerprint(thing: &RegisteredThing) -> B256 {
    let fields = (thing.owner, thing.generation, &thing.description, &thing.gateways, thing.trust_level, thing.urgent);
    keccak256(serde_json::to_vec(&fields).unwrap_or_default())
}
