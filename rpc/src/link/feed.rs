//! Selects from new blocks what concerns one gateway.
use super::{
    interests::{Interests, pushed_log},
    queries::{CONTENT_BYTES_MAX, receipt},
};
use crate::{
    ProtocolStatus, RpcError,
    api::{Api, json},
    block_id::BlockId,
    eth::view_things,
    protocol_status,
    things::request_response,
};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IFleetCommands, IPrivateStreams, IThings};
use pervade_evm_ext::{governance, things, urgency::urgent_things_of};
use pervade_history::things::registered_thing;
use pervade_link::{Grant, Head, ThingsLog, Update};
use pervade_storage::{StateReader, StateView};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The events whose first argument is a request.
const REQUEST_EVENTS: &[B256] = &[
    IThings::Requested::SIGNATURE_HASH,
    IThings::StatusChanged::SIGNATURE_HASH,
    IFleetCommands::DevicesUpdated::SIGNATURE_HASH,
];
/// The events that change the thing in their first argument.
const THING_EVENTS: &[B256] = &[
    IThings::MinTrustLevelSet::SIGNATURE_HASH,
    IThings::OptionsSet::SIGNATURE_HASH,
    IThings::ThingRegistered::SIGNATURE_HASH,
    IThings::Enrolled::SIGNATURE_HASH,
    IThings::ThingUpdated::SIGNATURE_HASH,
    IThings::ThingTransferred::SIGNATURE_HASH,
    IThings::KeyRotated::SIGNATURE_HASH,
    IThings::GatewaysAssigned::SIGNATURE_HASH,
    IThings::ThingRetired::SIGNATURE_HASH,
    IPrivateStreams::PrivateStreamRegistered::SIGNATURE_HASH,
    IPrivateStreams::DefinitionUpdated::SIGNATURE_HASH,
    IPrivateStreams::Erased::SIGNATURE_HASH,
];
/// The events that change a grant of the thing in their first argument.
const GRANT_EVENTS: &[B256] = &[IThings::Granted::SIGNATURE_HASH, IThings::BindingReleased::SIGNATURE_HASH];

/// The maximum number of blocks in an update. A gateway that is further behind loads its state again.
const BLOCKS_MAX: u64 = 1_000;
/// The maximum number of logs in an update, with the same consequence.
const LOGS_MAX: usize = 32_768;
/// The size of the things and grants that a gateway holds, at which it is told to drop them.
const SHARED_BYTES_MAX: usize = 1 << 20;
/// The size that a thing or a grant counts for, apart from the description.
const SHARED_ENTRY_BYTES: usize = 512;

/// The result of reading new blocks.
pub(super) struct Advance {
    pub(super) update: Update,
    /// Whether the update must be sent now. Otherwise the next one can replace it.
    pub(super) is_news: bool,
    pub(super) protocol: ProtocolStatus,
}

/// The things and grants that the gateway holds.
#[derive(Default)]
struct Shared {
    things: BTreeSet<B256>,
    grants: BTreeSet<(B256, Address)>,
    bytes: usize,
}

pub(super) struct Feed {
    interests: Arc<Interests>,
    head: Option<Head>,
    /// The chain's default gateways. Their changes reassign things without a log.
    defaults: Vec<Address>,
    shared: Shared,
}

impl Feed {
    pub(super) fn new(interests: Arc<Interests>) -> Self {
        Self { interests, head: None, defaults: Vec::new(), shared: Shared::default() }
    }

    pub(super) fn has_read(&self, block: u64) -> bool {
        self.head.as_ref().is_some_and(|head| head.number >= block)
    }

    /// Returns whether a transaction of the gateway is on chain.
    pub(super) fn has_transacted(&self) -> bool {
        self.head.as_ref().is_some_and(|head| head.nonce > 0)
    }

    /// Reads the blocks up to the latest one.
    pub(super) fn advance(&mut self, api: &Api) -> Result<Advance, RpcError> {
        let (header, view) = api.header_and_view(BlockId::LATEST)?;
        let defaults = governance::gateways(api.spec(), &view, header.number)?;
        let is_reassigned = defaults != self.defaults
            && defaults.iter().chain(&self.defaults).any(|gateway| *gateway == self.interests.hello.account);
        self.defaults = defaults;
        let mut scan = Scan {
            api,
            header: &header,
            view: &view,
            interests: &self.interests,
            update: Update { invalidates: self.shared.bytes >= SHARED_BYTES_MAX, ..Update::default() },
            budget: CONTENT_BYTES_MAX,
            requests: BTreeMap::new(),
            fleets: BTreeMap::new(),
        };
        let head = scan.head()?;
        let previous = self.head.replace(head.clone());
        let is_complete = match &previous {
            Some(previous) if !is_reassigned => scan.blocks_after(previous.number)?,
            _ => false,
        };
        if !is_complete {
            scan.update = Update { has_gap: true, invalidates: true, ..Update::default() };
        }
        scan.share(&mut self.shared)?;
        let has_same_account = previous.is_some_and(|old| {
            old.balance == head.balance && old.unpaid == head.unpaid && old.is_barred == head.is_barred
        });
        let update = Update { head, ..scan.update };
        let is_empty = update.logs.is_empty() && update.batches.is_empty() && update.receipts.is_empty();
        let is_news = update.invalidates || !is_empty || !has_same_account;
        Ok(Advance { update, is_news, protocol: protocol_status(api.spec(), &view)? })
    }
}

/// The construction of one update. All state is read as of its last block.
struct Scan<'a> {
    api: &'a Api,
    header: &'a Header,
    view: &'a StateView,
    interests: &'a Interests,
    update: Update,
    budget: usize,
    /// Whether each request and fleet that has occurred concerns the gateway.
    requests: BTreeMap<B256, bool>,
    fleets: BTreeMap<B256, bool>,
}

impl Scan<'_> {
    fn head(&self) -> Result<Head, RpcError> {
        let gateway = self.interests.hello.account;
        let mut unpaid = Vec::new();
        for &owner in &self.interests.hello.payers {
            let allowance =
                view_things(self.api, self.header, self.view, &IThings::allowanceOfCall { owner, gateway })?;
            unpaid.extend(allowance.is_none_or(|allowance| allowance.available == 0).then_some(owner));
        }
        let (nonce, balance) = self.view.account(&gateway)?.map(|own| (own.nonce, own.balance)).unwrap_or_default();
        let Header { number, timestamp, base_fee_per_gas, nonce: header_nonce, .. } = *self.header;
        let base_fee = base_fee_per_gas.unwrap_or(0);
        let is_barred = governance::is_barred(self.api.spec(), self.view, gateway, number + 1)?;
        Ok(Head { number, timestamp, base_fee, header_nonce, nonce, balance, unpaid, is_barred })
    }

    /// Adds the blocks after `previous`. Returns `false` if they do not fit or are no longer stored.
    fn blocks_after(&mut self, previous: u64) -> Result<bool, RpcError> {
        let storage = self.api.storage();
        let mut rejections = 0;
        if self.header.number.saturating_sub(previous) > BLOCKS_MAX || storage.first_block() > previous + 1 {
            return Ok(false);
        }
        for number in previous + 1..=self.header.number {
            let Some((block, receipts)) = storage.block(number)?.zip(storage.receipts(number)?) else {
                return Ok(false);
            };
            for (index, (transaction, outcome)) in block.block.body.transactions.iter().zip(&*receipts).enumerate() {
                let is_own = block.senders.get(index) == Some(&self.interests.hello.account);
                if is_own {
                    self.update.receipts.extend(receipt(&block, &receipts, index));
                }
                let batch = self.interests.batch(&block, index, outcome, &mut self.budget);
                for log in outcome.logs.iter().filter(|log| log.address == THINGS_ADDRESS) {
                    let [kind, subject] = [0, 1].map(|index| log.topics().get(index).copied().unwrap_or_default());
                    if kind == IThings::TriggerCreated::SIGNATURE_HASH {
                        self.add_urgent_things(subject)?;
                    } else if self.selects(kind, subject, is_own && batch.is_none())? {
                        self.update.logs.push(pushed_log(log, *transaction.tx_hash()));
                    }
                }
                rejections += batch.as_ref().map_or(0, |batch| batch.rejections.len());
                self.update.batches.extend(batch);
                if self.update.logs.len() + rejections > LOGS_MAX {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Reports the things that a new trigger may have made urgent, as if their options had been set.
    fn add_urgent_things(&mut self, trigger: B256) -> Result<(), RpcError> {
        let kind = IThings::OptionsSet::SIGNATURE_HASH;
        for thing in urgent_things_of(self.api.spec(), self.view, self.header.number, trigger.into())? {
            if self.selects(kind, thing, false)? {
                self.update.logs.push(ThingsLog { topics: vec![kind, thing], ..ThingsLog::default() });
            }
        }
        Ok(())
    }

    /// Returns whether the gateway gets a log. `is_own` is set for its transactions outside of streams.
    fn selects(&mut self, kind: B256, subject: B256, is_own: bool) -> Result<bool, RpcError> {
        Ok(match kind {
            IThings::MessagesSigned::SIGNATURE_HASH | IThings::MessageRejected::SIGNATURE_HASH => is_own,
            _ if REQUEST_EVENTS.contains(&kind) => self.selects_request(kind, subject)?,
            _ if THING_EVENTS.contains(&kind) => {
                let is_watched = self.interests.is_watched(subject);
                self.update.invalidates |= is_watched;
                is_watched || self.is_assigned(subject)?
            }
            _ => {
                self.update.invalidates |= GRANT_EVENTS.contains(&kind) && self.interests.is_watched(subject);
                false
            }
        })
    }

    /// Returns whether a request names the gateway, and adds it to the update if it is new.
    fn selects_request(&mut self, kind: B256, id: B256) -> Result<bool, RpcError> {
        if let Some(is_named) = self.requests.get(&id) {
            return Ok(*is_named);
        }
        let record = things::request(self.api.spec(), self.view, self.header.number, id.into())?;
        let is_named = record.as_ref().is_none_or(|record| record.gateways.contains(&self.interests.hello.account));
        self.requests.insert(id, is_named);
        if let Some(record) = record.filter(|_| is_named && kind == IThings::Requested::SIGNATURE_HASH)
            && self.budget > 0
        {
            let request = request_response(id.into(), record)?;
            self.budget = self.budget.saturating_sub(json(&request)?.get().len());
            self.update.requests.push(request);
        }
        Ok(is_named)
    }

    /// Returns whether a thing names the gateway. An instance counts only if its fleet belongs to a tenant.
    fn is_assigned(&mut self, thing: B256) -> Result<bool, RpcError> {
        let spec = self.api.spec();
        let number = self.header.number;
        let hello = &self.interests.hello;
        let is_named = |record: &things::ThingRecord| record.gateways.contains(&hello.account);
        let Some(fleet) = things::fleet_of(spec, self.view, number, thing)? else {
            return Ok(things::thing(spec, self.view, number, thing)?.as_ref().is_some_and(is_named));
        };
        if let Some(is_served) = self.fleets.get(&fleet) {
            return Ok(*is_served);
        }
        let is_served = things::thing(spec, self.view, number, fleet)?.is_some_and(|record| {
            hello.serves(record.owner) && (is_named(&record) || self.interests.is_watched(fleet))
        });
        self.fleets.insert(fleet, is_served);
        Ok(is_served)
    }

    /// Adds what the gateway needs to authorize the new requests without a call.
    fn share(&mut self, shared: &mut Shared) -> Result<(), RpcError> {
        if self.update.invalidates {
            *shared = Shared::default();
        }
        let addressed = self.update.requests.iter().flat_map(|request| {
            let instances = request.devices.iter().filter(move |_| !request.private).map(|listed| listed.device);
            std::iter::once(request.thing).chain(instances).map(move |thing| (thing, request.requester))
        });
        for (thing, consumer) in addressed {
            if shared.bytes >= SHARED_BYTES_MAX || !shared.grants.insert((thing, consumer)) {
                continue;
            }
            shared.bytes += SHARED_ENTRY_BYTES;
            self.interests.watch(thing);
            if shared.things.insert(thing)
                && let Some(registered) = registered_thing(&self.api.history, self.view, thing)?
            {
                self.interests.watch(registered.fleet.unwrap_or(thing));
                shared.bytes += SHARED_ENTRY_BYTES + registered.description.len();
                self.update.things.push(registered);
            }
            let grant = view_things(self.api, self.header, self.view, &IThings::grantOfCall { thing, consumer })?;
            let complete =
                |IThings::grantOfReturn { operations, expiry }| Grant { thing, consumer, operations, expiry };
            self.update.grants.extend(grant.map(complete));
        }
        Ok(())
    }
}
