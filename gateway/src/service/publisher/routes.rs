//! Assigns things and fleets to streams, and drops the messages that no longer belong to any.
use super::{
    Context, RouteUpdate, TRANSFERRED,
    batches::stored_leader,
    limits::PAGE_ROWS,
    store::{Result, next_of_source},
    stream::StreamState,
};
use alloy_primitives::B256;
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

#[derive(Debug)]
struct Assignment {
    update: RouteUpdate,
    /// The stream that has the source, or had it last.
    stream: Option<B256>,
    /// Whether the update has taken effect.
    is_applied: bool,
}

/// The routes of the sources that are subscribed or have entries.
#[derive(Debug, Default)]
pub(super) struct Routes(BTreeMap<B256, Assignment>);

impl Routes {
    pub(super) fn contains(&self, source: B256) -> bool {
        self.0.contains_key(&source)
    }

    pub(super) fn sources(&self) -> impl Iterator<Item = B256> {
        self.0.keys().copied()
    }

    /// Records the new routes, and moves each source to its stream as soon as it can.
    pub(super) fn update(&mut self, cx: &mut Context<'_>, streams: &mut BTreeMap<B256, StreamState>) -> Result<()> {
        for update in &cx.input.routes {
            let stream = self.0.get(&update.source).and_then(|known| known.stream);
            self.0.insert(update.source, Assignment { update: update.clone(), stream, is_applied: false });
        }
        for (source, assignment) in &mut self.0 {
            let is_orphaned = assignment.update.route.is_err() && cx.ledger.source(*source).is_some();
            if !assignment.is_applied || is_orphaned {
                assignment.is_applied = assignment.apply(cx, streams)?;
            }
            if let Some(stream) = assignment.stream.filter(|_| assignment.is_applied) {
                cx.ledger.set_stream(*source, stream);
            }
        }
        Ok(())
    }

    /// Forgets the sources that are not `active`, and the streams that have no sources left.
    pub(super) fn clean_up(&mut self, active: &BTreeSet<B256>, streams: &mut BTreeMap<B256, StreamState>) {
        for (source, assignment) in self.0.extract_if(.., |source, _| !active.contains(source)) {
            if let Some(stream) = assignment.stream.and_then(|id| streams.get_mut(&id)) {
                stream.remove_source(source);
            }
        }
        streams.retain(|_, stream| !stream.is_unused());
    }
}

impl Assignment {
    /// Returns whether the source has reached its new stream.
    fn apply(&mut self, cx: &mut Context<'_>, streams: &mut BTreeMap<B256, StreamState>) -> Result<bool> {
        let RouteUpdate { source, route, covers } = &self.update;
        let id = route.as_ref().ok().map(|route| route.stream.id());
        if id != self.stream
            && let Some(previous) = self.stream.and_then(|id| streams.get_mut(&id))
        {
            // Later messages must not overtake those that are in flight in the previous stream.
            previous.remove_source(*source);
            if previous.carries(*source) {
                return Ok(false);
            }
        }
        self.stream = id;
        if let (Ok(route), Some(id)) = (route, id) {
            let stream = match streams.entry(id) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => {
                    new.insert(StreamState::new(route.clone(), stored_leader(cx.store, id)?, cx.input.now_ms))
                }
            };
            stream.sources.insert(*source, *covers);
        }
        for _ in 0..PAGE_ROWS {
            let first = next_of_source(cx.store, *source, 0)?;
            let Some(first) = first.filter(|first| first.number <= cx.ledger.position.admitted) else {
                return Ok(true);
            };
            let reason = match route {
                Ok(route) if route.stream.owner == first.owner => return Ok(true),
                Ok(_) => TRANSFERRED,
                Err(reason) => reason,
            };
            if first.number > *covers {
                cx.stale_routes.insert(*source);
                return Ok(true);
            }
            cx.discard(first.number, reason)?;
        }
        cx.output.has_more = true;
        Ok(false)
    }
}
