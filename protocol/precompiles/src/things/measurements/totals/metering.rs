//! [`Metering`]: the meters and the tariff of a total, and its tally.
//!
//! A *meter* is an entry of the list, and has one bill. A *source* is a device with a key that has served as a meter.
//! Each source has its own windows, so an exchange can be declared long after it happened.
use super::{definitions, require, window};
use crate::{
    Frame, PrecompileError,
    error::check_limit,
    slots::{offset, word},
    things::{
        Result, TOTALS, custom,
        entry::{EntryKind, KEY, Thing},
        measurements::{
            tally::{Cells, Report},
            terms,
        },
        observations::load_decoder,
        private::StreamRecord,
    },
};
use alloy_primitives::{B256, I256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IMeasurements::{MeasurementFault, MeasurementTerms},
    IPrecompile::Limit,
    ITotals::{Exchange, InvalidTotal, Meter, Quality, Total, TotalFault, TotalTerms},
    Rules,
    private::layout::narrow,
};
use pervade_semantics::counter::{self, Reading, Series, Tariff};

#[derive(Debug)]
pub(in crate::things::measurements) struct Metering {
    pub(super) terms: TotalTerms,
    pub(super) exchanges: Vec<Exchange>,
    pub(super) meters: Vec<Meter>,
    tariff: Tariff,
    /// The property of each register.
    properties: Vec<B256>,
    rules: &'static Rules,
}

/// Returns the number under which the readings of one register of a source are kept for one window.
const fn window_number(source: usize, register: usize, window: usize) -> u64 {
    ((source as u64) << 40) | ((register as u64) << 32) | window as u64
}

impl Thing {
    /// Returns whether the thing has the key of a meter, or the meter has none.
    pub(in crate::things::measurements) fn has_key_of(&self, frame: &mut Frame<'_>, meter: &Meter) -> Result<bool> {
        Ok(meter.key.is_empty()
            || (self.key_type() == meter.keyType
                && frame.load_bytes(THINGS_ADDRESS, offset(self.slot, KEY))?[..] == meter.key[..]))
    }
}

impl Metering {
    pub(super) fn new(frame: &mut Frame<'_>, terms: TotalTerms, exchanges: Vec<Exchange>) -> Result<Self> {
        let (tariff, meters) = (definitions::tariff(frame, terms.tariff)?, definitions::meters(frame, terms.meters)?);
        let properties = tariff.registers.iter().map(|register| register.property).collect();
        Ok(Self { terms, exchanges, meters, tariff: definitions::compile(tariff), properties, rules: frame.rules() })
    }

    /// Loads the total with this measurement ID, or reverts.
    pub(in crate::things::measurements) fn load(frame: &mut Frame<'_>, id: u64) -> Result<Self> {
        let slot = frame.mapping_of(TOTALS, U256::from(id))?;
        let blob =
            definitions::blob_at(frame, slot)?.ok_or_else(|| custom(&InvalidTotal { fault: TotalFault::Kind }))?;
        let (terms, exchanges) =
            <(TotalTerms, Vec<Exchange>)>::abi_decode_params(&blob).map_err(PrecompileError::internal)?;
        Self::new(frame, terms, exchanges)
    }

    pub(super) fn save(self, frame: &mut Frame<'_>, id: u64) -> Result<()> {
        let slot = frame.mapping_of(TOTALS, U256::from(id))?;
        let hash = frame.keep_content((self.terms, self.exchanges).abi_encode_params())?;
        frame.store(THINGS_ADDRESS, slot, word(hash))
    }

    /// Returns the terms that all measurements have. They name a device only if it is the sole meter of a fleet.
    pub(super) fn common_terms(&self) -> MeasurementTerms {
        let (terms, period) = (&self.terms, self.tariff.period());
        MeasurementTerms {
            supplier: terms.supplier,
            customer: terms.customer,
            arbiter: terms.arbiter,
            thing: terms.thing,
            device: match &self.meters[..] {
                [only] if only.device != terms.thing => only.device,
                _ => B256::ZERO,
            },
            mappingId: terms.mappingId,
            startTime: period.start,
            endTime: period.end,
            interval: narrow(self.tariff.max_gap),
            graceSeconds: terms.graceSeconds,
            responseSeconds: terms.responseSeconds,
            ..MeasurementTerms::at_most(B256::ZERO, I256::ZERO)
        }
    }

    /// Checks the terms against the current state, and returns the members as [`terms::check`] does.
    pub(in crate::things::measurements) fn check(&self, frame: &mut Frame<'_>) -> Result<[u32; 3]> {
        let common = self.common_terms();
        terms::check_common(frame, &common)?;
        let decoder = load_decoder(frame, common.mappingId)?;
        let known = || decoder.iter().flat_map(|decoder| decoder.compiled().model().properties());
        let is_counter = |id: &B256| known().any(|property| property.id == *id && property.is_counter);
        require(self.properties.iter().all(is_counter), TotalFault::Counter)?;
        let thing = Thing::load_any(frame, common.thing)?;
        self.check_devices(frame, &thing, &self.meters)?;
        if !thing.is_private() {
            return Ok([0; 3]);
        }
        let members @ [_, customer, _] = terms::members(frame, &common)?;
        // The hold of several meters covers their fleet, which must not reveal more than its owner has chosen to.
        let is_shared = self.meters.len() == 1
            || StreamRecord::load(frame, common.thing)?.shares_all(frame, customer, &common.evidence())?;
        require(is_shared, TotalFault::Reader).map(|()| members)
    }

    fn check_devices(&self, frame: &mut Frame<'_>, thing: &Thing, meters: &[Meter]) -> Result<()> {
        let name = self.terms.thing;
        let is_fleet = thing.kind() == EntryKind::Fleet
            || (thing.is_private() && StreamRecord::load(frame, name)?.settings(frame)?.is_fleet);
        for meter in meters {
            require(!meter.device.is_zero() && (meter.device != name) == is_fleet, TotalFault::Device)?;
            if !thing.is_private() {
                let device = Thing::at(frame, meter.device)?;
                require(!is_fleet || (device.is_registered() && device.fleet() == Some(name)), TotalFault::Device)?;
                terms::require(device.has_key_of(frame, meter)?, MeasurementFault::Key)?;
            }
        }
        Ok(())
    }

    pub(super) fn declare(&mut self, frame: &mut Frame<'_>, exchange: Exchange) -> Result<()> {
        let (count, successor) = (self.exchanges.len().saturating_add(1), &exchange.successor);
        check_limit(Limit::Exchanges, count, self.rules.limits.total_exchanges_max)?;
        let is_valid = (exchange.meter as usize) < self.meters.len()
            && exchange.time <= frame.call().block_timestamp
            && self.exchanges.iter().all(|other| other.meter != exchange.meter || other.time < exchange.time)
            && [exchange.last.len(), exchange.first.len()] == [self.properties.len(); 2];
        require(is_valid, TotalFault::Exchange)?;
        let served = (0..).take(self.meters.len()).chain(self.exchanges.iter().map(|other| other.meter));
        let key = definitions::meter_key(successor);
        let is_free = self.sources().zip(served).all(|(source, meter)| {
            (source.device != successor.device && Some(&source.key) != key) || meter == exchange.meter
        });
        require(is_free, TotalFault::Meters)?;
        terms::key(frame, successor.keyType, &successor.key)?;
        let (thing, sole) = (Thing::load_any(frame, self.terms.thing)?, self.common_terms().device);
        // The customer of a sole private meter can read no other device.
        require(!thing.is_private() || sole.is_zero() || sole == successor.device, TotalFault::Device)?;
        self.check_devices(frame, &thing, std::slice::from_ref(successor))?;
        self.exchanges.push(exchange);
        Ok(())
    }

    fn sources(&self) -> impl Iterator<Item = &Meter> {
        self.meters.iter().chain(self.exchanges.iter().map(|exchange| &exchange.successor))
    }

    /// Returns the number of a source, which is that of its first mention.
    fn number_of(&self, source: &Meter) -> usize {
        self.sources().position(|other| other == source).unwrap_or_default()
    }

    /// Returns the different sources whose device `accepts` accepts, with their numbers.
    pub(in crate::things::measurements) fn sources_of(&self, accepts: impl Fn(B256) -> bool) -> Vec<(usize, &Meter)> {
        let all = self.sources().enumerate();
        all.filter(|(number, source)| accepts(source.device) && self.number_of(source) == *number).collect()
    }

    /// Adds a message of a source. If the message is signed, the caller must have matched its key with the source's.
    pub(in crate::things::measurements) fn add(
        &self,
        cells: &mut impl Cells,
        number: usize,
        report: Report<'_>,
    ) -> Result<()> {
        let source = self.sources().nth(number).filter(|source| source.key.is_empty() || report.sequence.is_some());
        let Some(source) = source.filter(|_| report.mapping == self.terms.mappingId) else { return Ok(()) };
        for observation in report.observations.iter().filter(|observation| observation.subject == source.device) {
            if let Some(register) = self.properties.iter().position(|property| *property == observation.property)
                && let Some(reading) = Reading::of(observation)
                && let Some(window) = self.tariff.window_of(reading.time)
            {
                cells.charge(self.rules.gas.comparison)?;
                window::add(cells, window_number(number, register, window), reading)?;
            }
        }
        Ok(())
    }

    /// Returns the totals of up to `count` meters.
    pub(in crate::things::measurements) fn totals(
        &self,
        cells: &mut impl Cells,
        first: usize,
        count: usize,
    ) -> Result<Vec<Total>> {
        let mut totals = Vec::new();
        for meter in (first..self.meters.len()).take(count) {
            let series = (0..self.properties.len()).map(|register| self.series(cells, meter, register));
            let total = self.tariff.total(&series.collect::<Result<Vec<_>>>()?);
            let quality = match total.quality {
                counter::Quality::Measured => Quality::Measured,
                counter::Quality::Estimated => Quality::Estimated,
                counter::Quality::Doubtful => Quality::Doubtful,
            };
            totals.push(Total { amount: total.amount, quality });
        }
        Ok(totals)
    }

    /// Returns whether a register has no reading from `due` on, or from the end of the period if that is earlier.
    pub(in crate::things::measurements) fn lacks_readings(&self, cells: &mut impl Cells, due: u64) -> Result<bool> {
        let period = self.tariff.period();
        let due = due.min(period.end);
        let Some(first) = self.tariff.window_of(due).filter(|_| due >= period.start) else { return Ok(false) };
        for meter in 0..self.meters.len() {
            let exchange = self.exchanges.iter().rfind(|exchange| exchange.meter as usize == meter);
            if exchange.is_some_and(|exchange| exchange.time >= due) {
                continue;
            }
            let source = exchange.map_or(meter, |exchange| self.number_of(&exchange.successor));
            'registers: for register in 0..self.properties.len() {
                for window in first..=self.tariff.boundaries.len() {
                    let readings = window::readings(cells, window_number(source, register, window))?;
                    if readings.iter().any(|reading| reading.time >= due) {
                        continue 'registers;
                    }
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Collects the readings of each source from the time in which it served as this meter.
    fn series(&self, cells: &mut impl Cells, meter: usize, register: usize) -> Result<Series> {
        let is_pinned = self.meters.get(meter).is_some_and(|meter| !meter.key.is_empty());
        let (mut series, mut source, mut from) = (Series { is_pinned, ..Series::default() }, meter, 0);
        let window_at = |time: u64| self.tariff.boundaries.partition_point(|boundary| *boundary < time);
        for next in self.exchanges.iter().filter(|exchange| exchange.meter as usize == meter).map(Some).chain([None]) {
            let until = next.map_or(u64::MAX, |exchange| exchange.time);
            for window in window_at(from)..=window_at(until) {
                let readings = window::readings(cells, window_number(source, register, window))?;
                cells.charge(self.rules.gas.comparison.saturating_mul(readings.len().max(1) as u64))?;
                series.readings.extend(readings.into_iter().filter(|reading| (from..until).contains(&reading.time)));
            }
            if let Some(Exchange { successor, last, first, .. }) = next {
                series.exchanges.push(counter::Exchange {
                    time: until,
                    last: last[register],
                    first: first[register],
                    is_pinned: !successor.key.is_empty(),
                });
                (source, from) = (self.number_of(successor), until);
            }
        }
        Ok(series)
    }
}
