//! Describes the periods for which a response can lack messages.
use alloy_primitives::{B256, U64};
use pervade_contracts::private::{DAY_SECONDS, SparedDays, Tombstone};
use pervade_rpc_types::{GapReason, HistoryGap};
use std::ops::Range;

/// The maximum number of gaps in a response. If there are more, each reason gets one gap that spans all of its own.
const GAPS_MAX: usize = 64;

pub(super) fn gap(reason: GapReason, device: Option<B256>, times_ms: Range<u64>) -> HistoryGap {
    HistoryGap { reason, device, from_time_ms: U64::from(times_ms.start), to_time_ms: U64::from(times_ms.end) }
}

/// Returns the days that a tombstone erases from the selected devices, or from any device if there are none.
pub(super) fn erased_by(tombstone: &Tombstone, exceptions: &[SparedDays], devices: &[B256]) -> Vec<HistoryGap> {
    let start_ms = |day: u64| day * DAY_SECONDS * 1_000;
    let end_ms = start_ms(u64::from(tombstone.lastDay) + 1);
    let differs_by_device = tombstone.device.is_zero() && exceptions.iter().any(|it| devices.contains(&it.device));
    let tags = if differs_by_device { devices } else { std::slice::from_ref(&tombstone.device) };

    let mut gaps = Vec::new();
    for &tag in tags {
        let device = (!tag.is_zero()).then_some(tag);
        let mut kept = Vec::from_iter(exceptions.iter().filter(|spared| spared.is_for(tag)));
        kept.sort_by_key(|spared| spared.firstDay);
        let mut from_ms = start_ms(tombstone.firstDay.into());
        for spared in kept {
            gaps.push(gap(GapReason::Erased, device, from_ms..end_ms.min(start_ms(spared.firstDay.into()))));
            from_ms = from_ms.max(start_ms(u64::from(spared.lastDay) + 1));
        }
        gaps.push(gap(GapReason::Erased, device, from_ms..end_ms));
    }
    gaps.retain(|gap| gap.from_time_ms < gap.to_time_ms);
    gaps
}

/// Limits gaps to a period, merges those that touch, and limits their number.
pub(super) fn summarize(mut gaps: Vec<HistoryGap>, times_ms: &Range<u64>) -> Vec<HistoryGap> {
    for gap in &mut gaps {
        gap.from_time_ms = gap.from_time_ms.max(U64::from(times_ms.start));
        gap.to_time_ms = gap.to_time_ms.min(U64::from(times_ms.end));
    }
    gaps.retain(|gap| gap.from_time_ms < gap.to_time_ms);
    let merge = |gaps: &mut Vec<HistoryGap>, is_forced: bool| {
        gaps.sort_unstable();
        gaps.dedup_by(|next, kept| {
            let is_alike = (next.reason, next.device) == (kept.reason, kept.device);
            let is_merged = is_alike && (is_forced || next.from_time_ms <= kept.to_time_ms);
            if is_merged {
                kept.to_time_ms = kept.to_time_ms.max(next.to_time_ms);
            }
            is_merged
        });
    };
    merge(&mut gaps, false);
    if gaps.len() > GAPS_MAX {
        gaps.iter_mut().for_each(|gap| gap.device = None);
        merge(&mut gaps, true);
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spared_days_are_no_gap_for_their_device() {
        let [held, other] = [1, 2].map(B256::repeat_byte);
        let spared = [
            SparedDays { device: B256::ZERO, firstDay: 8, lastDay: u32::MAX },
            SparedDays { device: held, firstDay: 3, lastDay: 4 },
        ];
        let tombstone = Tombstone { firstDay: 1, lastDay: 9, ..Tombstone::default() };
        let days = |device, first: u64, end: u64| gap(GapReason::Erased, device, first * 86_400_000..end * 86_400_000);
        assert_eq!(erased_by(&tombstone, &spared, &[held]), [days(Some(held), 1, 3), days(Some(held), 5, 8)]);
        assert_eq!(erased_by(&tombstone, &spared, &[other]), [days(None, 1, 8)]);
    }

    #[test]
    fn gaps_are_clipped_merged_and_widened_beyond_the_limit() {
        let erased = |times_ms| gap(GapReason::Erased, None, times_ms);
        let other = gap(GapReason::Fetching, None, 15..25);
        let gaps = vec![erased(20..30), other, erased(0..20), erased(31..99), erased(50..60), erased(90..99)];
        assert_eq!(summarize(gaps, &(10..90)), [other, erased(10..30), erased(31..90)]);
        let separate = |count: usize| Vec::from_iter((0..count as u64).map(|index| erased(2 * index..2 * index + 1)));
        assert_eq!(summarize(separate(GAPS_MAX), &(0..999)), separate(GAPS_MAX));
        assert_eq!(summarize(separate(GAPS_MAX + 1), &(0..999)), [erased(0..2 * GAPS_MAX as u64 + 1)]);
    }
}
