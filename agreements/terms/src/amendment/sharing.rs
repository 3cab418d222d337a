//! Keeps the private readings that an agreement shares in step with the times at which its items read them.
use super::AmendmentDraft;
use crate::offer::{OfferError, invalid};
use alloy_primitives::B256;
use pervade_contracts::agreements::{Annex, STREAMS_MAX, SharedStream, THINGS_MAX};
use std::collections::{BTreeMap, BTreeSet};

/// The time in which a device is read, in Unix seconds. It can start at zero, and end at `u64::MAX`.
#[derive(Clone, Copy)]
struct Span {
    from: u64,
    until: u64,
}

impl Span {
    fn join(self, other: Self) -> Self {
        Self { from: self.from.min(other.from), until: self.until.max(other.until) }
    }
}

/// Returns the time in which any item reads each device, by its thing and its tag.
fn spans(annex: &Annex) -> BTreeMap<(B256, B256), Span> {
    let mut all = BTreeMap::<_, Span>::new();
    for item in &annex.items {
        let end = if item.until == 0 { u64::MAX } else { item.until };
        for (index, first) in item.sources.iter().enumerate() {
            let changes = || item.sourceChanges.iter().filter(|change| usize::from(change.source) == index);
            let starts = [(item.from, first)].into_iter().chain(changes().map(|change| (change.time, &change.next)));
            for ((from, source), until) in starts.zip(changes().map(|change| change.time).chain([end])) {
                let span = Span { from, until: until.min(end) };
                all.entry((source.thing, source.device)).and_modify(|known| *known = known.join(span)).or_insert(span);
            }
        }
    }
    all
}

/// Returns the time in which the items read any device that a stream's entry covers.
fn span_of(spans: &BTreeMap<(B256, B256), Span>, shared: &SharedStream) -> Option<Span> {
    let last = if shared.device.is_zero() { B256::repeat_byte(0xff) } else { shared.device };
    spans.range((shared.stream, shared.device)..=(shared.stream, last)).map(|(_, span)| *span).reduce(Span::join)
}

impl AmendmentDraft<'_> {
    /// Lists the new devices in the offer, and shares each private one for as long as an item reads it.
    pub(super) fn share_sources(&mut self) -> Result<(), OfferError> {
        let file = self.file;
        if file.replace.is_empty() && file.add.is_empty() && file.remove.is_empty() {
            return Ok(());
        }
        let field = if file.replace.is_empty() { "add" } else { "replace" };
        let offer = &mut self.offer;

        let mut missing = BTreeSet::new();
        for device in &self.devices {
            let covers = |it: &SharedStream| it.stream == device.thing && [B256::ZERO, device.tag].contains(&it.device);
            if !device.is_private {
                for thing in device.fleet.into_iter().chain([device.thing]) {
                    if offer.things.len() < THINGS_MAX && !offer.things.contains(&thing) {
                        offer.things.push(thing);
                    }
                }
            } else if !offer.streams.iter().any(covers) {
                missing.insert((device.thing, device.tag));
            }
        }
        if !missing.is_empty() && offer.is_public() {
            return Err(invalid(field, "a public agreement cannot read a private device; make a new offer"));
        }

        // As in a first offer, whole fleets stand for devices that are too many.
        let room = STREAMS_MAX.saturating_sub(offer.streams.len());
        if missing.len() > room {
            missing = missing.into_iter().map(|(stream, _)| (stream, B256::ZERO)).collect();
        }
        if missing.len() > room {
            let reason =
                format!("an agreement shares at most {STREAMS_MAX} private devices or fleets; make a new offer");
            return Err(invalid(field, reason));
        }
        let entry = |(stream, device)| SharedStream { stream, device, from: u64::MAX, until: 0 };
        offer.streams.extend(missing.into_iter().map(entry));

        let spans = spans(&self.annex);
        let now = self.chain.now();
        for shared in &mut offer.streams {
            // No item reads the device of a replacement that has been corrected.
            let until = if shared.until == 0 { now } else { shared.until };
            let span = span_of(&spans, shared).unwrap_or(Span { from: shared.from, until });
            shared.from = shared.from.min(span.from);
            shared.until = if span.until == u64::MAX { 0 } else { span.until };
        }
        Ok(())
    }
}
