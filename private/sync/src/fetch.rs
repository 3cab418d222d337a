//! Fetches batches and definitions from peers, and stores those that match the chain.
use crate::{
    PrivateError, Result,
    chain::{Head, is_registered},
    questions::ask,
    service::PrivateService,
    settle::record_tombstones,
    wire::{Request, decode_response, names_many},
};
use alloy_primitives::B256;
use bytes::Bytes;
use metrics::counter;
use parking_lot::Mutex;
use pervade_chainspec::NodeId;
use pervade_contracts::private::{BatchHeader, PrivateStream, Side};
use pervade_p2p::RequestError;
use pervade_private_access::{ANSWER_BATCHES_MAX, NeighborQuestion};
use pervade_private_store::{Access, BATCH_MESSAGES_MAX, Commitment, Definition, Error, SCOPE_DEVICES_MAX, Scope};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// The response time above which a peer counts as faulty, because it ties up one of the few fetches.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(10);

/// The time after which a job sends no further request, so that other streams get their turn. The rest is retried.
pub(crate) const JOB_TIME_TARGET: Duration = RESPONSE_TIME_MAX;

/// The connections to peers.
pub(crate) trait Transport: Sync {
    /// Sends a request and blocks until it has a response.
    fn request(&self, node: NodeId, request: Bytes) -> Result<Bytes, RequestError>;
}

/// A function that verifies and consumes the bytes that a peer has sent for a batch. It returns whether it needs no more.
type Consumer<'a> = dyn FnMut(&Commitment, &[u8]) -> Result<bool> + 'a;

/// The data that a [`Job`] fetches.
#[derive(Debug, Clone)]
pub(crate) enum Wanted {
    Definition(PrivateStream),
    Batches { scope: Scope, commitments: Vec<Commitment> },
    Neighbors { last_batch: u64, questions: Vec<NeighborQuestion> },
}

/// A fetch from the nodes that may have the data.
#[derive(Debug, Clone)]
pub(crate) struct Job {
    pub(crate) stream: B256,
    /// The member that owns the stream.
    pub(crate) owner: u32,
    pub(crate) wanted: Wanted,
    /// The event times for which a peer must deliver messages.
    pub(crate) access: Access,
    /// The nodes of the owner's member, which are obliged to deliver.
    pub(crate) owner_nodes: Vec<NodeId>,
    /// The nodes of the readers.
    pub(crate) reader_nodes: Vec<NodeId>,
    /// The fallback of an owner for the batches that no source has entirely.
    pub(crate) parts: Vec<Part>,
    /// Whether the owner's [reserve](crate::reserve) has asked for it.
    pub(crate) is_evidence: bool,
    /// The side whose [zones](crate::neighbors) have asked for it.
    pub(crate) neighbors: Option<Side>,
}

impl Job {
    /// Returns whether the job fetches messages of a device.
    pub(crate) fn has_device(&self, device: B256) -> bool {
        match &self.wanted {
            Wanted::Batches { scope: Scope::Devices(tags), .. } => tags.contains(&device),
            Wanted::Batches { scope: Scope::Whole, .. } => true,
            Wanted::Neighbors { questions, .. } => questions.iter().any(|it| it.device == device),
            Wanted::Definition(_) => false,
        }
    }
}

/// The batches of one request.
#[derive(Default)]
pub(crate) struct Selection {
    /// The part that all of them lack, unless there are none.
    pub(crate) scope: Option<Scope>,
    /// The batches, in ascending order.
    pub(crate) batches: Vec<BatchHeader>,
    /// The numbers of the candidates that have turned out to lack nothing.
    pub(crate) complete: Vec<u64>,
}

impl Selection {
    /// Takes the first candidates that lack the same part.
    pub(crate) fn of(
        head: &mut Head<'_>,
        stream: B256,
        candidates: Vec<u64>,
        lacking: impl Fn(&BatchHeader) -> Result<Option<Scope>>,
    ) -> Result<Self> {
        let mut selection = Self::default();
        let mut messages = 0;
        for number in candidates {
            let batch = head.batch(stream, number)?;
            let scope = match lacking(&batch)? {
                Some(Scope::Devices(devices)) => Scope::Devices(devices.into_iter().take(SCOPE_DEVICES_MAX).collect()),
                Some(Scope::Whole) => Scope::Whole,
                None => {
                    selection.complete.push(number);
                    continue;
                }
            };
            if messages >= BATCH_MESSAGES_MAX as u64 || selection.scope.as_ref().is_some_and(|first| *first != scope) {
                break;
            }
            messages += u64::from(batch.count);
            selection.batches.push(batch);
            selection.scope = Some(scope);
        }
        selection.batches.sort_unstable_by_key(|batch| batch.number);
        Ok(selection)
    }
}

/// The devices and event times that a reader may have of some batches.
#[derive(Debug, Clone)]
pub(crate) struct Part {
    pub(crate) scope: Scope,
    pub(crate) access: Access,
    pub(crate) commitments: Vec<Commitment>,
    /// The nodes of the reader.
    pub(crate) nodes: Vec<NodeId>,
}

/// A finished job.
#[derive(Debug)]
pub(crate) struct Fetched {
    pub(crate) job: Job,
    /// The numbers of the batches that were stored, or the error of this node's store.
    pub(crate) stored: Result<Vec<u64>>,
    /// Whether a part of another batch, or an answer to a question, was stored.
    pub(crate) has_parts: bool,
    /// Whether every source was asked, and has responded each time.
    pub(crate) is_answered: bool,
}

/// A transport that records, for each node, whether it has responded to all requests.
struct RecordingTransport<'a, T> {
    inner: &'a T,
    has_responded: Mutex<BTreeMap<NodeId, bool>>,
}

impl<T: Transport> Transport for RecordingTransport<'_, T> {
    fn request(&self, node: NodeId, request: Bytes) -> Result<Bytes, RequestError> {
        let response = self.inner.request(node, request);
        *self.has_responded.lock().entry(node).or_insert(true) &= response.is_ok();
        response
    }
}

/// Runs jobs, and remembers the peers that have misbehaved. It can be shared between threads.
///
/// Faults do not lower a peer's network score. Otherwise a private stream could get a validator banned.
pub(crate) struct Fetcher {
    pub(crate) service: Arc<PrivateService>,
    /// The time of each peer's last fault, which counts for the retry interval.
    faults: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Fetcher {
    pub(crate) fn new(service: Arc<PrivateService>) -> Self {
        Self { service, faults: Mutex::default() }
    }

    /// Tries each source until everything is stored.
    pub(crate) fn run(&self, job: Job, transport: &impl Transport) -> Fetched {
        let transport = &RecordingTransport { inner: transport, has_responded: Mutex::default() };
        let mut has_parts = false;
        let stored = match &job.wanted {
            Wanted::Definition(info) => {
                self.definition(job.stream, info, &self.sources(&job), transport).map(|()| Vec::new())
            }
            Wanted::Batches { scope, commitments } => self.import(&job, scope, commitments, transport, &mut has_parts),
            Wanted::Neighbors { last_batch, questions } => {
                ask(self, &job, *last_batch, questions, transport).map(|has_news| {
                    has_parts = has_news;
                    Vec::new()
                })
            }
        };
        match stored.and_then(|stored| self.import_parts(&job, transport, &mut has_parts).map(|()| stored)) {
            Ok(stored) => {
                let has_responded = |node| transport.has_responded.lock().get(node) == Some(&true);
                let is_answered = job.owner_nodes.iter().chain(&job.reader_nodes).all(has_responded);
                Fetched { job, stored: Ok(stored), has_parts, is_answered }
            }
            Err(error) => Fetched { job, stored: Err(error), has_parts: false, is_answered: false },
        }
    }

    /// Stores the parts of a job that the store still lacks, and sets `has_parts` if any arrive.
    fn import_parts(&self, job: &Job, transport: &impl Transport, has_parts: &mut bool) -> Result<()> {
        let started = Instant::now();
        for part in job.parts.iter().take_while(|_| started.elapsed() < JOB_TIME_TARGET) {
            let Part { scope, access, commitments, nodes } = part;
            let mut lacking = Vec::new();
            for commitment in commitments {
                let missing = self.service.store.missing(job.stream, commitment.number, scope, access)?;
                lacking.extend(missing.map(|_| *commitment));
            }
            if !lacking.is_empty() {
                let access = access.clone();
                let reader_nodes = nodes.clone();
                let from_reader = Job { access, owner_nodes: Vec::new(), reader_nodes, ..job.clone() };
                let stored = self.import(&from_reader, scope, &lacking, transport, has_parts)?;
                *has_parts |= !stored.is_empty();
            }
        }
        Ok(())
    }

    /// Stores batches without the messages that are erased. It does not wait for the erasures themselves, or an owner
    /// could keep a breach from its readers by erasing other devices.
    ///
    /// The owner and a reader of many devices also store less than they have asked for, and then set `has_parts` if any
    /// message is new.
    fn import(
        &self,
        job: &Job,
        scope: &Scope,
        commitments: &[Commitment],
        transport: &impl Transport,
        has_parts: &mut bool,
    ) -> Result<Vec<u64>> {
        let store = &self.service.store;
        if !record_tombstones(&mut self.service.head()?, store, job.stream)? {
            return Ok(Vec::new());
        }
        let mut stored = Vec::new();
        let mut lacking = Vec::new();
        for commitment in commitments {
            // No peer has a batch that is erased entirely.
            match store.promote(job.stream, commitment)? {
                true => stored.push(commitment.number),
                false => lacking.push(*commitment),
            }
        }
        let is_owner = self.service.progress.borrow().member == Some(job.owner);
        stored.extend(self.batches(job, scope, &lacking, transport, &mut |commitment, bytes| {
            if !is_owner && !names_many(scope) {
                store.import(job.stream, commitment, scope, &job.access, bytes)?;
                return Ok(true);
            }
            let new = store.import_any(job.stream, commitment, scope, bytes)?;
            let is_complete = store.missing(job.stream, commitment.number, scope, &job.access)?.is_none();
            *has_parts |= new > 0 && !is_complete;
            Ok(is_complete)
        })?);
        Ok(stored)
    }

    /// Returns the nodes to try, in order. After a fault, a node of the owner comes last, and any other is left out.
    pub(crate) fn sources(&self, job: &Job) -> Vec<NodeId> {
        let mut faults = self.faults.lock();
        faults.retain(|_, time| time.elapsed() < self.service.settings.retry_interval);
        let sound = job.owner_nodes.iter().chain(&job.reader_nodes).filter(|node| !faults.contains_key(node));
        let mut faulty: Vec<_> = job.owner_nodes.iter().filter(|node| faults.contains_key(node)).collect();
        faulty.sort_by_key(|node| faults.get(node));
        sound.chain(faulty).copied().collect()
    }

    pub(crate) fn on_fault(&self, node: NodeId, stream: B256, reason: &dyn std::fmt::Display) {
        if self.faults.lock().insert(node, Instant::now()).is_none() {
            tracing::warn!(peer = %node, %stream, %reason, "peer failed to deliver valid private data");
        }
    }

    /// Returns the items of a node's response, which are none if the request failed.
    pub(crate) fn items(&self, node: NodeId, request: &Request, transport: &impl Transport) -> Vec<Option<Bytes>> {
        let (stream, requested) = match request {
            Request::KeyPage { stream, .. } | Request::Definition { stream } => (*stream, 1),
            Request::Batches { stream, batches, .. } => (*stream, batches.len()),
            Request::Neighbors { stream, .. } => (*stream, 1 + ANSWER_BATCHES_MAX),
        };
        let started = Instant::now();
        let response = transport.request(node, request.encode());
        if started.elapsed() > RESPONSE_TIME_MAX {
            self.on_fault(node, stream, &"the response is too slow");
        }
        // The node may be offline or busy, or have a version without this protocol.
        let Ok(response) = response else { return Vec::new() };
        decode_response(&response, requested).unwrap_or_else(|| {
            self.on_fault(node, stream, &"the response is malformed");
            Vec::new()
        })
    }

    fn definition(
        &self,
        stream: B256,
        info: &PrivateStream,
        sources: &[NodeId],
        transport: &impl Transport,
    ) -> Result<()> {
        let started = Instant::now();
        for node in sources.iter().take_while(|_| started.elapsed() < JOB_TIME_TARGET) {
            let Some(Some(bytes)) = self.items(*node, &Request::Definition { stream }, transport).pop() else {
                continue;
            };
            // A definition with another hash is no fault, because the peer may be at another block.
            if let Some(definition) = Definition::decode(&bytes).ok().filter(|found| is_registered(found, stream, info))
                && self.key_pages(&definition, *node, started, transport)?
            {
                self.service.store.put_definition(&definition)?;
                break;
            }
        }
        Ok(())
    }

    /// Fetches the missing pages of a definition's keys, and returns whether all are stored. The next job continues.
    fn key_pages(
        &self,
        definition: &Definition,
        node: NodeId,
        started: Instant,
        transport: &impl Transport,
    ) -> Result<bool> {
        let store = &self.service.store;
        let stream = definition.stream();
        let mut has_time = true;
        while let Some(hash) = store.missing_key_page(definition)? {
            let page =
                has_time.then(|| self.items(node, &Request::KeyPage { stream, hash }, transport).pop().flatten());
            let Some(page) = page.flatten() else { return Ok(false) };
            match store.put_key_page(stream, hash, &page) {
                Err(Error::Invalid(reason)) => {
                    self.on_fault(node, stream, &reason);
                    return Ok(false);
                }
                stored => stored?,
            }
            has_time = started.elapsed() < JOB_TIME_TARGET;
        }
        Ok(true)
    }

    /// Passes batches from the sources of a job to `consume`, and returns the numbers of those that it has completed.
    pub(crate) fn batches(
        &self,
        job: &Job,
        scope: &Scope,
        commitments: &[Commitment],
        transport: &impl Transport,
        consume: &mut Consumer<'_>,
    ) -> Result<Vec<u64>> {
        let started = Instant::now();
        let mut lacking = commitments.to_vec();
        let mut stored = Vec::new();
        let stream = job.stream;

        for node in &self.sources(job) {
            let mut rest = lacking.as_slice();
            // A slow owner must not keep an arbiter from asking the customer.
            let mut must_ask = job.reader_nodes.contains(node);
            // A response can end early. The node is asked for the rest as long as it delivers.
            while !rest.is_empty() && (std::mem::take(&mut must_ask) || started.elapsed() < JOB_TIME_TARGET) {
                let batches = rest.iter().map(|commitment| commitment.number).collect();
                let items = self.items(*node, &Request::Batches { stream, scope: scope.clone(), batches }, transport);
                let mut has_delivered = false;
                for (item, commitment) in items.iter().zip(rest) {
                    let outcome = match item.as_ref().map(|bytes| consume(commitment, bytes)) {
                        Some(Ok(is_complete)) => {
                            has_delivered = true;
                            stored.extend(is_complete.then_some(commitment.number));
                            "stored"
                        }
                        Some(Err(PrivateError::Store(Error::Invalid(reason)))) => {
                            self.on_fault(*node, stream, &reason);
                            "invalid"
                        }
                        None | Some(Err(PrivateError::Store(Error::UnknownErasure { .. }))) => "unavailable",
                        Some(Err(error)) => return Err(error),
                    };
                    counter!("pervade_private_fetches_total", "outcome" => outcome).increment(1);
                }
                rest = if has_delivered { rest.get(items.len()..).unwrap_or_default() } else { &[] };
            }

            lacking.retain(|commitment| !stored.contains(&commitment.number));
        }
        Ok(stored)
    }
}
