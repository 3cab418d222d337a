//! Erasures, the retention period, and the tombstones that both produce.
//!
//! Neither waits for an agreement. A tombstone spares the devices and days that agreements hold when it is made, which
//! nodes read from the [`HoldHistory`]. Once an agreement has released them, another tombstone follows. Each one makes
//! nodes rewrite files, so a tombstone that may still spare something follows only on a later day.
use super::{Key, Row, StreamRecord, Table, abi, agreement_holds::AgreementHolds, device_lists, past_holds::PastHolds};
use crate::{
    Frame,
    error::{check_limit, no_value},
    things::{Result, custom},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    private::{
        HoldHistory, Tombstone, day_of, is_device_list,
        layout::{Counters, narrow, pack, unpack},
    },
};
use std::collections::BTreeSet;

const PENDING_ERASURES: u64 = 15;
const ERASURE_BITS: [usize; 4] = [64, 32, 32, 64];

/// An erasure that has spared messages for agreements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PendingErasure {
    /// The number of the erasure within its stream.
    pub id: u64,
    /// The tag of the device, or zero for the whole stream.
    pub device: B256,
    /// The first UTC day.
    pub first_day: u32,
    /// The last UTC day.
    pub last_day: u32,
    /// Whether it must still wait for those agreements. Otherwise, `completeErasure` succeeds.
    pub is_held: bool,
}

/// An order to erase. The retention period gives orders with ID 0.
struct Erasure {
    id: u64,
    device: B256,
    first_day: u32,
    last_day: u32,
    /// The index of its latest tombstone, once it has one.
    tombstone: u64,
}

impl Row for Erasure {
    fn key(&self) -> Key {
        (U256::from(self.id), B256::ZERO)
    }

    fn words(&self) -> [U256; 2] {
        let fields = [self.id, self.first_day.into(), self.last_day.into(), self.tombstone];
        [pack(ERASURE_BITS, fields), self.device.into()]
    }

    fn from_words([fields, device]: [U256; 2]) -> Self {
        let [id, first, last, tombstone] = unpack(ERASURE_BITS, fields);
        Self { id, device: device.into(), first_day: narrow(first), last_day: narrow(last), tombstone }
    }
}

impl Erasure {
    /// Returns the table of a stream's pending erasures.
    fn pending(stream: &StreamRecord) -> Table<Self> {
        Table::at(stream.slot(PENDING_ERASURES))
    }

    /// Returns the order of the retention period and its tombstone, if one is due.
    fn expired(frame: &mut Frame<'_>, stream: &StreamRecord) -> Result<Option<(Self, Tombstone)>> {
        let days = stream.expired_days(frame)?;
        if days.is_empty() {
            return Ok(None);
        }
        let last_day = days.end.saturating_sub(1);
        let erasure = Self { id: 0, device: B256::ZERO, first_day: days.start, last_day, tombstone: 0 };
        let tombstone = erasure.next_tombstone(frame, stream)?;
        let is_due = !tombstone.sparesHolds || stream.settings(frame)?.expired_day < today(frame);
        Ok(is_due.then_some((erasure, tombstone)))
    }

    /// Returns the tombstone that the erasure would get now.
    fn next_tombstone(&self, frame: &mut Frame<'_>, stream: &StreamRecord) -> Result<Tombstone> {
        let counters = stream.counters(frame)?;
        let mut tombstone = Tombstone {
            device: self.device,
            firstDay: self.first_day,
            lastDay: self.last_day,
            throughBatch: counters.batches,
            time: frame.call().block_timestamp,
            index: counters.tombstones,
            reachDays: counters.max_span_days,
            sparesHolds: false,
        };
        tombstone.sparesHolds = AgreementHolds::of(stream).may_be_spared_by(frame, &tombstone)?;
        Ok(tombstone)
    }

    /// Returns the next tombstone of a pending erasure, if one is due.
    fn repetition(&self, frame: &mut Frame<'_>, stream: &StreamRecord) -> Result<Option<Tombstone>> {
        let tombstone = self.next_tombstone(frame, stream)?;
        if !tombstone.sparesHolds {
            return Ok(Some(tombstone));
        }
        let previous = stream.tombstone(frame, self.tombstone)?;
        let is_due = day_of(previous.time) < today(frame)
            && PastHolds::of(stream).has_any_after(frame, self.device, previous.index)?;
        Ok(is_due.then_some(tombstone))
    }

    /// Makes the result of [`Self::next_tombstone`] take effect.
    fn add_tombstone(&mut self, frame: &mut Frame<'_>, stream: &StreamRecord, tombstone: Tombstone) -> Result<()> {
        self.tombstone = tombstone.index;
        let first = stream.tombstone_slot(frame, tombstone.index)?;
        for (slot, word) in tombstone.slots(first) {
            frame.store(THINGS_ADDRESS, slot, word)?;
        }
        let counters = Counters { tombstones: tombstone.index.saturating_add(1), ..stream.counters(frame)? };
        stream.set_counters(frame, counters)?;
        frame.emit(THINGS_ADDRESS, &abi::Erased { stream: stream.name, erasure: self.id, tombstone })
    }
}

fn today(frame: &Frame<'_>) -> u32 {
    day_of(frame.call().block_timestamp)
}

pub(super) fn set_retention(frame: &mut Frame<'_>, call: abi::setRetentionCall) -> Result<abi::setRetentionReturn> {
    let stream = StreamRecord::owned(frame, call.stream)?;
    let mut settings = stream.settings(frame)?;
    settings.retention_days = call.retentionDays;
    stream.set_settings(frame, settings)?;
    frame.emit(THINGS_ADDRESS, &abi::RetentionSet { stream: stream.name, retentionDays: call.retentionDays })?;
    Ok(abi::setRetentionReturn {})
}

pub(super) fn erase(frame: &mut Frame<'_>, call: abi::eraseCall) -> Result<abi::eraseReturn> {
    let abi::eraseCall { firstDay, lastDay, .. } = call;
    let stream = StreamRecord::owned(frame, call.stream)?;
    let device = stream.selection(frame, call.device)?;
    if firstDay > lastDay {
        return Err(custom(&abi::InvalidDays {}));
    }
    let mut settings = stream.settings(frame)?;
    settings.erasures = settings.erasures.saturating_add(1);
    stream.set_settings(frame, settings)?;
    let mut erasure = Erasure { id: settings.erasures, device, first_day: firstDay, last_day: lastDay, tombstone: 0 };
    let event = abi::ErasureRequested { stream: stream.name, erasure: erasure.id, device, firstDay, lastDay };
    frame.emit(THINGS_ADDRESS, &event)?;
    let tombstone = erasure.next_tombstone(frame, &stream)?;
    let is_complete = !tombstone.sparesHolds;
    erasure.add_tombstone(frame, &stream, tombstone)?;
    if !is_complete {
        let table = Erasure::pending(&stream);
        table.put(frame, &erasure)?;
        check_limit(Limit::PendingErasures, table.count(frame)?, frame.rules().limits.private_erasures_max)?;
        // Nodes store the exceptions for all held devices with each tombstone of such an erasure, which no gas pays for.
        if settings.is_fleet && device.is_zero() {
            let count = table.rows(frame)?.iter().filter(|pending| pending.device.is_zero()).count();
            check_limit(Limit::PendingErasures, count, frame.rules().limits.private_fleet_erasures_max)?;
        }
    }
    Ok(abi::eraseReturn { erasure: erasure.id, isComplete: is_complete })
}

pub(super) fn complete(frame: &mut Frame<'_>, call: abi::completeErasureCall) -> Result<abi::completeErasureReturn> {
    let stream = StreamRecord::load(frame, call.stream)?;
    let table = Erasure::pending(&stream);
    let key = (U256::from(call.erasure), B256::ZERO);
    let mut erasure = table.get(frame, key)?.ok_or_else(|| custom(&abi::UnknownErasure { erasure: call.erasure }))?;
    let tombstone = erasure.repetition(frame, &stream)?.ok_or_else(|| stream.under_agreement())?;
    let is_complete = !tombstone.sparesHolds;
    stream.revise(frame)?;
    erasure.add_tombstone(frame, &stream, tombstone)?;
    if is_complete {
        table.remove(frame, key)?;
    } else {
        table.put(frame, &erasure)?;
    }
    Ok(abi::completeErasureReturn {})
}

pub(super) fn expire(frame: &mut Frame<'_>, call: abi::expireCall) -> Result<abi::expireReturn> {
    let stream = StreamRecord::load(frame, call.stream)?;
    let Some((mut erasure, tombstone)) = Erasure::expired(frame, &stream)? else {
        return stream
            .remove_batches(frame)?
            .then_some(abi::expireReturn {})
            .ok_or_else(|| custom(&abi::NothingExpired {}));
    };
    let counters = Counters { retained_from_day: erasure.last_day.saturating_add(1), ..stream.counters(frame)? };
    stream.set_counters(frame, counters)?;
    let mut settings = stream.settings(frame)?;
    settings.expired_day = today(frame);
    stream.set_settings(frame, settings)?;
    erasure.add_tombstone(frame, &stream, tombstone)?;
    Ok(abi::expireReturn {})
}

pub(super) fn tombstone_of(frame: &mut Frame<'_>, call: abi::tombstoneOfCall) -> Result<abi::tombstoneOfReturn> {
    let stream = StreamRecord::load(frame, call.stream)?;
    if call.index >= stream.counters(frame)?.tombstones {
        return Err(no_value());
    }
    let tombstone = stream.tombstone(frame, call.index)?;
    let holds = hold_history_of(frame, call.stream, &[call.device], std::slice::from_ref(&tombstone))?;
    Ok(abi::tombstoneOfReturn { spared: holds.spared_by(&tombstone), tombstone })
}

/// Returns the holds that these tombstones of a stream spare. The state must have the tombstones.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn hold_history(frame: &mut Frame<'_>, stream: B256, tombstones: &[Tombstone]) -> Result<HoldHistory> {
    let sparing = tombstones.iter().filter(|tombstone| tombstone.sparesHolds);
    let mut devices = Vec::from_iter(sparing.clone().map(|tombstone| tombstone.device));
    if let Some(oldest) = sparing.filter(|tombstone| tombstone.device.is_zero()).map(|tombstone| tombstone.index).min()
    {
        let record = StreamRecord::load(frame, stream)?;
        let holds = AgreementHolds::of(&record);
        devices.extend(holds.devices(frame)?);
        devices.extend(holds.lists(frame)?);
        devices.extend(PastHolds::of(&record).devices_after(frame, oldest)?);

        // The versions of a list have most of their pages in common.
        let mut lists = device_lists(frame, stream);
        let mut pages = BTreeSet::new();
        for list in devices.iter().filter(|it| is_device_list(**it)) {
            pages.extend(lists.pages(*list)?);
        }
        for page in pages {
            devices.extend(lists.page(page)?.into_iter().map(|it| it.tag));
        }
    }
    hold_history_of(frame, stream, &devices, tombstones)
}

/// Like [`hold_history`], but only for some devices, so that the work does not grow with the holds on the others.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn hold_history_of(
    frame: &mut Frame<'_>,
    stream: B256,
    devices: &[B256],
    tombstones: &[Tombstone],
) -> Result<HoldHistory> {
    HoldHistory::load(stream, devices, tombstones, |slot| frame.load(THINGS_ADDRESS, slot))
}

/// Returns the tombstones of a stream, oldest first, without the first `skip`.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn tombstones(frame: &mut Frame<'_>, stream: B256, skip: u64) -> Result<Vec<Tombstone>> {
    let stream = StreamRecord::load(frame, stream)?;
    (skip..stream.counters(frame)?.tombstones).map(|index| stream.tombstone(frame, index)).collect()
}

/// Returns the erasures of a stream that have spared messages for agreements.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn pending_erasures(frame: &mut Frame<'_>, stream: B256) -> Result<Vec<PendingErasure>> {
    let stream = StreamRecord::load(frame, stream)?;
    let erasures = Erasure::pending(&stream).rows(frame)?;
    let pending = |erasure: &Erasure| -> Result<PendingErasure> {
        let Erasure { id, device, first_day, last_day, .. } = *erasure;
        let is_held = erasure.repetition(frame, &stream)?.is_none();
        Ok(PendingErasure { id, device, first_day, last_day, is_held })
    };
    erasures.iter().map(pending).collect()
}

/// Returns the first day that a fleet's retention period has expired, but that an agreement holds for all of its devices.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn first_overdue_day(frame: &mut Frame<'_>, stream: B256) -> Result<Option<u32>> {
    let stream = StreamRecord::load(frame, stream)?;
    let settings = stream.settings(frame)?;
    if !settings.is_fleet || settings.retention_days == 0 {
        return Ok(None);
    }
    let kept_from = today(frame).saturating_sub(settings.retention_days);
    Ok(AgreementHolds::of(&stream).first_day_held_whole(frame)?.filter(|day| *day < kept_from))
}

/// Returns whether `expire` would erase any days, or else remove any batch headers.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn can_expire(frame: &mut Frame<'_>, stream: B256) -> Result<bool> {
    let stream = StreamRecord::load(frame, stream)?;
    let removed = stream.removed(frame)?;
    let first_kept_day = stream.first_kept_day(frame)?;
    Ok(Erasure::expired(frame, &stream)?.is_some() || stream.removable(frame, removed, first_kept_day)?.is_some())
}
