//! [`Chain`]: what the service asks a node, and tells it.
use super::node::NodeRpc;
use crate::{GatewayError, Operation};
use alloy_primitives::{Address, B256, Bytes, U64, U256};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_chainspec::params::{CONTRACT_DATABASE_ADDRESS, READ_AT_SECONDS, SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{IContractDatabase, ISemantics, IThings};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};

/// The code of JSON-RPC by which a node says that it has too much to do: it says nothing about what was asked.
pub(crate) const BUSY: i64 = -32_005;

/// Whose word makes a result true; `IThings.Agreement`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Agreement {
    Gateway,
    Identical,
    Median,
    Device,
    Attested,
}

impl Agreement {
    /// Every gateway of the request fetches and signs.
    pub(crate) fn is_of_many(self) -> bool {
        matches!(self, Self::Identical | Self::Median)
    }

    /// The thing itself signs its result.
    pub(crate) fn is_of_thing(self) -> bool {
        matches!(self, Self::Device | Self::Attested)
    }
}

/// What is done to the thing; `IThings.Operation`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RequestOperation {
    ReadProperty,
    WriteProperty,
    InvokeAction,
}

impl From<RequestOperation> for Operation {
    fn from(operation: RequestOperation) -> Self {
        match operation {
            RequestOperation::ReadProperty => Self::ReadProperty,
            RequestOperation::WriteProperty => Self::WriteProperty,
            RequestOperation::InvokeAction => Self::InvokeAction,
        }
    }
}

/// Where a request stands, as far as a gateway cares; `IThings.Status`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Status {
    Pending,
    Queued,
    #[serde(other)]
    Closed,
}

/// A request, as `pervade_getRequest` shows it.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Request {
    pub(crate) request_id: U256,
    pub(crate) thing: B256,
    pub(crate) operation: RequestOperation,
    pub(crate) affordance: String,
    pub(crate) input: Bytes,
    pub(crate) mapping_id: B256,
    pub(crate) agreement: Agreement,
    pub(crate) created: U64,
    pub(crate) deadline: U64,
    pub(crate) max_attempts: u8,
    pub(crate) max_result_bytes: u32,
    pub(crate) status: Status,
    pub(crate) gateways: Vec<Address>,
    /// Provider of the Contract Database that proves the answer besides.
    pub(crate) provider: Option<B256>,
    /// Bytes of a file that are asked for, whose blocks prove themselves.
    pub(crate) content: Option<ContentRange>,
}

/// Bytes of a file by its content identifier.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct ContentRange {
    /// Binary.
    pub(crate) cid: Bytes,
    pub(crate) offset: U64,
    /// 0 for all to the end.
    pub(crate) length: U64,
}

impl Request {
    /// Waits for an answer.
    pub(crate) fn is_open(&self) -> bool {
        self.status != Status::Closed
    }
}

/// A thing, as `pervade_getThing` shows it.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RegisteredThing {
    pub(crate) id: String,
    /// The fleet that it is an instance of.
    pub(crate) fleet: Option<B256>,
    pub(crate) description: String,
    pub(crate) gateways: Vec<Address>,
    /// The least whose word counts as the thing's.
    #[serde(default)]
    pub(crate) voucher: Voucher,
}

/// Who vouches for what a thing says; `IThings.Voucher`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Voucher {
    #[default]
    None,
    Gateway,
    Gateways,
    Thing,
}

impl Voucher {
    /// Whether gateways may say what the thing did not sign.
    pub(crate) fn is_gateways(self) -> bool {
        matches!(self, Self::Gateway | Self::Gateways)
    }
}

/// What a thing signs with, as `pervade_getThing` shows it.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RegisteredKey {
    pub(crate) generation: U64,
    /// `IThings.KeyType`.
    pub(crate) key_type: String,
    pub(crate) key: Bytes,
}

/// A page of `pervade_getRequests`.
#[derive(Debug, Deserialize)]
struct RequestPage {
    requests: Vec<Request>,
    next: Option<U256>,
}

/// A page of `pervade_getThings`.
#[derive(Debug, Deserialize)]
struct ThingPage {
    things: Vec<ListedThing>,
    next: Option<U256>,
}

#[derive(Debug, Deserialize)]
struct ListedThing {
    fleet: Option<B256>,
    thing: B256,
}

/// What a node has, as `eth_capabilities` says.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Capabilities {
    logs: Kept,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Kept {
    oldest_block: U64,
}

/// A log of the precompile.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Log {
    pub(crate) topics: Vec<B256>,
    pub(crate) data: Bytes,
    pub(crate) block_number: U64,
    pub(crate) transaction_hash: B256,
}

/// The newest block.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Head {
    pub(crate) number: U64,
    pub(crate) timestamp: U64,
    pub(crate) base_fee_per_gas: Option<U256>,
}

/// A payload beside its thing's latest values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compared {
    /// It has no mapping, or that reads nothing from it.
    Unreadable,
    New,
    /// The chain has all its values since then, unix milliseconds.
    Same {
        since_ms: u64,
    },
}

/// A chain, seen through one node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Chain {
    node: Arc<dyn NodeRpc>,
    /// Its id.
    pub(crate) id: u64,
}

impl Chain {
    /// Asks the node for the chain's id, and begins.
    ///
    /// # Errors
    /// The node does not answer.
    pub(crate) async fn open(node: Arc<dyn NodeRpc>) -> Result<Self, GatewayError> {
        let mut chain = Self { node, id: 0 };
        chain.id = chain.ask::<U64>("eth_chainId", json!([])).await?.to();
        Ok(chain)
    }

    /// Waits until there may be news: a block, or a word of another gateway.
    pub(crate) async fn news(&self) {
        self.node.news().await;
    }

    async fn ask<T: DeserializeOwned>(&self, method: &'static str, params: Value) -> Result<T, GatewayError> {
        let answer = self.node.call(method, params).await?;
        serde_json::from_str(answer.get())
            .map_err(|error| GatewayError::Node { method, reason: format!("unexpected answer: {error}") })
    }

    pub(crate) async fn head_number(&self) -> Result<U64, GatewayError> {
        self.ask("eth_blockNumber", json!([])).await
    }

    pub(crate) async fn head(&self) -> Result<Head, GatewayError> {
        self.ask("eth_getBlockByNumber", json!(["latest", false])).await
    }

    pub(crate) async fn request(&self, id: U256) -> Result<Option<Request>, GatewayError> {
        self.ask("pervade_getRequest", json!([id])).await
    }

    /// Open requests that name a gateway, the newest first, a page at a time.
    pub(crate) async fn open_requests(
        &self,
        gateway: Address,
        cursor: Option<U256>,
    ) -> Result<(Vec<Request>, Option<U256>), GatewayError> {
        let page: RequestPage =
            self.ask("pervade_getRequests", json!([{ "gateway": gateway, "cursor": cursor }])).await?;
        Ok((page.requests, page.next))
    }

    pub(crate) async fn thing(&self, id: B256) -> Result<Option<RegisteredThing>, GatewayError> {
        self.ask("pervade_getThing", json!([id])).await
    }

    /// The key of a thing that is registered.
    pub(crate) async fn key(&self, id: B256) -> Result<Option<RegisteredKey>, GatewayError> {
        self.ask("pervade_getThing", json!([id])).await
    }

    /// Names of single things and fleets that are registered now, a page at a time.
    pub(crate) async fn things(&self, cursor: Option<U256>) -> Result<(Vec<B256>, Option<U256>), GatewayError> {
        let page: ThingPage = self.ask("pervade_getThings", json!([{ "cursor": cursor }])).await?;
        Ok((
            page.things.into_iter().filter(|listed| listed.fleet.is_none()).map(|listed| listed.thing).collect(),
            page.next,
        ))
    }

    /// Logs of the precompile in blocks `from` to `to` whose first topic is one of these.
    pub(crate) async fn logs(&self, from: u64, to: u64, kinds: &[B256]) -> Result<Vec<Log>, GatewayError> {
        let filter = json!({
            "fromBlock": U64::from(from), "toBlock": U64::from(to), "address": THINGS_ADDRESS, "topics": [kinds],
        });
        self.ask("eth_getLogs", json!([filter])).await
    }

    /// What gateways, or one of them, have vouched for in blocks `from` to `to`: messages of a thing, with a payload or any.
    pub(crate) async fn vouched(
        &self,
        (from, to): (u64, u64),
        (thing, payload): (B256, Option<B256>),
        gateway: Option<Address>,
    ) -> Result<Vec<Log>, GatewayError> {
        // A node that began with a snapshot, or lets old blocks go, has no logs from before.
        let first = self.ask::<Capabilities>("eth_capabilities", json!([])).await?.logs.oldest_block;
        let filter = json!({
            "fromBlock": U64::from(from).max(first), "toBlock": U64::from(to), "address": THINGS_ADDRESS,
            "topics": [IThings::Vouched::SIGNATURE_HASH, thing, payload, gateway.map(|gateway| gateway.into_word())],
        });
        self.ask("eth_getLogs", json!([filter])).await
    }

    /// Answers of gateways to these requests, as messages.
    pub(crate) async fn answers(&self, requests: &[U256]) -> Result<Vec<Bytes>, GatewayError> {
        self.ask("pervade_getAnswers", json!([requests])).await
    }

    /// Tells the other gateways.
    pub(crate) async fn speak(&self, message: &Bytes) -> Result<(), GatewayError> {
        self.ask::<Value>("pervade_submitAnswer", json!([message])).await.map(drop)
    }

    /// Which of these messages, each a thing and a sequence, a block has. Those of unknown things: none.
    pub(crate) async fn are_published(&self, messages: &[(B256, u64)]) -> Result<Vec<bool>, GatewayError> {
        if messages.is_empty() {
            return Ok(Vec::new());
        }
        let (things, sequences) = messages.iter().copied().unzip();
        self.view(&IThings::arePublishedCall { things, sequences }).await
    }

    /// Calls a view of Thing Communication.
    pub(crate) async fn view<C: SolCall>(&self, call: &C) -> Result<C::Return, GatewayError> {
        self.call_contract(THINGS_ADDRESS, call, json!({})).await
    }

    /// Which new devices a fleet takes; one that is retired takes none.
    pub(crate) async fn admission(&self, fleet: B256) -> Result<IThings::admissionOfReturn, GatewayError> {
        let rule = unless_reverted(self.view(&IThings::admissionOfCall { fleet }).await)?;
        Ok(rule.unwrap_or(IThings::admissionOfReturn { places: 0, prefix: String::new() }))
    }

    /// Whether a payload has other values than a thing's latest ones.
    pub(crate) async fn compare(&self, mapping: B256, thing: B256, payload: &[u8]) -> Result<Compared, GatewayError> {
        if mapping.is_zero() {
            return Ok(Compared::Unreadable);
        }
        let said = unless_reverted(self.normalize(mapping, thing, payload).await)?.unwrap_or_default();
        if said.is_empty() {
            return Ok(Compared::Unreadable);
        }
        let call = ISemantics::mappingOfCall { mappingId: mapping };
        let model = self.call_contract(SEMANTICS_ADDRESS, &call, json!({})).await?.model;
        // The newest of each property, and of those the first, as the chain keeps it.
        let mut said: Vec<_> = said.into_iter().rev().collect();
        said.sort_by_key(|one| one.timeMs);
        let newest: BTreeMap<_, _> = said.into_iter().map(|one| ((one.subject, one.property), one)).collect();
        let mut since_ms = u64::MAX;
        for ((subject, property), one) in newest {
            let call = ISemantics::latestCall { source: thing, subject, model, property };
            match unless_reverted(self.call_contract(SEMANTICS_ADDRESS, &call, json!({})).await)? {
                Some(latest)
                    if (latest.number, &latest.data) == (one.number, &one.data) && latest.timeMs >= one.timeMs =>
                {
                    since_ms = since_ms.min(latest.timeMs);
                }
                _ => return Ok(Compared::New),
            }
        }
        Ok(Compared::Same { since_ms })
    }

    /// Reads a payload through a mapping, as the chain itself does, but as of [`READ_AT_SECONDS`].
    pub(crate) async fn normalize(
        &self,
        mapping: B256,
        subject: B256,
        payload: &[u8],
    ) -> Result<Vec<ISemantics::Observation>, GatewayError> {
        let payload = Bytes::copy_from_slice(payload);
        let call = ISemantics::normalizeCall { mappingId: mapping, subject, payload };
        self.call_contract(SEMANTICS_ADDRESS, &call, json!({ "time": U64::from(READ_AT_SECONDS) })).await
    }

    /// A provider of the Contract Database.
    pub(crate) async fn provider(&self, provider: B256) -> Result<IContractDatabase::providerOfReturn, GatewayError> {
        let call = IContractDatabase::providerOfCall { provider };
        self.call_contract(CONTRACT_DATABASE_ADDRESS, &call, json!({})).await
    }

    async fn call_contract<C: SolCall>(&self, to: Address, call: &C, block: Value) -> Result<C::Return, GatewayError> {
        let question = json!([{ "to": to, "data": Bytes::from(call.abi_encode()) }, "latest", {}, block]);
        let answer: Bytes = self.ask("eth_call", question).await?;
        C::abi_decode_returns(&answer)
            .map_err(|error| GatewayError::Node { method: "eth_call", reason: error.to_string() })
    }

    pub(crate) async fn estimate_gas(&self, from: Address, to: Address, data: &Bytes) -> Result<u64, GatewayError> {
        let call = json!({ "from": from, "to": to, "data": data });
        Ok(self.ask::<U64>("eth_estimateGas", json!([call])).await?.to())
    }

    /// Next nonce of an account after a block.
    pub(crate) async fn nonce_at(&self, account: Address, number: U64) -> Result<u64, GatewayError> {
        Ok(self.ask::<U64>("eth_getTransactionCount", json!([account, number])).await?.to())
    }

    /// Next nonce of an account after what waits in the node's pool.
    pub(crate) async fn nonce_pending(&self, account: Address) -> Result<u64, GatewayError> {
        Ok(self.ask::<U64>("eth_getTransactionCount", json!([account, "pending"])).await?.to())
    }

    pub(crate) async fn tip(&self) -> Result<u128, GatewayError> {
        Ok(self.ask::<U256>("eth_maxPriorityFeePerGas", json!([])).await?.saturating_to())
    }

    pub(crate) async fn balance(&self, account: Address) -> Result<U256, GatewayError> {
        self.ask("eth_getBalance", json!([account, "latest"])).await
    }

    pub(crate) async fn send(&self, transaction: &Bytes) -> Result<B256, GatewayError> {
        self.ask("eth_sendRawTransaction", json!([transaction])).await
    }
}

fn unless_reverted<T>(answer: Result<T, GatewayError>) -> Result<Option<T>, GatewayError> {
    match answer {
        Err(GatewayError::Refused { code, .. }) if code != BUSY => Ok(None),
        answer => answer.map(Some),
    }
}
