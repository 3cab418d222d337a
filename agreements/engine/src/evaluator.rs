//! Reads the messages of items in passes, and has them billed. The agent, the review and all methods use this code.
use crate::{
    Agreement, Agreements,
    continuations::Continuations,
    corrected::AppliedCorrection,
    device_lists,
    error::{AgreementError, Deadline, Result, invalid},
    logs::Lookup,
    parallel::in_parallel,
    private, public,
    timeline::Timeline,
};
use pervade_billing::{
    Carry, Evidence, ExplainedBill, ItemPeriod, Period, Terms,
    basis::{Basis, BatchRun},
    sources::{Budget, Channel, DeviceEdge, ListedDevices, Neighbors, PASS_VALUES_MAX, Rejections, Streams, device_of},
};
use pervade_contracts::{
    agreements::{Annex, Item, Offer, Source, item_hash},
    private::reaches_far,
};
use pervade_history::HistoryError;
use pervade_readings::series::Series;
use pervade_terms::Delivery;
use std::collections::{BTreeMap, BTreeSet};

/// The number of private items in the first pass. A month of quarter hours with two counters fits.
const FIRST_PASS_ITEMS: usize = 128;
const MONTH_SECONDS: u64 = 31 * 24 * 60 * 60;
/// The most by which a shorter period multiplies that number. Denser readings then waste at most two more passes.
const FIRST_PASS_FACTOR_MAX: u64 = 4;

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
    /// The blocks of the only item that is billed, if that is done for many periods.
    pub(crate) timeline: Option<&'a Timeline>,
    /// The private batches that do not count.
    pub(crate) omitted: &'a [BatchRun],
    /// Whether to bill without the private batches that the store lacks.
    pub(crate) allows_missing: bool,
    /// Whether a private batch with a stored message counts without the owner's word that it has no nearer neighbor. An
    /// owner could otherwise make an arbiter leave out the customer's evidence, by not answering.
    pub(crate) keeps_evidence: bool,
    /// Whether the offer is that of an agreement, whose holds limit what its bills can read.
    pub(crate) is_agreed: bool,
    /// The corrections of readings to apply, oldest first. Only the draft of an amendment has any.
    pub(crate) corrections: &'a [AppliedCorrection],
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
    /// Whether only late readings can still change the bill.
    pub(crate) has_all_neighbors: bool,
}

impl From<Evidence> for Billed {
    fn from(evidence: Evidence) -> Self {
        let series =
            evidence.input.series.iter().map(|it| Series { readings: it.clone(), ..Series::default() }).collect();
        Self {
            evidence,
            series,
            rejected: Vec::new(),
            missing_batches: 0,
            omitted_batches: 0,
            has_all_neighbors: false,
        }
    }
}

/// The messages of some items.
#[derive(Default)]
struct Pass {
    streams: Streams,
    listed: ListedDevices,
    neighbors: Neighbors,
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
            timeline: None,
            omitted: &[],
            allows_missing: true,
            keeps_evidence: false,
            is_agreed: false,
            corrections: &[],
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
        Ok(Self { block: agreement.block, is_agreed: true, ..preview })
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
            // Two passes both inflate the pages that they share, so the first is as wide as is likely to fit.
            let factor = MONTH_SECONDS / period.end.saturating_sub(period.start).max(1);
            width = FIRST_PASS_ITEMS * factor.clamp(1, FIRST_PASS_FACTOR_MAX) as usize;
        }
        while kept.len() < order.len() {
            let part = &order[kept.len()..order.len().min(kept.len() + width)];
            let pass = self.collect(period, part);
            if matches!(pass, Err(AgreementError::NoBatches { .. })) {
                // The caller needs the first error. Its next attempt reports any other that lasts.
                let _ = self.ask_ahead(period, &order[kept.len()..]);
            }
            let pass = pass?;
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

    /// Returns what the offer's lists have for the sources of some items.
    pub(crate) fn listed<'b>(&self, items: impl Iterator<Item = &'b Item> + Clone) -> Result<ListedDevices> {
        device_lists::listed(self.engine, self.offer, items)
    }

    /// Finds the neighbors of the edges of public and private devices.
    pub(crate) fn neighbors(&self, edges: &BTreeSet<DeviceEdge>) -> Result<Neighbors> {
        // Most devices of a fleet have the same edges, which are searched together.
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for it in edges {
            groups.entry((it.channel.is_none().then_some(it.stream), it.edge)).or_default().push(*it);
        }
        let mut found = Neighbors::new();
        for ((stream, edge), edges) in groups {
            found.extend(match stream {
                Some(stream) => private::neighbors(self, stream, edge, &edges)?,
                None => public::neighbors(self, edge, &edges)?,
            });
        }
        Ok(found)
    }

    /// Has the peers asked for the private neighbors of all the items that are left. Each attempt would otherwise get one
    /// pass further, and bill all earlier ones again.
    fn ask_ahead(&self, period: Period, items: &[(usize, &Carry)]) -> Result<()> {
        // An arbiter that has stopped waiting needs no more answers.
        if self.keeps_evidence || !reaches_far(self.offer.timing.marginSeconds) {
            return Ok(());
        }
        for part in items.chunks(FIRST_PASS_ITEMS) {
            for (share, devices) in self.plan(period, part)?.streams {
                if let Some(share) = share {
                    private::ask_for_gaps(self, share.stream, &devices)?;
                }
            }
        }
        Ok(())
    }

    /// Returns a pass with the devices and times that some items need, but without messages.
    fn plan(&self, period: Period, items: &[(usize, &Carry)]) -> Result<Pass> {
        let mut pass = Pass::default();
        if self.is_agreed {
            pass.listed = self.listed(items.iter().filter_map(|(index, _)| self.annex.items.get(*index)))?;
            let mut edges = BTreeSet::new();
            for &(index, carry) in items {
                edges
                    .extend(self.prepare(self.item_at(index)?, period, carry.clone(), &pass).edges(self.terms.rules()));
            }
            pass.neighbors = self.neighbors(&edges)?;
        }

        let mut streams = Streams::new();
        for &(index, carry) in items {
            self.prepare(self.item_at(index)?, period, carry.clone(), &pass).request(&mut streams, self.terms.rules());
        }
        Ok(Pass { streams, ..pass })
    }

    /// Reads the messages of some items with their carries, or returns `None` if they are too many.
    fn collect(&self, period: Period, items: &[(usize, &Carry)]) -> Result<Option<Pass>> {
        let mut pass = self.plan(period, items)?;
        let budget = Budget::default();
        let mut continuations = Continuations::new(self.engine);
        for (share, devices) in &mut pass.streams {
            match share {
                None => public::collect(self, devices, &budget)?,
                Some(share) => pass.missing_batches += private::collect(self, share.stream, devices, &budget)?,
            }
            for (name, device) in devices {
                device.find_continuations(self.terms.rules(), |later, earlier| {
                    self.deadline.check()?;
                    continuations.continues(later, earlier)
                })?;
                // An invalid range hides the new values of later corrections too.
                let (invalid, decoded): (Vec<_>, Vec<_>) = self.corrections.iter().partition(|it| it.is_invalidation());
                for correction in decoded.into_iter().chain(invalid) {
                    correction.apply(self, share.map(|it| it.stream), *name, device)?;
                }
            }
        }
        Ok((!budget.is_exceeded()).then_some(Pass { values: budget.values(), ..pass }))
    }

    fn prepare<'b>(&'b self, item: &'b Item, period: Period, carry: Carry, pass: &'b Pass) -> ItemPeriod<'b> {
        let item = ItemPeriod::new(self.offer, item, period, carry);
        if self.is_agreed { item.with_lists(&pass.listed).with_neighbors(&pass.neighbors) } else { item }
    }

    fn bill(&self, index: usize, period: Period, carry: Carry, pass: Option<&Pass>) -> Result<Billed> {
        let item = self.item_at(index)?;
        let hash = item_hash(self.annex.item_salt(index), index, item);
        let empty = Pass::default();
        let item = self.prepare(item, period, carry, pass.unwrap_or(&empty));
        let streams = pass.map(|pass| &pass.streams);
        self.deadline.check()?;
        let ExplainedBill { evidence, series, rejected, has_all_neighbors } =
            self.deadline.run(self.terms, |terms| item.bill(terms, hash, streams))?;

        let missing_batches = pass.map_or(0, |pass| pass.missing_batches);
        let omitted_batches = self.omitted.iter().map(BatchRun::count).fold(0, u64::saturating_add);
        Ok(Billed { evidence, series, rejected, missing_batches, omitted_batches, has_all_neighbors })
    }
}
