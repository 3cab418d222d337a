//! Removes what the records of an ended agreement have of erased devices.
//!
//! | Once these days of a private device are erased | The records lose |
//! |---|---|
//! | The day up to which a bill has billed it | That bill's carry, which has the last billed reading, and the hash of its input |
//! | All days of its item | The item's name, the counter's values at an exchange, the proof of the ID, and all carries |
//!
//! A changed item or bill keeps its original hash, so the roots on chain still confirm all others, and their proofs work.
//! Amounts, the lines of bills and the details of invoices do not change.
mod days;
mod leaves;

pub(crate) use leaves::ErasedLeaves;

use crate::{
    Agreement, AgreementRecord, Agreements, Version,
    decided::read_bills,
    error::{AgreementError, Deadline, Result, internal},
    record::{Annexes, KnownAnnex},
};
use alloy_primitives::{B256, Bytes};
use days::ErasedDays;
use pervade_billing::{
    PeriodBills,
    sources::{device_of, sources_of},
};
use pervade_contracts::{
    agreements::{
        Annex,
        IAgreements::{agreementOfCall, idOfCall},
        Item, Offer, Phase, Source,
    },
    private::{DAY_SECONDS, Tombstone},
};
use pervade_history::private::latest_state;
use pervade_private_store::Device;
use pervade_rpc_types::ProvedDevice;
use pervade_terms::offer::Description;
use serde_json::{Map, Value, json};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// The time after an agreement's end for which its records stay whole. A party's node that was down fetches them for
/// that long, and could not verify changed ones.
const WHOLE_SECONDS: u64 = 30 * DAY_SECONDS;
/// The longest time for which pending amendments postpone an erasure. It equals `OFFER_DURATION_MAX` in `Offers.sol`, so
/// an amendment that is pending when the erasure becomes due expires within it.
const POSTPONEMENT_SECONDS_MAX: u64 = 60 * DAY_SECONDS;

impl Agreements {
    /// Erases what tombstones cover from the records of the agreement that an offer has started, unless it still needs
    /// them. `stored` lists the records that belong to that offer itself.
    pub fn erase_records(&self, offer: B256, stored: &[AgreementRecord]) -> Result<()> {
        let id = self.view(&idOfCall { offerHash: offer })?;
        if id == 0 || self.view(&agreementOfCall { id })?.phase == Phase::Active {
            return Ok(());
        }
        let mut state = latest_state(&self.stores);
        let offers = self.get_offers(id)?.versions;
        let mut erased_streams = Vec::new();
        for stream in BTreeSet::from_iter(offers.iter().flat_map(|it| &it.offer.streams).map(|it| it.stream)) {
            if let Some(record) = state.stream(stream)?.filter(|it| it.tombstones > 0) {
                erased_streams.push((stream, self.stores.tombstones.get(&mut state, stream, record.tombstones)?));
            }
        }
        if erased_streams.is_empty() {
            return Ok(());
        }

        // An offer that has never come into force is over when it expires.
        let agreement = self.get(id)?;
        let end = self.ended_at(&agreement)?.unwrap_or(agreement.offer.timing.expiry);
        let needed_until = needed_until(&agreement.offer, agreement.state.periods, end);
        if agreement.state.phase == Phase::Active || agreement.time <= needed_until {
            return Ok(());
        }

        // The other party reviews an amendment against the whole records, and fetches its items only if they are unchanged.
        let is_amending =
            agreement.pending.iter().any(|it| !it.has_expired(agreement.time) && it.applies_to(&agreement));
        let applies = |it: &&Tombstone| !is_amending || agreement.time > postponed_until(it.time, needed_until);
        let mut days = ErasedDays::default();
        for (stream, tombstones) in &erased_streams {
            days.add(*stream, tombstones.iter().filter(applies), end);
        }

        let annexes = Annexes { engine: self, agreement: &agreement, deadline: Deadline(None) };
        let mut known = Vec::new();
        for version in agreement.versions.iter().rev() {
            match annexes.known(version.hash) {
                Ok(annex) => known.push((version, annex)),
                // An arbiter has only some of them, and a damaged one is erased from once it has been replaced.
                Err(AgreementError::NoAnnex { .. } | AgreementError::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }

        let eraser = Eraser { engine: self, agreement: &agreement, days, end };
        for record in stored {
            if let AgreementRecord::Bills(root) = *record {
                let bytes = agreement.stored(self, *record)?.unwrap_or_default();
                let read = |(version, annex): &(&Version, KnownAnnex)| {
                    let (bills, erased) = read_bills(&bytes, &version.offer, annex, root)?;
                    Some(eraser.bills(bills, erased, &annex.annex))
                };
                eraser.replace(agreement.hash, *record, known.iter().find_map(read).flatten())?;
            }
        }
        for (version, annex) in known.iter().filter(|(it, _)| agreement.items_key(it.hash) == Some(it.hash)) {
            eraser.replace(version.hash, AgreementRecord::Items, eraser.items(annex)?)?;
        }
        Ok(())
    }
}

/// Returns the last Unix second at which others may need the whole records of an agreement that has ended at `end`.
fn needed_until(offer: &Offer, periods: u16, end: u64) -> u64 {
    let fetched_until = end.saturating_add(WHOLE_SECONDS);
    if offer.referee.is_zero() {
        return fetched_until;
    }
    // A referee judges a correction by the original items and bills. An erasure must not take that right from a party.
    fetched_until.max(offer.boundary(periods).saturating_add(offer.timing.correctionSeconds.into()))
}

/// Returns the last Unix second at which a pending amendment holds back the tombstone of `erased_at`. Each tombstone has
/// its own limit, so neither a new amendment nor a new tombstone extends it.
fn postponed_until(erased_at: u64, needed_until: u64) -> u64 {
    erased_at.max(needed_until).saturating_add(POSTPONEMENT_SECONDS_MAX)
}

/// The erasures of one agreement. Times are Unix seconds.
struct Eraser<'a> {
    engine: &'a Agreements,
    agreement: &'a Agreement,
    days: ErasedDays,
    /// The time at which the agreement has ended.
    end: u64,
}

impl Eraser<'_> {
    /// Returns the time for which an item was billed. It has at least one second.
    fn time_of(&self, item: &Item) -> RangeInclusive<u64> {
        let offer = &self.agreement.offer;
        let until = if item.until == 0 { u64::MAX } else { item.until };
        let last = offer.boundary(self.agreement.state.periods).min(until).min(self.end).saturating_sub(1);
        offer.boundary(0).max(item.from).min(last)..=last
    }

    fn is_gone(&self, item: &Item, source: &Source) -> bool {
        self.days.cover(source, self.time_of(item))
    }

    /// Returns the new record of some bills, if it differs.
    fn bills(&self, mut bills: PeriodBills, mut erased: ErasedLeaves, annex: &Annex) -> Option<Vec<u8>> {
        let mut has_changed = false;
        for (index, (billed, item)) in bills.items.iter_mut().zip(&annex.items).enumerate() {
            let billed_until = bills.end.saturating_sub(billed.bill.deferred_seconds);
            let last = billed_until.saturating_sub(1).min(*self.time_of(item).end());
            let is_erased = |source: &Source| self.days.cover(source, last..=last) || self.is_gone(item, source);
            if !billed.bill.carry.is_empty() && sources_of(item).any(is_erased) {
                erased.keep(index, billed.leaf);
                billed.bill.carry = Bytes::new();
                // With this hash, anyone could try readings until the leaf fits.
                billed.call = B256::ZERO;
                has_changed = true;
            }
        }
        has_changed.then(|| erased.join(&bills.to_bytes()))
    }

    /// Returns the new record of an annex, if it differs.
    fn items(&self, known: &KnownAnnex) -> Result<Option<Vec<u8>>> {
        let before = known.annex.as_ref();
        let mut gone = BTreeSet::new();
        for item in &before.items {
            gone.extend(sources_of(item).filter(|it| self.is_gone(item, it)).map(|it| (it.thing, device_of(it))));
        }
        let items = before.items.iter().map(|item| self.item(item)).collect();
        let annex = Annex { salt: before.salt, details: without_devices(&before.details, &gone), items };
        if annex == *before {
            return Ok(None);
        }

        let mut erased = known.erased.as_ref().clone();
        for (index, (old, new)) in before.leaves().into_iter().zip(annex.leaves()).enumerate() {
            if old != new {
                erased.keep(index, old);
            }
        }
        Ok(Some(erased.join(&annex.encode().map_err(internal)?)))
    }

    fn item(&self, item: &Item) -> Item {
        let mut erased = item.clone();
        if sources_of(item).any(|source| self.is_gone(item, source)) {
            erased.name.clear();
        }
        let mut sources = Vec::from_iter(&item.sources);
        for (change, kept) in item.sourceChanges.iter().zip(&mut erased.sourceChanges) {
            let Some(source) = sources.get_mut(usize::from(change.source)) else { continue };
            if self.is_gone(item, source) {
                kept.lastValue = 0;
            }
            if self.is_gone(item, &change.next) {
                kept.firstValue = 0;
            }
            *source = &change.next;
        }
        erased
    }

    fn replace(&self, offer: B256, record: AgreementRecord, bytes: Option<Vec<u8>>) -> Result<()> {
        if let Some(bytes) = bytes {
            self.engine.put(self.agreement, offer, record, &bytes)?;
            self.engine.cache.forget_records();
        }
        Ok(())
    }
}

/// Returns the details of an annex without the proofs of some devices' IDs. `gone` has their streams and tags.
fn without_devices(details: &str, gone: &BTreeSet<(B256, B256)>) -> String {
    let streams = BTreeSet::from_iter(gone.iter().map(|(stream, _)| *stream));
    let is_gone = |claim: &ProvedDevice| {
        let derive =
            |stream: B256| Device::derive(stream, claim.owner, claim.id.clone(), claim.salt, claim.key.as_deref());
        streams.iter().any(|stream| derive(*stream).is_ok_and(|device| gone.contains(&(*stream, device.tag))))
    };
    let (erased, kept): (Vec<_>, Vec<_>) =
        Description::parse(details.as_bytes()).devices.into_iter().partition(is_gone);
    match serde_json::from_str::<Map<String, Value>>(details) {
        Ok(mut members) if !erased.is_empty() => {
            members.insert("devices".into(), json!(kept));
            Value::Object(members).to_string()
        }
        _ => details.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::Address;

    #[test]
    fn postponement_counts_from_the_tombstone_or_from_the_last_need_of_the_records() {
        let last_day = |erased_on: u64| postponed_until(erased_on * DAY_SECONDS, 42 * DAY_SECONDS) / DAY_SECONDS;
        assert_eq!([5, 400].map(last_day), [42 + 60, 400 + 60]);
    }

    #[test]
    fn records_stay_whole_while_a_referee_can_sign_a_correction() {
        let mut offer = Offer::default();
        offer.timing.boundaries = vec![0, 10 * DAY_SECONDS];
        offer.timing.correctionSeconds = 365 * 86_400;
        let last_day = |offer: &Offer| needed_until(offer, 1, 12 * DAY_SECONDS) / DAY_SECONDS;
        assert_eq!(last_day(&offer), 12 + 30);

        offer.referee = Address::with_last_byte(1);
        assert_eq!(last_day(&offer), 10 + 365);
        offer.timing.correctionSeconds = 0;
        assert_eq!(last_day(&offer), 12 + 30);
    }
}
