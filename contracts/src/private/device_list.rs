//! Lists of a fleet's devices. One entry of an offer and one hold stand for all devices of a list.
//!
//! ```text
//! list ──► hashes of pages ──► devices, each with its time
//! ```
//!
//! The chain stores a list and its pages under their hashes, and never changes them. A list that differs from an earlier
//! one in a few devices therefore costs only the pages of those.
use super::{
    ListedDevice, day_of,
    layout::{self, pack, unpack},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use alloy_primitives::{B256, U256, keccak256};
use core::ops::{Range, RangeInclusive};

/// The most devices of a page. One transaction must be able to store them.
pub const PAGE_DEVICES_MAX: usize = 256;
/// The most pages of a list.
pub const LIST_PAGES_MAX: usize = 256;
/// The most devices in the pages by which two lists differ for one to cover the other. Each costs about 4,200 gas.
pub const COMPARED_DEVICES_MAX: usize = 1_024;
/// The first bytes of a list's ID, which tell it from the tag of a device.
const LIST_PREFIX: &[u8; 6] = b"listed";
const TIME_BITS: [usize; 2] = [64, 64];
/// The number of wanted devices per page above which reading all pages is faster than a search for each device.
const SEARCHES_PER_PAGE_MAX: usize = 8;

/// Returns whether the `device` of an offer's entry or of a hold is the ID of a list.
pub fn is_device_list(device: B256) -> bool {
    device.starts_with(LIST_PREFIX)
}

/// Returns the ID of the list with the hashes of these pages.
pub fn device_list_id(pages: &[B256]) -> B256 {
    let mut id = keccak256(pages.concat());
    id[..LIST_PREFIX.len()].copy_from_slice(LIST_PREFIX);
    id
}

/// Returns the hash of a page.
pub fn device_page_hash(devices: &[ListedDevice]) -> B256 {
    keccak256(Vec::from_iter(devices.iter().flat_map(|it| it.words().map(B256::from))).concat())
}

/// Divides devices in ascending order into pages, by the leading bits of their tags. Adding or changing a device leaves
/// the other pages as they are.
pub fn device_pages(devices: &[ListedDevice]) -> Vec<&[ListedDevice]> {
    let [first, .., last] = devices else { return devices.chunks(1).collect() };
    if devices.len() <= PAGE_DEVICES_MAX || first.tag >= last.tag {
        return Vec::from([devices]);
    }
    let number = |device: &ListedDevice| U256::from_be_bytes(device.tag.0);
    let first_differing_bit = (number(first) ^ number(last)).bit_len().saturating_sub(1);
    let (low, high) = devices.split_at(devices.partition_point(|it| !number(it).bit(first_differing_bit)));
    [device_pages(low), device_pages(high)].concat()
}

/// Returns whether one list covers another, given the devices in the pages that only each of them has.
pub fn pages_cover(outer: &[ListedDevice], inner: &[ListedDevice]) -> bool {
    let allowed = BTreeMap::from_iter(outer.iter().map(|it| (it.tag, it)));
    let is_allowed = |device: &ListedDevice| {
        allowed.get(&device.tag).is_some_and(|it| it.from <= device.from && device.last_time() <= it.last_time())
    };
    outer.len().saturating_add(inner.len()) <= COMPARED_DEVICES_MAX && inner.iter().all(is_allowed)
}

impl ListedDevice {
    /// Returns the two words in which a page stores the device.
    pub fn words(&self) -> [U256; 2] {
        [self.tag.into(), pack(TIME_BITS, [self.from, self.until])]
    }

    /// Returns the last Unix second that the list shares.
    pub const fn last_time(&self) -> u64 {
        if self.until == 0 { u64::MAX } else { self.until }
    }

    /// Returns the Unix seconds of a hold's shared time that belong to the device. They can be empty.
    pub fn cut(&self, shared: &Range<u64>) -> Range<u64> {
        shared.start.max(self.from)..shared.end.min(self.last_time().saturating_add(1))
    }

    /// Returns the days of a hold with a margin in seconds that keep the device from erasure. They can be empty.
    pub fn cut_days(&self, held: &RangeInclusive<u32>, margin: u32) -> RangeInclusive<u32> {
        let first = day_of(self.from.saturating_sub(margin.into()));
        let last = day_of(self.last_time().saturating_add(margin.into()));
        first.max(*held.start())..=last.min(*held.end())
    }
}

/// Reads the lists of one stream from a state.
pub struct DeviceLists<L> {
    stream: B256,
    load: L,
}

/// The place and the length of a list or a page.
#[derive(Clone, Copy)]
struct Array {
    first: U256,
    len: u64,
}

impl Array {
    fn slot(self, position: u64) -> U256 {
        self.first.wrapping_add(U256::from(position))
    }
}

#[allow(clippy::missing_errors_doc, reason = "every method returns the first error of `load`")]
impl<E, L: FnMut(U256) -> Result<U256, E>> DeviceLists<L> {
    /// Prepares to read through `load`, which returns the value of a slot of the Things precompile.
    pub const fn new(stream: B256, load: L) -> Self {
        Self { stream, load }
    }

    /// Returns whether a list is defined.
    pub fn has_list(&mut self, list: B256) -> Result<bool, E> {
        Ok(self.array(layout::DEVICE_LISTS, list)?.is_some())
    }

    /// Returns the number of a page's devices, which is zero unless the page is stored.
    pub fn page_len(&mut self, page: B256) -> Result<u64, E> {
        Ok(self.array(layout::DEVICE_PAGES, page)?.map_or(0, |it| it.len))
    }

    /// Returns the hashes of a list's pages. An unknown list has none.
    pub fn pages(&mut self, list: B256) -> Result<Vec<B256>, E> {
        let Some(list) = self.array(layout::DEVICE_LISTS, list)? else { return Ok(Vec::new()) };
        (0..list.len).map(|index| self.word(list.slot(index))).collect()
    }

    /// Returns the devices of a page.
    pub fn page(&mut self, page: B256) -> Result<Vec<ListedDevice>, E> {
        let Some(page) = self.array(layout::DEVICE_PAGES, page)? else { return Ok(Vec::new()) };
        (0..page.len).map(|index| self.device(page, index)).collect()
    }

    /// Returns the first and the last tag of a page, if it is stored.
    pub fn bounds(&mut self, page: B256) -> Result<Option<RangeInclusive<B256>>, E> {
        let Some(page) = self.array(layout::DEVICE_PAGES, page)? else { return Ok(None) };
        Ok(Some(self.tag(page, 0)?..=self.tag(page, page.len.saturating_sub(1))?))
    }

    /// Returns the devices of a list in ascending order: those with one of some tags, or with `None` all of them.
    pub fn devices(&mut self, list: B256, tags: Option<&BTreeSet<B256>>) -> Result<Vec<ListedDevice>, E> {
        let Some(array) = self.array(layout::DEVICE_LISTS, list)? else { return Ok(Vec::new()) };
        let mut found = Vec::new();
        if let Some(tags) = tags.filter(|it| it.len().div_ceil(SEARCHES_PER_PAGE_MAX) as u64 <= array.len) {
            for tag in tags.iter().filter(|tag| !tag.is_zero()) {
                found.extend(self.search(array, *tag)?);
            }
            return Ok(found);
        }
        for page in self.pages(list)? {
            found.extend(self.page(page)?.into_iter().filter(|it| tags.is_none_or(|tags| tags.contains(&it.tag))));
        }
        Ok(found)
    }

    /// Finds a device by bisecting the pages, and then one page.
    fn search(&mut self, list: Array, tag: B256) -> Result<Option<ListedDevice>, E> {
        let starts_by = |this: &mut Self, index: u64| -> Result<bool, E> {
            let Some(page) = this.page_at(list, index)? else { return Ok(false) };
            Ok(this.tag(page, 0)? <= tag)
        };
        let Some(index) = self.last_where(list.len, starts_by)? else { return Ok(None) };
        let Some(page) = self.page_at(list, index)? else { return Ok(None) };
        let Some(index) = self.last_where(page.len, |this, index| Ok(this.tag(page, index)? <= tag))? else {
            return Ok(None);
        };
        Ok(Some(self.device(page, index)?).filter(|it| it.tag == tag))
    }

    /// Returns the last index below `len` that passes a test, which all earlier ones must pass too.
    fn last_where(&mut self, len: u64, test: impl Fn(&mut Self, u64) -> Result<bool, E>) -> Result<Option<u64>, E> {
        let mut low = 0_u64;
        let mut high = len;
        while low < high {
            let middle = low.midpoint(high);
            if test(self, middle)? { low = middle.saturating_add(1) } else { high = middle }
        }
        Ok(low.checked_sub(1))
    }

    fn page_at(&mut self, list: Array, index: u64) -> Result<Option<Array>, E> {
        let hash = self.word(list.slot(index))?;
        self.array(layout::DEVICE_PAGES, hash)
    }

    fn tag(&mut self, page: Array, index: u64) -> Result<B256, E> {
        self.word(page.slot(index.saturating_mul(2)))
    }

    fn device(&mut self, page: Array, index: u64) -> Result<ListedDevice, E> {
        let tag = self.tag(page, index)?;
        let [from, until] = unpack(TIME_BITS, (self.load)(page.slot(index.saturating_mul(2).saturating_add(1)))?);
        Ok(ListedDevice { tag, from, until })
    }

    fn array(&mut self, mapping: u64, hash: B256) -> Result<Option<Array>, E> {
        let slot = layout::device_slot(self.stream, mapping, hash);
        let len = (self.load)(slot)?.saturating_to::<u64>().checked_sub(1);
        Ok(len.map(|len| Array { first: slot.wrapping_add(U256::ONE), len }))
    }

    fn word(&mut self, slot: U256) -> Result<B256, E> {
        (self.load)(slot).map(B256::from)
    }
}
