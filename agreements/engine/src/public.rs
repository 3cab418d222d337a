//! Reads the messages of public devices from receipts. It never uses the observation index, which can lag or skip.
use crate::{
    error::{AgreementError, Result},
    evaluator::Evaluator,
    logs::{Lookup, header},
    sources::{Budget, Channel, Decoded, Devices, span_of},
};
use alloy_primitives::Log;
use alloy_sol_types::SolEvent;
use pervade_contracts::{
    ISemantics::Observed,
    Rules,
    addresses::SEMANTICS_ADDRESS,
    signers::{Signer, signers},
};
use pervade_semantics::{TimeSource, ValueKind, limits::FUTURE_TOLERANCE_SECONDS_MAX};
use pervade_storage::{LogFilter, Receipt, Storage};
use pervade_terms::series::{Provenance, Sample, value_of};

/// How far a reading can be ahead of its block, as a day-ahead price is.
pub(crate) const LEAD_SECONDS_MAX: u64 =
    FUTURE_TOLERANCE_SECONDS_MAX as u64 + Rules::LATEST.limits.observed_ahead_ms_max.div_ceil(1_000);

/// Collects the messages of all devices in one pass over the blocks.
pub(crate) fn collect(evaluator: &Evaluator<'_>, devices: &mut Devices, budget: &Budget) -> Result<()> {
    let storage = evaluator.engine.storage();
    let last = evaluator.block;
    let first = first_block_from(storage, (span_of(devices).start() / 1_000).saturating_sub(LEAD_SECONDS_MAX), last)?;
    let names = Vec::from_iter(devices.keys().copied());
    let runs = match evaluator.lookup {
        Lookup::Indexed => vec![first..=last],
        Lookup::Verified => evaluator.engine.cache.blooms.narrow(storage, &names, first..=last, evaluator.deadline)?,
    };
    let topics = vec![vec![Observed::SIGNATURE_HASH], names];
    let filter = LogFilter { addresses: vec![SEMANTICS_ADDRESS], topics };
    let mut visit = |_, receipts: &[Receipt]| {
        for receipt in receipts {
            for (logs, signer) in messages(&receipt.logs) {
                if let Some(device) = logs.first().and_then(|log| devices.get_mut(log.topics().get(1)?))
                    && let Some(decoded) = decoded(logs, signer)
                {
                    device.add(&decoded, budget);
                }
            }
        }
        !budget.is_exceeded()
    };
    for run in runs.into_iter().take_while(|_| !budget.is_exceeded()) {
        evaluator.lookup.blocks(storage, filter.clone(), run, evaluator.deadline, &mut visit)?;
    }
    Ok(())
}

/// Returns the first block at or after a Unix second, or the one after `last`.
pub(crate) fn first_block_from(storage: &Storage, time: u64, last: u64) -> Result<u64> {
    let mut low = storage.first_block().max(1);
    let mut high = last + 1;
    if low > 1 && header(storage, low)?.timestamp >= time {
        return Err(AgreementError::NoHistory { first_block: low });
    }
    while low < high {
        let middle = low.midpoint(high);
        if header(storage, middle)?.timestamp < time { low = middle + 1 } else { high = middle }
    }
    Ok(low)
}

/// Groups the logs of a receipt. Those of a signed message stay together, and any other log stands for itself.
fn messages(logs: &[Log]) -> impl Iterator<Item = (&[Log], Option<Signer>)> {
    let signers = signers(logs);
    let mut next = 0;
    std::iter::from_fn(move || {
        let first = next;
        let signer = signers.get(&next).copied();
        next += signer.map_or(1, |signer| usize::from(signer.logs));
        Some((logs.get(first..next)?, signer))
    })
}

fn decoded(logs: &[Log], signer: Option<Signer>) -> Option<Decoded> {
    let parts = Vec::from_iter(logs.iter().filter_map(Observed::from_log));
    let (key, sequence) = signer.map(|signer| (signer.key, signer.sequence)).unzip();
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
    use alloy_primitives::{Address, B256};
    use pervade_contracts::{
        ISemantics::{self, TrustLevel},
        IThings::MessagesSigned,
        addresses::THINGS_ADDRESS,
    };

    #[test]
    fn response_or_imitation_does_not_pass_for_a_signed_message() {
        let thing = B256::repeat_byte(1);
        let key = pervade_contracts::key_hash(0, &[2]);
        let signers = [(7, 2), (8, 0), (9, 1)].map(|(sequence, logs)| Signer { sequence, key, logs }.encode());
        let event = MessagesSigned { signers: signers.concat().into() };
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
        let mut logs = [TrustLevel::Device; 5].map(observed).to_vec();
        logs[3] = observed(TrustLevel::Quorum);
        logs.extend([published(THINGS_ADDRESS), observed(TrustLevel::Device), published(Address::ZERO)]);
        let found = messages(&logs).filter_map(|(logs, signer)| decoded(logs, signer));
        let found = Vec::from_iter(found.map(|it| (it.provenance.trust, it.provenance.key, it.sequence)));
        let response = (3, None, None);
        assert_eq!(found, [response, (3, Some(key), Some(7)), (2, None, None), (3, Some(key), Some(9)), response]);
    }
}
