//! Computes the increases of counters per hour, day or month.
use super::{
    Installation, Installations, MeterRules,
    periods::{Interval, boundaries},
};
use crate::{
    HistoryError, HistoryStores,
    browse::instances,
    filters::{check_sources_and_fleets, fleet_as_source},
    observations::{HistoryQuery, Search},
    private::{PrivateView, Selection, latest_state},
};
use alloy_primitives::B256;
use pervade_evm_ext::mapping;
use pervade_readings::series::Reading;
use pervade_rpc_types::{ConsumptionPage, ConsumptionSeries, HistoryGap, TrustLevel};
use pervade_semantics::{Property, TimeSource, ValueKind};
use pervade_storage::{Direction, IndexedObservation, ObservationFilter, ObservationOrder};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::{Duration, Instant},
};

/// The maximum number of meters per page.
const METERS_MAX: u64 = 256;
/// The time after which a page ends with the current meter.
const PAGE_TIME_MAX: Duration = Duration::from_secs(1);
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

/// The meters and the periods of a query.
pub struct ConsumptionQuery {
    /// One device. A query has either this or a fleet.
    pub source: Option<B256>,
    /// A public or private fleet, whose devices are added up.
    pub fleet: Option<B256>,
    /// The property. The default is every counter.
    pub property: Option<B256>,
    /// The length of a period.
    pub interval: Interval,
    /// The IANA name of the time zone. The default is UTC.
    pub time_zone: Option<String>,
    /// The first local date, such as `2026-10-01`.
    pub from_date: String,
    /// The first local date after the range. The default is the day after the head's.
    pub to_date: Option<String>,
    /// The last device of the previous page.
    pub cursor: Option<B256>,
    /// The most meters on the page.
    pub limit: Option<u64>,
    /// Whether the client may read the private store.
    pub has_private_role: bool,
    /// The Unix seconds to which a customer is limited.
    pub tenancy: Option<Range<u64>>,
}

/// Returns the consumption of a page of meters.
pub fn consumption(
    stores: &HistoryStores,
    rules: &dyn MeterRules,
    query: &ConsumptionQuery,
) -> Result<ConsumptionPage, HistoryError> {
    let has_private_role = query.has_private_role;
    let started = Instant::now();
    let now = stores.storage().head().header().timestamp;
    let zone = query.time_zone.as_deref().unwrap_or("UTC");
    let local = boundaries(&query.from_date, query.to_date.as_deref(), now, query.interval, zone);
    let local = local.map_err(|reason| HistoryError::argument(0, reason))?;
    let boundaries: Vec<_> = local.iter().map(|time| time.timestamp().as_second().unsigned_abs()).collect();
    let periods = local.windows(2).map(|pair| pair[0].strftime("%FT%H:%M%:z").to_string()).collect();
    let tenancy = query.tenancy.clone().unwrap_or(0..u64::MAX);
    let times = overlap(&(boundaries[0]..boundaries[boundaries.len() - 1]), &tenancy);
    let is_withheld = |index: &usize| overlap(&(boundaries[*index]..boundaries[index + 1]), &tenancy).is_empty();
    let withheld = (0..boundaries.len() - 1).filter(is_withheld).collect();
    let page = ConsumptionPage { periods, withheld, ..ConsumptionPage::default() };
    if times.is_empty() {
        return Ok(page);
    }

    let name = query.source.xor(query.fleet);
    let name = name.ok_or_else(|| HistoryError::argument(0, "either a source or a fleet is required"))?;
    check_sources_and_fleets(stores, 0, query.source.as_slice(), query.fleet.as_slice(), has_private_role)?;
    // As a source, a private fleet would be one meter with the readings of all devices.
    if query.source.is_some() && latest_state(stores).stream(name)?.is_some_and(|stream| stream.isFleet) {
        return Err(fleet_as_source(0, name));
    }

    let names = ObservationFilter { sources: vec![name], ..ObservationFilter::default() };
    let limit = query.limit.map_or(METERS_MAX, |limit| limit.clamp(1, METERS_MAX)) as usize;
    let devices: Vec<_> = match query.source {
        Some(device) => vec![device],
        None if Selection::of(stores, &names, has_private_role, false)?.is_some() => {
            let view = PrivateView::open(stores, has_private_role)?;
            view.check_reader(name)?;
            view.store().devices(name, query.cursor, limit + 1)?.iter().map(|device| device.tag).collect()
        }
        None => instances(stores, name)?.into_iter().filter(|device| Some(*device) > query.cursor).collect(),
    };
    let property = query.property;
    let installations = rules.installations(has_private_role, name, &devices[..limit.min(devices.len())], &times)?;
    let mut run = Run { installations, rules, stores, has_private_role, started, property, boundaries, times, page };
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
    stores: &'a HistoryStores,
    rules: &'a dyn MeterRules,
    has_private_role: bool,
    started: Instant,
    property: Option<B256>,
    boundaries: Vec<u64>,
    times: Range<u64>,
    installations: Installations,
    page: ConsumptionPage,
}

/// The observations of a device that count.
#[derive(Clone, Copy)]
struct Meter {
    device: B256,
    /// Whether the device has no counter under its own name, as when an envelope names it by its EUI.
    has_other_subjects: bool,
}

impl Meter {
    fn select(self, has_private_role: bool, properties: &[B256], times_ms: Range<u64>) -> HistoryQuery {
        let own = HistoryQuery::of_device(has_private_role, self.device, properties, times_ms);
        if self.has_other_subjects { own.with_any_subject() } else { own }
    }
}

/// The readings of one subject with the same property, unit and scale.
#[derive(Default)]
struct Register {
    /// The flags of each reading, by its Unix millisecond and its value.
    readings: BTreeMap<(u64, u64), u8>,
    /// The number of observations in the range that cannot count.
    unusable: usize,
}

impl Register {
    /// Returns whether only an earlier reading can tell if the first increase is the end of a run of spurious zeros.
    fn rises_from_zero(&self) -> bool {
        let mut values = self.readings.keys().map(|(_, value)| *value);
        values.next() == Some(0) && values.any(|value| value > 0)
    }

    /// Returns the readings of a time of service, with the values that its exchanges declare.
    fn series(&self, installation: &Installation) -> Vec<Reading> {
        let all = self.readings.iter().map(|(&(time_ms, value), &flags)| Reading {
            time: time_ms / 1_000,
            value: value.into(),
            flags,
        });
        // A reading in the very second of an exchange could be from either meter.
        let counts =
            |it: &Reading| installation.service.contains(&it.time) && !installation.exchanges.contains_key(&it.time);
        let mut series = Vec::from_iter(all.filter(counts));
        series.extend(installation.exchanges.iter().flat_map(|(time, exchange)| exchange.readings(*time)));
        series.sort_by_key(|it| it.time);
        series
    }
}

fn overlap(one: &Range<u64>, other: &Range<u64>) -> Range<u64> {
    one.start.max(other.start)..one.end.min(other.end)
}

impl Run<'_> {
    fn check_time(&self) -> Result<(), HistoryError> {
        match self.started.elapsed() > self.stores.call_time_max {
            true => Err(HistoryError::InvalidParams { reason: "the query takes too long; use a shorter range" }),
            false => Ok(()),
        }
    }

    /// Returns the first or the last observations of a device in a range of Unix milliseconds.
    fn nearest(
        &self,
        meter: Meter,
        properties: &[B256],
        times_ms: Range<u64>,
        direction: Direction,
    ) -> Result<Vec<IndexedObservation>, HistoryError> {
        let query = meter.select(self.has_private_role, properties, times_ms).retained();
        let found = query.history(self.stores)?.search(Search { direction, limit: MARGIN, ..INSIDE })?;
        Ok(found.items.into_iter().map(|found| found.observation).collect())
    }

    /// Returns the named property, or else the counters, of the models that a device has used last.
    fn counters(&self, meter: Meter) -> Result<Vec<Property>, HistoryError> {
        let newest = self.nearest(meter, self.property.as_slice(), 0..self.times.end * 1_000, Direction::Backward)?;
        let mut found = Vec::new();
        for id in BTreeSet::from_iter(newest.iter().map(|found| found.record.mapping_id)) {
            let stored = mapping(self.stores.spec(), self.stores.storage().latest_view(), id)?;
            let all = stored.iter().flat_map(|stored| stored.mapping.model().properties());
            found.extend(all.filter(|it| self.property.map_or(it.is_counter, |named| named == it.id)).cloned());
        }
        Ok(found)
    }

    /// Visits the selected observations, and returns the gaps in that history.
    fn visit(
        &self,
        mut query: HistoryQuery,
        take: &mut impl FnMut(IndexedObservation),
    ) -> Result<Vec<HistoryGap>, HistoryError> {
        let mut gaps = Vec::new();
        loop {
            self.check_time()?;
            let mut history = query.history(self.stores)?;
            let found = history.search(INSIDE)?;
            found.items.into_iter().for_each(|found| take(found.observation));
            gaps.extend(history.coverage()?.gaps.into_iter().flatten());
            let Some(next) = found.next else { return Ok(gaps) };
            query = query.with_cursor(next);
        }
    }

    fn add(&mut self, device: B256) -> Result<(), HistoryError> {
        let mut meter = Meter { device, has_other_subjects: false };
        let mut counters = self.counters(meter)?;
        let times = self.times.clone();
        let has_role = self.has_private_role;
        if counters.is_empty() {
            meter.has_other_subjects = true;
            counters = self.counters(meter)?;
        }

        let ids = Vec::from_iter(BTreeSet::from_iter(counters.iter().map(|property| property.id)));
        let select = |times: Range<u64>| meter.select(has_role, &ids, times.start * 1_000..times.end * 1_000);
        if ids.is_empty() {
            // Missing history must not look like a device without counters.
            let mut history = select(times).history(self.stores)?;
            history.search(Search { limit: 1, ..INSIDE })?;
            self.page.gaps.extend(history.coverage()?.gaps.into_iter().flatten());
            return Ok(());
        }

        let mut registers = BTreeMap::<_, Register>::new();
        let insert = |registers: &mut BTreeMap<_, Register>, IndexedObservation { record, .. }: IndexedObservation| {
            let time = record.time_ms / 1_000;
            let is_usable = record.kind == ValueKind::Number as u8 && record.time_source != TimeSource::Fallback as u8;
            let position = counters.iter().position(|it| it.id == record.property).unwrap_or_default();
            let register = registers.entry((position, record.subject, record.unit, record.exponent)).or_default();
            let is_dated_by_arrival =
                record.time_source != TimeSource::Payload as u8 && record.trust_level < TrustLevel::Device as u8;
            let flags = if is_dated_by_arrival { Reading::GATEWAY_TIME } else { 0 };
            match u64::try_from(record.number) {
                Ok(value) if is_usable => _ = register.readings.insert((record.time_ms, value), flags),
                _ => register.unusable += usize::from(times.contains(&time)),
            }
        };

        // An increase can span either end of the period, so the nearest readings outside it are needed too.
        let mut take = |found| insert(&mut registers, found);
        self.nearest(meter, &ids, times.end * 1_000..u64::MAX, Direction::Forward)?.into_iter().for_each(&mut take);
        let gaps = self.visit(select(times.clone()), &mut take)?;
        self.page.gaps.extend(gaps);
        let mut before_ms = Some(times.start * 1_000);
        while let Some(end_ms) = before_ms {
            self.check_time()?;
            let earlier = self.nearest(meter, &ids, 0..end_ms, Direction::Backward)?;
            let oldest_ms = earlier.last().map(|found| found.record.time_ms).filter(|time_ms| *time_ms > 0);
            earlier.into_iter().rev().for_each(|found| insert(&mut registers, found));
            before_ms = oldest_ms.filter(|_| registers.values().any(Register::rises_from_zero));
        }

        for ((position, _, unit, exponent), register) in registers {
            let property = counters[position].id;
            let iri = Some(counters[position].iri.clone());
            let installation = self.installations.get(&(device, property)).cloned().unwrap_or_default();
            let shown = overlap(&installation.service, &self.times);
            let boundaries = Vec::from_iter(self.boundaries.iter().map(|time| shown.start.max(*time).min(shown.end)));
            let measured = self.rules.measure(&installation, &register.series(&installation), &boundaries)?;
            let rejected = measured.rejected + register.unusable as u64;
            self.page.add(ConsumptionSeries { property, iri, unit, exponent, rejected, ..measured });
        }
        Ok(())
    }
}
