//! Finds the messages of public devices in the logs of receipts.
use super::{Budget, Channel, Decoded, Devices, required_by};
use alloy_primitives::{B256, Log};
use pervade_contracts::{
    ISemantics::Observed,
    agreements::Source,
    signers::{Signer, signers},
};
use pervade_readings::series::{Provenance, Sample, value_of};
use pervade_rules::Rules;
use pervade_semantics::{TimeSource, ValueKind, limits::FUTURE_TOLERANCE_SECONDS_MAX};
use std::collections::BTreeMap;

/// Returns how far a reading can be ahead of its block, as a day-ahead price is. Earlier blocks do not count.
pub const fn lead_seconds_max(rules: &Rules) -> u64 {
    (FUTURE_TOLERANCE_SECONDS_MAX as u64).saturating_add(rules.limits.observed_ahead_ms_max.div_ceil(1_000))
}

/// Gives each of the devices its messages among all the logs of one receipt.
pub fn add_receipt(devices: &mut Devices, logs: &[Log], budget: &Budget) {
    for (logs, signer) in messages(logs) {
        if let Some(device) = logs.first().and_then(|log| devices.get_mut(log.topics().get(1)?))
            && let Some(decoded) = decoded(logs, signer)
        {
            device.add(&decoded, budget);
        }
    }
}

/// Visits each value in the logs of one receipt that has what a source requires, apart from the mapping.
///
/// `sources` has the sources of each thing. `visit` gets the source, the value's mapping and its Unix second.
///
/// # Errors
/// Returns the first error of `visit`.
pub fn reading_times<E>(
    logs: &[Log],
    sources: &BTreeMap<B256, Vec<&Source>>,
    mut visit: impl FnMut(&Source, B256, u64) -> Result<(), E>,
) -> Result<(), E> {
    for (logs, signer) in messages(logs) {
        let Some(own) = logs.first().and_then(|log| sources.get(log.topics().get(1)?)) else { continue };
        let Some(Decoded { provenance, values, .. }) = decoded(logs, signer) else { continue };
        for source in own {
            let required = required_by(source);
            if provenance.trust < required.trust || (required.key.is_some() && provenance.key != required.key) {
                continue;
            }
            for (channel, sample) in &values {
                let has_subject = source.subject.is_zero() || source.subject == channel.subject;
                let is_usable = sample.value.is_some() && sample.time_source != TimeSource::Fallback;
                if channel.property == source.property && has_subject && is_usable {
                    visit(source, provenance.mapping, sample.time_ms / 1_000)?;
                }
            }
        }
    }
    Ok(())
}

/// Groups the logs of a receipt. Those of a signed message stay together, and any other log stands for itself.
fn messages(logs: &[Log]) -> impl Iterator<Item = (&[Log], Option<Signer>)> {
    let signers = signers(logs);
    let mut next = 0_usize;
    std::iter::from_fn(move || {
        let first = next;
        let signer = signers.get(&next).copied();
        next = first.saturating_add(signer.map_or(1, |signer| usize::from(signer.logs)));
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
    // The chain accepts each message once, so no one can date a message a second time by its arrival.
    Some(Decoded { provenance, sequence, uses_arrival: false, values: values.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::{Address, B256, I256};
    use alloy_sol_types::SolEvent;
    use pervade_contracts::{
        ISemantics::{self, TrustLevel},
        IThings::{self, MessagesSigned},
        addresses::{SEMANTICS_ADDRESS, THINGS_ADDRESS},
    };

    #[test]
    fn neighbor_has_the_trust_level_and_the_key_of_its_source() {
        let thing = B256::repeat_byte(1);
        let kind = ISemantics::ValueKind::Number;
        let value = ISemantics::Value { property: B256::ZERO, kind, number: I256::ONE, exponent: 0, unit: B256::ZERO };
        let observed = |time_ms, trust| {
            let event = Observed {
                source: thing,
                subject: thing,
                mappingId: B256::ZERO,
                timeMs: time_ms,
                timeSource: ISemantics::TimeSource::Message,
                trustLevel: trust,
                possibleDuplicate: false,
                values: vec![value.clone()],
                data: Vec::new(),
            };
            Log { address: SEMANTICS_ADDRESS, data: event.encode_log_data() }
        };
        let logs = [observed(1_000, TrustLevel::Gateway), observed(2_000, TrustLevel::Quorum)];
        let times = |trust, key: &'static [u8]| {
            let source = Source {
                thing,
                device: B256::ZERO,
                mappingId: B256::ZERO,
                subject: B256::ZERO,
                property: B256::ZERO,
                minTrustLevel: trust,
                keyType: IThings::KeyType::None,
                key: key.into(),
            };
            let mut found = Vec::new();
            let visited = reading_times(&logs, &BTreeMap::from([(thing, vec![&source])]), |_, _, time| {
                found.push(time);
                Ok::<(), ()>(())
            });
            visited.unwrap();
            found
        };
        assert_eq!(times(IThings::TrustLevel::Gateway, &[]), [1, 2]);
        assert_eq!(times(IThings::TrustLevel::Quorum, &[]), [2]);
        assert!(times(IThings::TrustLevel::Gateway, &[2]).is_empty());
    }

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
