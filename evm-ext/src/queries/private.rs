//! Queries of private streams. They only read what is on chain, which includes no private data.
use crate::{
    precompiles::{StepBlock, protocol_step},
    state::BlockState,
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::{ChainSpec, params::THINGS_ADDRESS};
use pervade_contracts::{
    ISemantics::Observed,
    IThings::Firing,
    corrections::CorrectionRecord,
    private::{BatchHeader, HoldHistory, ListedDevice, PrivateStream, Tombstone},
};
use pervade_precompiles::{
    Frame, PrecompileError,
    things::{self, private},
};
use pervade_storage::{StateReader, StorageError};
use std::collections::BTreeMap;
use std::collections::BTreeSet;

// Types that the queries take and return.
pub use pervade_precompiles::things::private::{
    Challenge, Decoder, Evaluator, PendingErasure, PrivateMessage, PrivateTrigger, Reader, Scope, scope,
};

/// The private streams in the state after one block.
///
/// Every method returns an error only if the state cannot be read. An unknown stream or trigger yields `None` or an
/// empty result.
pub struct PrivateState<'a, S> {
    spec: &'a ChainSpec,
    state: BlockState<S>,
    number: u64,
    time: u64,
}

#[allow(clippy::missing_errors_doc, reason = "the type's documentation covers all methods")]
impl<'a, S: StateReader> PrivateState<'a, S> {
    /// Wraps the state after the block with this number and timestamp.
    pub fn new(spec: &'a ChainSpec, state: S, number: u64, time: u64) -> Self {
        Self { spec, state: BlockState::new(state), number, time }
    }

    fn find<T>(
        &mut self,
        read: impl FnOnce(&mut Frame<'_>) -> Result<T, PrecompileError>,
    ) -> Result<Option<T>, StorageError> {
        if self.spec.pervade().is_none() {
            return Ok(None);
        }
        let block = StepBlock { timestamp: self.time, ..StepBlock::at(self.number) };
        Ok(protocol_step(self.spec, &mut self.state, THINGS_ADDRESS, block, |frame| match read(frame) {
            Err(PrecompileError::Revert(_)) => Ok(None),
            found => found.map(Some),
        })?)
    }

    fn read<T: Default>(
        &mut self,
        read: impl FnOnce(&mut Frame<'_>) -> Result<T, PrecompileError>,
    ) -> Result<T, StorageError> {
        Ok(self.find(read)?.unwrap_or_default())
    }

    /// Returns the streams in the order of their registration, without the first `skip`. Retired streams stay listed.
    pub fn streams(&mut self, skip: u64) -> Result<Vec<B256>, StorageError> {
        self.read(|frame| private::streams(frame, skip))
    }

    /// Returns a stream, even if it is retired.
    pub fn stream(&mut self, stream: B256) -> Result<Option<PrivateStream>, StorageError> {
        self.find(|frame| private::stream(frame, stream))
    }

    /// Returns the current gateways of a stream.
    pub fn gateways(&mut self, stream: B256) -> Result<Vec<Address>, StorageError> {
        self.read(|frame| private::gateways(frame, stream))
    }

    /// Returns the header of a batch. Batches are numbered from 1.
    pub fn batch(&mut self, stream: B256, number: u64) -> Result<Option<BatchHeader>, StorageError> {
        self.find(|frame| private::batch(frame, stream, number))
    }

    /// Returns the sequence number of a gateway's last batch, or zero.
    pub fn sequence(&mut self, stream: B256, gateway: Address) -> Result<u64, StorageError> {
        self.read(|frame| private::sequence(frame, stream, gateway))
    }

    /// Returns the readers of a stream, for use with [`scope`].
    pub fn readers(&mut self, stream: B256) -> Result<Vec<Reader>, StorageError> {
        self.read(|frame| private::readers(frame, stream))
    }

    /// Returns whether a member can be among the readers of a stream, without listing them.
    pub fn names_reader(&mut self, stream: B256, member: u32) -> Result<bool, StorageError> {
        self.read(|frame| private::names_reader(frame, stream, member))
    }

    /// Returns the readers whose device is one of these.
    pub fn readers_of(&mut self, stream: B256, devices: &BTreeSet<B256>) -> Result<Vec<Reader>, StorageError> {
        self.read(|frame| private::readers_of(frame, stream, devices))
    }

    /// Returns the devices of a list in ascending order: those with one of some tags, or with `None` all of them.
    pub fn listed_devices(
        &mut self,
        stream: B256,
        list: B256,
        tags: Option<&BTreeSet<B256>>,
    ) -> Result<Vec<ListedDevice>, StorageError> {
        self.read(|frame| private::device_lists(frame, stream).devices(list, tags))
    }

    /// Returns the devices of each page of a list.
    pub fn device_pages(&mut self, stream: B256, list: B256) -> Result<Vec<Vec<ListedDevice>>, StorageError> {
        self.read(|frame| {
            let mut lists = private::device_lists(frame, stream);
            lists.pages(list)?.into_iter().map(|page| lists.page(page)).collect()
        })
    }

    /// Returns whether a list of devices is defined.
    pub fn has_device_list(&mut self, stream: B256, list: B256) -> Result<bool, StorageError> {
        self.read(|frame| private::device_lists(frame, stream).has_list(list))
    }

    /// Returns whether a page of devices is stored.
    pub fn has_device_page(&mut self, stream: B256, page: B256) -> Result<bool, StorageError> {
        self.read(|frame| Ok(private::device_lists(frame, stream).page_len(page)? > 0))
    }

    /// Calls [`things::first_registered_at`].
    pub fn first_registered_at(&mut self, thing: B256) -> Result<Option<u64>, StorageError> {
        self.read(|frame| things::first_registered_at(frame, thing))
    }

    /// Returns the number of the block.
    pub const fn block(&self) -> u64 {
        self.number
    }

    /// Returns the member that an account acts for when it reports or challenges.
    pub fn acting_member(&mut self, account: Address) -> Result<Option<u32>, StorageError> {
        self.read(|frame| pervade_precompiles::governance::acting_member(frame, account))
    }

    /// Returns the member of an account, which never changes.
    pub fn member_of(&mut self, account: Address) -> Result<Option<u32>, StorageError> {
        self.read(|frame| pervade_precompiles::governance::member_of(frame, account))
    }

    /// Returns the ID of the correction in each of up to `limit` changes, without the first `skip`.
    pub fn changed_corrections(&mut self, skip: u64, limit: usize) -> Result<Vec<u64>, StorageError> {
        self.read(|frame| things::changed_corrections(frame, skip, limit))
    }

    /// Returns a correction of public or private readings.
    pub fn correction(&mut self, id: u64) -> Result<Option<CorrectionRecord>, StorageError> {
        self.find(|frame| things::correction(frame, id))
    }

    /// Returns whether a member has accepted a correction.
    pub fn has_accepted_correction(&mut self, id: u64, member: u32) -> Result<bool, StorageError> {
        self.read(|frame| things::has_accepted_correction(frame, id, member))
    }

    /// Returns the latest expiry of the unreleased binding grants on a thing, or on a fleet and its instances.
    pub fn binding_expiry(&mut self, thing: B256) -> Result<Option<u64>, StorageError> {
        self.read(|frame| things::binding_expiry(frame, thing))
    }

    /// Returns a private trigger, whether or not it is open.
    pub fn trigger(&mut self, id: U256) -> Result<Option<PrivateTrigger>, StorageError> {
        self.find(|frame| private::trigger(frame, id))
    }

    /// Returns the triggers of a stream that have not ended.
    pub fn open_triggers(&mut self, stream: B256) -> Result<Vec<PrivateTrigger>, StorageError> {
        self.read(|frame| private::open_triggers(frame, stream))
    }

    /// Starts the evaluation of a private trigger at a Unix second.
    pub fn evaluator(&mut self, id: U256, since: u64) -> Result<Option<Evaluator>, StorageError> {
        self.find(|frame| Evaluator::new(frame, id, since))
    }

    /// Calls [`Evaluator::message`].
    pub fn evaluate(&mut self, it: &mut Evaluator, message: PrivateMessage<'_>) -> Result<Vec<Firing>, StorageError> {
        self.read(|frame| it.message(frame, message))
    }

    /// Calls [`Evaluator::subjects`].
    pub fn subjects(
        &mut self,
        it: &Evaluator,
        message: PrivateMessage<'_>,
    ) -> Result<BTreeMap<B256, bool>, StorageError> {
        self.read(|frame| it.subjects(frame, message))
    }

    /// Calls [`Evaluator::recall`].
    pub fn recall(&mut self, it: &mut Evaluator, message: PrivateMessage<'_>) -> Result<Vec<Firing>, StorageError> {
        self.read(|frame| it.recall(frame, message))
    }

    /// Calls [`Evaluator::assume_held`].
    pub fn assume_held(&mut self, it: &mut Evaluator, device: B256, subject: B256) -> Result<(), StorageError> {
        self.read(|frame| it.assume_held(frame, device, subject))
    }

    /// Calls [`Evaluator::observed`].
    pub fn observed(
        &mut self,
        it: &mut Evaluator,
        public: B256,
        log: &Observed,
        model: B256,
        block_time: u64,
    ) -> Result<Vec<Firing>, StorageError> {
        self.read(|frame| it.observed(frame, public, log, model, block_time))
    }

    /// Calls [`Evaluator::expire`].
    pub fn expire_timers(&mut self, it: &mut Evaluator, before: u64) -> Result<Vec<(u64, Firing)>, StorageError> {
        self.read(|frame| it.expire(frame, before))
    }

    /// Returns the earliest Unix time at which a deadline of `ISettlement` can pass, or `None` if it has passed.
    pub fn deadline_time(&mut self, deadline: u64) -> Result<Option<u64>, StorageError> {
        self.read(|frame| things::deadline_time(frame, deadline))
    }

    /// Calls [`things::end_of_wait`].
    pub fn end_of_wait(&mut self, start: u64, seconds: u64) -> Result<u64, StorageError> {
        self.read(|frame| things::end_of_wait(frame, start, seconds))
    }

    /// Returns the open challenges of a stream.
    pub fn challenges(&mut self, stream: B256) -> Result<Vec<Challenge>, StorageError> {
        self.read(|frame| private::challenges(frame, stream))
    }

    /// Returns whether a member's challenge of a batch has ever become a dispute.
    pub fn is_disputed(&mut self, stream: B256, member: u32, batch: u64) -> Result<bool, StorageError> {
        self.read(|frame| private::is_disputed(frame, stream, member, batch))
    }

    /// Returns the erasures that have not taken effect yet.
    pub fn pending_erasures(&mut self, stream: B256) -> Result<Vec<PendingErasure>, StorageError> {
        self.read(|frame| private::pending_erasures(frame, stream))
    }

    /// Returns whether `expire` would erase anything.
    pub fn can_expire(&mut self, stream: B256) -> Result<bool, StorageError> {
        self.read(|frame| private::can_expire(frame, stream))
    }

    /// Returns the first day that a fleet's retention period has expired, but that an agreement holds for all devices.
    pub fn first_overdue_day(&mut self, stream: B256) -> Result<Option<u32>, StorageError> {
        self.read(|frame| private::first_overdue_day(frame, stream))
    }

    /// Returns the tombstones of a stream, oldest first, without the first `skip`. They never change.
    pub fn tombstones(&mut self, stream: B256, skip: u64) -> Result<Vec<Tombstone>, StorageError> {
        self.read(|frame| private::tombstones(frame, stream, skip))
    }

    /// Returns the holds that these tombstones spare. The state must have the tombstones.
    pub fn hold_history(&mut self, stream: B256, tombstones: &[Tombstone]) -> Result<HoldHistory, StorageError> {
        self.read(|frame| private::hold_history(frame, stream, tombstones))
    }

    /// Like [`Self::hold_history`], but only for some devices.
    pub fn hold_history_of(
        &mut self,
        stream: B256,
        devices: &[B256],
        tombstones: &[Tombstone],
    ) -> Result<HoldHistory, StorageError> {
        self.read(|frame| private::hold_history_of(frame, stream, devices, tombstones))
    }

    /// Returns the documents whose hashes are the IDs of a mapping and of its model.
    pub fn mapping_documents(&mut self, mapping: B256) -> Result<Vec<Vec<u8>>, StorageError> {
        self.read(|frame| pervade_precompiles::semantics::mapping_documents(frame, mapping))
    }

    /// Returns the decoder of a mapping, or `None` if the mapping is not defined. It can be kept and shared.
    pub fn decoder(&mut self, mapping: B256) -> Result<Option<Decoder>, StorageError> {
        self.find(|frame| Decoder::load(frame, mapping))
    }
}
