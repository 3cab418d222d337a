//! Reads the messages of public devices from receipts. It never uses the observation index, which can lag or skip.
use super::{
    Evaluator,
    error::{AgreementError, Result},
    logs::header,
    sources::{Budget, Channel, Decoded, Devices, span_of},
};
use crate::private::decode_log;
use alloy_primitives::{B256, Log};
use alloy_sol_types::SolEvent;
use pervade_billing::series::{Provenance, Sample, value_of};
use pervade_contracts::{
    ISemantics::{Observed, TrustLevel},
    IThings::Published,
    Rules,
    addresses::SEMANTICS_ADDRESS,
};
use pervade_semantics::{TimeSource, ValueKind, limits::FUTURE_TOLERANCE_SECONDS_MAX};
use pervade_storage::{LogFilter, Storage};

/// How far a reading can be ahead of its block, as a day-ahead price is.
pub(super) const LEAD_SECONDS_MAX: u64 =
    FUTURE_TOLERANCE_SECONDS_MAX as u64 + Rules::LATEST.limits.observed_ahead_ms_max.div_ceil(1_000);

/// Collects the messages of all devices in one pass over the blocks.
pub(super) fn collect(evaluator: &Evaluator<'_>, devices: &mut Devices, budget: &Budget) -> Result<()> {
    let (storage, last) = (evaluator.api.storage(), evaluator.block);
    let first = first_block_from(storage, (span_of(devices).start() / 1_000).saturating_sub(LEAD_SECONDS_MAX), last)?;
    let topics = vec![vec![Observed::SIGNATURE_HASH], devices.keys().copied().collect()];
    let filter = LogFilter { addresses: vec![SEMANTICS_ADDRESS], topics };
    evaluator.lookup.blocks(storage, filter, first..=last, evaluator.deadline, &mut |_, receipts| {
        for receipt in receipts {
            let mut rest = &receipt.logs[..];
            while let Some((log, following)) = rest.split_first() {
                rest = following;
                if let Some(device) = log.topics().get(1).and_then(|name| devices.get_mut(name))
                    && let Some(decoded) = message_at(log, &mut rest)
                {
                    device.add(&decoded, budget);
                }
            }
        }
        !budget.is_exceeded()
    })
}

/// Returns the first block at or after a Unix second, or the one after `last`.
fn first_block_from(storage: &Storage, time: u64, last: u64) -> Result<u64> {
    let (mut low, mut high) = (storage.first_block().max(1), last + 1);
    if low > 1 && header(storage, low)?.timestamp >= time {
        return Err(AgreementError::NoHistory { first_block: low });
    }
    while low < high {
        let middle = low.midpoint(high);
        if header(storage, middle)?.timestamp < time { low = middle + 1 } else { high = middle }
    }
    Ok(low)
}

/// Decodes the message that starts with a log, and removes its other logs from `rest`.
///
/// The values of a signed message directly follow its `Published` log. Any other `Observed` log stands for itself.
fn message_at(log: &Log, rest: &mut &[Log]) -> Option<Decoded> {
    let Some(published) = decode_log::<Published>(log) else { return decoded(&[Observed::from_log(log)?], None, None) };
    let mut parts = Vec::<Observed>::new();
    while let Some(part) = rest.first().and_then(Observed::from_log)
        && (part.source, part.trustLevel) == (published.thing, TrustLevel::Device)
        && parts.first().is_none_or(|first| first.mappingId == part.mappingId)
    {
        parts.push(part);
        *rest = &rest[1..];
    }
    decoded(&parts, Some(published.keyHash), Some(published.sequence))
}

fn decoded(parts: &[Observed], key: Option<B256>, sequence: Option<u64>) -> Option<Decoded> {
    let first = parts.first()?;
    let values = parts.iter().flat_map(Observed::observations).map(|it| {
        let value = ValueKind::ALL.get(it.kind as usize).and_then(|kind| value_of(*kind, it.number, &it.data));
        let time_source = TimeSource::ALL.get(it.timeSource as usize).copied().unwrap_or(TimeSource::Fallback);
        (Channel { subject: it.subject, property: it.property }, Sample { time_ms: it.timeMs, time_source, value })
    });
    let provenance = Provenance { mapping: first.mappingId, trust: first.trustLevel as u8, key };
    // The chain accepts each number once, so no one can date a message a second time by its arrival.
    Some(Decoded { provenance, sequence, uses_arrival: false, values: values.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::Address;
    use pervade_contracts::{ISemantics, addresses::THINGS_ADDRESS};

    #[test]
    fn response_or_imitation_does_not_pass_for_a_signed_message() {
        let (thing, key) = (B256::repeat_byte(1), B256::repeat_byte(2));
        let event = Published { thing, sequence: 7, payloadHash: B256::ZERO, keyHash: key };
        let published = |address| Log { address, data: event.encode_log_data() };
        let observed = |trust| {
            let event = Observed {
                source: thing,
                subject: thing,
                mappingId: B256::ZERO,
                timeMs: 0,
                timeSource: ISemantics::TimeSource::Message,
                trustLevel: trust,
                possibleDuplicate: false,
                values: Vec::new(),
                data: Vec::new(),
            };
            Log { address: SEMANTICS_ADDRESS, data: event.encode_log_data() }
        };
        let [signed, response] = [TrustLevel::Device, TrustLevel::Quorum].map(observed);
        let logs =
            [published(THINGS_ADDRESS), signed.clone(), signed.clone(), response, published(Address::ZERO), signed];
        let (mut rest, mut found) = (&logs[..], Vec::new());
        while let Some((log, following)) = rest.split_first() {
            rest = following;
            found.extend(message_at(log, &mut rest).map(|it| (it.provenance.trust, it.provenance.key, it.sequence)));
        }
        assert_eq!(found, [(3, Some(key), Some(7)), (2, None, None), (3, None, None)]);
    }
}
