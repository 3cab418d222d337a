//! Builds the proof that a bundle has every committed message of a private device in a period.
use super::{PrivateView, Selection};
use crate::{
    HistoryError, HistoryStores,
    proof_bundle::{
        BUILD_TIME_MAX, PROOF_BYTES_MAX, certified_header, link_checkpoint, prove_slots, validator_changes,
    },
};
use alloy_primitives::{B256, Bytes, U64, U256};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::private::{
    BatchHeader, HoldHistory, Period, Tombstone,
    layout::{RemovedBatches, StoredBatch, batch_slots, counters_slot, gateway_slot, mapping_slot, tombstone_slot},
};
use pervade_evm_ext::private::PrivateState;
use pervade_private_store::{Erasure, Leaf, Presence, SaltedMessage, Tombstone as StoredTombstone};
use pervade_rpc_types::{
    BundlePage, BundleRequest, BundleSelection, PRIVATE_BUNDLE_VERSION, PrivateProof, ProofBundle, ProvedBatch,
    ProvedDevice, ProvedLeaf, ProvedMessage,
};
use pervade_storage::StateReader;
use std::{collections::BTreeSet, time::Instant};

/// The maximum number of batches that a page covers.
const BATCHES_MAX: u64 = 256;

/// The parts of a page that have been collected so far.
#[derive(Default)]
struct Evidence {
    device: Option<ProvedDevice>,
    batches: Vec<ProvedBatch>,
    slots: BTreeSet<U256>,
    tombstones: BTreeSet<u64>,
    mappings: BTreeSet<B256>,
    bytes: usize,
}

impl Evidence {
    /// Adds the proof of a device's messages in a batch. It shows those of the period, or the tombstones that erased them.
    fn add_batch(
        &mut self,
        view: &mut PrivateView<'_>,
        stream: B256,
        header: &BatchHeader,
        tag: B256,
        period: Period,
        tombstones: &[(&Tombstone, StoredTombstone)],
    ) -> Result<(), HistoryError> {
        let erasure = Erasure::of(&header.into(), tombstones.iter().map(|(_, stored)| stored.clone()));
        for (tombstone, stored) in tombstones.iter().filter(|(tombstone, _)| tombstone.applies_to(header)) {
            if tombstone.erases(header, tag, &Vec::from_iter(stored.spared.iter().cloned())) {
                self.tombstones.insert(tombstone.index);
            }
        }
        let (proof, device, leaves, mut shown) =
            match view.store().prove(stream, header.number, tag)?.map(|it| (it.nodes, it.presence)) {
                Some((nodes, Presence::Absent)) => (nodes, None, Vec::new(), Default::default()),
                Some((nodes, Presence::Present { device, leaves, messages })) => (nodes, device, leaves, messages),
                _ if erasure.covers_batch(Some(tag)) => {
                    self.batches.push(ProvedBatch::Erased);
                    return Ok(());
                }
                _ => return view.fail_as_missing(stream, header, tag, tombstones.len()),
            };

        if let Some(device) = device {
            let key = device.key.map(|key| key.to_text());
            self.device = Some(ProvedDevice { id: device.id, salt: device.salt, owner: device.owner, key });
        }
        self.bytes += proof.iter().map(|node| node.len()).sum::<usize>() + leaves.len() * size_of::<ProvedLeaf>();

        // Every leaf is listed with its span, so that a verifier can tell that no message of the period is withheld.
        let mut messages = Vec::with_capacity(leaves.len());
        for Leaf { index, span, hash } in leaves {
            let mut proved = ProvedLeaf {
                first_ms: U64::from(span.first_ms),
                last_ms: U64::from(span.last_ms),
                hash,
                message: None,
            };
            if span.touches(period.from_ms, period.to_ms) && !erasure.covers(tag, span) {
                let Some(SaltedMessage { salt, message }) = shown.remove(&index) else {
                    return view.fail_as_missing(stream, header, tag, tombstones.len());
                };
                self.mappings.insert(message.mapping);
                self.bytes += message.size();
                proved.message = Some(ProvedMessage {
                    salt,
                    time_ms: U64::from(message.time_ms),
                    mapping_id: message.mapping,
                    possible_duplicate: message.possible_duplicate,
                    is_backlog: message.is_backlog,
                    payload: message.payload,
                    signature: message.signature,
                });
            }
            messages.push(proved);
        }
        self.batches.push(ProvedBatch::Messages { proof, messages });

        Ok(())
    }
}

/// Returns a page of the bundle of a private device.
pub(crate) fn bundle_page(
    stores: &HistoryStores,
    has_private_role: bool,
    selection: &Selection,
    request: &BundleRequest,
) -> Result<BundlePage, HistoryError> {
    let BundleRequest { source, subject, from_time_ms, to_time_ms, .. } = *request;
    let Some(tag) = source.filter(|source| selection.devices == [*source]) else {
        return Err(HistoryError::argument(0, "source: name one device of the private stream"));
    };
    let period = Period {
        from_ms: from_time_ms.map_or(0, |time| time.to()),
        to_ms: to_time_ms.map_or(u64::MAX, |time| time.to()),
    };
    let mut view = PrivateView::open(stores, has_private_role)?;
    let stream = selection.stream;
    let started = Instant::now();
    view.check_reader(stream)?;
    let number = view.anchor(stream, request)?;
    let state = stores.storage().view_at(number)?;
    let record = PrivateState::new(stores.spec(), stores.storage().view_at(number)?, number, 0).stream(stream)?;
    let record =
        record.ok_or_else(|| HistoryError::argument(0, format!("the stream does not exist in block {number}")))?;
    let count = record.batches;
    let delay = record.maxDelaySeconds;
    let first = match request.from_batch {
        Some(first) => first.to::<u64>().max(1),
        None => {
            view.count_early(stream, count, |header| {
                header.is_removed() || period.is_after_block(header.blockTime, record.maxLeadSeconds)
            })? + 1
        }
    };
    if first > count + 1 {
        return Err(HistoryError::argument(0, format!("fromBatch: the stream has {count} batches in block {number}")));
    }
    let end = view.count_early(stream, count, |header| !period.is_before_block(header.blockTime, delay))? + 1;
    let tombstones = view.tombstones(stream)?;
    let tombstones = tombstones.get(..record.tombstones as usize).unwrap_or_default();
    let holds = HoldHistory::load(stream, &[tag], tombstones, |slot| state.storage(&THINGS_ADDRESS, &slot))?;
    let with_exceptions = Vec::from_iter(tombstones.iter().map(|it| (it, StoredTombstone::new(it, &holds))));

    let mut evidence = Evidence::default();
    let mut next = first;
    if first > 1 && view.header(stream, first - 1)?.is_removed() {
        if RemovedBatches::from_word(state.storage(&THINGS_ADDRESS, &RemovedBatches::slot(stream))?).count != first - 1
        {
            return Err(HistoryError::argument(0, "expired batches have just left the state; use a later checkpoint"));
        }
        evidence.slots.insert(RemovedBatches::slot(stream));
    }
    while next < end.min(first + BATCHES_MAX) {
        let [root_slot, slot] = batch_slots(stream, next);
        let stored = StoredBatch::from_word(state.storage(&THINGS_ADDRESS, &slot)?);
        if period.overlaps(&stored) {
            evidence.slots.extend([root_slot, gateway_slot(stream, stored.gateway_index)]);
            let header = view.header(stream, next)?;
            evidence.add_batch(&mut view, stream, &header, tag, period, &with_exceptions)?;
        }
        next += 1;
        if evidence.bytes >= PROOF_BYTES_MAX || started.elapsed() > BUILD_TIME_MAX {
            break;
        }
    }
    // The block times of the neighbors show that no batch outside the range overlaps the period.
    evidence.slots.extend(((first - 1).max(1)..=next.min(count)).map(|batch| batch_slots(stream, batch)[1]));
    let proved = Vec::from_iter(evidence.tombstones.iter().map(|index| tombstones[*index as usize].clone()));
    for tombstone in &proved {
        evidence.slots.extend(tombstone.slots(tombstone_slot(stream, tombstone.index)).map(|(slot, _)| slot));
    }
    // The verifier reads the same slots to find the exceptions.
    HoldHistory::load(stream, &[tag], &proved, |slot| {
        evidence.slots.insert(slot);
        state.storage(&THINGS_ADDRESS, &slot)
    })?;
    evidence.slots.insert(counters_slot(stream));
    let mut nodes = prove_slots(&state, THINGS_ADDRESS, evidence.slots)?;
    nodes.extend(prove_slots(
        &state,
        SEMANTICS_ADDRESS,
        evidence.mappings.iter().copied().map(mapping_slot).collect(),
    )?);
    let mut documents = BTreeSet::new();
    for mapping in evidence.mappings {
        documents.extend(view.state.mapping_documents(mapping)?.into_iter().map(Bytes::from));
    }
    let bundle = ProofBundle {
        version: PRIVATE_BUNDLE_VERSION,
        genesis_hash: stores.spec().genesis_hash(),
        selection: BundleSelection { source, subject, from_time_ms, to_time_ms },
        labels: Vec::new(),
        things: Vec::new(),
        checkpoint: request
            .checkpoint
            .map(|trusted| link_checkpoint(stores, trusted.to(), Some(number)))
            .transpose()?,
        validator_changes: validator_changes(stores.storage(), number)?,
        blocks: Vec::new(),
        counts: None,
        private: Some(PrivateProof {
            stream,
            device: evidence.device,
            block: certified_header(stores.storage(), number)?,
            state: nodes.into_iter().collect(),
            from_batch: U64::from(first),
            to_batch: U64::from(next),
            batches: evidence.batches,
            tombstones: evidence.tombstones.into_iter().map(U64::from).collect(),
            documents: documents.into_iter().collect(),
        }),
    };
    Ok(BundlePage { bundle, next: None, next_batch: (next < end).then(|| U64::from(next)) })
}
