//! The part of an offer that the contract knows only by its root.
use super::{
    ANNEX_BYTES_MAX, ANNEX_PLAIN_BYTES_MAX, ITEM_BYTES_MAX, ITEMS_MAX, Item, Offer, SourceChange, merkle_root,
};
use alloc::{collections::BTreeSet, format, string::String, vec::Vec};
use alloy_primitives::{B256, U256, keccak256};
use alloy_sol_types::SolValue;
use miniz_oxide::{deflate::compress_to_vec, inflate::decompress_to_vec_with_limit};

const VERSION: u8 = 1;
const COMPRESSION_LEVEL: u8 = 6;
/// The size of the version and the salt.
const HEADER_BYTES: usize = 33;
/// The size of the length that precedes a record.
const LENGTH_BYTES: usize = 4;

/// The items of an offer. A public annex is published in logs, and any other travels between the parties' nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Annex {
    /// Zero if the annex is published, and random otherwise.
    pub salt: B256,
    /// JSON for people and invoices, such as a title and an order reference. It does not affect any amount.
    pub details: String,
    /// The items, in the order of their bills.
    pub items: Vec<Item>,
}

/// Returns the hash of an item, with the salt from [`Annex::item_salt`].
pub fn item_hash(item_salt: B256, index: usize, item: &Item) -> B256 {
    leaf(item_salt, index, &item.abi_encode())
}

fn leaf(salt: B256, index: usize, content: &[u8]) -> B256 {
    keccak256((salt, U256::from(index), keccak256(content)).abi_encode_params())
}

impl Annex {
    /// Returns the salt of one item. A proof can reveal it without helping anyone to guess another item.
    pub fn item_salt(&self, index: usize) -> B256 {
        keccak256((self.salt, U256::from(index)).abi_encode_params())
    }

    /// Returns the hash of each item, followed by the hash of the details.
    pub fn leaves(&self) -> Vec<B256> {
        let items = self.items.iter().enumerate().map(|(index, item)| item_hash(self.item_salt(index), index, item));
        let count = self.items.len();
        items.chain([leaf(self.item_salt(count), count, self.details.as_bytes())]).collect()
    }

    /// Returns the `annexRoot` of the offer.
    pub fn root(&self) -> B256 {
        merkle_root(&self.leaves())
    }

    /// Returns the most that the customer can owe for a period.
    pub fn max_charge(&self) -> u128 {
        self.items.iter().map(|item| item.highest.max(0).unsigned_abs()).fold(0, u128::saturating_add)
    }

    /// Returns the most that the supplier can owe for a period.
    pub fn max_credit(&self) -> u128 {
        self.items.iter().map(|item| item.lowest.min(0).unsigned_abs()).fold(0, u128::saturating_add)
    }

    /// Checks what the contract cannot: that this is the offer's annex, and that the offer sums it up correctly.
    ///
    /// # Errors
    /// Returns a message that names the field that does not fit. No one should accept such an offer.
    pub fn check(&self, offer: &Offer) -> Result<(), String> {
        if self.items.len() != offer.itemCount as usize || self.root() != offer.annexRoot {
            return Err("the annex does not have the offer's annexRoot and itemCount".into());
        }
        let is_invalid = |item: &Item| usize::from(item.payee) >= offer.payees.len() || item.lowest > item.highest;
        if let Some(index) = self.items.iter().position(is_invalid) {
            return Err(format!("item {index} needs a payee of the offer, and lowest must not be above highest"));
        }
        if let Some(index) = self.items.iter().position(|item| !has_ordered_changes(item)) {
            return Err(format!(
                "item {index} needs its parameterChanges and sourceChanges in ascending order of time, \
                 and each source change must name one of its sources"
            ));
        }
        let charge = self.max_charge();
        let credit = self.max_credit();
        if charge.max(credit) >= 1 << 120 {
            return Err("the items' lowest and highest amounts must add up to less than 2^120".into());
        }
        if !offer.isConfidential && (charge, credit) != (offer.money.maxCharge, offer.money.maxCredit) {
            return Err(format!("the items need a maxCharge of {charge} and a maxCredit of {credit}"));
        }
        if !offer.is_public() && self.salt.is_zero() {
            return Err("the annex of a private or confidential agreement needs a random salt".into());
        }
        Ok(())
    }

    /// Encodes the annex for logs, for storage and for peers. DEFLATE (RFC 1951) removes what the items share.
    ///
    /// # Errors
    /// Returns a message that names the limit that the annex exceeds.
    pub fn encode(&self) -> Result<Vec<u8>, String> {
        self.encode_changes(&Self::default())
    }

    /// Encodes the annex for the logs of an amendment. An item that is the same in `base` becomes an empty record.
    ///
    /// # Errors
    /// Returns a message that names the limit that the annex exceeds.
    pub fn encode_changes(&self, base: &Self) -> Result<Vec<u8>, String> {
        at_most("items", self.items.len(), ITEMS_MAX)?;
        at_most("bytes before compression", self.plain_bytes(), ANNEX_PLAIN_BYTES_MAX)?;
        let mut plain = [&[VERSION], self.salt.as_slice()].concat();
        put_record(&mut plain, self.details.as_bytes())?;
        for (index, item) in self.items.iter().enumerate() {
            let is_unchanged = base.items.get(index) == Some(item);
            put_record(&mut plain, &if is_unchanged { Vec::new() } else { item.abi_encode() })?;
        }
        let encoded = compress_to_vec(&plain, COMPRESSION_LEVEL);
        at_most("bytes", encoded.len(), ANNEX_BYTES_MAX).map(|()| encoded)
    }

    /// Decodes untrusted bytes with bounded memory. Call [`Self::check`] on the result.
    ///
    /// # Errors
    /// Returns a message if the bytes are malformed or exceed a limit.
    pub fn decode(encoded: &[u8]) -> Result<Self, String> {
        Self::decode_changes(&Self::default(), encoded)
    }

    /// Decodes what an amendment has published, and takes the unchanged items from `base`, which it replaces.
    ///
    /// # Errors
    /// Returns a message if the bytes are malformed, or if they or the whole annex exceed a limit.
    pub fn decode_changes(base: &Self, encoded: &[u8]) -> Result<Self, String> {
        at_most("bytes", encoded.len(), ANNEX_BYTES_MAX)?;
        let plain = decompress_to_vec_with_limit(encoded, ANNEX_PLAIN_BYTES_MAX).ok();
        let annex = plain.and_then(|plain| Self::parse(base, &plain)).ok_or("the annex is malformed or too large")?;
        // Otherwise the annex could grow by the limit with each amendment.
        at_most("bytes before compression", annex.plain_bytes(), ANNEX_PLAIN_BYTES_MAX).map(|()| annex)
    }

    /// Returns the size of the whole annex before its compression.
    fn plain_bytes(&self) -> usize {
        let records = self.items.iter().map(Item::abi_encoded_size).chain([self.details.len()]);
        records.map(|bytes| bytes.saturating_add(LENGTH_BYTES)).fold(HEADER_BYTES, usize::saturating_add)
    }

    fn parse(base: &Self, plain: &[u8]) -> Option<Self> {
        let (salt, mut rest) = plain.strip_prefix(&[VERSION])?.split_first_chunk::<32>()?;
        let details = String::from_utf8(take_record(&mut rest)?.to_vec()).ok()?;
        let mut items = Vec::new();
        while !rest.is_empty() && items.len() < ITEMS_MAX {
            let record = take_record(&mut rest)?;
            items.push(match record {
                [] => base.items.get(items.len())?.clone(),
                // Overlapping offsets could make an item much larger than its record.
                _ => Item::abi_decode_validate(record).ok().filter(|item| item.abi_encode() == record)?,
            });
        }
        rest.is_empty().then_some(Self { salt: B256::new(*salt), details, items })
    }
}

/// Returns whether the changes of an item ascend, and leave no doubt about what applies at any time.
fn has_ordered_changes(item: &Item) -> bool {
    let mut replaced = BTreeSet::new();
    let is_distinct = |change: &SourceChange| {
        usize::from(change.source) < item.sources.len() && replaced.insert((change.source, change.time))
    };
    item.parameterChanges.is_sorted_by(|earlier, later| earlier.time < later.time)
        && item.sourceChanges.is_sorted_by_key(|change| change.time)
        && item.sourceChanges.iter().all(is_distinct)
}

fn put_record(output: &mut Vec<u8>, record: &[u8]) -> Result<(), String> {
    at_most("bytes in one item or in its details", record.len(), ITEM_BYTES_MAX)?;
    output.extend(u32::try_from(record.len()).unwrap_or(u32::MAX).to_be_bytes());
    output.extend_from_slice(record);
    Ok(())
}

fn take_record<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = input.split_first_chunk::<LENGTH_BYTES>()?;
    let (record, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    *input = rest;
    (record.len() <= ITEM_BYTES_MAX).then_some(record)
}

fn at_most(what: &str, count: usize, maximum: usize) -> Result<(), String> {
    if count > maximum {
        return Err(format!("the annex has {count} {what}, but can have at most {maximum}; split the agreement"));
    }
    Ok(())
}
