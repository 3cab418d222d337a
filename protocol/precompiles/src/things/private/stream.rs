//! [`StreamRecord`]: a private stream with its batches, readers and tombstones, and its registration.
//!
//! In the registry, a stream is a single thing without a key or description, even if it stands for a fleet. It has only
//! one generation, so its batch numbers never restart and its tombstones apply forever.
use super::{
    Reader, Table, abi,
    agreement_holds::AgreementHolds,
    table::{load_pair, store_pair},
    tenures,
};
use crate::{
    Frame, PrecompileError,
    error::limit_exceeded,
    governance,
    slots::{address_word, offset, word},
    things::{
        IThings, PRIVATE_STREAM_LIST, Result, custom,
        entry::{EntryKind, GATEWAYS, Thing, read_accounts, write_accounts},
        names::{self, Named},
        observations::latest_ms,
        registry,
        triggers::changes,
    },
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    ISettlement::UnderAgreement,
    private::{
        BatchHeader, PrivateStream, Tombstone, day_of,
        layout::{self, Counters, RemovedBatches, StoredBatch, narrow, pack, unpack},
        on_chain_id,
    },
};
use std::ops::Range;

const SETTINGS: u64 = 1;
const DEFINITION: u64 = 2;
const SEQUENCES: u64 = 6;
const READERS: u64 = 7;
const SETTINGS_BITS: [usize; 6] = [32, 1, 32, 64, 64, 32];
/// The sequence number of a gateway's last batch, and the gateway's index.
const SEQUENCE_BITS: [usize; 2] = [64, 24];

/// The word of a stream that commitments do not change.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::things) struct Settings {
    /// The member of the owner.
    pub(in crate::things) member: u32,
    pub(in crate::things) is_fleet: bool,
    pub(super) retention_days: u32,
    /// The number of erasures that the owner has ordered.
    pub(super) erasures: u64,
    revision: u64,
    /// The day on which the retention period has made its last tombstone.
    pub(super) expired_day: u32,
}

/// A private stream.
#[derive(Debug, Clone, Copy)]
pub(in crate::things) struct StreamRecord {
    pub(in crate::things) name: B256,
    pub(in crate::things) entry: Thing,
    slot: U256,
}

impl StreamRecord {
    /// Loads a stream that may be retired, or reverts.
    pub(in crate::things) fn load(frame: &mut Frame<'_>, name: B256) -> Result<Self> {
        let entry = Thing::at(frame, name)?;
        match (entry.is_private(), entry.is_registered()) {
            (true, _) => Ok(Self { name, entry, slot: frame.mapping(layout::STREAMS, name)? }),
            (false, true) => Err(custom(&abi::NotPrivate { thing: name })),
            (false, false) => Err(custom(&IThings::UnknownThing { thing: name })),
        }
    }

    /// Loads a stream that is not retired, or reverts.
    pub(in crate::things) fn registered(frame: &mut Frame<'_>, name: B256) -> Result<Self> {
        let stream = Self::load(frame, name)?;
        if stream.entry.is_registered() { Ok(stream) } else { Err(custom(&IThings::UnknownThing { thing: name })) }
    }

    /// Loads a stream that the caller owns and that may be retired, or reverts.
    pub(super) fn owned(frame: &mut Frame<'_>, name: B256) -> Result<Self> {
        let stream = Self::load(frame, name)?;
        stream.entry.check_owner(frame)?;
        Ok(stream)
    }

    /// Returns the slot at an offset of the layout.
    pub(in crate::things) fn slot(&self, index: u64) -> U256 {
        offset(self.slot, index)
    }

    pub(super) fn counters(&self, frame: &mut Frame<'_>) -> Result<Counters> {
        frame.load(THINGS_ADDRESS, self.slot).map(Counters::from_word)
    }

    pub(super) fn set_counters(&self, frame: &mut Frame<'_>, counters: Counters) -> Result<()> {
        frame.store(THINGS_ADDRESS, self.slot, counters.word())
    }

    pub(in crate::things) fn settings(&self, frame: &mut Frame<'_>) -> Result<Settings> {
        let [member, is_fleet, days, erasures, revision, expired_day] =
            unpack(SETTINGS_BITS, frame.load(THINGS_ADDRESS, self.slot(SETTINGS))?);
        Ok(Settings {
            member: narrow(member),
            is_fleet: is_fleet != 0,
            retention_days: narrow(days),
            erasures,
            revision,
            expired_day: narrow(expired_day),
        })
    }

    /// Stores the settings with the next revision.
    pub(super) fn set_settings(&self, frame: &mut Frame<'_>, settings: Settings) -> Result<()> {
        let Settings { member, is_fleet, retention_days, erasures, revision, expired_day } = settings;
        let revision = revision.saturating_add(1);
        let fields = [member.into(), is_fleet.into(), retention_days.into(), erasures, revision, expired_day.into()];
        frame.store(THINGS_ADDRESS, self.slot(SETTINGS), pack(SETTINGS_BITS, fields))
    }

    /// Advances the revision, which tells nodes to read the stream's tables again.
    pub(in crate::things) fn revise(&self, frame: &mut Frame<'_>) -> Result<()> {
        let settings = self.settings(frame)?;
        self.set_settings(frame, settings)
    }

    /// Returns `device` as readers and erasures store it: zero for the whole stream, and so for a single thing.
    pub(in crate::things) fn selection(&self, frame: &mut Frame<'_>, device: B256) -> Result<B256> {
        match (self.settings(frame)?.is_fleet, device == self.name) {
            (false, true) => Ok(B256::ZERO),
            (true, false) => Ok(device),
            _ if device.is_zero() => Ok(device),
            _ => Err(custom(&abi::InvalidDevice { device })),
        }
    }

    /// Loads the header of a batch, or reverts.
    pub(in crate::things) fn batch(&self, frame: &mut Frame<'_>, number: u64) -> Result<BatchHeader> {
        if number == 0 || number > self.counters(frame)?.batches {
            return Err(custom(&abi::UnknownBatch { batch: number }));
        }
        let first = frame.elements(self.slot(layout::BATCHES))?;
        let [root, stored] = load_pair(frame, first, number.saturating_sub(1))?;
        let stored = StoredBatch::from_word(stored);
        if stored.count == 0 {
            return Ok(stored.header(number, B256::ZERO, Address::ZERO));
        }
        let slot = self.gateway_slot(frame, stored.gateway_index)?;
        let gateway = Address::from_word(frame.load(THINGS_ADDRESS, slot)?.into());
        Ok(stored.header(number, root.into(), gateway))
    }

    fn gateway_slot(&self, frame: &mut Frame<'_>, index: u64) -> Result<U256> {
        Ok(offset(frame.elements(self.slot(layout::GATEWAYS))?, index))
    }

    /// Returns the sequence number of a gateway's last batch, or zero.
    pub(super) fn sequence(&self, frame: &mut Frame<'_>, gateway: Address) -> Result<u64> {
        let slot = frame.mapping_of_account(self.slot(SEQUENCES), gateway)?;
        let [sequence, _] = unpack(SEQUENCE_BITS, frame.load(THINGS_ADDRESS, slot)?);
        Ok(sequence)
    }

    /// Advances the caller's sequence number to `sequence`, and returns the caller's index.
    fn advance(&self, frame: &mut Frame<'_>, counters: &mut Counters, sequence: u64) -> Result<u64> {
        let gateway = frame.call().caller;
        let slot = frame.mapping_of_account(self.slot(SEQUENCES), gateway)?;
        let [last, mut index] = unpack(SEQUENCE_BITS, frame.load(THINGS_ADDRESS, slot)?);
        let expected = last.saturating_add(1);
        if sequence != expected {
            return Err(custom(&abi::WrongSequence { expected }));
        }
        if last == 0 {
            index = counters.gateways;
            let maximum = frame.rules().limits.private_gateways_max;
            if index >= maximum {
                return Err(limit_exceeded(Limit::Gateways, maximum));
            }
            counters.gateways = index.saturating_add(1);
            let listed = self.gateway_slot(frame, index)?;
            frame.store(THINGS_ADDRESS, listed, address_word(gateway))?;
        }
        frame.store(THINGS_ADDRESS, slot, pack(SEQUENCE_BITS, [sequence, index]))?;
        Ok(index)
    }

    /// Stores a valid batch, and counts it in `counters`.
    pub(super) fn append(&self, frame: &mut Frame<'_>, counters: &mut Counters, call: &abi::commitCall) -> Result<()> {
        let block_number = frame.call().block_number;
        let block_time = frame.call().block_timestamp;
        let stored = StoredBatch {
            count: call.count,
            first_ms: call.firstMs,
            last_ms: call.lastMs,
            block_time,
            block_number,
            sequence: call.sequence,
            gateway_index: self.advance(frame, counters, call.sequence)?,
        };
        let first = frame.elements(self.slot(layout::BATCHES))?;
        store_pair(frame, first, counters.batches, [word(call.root), stored.word()])?;

        // The largest delay and lead bound how far a message's time can be from that of its block.
        let first_time = call.firstMs / 1_000;
        counters.batches = counters.batches.saturating_add(1);
        counters.max_delay_seconds = counters.max_delay_seconds.max(block_time.saturating_sub(first_time));
        let lead_seconds = call.lastMs.saturating_sub(latest_ms(frame)).div_ceil(1_000);
        counters.max_lead_seconds = counters.max_lead_seconds.max(lead_seconds);

        // Extend the range of days that the retention period has to erase. It is empty if both ends are equal.
        let day = day_of(first_time);
        let from = counters.retained_from_day;
        let to = counters.retained_to_day;
        let last_day = day_of(call.lastMs / 1_000);
        counters.max_span_days = counters.max_span_days.max(last_day.saturating_sub(day));
        counters.retained_from_day = if from == to { day } else { from.min(day) };
        counters.retained_to_day = to.max(last_day.saturating_add(1));
        Ok(())
    }

    /// Makes the retention period return to a day, because its tombstones may have spared a hold that starts there.
    pub(super) fn retain_again(&self, frame: &mut Frame<'_>, day: u32) -> Result<()> {
        let counters = self.counters(frame)?;
        if counters.tombstones > 0 && day < counters.retained_from_day {
            self.set_counters(frame, Counters { retained_from_day: day, ..counters })?;
        }
        Ok(())
    }

    pub(super) fn reader_table(&self) -> Table<Reader> {
        Table::at(self.slot(READERS))
    }

    /// Returns whether a member is the owner's, or has an accepted span for the whole stream or for `device`.
    fn has_reader(
        &self,
        frame: &mut Frame<'_>,
        member: u32,
        device: B256,
        accepts: impl Fn(&Reader) -> bool,
    ) -> Result<bool> {
        if member == self.settings(frame)?.member {
            return Ok(true);
        }
        for device in [B256::ZERO, device] {
            if self.reader_table().get(frame, (U256::from(member), device))?.is_some_and(|reader| accepts(&reader)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reverts unless a member may read a device for all of these Unix seconds.
    pub(in crate::things) fn check_reader(
        &self,
        frame: &mut Frame<'_>,
        member: u32,
        device: B256,
        times: Range<u64>,
    ) -> Result<()> {
        let is_reader = self.has_reader(frame, member, device, |reader| reader.covers(&times))?;
        if is_reader { Ok(()) } else { Err(custom(&abi::NotReader { member })) }
    }

    /// Returns whether a member may read a device's part of a batch, or all of it if `device` is zero.
    pub(super) fn may_read(
        &self,
        frame: &mut Frame<'_>,
        member: u32,
        device: B256,
        batch: &BatchHeader,
    ) -> Result<bool> {
        let overlaps = |reader: &Reader| batch.overlaps(reader.from_time, reader.to_time);
        Ok(self.has_reader(frame, member, device, overlaps)?
            || AgreementHolds::of(self).is_held_for(frame, member, device, batch)?)
    }

    /// Returns the revert for a change that an agreement's hold forbids.
    pub(super) fn under_agreement(&self) -> PrecompileError {
        custom(&UnderAgreement { stream: self.name })
    }

    /// Reverts if an agreement forbids retiring the stream.
    pub(in crate::things) fn check_not_held(&self, frame: &mut Frame<'_>) -> Result<()> {
        if AgreementHolds::of(self).first_held_day(frame)?.is_some() { Err(self.under_agreement()) } else { Ok(()) }
    }

    pub(super) fn tombstone(&self, frame: &mut Frame<'_>, index: u64) -> Result<Tombstone> {
        let first = self.tombstone_slot(frame, index)?;
        Tombstone::load(first, |slot| frame.load(THINGS_ADDRESS, slot))
    }

    pub(super) fn tombstone_slot(&self, frame: &mut Frame<'_>, index: u64) -> Result<U256> {
        let first = frame.elements(self.slot(layout::TOMBSTONES))?;
        Ok(offset(first, index.saturating_mul(2)))
    }

    pub(super) fn removed(&self, frame: &mut Frame<'_>) -> Result<RemovedBatches> {
        frame.load(THINGS_ADDRESS, self.slot(layout::REMOVED)).map(RemovedBatches::from_word)
    }

    /// Returns the first day of which the retention period may have left messages.
    pub(super) fn first_kept_day(&self, frame: &mut Frame<'_>) -> Result<u32> {
        let held = AgreementHolds::of(self).first_held_day(frame)?.unwrap_or(u32::MAX);
        Ok(self.counters(frame)?.retained_from_day.min(held))
    }

    /// Returns the batch after the `removed` ones if it is old, and ends before the [`Self::first_kept_day`].
    pub(super) fn removable(
        &self,
        frame: &mut Frame<'_>,
        removed: RemovedBatches,
        first_kept_day: u32,
    ) -> Result<Option<StoredBatch>> {
        let first = frame.elements(self.slot(layout::BATCHES))?;
        let [_, stored] = load_pair(frame, first, removed.count)?;
        let batch = StoredBatch::from_word(stored);
        let age_days = day_of(frame.call().block_timestamp).saturating_sub(day_of(batch.block_time));
        let is_erased = day_of(batch.last_ms / 1_000) < first_kept_day;
        Ok((batch.count > 0 && is_erased && age_days >= frame.rules().limits.finished_days).then_some(batch))
    }

    /// Removes a limited number of batch headers, oldest first. Returns whether there were any.
    pub(super) fn remove_batches(&self, frame: &mut Frame<'_>) -> Result<bool> {
        let before = self.removed(frame)?;
        let first = frame.elements(self.slot(layout::BATCHES))?;
        let first_kept_day = self.first_kept_day(frame)?;
        let mut removed = before;
        for _ in 0..frame.rules().limits.removals_max {
            let Some(batch) = self.removable(frame, removed, first_kept_day)? else { break };
            store_pair(frame, first, removed.count, [U256::ZERO; 2])?;
            removed.count = removed.count.saturating_add(1);
            removed.last_ms = removed.last_ms.max(batch.last_ms);
        }
        frame.store(THINGS_ADDRESS, self.slot(layout::REMOVED), removed.word())?;
        Ok(removed != before)
    }

    /// Returns the days that may have batches, and that are older than the retention period.
    pub(super) fn expired_days(&self, frame: &mut Frame<'_>) -> Result<Range<u32>> {
        let counters = self.counters(frame)?;
        let retention_days = self.settings(frame)?.retention_days;
        let kept_from = day_of(frame.call().block_timestamp).saturating_sub(retention_days);
        Ok(if retention_days == 0 { 0..0 } else { counters.retained_from_day..kept_from.min(counters.retained_to_day) })
    }
}

pub(super) fn register(frame: &mut Frame<'_>, call: abi::registerPrivateCall) -> Result<B256> {
    let abi::registerPrivateCall { blindedId, isFleet, definitionHash, gateways } = call;
    let owner = frame.call().caller;
    let id = on_chain_id(blindedId);
    registry::check_registration(frame, &id)?;
    let member = governance::member_of(frame, owner)?.ok_or_else(|| custom(&abi::MemberRequired { account: owner }))?;
    let Named { name, thing: mut entry } = names::lookup(frame, owner, &id)?;
    if entry.generation() != 0 {
        return Err(custom(&IThings::IdInUse { thing: name }));
    }
    entry.register(frame, EntryKind::Single, IThings::KeyType::None, owner, &id)?;
    entry.set_private(frame)?;
    registry::check_gateways(frame, &entry, &gateways)?;
    write_accounts(frame, offset(entry.slot, GATEWAYS), &gateways)?;
    let stream = StreamRecord::load(frame, name)?;
    stream.set_settings(frame, Settings { member, is_fleet: isFleet, ..Settings::default() })?;
    for &gateway in &gateways {
        tenures::settle(frame, &stream, gateway)?;
    }
    frame.store(THINGS_ADDRESS, stream.slot(DEFINITION), word(definitionHash))?;
    let count: u64 = frame.load(THINGS_ADDRESS, PRIVATE_STREAM_LIST)?.saturating_to();
    let first = frame.elements(PRIVATE_STREAM_LIST)?;
    frame.store(THINGS_ADDRESS, offset(first, count), word(name))?;
    frame.store(THINGS_ADDRESS, PRIVATE_STREAM_LIST, U256::from(count.saturating_add(1)))?;
    let event = abi::PrivateStreamRegistered { stream: name, owner, isFleet, definitionHash, gateways };
    frame.emit(THINGS_ADDRESS, &event)?;
    Ok(name)
}

pub(super) fn update_definition(
    frame: &mut Frame<'_>,
    call: abi::updateDefinitionCall,
) -> Result<abi::updateDefinitionReturn> {
    let stream = StreamRecord::registered(frame, call.stream)?;
    stream.entry.check_owner(frame)?;
    stream.entry.check_unlocked(frame)?;
    if frame.load(THINGS_ADDRESS, stream.slot(DEFINITION))? != word(call.previousHash) {
        return Err(custom(&abi::DefinitionChanged {}));
    }
    frame.store(THINGS_ADDRESS, stream.slot(DEFINITION), word(call.definitionHash))?;
    stream.revise(frame)?;
    frame.emit(THINGS_ADDRESS, &abi::DefinitionUpdated { stream: stream.name, definitionHash: call.definitionHash })?;
    changes::reconfigured(frame, stream.name, &stream.entry)?;
    Ok(abi::updateDefinitionReturn {})
}

/// Returns the streams in the order of their registration, without the first `skip`.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn streams(frame: &mut Frame<'_>, skip: u64) -> Result<Vec<B256>> {
    let count: u64 = frame.load(THINGS_ADDRESS, PRIVATE_STREAM_LIST)?.saturating_to();
    let first = frame.elements(PRIVATE_STREAM_LIST)?;
    (skip..count).map(|index| frame.load(THINGS_ADDRESS, offset(first, index)).map(B256::from)).collect()
}

/// Returns a stream, even if it is retired.
///
/// # Errors
/// Returns an error if it does not exist or the state cannot be read.
pub fn stream(frame: &mut Frame<'_>, name: B256) -> Result<PrivateStream> {
    let stream = StreamRecord::load(frame, name)?;
    let settings = stream.settings(frame)?;
    let counters = stream.counters(frame)?;
    Ok(PrivateStream {
        owner: stream.entry.owner(),
        member: settings.member,
        isFleet: settings.is_fleet,
        isRetired: !stream.entry.is_registered(),
        definitionHash: frame.load(THINGS_ADDRESS, stream.slot(DEFINITION))?.into(),
        batches: counters.batches,
        lastCommitTime: counters.last_commit_time,
        maxDelaySeconds: counters.max_delay_seconds,
        maxLeadSeconds: counters.max_lead_seconds,
        retentionDays: settings.retention_days,
        tombstones: counters.tombstones,
        revision: settings.revision,
    })
}

/// Returns the gateways of a stream. A retired stream has none.
///
/// # Errors
/// Returns an error if it does not exist or the state cannot be read.
pub fn gateways(frame: &mut Frame<'_>, name: B256) -> Result<Vec<Address>> {
    let stream = StreamRecord::load(frame, name)?;
    read_accounts(frame, offset(stream.entry.slot, GATEWAYS))
}
