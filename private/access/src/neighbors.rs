//! Finds the *zone* beyond an end of the time that an agreement shares, whose messages a reader gets without asking.
//!
//! A server, a reader and a bill all use this search on their own store. A store that lacks the nearest reading finds a
//! more distant one or none. Its node then misses the batches in between, and so comes to the owner's result.
use crate::Mappings;
use alloy_primitives::B256;
use pervade_contracts::{
    SigningDomain,
    private::{Edge, Side, reaches_far},
};
use pervade_evm_ext::private::PrivateState;
use pervade_private_store::{Cursor, DeviceQuery, Order, Span, Store, StoredMessage};
use pervade_semantics::TimeSource;
use pervade_storage::{StateView, StorageError};
use std::ops::RangeInclusive;

/// The most messages in a zone, if none of them has a reading.
pub const NEIGHBOR_MESSAGES_MAX: usize = 16;

/// A search for neighbors in one stream.
pub struct NeighborSearch<'a> {
    /// The node's store.
    pub store: &'a Store,
    /// The stream.
    pub stream: B256,
    /// The chain's signing domain.
    pub domain: SigningDomain,
    /// The time of the latest block, in Unix seconds.
    pub now: u64,
    /// The batches to search.
    pub batches: RangeInclusive<u64>,
    /// Returns whether one of those batches does not count.
    pub is_omitted: &'a dyn Fn(u64) -> bool,
    /// The mappings that the search has loaded.
    pub mappings: Mappings,
}

impl<'a> NeighborSearch<'a> {
    /// Prepares a search in all batches.
    pub fn new(store: &'a Store, stream: B256, domain: SigningDomain, now: u64) -> Self {
        Self {
            store,
            stream,
            domain,
            now,
            batches: 0..=u64::MAX,
            is_omitted: &|_| false,
            mappings: Mappings::default(),
        }
    }

    /// Returns the Unix second at which an edge's zone ends, unless that is the whole reach. Zero is a single thing.
    ///
    /// The zone of an edge that reaches far ends with a meter's nearest message, even if that has no usable counter. A
    /// bill then [asks](crate::NeighborQuestion) for its own neighbor.
    ///
    /// # Errors
    /// Returns an error if the state or the store cannot be read.
    pub fn zone_end<E: From<StorageError> + From<pervade_private_store::Error>>(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        device: B256,
        edge: Edge,
    ) -> Result<Option<u64>, E> {
        if self.is_early(edge) {
            return Ok(Some(edge.time));
        }

        let mut query = self.query(if device.is_zero() { self.stream } else { device }, edge);
        let mut walked = Span::at(edge.time.saturating_mul(1_000));
        let mut count = 0;
        while let Some(stored) = self.store.device_messages(self.stream, &query)?.messages.pop() {
            query.after = Some(stored.cursor());
            if (self.is_omitted)(stored.position.batch) {
                continue;
            }
            walked = walked.join(stored.span);
            count += 1;
            if count == NEIGHBOR_MESSAGES_MAX || self.ends_zone(state, &stored, edge)? {
                let far_ms = if edge.side == Side::Before { walked.first_ms } else { walked.last_ms };
                return Ok(Some(far_ms / 1_000));
            }
        }
        Ok(None)
    }

    /// Returns whether the shared time has yet to start. Until then, each new reading would be the nearest in turn.
    pub(crate) fn is_early(&self, edge: Edge) -> bool {
        edge.side == Side::Before && self.now < edge.time
    }

    /// Returns a query for the nearest message that has no time inside the edge, apart from the edge's own second.
    fn query(&self, device: B256, edge: Edge) -> DeviceQuery {
        let (first, last) = edge.seconds(None).into_inner();
        let first_ms = first.saturating_mul(1_000);
        let last_ms = last.saturating_mul(1_000).saturating_add(999);
        let (order, after) = match edge.side {
            Side::Before => {
                (Order::NewestFirst, Cursor { span: Span::at(last_ms.saturating_add(1)), batch: 0, index: 0 })
            }
            Side::After => {
                let span = Span::at(first_ms.saturating_sub(1));
                (Order::OldestFirst, Cursor { span, batch: u64::MAX, index: u8::MAX })
            }
        };
        let batches = self.batches.clone();
        DeviceQuery { device, times_ms: first_ms..=last_ms, batches, order, after: Some(after), limit: 1 }
    }

    /// Returns whether a message ends a zone. A meter's reading must be of a counter, and not only a status. No bill counts
    /// a reading whose time is a substitute, as it can be after a power cut.
    fn ends_zone(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        stored: &StoredMessage,
        edge: Edge,
    ) -> Result<bool, StorageError> {
        let decoder = self.mappings.load(state, stored.message.mapping)?;
        let counters = Vec::from_iter(decoder.into_iter().flat_map(|it| it.counters()));
        if reaches_far(edge.margin) && !counters.is_empty() {
            return Ok(true);
        }

        let Ok(readings) = self.mappings.read(state, self.domain, stored)? else { return Ok(false) };
        let mut dated = readings.observations.iter().filter(|it| it.time_source != TimeSource::Fallback);
        Ok(dated.any(|it| counters.is_empty() || counters.contains(&it.property)))
    }
}
