//! Keeps the private readings that an agreement shares in step with the times at which its items read them.
use super::AmendmentDraft;
use crate::offer::{
    OfferError, invalid,
    sharing::{Span, by_fleet, spans, update_lists},
};
use alloy_primitives::B256;
use pervade_contracts::agreements::{STREAMS_MAX, SharedStream, THINGS_MAX};
use std::collections::{BTreeMap, BTreeSet};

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
        let rules = self.current.terms.rules();
        let is_list = |it: &SharedStream| rules.features.narrow_holds && it.is_list();

        let mut missing = BTreeSet::new();
        for device in &self.devices {
            let covers = |it: &SharedStream| {
                it.stream == device.thing && (is_list(it) || [B256::ZERO, device.tag].contains(&it.device))
            };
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

        // Each fleet keeps room for a list, which takes any number of later devices.
        let room = STREAMS_MAX.saturating_sub(offer.streams.len());
        let named = offer.streams.iter().map(|it| (it.stream, it.device)).chain(missing.iter().copied());
        let mut fleets = BTreeSet::from_iter(named.filter(|(_, tag)| !tag.is_zero()).map(|(stream, _)| stream));
        let has_list = |fleet: &B256| offer.streams.iter().any(|it| it.stream == *fleet && is_list(it));
        fleets.retain(|fleet| rules.features.narrow_holds && !has_list(fleet));
        if missing.len() + fleets.len() > room {
            missing = by_fleet(missing, rules);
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
        for shared in offer.streams.iter_mut().filter(|it| !is_list(it)) {
            // No item reads the device of a replacement that has been corrected.
            let until = if shared.until == 0 { now } else { shared.until };
            let span = span_of(&spans, shared).unwrap_or(Span { from: shared.from, until });
            shared.from = shared.from.min(span.from);
            shared.until = span.written_until();
        }
        if rules.features.narrow_holds {
            update_lists(offer, &self.annex, field)?;
        }
        Ok(())
    }
}
