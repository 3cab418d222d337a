//! `pervade_getConsumption`, which returns the increases of counters per hour, day or month.
use super::{
    PAGE_TIME_MAX, Target,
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
use pervade_rpc_types::{ConsumptionPage, ConsumptionSeries, PeriodConsumption, TrustLevel};
use pervade_semantics::{
    Property, TimeSource, ValueKind,
    counter::{Counter, Exchange, Quality, Reading, Series},
};
use pervade_storage::{Direction, ObservationOrder, ObservationRecord};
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
    let times = boundaries[0]..boundaries[boundaries.len() - 1];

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
        run.totals.extend(Total::load(api, measurement, &run.times)?);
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
    totals: Vec<Total>,
    page: ConsumptionPage,
}

/// The readings of one device with the same property, unit and scale.
#[derive(Default)]
struct Register {
    readings: Vec<Reading>,
    /// The number of observations in the range that cannot count.
    unusable: usize,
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
    ) -> Result<Vec<ObservationRecord>, RpcError> {
        let arguments = HistoryArguments::of_device(self.has_private_role, device, properties, times_ms).retained();
        let found = arguments.history(self.api)?.search(Search { direction, limit: MARGIN, ..INSIDE })?;
        Ok(found.items.into_iter().map(|found| found.observation.record).collect())
    }

    /// Returns the named property, or else the counters, of the models that a device has used last.
    fn counters(&self, device: B256) -> Result<Vec<Property>, RpcError> {
        let newest = self.nearest(device, self.property.as_slice(), 0..self.times.end * 1_000, Direction::Backward)?;
        let mut found = Vec::new();
        for id in BTreeSet::from_iter(newest.iter().map(|record| record.mapping_id)) {
            let stored = mapping(self.api.spec(), self.api.storage().latest_view(), id)?;
            let all = stored.iter().flat_map(|stored| stored.mapping.model().properties());
            found.extend(all.filter(|it| self.property.map_or(it.is_counter, |named| named == it.id)).cloned());
        }
        Ok(found)
    }

    fn add(&mut self, device: B256) -> Result<(), RpcError> {
        let (counters, times_ms) = (self.counters(device)?, self.times.start * 1_000..self.times.end * 1_000);
        let ids = Vec::from_iter(BTreeSet::from_iter(counters.iter().map(|property| property.id)));
        let mut arguments = HistoryArguments::of_device(self.has_private_role, device, &ids, times_ms.clone());
        if ids.is_empty() {
            // Missing history must not look like a device without counters.
            let mut history = arguments.history(self.api)?;
            history.search(Search { limit: 1, ..INSIDE })?;
            self.page.gaps.extend(history.coverage()?.gaps.into_iter().flatten());
            return Ok(());
        }
        let totals = Vec::from_iter(self.totals.iter().filter_map(|total| Some((total, total.source(device)?))));
        let mut registers = BTreeMap::<_, Register>::new();
        let mut take = |record: ObservationRecord| {
            let time = record.time_ms / 1_000;
            let terms = totals
                .iter()
                .find(|(total, _)| total.period().contains(&time) && total.register(record.property).is_some());
            let is_usable = record.kind == ValueKind::Number as u8
                && record.time_source != TimeSource::Fallback as u8
                && terms.is_none_or(|(total, (_, meter))| {
                    total.terms.mappingId == record.mapping_id
                        && (meter.key.is_empty() || record.trust_level == TrustLevel::Device as u8)
                });
            let position = counters.iter().position(|it| it.id == record.property).unwrap_or_default();
            let register = registers.entry((position, record.unit, record.exponent)).or_default();
            match u64::try_from(record.number) {
                Ok(value) if is_usable => register.readings.push(Reading { time, value }),
                _ => register.unusable += usize::from(times_ms.contains(&record.time_ms)),
            }
        };
        self.nearest(device, &ids, 0..times_ms.start, Direction::Backward)?.into_iter().for_each(&mut take);
        self.nearest(device, &ids, times_ms.end..u64::MAX, Direction::Forward)?.into_iter().for_each(&mut take);
        loop {
            self.check_time()?;
            let mut history = arguments.history(self.api)?;
            let found = history.search(INSIDE)?;
            found.items.into_iter().for_each(|found| take(found.observation.record));
            self.page.gaps.extend(history.coverage()?.gaps.into_iter().flatten());
            let Some(next) = found.next else { break };
            arguments = arguments.with_cursor(next);
        }
        for ((position, unit, exponent), register) in registers {
            let (property, iri) = (counters[position].id, Some(counters[position].iri.clone()));
            let (values, rejected) = self.consumption(device, property, register);
            self.page.add(ConsumptionSeries { property, iri, unit, exponent, meters: 1, rejected, values });
        }
        Ok(())
    }

    /// Returns the consumption in each period, and the number of readings that do not count.
    fn consumption(&self, device: B256, property: B256, register: Register) -> (Vec<PeriodConsumption>, u64) {
        let mut series = Series { readings: register.readings, exchanges: Vec::new() };
        let (mut counter, mut max_gap, mut service) = (Counter::UNLIMITED, GAP_SECONDS, 0..u64::MAX);
        // The limits of the newest total prevail.
        for total in self.totals.iter().rev() {
            let Some(((meter, _), index)) = total.source(device).zip(total.register(property)) else { continue };
            let limits = &total.tariff.registers[index];
            counter =
                Counter { max_per_hour: limits.maxPerHour, resolution: limits.resolution, modulus: limits.modulus };
            max_gap = total.tariff.maxGapSeconds.into();
            for (removed, exchange) in total.exchanges_of(meter) {
                match (removed == device, exchange.successor.device == device) {
                    (false, false) => continue,
                    (true, false) => service.end = exchange.time,
                    (false, true) if service.end == u64::MAX => service.start = exchange.time,
                    (_, true) => service.end = u64::MAX,
                }
                let exchange =
                    Exchange { time: exchange.time, last: exchange.last[index], first: exchange.first[index] };
                if !series.exchanges.contains(&exchange) {
                    series.exchanges.push(exchange);
                }
            }
        }
        series.readings.retain(|reading| service.contains(&reading.time));
        let curve = counter.curve(&series);
        let values = self.boundaries.windows(2).map(|pair| {
            let period = pair[0].max(service.start)..pair[1].min(service.end);
            if period.is_empty() {
                return PeriodConsumption::default();
            }
            let found = curve.consumption(period, max_gap);
            let [estimated, doubtful] =
                [Quality::Estimated, Quality::Doubtful].map(|it| u64::from(found.quality == it));
            PeriodConsumption { quantity: U256::from(found.quantity), estimated, doubtful }
        });
        let is_reported = |it: &&Reading| {
            self.times.contains(&it.time) && series.exchanges.iter().all(|exchange| exchange.time != it.time)
        };
        (values.collect(), (register.unusable + curve.rejected().iter().filter(is_reported).count()) as u64)
    }
}
