//! Reads the messages of private devices from the private store, and checks it against the commitments on chain.
use super::{
    Evaluator,
    basis::is_omitted,
    error::{AgreementError, Result, internal},
    sources::{Budget, Channel, Decoded, DeviceMessages, Devices, span_of},
};
use crate::{Mappings, RpcError, private::latest_state};
use alloy_primitives::B256;
use pervade_billing::{
    in_parallel,
    series::{Provenance, Sample},
};
use pervade_contracts::{
    key_hash,
    private::{Period, PrivateStream},
};
use pervade_private_streams::{Access, Commitment, DeviceQuery, Erasure, MessageFault, Scope, Store, Tombstone};
use pervade_rpc_types::TrustLevel;
use std::{collections::BTreeSet, ops::Range};

/// The most missing batches that are listed at a time.
const MISSING_BATCHES_MAX: usize = 65_536;

/// Collects the messages of some devices of a stream on all cores, and returns the number of missing batches.
pub(super) fn collect(
    evaluator: &Evaluator<'_>,
    stream: B256,
    devices: &mut Devices,
    budget: &Budget,
) -> Result<usize> {
    let service = evaluator.api.context.private.as_deref().ok_or(RpcError::NotReader)?;
    let (store, progress) = (service.store(), service.progress().borrow().clone());
    let Some(record) = latest_state(evaluator.api).stream(stream)? else { return Ok(0) };
    if !progress.is_synced {
        return Err(RpcError::PrivateBehind.into());
    }
    // Erased readings must not count. Waiting for the follower would let an owner delay a statement with more erasures.
    if store.statistics(stream).batches > 0 {
        let all = evaluator.api.tombstones.get(&mut latest_state(evaluator.api), stream, record.tombstones)?;
        for (index, tombstone) in (0..).zip(all.iter()).skip(store.recorded_tombstones(stream) as usize) {
            evaluator.deadline.check()?;
            store.record_tombstone(stream, index, &Tombstone::from(tombstone))?;
        }
    }
    let (span_ms, tags) = (span_of(devices), BTreeSet::from_iter(devices.keys().copied()));
    let times = span_ms.start() / 1_000..span_ms.end() / 1_000 + 1;
    let scan = StreamScan::new(evaluator, store, stream, &record, times.start)?;
    let batches = scan.missing(&record, &tags, &times)?;
    if !batches.is_empty() && !evaluator.allows_missing {
        return Err(AgreementError::NoBatches { stream, batches, devices: tags, times });
    }
    if !scan.batches.is_empty() {
        let wanted = Vec::from_iter(std::mem::take(devices));
        devices.extend(in_parallel(wanted.len(), |index| {
            let (tag, mut device) = wanted[index].clone();
            scan.read(tag, &mut device, budget).map(|()| (tag, device))
        })?);
    }
    Ok(batches.len())
}

/// The batches of one stream that can count.
struct StreamScan<'a> {
    evaluator: &'a Evaluator<'a>,
    store: &'a Store,
    stream: B256,
    batches: Range<u64>,
}

impl<'a> StreamScan<'a> {
    fn new(
        evaluator: &'a Evaluator<'a>,
        store: &'a Store,
        stream: B256,
        record: &PrivateStream,
        from_time: u64,
    ) -> Result<Self> {
        let mut state = latest_state(evaluator.api);
        let mut first_unless = |is_early: &dyn Fn(u64, u64) -> bool| -> Result<u64> {
            let (mut low, mut high) = (1_u64, record.batches + 1);
            while low < high {
                let middle = low.midpoint(high);
                let header = state.batch(stream, middle)?.ok_or_else(unknown_batch)?;
                if is_early(header.blockNumber, header.blockTime) { low = middle + 1 } else { high = middle }
            }
            Ok(low)
        };
        let period = Period { from_ms: from_time * 1_000, to_ms: u64::MAX };
        let first = first_unless(&|_, time| period.is_after_block(time, record.maxLeadSeconds))?;
        Ok(Self { evaluator, store, stream, batches: first..first_unless(&|block, _| block <= evaluator.block)? })
    }

    fn counts(&self, batch: u64) -> bool {
        !is_omitted(self.evaluator.omitted, self.stream, batch)
    }

    /// Returns the batches that overlap some Unix seconds, and for which the store cannot account.
    fn missing(&self, record: &PrivateStream, tags: &BTreeSet<B256>, times: &Range<u64>) -> Result<Vec<u64>> {
        let (mut state, mut missing) = (latest_state(self.evaluator.api), Vec::new());
        let tombstones = self.evaluator.api.tombstones.get(&mut state, self.stream, record.tombstones)?;
        let (scope, access) = (Scope::Devices(tags.clone()), Access::during(times.start, times.end));
        let whole = self.store.held(self.stream).whole;
        let is_whole = |batch: &u64| {
            whole.get(whole.partition_point(|run| run.end() < batch)).is_some_and(|it| it.contains(batch))
        };
        for batch in self.batches.clone().filter(|batch| !is_whole(batch) && self.counts(*batch)) {
            self.evaluator.deadline.check()?;
            let header = state.batch(self.stream, batch)?.ok_or_else(unknown_batch)?;
            if header.overlaps(times.start, times.end)
                && let Some(Scope::Devices(lacking)) = self.store.missing(self.stream, batch, &scope, &access)?
            {
                let erasure = Erasure::of(&Commitment::from(&header), tombstones.iter().map(Tombstone::from));
                missing.extend(lacking.iter().any(|tag| !erasure.covers_batch(Some(*tag))).then_some(batch));
            }
            if missing.len() == MISSING_BATCHES_MAX {
                break;
            }
        }
        Ok(missing)
    }

    fn read(&self, tag: B256, device: &mut DeviceMessages, budget: &Budget) -> Result<()> {
        let (api, batches) = (self.evaluator.api, self.batches.start..=self.batches.end - 1);
        let (mut state, mut mappings, domain) = (latest_state(api), Mappings::default(), api.spec().signing_domain());
        let mut query = DeviceQuery { batches, times_ms: device.span_ms.clone(), ..DeviceQuery::new(tag) };
        while !budget.is_exceeded() {
            let page = self.store.device_messages(self.stream, &query)?;
            for stored in page.messages.iter().filter(|it| self.counts(it.position.batch)) {
                self.evaluator.deadline.check()?;
                let readings = match mappings.read(&mut state, domain, stored)? {
                    Ok(readings) => readings,
                    Err(fault) => {
                        device.rejected.entry(describe(fault)).or_default().add(stored.span.first_ms);
                        continue;
                    }
                };
                let key =
                    readings.signed.and(stored.key.as_ref()).map(|it| key_hash(it.key_type() as u8, it.as_bytes()));
                let trust = if key.is_some() { TrustLevel::Device } else { TrustLevel::Gateway };
                let values = readings.observations.iter();
                let values =
                    values.map(|it| (Channel { subject: it.subject, property: it.property }, Sample::from(it)));
                let decoded = Decoded {
                    provenance: Provenance { mapping: stored.message.mapping, trust: trust as u8, key },
                    sequence: readings.signed.map(|signed| signed.sequence),
                    uses_arrival: readings.uses_arrival,
                    values: values.collect(),
                };
                device.add(&decoded, budget);
            }
            let Some(last) = page.messages.last().filter(|_| page.has_more) else { break };
            query.after = Some(last.cursor());
        }
        Ok(())
    }
}

fn unknown_batch() -> AgreementError {
    internal("a committed batch is not in the state")
}

const fn describe(fault: MessageFault) -> &'static str {
    match fault {
        MessageFault::Signature => "the message has no valid signature; check the device's key",
        MessageFault::Payload => "the mapping rejects the payload; try it with `pervade mapping run`",
        MessageFault::Misdated => "the owner has committed the message under another time than it has",
    }
}
