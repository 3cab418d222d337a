//! `pervade_getConsumption`, which returns the increases of counters per hour, day or month.
use super::{
    PAGE_TIME_MAX, Target,
    billed::{self, BilledView, Sample},
    periods::{Interval, boundaries},
    totals::Total,
};
use crate::{
    RpcError,
    api::Api,
    browse::instances,
    observations::{HistoryArguments, Search},
    params::{Arguments, Number64},
    private::PrivateView,
};
use alloy_primitives::{B256, U256};
use pervade_evm_ext::mapping;
use pervade_rpc_types::{ConsumptionPage, ConsumptionSeries, HistoryGap, PeriodConsumption, TrustLevel};
use pervade_semantics::{
    Property, TimeSource, ValueKind,
    counter::{Counter, Curve, Exchange, Quality, Reading, Series},
};
use pervade_storage::{Direction, IndexedObservation, ObservationOrder};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Instant,
};

/// The maximum number of meters per page.
const METERS_MAX: u64 = 256;
/// The number of observations beyond each end of the range that help to judge those inside.
const MARGIN: usize = 64;
/// The search for the next readings in the range.
const INSIDE: Search = Search {
    order: ObservationOrder::Time,
    direction: Direction::Forward,
    limit: 4_096,
    from_time_ms: None,
    shares: 1,
};
/// The longest time between two readings that is not a gap, unless a total says otherwise, in seconds.
const GAP_SECONDS: u64 = 3_600;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Query {
    source: Option<B256>,
    fleet: Option<B256>,
    property: Option<B256>,
    interval: Interval,
    time_zone: Option<String>,
    from_date: String,
    to_date: Option<String>,
    cursor: Option<B256>,
    limit: Option<Number64>,
}

pub(super) fn page(api: &Api, arguments: &Arguments<'_>) -> Result<ConsumptionPage, RpcError> {
    let (query, has_private_role, started): (Query, _, _) =
        (arguments.required(0)?, arguments.has_private_role(), Instant::now());
    let (now, zone) = (api.storage().head().header().timestamp, query.time_zone.as_deref().unwrap_or("UTC"));
    let local = boundaries(&query.from_date, query.to_date.as_deref(), now, query.interval, zone);
    let local = local.map_err(|reason| RpcError::argument(0, reason))?;
    let boundaries: Vec<_> = local.iter().map(|time| time.timestamp().as_second().unsigned_abs()).collect();
    let periods = local.windows(2).map(|pair| pair[0].strftime("%FT%H:%M%:z").to_string()).collect();
    let tenancy = arguments.tenancy.clone().unwrap_or(0..u64::MAX);
    let times = overlap(&(boundaries[0]..boundaries[boundaries.len() - 1]), &tenancy);
    if times.is_empty() {
        return Ok(ConsumptionPage { periods, ..ConsumptionPage::default() });
    }

    let target = Target::new(api, has_private_role, query.source, query.fleet)?;
    let limit = query.limit.map_or(METERS_MAX, |Number64(limit)| limit.clamp(1, METERS_MAX)) as usize;
    let devices: Vec<_> = match target.device {
        Some(device) => vec![device],
        None if target.is_private => {
            let view = PrivateView::open(api, has_private_role)?;
            view.check_reader(target.thing)?;
            view.store().devices(target.thing, query.cursor, limit + 1)?.iter().map(|device| device.tag).collect()
        }
        None => instances(api, target.thing)?.into_iter().filter(|device| Some(*device) > query.cursor).collect(),
    };
    let (page, property) = (ConsumptionPage { periods, ..ConsumptionPage::default() }, query.property);
    let mut run = Run { api, has_private_role, started, property, boundaries, times, totals: Vec::new(), page };
    for measurement in target.totals(api)? {
        run.check_time()?;
        let is_relevant = |total: &Total| devices.iter().take(limit).any(|device| total.source(*device).is_some());
        if let Some(total) = Total::load(api, measurement, &run.times)?.filter(is_relevant) {
            run.totals.push(BilledView::new(api, measurement, total)?);
        }
    }
    for (device, count) in devices.iter().zip(1..) {
        run.add(*device)?;
        if count < devices.len() && (count == limit || started.elapsed() > PAGE_TIME_MAX) {
            run.page.next = Some(*device);
            break;
        }
    }
    run.page.gaps = BTreeSet::from_iter(run.page.gaps).into_iter().collect();
    Ok(run.page)
}

/// One call in progress. Times are in Unix seconds.
struct Run<'a> {
    api: &'a Api,
    has_private_role: bool,
    started: Instant,
    property: Option<B256>,
    boundaries: Vec<u64>,
    times: Range<u64>,
    /// The totals that touch the range, newest first.
    totals: Vec<BilledView>,
    page: ConsumptionPage,
}

/// The readings of one meter with the same property, unit and scale.
#[derive(Default)]
struct Register {
    samples: Vec<Sample>,
    /// The number of observations in the range that cannot count.
    unusable: usize,
}

impl Register {
    /// Returns whether only an earlier reading can tell if the first increase is the end of a run of spurious zeros.
    fn rises_from_zero(&self) -> bool {
        let mut readings = self.samples.iter().map(|sample| sample.reading);
        readings.clone().min().is_some_and(|first| first.value == 0) && readings.any(|reading| reading.value > 0)
    }
}

/// The limits of a device's counter, and the time in which it has served as a meter.
struct Installation {
    counter: Counter,
    max_gap: u64,
    service: Range<u64>,
    exchanges: Vec<Exchange>,
}

fn overlap(one: &Range<u64>, other: &Range<u64>) -> Range<u64> {
    one.start.max(other.start)..one.end.min(other.end)
}

/// Returns the curve of readings that are in the order of their milliseconds, and those that it rejects. A curve sorts
/// the readings of one second by value, which would turn a fall into an increase.
fn validate(counter: &Counter, series: &Series) -> (Curve, BTreeSet<Reading>) {
    let (mut kept, mut rejected) = (series.clone(), BTreeSet::new());
    kept.readings.dedup_by(|later, earlier| {
        let is_fall = later.time == earlier.time && later.value < earlier.value;
        rejected.extend(is_fall.then_some(*later));
        is_fall
    });
    let curve = counter.curve(&kept);
    rejected.extend(curve.rejected());
    (curve, rejected)
}

impl Run<'_> {
    fn check_time(&self) -> Result<(), RpcError> {
        match self.started.elapsed() > self.api.limits.call_time_max {
            true => Err(RpcError::InvalidParams { reason: "the query takes too long; use a shorter range" }),
            false => Ok(()),
        }
    }

    /// Returns the first or the last observations of a device in a range of Unix milliseconds.
    fn nearest(
        &self,
        device: B256,
        properties: &[B256],
        times_ms: Range<u64>,
        direction: Direction,
    ) -> Result<Vec<IndexedObservation>, RpcError> {
        let arguments = HistoryArguments::of_device(self.has_private_role, device, properties, times_ms).retained();
        let found = arguments.history(self.api)?.search(Search { direction, limit: MARGIN, ..INSIDE })?;
        Ok(found.items.into_iter().map(|found| found.observation).collect())
    }

    /// Returns the named property, or else the counters, of the models that a device has used last.
    fn counters(&self, device: B256) -> Result<Vec<Property>, RpcError> {
        let newest = self.nearest(device, self.property.as_slice(), 0..self.times.end * 1_000, Direction::Backward)?;
        let mut found = Vec::new();
        for id in BTreeSet::from_iter(newest.iter().map(|found| found.record.mapping_id)) {
            let stored = mapping(self.api.spec(), self.api.storage().latest_view(), id)?;
            let all = stored.iter().flat_map(|stored| stored.mapping.model().properties());
            found.extend(all.filter(|it| self.property.map_or(it.is_counter, |named| named == it.id)).cloned());
        }
        Ok(found)
    }

    /// Visits the selected observations, and returns the gaps in that history.
    fn visit(
        &self,
        mut arguments: HistoryArguments,
        take: &mut impl FnMut(IndexedObservation),
    ) -> Result<Vec<HistoryGap>, RpcError> {
        let mut gaps = Vec::new();
        loop {
            self.check_time()?;
            let mut history = arguments.history(self.api)?;
            let found = history.search(INSIDE)?;
            found.items.into_iter().for_each(|found| take(found.observation));
            gaps.extend(history.coverage()?.gaps.into_iter().flatten());
            let Some(next) = found.next else { return Ok(gaps) };
            arguments = arguments.with_cursor(next);
        }
    }

    fn add(&mut self, device: B256) -> Result<(), RpcError> {
        let (counters, times, has_role) = (self.counters(device)?, self.times.clone(), self.has_private_role);
        let ids = Vec::from_iter(BTreeSet::from_iter(counters.iter().map(|property| property.id)));
        let select = |device: B256, times: Range<u64>| {
            HistoryArguments::of_device(has_role, device, &ids, times.start * 1_000..times.end * 1_000)
        };
        if ids.is_empty() {
            // Missing history must not look like a device without counters.
            let mut history = select(device, times).history(self.api)?;
            history.search(Search { limit: 1, ..INSIDE })?;
            self.page.gaps.extend(history.coverage()?.gaps.into_iter().flatten());
            return Ok(());
        }
        let mut registers = BTreeMap::<_, Register>::new();
        let insert = |registers: &mut BTreeMap<_, Register>,
                      IndexedObservation { block, record }: IndexedObservation| {
            let (time, is_signed) = (record.time_ms / 1_000, record.trust_level == TrustLevel::Device as u8);
            let is_usable = record.kind == ValueKind::Number as u8 && record.time_source != TimeSource::Fallback as u8;
            let position = counters.iter().position(|it| it.id == record.property).unwrap_or_default();
            let register = registers.entry((position, record.unit, record.exponent)).or_default();
            match u64::try_from(record.number) {
                Ok(value) if is_usable => {
                    let (reading, mapping) = (Reading { time, value }, record.mapping_id);
                    register.samples.push(Sample { device: record.source, reading, mapping, is_signed, block });
                }
                _ => register.unusable += usize::from(record.source == device && times.contains(&time)),
            }
        };
        let mut take = |found| insert(&mut registers, found);
        let mut wide = times.clone();
        for view in self.billing(device) {
            let context = view.context(&times);
            wide = wide.start.min(context.start)..wide.end.max(context.end);
            for other in view.total.devices_with(device).into_iter().filter(|other| *other != device) {
                self.visit(select(other, context.clone()).retained(), &mut take)?;
            }
        }
        for margin in [wide.start..times.start, times.end..wide.end].into_iter().filter(|it| !it.is_empty()) {
            self.visit(select(device, margin).retained(), &mut take)?;
        }
        self.nearest(device, &ids, wide.end * 1_000..u64::MAX, Direction::Forward)?.into_iter().for_each(&mut take);
        let gaps = self.visit(select(device, times.clone()), &mut take)?;
        self.page.gaps.extend(gaps);
        let mut before_ms = Some(wide.start * 1_000);
        while let Some(end_ms) = before_ms {
            self.check_time()?;
            let earlier = self.nearest(device, &ids, 0..end_ms, Direction::Backward)?;
            let oldest_ms = earlier.last().map(|found| found.record.time_ms).filter(|time_ms| *time_ms > 0);
            earlier.into_iter().rev().for_each(|found| insert(&mut registers, found));
            before_ms = oldest_ms.filter(|_| registers.values().any(Register::rises_from_zero));
        }
        for ((position, unit, exponent), register) in registers {
            let (property, iri) = (counters[position].id, Some(counters[position].iri.clone()));
            let (values, rejected) = self.consumption(device, property, &register);
            self.page.add(ConsumptionSeries { property, iri, unit, exponent, meters: 1, rejected, values });
        }
        Ok(())
    }

    /// Returns the totals that bill a device for a part of the range, newest first.
    fn billing(&self, device: B256) -> impl Iterator<Item = &BilledView> {
        self.totals.iter().filter(move |view| {
            view.total.source(device).is_some() && !overlap(&view.total.period(), &self.times).is_empty()
        })
    }

    /// Returns what the totals say about a device outside of their periods too. The limits of the newest one prevail.
    fn installation(&self, device: B256, property: B256) -> Installation {
        let (mut counter, mut max_gap, mut service) = (Counter::UNLIMITED, GAP_SECONDS, 0..u64::MAX);
        let mut exchanges = Vec::new();
        for BilledView { total, .. } in self.totals.iter().rev() {
            let Some(((meter, _), index)) = total.source(device).zip(total.register(property)) else { continue };
            (counter, max_gap) = (billed::counter(&total.tariff.registers[index]), total.tariff.maxGapSeconds.into());
            for (removed, exchange) in total.exchanges_of(meter) {
                match (removed == device, exchange.successor.device == device) {
                    (false, false) => continue,
                    (true, false) => service.end = exchange.time,
                    (false, true) if service.end == u64::MAX => service.start = exchange.time,
                    (_, true) => service.end = u64::MAX,
                }
                let exchange = Exchange {
                    time: exchange.time,
                    last: exchange.last[index],
                    first: exchange.first[index],
                    is_pinned: false,
                };
                if !exchanges.contains(&exchange) {
                    exchanges.push(exchange);
                }
            }
        }
        Installation { counter, max_gap, service, exchanges }
    }

    /// Returns the consumption in each period, and the number of readings that do not count.
    fn consumption(&self, device: B256, property: B256, register: &Register) -> (Vec<PeriodConsumption>, u64) {
        let Installation { counter, max_gap, service, exchanges } = self.installation(device, property);
        let own = register.samples.iter().filter(|it| it.device == device && service.contains(&it.reading.time));
        let series = Series { readings: own.map(|it| it.reading).collect(), exchanges, is_pinned: false };
        let ((unbilled, outliers), shown) = (validate(&counter, &series), overlap(&service, &self.times));
        let billed = self.billing(device).filter_map(|view| {
            view.curve(device, property, &register.samples)
                .map(|(curve, accepted)| (view.total.period(), curve, accepted))
        });
        let billed = Vec::from_iter(billed);
        let billed_at = |time: u64| billed.iter().find(|(period, ..)| period.contains(&time));
        let values = self.boundaries.windows(2).map(|pair| {
            let (mut rest, mut quantity, mut quality) =
                (overlap(&(pair[0]..pair[1]), &shown), U256::ZERO, Quality::Measured);
            while !rest.is_empty() {
                let ends = billed.iter().flat_map(|(period, ..)| [period.start, period.end]);
                let end = ends.filter(|end| *end > rest.start).fold(rest.end, u64::min);
                let curve = billed_at(rest.start).map_or(&unbilled, |(_, curve, _)| curve);
                let part = curve.consumption(rest.start..end, max_gap);
                (rest.start, quantity, quality) =
                    (end, quantity + U256::from(part.quantity), quality.max(part.quality));
            }
            let [estimated, doubtful] = [Quality::Estimated, Quality::Doubtful].map(|it| u64::from(quality == it));
            PeriodConsumption { quantity, estimated, doubtful }
        });
        let is_rejected = |it: &Reading| {
            shown.contains(&it.time)
                && series.exchanges.iter().all(|exchange| exchange.time != it.time)
                && billed_at(it.time).map_or_else(|| outliers.contains(it), |(.., accepted)| !accepted.contains(it))
        };
        let rejected = BTreeSet::from_iter(series.readings.iter().copied().filter(is_rejected));
        (values.collect(), (register.unusable + rejected.len()) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zero_is_rejected_with_whichever_neighbor_it_shares_a_second() {
        for times in [[5, 5, 5], [5, 5, 6], [5, 6, 6], [5, 6, 7]] {
            let readings = times.into_iter().zip([94_500, 0, 94_501]).map(|(time, value)| Reading { time, value });
            let series = Series { readings: readings.collect(), ..Series::default() };
            let (curve, rejected) = validate(&Counter::UNLIMITED, &series);
            assert_eq!(curve.consumption(0..10, GAP_SECONDS).quantity, 1, "{times:?}");
            assert_eq!(Vec::from_iter(rejected), [series.readings[1]]);
        }
    }
}
