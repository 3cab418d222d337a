//! Reads the lists of private devices that offers share, and prepares the transactions that define them.
use crate::{Agreements, error::Result};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolCall;
use pervade_billing::sources::{ListedDevices, sources_of};
use pervade_contracts::{
    ISettlement::defineDeviceListCall,
    addresses::THINGS_ADDRESS,
    agreements::{Annex, Item, Offer, SharedStream},
    private::{ListedDevice, device_page_hash, pages_cover},
};
use pervade_history::private::latest_state;
use pervade_rpc_types::{PreparedTransaction, sentence};
use pervade_terms::offer::DeviceList;
use std::collections::BTreeSet;

/// The most slots that one transaction stores. At about 23,000 gas each, they fit the limit of EIP-7825 with a margin.
const TRANSACTION_SLOTS_MAX: usize = 520;

/// Returns what the lists of an agreement's offer have for the sources of some items.
///
/// A bill must not derive that from the items, because the owner has consented only to the lists on chain.
pub(crate) fn listed<'a>(
    engine: &Agreements,
    offer: &Offer,
    items: impl Iterator<Item = &'a Item> + Clone,
) -> Result<ListedDevices> {
    let mut found = ListedDevices::new();
    for shared in offer.streams.iter().filter(|it| it.is_list()) {
        let sources = items.clone().flat_map(sources_of).filter(|source| source.thing == shared.stream);
        let tags = BTreeSet::from_iter(sources.map(|source| source.device));
        let devices = latest_state(&engine.stores).listed_devices(shared.stream, shared.device, Some(&tags))?;
        found.extend(devices.into_iter().map(|it| ((shared.stream, it.tag), it)));
    }
    Ok(found)
}

/// Returns whether an amendment needs the owner's consent for the list that replaces the entry `current`, as `_listsMore`
/// in `Amendments.sol` does. The new list need not be on chain yet.
pub(crate) fn lists_more(engine: &Agreements, current: &SharedStream, offer: &Offer, annex: &Annex) -> Result<bool> {
    let old = latest_state(&engine.stores).device_pages(current.stream, current.device)?;
    let new = DeviceList::of(offer, annex, current.stream);
    let old = Vec::from_iter(old.iter().map(Vec::as_slice));
    let new = new.pages();
    let only = |own: &[&[ListedDevice]], other: &[&[ListedDevice]]| {
        Vec::from_iter(own.iter().filter(|page| !other.contains(page)).flat_map(|page| page.iter().cloned()))
    };
    Ok(!pages_cover(&only(&old, &new), &only(&new, &old)))
}

/// Makes a trial read each source of a list, which need not be on chain. Its client may read all that the node has.
pub(crate) fn open_for_trial(offer: &mut Offer) {
    for shared in offer.streams.iter_mut().filter(|it| it.is_list()) {
        shared.device = B256::ZERO;
    }
}

/// Returns the transactions that define what the chain lacks of a draft's lists.
pub(crate) fn defining(engine: &Agreements, offer: &Offer, annex: &Annex) -> Result<Vec<PreparedTransaction>> {
    let mut state = latest_state(&engine.stores);
    let mut calls = Vec::new();
    for shared in offer.streams.iter().filter(|it| it.is_list()) {
        if state.has_device_list(shared.stream, shared.device)? {
            continue;
        }
        let list = DeviceList::of(offer, annex, shared.stream);
        let mut new_pages = Vec::new();
        for page in list.pages() {
            if !state.has_device_page(shared.stream, device_page_hash(page))? {
                new_pages.push(page);
            }
        }
        calls.extend(divide(shared.stream, new_pages, list.page_hashes()));
    }

    let count = calls.len();
    let prepare = |(call, number): (defineDeviceListCall, usize)| {
        let description = sentence!("List the private devices, part {} of {}", number, count);
        PreparedTransaction::new(description, Some(THINGS_ADDRESS), call.abi_encode().into(), U256::ZERO)
    };
    Ok(calls.into_iter().zip(1..).map(prepare).collect())
}

/// Divides the definition of a list among calls that each fit into a transaction.
fn divide(stream: B256, new_pages: Vec<&[ListedDevice]>, pages: Vec<B256>) -> Vec<defineDeviceListCall> {
    let empty = || defineDeviceListCall { stream, newPages: Vec::new(), pages: Vec::new() };
    let mut calls = Vec::new();
    let mut call = empty();
    let mut used = 0;
    for page in new_pages {
        let slots = 1 + page.iter().flat_map(ListedDevice::words).filter(|word| !word.is_zero()).count();
        if used + slots > TRANSACTION_SLOTS_MAX {
            calls.push(std::mem::replace(&mut call, empty()));
            used = 0;
        }
        call.newPages.push(page.to_vec());
        used += slots;
    }
    // The list also reads both ends of each page, which costs less than another slot.
    if used + 2 * pages.len() > TRANSACTION_SLOTS_MAX {
        calls.push(std::mem::replace(&mut call, empty()));
    }
    calls.push(defineDeviceListCall { pages, ..call });
    calls
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_contracts::private::{LIST_PAGES_MAX, PAGE_DEVICES_MAX};

    #[test]
    fn each_call_stores_no_more_than_fits_and_only_the_last_names_the_list() {
        let sizes = |from: u64, new_pages: usize, pages: usize| {
            let page = vec![ListedDevice { tag: B256::repeat_byte(1), from, until: 0 }; PAGE_DEVICES_MAX];
            let calls = divide(B256::ZERO, vec![&page[..]; new_pages], vec![B256::ZERO; pages]);
            Vec::from_iter(calls.iter().map(|call| (call.newPages.len(), call.pages.len())))
        };
        // A full page takes 257 slots, or 513 if its devices have times.
        assert_eq!(sizes(0, 5, 5), [(2, 0), (2, 0), (1, 5)]);
        assert_eq!(sizes(1, 2, 2), [(1, 0), (1, 2)]);
        assert_eq!(sizes(0, 1, LIST_PAGES_MAX), [(1, 0), (0, LIST_PAGES_MAX)]);
        assert_eq!(sizes(0, 0, LIST_PAGES_MAX), [(0, LIST_PAGES_MAX)]);
    }
}
