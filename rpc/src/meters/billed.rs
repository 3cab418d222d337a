//! [`BilledView`]: judges the history of a meter exactly as a total does.
use super::totals::Total;
use crate::{RpcError, api::Api, browse::events, events::missing_block};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::ITotals::{self, Meter, MeterExchanged, TotalApproved};
use pervade_semantics::counter::{Counter, Curve, Exchange, Reading, Register, Series, Tariff};
use std::{collections::BTreeSet, ops::Range};

/// A reading with what decides whether a total counts it.
pub(super) struct Sample {
    pub(super) device: B256,
    pub(super) reading: Reading,
    pub(super) mapping: B256,
    pub(super) is_signed: bool,
    pub(super) block: u64,
}

/// A total with the blocks whose readings count for it.
pub(super) struct BilledView {
    pub(super) total: Total,
    windows: Tariff,
    blocks: Range<u64>,
    /// The public sources that exchanges have added, each with the block from which it counts.
    added: Vec<(Meter, u64)>,
}

pub(super) const fn counter(register: &ITotals::Register) -> Counter {
    Counter { max_per_hour: register.maxPerHour, resolution: register.resolution, modulus: register.modulus }
}

/// Returns the first block from `low` on that is later than a Unix second, or else the next block.
fn block_after(api: &Api, mut low: u64, time: u64) -> Result<u64, RpcError> {
    let mut high = api.storage().head().number() + 1;
    while low < high {
        let middle = low.midpoint(high);
        let header = api.storage().header(middle)?.ok_or_else(|| missing_block(api.storage(), middle))?;
        (low, high) = if header.timestamp <= time { (middle + 1, high) } else { (low, middle) };
    }
    Ok(low)
}

impl BilledView {
    pub(super) fn new(api: &Api, measurement: u64, total: Total) -> Result<Self, RpcError> {
        let (topics, is_public) = ([Some(B256::from(U256::from(measurement)))], total.progress.arbiter.member == 0);
        let approved = events::<TotalApproved>(api, THINGS_ADDRESS, &topics)?.first().map_or(0, |it| it.block);
        let end = match total.progress.closedAt {
            0 => u64::MAX,
            time => block_after(api, approved, time)?,
        };
        let mut added = Vec::new();
        if is_public && !total.exchanges.is_empty() {
            let declared = events::<MeterExchanged>(api, THINGS_ADDRESS, &topics)?;
            added.extend(declared.into_iter().map(|it| (it.event.exchange.successor, it.block)));
            added.retain(|(source, _)| !total.meters.contains(source));
        }
        let (boundaries, max_gap) = (total.tariff.boundaries.clone(), total.tariff.maxGapSeconds.into());
        let registers = total.tariff.registers.iter().map(|it| Register {
            counter: counter(it),
            fallback_min: it.fallbackMin,
            fallback_max: it.fallbackMax,
            weights: it.weights.clone(),
        });
        let windows = Tariff { boundaries, max_gap, registers: registers.collect() };
        let start = if is_public { approved } else { 0 };
        Ok(Self { total, windows, blocks: start..end, added })
    }

    /// Returns the times whose readings decide about those in `times`: their windows, and one more on each side.
    pub(super) fn context(&self, times: &Range<u64>) -> Range<u64> {
        let (boundaries, all) = (&self.windows.boundaries, self.total.evidence());
        let before = boundaries.iter().rev().filter(|it| **it <= times.start).nth(1);
        let after = boundaries.iter().filter(|it| **it >= times.end).nth(1);
        before.map_or(all.start, |time| *time)..after.map_or(all.end, |time| time + 1)
    }

    /// Returns the curve of the meter as which a device has served, if the total bills that property, and the readings
    /// that it accepts. The samples must include those of the meter's other devices.
    pub(super) fn curve(&self, device: B256, property: B256, samples: &[Sample]) -> Option<(Curve, BTreeSet<Reading>)> {
        let ((meter, _), register) = (self.total.source(device)?, self.total.register(property)?);
        let exchanges = self.total.exchanges_of(meter).map(|(_, it)| Exchange {
            time: it.time,
            last: it.last[register],
            first: it.first[register],
            is_pinned: !it.successor.key.is_empty(),
        });
        let is_pinned = !self.total.sources().find(|(served, _)| *served == meter)?.1.key.is_empty();
        let (mut kept, mut all, mut from) =
            (Series { readings: Vec::new(), exchanges: exchanges.collect(), is_pinned }, Vec::new(), 0);
        for (index, (_, source)) in self.total.sources().filter(|(served, _)| *served == meter).enumerate() {
            let service = from..kept.exchanges.get(index).map_or(u64::MAX, |exchange| exchange.time);
            let added = self.added.iter().filter(|(added, _)| added == source).map(|(_, block)| *block).min();
            let counts = |it: &&Sample| {
                (it.device, it.mapping) == (source.device, self.total.terms.mappingId)
                    && (it.is_signed || source.key.is_empty())
                    && (added.unwrap_or(self.blocks.start)..self.blocks.end).contains(&it.block)
            };
            let own =
                Series { readings: samples.iter().filter(counts).map(|it| it.reading).collect(), ..Series::default() };
            let is_in_service = |reading: &Reading| service.contains(&reading.time);
            kept.readings.extend(self.windows.summarize(&own).readings.into_iter().filter(is_in_service));
            all.extend(own.readings.into_iter().filter(is_in_service));
            from = service.end;
        }
        let curve = self.windows.curve(&self.windows.registers[register], &kept, &all);
        let accepted = all.into_iter().filter(|reading| curve.rejected().binary_search(reading).is_err()).collect();
        Some((curve, accepted))
    }
}
