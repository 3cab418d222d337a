//! Turns the messages of an item's sources into series, and bills them.
use crate::{
    Carry, Evidence, Input, Limits, Period, Terms,
    sources::{
        DeviceEdge, ListedDevices, Narrowing, Neighbors, PASS_VALUES_MAX, Reach, Rejections, Streams, device_of,
        required_by, want,
    },
};
use alloy_primitives::B256;
use pervade_contracts::{
    agreements::{Item, Offer, Source},
    private::{Edge, Side},
};
use pervade_readings::series::{self, Exchange, Segment, Series, Window};
use pervade_rules::Rules;
use std::collections::BTreeMap;

/// One item of an offer in one period, before its messages are known.
pub struct ItemPeriod<'a> {
    offer: &'a Offer,
    item: &'a Item,
    input: Input,
    /// The agreement's period, which the item's own time can cut.
    period: Period,
    neighbors: Option<&'a Neighbors>,
    listed: Option<&'a ListedDevices>,
}

/// The bill of one item, with what explains it.
pub struct ExplainedBill {
    /// The bill and its input.
    pub evidence: Evidence,
    /// The series of each source.
    pub series: Vec<Series>,
    /// The messages of each source that have yielded no readings, by reason.
    pub rejected: Vec<BTreeMap<&'static str, Rejections>>,
    /// Whether each source has all the readings after the period that count, so that only late ones change the bill.
    pub has_all_neighbors: bool,
}

/// A device that serves as a source from some time on.
struct Service<'a> {
    source: &'a Source,
    reach: Reach,
    from: u64,
    exchange: Option<Exchange>,
}

impl<'a> ItemPeriod<'a> {
    /// Prepares the bill of an item, with the carry of its previous bill.
    pub fn new(offer: &'a Offer, item: &'a Item, period: Period, carry: Carry) -> Self {
        Self { offer, item, input: Input::new(item, period, carry), period, neighbors: None, listed: None }
    }

    /// Adds what the offer's lists have for the item's sources. A list shares no other device.
    #[must_use]
    pub fn with_lists(self, listed: &'a ListedDevices) -> Self {
        Self { listed: Some(listed), ..self }
    }

    /// Bills the item of an agreement, which from version 4 on has only the `neighbors` outside its shared time.
    /// Without this call, it has everything within the margin, as a trial on the owner's node does.
    #[must_use]
    pub fn with_neighbors(self, neighbors: &'a Neighbors) -> Self {
        Self { neighbors: Some(neighbors), ..self }
    }

    /// Returns the edges whose neighbors the caller is to find for [`Self::with_neighbors`].
    pub fn edges(self, rules: &Rules) -> Vec<DeviceEdge> {
        let unknown = Neighbors::new();
        let item = ItemPeriod { neighbors: Some(&unknown), ..self };
        item.services(rules).iter().flatten().flat_map(|service| service.reach.edges).flatten().collect()
    }

    /// Returns those of the [`Self::edges`] at which a source ends without a replacement.
    pub fn final_edges(self, rules: &Rules) -> Vec<DeviceEdge> {
        let unknown = Neighbors::new();
        let item = ItemPeriod { neighbors: Some(&unknown), ..self };
        item.services(rules).iter().filter_map(|services| services.last()?.reach.edges[1]).collect()
    }

    /// Adds the item's devices and times to those whose messages the caller is to collect.
    pub fn request(&self, streams: &mut Streams, rules: &Rules) {
        for Service { source, reach, .. } in self.services(rules).iter().flatten() {
            if !reach.span_ms.is_empty() {
                want(streams.entry(reach.share).or_default(), source, reach);
            }
        }
    }

    /// Bills the item, whose leaf in the offer's tree is `hash`.
    ///
    /// `streams` has the messages that [`Self::request`] has asked for, and can have those of other items. It is `None`
    /// if this item alone has more than [`PASS_VALUES_MAX`] values.
    pub fn bill(self, terms: &Terms, hash: B256, streams: Option<&Streams>) -> ExplainedBill {
        let rules = terms.rules();
        let readings_max = rules.terms.readings_max;
        let sources = self.services(rules);
        let Self { offer, item, mut input, neighbors, .. } = self;
        let window = input.window(offer.timing.marginSeconds.into());

        let mut all = Vec::new();
        let mut rejected = Vec::new();
        let mut has_all_neighbors = true;
        for services in sources {
            if input.readings() > readings_max || terms.is_interrupted() {
                break;
            }
            let edges = services.iter().flat_map(|service| service.reach.edges).flatten();
            let margin = edges.map(|it| it.edge.reach().saturating_add(window.margin)).max().unwrap_or(window.margin);
            // A public source has further readings after its neighbor.
            let last_edge = services.last().and_then(|it| it.reach.edges[1]).filter(|it| it.channel.is_none());
            let is_closed = last_edge.zip(neighbors).is_some_and(|(edge, found)| found.contains_key(&edge));

            let mut segments = Vec::new();
            let mut reasons = BTreeMap::new();
            for Service { source, reach, from, exchange } in services {
                let device = streams.and_then(|streams| streams.get(&reach.share)?.get(&device_of(source)));
                reasons.extend(device.map(|device| device.rejected.clone()).unwrap_or_default());
                let messages = device.map(|device| device.messages_for(source, &reach)).unwrap_or_default();
                segments.push(Segment { from, required: required_by(source), exchange, messages });
            }
            let series = series::build(&segments, Window { margin, ..window }, rules);
            has_all_neighbors &= is_closed || series.neighbors_after >= rules.terms.neighbors_max;
            input.series.push(series.readings.clone());
            all.push(series);
            rejected.push(reasons);
        }

        let limits = Limits::of(offer, item);
        let evidence = if streams.is_none() || input.readings() > readings_max {
            let reason =
                format!("the item has more than {readings_max} readings, or {PASS_VALUES_MAX} values with its margins");
            Evidence::refused(terms, hash, limits, input, reason)
        } else {
            Evidence::new(terms, hash, limits, input)
        };
        ExplainedBill { evidence, series: all, rejected, has_all_neighbors }
    }

    /// Returns the original device and the replacements of each source, in the order of time.
    fn services(&self, rules: &Rules) -> Vec<Vec<Service<'a>>> {
        let Self { offer, item, ref input, period, neighbors, listed } = *self;
        let narrowing =
            neighbors.filter(|_| rules.features.narrow_holds).map(|neighbors| Narrowing { period, neighbors, listed });
        let window = input.window(offer.timing.marginSeconds.into());
        let service = |source: &'a Source, from: u64, exchange: Option<Exchange>| Service {
            source,
            reach: Reach::of(offer, source, window, narrowing).since(from, window.margin),
            from,
            exchange,
        };
        // One source beyond the limit is enough to make the terms fail.
        let count = if input.is_idle() { 0 } else { rules.terms.sources_max.saturating_add(1) };
        let mut all = Vec::from_iter(item.sources.iter().take(count).map(|source| vec![service(source, 0, None)]));
        for change in &item.sourceChanges {
            let Some(services) = all.get_mut(usize::from(change.source)) else { continue };
            let exchange = change.isCounter.then_some(Exchange { last: change.lastValue, first: change.firstValue });
            if let Some(replaced) = services.last_mut() {
                replaced.reach = replaced.reach.until(change.time, window.margin);
            }
            services.push(service(&change.next, change.time, exchange));
        }

        let Some(Narrowing { neighbors, .. }) = narrowing else { return all };
        let edge = |side, time| Edge { side, time, margin: offer.timing.marginSeconds };
        let first = offer.boundary(0).max(item.from);
        let last = if item.until == 0 { window.end } else { item.until.min(window.end) };
        for services in &mut all {
            if let Some(original) = services.first_mut().filter(|_| window.start <= first) {
                original.reach.extend_public(original.source, edge(Side::Before, first), neighbors);
            }
            if let Some(latest) = services.last_mut().filter(|_| input.period.is_last) {
                latest.reach.extend_public(latest.source, edge(Side::After, last), neighbors);
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_sol_types::SolValue;
    use pervade_contracts::agreements::SourceChange;

    #[test]
    fn each_public_device_of_a_source_is_read_only_for_its_own_time_and_the_margin() {
        // The word 0x20 is the offset of the struct, and 0x100 that of its empty key.
        let source = Source::abi_decode(&[0x20_u64, 0, 0, 0, 0, 0, 0, 0, 0x100, 0].abi_encode()).unwrap();
        let change =
            |time| SourceChange { source: 0, time, next: source.clone(), isCounter: true, lastValue: 0, firstValue: 0 };
        let changes = [500, 1_500, 3_000].map(change).to_vec();
        let item = Item { sources: vec![source.clone()], sourceChanges: changes, ..Item::default() };
        let mut offer = Offer::default();
        offer.timing.marginSeconds = 10;
        let period = Period { start: 1_000, end: 2_000, ..Period::default() };

        let services = ItemPeriod::new(&offer, &item, period, Carry::default()).services(Rules::V3).remove(0);
        let spans = Vec::from_iter(services.into_iter().map(|it| Some(it.reach.span_ms).filter(|it| !it.is_empty())));
        assert_eq!(spans, [None, Some(990_000..=1_510_999), Some(1_490_000..=2_010_999), None]);
    }
}
