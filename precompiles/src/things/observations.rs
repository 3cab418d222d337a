//! What a thing said, as triggers see it.
use super::{Result, Voucher};
use crate::{Frame, PrecompileError, semantics::Reader};
use alloy_primitives::{B256, I256};
use pervade_chainspec::params::OBSERVED_AHEAD_MS_MAX;
use pervade_semantics::{Error, LeftOut, ValueKind};

/// One observation whose source is a thing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observation {
    /// What it is about: the thing itself, or another one that it met.
    pub subject: B256,
    /// The model that names the property.
    pub model: B256,
    /// keccak256 of the property's IRI.
    pub property: B256,
    /// Whether `number` packs a position.
    pub is_position: bool,
    /// Its value, in units of 10^exponent.
    pub number: I256,
    /// See `number`.
    pub exponent: i8,
    /// Unix milliseconds.
    pub time_ms: u64,
}

/// Canonical observations and how they were come by.
pub(super) struct Said {
    pub(super) reader: Reader,
    pub(super) said: pervade_semantics::Said,
    pub(super) payload_hash: B256,
}

impl Said {
    /// What a thing's payload says. `None`: the mapping does not exist or refuses it, or it speaks of the future only.
    pub(super) fn read(
        frame: &mut Frame<'_>,
        thing: B256,
        mapping: B256,
        payload: &[u8],
        said_at_ms: u64,
    ) -> Result<Option<Self>> {
        let Some(reader) = load_reader(frame, mapping)? else { return Ok(None) };
        let payload_hash = frame.keccak(payload)?;
        Self::read_with(frame, thing, reader, (payload, payload_hash), said_at_ms)
    }

    /// The same with a mapping that is loaded. Values from the future are left out.
    pub(super) fn read_with(
        frame: &mut Frame<'_>,
        thing: B256,
        reader: Reader,
        (payload, payload_hash): (&[u8], B256),
        said_at_ms: u64,
    ) -> Result<Option<Self>> {
        let Some(mut said) = unless_reverted(reader.read(frame, thing, payload, said_at_ms))? else { return Ok(None) };
        let (latest_ms, said_nothing) = (latest_ms(frame), said.observations.is_empty());
        for ahead in said.observations.extract_if(.., |said| said.time_ms > latest_ms) {
            let reason = Error::LimitExceeded { what: "milliseconds after the block", limit: OBSERVED_AHEAD_MS_MAX };
            said.left_out.push(LeftOut { rule: String::new(), property: ahead.property, reason });
        }
        Ok((said_nothing || !said.observations.is_empty()).then_some(Self { reader, said, payload_hash }))
    }

    /// Whether any of it is further in the future than a clock may be wrong.
    pub(super) fn is_ahead(&self, frame: &Frame<'_>) -> bool {
        let latest_ms = latest_ms(frame);
        self.said.observations.iter().any(|said| said.time_ms > latest_ms)
    }

    /// Keeps it as the latest that a thing said; answers it as triggers see it, the oldest first.
    pub(super) fn keep(&self, frame: &mut Frame<'_>, thing: B256, voucher: Voucher) -> Result<Vec<Observation>> {
        self.reader.keep(frame, thing, &self.said, (self.payload_hash, voucher as u8))?;
        let model = self.reader.model();
        let of_thing = |said: &pervade_semantics::Observation| Observation {
            subject: said.subject,
            model,
            property: said.property,
            is_position: said.kind == ValueKind::Position,
            number: said.number,
            exponent: said.exponent,
            time_ms: said.time_ms,
        };
        let mut observations: Vec<_> = self.said.observations.iter().map(of_thing).collect();
        observations.sort_by_key(|said| said.time_ms);
        Ok(observations)
    }
}

/// The latest time that something may have been observed at, unix milliseconds.
pub(super) fn latest_ms(frame: &Frame<'_>) -> u64 {
    frame.call().block_timestamp.saturating_mul(1_000).saturating_add(OBSERVED_AHEAD_MS_MAX)
}

/// `None`: there is no such mapping.
pub(super) fn load_reader(frame: &mut Frame<'_>, mapping: B256) -> Result<Option<Reader>> {
    unless_reverted(Reader::load(frame, mapping))
}

fn unless_reverted<T>(done: Result<T>) -> Result<Option<T>> {
    match done {
        Ok(done) => Ok(Some(done)),
        Err(PrecompileError::Revert(_)) => Ok(None),
        Err(error) => Err(error),
    }
}
