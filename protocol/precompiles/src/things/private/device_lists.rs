//! Stores and compares the lists of devices that large agreements share. `pervade_contracts::private` reads them.
use super::StreamRecord;
use crate::{
    Frame,
    slots::offset,
    things::{Result, custom},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    ISettlement::{InvalidDeviceList, coversDevicesCall, defineDeviceListCall},
    private::{
        COMPARED_DEVICES_MAX, DeviceLists, LIST_PAGES_MAX, ListedDevice, PAGE_DEVICES_MAX, device_list_id,
        device_page_hash, is_device_list,
        layout::{DEVICE_LISTS, DEVICE_PAGES},
        pages_cover,
    },
};
use std::collections::BTreeSet;

/// Returns a reader of a stream's lists, which charges for each slot.
pub fn device_lists(frame: &mut Frame<'_>, stream: B256) -> DeviceLists<impl FnMut(U256) -> Result<U256>> {
    DeviceLists::new(stream, move |slot| frame.load(THINGS_ADDRESS, slot))
}

fn require(condition: bool) -> Result<()> {
    if condition { Ok(()) } else { Err(custom(&InvalidDeviceList {})) }
}

/// Executes `defineDeviceList`.
pub(in crate::things) fn define_device_list(frame: &mut Frame<'_>, call: defineDeviceListCall) -> Result<B256> {
    let stream = StreamRecord::load(frame, call.stream)?;
    require(stream.settings(frame)?.is_fleet && call.pages.len() <= LIST_PAGES_MAX)?;

    for devices in &call.newPages {
        // Each of these would stand for more than one device.
        let is_device = |it: &ListedDevice| !it.tag.is_zero() && it.tag != stream.name && !is_device_list(it.tag);
        require((1..=PAGE_DEVICES_MAX).contains(&devices.len()) && devices.iter().all(is_device))?;
        require(devices.is_sorted_by(|one, next| one.tag < next.tag))?;
        frame.charge_words(devices.len().saturating_mul(64), frame.rules().gas.keccak_word)?;
        let slot = frame.mapping(stream.slot(DEVICE_PAGES), device_page_hash(devices))?;
        store_array(frame, slot, devices.len(), devices.iter().flat_map(ListedDevice::words))?;
    }

    let mut last_tag = B256::ZERO;
    for page in &call.pages {
        let tags = device_lists(frame, stream.name).bounds(*page)?;
        require(tags.as_ref().is_some_and(|tags| *tags.start() > last_tag))?;
        last_tag = tags.map_or(last_tag, |tags| *tags.end());
    }
    let id = device_list_id(&call.pages);
    let slot = frame.mapping(stream.slot(DEVICE_LISTS), id)?;
    store_array(frame, slot, call.pages.len(), call.pages.iter().map(|page| U256::from_be_bytes(page.0)))?;
    Ok(id)
}

/// Stores a length and some words, unless the slot has them already.
fn store_array(frame: &mut Frame<'_>, slot: U256, len: usize, words: impl Iterator<Item = U256>) -> Result<()> {
    if !frame.load(THINGS_ADDRESS, slot)?.is_zero() {
        return Ok(());
    }
    frame.store(THINGS_ADDRESS, slot, U256::from(len.saturating_add(1)))?;
    for (word, position) in words.zip(1..).filter(|(word, _)| !word.is_zero()) {
        frame.store(THINGS_ADDRESS, offset(slot, position), word)?;
    }
    Ok(())
}

/// Executes `coversDevices`. It reads only the pages that the two lists do not have in common.
pub(in crate::things) fn covers_devices(frame: &mut Frame<'_>, call: coversDevicesCall) -> Result<bool> {
    let mut lists = device_lists(frame, call.stream);
    if !lists.has_list(call.outer)? || !lists.has_list(call.inner)? {
        return Ok(false);
    }
    if call.outer == call.inner {
        return Ok(true);
    }

    let outer = BTreeSet::from_iter(lists.pages(call.outer)?);
    let inner = BTreeSet::from_iter(lists.pages(call.inner)?);
    let mut count = 0_u64;
    for page in outer.symmetric_difference(&inner) {
        count = count.saturating_add(lists.page_len(*page)?);
        if count > COMPARED_DEVICES_MAX as u64 {
            return Ok(false);
        }
    }

    let mut only = |own: &BTreeSet<B256>, other: &BTreeSet<B256>| -> Result<Vec<ListedDevice>> {
        Ok(own.difference(other).map(|page| lists.page(*page)).collect::<Result<Vec<_>>>()?.concat())
    };
    Ok(pages_cover(&only(&outer, &inner)?, &only(&inner, &outer)?))
}
