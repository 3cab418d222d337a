//! What the agent of agreements needs from private streams: their batches, and the connections to other members.
use super::{Result, fetch::Transport, ranges::Ranges, start::Threads};
use alloy_primitives::B256;
use bytes::Bytes;
use pervade_chainspec::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// What agreements have asked of the follower since the node started.
#[derive(Default)]
pub(super) struct Needs {
    /// The streams to read whatever `--private.owners` says, because the member has agreed to bill them.
    pub(super) streams: BTreeSet<B256>,
    /// Those of them that the follower has not seen yet.
    pub(super) new_streams: Vec<B256>,
    pub(super) nodes: BTreeSet<NodeId>,
    /// What bills lack of the streams whose owners have reached their quota, by stream and agreement.
    pub(super) evidence: BTreeMap<B256, BTreeMap<u64, Evidence>>,
}

/// The part of a stream that a bill lacks. The node fetches it even if other data has filled the owner's quota.
pub(super) struct Evidence {
    pub(super) batches: Ranges,
    pub(super) devices: BTreeSet<B256>,
}

impl Needs {
    pub(super) fn add_evidence(&mut self, stream: B256, agreement: u64, batches: &[u64], devices: &BTreeSet<B256>) {
        let mut evidence = Evidence { batches: Ranges::default(), devices: devices.clone() };
        batches.iter().for_each(|batch| evidence.batches.insert(*batch));
        self.evidence.entry(stream).or_default().insert(agreement, evidence);
    }
}

impl Threads {
    pub(crate) fn member(&self) -> Option<u32> {
        self.service.progress.borrow().member
    }

    /// Returns whether the follower has determined the node's member.
    pub(crate) fn has_started(&self) -> bool {
        let progress = self.service.progress.borrow();
        progress.is_synced || progress.block > 0
    }

    /// Returns whether the node is still fetching a stream's batches up to a block.
    pub(crate) fn is_fetching(&self, stream: B256, block: u64) -> bool {
        self.service.progress.borrow().streams.get(&stream).is_some_and(|complete| *complete < block)
    }

    pub(crate) fn require_streams(&self, streams: BTreeSet<B256>) {
        let needs = &mut *self.service.needs.lock();
        needs.new_streams.extend(streams.into_iter().filter(|stream| needs.streams.insert(*stream)));
    }

    /// Asks for one attempt to fetch some devices' parts of batches, if the quota has stopped their stream.
    pub(crate) fn require_evidence(&self, stream: B256, agreement: u64, batches: &[u64], devices: &BTreeSet<B256>) {
        if self.is_over_quota(stream) {
            self.service.needs.lock().add_evidence(stream, agreement, batches, devices);
        }
    }

    pub(crate) fn stay_connected(&self, nodes: &[NodeId]) {
        self.service.needs.lock().nodes.extend(nodes);
    }

    /// Sends a request to another node, and blocks until it has a response or has failed.
    pub(crate) fn ask(&self, node: NodeId, request: Bytes) -> Option<Bytes> {
        (Some(node) != self.service.identity.node).then(|| self.request(node, request).ok()).flatten()
    }

    /// Returns whether the node fetches at most the evidence of a stream because its owner has reached the quota.
    pub(crate) fn is_over_quota(&self, id: B256) -> bool {
        self.service.report().over_quota.contains(&id)
    }

    /// Returns whether the node has been able to fetch a stream for `time`, and has asked in vain for `batches` and for
    /// all others up to a block that it lacks. A full quota or disk is the node's own fault, and does not count.
    pub(crate) fn has_tried(&self, id: B256, batches: &[u64], block: u64, time: Duration) -> bool {
        let check = || -> Result<bool> {
            let (report, mut head) = (self.service.report(), self.service.head()?);
            let Some(stream) = report.streams.get(&id) else { return Ok(head.state.stream(id)?.is_none()) };
            let untried = batches.iter().copied().chain(stream.missing.iter()).find(|it| !stream.failed.contains(*it));
            let untried = untried.map(|batch| head.batch(id, batch)).transpose()?;
            let is_able = report.problem.is_none() && stream.since.elapsed() >= time;
            Ok(is_able && untried.is_none_or(|batch| batch.blockNumber > block))
        };
        check().unwrap_or(false)
    }
}
