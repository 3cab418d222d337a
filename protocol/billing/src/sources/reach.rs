//! Decides which readings of a source count: exactly those that both parties and the arbiter can read.
use super::{Channel, filter_of};
use crate::Period;
use alloy_primitives::B256;
use pervade_contracts::{
    agreements::{Offer, Source},
    private::{Edge, ListedDevice, NEIGHBOR_COPIES_MAX, Side, reaches_far},
};
use pervade_readings::series::{Message, Sample, SourceFilter, Window};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// A private stream, and about the Unix seconds for which some of its devices are read. Those are collected together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Share {
    /// The stream.
    pub stream: B256,
    from: u64,
    until: u64,
    /// Whether the devices are read beyond the margin. One silent meter must not extend the search for all others.
    is_extended: bool,
}

/// An end of the time for which a private device is shared, or for which a public one is billed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeviceEdge {
    /// The private stream, or the public thing.
    pub stream: B256,
    /// The tag of the device, or zero for a single or public thing.
    pub device: B256,
    /// The channel of a public thing.
    pub channel: Option<Channel>,
    /// The source of a private device, if the edge reaches far. Otherwise, all of its sources have the same neighbor.
    pub filter: Option<SourceFilter>,
    /// The end.
    pub edge: Edge,
}

/// An edge with a filter, at which the readings of a source end. Beyond the edge, only its neighbor counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FarEnd {
    /// The edge.
    pub at: DeviceEdge,
    /// The Unix second of the neighbor, if there is one.
    pub neighbor: Option<u64>,
}

/// The devices in an offer's lists, by stream and tag.
pub type ListedDevices = BTreeMap<(B256, B256), ListedDevice>;

/// The Unix second of the neighbor of each edge that has one. For a private device without a filter, it is the far end of
/// the zone. For a public thing, any reading within the margin can stand for the nearest.
pub type Neighbors = BTreeMap<DeviceEdge, u64>;

/// What limits the bills of an agreement with narrow holds.
#[derive(Clone, Copy)]
pub(crate) struct Narrowing<'a> {
    /// The agreement's period, before an item has cut it.
    pub(crate) period: Period,
    pub(crate) neighbors: &'a Neighbors,
    pub(crate) listed: Option<&'a ListedDevices>,
}

/// The readings of one source that a bill can have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reach {
    /// It is `None` for a public device.
    pub(crate) share: Option<Share>,
    /// The event times in Unix milliseconds. They can be empty.
    pub(crate) span_ms: RangeInclusive<u64>,
    /// The ends of the shared time that are within the margin.
    pub(crate) edges: [Option<DeviceEdge>; 2],
    /// Those of the edges that have a filter, and that limit the event times.
    pub(crate) far_ends: [Option<FarEnd>; 2],
}

impl Reach {
    /// Returns the part of a window that the offer shares of a source, as `_setHolds` in `Offers.sol` does.
    ///
    /// Without its owner's consent, a private device has no readings, even if this node could read them. If the offer
    /// shares both the device and its whole stream, the entry with more of the window counts.
    pub(crate) fn of(offer: &Offer, source: &Source, window: Window, narrowing: Option<Narrowing<'_>>) -> Self {
        let entries = offer.streams.iter().filter(|it| it.stream == source.thing);
        let entries = entries.filter_map(|it| match narrowing {
            Some(narrowing) if it.is_list() => Some(it.for_listed(narrowing.listed?.get(&(it.stream, source.device))?)),
            _ => Some(it.clone()),
        });
        let reaches = entries.filter(|it| it.device.is_zero() || it.device == source.device).map(|shared| {
            let until = if shared.until == 0 { u64::MAX } else { shared.until };
            let share = Share { stream: shared.stream, from: shared.from, until, is_extended: false };
            let both = Window { start: window.start.max(shared.from), end: window.end.min(until), ..window };
            let reach = Self { share: Some(share), span_ms: both.span_ms(), edges: [None; 2], far_ends: [None; 2] };
            match narrowing {
                Some(_) if both.start > both.end => Self { span_ms: RangeInclusive::new(1, 0), ..reach },
                // A whole fleet is shared with its margins.
                Some(narrowing) if shared.device == source.device => narrowing.reach(offer, share, source, both),
                _ => reach,
            }
        });
        let widest = reaches.max_by_key(|it| it.span_ms.end().saturating_sub(*it.span_ms.start()));
        widest.unwrap_or_else(|| Self { share: None, span_ms: window.span_ms(), edges: [None; 2], far_ends: [None; 2] })
    }

    /// Extends the reach of a public source to its neighbor at an end of the item's time, so that the bills on both
    /// sides of that end divide the same increase.
    pub(crate) fn extend_public(&mut self, source: &Source, edge: Edge, neighbors: &Neighbors) {
        if self.share.is_some() || !source.device.is_zero() || !reaches_far(edge.margin) {
            return;
        }
        let channel = Some(Channel::of(source));
        let at = DeviceEdge { stream: source.thing, device: B256::ZERO, channel, filter: None, edge };
        self.edges[usize::from(edge.side == Side::After)] = Some(at);
        if let Some(&time) = neighbors.get(&at) {
            self.span_ms = super::join(self.span_ms.clone(), Window { start: time, end: time, margin: 0 }.span_ms());
        }
    }

    /// Returns the reach of a source that another one replaces at a Unix second. Its later messages cannot count, so
    /// they must not use up the limit on values either.
    pub(crate) fn until(&self, time: u64, margin: u64) -> Self {
        let served = Window { start: 0, end: time, margin }.span_ms();
        let end = *self.span_ms.end().min(served.end());
        Self { span_ms: *self.span_ms.start()..=end, ..*self }
    }

    /// Returns the reach of a source that takes over at a Unix second. Its earlier messages cannot count either.
    pub(crate) fn since(&self, time: u64, margin: u64) -> Self {
        let served = Window { start: time, end: time, margin }.span_ms();
        let start = *self.span_ms.start().max(served.start());
        Self { span_ms: start..=*self.span_ms.end(), ..*self }
    }

    /// Returns the event times of which every party has all messages. They end at the far ends' edges.
    pub(crate) fn shared_ms(&self) -> RangeInclusive<u64> {
        let [before, after] = self.far_ends.map(|end| end.map(|it| it.at.edge.time));
        let edges = Window { start: before.unwrap_or(0), end: after.unwrap_or(u64::MAX), margin: 0 }.span_ms();
        let start = *self.span_ms.start().max(edges.start());
        let end = *self.span_ms.end().min(edges.end());
        start..=end
    }

    /// Returns a test of whether a message counts, given whether it has the source's mapping. The messages must come in
    /// the order of their commitment.
    ///
    /// The node may have collected others for another item, and the owner has messages between an edge and its neighbor
    /// that no other party gets.
    pub(crate) fn selector(&self) -> impl FnMut(&Message, bool) -> bool {
        let shared_ms = self.shared_ms();
        let mut copies = [0_usize; 2];
        move |message: &Message, has_mapping: bool| {
            let mut is_neighbor = false;
            for (end, count) in self.far_ends.iter().flatten().zip(&mut copies) {
                let is_nearest = |sample: &Sample| {
                    end.neighbor == Some(sample.time_ms / 1_000)
                        && self.span_ms.contains(&sample.time_ms)
                        && end.at.filter.is_some_and(|filter| filter.can_use(sample, message.uses_arrival))
                };
                if has_mapping && *count < NEIGHBOR_COPIES_MAX && message.samples.iter().any(is_nearest) {
                    *count = count.saturating_add(1);
                    is_neighbor = true;
                }
            }

            match message.samples.as_slice() {
                [] => shared_ms.contains(&message.time_ms),
                samples => is_neighbor || samples.iter().any(|sample| shared_ms.contains(&sample.time_ms)),
            }
        }
    }
}

impl Narrowing<'_> {
    /// Returns the reach of a device in a shared window. Beyond the shared time, it ends with the nearest reading.
    fn reach(self, offer: &Offer, share: Share, source: &Source, window: Window) -> Reach {
        let filter = reaches_far(offer.timing.marginSeconds).then(|| filter_of(source));
        let edge = |side, time| {
            let edge = Edge { side, time, margin: offer.timing.marginSeconds };
            DeviceEdge { stream: share.stream, device: source.device, channel: None, filter, edge }
        };
        let zone = |it: DeviceEdge| it.edge.seconds(self.neighbors.get(&it).copied());
        let earliest = window.start.saturating_sub(window.margin);
        let latest = window.end.saturating_add(window.margin);

        let first = offer.boundary(0).max(share.from);
        let before = (earliest <= first).then(|| edge(Side::Before, first));
        let start = before.map_or(earliest, |it| *zone(it).start());

        // No bill knows how many periods are funded, but the next one is, unless this one is the last.
        let next_end = offer.boundary(u16::try_from(self.period.index.saturating_add(2)).unwrap_or(u16::MAX));
        let last = share.until.min(if self.period.is_last { self.period.end } else { next_end });
        let after = (last <= latest).then(|| edge(Side::After, last));
        let final_edge = after.filter(|_| self.period.is_last || last == share.until);
        let end = final_edge.map_or_else(|| latest.min(last), |it| *zone(it).end());
        let far_end = |at: DeviceEdge| FarEnd { at, neighbor: self.neighbors.get(&at).copied() };
        let far_ends = [before, final_edge].map(|edge| edge.filter(|it| it.filter.is_some()).map(far_end));

        let span_ms = Window { start, end, margin: 0 }.span_ms();
        // An amendment gives each of its devices another time, which matters only in the period of that amendment.
        let share = Share {
            from: share.from.max(self.period.start),
            until: share.until.min(self.period.end),
            is_extended: start < earliest || end > latest,
            ..share
        };
        Reach { share: Some(share), span_ms, edges: [before, after], far_ends }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_sol_types::SolValue;
    use pervade_contracts::agreements::SharedStream;

    const STREAM: B256 = B256::repeat_byte(1);
    const DEVICE: B256 = B256::repeat_byte(2);

    /// Returns the seconds that a bill from 1,000 to 2,000 with a margin of 10 can read under some shares.
    fn seconds(shares: &[(B256, u64, u64)]) -> Option<[u64; 2]> {
        // The word 0x20 is the offset of the struct, and 0x100 that of its empty key.
        let words = [0x20_u64, 0, 0, 0, 0, 0, 0, 0, 0x100, 0];
        let source = Source { thing: STREAM, device: DEVICE, ..Source::abi_decode(&words.abi_encode()).unwrap() };
        let streams = shares.iter().map(|&(device, from, until)| SharedStream { stream: STREAM, device, from, until });
        let offer = Offer { streams: streams.collect(), ..Offer::default() };
        let window = Window { start: 1_000, end: 2_000, margin: 10 };
        let Reach { share, span_ms, .. } = Reach::of(&offer, &source, window, None);
        (share.is_some() && !span_ms.is_empty()).then(|| [span_ms.start() / 1_000, span_ms.end() / 1_000])
    }

    #[test]
    fn a_private_source_is_read_only_for_its_shared_time_and_the_margin() {
        assert_eq!(seconds(&[(DEVICE, 0, 0)]), Some([990, 2_010]));
        assert_eq!(seconds(&[(DEVICE, 1_200, 1_500)]), Some([1_190, 1_510]));
        assert_eq!([980, 979].map(|until| seconds(&[(DEVICE, 0, until)])), [Some([990, 990]), None]);
        assert_eq!(seconds(&[(B256::repeat_byte(3), 0, 0)]), None);
        assert_eq!(seconds(&[(DEVICE, 0, 1_100), (B256::ZERO, 1_050, 0)]), Some([1_040, 2_010]));
    }

    #[test]
    fn a_replaced_source_is_read_only_until_its_replacement_and_the_margin() {
        let whole = Reach { share: None, span_ms: 990_000..=2_010_999, edges: [None; 2], far_ends: [None; 2] };
        assert_eq!(whole.until(1_500, 10).span_ms, 990_000..=1_510_999);
        assert_eq!(whole.until(3_000, 10), whole);
        assert!(whole.until(979, 10).span_ms.is_empty());
    }
}
