//! The state that the threads for private streams share, and the operations that JSON-RPC clients call.
use crate::{
    PrivateError, Result, SyncSettings,
    admission::{Admission, BEHIND_SECONDS, BatchPlace, DeviceCount, admitted},
    chain::{Head, Identity, registered_definition, tag},
    questions::Waiting,
    replicas::Replicas,
    reserve::Needs,
    settle::settle_staged,
    stream::StreamReport,
};
use alloy_primitives::{B256, U64};
use metrics::gauge;
use parking_lot::Mutex;
use pervade_chainspec::ChainSpec;
use pervade_client::rpc_types::{
    PendingPrivateErasure, PrivateBatchHeader, PrivateDefinition, PrivateKeyEnrollment, PrivateReader, PrivateStaging,
    PrivateStatus, PrivateStreamStatus, PrivateSubmission,
};
use pervade_contracts::private::PrivateStream;
use pervade_evm_ext::private::PrivateState;
use pervade_private_access::{Mappings, MessageDates, NeighborQuestion, PrivateProgress, PrivateStreams, ReaderCache};
use pervade_private_store::{Definition, Error, Invalid, Message, STAGED_BATCHES_MAX, Store, decode_messages};
use pervade_storage::Storage;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::sync::watch;

/// The number of devices that are read from the store at once.
const DEVICES_PER_PAGE: usize = 1_024;

/// The follower's last findings.
#[derive(Debug, Clone, Default)]
pub(crate) struct Report {
    pub(crate) streams: BTreeMap<B256, StreamReport>,
    /// Whether the node has caught up with the chain since it started. A stream may still have tombstones to apply.
    pub(crate) has_caught_up: bool,
    /// The reason why the store cannot be updated.
    pub(crate) problem: Option<String>,
}

/// The private store of a node, with its view of the chain.
pub struct PrivateService {
    spec: Arc<ChainSpec>,
    pub(crate) storage: Storage,
    pub(crate) store: Store,
    pub(crate) identity: Identity,
    pub(crate) settings: SyncSettings,
    pub(crate) progress: watch::Sender<Arc<PrivateProgress>>,
    pub(crate) needs: Mutex<Needs>,
    /// The questions that the follower has yet to take over, by stream.
    pub(crate) questions: Mutex<BTreeMap<B256, Waiting>>,
    pub(crate) replicas: Replicas,
    report: Mutex<Arc<Report>>,
    agent_problem: Mutex<Option<String>>,
    admissions: Mutex<BTreeMap<B256, Admission>>,
    readers: ReaderCache,
}

impl PrivateService {
    /// Connects a store to the chain. From then on, the store verifies the messages that arrive.
    pub fn new(
        spec: Arc<ChainSpec>,
        storage: Storage,
        store: Store,
        identity: Identity,
        settings: SyncSettings,
    ) -> Self {
        let chain = spec.clone();
        let blocks = storage.clone();
        store.verify_on_arrival(spec.signing_domain(), move || {
            let chain = chain.clone();
            let blocks = blocks.clone();
            let mut mappings = Mappings::default();
            move |message: &Message, tag, time| {
                let view = blocks.latest_view();
                let head = blocks.head();
                let mut state = PrivateState::new(&chain, view, head.number(), head.header().timestamp);
                // After a failure, each query checks the signature.
                mappings.load(&mut state, message.mapping).ok()??.decode(tag, time, &message.payload).ok()
            }
        });
        let progress = watch::Sender::new(Arc::default());
        Self {
            spec,
            storage,
            store,
            identity,
            settings,
            progress,
            needs: Mutex::default(),
            questions: Mutex::default(),
            replicas: Replicas::default(),
            report: Mutex::default(),
            agent_problem: Mutex::default(),
            admissions: Mutex::default(),
            readers: ReaderCache::default(),
        }
    }

    pub(crate) fn head(&self) -> Result<Head<'_>> {
        Head::latest(&self.spec, &self.storage, &self.readers)
    }

    pub(crate) fn report(&self) -> Arc<Report> {
        self.report.lock().clone()
    }

    pub(crate) fn is_synced(&self) -> bool {
        self.progress.borrow().is_synced
    }

    /// Publishes the result of a step of the follower.
    pub(crate) fn publish(&self, progress: PrivateProgress, report: Report) {
        *self.report.lock() = Arc::new(report);
        self.record_failure();
        if **self.progress.borrow() != progress {
            self.progress.send_replace(Arc::new(progress));
        }
    }

    /// Stops serving private data until the follower publishes again.
    pub(crate) fn suspend(&self, problem: String) {
        let progress = PrivateProgress { is_synced: false, ..PrivateProgress::clone(&self.progress.borrow()) };
        self.publish(
            progress,
            Report { has_caught_up: false, problem: Some(problem), ..Report::clone(&self.report()) },
        );
    }

    /// Records why the agent cannot send a transaction, or that it can.
    pub(crate) fn set_agent_problem(&self, problem: Option<String>) {
        let before = std::mem::replace(&mut *self.agent_problem.lock(), problem.clone());
        if let (None, Some(error)) = (before, problem) {
            tracing::warn!(%error, "failed to send a transaction for a private stream; retrying");
        }
        self.record_failure();
    }

    fn record_failure(&self) {
        let is_failing = self.report().problem.is_some() || self.agent_problem.lock().is_some();
        gauge!("pervade_private_failing").set(u8::from(is_failing));
    }

    fn member(&self, head: &Head<'_>) -> Result<u32> {
        let members = head.members()?;
        self.identity.member(head, &members)?.ok_or_else(|| {
            rejected("this node acts for no member; add its node key to one, and set --private.key or --private.member")
        })
    }

    fn require_synced(&self, stream: B256) -> Result<()> {
        let is_ready = self.is_synced() && !self.progress.borrow().erasing.contains(&stream);
        is_ready.then_some(()).ok_or_else(not_ready)
    }

    /// Returns a stream if it is registered. The node's member must own it.
    fn owned(&self, head: &mut Head<'_>, id: B256) -> Result<Option<PrivateStream>> {
        let member = self.member(head)?;
        match head.state.stream(id)? {
            Some(stream) if stream.member != member => Err(rejected(format!(
                "stream {id} belongs to member {}, but this node acts for member {member}; use a node of the owner",
                stream.member
            ))),
            stream => Ok(stream),
        }
    }

    /// Checks that a new definition keeps the key, and so the tag, of each device that has messages.
    fn check_keys(&self, new: &Definition, stream: &PrivateStream) -> Result<()> {
        let id = new.stream();
        let keys = new.keys().map_err(Error::from)?;
        let had_keys = match registered_definition(&self.store, id, stream)? {
            // Other pages could lack a key, or have another one. A lost definition is replaced without pages.
            old if old.as_ref().map_or(new.key_page().map(|_| B256::ZERO), Definition::key_page) != new.key_page() => {
                return Err(rejected("the fleet's keys have changed in the meantime; repeat the command"));
            }
            None if new.key_page().is_some() => Vec::new(),
            Some(old) => old.keys().unwrap_or_default().into_keys().collect(),
            None => self.devices_with_keys(id)?,
        };
        for device in keys.keys().chain(&had_keys) {
            if self.store.device_by_id(id, device)?.is_some_and(|known| known.key.as_ref() != keys.get(device)) {
                return Err(rejected(
                    "a device with messages cannot get another key or lose its own; pass its key, give it a new ID, or \
                     erase it first",
                ));
            }
        }
        Ok(())
    }

    /// Checks that the keys in a new definition change no tag that is [in use](Self::used_tags).
    fn check_used_tags(&self, head: &mut Head<'_>, new: &Definition, stream: &PrivateStream) -> Result<()> {
        let id = new.stream();
        // The earlier tags are unknown if the definition is lost.
        let Some(old) = registered_definition(&self.store, id, stream)? else { return Ok(()) };
        let old_keys = old.keys().map_err(Error::from)?;
        let new_keys = new.keys().map_err(Error::from)?;
        if old_keys == new_keys {
            return Ok(());
        }

        let used_tags = self.used_tags(head, id)?;
        for device in old_keys.keys().chain(new_keys.keys()).filter(|it| old_keys.get(*it) != new_keys.get(*it)) {
            let old_tag = self.store.defined_device(&old, device)?.tag;
            if used_tags.contains(&old_tag) && self.store.defined_device(new, device)?.tag != old_tag {
                return Err(rejected(Invalid::TagInUse.to_string()));
            }
        }
        Ok(())
    }

    /// Returns a set with the tags of a stream that its readers, its agreements and the known triggers name.
    fn used_tags(&self, head: &mut Head<'_>, id: B256) -> Result<BTreeSet<B256>> {
        let readers = head.readers(id)?;
        let mut tags = BTreeSet::from_iter(readers.iter().filter(|it| it.from_time < it.to_time).map(|it| it.device));

        // The chain lists a trigger on a pair only under the first stream.
        let streams = BTreeSet::from_iter(self.report().streams.keys().copied().chain([id]));
        for stream in streams {
            // Only a contract can end its trigger, so revoking its grant must be enough.
            for trigger in head.state.open_triggers(stream)?.into_iter().filter(|trigger| trigger.is_authorized) {
                tags.extend([trigger.reporting.device, trigger.reporting.otherDevice]);
            }
        }
        Ok(tags)
    }

    /// Returns the IDs of the stored devices that have keys.
    fn devices_with_keys(&self, stream: B256) -> Result<Vec<String>> {
        let mut ids = Vec::new();
        let mut after = None;
        loop {
            let page = self.store.devices(stream, after, DEVICES_PER_PAGE)?;
            let Some(last) = page.last() else { return Ok(ids) };
            after = Some(last.tag);
            ids.extend(page.into_iter().filter(|device| device.key.is_some()).map(|device| device.id));
        }
    }

    /// Returns whether this node knows all devices that are admitted before a batch. The chain cannot count them.
    fn device_count(
        &self,
        head: &mut Head<'_>,
        id: B256,
        stream: &PrivateStream,
        place: BatchPlace,
        has_siblings: bool,
    ) -> Result<DeviceCount> {
        let report = self.report();
        let progress = report.streams.get(&id);
        let is_behind = progress.map_or(stream.batches > 0, |it| it.missing_seconds > BEHIND_SECONDS);
        if is_behind || (has_siblings && head.state.gateways(id)?.len() > 1) {
            return Ok(DeviceCount::Unknown);
        }
        if !has_siblings || self.admissions.lock().get(&id).is_some_and(|it| it.continues(place)) {
            return Ok(DeviceCount::Exact);
        }

        // The gateway may have come from another node, which has staged its earlier batches.
        let last_block = if stream.batches == 0 { 0 } else { head.batch(id, stream.batches)?.blockNumber };
        let has_committed = last_block <= progress.map_or(0, |it| it.complete_block);
        let is_next = place.sequence <= head.state.sequence(id, place.gateway)?.saturating_add(1);
        Ok(if has_committed && is_next { DeviceCount::Exact } else { DeviceCount::Outdated })
    }

    fn stream_status(&self, head: &mut Head<'_>, id: B256, report: &StreamReport) -> Result<PrivateStreamStatus> {
        let stream = head.state.stream(id)?.ok_or_else(|| unknown(id))?;
        let member = self.progress.borrow().member;
        let is_owner = member == Some(stream.member);
        let definition = registered_definition(&self.store, id, &stream)?.filter(|_| is_owner);

        let readers = head.readers(id)?;
        let readers = readers.iter().filter(|reader| reader.from_time < reader.to_time);
        let readers = readers.map(|reader| PrivateReader {
            member: reader.member,
            device: tag(reader.device),
            from_time: U64::from(reader.from_time),
            to_time: U64::from(reader.to_time),
        });
        let erasures = head.state.pending_erasures(id)?.into_iter().map(|erasure| PendingPrivateErasure {
            erasure: U64::from(erasure.id),
            device: tag(erasure.device),
            first_day: erasure.first_day,
            last_day: erasure.last_day,
        });
        let challenges = head.state.challenges(id)?;

        Ok(PrivateStreamStatus {
            stream: id,
            is_owner,
            admitted: definition.as_ref().map(|it| admitted(&self.store, it)).transpose()?.unwrap_or_default(),
            waiting: self.admissions.lock().get(&id).map(Admission::waiting).unwrap_or_default(),
            has_definition: definition.is_some(),
            id: definition.map(|definition| definition.id.clone()),
            batches: stream.batches,
            held: self.store.statistics(id).batches,
            missing: report.missing.len(),
            challenged: challenges.iter().filter(|challenge| Some(challenge.member) == member).count() as u64,
            disputed: report.missing.len().saturating_sub(report.awaited.len()),
            erased: self.store.tombstone_count(id),
            complete_block: U64::from(report.complete_block),
            readers: readers.collect(),
            open_triggers: head.state.open_triggers(id)?.iter().map(|trigger| trigger.id).collect(),
            pending_erasures: erasures.collect(),
            first_overdue_day: head.state.first_overdue_day(id)?,
        })
    }
}

fn rejected(reason: impl Into<String>) -> PrivateError {
    PrivateError::Rejected(reason.into())
}

fn not_ready() -> PrivateError {
    rejected("this node is catching up with the chain or with an erasure; retry later")
}

fn no_definition() -> PrivateError {
    rejected("this node does not have the stream's definition yet; retry later")
}

fn unknown(stream: B256) -> PrivateError {
    rejected(format!("{stream} is not a private stream"))
}

/// Runs an operation for a client, which gets the error as a message.
fn for_client<T>(operation: impl FnOnce() -> Result<T>) -> Result<T, String> {
    operation().map_err(|error| error.to_string())
}

fn encoded(definition: &Definition) -> PrivateDefinition {
    PrivateDefinition { stream: definition.stream(), definition: definition.encode().into() }
}

impl PrivateStreams for PrivateService {
    fn store(&self) -> &Store {
        &self.store
    }

    fn progress(&self) -> watch::Receiver<Arc<PrivateProgress>> {
        self.progress.subscribe()
    }

    fn ask_for_neighbors(&self, stream: B256, last_batch: u64, questions: Vec<NeighborQuestion>) {
        self.questions.lock().entry(stream).or_default().add(questions.into_iter().map(|it| (last_batch, it)));
    }

    fn status(&self) -> Result<PrivateStatus, String> {
        for_client(|| {
            let progress = self.progress.borrow().clone();
            let report = self.report();
            let mut head = self.head()?;
            let streams = report.streams.iter().map(|(id, stream)| self.stream_status(&mut head, *id, stream));
            let streams = streams.collect::<Result<_>>()?;
            let agent_problem = match self.identity.account {
                Some(_) => self.agent_problem.lock().clone(),
                None => Some("the node has no account, so it only reads; set --private.key".into()),
            };
            let member = progress.member;
            let is_synced = progress.is_synced;
            let account = self.identity.account;
            Ok(PrivateStatus { member, is_synced, account, agent_problem, streams })
        })
    }

    fn put_definition(&self, put: &PrivateDefinition) -> Result<B256, String> {
        for_client(|| {
            let definition = Definition::decode(&put.definition).map_err(Error::from)?;
            if definition.stream() != put.stream {
                return Err(rejected(format!("the definition belongs to stream {}", definition.stream())));
            }
            let mut head = self.head()?;
            if let Some(stream) = self.owned(&mut head, put.stream)? {
                self.check_keys(&definition, &stream)?;
                self.check_used_tags(&mut head, &definition, &stream)?;
            }
            Ok(self.store.put_definition(&definition)?)
        })
    }

    fn definition(&self, id: B256) -> Result<Option<PrivateDefinition>, String> {
        for_client(|| {
            let Some(stream) = self.owned(&mut self.head()?, id)? else { return Ok(None) };
            Ok(registered_definition(&self.store, id, &stream)?.as_ref().map(encoded))
        })
    }

    fn find_definitions(&self, id: &str) -> Result<Vec<PrivateDefinition>, String> {
        for_client(|| Ok(self.store.definitions_with_id(id)?.iter().map(encoded).collect()))
    }

    fn enroll_keys(&self, id: B256, keys: &[String]) -> Result<PrivateKeyEnrollment, String> {
        for_client(|| {
            self.require_synced(id)?;
            let mut head = self.head()?;
            let stream = self.owned(&mut head, id)?.ok_or_else(|| unknown(id))?;
            let definition = registered_definition(&self.store, id, &stream)?.ok_or_else(no_definition)?;
            let enrolled = self.store.enroll_keys(definition, keys, &self.used_tags(&mut head, id)?)?;
            let rejected = enrolled.rejected.iter().map(|(position, reason)| (*position, reason.to_string())).collect();
            Ok(PrivateKeyEnrollment {
                previous_hash: stream.definitionHash,
                definition_hash: enrolled.definition.hash(),
                added: enrolled.added,
                replaced: enrolled.replaced,
                shared: enrolled.shared,
                rejected,
            })
        })
    }

    fn submit(&self, submission: &PrivateSubmission) -> Result<PrivateStaging, String> {
        for_client(|| {
            let id = submission.stream;
            let gateway = submission.gateway;
            let mut head = self.head()?;
            let stream = self.owned(&mut head, id)?.filter(|stream| !stream.isRetired).ok_or_else(|| unknown(id))?;
            if !head.state.gateways(id)?.contains(&gateway) {
                return Err(rejected(format!("{gateway} is not a gateway of stream {id}; assign it first")));
            }
            let definition = registered_definition(&self.store, id, &stream)?.ok_or_else(no_definition)?;
            let messages = decode_messages(&submission.messages).map_err(Error::from)?;
            let siblings =
                Vec::from_iter(head.members()?.nodes_of(stream.member).filter(|it| Some(*it) != self.identity.node));
            let foreign_batches = stream.batches.saturating_sub(head.state.sequence(id, gateway)?);
            let place = BatchPlace { gateway, sequence: submission.sequence.to(), foreign_batches };
            let count = self.device_count(&mut head, id, &stream, place, !siblings.is_empty())?;
            let not_enrolled =
                self.admissions.lock().entry(id).or_default().check(&self.store, &definition, &messages, count)?;
            if !not_enrolled.is_empty() {
                // A node that is behind does not know all enrolled devices, and their messages must not be dropped.
                self.require_synced(id)?;
                return Ok(PrivateStaging { not_enrolled, ..PrivateStaging::default() });
            }
            if self.store.staged(id).len() >= STAGED_BATCHES_MAX {
                settle_staged(&mut head, &self.store, id, &stream)?;
            }
            let dates = MessageDates::of(&mut head.state, &messages)?;
            let date = |message: &Message| dates.date(message);
            let header = if submission.round_times {
                self.store.stage_rounded(&definition, gateway, place.sequence, messages, date)?
            } else {
                self.store.stage(&definition, gateway, place.sequence, messages, date)?
            };
            self.admissions.lock().entry(id).or_default().last_exact = (count == DeviceCount::Exact).then_some(place);
            self.replicas.copy(siblings, self.settings.replicas, id, &header);
            let first_ms = U64::from(header.first_ms);
            let last_ms = U64::from(header.last_ms);
            let header = PrivateBatchHeader { root: header.root, count: header.count, first_ms, last_ms };
            Ok(PrivateStaging { header, not_enrolled })
        })
    }

    fn tag(&self, id: B256, device_id: &str) -> Result<Option<B256>, String> {
        for_client(|| {
            self.require_synced(id)?;
            let mut head = self.head()?;
            let stream = head.state.stream(id)?.ok_or_else(|| unknown(id))?;
            Ok(match registered_definition(&self.store, id, &stream)? {
                Some(definition) if definition.is_fleet || definition.id == device_id => {
                    Some(self.store.defined_device(&definition, device_id)?.tag)
                }
                Some(_) => None,
                None => self.store.device_by_id(id, device_id)?.map(|device| device.tag),
            })
        })
    }
}
