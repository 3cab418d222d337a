//! Fetches the nearest reading beyond each end of the times that agreements share with the node's member.
//!
//! ```text
//!  messages   x     x     x              x     x     x     x        x     x
//!                         ├── zone ───┼───── shared time ─────┼zone─┤
//! ```
//!
//! A *zone* reaches from an edge to the nearest reading that the store has, and shrinks as nearer ones arrive. A peer
//! serves only its own zone, so the requests start at the edge. No feed waits for these batches, and none is challenged.
//! A bill that cannot use a meter's nearest message [asks](crate::questions) for its own neighbor.
use crate::{
    Result,
    backlog::Backlog,
    chain::{Head, access, all_end_before, scope},
    fetch::Selection,
    ranges::Ranges,
    stream::{Context, SCAN_BATCHES_MAX},
};
use alloy_primitives::B256;
use pervade_contracts::private::{BatchHeader, Edge, PrivateStream, Side};
use pervade_evm_ext::private::Reader;
use pervade_private_access::NeighborSearch;
use pervade_private_store::{Access, Commitment, Scope, Store};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    ops::RangeInclusive,
    time::{Duration, Instant},
};

/// The most zones that are searched again after a fetch without first reading which devices it has brought.
const BLIND_SEARCHES_MAX: usize = 16;

/// Returns the zone of an edge of a reader, as a grant to that reader.
pub(crate) fn zone(
    head: &mut Head<'_>,
    search: &mut NeighborSearch<'_>,
    reader: &Reader,
    edge: Edge,
) -> Result<Reader> {
    let neighbor = search.zone_end::<crate::PrivateError>(&mut head.state, reader.device, edge)?;
    let (from_time, last) = edge.seconds(neighbor).into_inner();
    Ok(Reader { from_time, to_time: last + 1, margin: 0, ..*reader })
}

/// The zones on one side of a member's holds on one stream.
///
/// A request for a few devices is refused if it names one whose zone is still too long. On one side, the batch that is nearest to the
/// edges has no such device. The zones of both sides could block each other.
pub(crate) struct Zones {
    stream: B256,
    side: Side,
    /// The zone of each edge that the member has, by device.
    edges: BTreeMap<(B256, Edge), Reader>,
    /// The edges whose zones must be found again.
    stale: BTreeSet<(B256, Edge)>,
    /// The edges whose shared time has not started, in the order of time.
    early: BTreeSet<(Edge, B256)>,
    zones: Vec<Reader>,
    access: Access,
    /// The batches that have not been examined yet. The last range is examined first, from its end.
    unscanned: Vec<RangeInclusive<u64>>,
    backlog: Backlog,
    /// The batches of which any job may have stored messages since the last update.
    stored: Vec<Commitment>,
    /// The batches of the requests that have ended since the last update.
    answered: Vec<u64>,
    is_fetching: bool,
}

impl Zones {
    pub(crate) fn new(stream: B256, side: Side, retry_interval: Duration, now: Instant) -> Self {
        Self {
            stream,
            side,
            edges: BTreeMap::new(),
            stale: BTreeSet::new(),
            early: BTreeSet::new(),
            zones: Vec::new(),
            access: Access::default(),
            unscanned: Vec::new(),
            backlog: Backlog::new(retry_interval, now),
            stored: Vec::new(),
            answered: Vec::new(),
            is_fetching: false,
        }
    }

    pub(crate) const fn side(&self) -> Side {
        self.side
    }

    pub(crate) fn has_work_left(&self) -> bool {
        !self.unscanned.is_empty()
    }

    pub(crate) const fn is_waiting(&self) -> bool {
        !self.backlog.missing().is_empty()
    }

    /// Returns the batches that no peer has delivered despite retries.
    pub(crate) const fn failed(&self) -> &Ranges {
        self.backlog.failed()
    }

    /// Takes over the member's current grants.
    pub(crate) fn on_grants(&mut self, grants: &[Reader]) {
        let mut known = std::mem::take(&mut self.edges);
        for grant in grants {
            let Some(key) = grant.edge(self.side).map(|edge| (grant.device, edge)) else { continue };
            if let Some(zone) = known.remove(&key) {
                self.edges.insert(key, zone);
            } else if let Entry::Vacant(entry) = self.edges.entry(key) {
                // An empty zone makes the first real one count as grown.
                entry.insert(Reader { from_time: u64::MAX, to_time: 0, ..*grant });
                self.stale.insert(key);
            }
        }
        // The next update drops the zones of these edges.
        self.stale.extend(known.into_keys());
    }

    /// Notes new batches.
    pub(crate) fn on_batches(&mut self, batches: RangeInclusive<u64>) {
        if !self.edges.is_empty() {
            self.unscanned.push(batches);
        }
    }

    /// Notes that messages are erased, which can have been neighbors.
    pub(crate) fn on_erased(&mut self) {
        self.stale.extend(self.edges.keys());
    }

    /// Notes that any job may have stored messages of some batches.
    pub(crate) fn on_stored(&mut self, commitments: &[Commitment]) {
        if !self.edges.is_empty() {
            self.stored.extend_from_slice(commitments);
        }
    }

    /// Marks the zones that the stored batches can have shortened.
    fn mark_stored(&mut self, store: &Store) -> Result<()> {
        if self.stored.is_empty() {
            return Ok(());
        }
        let is_touched = |zone: &Reader| {
            let from_ms = zone.from_time.saturating_mul(1_000);
            self.stored.iter().any(|it| it.header.span().touches(from_ms, zone.to_time.saturating_mul(1_000)))
        };
        let mut touched = Vec::from_iter(self.edges.iter().filter(|(_, zone)| is_touched(zone)).map(|(key, _)| *key));
        // A batch has few of a large agreement's devices.
        if touched.len() > BLIND_SEARCHES_MAX {
            let mut devices = BTreeSet::from([B256::ZERO]);
            for commitment in &self.stored {
                let messages = store.batch(self.stream, commitment.number)?.into_iter().flatten();
                devices.extend(messages.map(|it| it.position.device));
            }
            touched.retain(|(device, _)| devices.contains(device));
        }
        self.stale.extend(touched);
        self.stored.clear();
        Ok(())
    }

    /// Notes that a job of [`Self::next_batches`] has ended. The next update finds out what it has achieved.
    pub(crate) fn on_answered(&mut self, commitments: &[Commitment]) {
        self.is_fetching = false;
        self.answered.extend(commitments.iter().map(|it| it.number));
    }

    /// Finds the zones that may have changed, and examines a bounded number of batches.
    pub(crate) fn update(&mut self, context: &mut Context<'_, '_>, info: &PrivateStream) -> Result<()> {
        while let Some((edge, device)) = self.early.first().copied().filter(|(edge, _)| edge.time <= context.head.time)
        {
            self.early.pop_first();
            self.stale.insert((device, edge));
        }
        self.mark_stored(context.store)?;
        let has_changed = self.find_zones(context, info)?;

        while let Some(number) = self.answered.last().copied() {
            let batch = context.head.batch(self.stream, number)?;
            match self.lacking(context.store, info, &batch)? {
                Some(_) => self.backlog.on_failure(number, context.now),
                None => self.backlog.remove(number),
            }
            self.answered.pop();
        }
        // A refusal can have been due to a zone that has now shrunk, so each batch starts anew.
        if has_changed {
            let missing = self.backlog.missing().clone();
            self.unscanned.extend(missing.runs());
            missing.iter().for_each(|number| self.backlog.remove(number));
        }
        self.scan(context, info)
    }

    /// Finds the stale zones again, and returns whether any zone has changed.
    fn find_zones(&mut self, context: &mut Context<'_, '_>, info: &PrivateStream) -> Result<bool> {
        let head = &mut *context.head;
        let mut search = NeighborSearch::new(context.store, self.stream, head.spec.signing_domain(), head.time);
        let mut found = Vec::new();
        let mut has_changed = false;
        let mut grown_from = u64::MAX;
        for &(device, edge) in &self.stale {
            let Some(old) = self.edges.get(&(device, edge)) else {
                has_changed = true;
                continue;
            };
            let new = zone(head, &mut search, old, edge)?;
            if new.from_time < old.from_time || new.to_time > old.to_time {
                grown_from = grown_from.min(new.from_time);
            }
            if self.side == Side::Before && head.time < edge.time {
                self.early.insert((edge, device));
            }
            has_changed |= new != *old;
            found.push(((device, edge), new));
        }
        if grown_from < u64::MAX {
            let first = head.first_batch_from(self.stream, info, grown_from)?;
            self.unscanned.extend((first <= info.batches).then_some(first..=info.batches));
        }

        self.stale.clear();
        self.edges.extend(found);
        if has_changed {
            self.zones = self.edges.values().copied().collect();
            self.access = access(info, &self.zones, self.member().as_slice());
        }
        Ok(has_changed)
    }

    fn member(&self) -> Option<u32> {
        self.zones.first().map(|zone| zone.member)
    }

    fn scan(&mut self, context: &mut Context<'_, '_>, info: &PrivateStream) -> Result<()> {
        let Some(from_time) = self.zones.iter().map(|zone| zone.from_time).min() else {
            self.unscanned.clear();
            return Ok(());
        };
        for _ in 0..SCAN_BATCHES_MAX {
            let Some((first, number)) = self.unscanned.last().cloned().map(RangeInclusive::into_inner) else { break };
            let batch = context.head.batch(self.stream, number)?;
            if self.lacking(context.store, info, &batch)?.is_some() {
                self.backlog.add(number);
            }
            self.unscanned.pop();
            if first < number && !batch.is_removed() && !all_end_before(&batch, info.maxLeadSeconds, from_time) {
                self.unscanned.push(first..=number - 1);
            }
        }
        Ok(())
    }

    /// Returns the part of a batch that is in a zone and that the store lacks.
    fn lacking(&self, store: &Store, info: &PrivateStream, batch: &BatchHeader) -> Result<Option<Scope>> {
        let Some(scope) = self.member().and_then(|member| scope(info, &self.zones, member, batch)) else {
            return Ok(None);
        };
        Ok(store.missing(self.stream, batch.number, &scope, &self.access)?)
    }

    /// Returns the next batches to request, with their scope. Each answer can shrink the zones, so one runs at a time.
    pub(crate) fn next_batches(
        &mut self,
        context: &mut Context<'_, '_>,
        info: &PrivateStream,
    ) -> Result<Option<(Scope, Vec<BatchHeader>)>> {
        // The scan finds the batches after an edge last.
        if self.is_fetching || (self.side == Side::After && self.has_work_left()) {
            return Ok(None);
        }
        let candidates = self.backlog.candidates(context.now, self.side == Side::Before);
        let lacking = |batch: &BatchHeader| self.lacking(context.store, info, batch);
        let Selection { scope, batches, complete } = Selection::of(context.head, self.stream, candidates, lacking)?;
        complete.into_iter().for_each(|number| self.backlog.remove(number));
        batches.iter().for_each(|batch| self.backlog.on_requested(batch.number));
        self.is_fetching = scope.is_some();
        Ok(scope.map(|scope| (scope, batches)))
    }
}
