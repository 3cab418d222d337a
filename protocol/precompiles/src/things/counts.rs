//! Counts the readings of a public device by event time. `pervade_contracts::counts` has the layout.
//!
//! Counting never stops, even if the thing is transferred or registered again. Otherwise a bundle could show a reading
//! that was not counted in place of one that was.
use super::{Result, entry::Thing};
use crate::Frame;
use alloy_primitives::B256;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IThings::{countReadingsCall, countReadingsReturn},
    counts::{BUCKET_MS, Counting, bucket_slot, with_added},
};
use pervade_semantics::Observation;

pub(super) fn count_readings(frame: &mut Frame<'_>, call: countReadingsCall) -> Result<countReadingsReturn> {
    let thing = Thing::load_any(frame, call.thing)?;
    thing.check_owner(frame)?;
    thing.check_public(call.thing)?;
    start(frame, call.thing)?;
    Ok(countReadingsReturn {})
}

/// Counts the readings of a thing or fleet from the next block on, unless they are counted already.
fn start(frame: &mut Frame<'_>, name: B256) -> Result<()> {
    let mut thing = Thing::at(frame, name)?;
    let after_block = frame.call().block_number;
    let after_time = frame.call().block_timestamp;
    let counting = load(frame, name, &thing)?.unwrap_or(Counting { after_block, after_time, ..Counting::default() });
    frame.store(THINGS_ADDRESS, Counting::slot(name), counting.word())?;
    thing.set_counted(frame)
}

/// Returns the state of a thing's counts, or `None` at no cost if it is not counted.
fn load(frame: &mut Frame<'_>, name: B256, thing: &Thing) -> Result<Option<Counting>> {
    if !thing.is_counted() && !thing.settings().is_counted() {
        return Ok(None);
    }
    let mut stored = |name| frame.load(THINGS_ADDRESS, Counting::slot(name)).map(Counting::from_word);
    match (stored(name)?, thing.fleet().filter(|_| !thing.is_counted())) {
        (None, Some(fleet)) => stored(fleet),
        // Only an instance that was first enrolled in a counted fleet has the flag without the word.
        (own, _) => Ok(Some(own.unwrap_or_default())),
    }
}

/// Counts the observations that a thing has just emitted.
pub(super) fn add(frame: &mut Frame<'_>, name: B256, thing: &Thing, observations: &[Observation]) -> Result<()> {
    let block = frame.call().block_number;
    let Some(mut counting) = load(frame, name, thing)?.filter(|it| it.after_block < block) else { return Ok(()) };
    if observations.iter().any(|it| frame.is_block_time(it.time_ms)) {
        // After midnight, the reading needs the next day's slot. The range of buckets can change too.
        frame.add_headroom(2);
    }

    let first = Counting::slot(name);
    let mut buckets = Vec::from_iter(observations.iter().map(|it| it.time_ms / BUCKET_MS));
    buckets.sort_unstable();
    for same in buckets.chunk_by(u64::eq) {
        let bucket = same[0];
        let known = counting.buckets;
        let slot = bucket_slot(first, bucket);
        let word = frame.load(THINGS_ADDRESS, slot)?;
        frame.store(THINGS_ADDRESS, slot, with_added(word, bucket, same.len() as u64))?;
        let start = if known.is_empty() { bucket } else { known.start.min(bucket) };
        counting.buckets = start..known.end.max(bucket.saturating_add(1));
    }
    frame.store(THINGS_ADDRESS, first, counting.word())
}
