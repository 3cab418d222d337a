//! [`Assessor`]: computes the statement for private devices off chain, with the tally that the chain uses.
use super::{
    record::Measurement,
    tally::{Cells, Report, Tally},
    terms,
    totals::Metering,
};
use crate::{
    Frame,
    things::{Result, private::Decoder},
};
use alloy_primitives::{B256, U256, keccak256};
use pervade_attestation::{AttestationLimits, Exhausted, Meter, PublicKey, Work};
use pervade_contracts::{
    DeviceMessage,
    IMeasurements::{MeasurementTerms, Outcome},
    ITotals::{self, Total},
    Rules, SigningDomain, digest,
    private::{BatchHeader, MessageRef},
};
use pervade_semantics::EventTime;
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

/// A meter that charges nothing, and has the limits of the chain's protocol version.
struct Unmetered(&'static Rules);

impl Meter for Unmetered {
    fn spend(&mut self, _work: Work) -> std::result::Result<(), Exhausted> {
        Ok(())
    }

    fn limits(&self) -> &'static AttestationLimits {
        &self.0.attestation
    }
}

/// A key under which the messages of a device count. A meter that was exchanged can have several.
#[derive(Debug)]
struct Source {
    number: usize,
    key: Option<PublicKey>,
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
            let key = terms::key(frame, meter.keyType, &meter.key)?;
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
            // The gateway chooses the time and the mapping of a message, so only the signed ones count if a key is pinned.
            let (sequence, time_ms, mapping) = match source.key.as_ref().map(|key| self.verify(device, key, message)) {
                None => (None, message.time_ms, message.mapping),
                Some(Some(signed)) => (Some(signed.sequence), signed.observedAtMs, signed.mappingId),
                Some(None) => continue,
            };
            let decode = || self.decoder.decode(device, time_ms, message.payload, batch.blockTime);
            let Ok(decoded) = (mapping == self.terms.mappingId).then(decode).transpose() else { continue };
            let observations = decoded.as_ref().map_or(&[][..], |decoded| &decoded.observations);
            let time = EventTime::of_message(time_ms, batch.blockTime.saturating_mul(1_000));
            let (report, mut cells) = (Report { sequence, time, mapping, observations }, &mut self.cells);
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

    /// Returns what the device has signed, if the message has its signature.
    fn verify(&self, device: B256, key: &PublicKey, message: MessageRef<'_>) -> Option<DeviceMessage> {
        let (sequence, rest) = message.signature.get(B256::len_bytes()..)?.split_first_chunk()?;
        let (time_ms, rest) = rest.split_first_chunk()?;
        let (mapping, signature) = rest.split_first_chunk()?;
        let signed = DeviceMessage {
            thing: device,
            generation: 1,
            sequence: u64::from_be_bytes(*sequence),
            observedAtMs: u64::from_be_bytes(*time_ms),
            mappingId: B256::new(*mapping),
            payloadHash: keccak256(message.payload),
        };
        key.verify_device(&digest(&signed, self.domain).0, signature, &mut Unmetered(self.rules)).ok()?;
        Some(signed)
    }
}
