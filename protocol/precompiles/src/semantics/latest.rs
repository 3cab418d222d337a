//! Stores and reads the latest values of a source and subject. Each generation of a thing has its own, so a new owner
//! never sees the values that the previous one has published.
//!
//! ```text
//! +16 p           the words of page p, which holds properties 8 p to 8 p + 7 of the model (see `page`)
//! +128 + 2 i      the data of Text or Bytes property i, if it has at most 31 bytes
//! +128 + 2 i + 1  the blob hash of longer data
//! ```
//!
//! A page uses as many words as its values need. A typical message therefore writes one slot.
//!
//! A value is stored under the revision of the model that has added its property, where all later revisions find it.
use super::{
    ISemantics, LATEST, models,
    observations::to_abi,
    page::{PAGE_PROPERTIES, PAGE_WORDS_MAX, Page, PageEntry, Stamp},
};
use crate::{
    Frame, PrecompileError,
    error::no_value,
    slots::{INLINE_BYTES_MAX, offset},
    things::latest_generation,
};
use alloy_primitives::{B256, I256, U256};
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_semantics::{Observation, Property, TimeSource, ValueKind, limits::PROPERTIES_MAX};

/// The offset of the first data slot.
const DATA: usize = PROPERTIES_MAX.div_ceil(PAGE_PROPERTIES) * PAGE_WORDS_MAX;

/// The distance between the values of two generations, in slots.
const GENERATION_SLOTS: u64 = 1 << 16;

/// The latest values of one source, subject and model.
pub(super) struct LatestValues<'a> {
    slot: U256,
    properties: &'a [Property],
}

/// The identity of a [`LatestValues`].
#[derive(Clone, Copy)]
pub(crate) struct LatestKey {
    pub(crate) source: B256,
    /// The generation of a thing, or zero if the source is a contract.
    pub(crate) generation: u64,
    pub(crate) subject: B256,
    pub(crate) model: B256,
}

/// The times of the latest values that a payload has found, as subject, property and Unix milliseconds. Values that are
/// dated in the future are left out.
pub(crate) type PreviousTimes = Vec<([B256; 2], u64)>;

impl<'a> LatestValues<'a> {
    /// Locates the values. `properties` are those that the key's model has added.
    pub(super) fn at(
        frame: &mut Frame<'_>,
        key: LatestKey,
        properties: &'a [Property],
    ) -> Result<Self, PrecompileError> {
        let hash = frame.key([key.source.0, key.subject.0, key.model.0].as_flattened())?;
        let slot = offset(frame.mapping(LATEST, hash)?, key.generation.saturating_mul(GENERATION_SLOTS));
        Ok(Self { slot, properties })
    }

    /// Stores the newest observation of each property, unless the stored value is newer still.
    ///
    /// A stored value that is dated in the future is always replaced. Otherwise a wrong clock could hide all readings
    /// until that time.
    ///
    /// Devices send their newest value first, so the first of several observations with the same time wins.
    pub(super) fn update(
        &self,
        frame: &mut Frame<'_>,
        observations: &[&Observation],
        trust_level: u8,
        previous: &mut PreviousTimes,
    ) -> Result<(), PrecompileError> {
        let mut newest: Vec<Option<&Observation>> = vec![None; self.properties.len()];
        for observation in observations {
            let Some(known) = self.index_of(observation.property).and_then(|index| newest.get_mut(index)) else {
                continue;
            };
            if known.is_none_or(|known| known.time_ms < observation.time_ms) {
                *known = Some(observation);
            }
        }
        for (number, newest) in newest.chunks(PAGE_PROPERTIES).enumerate() {
            if newest.iter().any(Option::is_some) {
                self.update_page(frame, number, newest, trust_level, previous)?;
            }
        }
        Ok(())
    }

    fn update_page(
        &self,
        frame: &mut Frame<'_>,
        number: usize,
        newest: &[Option<&Observation>],
        trust_level: u8,
        previous: &mut PreviousTimes,
    ) -> Result<(), PrecompileError> {
        let before = self.load_words(frame, number)?;
        let mut page = Page::decode(&before, self.properties_of(number));
        let first = number.saturating_mul(PAGE_PROPERTIES);
        let now_ms = frame
            .call()
            .block_timestamp
            .saturating_mul(1_000)
            .saturating_add(frame.rules().limits.observed_ahead_ms_max);

        for ((entry, observation), index) in page.entries.iter_mut().zip(newest).zip(first..) {
            let Some(observation) = observation else { continue };

            // A stored time that is too far ahead counts as unknown, so that it cannot block newer readings.
            let known_ms = entry.map(|known| known.stamp.time_ms).filter(|known_ms| *known_ms <= now_ms);
            previous.extend(known_ms.map(|known_ms| ([observation.subject, observation.property], known_ms)));
            if known_ms > Some(observation.time_ms) {
                continue;
            }
            let mut number = observation.number;
            if has_data(observation.kind) {
                self.store_data(frame, index, entry.map_or(0, data_length), &observation.data)?;
                number = I256::try_from(observation.data.len()).unwrap_or_default();
            }
            let stamp = Stamp { time_ms: observation.time_ms, time_source: observation.time_source as u8, trust_level };
            *entry = Some(PageEntry { stamp, number });
        }

        // The distance between the block's time and an older value takes more bytes later, which can add a word.
        let words = page.encode(self.properties_of(number));
        let is_moving = newest.iter().flatten().any(|it| frame.is_block_time(it.time_ms));
        let has_other_time = page.entries.iter().flatten().any(|it| !frame.is_block_time(it.stamp.time_ms));
        let slots_max = if is_moving && has_other_time { words.len().saturating_add(1) } else { 0 };

        // Surplus words are not cleared, so a page that grows and shrinks pays for each new slot only once.
        frame.with_headroom(slots_max as u64, |frame| {
            for (position, word) in words.into_iter().enumerate() {
                if before.get(position) != Some(&word) {
                    frame.store(SEMANTICS_ADDRESS, self.word_slot(number, position), word.into())?;
                }
            }
            Ok(())
        })
    }

    fn store_data(&self, frame: &mut Frame<'_>, index: usize, was: usize, data: &[u8]) -> Result<(), PrecompileError> {
        let old_slot = self.data_slot(index, was);
        let slot = self.data_slot(index, data.len());
        if was > 0 && old_slot != slot {
            frame.store(SEMANTICS_ADDRESS, old_slot, U256::ZERO)?;
        }
        if was > 0 || !data.is_empty() {
            frame.store_value(SEMANTICS_ADDRESS, slot, data)?;
        }
        Ok(())
    }

    /// Returns the entry of the property at `index`, or reverts with `NoValue`.
    fn entry(&self, frame: &mut Frame<'_>, index: usize) -> Result<PageEntry, PrecompileError> {
        let number = index / PAGE_PROPERTIES;
        let page = Page::decode(&self.load_words(frame, number)?, self.properties_of(number));
        page.entries.get(index % PAGE_PROPERTIES).copied().flatten().ok_or_else(no_value)
    }

    fn load_words(&self, frame: &mut Frame<'_>, page: usize) -> Result<Vec<B256>, PrecompileError> {
        let first = B256::from(frame.load(SEMANTICS_ADDRESS, self.word_slot(page, 0))?);
        let mut words = Vec::with_capacity(Page::words(first));
        words.push(first);
        for position in 1..Page::words(first) {
            words.push(frame.load(SEMANTICS_ADDRESS, self.word_slot(page, position))?.into());
        }
        Ok(words)
    }

    fn index_of(&self, property: B256) -> Option<usize> {
        self.properties.iter().position(|known| known.id == property)
    }

    fn properties_of(&self, page: usize) -> &'a [Property] {
        self.properties.chunks(PAGE_PROPERTIES).nth(page).unwrap_or_default()
    }

    fn word_slot(&self, page: usize, position: usize) -> U256 {
        offset(self.slot, page.saturating_mul(PAGE_WORDS_MAX).saturating_add(position) as u64)
    }

    /// Returns the slot for data of this length.
    ///
    /// Blob hashes have their own slot. Otherwise an attacker could craft a short value that equals the hash of a long
    /// one. Writing that hash would then leave the slot unchanged, and the blob would not be persisted.
    fn data_slot(&self, index: usize, length: usize) -> U256 {
        let position = index.saturating_mul(2).saturating_add(usize::from(length > INLINE_BYTES_MAX));
        offset(self.slot, DATA.saturating_add(position) as u64)
    }
}

fn has_data(kind: ValueKind) -> bool {
    matches!(kind, ValueKind::Text | ValueKind::Bytes)
}

fn data_length(entry: PageEntry) -> usize {
    entry.number.into_raw().saturating_to()
}

/// Finds the revision of the key's model that has added a property. Returns its key, and the properties that it has
/// added. A model that is not defined has none, and so no values.
fn locate(
    frame: &mut Frame<'_>,
    key: LatestKey,
    property: B256,
) -> Result<(LatestKey, Vec<Property>), PrecompileError> {
    let Some(found) = models::find(frame, key.model)? else { return Ok((key, Vec::new())) };
    for (model, added) in found.lineage.revisions().zip(found.definition.revisions()) {
        if added.iter().any(|known| known.id == property) {
            return Ok((LatestKey { model, ..key }, added.to_vec()));
        }
    }
    Ok((key, Vec::new()))
}

/// Returns the Unix millisecond of a property's stored value, even if its source has stopped keeping latest values.
pub(crate) fn latest_time_ms(
    frame: &mut Frame<'_>,
    key: LatestKey,
    property: B256,
) -> Result<Option<u64>, PrecompileError> {
    let (key, properties) = locate(frame, key, property)?;
    let values = LatestValues::at(frame, key, &properties)?;
    match values.index_of(property).map(|index| values.entry(frame, index)) {
        Some(Ok(entry)) => Ok(Some(entry.stamp.time_ms)),
        None | Some(Err(PrecompileError::Revert(_))) => Ok(None),
        Some(Err(error)) => Err(error),
    }
}

pub(super) fn value(
    frame: &mut Frame<'_>,
    call: ISemantics::latestCall,
) -> Result<ISemantics::Observation, PrecompileError> {
    let generation = latest_generation(frame, call.source)?;
    let key = LatestKey { source: call.source, generation, subject: call.subject, model: call.model };
    let (key, properties) = locate(frame, key, call.property)?;
    let values = LatestValues::at(frame, key, &properties)?;
    let index = values.index_of(call.property).ok_or_else(no_value)?;
    let property = properties.get(index).ok_or_else(no_value)?;
    let entry = values.entry(frame, index)?;
    let (number, data) = if has_data(property.kind) {
        let length = data_length(entry);
        (I256::ZERO, frame.load_value(SEMANTICS_ADDRESS, values.data_slot(index, length), length)?.to_vec())
    } else {
        (entry.number, Vec::new())
    };
    Ok(to_abi(Observation {
        subject: call.subject,
        property: call.property,
        kind: property.kind,
        number,
        exponent: property.value_exponent(),
        data,
        unit: property.unit.clone(),
        time_ms: entry.stamp.time_ms,
        time_source: *TimeSource::ALL.get(usize::from(entry.stamp.time_source)).ok_or_else(no_value)?,
    }))
}

pub(super) fn trust_level(
    frame: &mut Frame<'_>,
    call: ISemantics::trustLevelOfCall,
) -> Result<ISemantics::TrustLevel, PrecompileError> {
    let generation = latest_generation(frame, call.source)?;
    let key = LatestKey { source: call.source, generation, subject: call.subject, model: call.model };
    let (key, properties) = locate(frame, key, call.property)?;
    let values = LatestValues::at(frame, key, &properties)?;
    let entry = values.entry(frame, values.index_of(call.property).ok_or_else(no_value)?)?;
    ISemantics::TrustLevel::try_from(entry.stamp.trust_level).map_err(|_| no_value())
}
