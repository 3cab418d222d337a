//! Notices a device that has stopped reporting, by comparing its silence with its usual pauses.
use super::{PathBuilder, thing::Device};
use crate::HistoryError;
use pervade_host::clock::unix_seconds;
use pervade_rpc_types::{Part, sentence};
use std::collections::BTreeSet;

/// The shortest silence that is pointed out, in seconds.
const SILENCE_SECONDS_MIN: u64 = 300;
/// The number of its usual pauses for which a device may be silent.
const PAUSES_MAX: u64 = 3;
/// The number of the newest blocks with readings whose times are compared.
const BLOCKS_MAX: usize = 32;

/// Warns if a device has had no reading for much longer than usual.
pub(super) fn examine(path: &mut PathBuilder<'_>, device: &Device) -> Result<(), HistoryError> {
    let Some(readings) = &device.readings else { return Ok(()) };
    let storage = path.stores.storage();
    let blocks = BTreeSet::from_iter(readings.iter().map(|reading| reading.block));
    let mut arrivals = BTreeSet::new();
    for block in blocks.into_iter().rev().take(BLOCKS_MAX) {
        arrivals.extend(storage.header(block)?.map(|header| header.timestamp));
    }
    let measured = BTreeSet::from_iter(readings.iter().map(|reading| reading.record.time_ms / 1_000));

    // An idle development chain has no recent block, and its time can also be ahead of the clock.
    let now = unix_seconds().max(storage.head().header().timestamp);
    if let Some(seconds) = unusual_silence(&arrivals, &measured, now) {
        path.warn(sentence!(
            "it is silent: no reading has reached the chain for {}; unless it reports only changes, check its power \
             and its network",
            Part::duration(seconds / 60 * 60)
        ));
    }
    Ok(())
}

/// Returns the seconds since the last arrival, if they are unusually many. All times are Unix seconds.
///
/// A device can measure often and upload rarely, and one upload shows only how often it measures.
fn unusual_silence(arrivals: &BTreeSet<u64>, measured: &BTreeSet<u64>, now: u64) -> Option<u64> {
    let silence = now.saturating_sub(*arrivals.last()?);
    let usual = median_pause(arrivals).max(median_pause(measured));
    (silence > usual.saturating_mul(PAUSES_MAX).max(SILENCE_SECONDS_MIN)).then_some(silence)
}

/// Returns the median of the pauses between times, or zero if there is only one.
fn median_pause(times: &BTreeSet<u64>) -> u64 {
    let mut pauses = Vec::from_iter(times.iter().zip(times.iter().skip(1)).map(|(earlier, later)| later - earlier));
    pauses.sort_unstable();
    pauses.get(pauses.len() / 2).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns eleven times that end at 1,000,000.
    fn every(seconds: u64) -> BTreeSet<u64> {
        (0..=10).map(|index| 1_000_000 - index * seconds).collect()
    }

    #[test]
    fn silence_is_unusual_after_three_pauses_and_five_minutes() {
        let one_upload = BTreeSet::from([1_000_000]);
        for (arrivals, measured, longest) in [
            (every(10), every(10), 300),
            (every(900), every(900), 2_700),
            (every(86_400), every(900), 259_200),
            (one_upload.clone(), every(900), 2_700),
            (one_upload.clone(), one_upload, 300),
        ] {
            assert_eq!(unusual_silence(&arrivals, &measured, 1_000_000 + longest), None);
            assert_eq!(unusual_silence(&arrivals, &measured, 1_000_001 + longest), Some(longest + 1));
        }
    }

    #[test]
    fn an_earlier_outage_does_not_hide_the_next() {
        let mut times = every(10);
        times.insert(0);
        assert_eq!(unusual_silence(&times, &times, 1_000_420), Some(420));
    }
}
