//! What the rest of the node asks about things.
use super::{
    IThings::{gatewaysOfCall, pendingCall, requestOfCall, statusOfCall, thingOfCall},
    Result,
    entry::Thing,
    registry,
    requests::{self as stored, ContentRange, Source},
    tail,
};
use crate::Frame;
use alloy_primitives::{Address, B256, Bytes, U256};

/// A registered thing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ThingRecord {
    /// Its id, a URI.
    pub id: String,
    /// Whose it is.
    pub owner: Address,
    /// How often the id was registered.
    pub generation: u64,
    /// `IThings.KeyType`.
    pub key_type: u8,
    /// Its key, as registered.
    pub key: Bytes,
    /// Its Thing Description, JSON.
    pub description: Bytes,
    /// Gateways that may serve it now.
    pub gateways: Vec<Address>,
    /// `IThings.Voucher`: the least whose word counts as the thing's.
    pub voucher: u8,
    /// The fleet that it is an instance of.
    pub fleet: Option<B256>,
    /// Its last message said that it has gone offline.
    pub is_offline: bool,
}

/// A request as it stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestRecord {
    /// The contract that asks.
    pub requester: Address,
    /// The thing that is asked.
    pub thing: B256,
    /// `IThings.Operation`.
    pub operation: u8,
    /// Name in the thing's description.
    pub affordance: String,
    /// JSON, or empty.
    pub input: Bytes,
    /// Reads the answer; zero for its bytes.
    pub mapping_id: B256,
    /// `IThings.Agreement`.
    pub agreement: u8,
    /// Unix seconds up to which reports count.
    pub deadline: u64,
    /// Unix seconds of the block that has it.
    pub created: u64,
    /// Attempts that gateways may make.
    pub max_attempts: u8,
    /// Bytes of an answer, at most.
    pub max_result_bytes: u32,
    /// `IThings.Status`.
    pub status: u8,
    /// Failure code; 0 for none.
    pub code: u16,
    /// keccak256 of the result.
    pub result_hash: B256,
    /// Gateways that it began with.
    pub gateways: Vec<Address>,
    /// Provider of the Contract Database that proves the answer besides; then it is reported as it is, whatever the mapping.
    pub provider: Option<B256>,
    /// Content that is asked for: blocks that prove it settle the request.
    pub content: Option<ContentRange>,
}

/// A thing.
///
/// # Errors
/// It is not registered, or the state cannot be read.
pub fn thing(frame: &mut Frame<'_>, id: B256) -> Result<ThingRecord> {
    let found = registry::thing_of(frame, thingOfCall { thing: id })?;
    let gateways = registry::gateways_of(frame, gatewaysOfCall { thing: id })?;
    let entry = Thing::load_any(frame, id)?;
    Ok(ThingRecord {
        id: found.id,
        owner: found.owner,
        generation: found.generation,
        key_type: found.keyType as u8,
        key: found.key,
        description: found.description,
        gateways,
        voucher: entry.voucher() as u8,
        fleet: entry.fleet(),
        is_offline: entry.is_offline(),
    })
}

/// The thing whose description a slot names; `None`: it is none, or one whose name does not follow from the state. That is a thing
/// without a key that its first owner has given away.
///
/// # Errors
/// The state cannot be read.
pub fn described_at(frame: &mut Frame<'_>, slot: U256) -> Result<Option<B256>> {
    registry::described_at(frame, slot)
}

/// A request.
///
/// # Errors
/// There is none with this id, or the state cannot be read.
pub fn request(frame: &mut Frame<'_>, id: U256) -> Result<RequestRecord> {
    let found = stored::request_of(frame, requestOfCall { requestId: id })?;
    let status = stored::status_of(frame, statusOfCall { requestId: id })?;
    let of = found.request_;
    let (provider, content) = match stored::source_of(frame, id)? {
        Source::Thing => (None, None),
        Source::Provider(provider) => (Some(provider), None),
        Source::Content(range) => (None, Some(range)),
    };
    Ok(RequestRecord {
        requester: found.requester,
        thing: of.thing,
        operation: of.operation as u8,
        affordance: of.affordance,
        input: of.input,
        mapping_id: of.mappingId,
        agreement: of.agreement as u8,
        deadline: of.deadline,
        created: found.created,
        max_attempts: of.maxAttempts,
        max_result_bytes: of.maxResultBytes,
        status: status.status as u8,
        code: status.code,
        result_hash: status.resultHash,
        gateways: stored::gateways_of(frame, id)?,
        provider,
        content,
    })
}

/// A page of a thing's open requests, in the order in which they came, and where to go on (zero: at the end).
///
/// # Errors
/// The state cannot be read.
pub fn requests(frame: &mut Frame<'_>, (thing, cursor, limit): (B256, U256, usize)) -> Result<(Vec<U256>, U256)> {
    let page = stored::pending(frame, pendingCall { thing, cursor, limit: U256::from(limit) })?;
    Ok((page.requestIds, page.next))
}

/// A page of open requests that name a gateway, the newest first: at most `limit` with ids below `before` (zero: all); and the
/// id to go on below (zero: at the end). `now` is the time of the block, unix seconds. Also ends after a number of requests
/// that are none of these: a page may be empty though another follows.
///
/// # Errors
/// The state cannot be read.
pub fn requests_of_gateway(
    frame: &mut Frame<'_>,
    gateway: Address,
    (before, limit, now): (U256, usize, u64),
) -> Result<(Vec<U256>, U256)> {
    stored::of_gateway(frame, gateway, (before, limit, now))
}

/// When the next work of the protocol is due, unix seconds: 0 if some is due already at the block's base fee, `None` if
/// nothing waits for a time.
///
/// # Errors
/// The state cannot be read.
pub fn next_due_time(frame: &mut Frame<'_>) -> Result<Option<u64>> {
    match tail::is_due(frame)? {
        true => Ok(Some(0)),
        false => tail::next_time(frame),
    }
}
