//! Turns the sources of items into series, and bills them. The agent, the review and all methods use this code.
use crate::{
    Agreement, Agreements,
    basis::{Basis, BatchRun},
    error::{Deadline, Result, invalid},
    logs::Lookup,
    private, public,
    reach::{Reach, Share},
    sources::{Budget, Channel, Devices, PASS_VALUES_MAX, Rejections, device_of, required_by, want},
};
use pervade_contracts::agreements::{Annex, Item, Offer, Source, item_hash};
use pervade_history::HistoryError;
use pervade_terms::{
    Carry, Delivery, Evidence, Input, LIMITS, Limits, Period, Terms, in_parallel,
    series::{self, Exchange, NEIGHBORS_MAX, Segment, Series},
};
use std::collections::BTreeMap;

/// The number of private items in the first pass. A month of quarter hours with two counters fits.
const FIRST_PASS_ITEMS: usize = 128;

/// Bills the items of one offer, which need not be on chain.
#[derive(Clone, Copy)]
pub(crate) struct Evaluator<'a> {
    pub(crate) engine: &'a Agreements,
    pub(crate) offer: &'a Offer,
    pub(crate) annex: &'a Annex,
    pub(crate) terms: &'a Terms,
    pub(crate) has_private_role: bool,
    /// The last block whose readings count.
    pub(crate) block: u64,
    pub(crate) lookup: Lookup,
    /// The private batches that do not count.
    pub(crate) omitted: &'a [BatchRun],
    /// Whether to bill without the private batches that the store lacks.
    pub(crate) allows_missing: bool,
    pub(crate) deadline: Deadline,
}

/// The bill of one item, with what explains it.
pub(crate) struct Billed {
    pub(crate) evidence: Evidence,
    /// The series of each source.
    pub(crate) series: Vec<Series>,
    /// The messages of each source that have yielded no readings, by reason.
    pub(crate) rejected: Vec<BTreeMap<&'static str, Rejections>>,
    /// The number of private batches that this node lacks.
    pub(crate) missing_batches: usize,
    /// The number of private batches that the arbiter has left out.
    pub(crate) omitted_batches: u64,
}

impl From<Evidence> for Billed {
    fn from(evidence: Evidence) -> Self {
        let series =
            evidence.input.series.iter().map(|it| Series { readings: it.clone(), ..Series::default() }).collect();
        Self { evidence, series, rejected: Vec::new(), missing_batches: 0, omitted_batches: 0 }
    }
}

impl Billed {
    /// Returns whether only late readings can still change the bill.
    pub(crate) fn has_all_neighbors(&self) -> bool {
        self.series.iter().all(|series| series.neighbors_after >= NEIGHBORS_MAX)
    }
}

/// A device that serves as a source from some time on.
struct Service<'a> {
    source: &'a Source,
    reach: Reach,
    from: u64,
    exchange: Option<Exchange>,
}

impl<'a> Service<'a> {
    /// Returns the original device and the replacements of each source that an input reads, in the order of time.
    fn all(offer: &Offer, item: &'a Item, input: &Input) -> Vec<Vec<Self>> {
        let window = input.window(offer.timing.marginSeconds.into());
        let service = |source: &'a Source, from: u64, exchange: Option<Exchange>| Self {
            source,
            reach: Reach::of(offer, source, window).since(from, window.margin),
            from,
            exchange,
        };
        // One source beyond the limit is enough to make the terms fail.
        let count = if input.is_idle() { 0 } else { LIMITS.sources_max + 1 };
        let mut all = Vec::from_iter(item.sources.iter().take(count).map(|source| vec![service(source, 0, None)]));
        for change in &item.sourceChanges {
            let Some(services) = all.get_mut(usize::from(change.source)) else { continue };
            let exchange = change.isCounter.then_some(Exchange { last: change.lastValue, first: change.firstValue });
            if let Some(replaced) = services.last_mut() {
                replaced.reach = replaced.reach.until(change.time, window.margin);
            }
            services.push(service(&change.next, change.time, exchange));
        }
        all
    }
}

/// The messages of some items, by the share of a private stream. No one has to deliver a device's batches outside it.
struct Pass {
    streams: BTreeMap<Option<Share>, Devices>,
    missing_batches: usize,
    /// The number of values that count against [`PASS_VALUES_MAX`].
    values: usize,
}

impl<'a> Evaluator<'a> {
    /// Creates an evaluator for a preview, which reads what the node has now.
    pub(crate) fn new(
        engine: &'a Agreements,
        offer: &'a Offer,
        annex: &'a Annex,
        terms: &'a Terms,
        has_private_role: bool,
    ) -> Result<Self> {
        if !offer.streams.is_empty() && !has_private_role {
            return Err(HistoryError::PrivateRoleRequired.into());
        }
        Ok(Self {
            engine,
            offer,
            annex,
            terms,
            has_private_role,
            block: engine.storage().head().number(),
            lookup: Lookup::Indexed,
            omitted: &[],
            allows_missing: true,
            deadline: Deadline::of_call(engine),
        })
    }

    /// Like [`Self::new`], for the version of an agreement's period. Reading its annex has required any role that it needs.
    pub(crate) fn of(
        engine: &'a Agreements,
        agreement: &'a Agreement,
        period: u16,
        annex: &'a Annex,
        terms: &'a Terms,
    ) -> Result<Self> {
        let preview = Self::new(engine, agreement.offer_of(period), annex, terms, !agreement.offer.is_public())?;
        Ok(Self { block: agreement.block, ..preview })
    }

    /// Returns an evaluator that reads exactly what a statement rests on, or fails.
    pub(crate) fn on(self, basis: &'a Basis) -> Self {
        Self { block: basis.block, omitted: &basis.omitted, allows_missing: false, ..self }
    }

    /// Bills one item.
    pub(crate) fn item(&self, index: usize, period: Period, carry: Carry) -> Result<Billed> {
        let pass = self.collect(period, &[(index, &carry)])?;
        self.bill(index, period, carry, pass.as_ref())
    }

    /// Bills every item with its carry, and returns what `keep` makes of each bill.
    ///
    /// It reads as many items in one pass as fit into memory, and runs their terms on all cores.
    pub(crate) fn items<T: Send>(
        &self,
        period: Period,
        carries: &[Carry],
        keep: impl Fn(usize, Billed) -> T + Sync,
    ) -> Result<Vec<T>> {
        let mut order = Vec::from_iter(carries.iter().enumerate());
        let mut kept = Vec::with_capacity(order.len());
        let mut width = order.len();
        if let Some(service) = self.engine.stores.private.as_deref().filter(|_| !self.offer.streams.is_empty()) {
            // Devices that share the store's pages also share a pass. A small pass then costs no more per item.
            let place = |source: &Source| (source.thing, service.store().place_of(source.thing, device_of(source)));
            order.sort_by_cached_key(|(index, _)| self.annex.items.get(*index)?.sources.first().map(place));
            width = FIRST_PASS_ITEMS;
        }
        while kept.len() < order.len() {
            let part = &order[kept.len()..order.len().min(kept.len() + width)];
            let pass = self.collect(period, part)?;
            width = match &pass {
                // The next items probably have as many values. An eighth of the room is left in case they have more.
                Some(pass) => (part.len() * (PASS_VALUES_MAX / 8 * 7)).div_ceil(pass.values.max(1)),
                None => part.len().div_ceil(2),
            };
            if pass.is_some() || part.len() == 1 {
                kept.extend(in_parallel(part.len(), |offset| {
                    let (index, carry) = part[offset];
                    self.bill(index, period, carry.clone(), pass.as_ref()).map(|billed| (index, keep(index, billed)))
                })?);
            }
        }
        kept.sort_unstable_by_key(|(index, _)| *index);
        Ok(kept.into_iter().map(|(_, value)| value).collect())
    }

    /// Returns whether any message of an item's first source may show a delivery, without running the terms.
    pub(crate) fn may_show(&self, delivery: Delivery, index: usize, period: Period, carry: &Carry) -> Result<bool> {
        let Some(source) = self.item_at(index)?.sources.first() else { return Ok(true) };
        let Some(pass) = self.collect(period, &[(index, carry)])? else { return Ok(true) };
        let devices = pass.streams.values().filter_map(|devices| devices.get(&device_of(source)));
        let messages = devices.filter_map(|device| device.channels.get(&Channel::of(source))).flatten();
        let mut values = messages.flat_map(|message| &message.samples).filter_map(|sample| sample.value);
        Ok(values.any(|value| delivery.may_be(value)))
    }

    fn item_at(&self, index: usize) -> Result<&'a Item> {
        let unknown = || invalid(format!("item: the agreement has only {} items", self.annex.items.len()));
        self.annex.items.get(index).ok_or_else(unknown)
    }

    /// Reads the messages of some items with their carries, or returns `None` if they are too many.
    fn collect(&self, period: Period, items: &[(usize, &Carry)]) -> Result<Option<Pass>> {
        let mut pass = Pass { streams: BTreeMap::new(), missing_batches: 0, values: 0 };
        let budget = Budget::default();
        for &(index, carry) in items {
            let item = self.item_at(index)?;
            let services = Service::all(self.offer, item, &Input::new(item, period, carry.clone()));
            for Service { source, reach, .. } in services.iter().flatten().filter(|it| !it.reach.span_ms.is_empty()) {
                want(pass.streams.entry(reach.share).or_default(), source, &reach.span_ms);
            }
        }
        for (share, devices) in &mut pass.streams {
            match share {
                None => public::collect(self, devices, &budget)?,
                Some(share) => pass.missing_batches += private::collect(self, share.stream, devices, &budget)?,
            }
        }
        Ok((!budget.is_exceeded()).then_some(Pass { values: budget.values(), ..pass }))
    }

    fn bill(&self, index: usize, period: Period, carry: Carry, pass: Option<&Pass>) -> Result<Billed> {
        let item = self.item_at(index)?;
        let hash = item_hash(self.annex.item_salt(index), index, item);
        let limits = Limits::of(self.offer, item);
        let mut input = Input::new(item, period, carry);
        let window = input.window(self.offer.timing.marginSeconds.into());
        let sources = Service::all(self.offer, item, &input);

        let mut all = Vec::new();
        let mut rejected = Vec::new();
        for services in sources {
            self.deadline.check()?;
            let mut segments = Vec::new();
            let mut reasons = BTreeMap::new();
            for Service { source, reach, from, exchange } in services {
                let device = pass.and_then(|pass| pass.streams.get(&reach.share)?.get(&device_of(source)));
                reasons.extend(device.map(|device| device.rejected.clone()).unwrap_or_default());
                let messages = device.and_then(|device| device.channels.get(&Channel::of(source)));
                let messages = messages.into_iter().flatten().filter(|it| reach.has(it)).cloned().collect();
                segments.push(Segment { from, required: required_by(source), exchange, messages });
            }
            let series = series::build(&segments, window);
            input.series.push(series.readings.clone());
            all.push(series);
            rejected.push(reasons);
            if input.readings() > LIMITS.readings_max {
                break;
            }
        }

        self.deadline.check()?;
        let evidence = if pass.is_none() || input.readings() > LIMITS.readings_max {
            let most = LIMITS.readings_max;
            let reason =
                format!("the item has more than {most} readings, or {PASS_VALUES_MAX} values with its margins");
            Evidence::refused(self.terms, hash, limits, input, reason)
        } else {
            self.deadline.run(self.terms, |terms| Evidence::new(terms, hash, limits, input))?
        };

        let missing_batches = pass.map_or(0, |pass| pass.missing_batches);
        let omitted_batches = self.omitted.iter().map(BatchRun::count).fold(0, u64::saturating_add);
        Ok(Billed { evidence, series: all, rejected, missing_batches, omitted_batches })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_sol_types::SolValue;
    use pervade_contracts::agreements::SourceChange;
    use pervade_terms::offer::empty_item;

    #[test]
    fn each_public_device_of_a_source_is_read_only_for_its_own_time_and_the_margin() {
        // The word 0x20 is the offset of the struct, and 0x100 that of its empty key.
        let source = Source::abi_decode(&[0x20_u64, 0, 0, 0, 0, 0, 0, 0, 0x100, 0].abi_encode()).unwrap();
        let change =
            |time| SourceChange { source: 0, time, next: source.clone(), isCounter: true, lastValue: 0, firstValue: 0 };
        let changes = [500, 1_500, 3_000].map(change).to_vec();
        let item = Item { sources: vec![source.clone()], sourceChanges: changes, ..empty_item() };
        let mut offer = Offer::default();
        offer.timing.marginSeconds = 10;
        let input = Input::new(&item, Period { start: 1_000, end: 2_000, ..Period::default() }, Carry::default());

        let services = Service::all(&offer, &item, &input).remove(0);
        let spans = Vec::from_iter(services.into_iter().map(|it| Some(it.reach.span_ms).filter(|it| !it.is_empty())));
        assert_eq!(spans, [None, Some(990_000..=1_510_999), Some(1_490_000..=2_010_999), None]);
    }
}
