//! Read-only queries about things and requests for the rest of the node.
use super::{
    IThings::{
        DeliveryState, challengeOfCall, deliveryOfCall, gatewaysOfCall, pendingCall, requestOfCall, statusOfCall,
        thingOfCall, triggerOfCall, triggerOfReturn,
    },
    Result,
    entry::{EntryKind, Thing},
    names, registry,
    requests::{self as stored, ContentRange, RequestSource, fleet::FleetCommand},
    scheduler, triggers,
};
use crate::Frame;
use alloy_primitives::{Address, B256, Bytes, U256};
use pervade_contracts::batch::Stream;

/// A registered thing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ThingRecord {
    /// The thing's ID, which is a URI.
    pub id: String,
    /// The owner.
    pub owner: Address,
    /// The generation, which grows each time the thing is registered or transferred.
    pub generation: u64,
    /// The `IThings.KeyType`.
    pub key_type: u8,
    /// The public key, as it was registered.
    pub key: Bytes,
    /// The Thing Description in JSON.
    pub description: Bytes,
    /// The gateways that currently serve the thing.
    pub gateways: Vec<Address>,
    /// The minimum `IThings.TrustLevel`.
    pub trust_level: u8,
    /// The fleet, if the thing is an instance.
    pub fleet: Option<B256>,
    /// Whether this is a fleet rather than a thing.
    pub is_fleet: bool,
    /// Whether the thing's last message was a death certificate.
    pub is_offline: bool,
    /// Whether this is a private stream. It has no description, and is a single thing even if it stands for a fleet.
    pub is_private: bool,
    /// The bit mask of `IThings.setOptions`.
    pub options: u8,
    /// Whether the thing is urgent, by its options or by a trigger.
    pub is_urgent: bool,
}

/// The part of a [`ThingRecord`] that verifies the thing's signatures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRecord {
    /// The `IThings.KeyType`.
    pub key_type: u8,
    /// The public key, as it was registered.
    pub key: Bytes,
    /// The generation that the thing signs for.
    pub generation: u64,
    /// The fleet, if the thing is an instance.
    pub fleet: Option<B256>,
}

/// A request and its current status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestRecord {
    /// The contract that created the request.
    pub requester: Address,
    /// The target thing.
    pub thing: B256,
    /// The generation of the thing when the request was created.
    pub generation: u64,
    /// The value that makes the request's hash unpredictable.
    pub challenge: B256,
    /// The hash that responses sign.
    pub request_hash: B256,
    /// The `IThings.Operation`.
    pub operation: u8,
    /// The name of the affordance in the Thing Description.
    pub affordance: String,
    /// The input in JSON, or empty.
    pub input: Bytes,
    /// The mapping that decodes the response, or zero for the raw bytes.
    pub mapping_id: B256,
    /// The `IThings.Aggregation`.
    pub aggregation: u8,
    /// The last time at which a report is accepted, in Unix seconds.
    pub deadline: u64,
    /// The timestamp of the block that created the request, in Unix seconds.
    pub created: u64,
    /// The maximum number of attempts that a gateway may make.
    pub max_attempts: u8,
    /// The maximum size of the result in bytes.
    pub max_result_bytes: u32,
    /// The `IThings.Status`.
    pub status: u8,
    /// The failure code, or 0.
    pub code: u16,
    /// The keccak256 hash of the result.
    pub result_hash: B256,
    /// The thing's gateways at the time the request was created.
    pub gateways: Vec<Address>,
    /// The Contract Database provider that must also verify the response. If set, gateways report the raw response even
    /// if there is a mapping.
    pub provider: Option<B256>,
    /// The requested content, if any. Blocks that prove the content settle the request.
    pub content: Option<ContentRange>,
    /// The devices of a fleet command, each with its `IFleetCommands.DeviceStatus`.
    pub devices: Vec<(B256, u8)>,
    /// Whether `thing` is a private stream.
    pub is_private: bool,
}

/// Returns a registered thing or fleet.
///
/// # Errors
/// Returns an error if it is not registered or the state cannot be read.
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
        trust_level: entry.trust_level() as u8,
        fleet: entry.fleet(),
        is_fleet: entry.kind() == EntryKind::Fleet,
        is_offline: entry.is_offline(),
        is_private: entry.is_private(),
        options: entry.options(),
        is_urgent: entry.is_urgent(),
    })
}

/// Returns the Unix second before which no block has a reading of a public thing, if its entry still shows that.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn first_registered_at(frame: &mut Frame<'_>, thing: B256) -> Result<Option<u64>> {
    let entry = Thing::at(frame, thing)?;
    // A transfer or another registration replaces the time.
    let is_first = entry.is_registered() && !entry.is_private() && entry.generation() == 1;
    is_first.then(|| entry.owned_since(frame)).transpose()
}

/// Returns a thing's key, without deriving its description.
///
/// # Errors
/// Returns an error if it is not registered or the state cannot be read.
pub fn key_of(frame: &mut Frame<'_>, id: B256) -> Result<KeyRecord> {
    let entry = Thing::load(frame, id)?;
    let key_type = entry.key_type() as u8;
    let key = entry.key_bytes(frame)?.into();
    Ok(KeyRecord { key_type, key, generation: entry.generation(), fleet: entry.fleet() })
}

/// Returns whether any of these names is a registered thing, fleet or private stream that is urgent.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn any_urgent(frame: &mut Frame<'_>, names: impl IntoIterator<Item = B256>) -> Result<bool> {
    for name in names {
        let entry = Thing::at(frame, name)?;
        if entry.is_registered() && entry.is_urgent() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the stream of a thing or fleet, or `None` if it does not accept unsigned messages.
///
/// # Errors
/// Returns an error if it is not registered or the state cannot be read.
pub fn stream(frame: &mut Frame<'_>, id: B256) -> Result<Option<Stream>> {
    Thing::load_any(frame, id)?.stream(frame)
}

/// Returns the fleet of an instance, or `None` for any other name or if the fleet is retired.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn fleet_of(frame: &mut Frame<'_>, id: B256) -> Result<Option<B256>> {
    Ok(Thing::at(frame, id)?.fleet())
}

/// Returns the name of the thing whose description hash is stored in `slot`.
///
/// Returns `None` for any other slot.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn described_at(frame: &mut Frame<'_>, slot: U256) -> Result<Option<B256>> {
    names::described_at(frame, slot)
}

/// Returns the names of the things with this ID that `owner` owns. `IThings.resolve` returns one of them.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn with_id(frame: &mut Frame<'_>, owner: Address, id: &str) -> Result<Vec<B256>> {
    names::with_id(frame, owner, id)
}

/// Returns a trigger. Triggers are numbered from 1 without gaps.
///
/// # Errors
/// Returns an error if it does not exist or the state cannot be read.
pub fn trigger(frame: &mut Frame<'_>, id: U256) -> Result<triggerOfReturn> {
    triggers::trigger_of(frame, triggerOfCall { triggerId: id })
}

/// Returns what holds up a trigger's calls.
///
/// # Errors
/// Returns an error if the trigger does not exist or the state cannot be read.
pub fn delivery(frame: &mut Frame<'_>, id: U256) -> Result<DeliveryState> {
    triggers::retries::delivery_of(frame, deliveryOfCall { triggerId: id })
}

/// Returns the numbers of the failed firings among a trigger's `depth` newest, the oldest first.
///
/// # Errors
/// Returns an error if the trigger does not exist or the state cannot be read.
pub fn failed_firings(frame: &mut Frame<'_>, id: U256, depth: u64) -> Result<Vec<u64>> {
    triggers::retries::failed_numbers(frame, id, depth)
}

/// Returns how many calls with a trigger's whole `actionGas` its owner's free balance pays for at this block's price.
///
/// # Errors
/// Returns an error if the trigger does not exist or the state cannot be read.
pub fn funded_calls(frame: &mut Frame<'_>, id: U256) -> Result<u64> {
    triggers::funded_calls(frame, id)
}

/// Returns whether the condition that last fired a trigger still holds for a thing and subject.
///
/// # Errors
/// Returns an error if the trigger does not exist or the state cannot be read.
pub fn is_trigger_raised(frame: &mut Frame<'_>, id: U256, thing: B256, subject: B256) -> Result<bool> {
    triggers::is_raised(frame, id, thing, subject)
}

/// Returns a request.
///
/// # Errors
/// Returns an error if it does not exist or the state cannot be read.
pub fn request(frame: &mut Frame<'_>, id: U256) -> Result<RequestRecord> {
    let found = stored::request_of(frame, requestOfCall { requestId: id })?;
    let status = stored::status_of(frame, statusOfCall { requestId: id })?;
    let binding = stored::challenge_of(frame, challengeOfCall { requestId: id })?;
    let arguments = found.request_;

    let mut provider = None;
    let mut content = None;
    let mut devices = Vec::new();
    match stored::source_of(frame, id)? {
        RequestSource::Thing => {}
        RequestSource::Provider(name) => provider = Some(name),
        RequestSource::Content(range) => content = Some(range),
        RequestSource::Devices(listed) => {
            let statuses = FleetCommand::load(frame, id)?.statuses(frame)?;
            devices.extend(listed.into_iter().zip(statuses.into_iter().map(u8::from)));
        }
    }

    Ok(RequestRecord {
        requester: found.requester,
        thing: arguments.thing,
        generation: stored::generation_of(frame, id)?,
        challenge: binding.challenge,
        request_hash: binding.requestHash,
        operation: arguments.operation as u8,
        affordance: arguments.affordance,
        input: arguments.input,
        mapping_id: arguments.mappingId,
        aggregation: arguments.aggregation as u8,
        deadline: arguments.deadline,
        created: found.created,
        max_attempts: arguments.maxAttempts,
        max_result_bytes: arguments.maxResultBytes,
        status: status.status as u8,
        code: status.code,
        result_hash: status.resultHash,
        gateways: stored::gateways_of(frame, id)?,
        provider,
        content,
        is_private: !devices.is_empty() && Thing::at(frame, arguments.thing)?.is_private(),
        devices,
    })
}

/// Returns a page of a thing's open requests, oldest first, and the cursor of the next page (zero at the end).
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn requests(frame: &mut Frame<'_>, thing: B256, cursor: U256, limit: usize) -> Result<(Vec<U256>, U256)> {
    let page = stored::pending(frame, pendingCall { thing, cursor, limit: U256::from(limit) })?;
    Ok((page.requestIds, page.next))
}

/// Returns a page of a gateway's open requests, newest first, and the `before` of the next page (zero at the end).
///
/// The page has at most `limit` requests with IDs below `before`, where zero means no bound. `now` is the block
/// timestamp. The scan is bounded, so a page can be empty although another page follows.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn requests_of_gateway(
    frame: &mut Frame<'_>,
    gateway: Address,
    before: U256,
    limit: usize,
    now: u64,
) -> Result<(Vec<U256>, U256)> {
    stored::of_gateway(frame, gateway, before, limit, now)
}

/// Returns the Unix time at which the next scheduled call is due, 0 if one is already queued, or `None` if there is
/// none.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn next_due_time(frame: &mut Frame<'_>) -> Result<Option<u64>> {
    match scheduler::is_due(frame)? {
        true => Ok(Some(0)),
        false => scheduler::next_time(frame),
    }
}
