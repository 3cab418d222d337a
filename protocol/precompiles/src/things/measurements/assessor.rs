//! [`Assessor`]: computes the statement for private devices off chain, with the tally that the chain uses.
use super::{
    record::Measurement,
    tally::{Cells, Report, Tally},
    terms,
    totals::Metering,
};
use crate::{
    Frame,
    things::{
        Result,
        private::{Decoder, Unmetered},
    },
};
use alloy_primitives::{B256, U256};
use pervade_attestation::KeyType;
use pervade_contracts::{
    IMeasurements::{MeasurementFault, MeasurementTerms, Outcome},
    ITotals::{self, Total},
    Rules, SigningDomain,
    private::{BatchHeader, MessageRef},
};
use pervade_readings::{DeviceKey, SignedId, Signer};
use pervade_semantics::{DecodedPayload, EventTime, Observation, TimeSource};
use std::{collections::BTreeMap, ops::Range};

impl Cells for &mut BTreeMap<u64, U256> {
    fn get(&mut self, index: u64) -> Result<U256> {
        Ok(BTreeMap::get(self, &index).copied().unwrap_or_default())
    }

    fn set(&mut self, index: u64, word: U256) -> Result<()> {
        self.insert(index, word);
        Ok(())
    }

    fn charge(&mut self, _gas: u64) -> Result<()> {
        Ok(())
    }
}

/// A key under which the messages of a device count. A meter that was exchanged can have several.
#[derive(Debug)]
struct Source {
    number: usize,
    key: Option<DeviceKey>,
}

/// The tally of the private messages seen so far. They may be added in any order, and more than once.
#[derive(Debug)]
pub struct Assessor {
    terms: MeasurementTerms,
    times: Range<u64>,
    last_batch: u64,
    /// The sources of each device.
    sources: BTreeMap<B256, Vec<Source>>,
    metering: Option<Metering>,
    decoder: Decoder,
    domain: SigningDomain,
    rules: &'static Rules,
    cells: BTreeMap<u64, U256>,
}

impl Assessor {
    /// Creates an assessor that has seen nothing.
    ///
    /// # Errors
    /// Returns an error if the measurement does not exist, its grace period has not ended, or the state cannot be read.
    pub fn load(frame: &mut Frame<'_>, id: u64) -> Result<Self> {
        let measurement = Measurement::load(frame, id)?;
        measurement.require_stage(measurement.closed_at != 0)?;
        let terms = &measurement.terms;
        let metering = terms.is_total().then(|| Metering::load(frame, id)).transpose()?;
        let sole = ITotals::Meter { device: terms.source(), keyType: terms.keyType, key: terms.key.clone() };
        let mut sources = BTreeMap::<_, Vec<_>>::new();
        for (number, meter) in metering.as_ref().map_or_else(|| vec![(0, &sole)], |it| it.sources_of(|_| true)) {
            let key = KeyType::from_index(meter.keyType as u8).and_then(|kind| DeviceKey::from_raw(kind, &meter.key));
            terms::require(key.is_some() || meter.key.is_empty(), MeasurementFault::Key)?;
            sources.entry(meter.device).or_default().push(Source { number, key });
        }
        Ok(Self {
            times: measurement.terms.evidence(),
            last_batch: measurement.last_batch,
            sources,
            metering,
            decoder: Decoder::load(frame, measurement.terms.mappingId)?,
            terms: measurement.terms,
            domain: frame.call().domain,
            rules: frame.rules(),
            cells: BTreeMap::new(),
        })
    }

    /// Returns the terms of the measurement.
    pub const fn terms(&self) -> &MeasurementTerms {
        &self.terms
    }

    /// Returns the Unix seconds that a batch must overlap to count.
    pub fn times(&self) -> Range<u64> {
        self.times.clone()
    }

    /// Returns the devices whose messages count.
    pub fn devices(&self) -> impl Iterator<Item = B256> + '_ {
        self.sources.keys().copied()
    }

    /// Adds a message of a device. It is ignored if it is late, forged or undecodable.
    pub fn add(&mut self, device: B256, batch: &BatchHeader, message: MessageRef<'_>) {
        if batch.number > self.last_batch || !batch.overlaps(self.times.start, self.times.end) {
            return;
        }
        for source in self.sources.get(&device).into_iter().flatten() {
            let Some((sequence, time, observations)) = self.read(device, source.key.as_ref(), message) else {
                continue;
            };
            let report = Report { sequence, time, mapping: message.mapping, observations: &observations };
            let mut cells = &mut self.cells;
            // Cells in memory cannot fail.
            let _ = match &self.metering {
                Some(metering) => metering.add(&mut cells, source.number, report),
                None => Tally { terms: &self.terms, rules: self.rules, cells }.add(report).map(drop),
            };
        }
    }

    /// Returns the outcome of the messages so far, for a measurement that is not a total.
    pub fn statement(&mut self) -> Outcome {
        Tally { terms: &self.terms, rules: self.rules, cells: &mut self.cells }.outcome(u64::MAX).unwrap_or_default()
    }

    /// Returns the total of each meter from the messages so far, or `None` if the measurement is not a total.
    pub fn totals(&mut self) -> Option<Vec<Total>> {
        self.metering.as_ref()?.totals(&mut &mut self.cells, 0, usize::MAX).ok()
    }

    /// Returns the signed sequence number, the time and the readings of a message that counts under a key.
    fn read(
        &self,
        tag: B256,
        key: Option<&DeviceKey>,
        message: MessageRef<'_>,
    ) -> Option<(Option<u64>, EventTime, Vec<Observation>)> {
        // A message with another mapping has no readings, but its number closes a gap.
        let decode = |time| match message.mapping == self.terms.mappingId {
            true => self.decoder.decode(tag, time, message.payload).ok(),
            false => Some(DecodedPayload::default()),
        };
        let Some(key) = key else {
            // The terms trust the supplier, so it does not matter whether a signature is valid.
            let claimed = SignedId::claimed_by(message).map_or(message.time_ms, |claim| claim.time_ms);
            let time = EventTime::of_message(claimed, message.time_ms);
            return Some((None, time, decode(time)?.observations));
        };
        let (signer, meter) = (Signer { tag, key, domain: self.domain }, &mut Unmetered(self.rules));
        let readings = pervade_readings::read(message, Some(signer), self.rules, meter, |_, time| decode(time)).ok()?;
        let source = if readings.uses_arrival { TimeSource::Fallback } else { TimeSource::Message };
        Some((Some(readings.signed?.sequence), EventTime { ms: readings.time_ms, source }, readings.observations))
    }
}
