//! Decides how an offer shares the private devices that its items read.
//!
//! A few devices get an entry each. The others of a fleet go into a list, which has one entry. A list follows from the
//! items, so a review can check its ID, and the node that drafts an offer can define it.
use super::{OfferError, invalid};
use alloy_primitives::B256;
use pervade_contracts::{
    agreements::{Annex, Offer, STREAMS_MAX, SharedStream},
    private::{LIST_PAGES_MAX, ListedDevice, device_list_id, device_page_hash, device_pages},
};
use pervade_rules::Rules;
use std::collections::{BTreeMap, BTreeSet};

/// The most entries for private streams or devices in a first offer. The contract allows as many again for replacements.
pub(crate) const FIRST_STREAMS_MAX: usize = STREAMS_MAX / 2;

/// The time in which a device is read, in Unix seconds. It can start at zero, and end at `u64::MAX`.
#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub(crate) from: u64,
    pub(crate) until: u64,
}

impl Span {
    pub(crate) fn join(self, other: Self) -> Self {
        Self { from: self.from.min(other.from), until: self.until.max(other.until) }
    }

    /// Returns the end as an offer has it, where zero stands for none.
    pub(crate) const fn written_until(self) -> u64 {
        if self.until == u64::MAX { 0 } else { self.until }
    }
}

/// Returns the time in which any item reads each device, by its thing and its tag.
pub(crate) fn spans(annex: &Annex) -> BTreeMap<(B256, B256), Span> {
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

/// The devices of a fleet that some items read, apart from those with an entry of their own.
pub struct DeviceList(Vec<ListedDevice>);

impl DeviceList {
    /// Returns the list that an offer with some items must have for a stream.
    pub fn of(offer: &Offer, annex: &Annex, stream: B256) -> Self {
        let has_entry = |tag: B256| offer.streams.iter().any(|it| it.stream == stream && it.device == tag);
        let read = spans(annex).into_iter().filter(|((thing, tag), _)| *thing == stream && !tag.is_zero());
        let devices = read.map(|((_, tag), span)| ListedDevice { tag, from: span.from, until: span.written_until() });
        Self(devices.filter(|it| !has_entry(it.tag)).collect())
    }

    /// Returns the pages.
    pub fn pages(&self) -> Vec<&[ListedDevice]> {
        device_pages(&self.0)
    }

    /// Returns the hashes of the pages.
    pub fn page_hashes(&self) -> Vec<B256> {
        self.pages().into_iter().map(device_page_hash).collect()
    }

    /// Returns the ID.
    pub fn id(&self) -> B256 {
        device_list_id(&self.page_hashes())
    }
}

/// Replaces the devices of each fleet with one name for all of them. That is a list, which [`update_lists`] must then
/// fill, or before version 4 the whole fleet.
pub(crate) fn by_fleet(devices: BTreeSet<(B256, B256)>, rules: &Rules) -> BTreeSet<(B256, B256)> {
    let fleet = if rules.features.narrow_holds { device_list_id(&[]) } else { B256::ZERO };
    devices.into_iter().map(|(stream, tag)| (stream, if tag.is_zero() { tag } else { fleet })).collect()
}

/// Returns the entries of a first offer for some streams and tags.
pub(super) fn first_entries(
    mut devices: BTreeSet<(B256, B256)>,
    rules: &Rules,
) -> Result<Vec<SharedStream>, OfferError> {
    if devices.len() > FIRST_STREAMS_MAX {
        devices = by_fleet(devices, rules);
    }
    if devices.len() > FIRST_STREAMS_MAX {
        return Err(invalid("sources", format!("an offer reads at most {FIRST_STREAMS_MAX} private things or fleets")));
    }
    Ok(devices.into_iter().map(|(stream, device)| SharedStream { stream, device, from: 0, until: 0 }).collect())
}

/// Gives each list of an offer the devices and times of the items. `field` is the one to blame for too many.
pub(crate) fn update_lists(offer: &mut Offer, annex: &Annex, field: &str) -> Result<(), OfferError> {
    for index in 0..offer.streams.len() {
        let SharedStream { stream, .. } = offer.streams[index];
        if !offer.streams[index].is_list() {
            continue;
        }
        let pages = DeviceList::of(offer, annex, stream).page_hashes();
        if pages.len() > LIST_PAGES_MAX {
            return Err(invalid(field, "the items read too many devices of one private fleet; split the agreement"));
        }
        offer.streams[index] = SharedStream { stream, device: device_list_id(&pages), from: 0, until: 0 };
    }
    Ok(())
}
