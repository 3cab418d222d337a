//! What a report's result comes to: proof of data from outside taken off, mapping applied.
//!
//! ```text
//! Gateway, Identical, Median   gateways read the answer; the result is abi.encode(ISemantics.Observation[])
//! Device, Attested, fetched    the result is as the thing gave it, and is read here
//! ```
//!
//! Gateways read as of [`READ_AT_SECONDS`]. Times around it count from the median of the times at which they observed.
use super::{MAPPING_FAILED, Request, TOO_LARGE, source::Source};
use crate::{
    Frame, prices,
    semantics::{self, Reader},
    things::{
        IThings::{self, Agreement},
        Result, Voucher, custom,
        entry::Thing,
        observations::Said,
        triggers,
    },
};
use alloy_primitives::{Address, Bytes};
use pervade_chainspec::params::{OBSERVED_AHEAD_MS_MAX, READ_AT_SECONDS, THINGS_ADDRESS};

const READ_AT_MS: u64 = READ_AT_SECONDS * 1_000;

/// How a request ends.
pub(super) struct Answer {
    /// Failure code; 0 for none.
    pub(super) code: u16,
    /// What the callback gets.
    pub(super) result: Bytes,
    said: Option<Said>,
}

impl Answer {
    pub(super) fn failure(code: u16) -> Self {
        Self { code, result: Bytes::new(), said: None }
    }
}

/// What a result that was proved comes to.
pub(super) fn of(frame: &mut Frame<'_>, request: &Request, result: &Bytes, observed_at_ms: u64) -> Result<Answer> {
    let source = request.source(frame)?;
    let payload = match &source {
        Source::Thing => result.clone(),
        other => other.data(frame, request.id, result)?,
    };
    let mapping = request.mapping(frame)?;
    let most = usize::try_from(request.max_result_bytes(frame)?).unwrap_or(usize::MAX);
    if mapping.is_zero() {
        let is_small = payload.len() <= most;
        return Ok(if is_small { Answer { code: 0, result: payload, said: None } } else { Answer::failure(TOO_LARGE) });
    }
    let by_gateways = matches!(request.agreement(), Agreement::Gateway | Agreement::Identical | Agreement::Median);
    let said = if by_gateways && source == Source::Thing {
        read_by_gateways(frame, request, &payload, observed_at_ms)?
    } else {
        let thing = request.thing(frame)?;
        match Said::read(frame, thing, mapping, &payload, observed_at_ms)? {
            Some(said) => said,
            None => return Ok(Answer::failure(MAPPING_FAILED)),
        }
    };
    let result = semantics::encode(frame, &said.said.observations)?;
    if result.len() > most {
        return Ok(Answer::failure(TOO_LARGE));
    }
    Ok(Answer { code: 0, result, said: Some(said) })
}

/// What is not in canonical form proves nothing, however many signed it.
fn read_by_gateways(frame: &mut Frame<'_>, request: &Request, encoded: &[u8], observed_at_ms: u64) -> Result<Said> {
    let mapping = request.mapping(frame)?;
    let reader = Reader::load(frame, mapping)?;
    let Some(mut observations) = reader.decode(frame, encoded)? else {
        return Err(custom(&IThings::InvalidProof {}));
    };
    frame.charge_words(observations.len().saturating_mul(32), prices::ABI_WORD_GAS)?;
    for observation in &mut observations {
        observation.time_ms = match observation.time_ms {
            // No time, by whoever reads as of 1970.
            0 => observed_at_ms,
            // Clocks that were never set begin in 1980: what lies further ahead does not count from now.
            time_ms if time_ms <= READ_AT_MS.saturating_add(OBSERVED_AHEAD_MS_MAX) => {
                observed_at_ms.saturating_add(time_ms).saturating_sub(READ_AT_MS)
            }
            time_ms => time_ms,
        };
    }
    let payload_hash = frame.keccak(encoded)?;
    let said = pervade_semantics::Said { observations, left_out: Vec::new() };
    let said = Said { reader, said, payload_hash };
    if said.is_ahead(frame) { Err(custom(&IThings::InvalidProof {})) } else { Ok(said) }
}

/// Lets the thing's latest values and those who watch them know, unless the mapping is not one that the thing speaks by,
/// the thing is another generation by now, or its owner wants a stronger word.
pub(super) fn spread(frame: &mut Frame<'_>, request: &Request, answer: &Answer, signers: &[Address]) -> Result<()> {
    let Some(said) = answer.said.as_ref().filter(|_| request.speaks_for_thing()) else { return Ok(()) };
    let id = request.thing(frame)?;
    let Some(thing) = Thing::find(frame, id)? else { return Ok(()) };
    if thing.generation() != request.generation(frame)? {
        return Ok(());
    }
    let voucher = match request.agreement() {
        Agreement::Gateway => Voucher::Gateway,
        Agreement::Identical | Agreement::Median => Voucher::Gateways,
        _ => Voucher::Thing,
    };
    if (voucher as u8) < thing.voucher() as u8 {
        return Ok(());
    }
    if voucher != Voucher::Thing {
        let gateway = if voucher == Voucher::Gateway { signers.first().copied() } else { None };
        let (gateway, payload_hash) = (gateway.unwrap_or_default(), said.payload_hash);
        let event = IThings::Vouched { thing: id, payloadHash: payload_hash, gateway, voucher, sequence: 0 };
        frame.emit(THINGS_ADDRESS, &event)?;
    }
    let observations = said.keep(frame, id, voucher)?;
    triggers::observe(frame, &triggers::Speaker::new(id, thing), &observations, voucher)
}
