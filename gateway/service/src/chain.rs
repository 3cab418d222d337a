//! Typed access to the JSON-RPC methods and contract calls that the gateway needs.
use super::{
    link::{Link, Mirror},
    node::NodeRpc,
};
use crate::GatewayError;
use alloy_primitives::{Address, B64, B256, Bytes, U64, U256, keccak256};
use alloy_sol_types::SolCall;
use pervade_bindings::Operation;
use pervade_chainspec::{
    ProtocolVersion,
    params::{CONTRACT_DATABASE_ADDRESS, READ_AT_SECONDS, SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use pervade_contracts::{IContractDatabase, ISemantics, IThings, Rules, SigningDomain};
pub(crate) use pervade_link::ThingsLog;
use pervade_link::{Grant, Head, Receipt, ToNode};
pub(crate) use pervade_rpc_types::{
    Aggregation, ContentRange, RegisteredThing, RequestOperation, RequestStatus, ThingRequest, TrustLevel,
};
use pervade_rpc_types::{GatewayStreams, RequestPage, TypedDataDomain};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};

/// The JSON-RPC error code of an overloaded node. It does not imply that the call was invalid.
pub(crate) const BUSY: i64 = -32_005;

/// Returns the operation that the bindings perform for a request.
pub(crate) fn operation_of(request: &ThingRequest) -> Operation {
    match request.operation {
        RequestOperation::ReadProperty => Operation::ReadProperty,
        RequestOperation::WriteProperty => Operation::WriteProperty,
        RequestOperation::InvokeAction => Operation::InvokeAction,
    }
}

/// Returns whether a request is a write or an invocation.
pub(crate) fn is_command(request: &ThingRequest) -> bool {
    operation_of(request).is_command()
}

/// The header fields of the latest block.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ChainHead {
    pub(crate) number: U64,
    pub(crate) timestamp: U64,
    pub(crate) base_fee_per_gas: Option<U256>,
    #[serde(default)]
    pub(crate) nonce: B64,
}

impl ChainHead {
    /// Returns the block's protocol version.
    pub(crate) fn protocol_version(&self) -> u16 {
        pervade_client::protocol_version(self.nonce.0)
    }

    /// Returns the block's rules, or the newest known ones if its version is later.
    pub(crate) fn rules(&self) -> &'static Rules {
        Rules::for_version(ProtocolVersion::new(self.protocol_version())).unwrap_or(Rules::LATEST)
    }
}

impl From<&Head> for ChainHead {
    fn from(head: &Head) -> Self {
        let number = U64::from(head.number);
        let timestamp = U64::from(head.timestamp);
        Self { number, timestamp, base_fee_per_gas: Some(U256::from(head.base_fee)), nonce: head.header_nonce }
    }
}

/// Returns the error for an outdated node. It counts as an outage, because the gateway's transactions are not at fault.
fn upgrade_required(method: &'static str) -> GatewayError {
    let reason = "upgrade required: the node does not support the chain's protocol version; upgrade it or use another";
    GatewayError::Node { method, reason: reason.to_owned() }
}

/// A client for the chain, which calls the node only for what it has not pushed. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct Chain {
    node: Arc<dyn NodeRpc>,
    /// The chain ID and genesis hash, to which signatures are bound.
    pub(crate) domain: SigningDomain,
}

impl Chain {
    /// Creates a client and fetches the signing domain.
    ///
    /// # Errors
    /// Returns an error if the call to the node fails.
    pub(crate) async fn open(node: Arc<dyn NodeRpc>) -> Result<Self, GatewayError> {
        let mut chain = Self { node, domain: SigningDomain::default() };
        let domain: TypedDataDomain = chain.rpc("pervade_signingDomain", json!([])).await?;
        chain.domain = SigningDomain { chain_id: domain.chain_id, genesis_hash: domain.salt };
        Ok(chain)
    }

    /// Waits until the node may have a new block or a new gateway response.
    pub(crate) async fn wait_for_activity(&self) {
        self.node.wait_for_activity().await;
    }

    pub(super) async fn rpc<T: DeserializeOwned>(
        &self,
        method: &'static str,
        params: Value,
    ) -> Result<T, GatewayError> {
        let response = self.node.call(method, params).await?;
        serde_json::from_str(response.get())
            .map_err(|error| GatewayError::Node { method, reason: format!("unexpected response: {error}") })
    }

    pub(super) fn link(&self) -> Option<&Link> {
        self.node.link()
    }

    /// Accesses what the node has pushed. Returns an error if the connection has ended.
    pub(super) fn pushed<T: Default>(&self, read: impl FnOnce(&mut Mirror) -> T) -> Result<T, GatewayError> {
        self.link().map_or_else(|| Ok(T::default()), |link| link.mirror(read))
    }

    /// Sends a message that has no reply.
    pub(super) async fn notify(&self, message: ToNode) -> Result<(), GatewayError> {
        let Some(link) = self.link() else { return Ok(()) };
        link.notify(message).await
    }

    pub(crate) async fn head_number(&self) -> Result<U64, GatewayError> {
        Ok(self.head().await?.number)
    }

    /// Returns a recent block, which is no older than the state behind any reply so far.
    pub(crate) async fn head(&self) -> Result<ChainHead, GatewayError> {
        if let Some(head) = self.pushed(|mirror| Some(ChainHead::from(&mirror.head)))? {
            return Ok(head);
        }
        self.rpc("eth_getBlockByNumber", json!(["latest", false])).await
    }

    pub(crate) async fn request(&self, id: U256) -> Result<Option<ThingRequest>, GatewayError> {
        self.rpc("pervade_getRequest", json!([id])).await
    }

    /// Returns one page of the open requests that name `gateway`, newest first, and the next cursor.
    pub(crate) async fn open_requests(
        &self,
        gateway: Address,
        cursor: Option<U256>,
    ) -> Result<(Vec<ThingRequest>, Option<U256>), GatewayError> {
        let page: RequestPage =
            self.rpc("pervade_getRequests", json!([{ "gateway": gateway, "cursor": cursor }])).await?;
        Ok((page.requests, page.next))
    }

    pub(crate) async fn thing(&self, id: B256) -> Result<Option<RegisteredThing>, GatewayError> {
        match self.pushed(|mirror| mirror.thing(id))? {
            None => self.rpc("pervade_getThing", json!([id])).await,
            pushed => Ok(pushed),
        }
    }

    pub(crate) async fn grant(&self, thing: B256, consumer: Address) -> Result<IThings::grantOfReturn, GatewayError> {
        match self.pushed(|mirror| mirror.grant(thing, consumer))? {
            Some(Grant { operations, expiry, .. }) => Ok(IThings::grantOfReturn { operations, expiry }),
            None => self.view(&IThings::grantOfCall { thing, consumer }).await,
        }
    }

    /// Returns one page of the IDs of the things and fleets that name this gateway, and the next cursor.
    pub(crate) async fn things(&self, cursor: Option<U256>) -> Result<(Vec<B256>, Option<U256>), GatewayError> {
        self.rpc("link_things", json!([cursor])).await
    }

    /// Returns the things that still have the given fingerprints. The node will push their changes.
    pub(crate) async fn unchanged(&self, mut known: BTreeMap<B256, B256>) -> Result<Vec<B256>, GatewayError> {
        for thing in self.rpc::<Vec<B256>>("link_changed", json!(Vec::from_iter(&known))).await? {
            known.remove(&thing);
        }
        Ok(known.into_keys().collect())
    }

    /// Returns one page of the private streams that name `gateway`, and the next cursor.
    pub(crate) async fn private_streams(
        &self,
        gateway: Address,
        cursor: Option<U64>,
    ) -> Result<GatewayStreams, GatewayError> {
        self.rpc("pervade_getGatewayStreams", json!([gateway, cursor])).await
    }

    /// Returns the outcome of one of the gateway's transactions, or `None` if the node has no receipt for it.
    pub(crate) async fn receipt(&self, hash: B256) -> Result<Option<Receipt>, GatewayError> {
        match self.pushed(|mirror| mirror.receipt(hash))? {
            None => Ok(unless_reverted(self.rpc("link_receipt", json!([hash])).await)?.flatten()),
            pushed => Ok(pushed),
        }
    }

    /// Returns the encoded gateway responses to the given requests.
    pub(crate) async fn responses(&self, requests: &[U256]) -> Result<Vec<Bytes>, GatewayError> {
        self.rpc("pervade_getResponses", json!([requests])).await
    }

    /// Returns the fingerprint that the chain has for each thing and sequence number, or zero if it has none.
    pub(crate) async fn fingerprints(&self, messages: &[(B256, u64)]) -> Result<Vec<u32>, GatewayError> {
        if messages.is_empty() {
            return Ok(Vec::new());
        }
        let (things, sequences) = messages.iter().copied().unzip();
        self.view(&IThings::fingerprintsOfCall { things, sequences }).await
    }

    /// Returns whether the chain has each message. It must accept restarted sequence numbers.
    pub(crate) async fn are_published(&self, messages: &[&IThings::Message]) -> Result<Vec<bool>, GatewayError> {
        if messages.is_empty() {
            return Ok(Vec::new());
        }
        let call = IThings::arePublishedCall {
            things: messages.iter().map(|message| message.thing).collect(),
            sequences: messages.iter().map(|message| message.sequence).collect(),
            timesMs: messages.iter().map(|message| message.observedAtMs).collect(),
            payloadHashes: messages.iter().map(|message| keccak256(&message.payload)).collect(),
        };
        self.view(&call).await
    }

    /// Calls a view function of the Things precompile.
    pub(crate) async fn view<C: SolCall>(&self, call: &C) -> Result<C::Return, GatewayError> {
        self.call_contract(THINGS_ADDRESS, call, json!({})).await
    }

    /// Returns a fleet's enrollment rule. A retired fleet has a quota of zero.
    pub(crate) async fn admission(&self, fleet: B256) -> Result<IThings::enrollmentQuotaOfReturn, GatewayError> {
        let rule = unless_reverted(self.view(&IThings::enrollmentQuotaOfCall { fleet }).await)?;
        Ok(rule.unwrap_or(IThings::enrollmentQuotaOfReturn { quota: 0, prefix: String::new() }))
    }

    /// Returns the Unix time in milliseconds since which a payload's observations have been the thing's latest values.
    /// Returns `None` if any of them is new, or if there are none.
    pub(crate) async fn known_since_ms(
        &self,
        mapping: B256,
        thing: B256,
        payload: &[u8],
    ) -> Result<Option<u64>, GatewayError> {
        if mapping.is_zero() {
            return Ok(None);
        }
        let observations = unless_reverted(self.normalize(mapping, thing, payload).await)?.unwrap_or_default();
        if observations.is_empty() {
            return Ok(None);
        }
        let call = ISemantics::mappingOfCall { mappingId: mapping };
        let model = self.call_contract(SEMANTICS_ADDRESS, &call, json!({})).await?.model;
        // Like the chain, keep the newest observation of each property and prefer the first on a tie.
        let mut observations: Vec<_> = observations.into_iter().rev().collect();
        observations.sort_by_key(|observation| observation.timeMs);
        let newest: BTreeMap<_, _> = observations
            .into_iter()
            .map(|observation| ((observation.subject, observation.property), observation))
            .collect();
        let mut since_ms = u64::MAX;
        for ((subject, property), observation) in newest {
            let call = ISemantics::latestCall { source: thing, subject, model, property };
            match unless_reverted(self.call_contract(SEMANTICS_ADDRESS, &call, json!({})).await)? {
                Some(latest)
                    if (latest.number, &latest.data) == (observation.number, &observation.data)
                        && latest.timeMs >= observation.timeMs =>
                {
                    since_ms = since_ms.min(latest.timeMs);
                }
                _ => return Ok(None),
            }
        }
        Ok(Some(since_ms))
    }

    /// Decodes a payload with an on-chain mapping, using [`READ_AT_SECONDS`] as the block time.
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

    /// Returns a data provider from the Contract Database.
    pub(crate) async fn provider(&self, provider: B256) -> Result<IContractDatabase::providerOfReturn, GatewayError> {
        let call = IContractDatabase::providerOfCall { provider };
        self.call_contract(CONTRACT_DATABASE_ADDRESS, &call, json!({})).await
    }

    pub(super) async fn call_contract<C: SolCall>(
        &self,
        to: Address,
        call: &C,
        block: Value,
    ) -> Result<C::Return, GatewayError> {
        let params = json!([{ "to": to, "data": Bytes::from(call.abi_encode()) }, "latest", {}, block]);
        let response: Bytes = self.rpc("eth_call", params).await?;
        C::abi_decode_returns(&response)
            .map_err(|error| GatewayError::Node { method: "eth_call", reason: error.to_string() })
    }

    pub(crate) async fn estimate_gas(&self, from: Address, to: Address, data: &Bytes) -> Result<u64, GatewayError> {
        let call = json!({ "from": from, "to": to, "data": data });
        Ok(self.rpc::<U64>("eth_estimateGas", json!([call])).await?.to())
    }

    /// Returns the account's next nonce as of the given block.
    pub(crate) async fn nonce_at(&self, account: Address, number: U64) -> Result<u64, GatewayError> {
        Ok(self.rpc::<U64>("eth_getTransactionCount", json!([account, number])).await?.to())
    }

    /// Returns the account's next nonce, including transactions in the node's pool.
    pub(crate) async fn nonce_pending(&self, account: Address) -> Result<u64, GatewayError> {
        Ok(self.rpc::<U64>("eth_getTransactionCount", json!([account, "pending"])).await?.to())
    }

    pub(crate) async fn tip(&self) -> Result<u128, GatewayError> {
        Ok(self.rpc::<U256>("eth_maxPriorityFeePerGas", json!([])).await?.saturating_to())
    }

    pub(crate) async fn send(&self, transaction: &Bytes) -> Result<B256, GatewayError> {
        let method = "eth_sendRawTransaction";
        self.rpc(method, json!([transaction])).await.map_err(|error| match error {
            GatewayError::Rpc { message, .. } if message.starts_with("upgrade required") => upgrade_required(method),
            error => error,
        })
    }
}

pub(crate) fn unless_reverted<T>(response: Result<T, GatewayError>) -> Result<Option<T>, GatewayError> {
    match response {
        Err(GatewayError::Rpc { code, .. }) if code != BUSY => Ok(None),
        response => response.map(Some),
    }
}
