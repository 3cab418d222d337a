//! Verifies that bundles have every committed message of a private device in a period.
//!
//! ```text
//!  header ──► state ──► the stream's counters ──► the range of batches that can overlap the period
//!                   └─► each batch in that range ──► root ──► all messages of the device, or none
//! ```
//!
//! Batches are numbered without gaps, and the state has the time span of each. The bundles must account for every
//! number in the range, so none can be left out. [`Period`] explains the ends of the range.
//! A root binds the event times that the owner has declared for each message, so only the period's need to be shown.
use super::{
    BundleError, Completeness, ProvedReading,
    state::{ProvedStorage, UNPROVED},
};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes, keccak256, map::B256Map};
use alloy_sol_types::SolValue;
use pervade_contracts::{
    ISemantics, Rules, SigningDomain,
    addresses::{SEMANTICS_ADDRESS, THINGS_ADDRESS},
    private::{
        self, BatchHeader, HoldHistory, Period, Tombstone,
        layout::{
            Counters, RemovedBatches, StoredBatch, batch_slots, counters_slot, gateway_slot, mapping_slot,
            mapping_version, tombstone_slot,
        },
    },
};
use pervade_private_store::{
    Commitment, Device, Erasure, Leaf, Message, MessageFault, Readings, SignedId, Signer, Span, trie_leaves,
};
use pervade_rpc_types::{
    BundleSelection, PrivateProof, ProvedBatch, ProvedDevice, ProvedLeaf, ProvedMessage, ReadingKind, TimeSource,
    TrustLevel,
};
use pervade_semantics::{Format, Mapping, MappingCache, Property, SemanticModel};
use std::collections::BTreeMap;

/// The progress through the bundles of a file.
pub(super) struct Audit {
    proved: Completeness,
    next_batch: u64,
    /// The spans of the signed messages so far.
    signed: BTreeMap<SignedId, Vec<Span>>,
    /// Whether no batch from `next_batch` on overlaps the period.
    is_complete: bool,
}

impl Audit {
    pub(super) fn finish(&self) -> Result<Completeness, BundleError> {
        let truncated = BundleError::Inconsistent("the file ends before the last batch that can overlap the period");
        self.is_complete.then(|| self.proved.clone()).ok_or(truncated)
    }
}

pub(super) fn require(condition: bool, failure: &'static str) -> Result<(), BundleError> {
    if condition { Ok(()) } else { Err(BundleError::Inconsistent(failure)) }
}

/// Verifies the next proof of a file against a verified header, and returns its readings.
pub(super) fn verify(
    proof: &PrivateProof,
    header: &Header,
    domain: Option<SigningDomain>,
    selection: &BundleSelection,
    audit: &mut Option<Audit>,
    names: &mut B256Map<String>,
) -> Result<Vec<ProvedReading>, BundleError> {
    let stream = proof.stream;
    let first = proof.from_batch.to::<u64>();
    let end = proof.to_batch.to::<u64>();
    let device = selection.source.ok_or(BundleError::Inconsistent("a private bundle must select a source"))?;
    let period = Period {
        from_ms: selection.from_time_ms.map_or(0, |time| time.to()),
        to_ms: selection.to_time_ms.map_or(u64::MAX, |time| time.to()),
    };

    let storage = ProvedStorage::new(header.state_root, THINGS_ADDRESS, &proof.state)?;
    let stored = |batch| storage.load(batch_slots(stream, batch)[1]).map(StoredBatch::from_word);
    let counters = Counters::from_word(storage.load(counters_slot(stream))?);
    require(counters.batches > 0, "the stream has no batches")?;
    require(1 <= first && first <= end && end <= counters.batches + 1, "the stream has no such batches")?;

    // A later bundle must continue where the previous one ended. The first must start early enough for the period.
    let (mut proved, signed) = match audit {
        Some(audit) => {
            require(
                (audit.proved.stream, audit.next_batch) == (stream, first),
                "batches are missing between two bundles",
            )?;
            (audit.proved.clone(), std::mem::take(&mut audit.signed))
        }
        None => {
            let mut batches = 0;
            match (first > 1).then(|| stored(first - 1)).transpose()? {
                // Any of the batches that have left the state may have overlapped the period.
                Some(previous) if previous.count == 0 => {
                    let removed = RemovedBatches::from_word(storage.load(RemovedBatches::slot(stream))?);
                    batches = if period.from_ms <= removed.last_ms { removed.count } else { 0 };
                }
                previous => require(
                    previous.is_none_or(|it| period.is_after_block(it.block_time, counters.max_lead_seconds)),
                    "the file starts after the first batch that can overlap the period",
                )?,
            }
            (
                Completeness { stream, device, batches, erased_batches: batches, ..Completeness::default() },
                BTreeMap::new(),
            )
        }
    };

    // The tag binds the device's ID and key, so deriving it again proves both.
    if let Some(ProvedDevice { id, salt, owner, key }) = &proof.device {
        let named =
            Device::derive(stream, *owner, id.clone(), *salt, key.as_deref()).ok().filter(|it| it.tag == device);
        proved.key = named.ok_or(BundleError::Inconsistent("the device's ID or key does not belong to its tag"))?.key;
        require(proved.key.is_none() || domain.is_some(), "checking the device's signatures needs --from-genesis")?;
        names.insert(device, id.clone());
    }

    let mut tombstones = Vec::new();
    for index in proof.tombstones.iter().map(|index| index.to()) {
        require(index < counters.tombstones, "the stream has no such tombstone")?;
        tombstones.push(Tombstone::load(tombstone_slot(stream, index), |slot| storage.load(slot))?);
    }
    // A bundle that leaves out one of the device's holds lacks the proof of a slot.
    let holds = HoldHistory::load(stream, &[device], &tombstones, |slot| storage.load(slot))?;
    let tombstones = Vec::from_iter(tombstones.iter().map(|it| pervade_private_store::Tombstone::new(it, &holds)));

    let documents = proof.documents.iter().map(|document| (keccak256(document), &document[..])).collect();
    let (mappings, readings) = Default::default();
    let semantics = ProvedStorage::new(header.state_root, SEMANTICS_ADDRESS, &proof.state).ok();
    let mut reader = MessageReader {
        semantics,
        documents,
        mappings,
        subject: selection.subject,
        period,
        domain,
        signed,
        names,
        readings,
    };

    // The state decides which batches overlap the period, and the bundle must have one entry for each of them.
    let mut entries = proof.batches.iter();
    for number in first..end {
        let batch = stored(number)?;
        require(batch.count > 0, "a batch has left the state")?;
        if !period.overlaps(&batch) {
            continue;
        }
        let root = storage.load(batch_slots(stream, number)[0])?;
        let gateway = storage.load(gateway_slot(stream, batch.gateway_index))?;
        let batch = batch.header(number, root.into(), Address::from_word(gateway.into()));
        proved.batches += 1;
        let erasure = Erasure::of(&Commitment::from(&batch), tombstones.iter().cloned());
        match entries.next().ok_or(BundleError::Inconsistent("a batch that overlaps the period is missing"))? {
            ProvedBatch::Erased => {
                require(erasure.covers_batch(Some(device)), "a tombstone does not cover its batch")?;
                proved.erased_batches += 1;
            }
            ProvedBatch::Messages { proof: nodes, messages } => {
                let mut has_erased = false;
                for (leaf, entry) in committed_leaves(&batch, device, nodes, messages)?.into_iter().zip(messages) {
                    match (&entry.message, leaf.span.touches(period.from_ms, period.to_ms)) {
                        (Some(message), true) => {
                            require(proof.device.is_some(), "the bundle does not name the device")?;
                            reader.read(&batch, leaf, message, &mut proved)?;
                        }
                        (None, true) => {
                            require(erasure.covers(device, leaf.span), "a message of the period is left out")?;
                            has_erased = true;
                        }
                        (shown, false) => require(shown.is_none(), "a message lies outside the period")?,
                    }
                }
                proved.erased_batches += u64::from(has_erased);
            }
        }
    }
    require(entries.next().is_none(), "a batch does not overlap the period")?;

    let is_complete =
        end > counters.batches || period.is_before_block(stored(end)?.block_time, counters.max_delay_seconds);
    proved.block = header.number;
    proved.block_time_ms = header.timestamp.saturating_mul(1_000);
    *audit = Some(Audit { proved, next_batch: end, signed: reader.signed, is_complete });
    Ok(reader.readings)
}

const NOT_COMMITTED: &str = "the messages are not those that the batch has for the device";

/// Checks that a batch has exactly these leaves for a device.
fn committed_leaves(
    batch: &BatchHeader,
    device: B256,
    nodes: &[Bytes],
    messages: &[ProvedLeaf],
) -> Result<Vec<Leaf>, BundleError> {
    let leaf = |(it, index): (&ProvedLeaf, u8)| Leaf {
        index,
        span: Span { first_ms: it.first_ms.to(), last_ms: it.last_ms.to() },
        hash: it.hash,
    };
    let leaves: Vec<_> = messages.iter().zip(0..u8::MAX).map(leaf).collect();
    let expected = (!leaves.is_empty()).then(|| private::device_value(&trie_leaves(&leaves)));
    let found = private::verify(batch.root, batch.key_of(device), nodes).ok();
    require(found == Some(expected) && leaves.len() == messages.len(), NOT_COMMITTED)?;
    let span = Span { first_ms: batch.firstMs, last_ms: batch.lastMs };
    require(leaves.iter().all(|leaf| span.contains(leaf.span)), "a message lies outside the time span of its batch")?;
    Ok(leaves)
}

/// The size of the cache of compiled mappings.
const MAPPINGS_BYTES_MAX: usize = 64 << 20;

/// Decodes proved messages with the mappings of a bundle.
struct MessageReader<'a> {
    /// The state that has the versions of the mappings, if the bundle proves it.
    semantics: Option<ProvedStorage<'a>>,
    /// The documents by their hashes, which are the IDs of mappings and models.
    documents: B256Map<&'a [u8]>,
    mappings: MappingCache<Option<Mapping>, MAPPINGS_BYTES_MAX>,
    subject: Option<B256>,
    period: Period,
    domain: Option<SigningDomain>,
    signed: BTreeMap<SignedId, Vec<Span>>,
    names: &'a mut B256Map<String>,
    readings: Vec<ProvedReading>,
}

impl MessageReader<'_> {
    fn read(
        &mut self,
        batch: &BatchHeader,
        leaf: Leaf,
        shown: &ProvedMessage,
        proved: &mut Completeness,
    ) -> Result<(), BundleError> {
        let ProvedMessage { salt, time_ms, mapping_id: id, possible_duplicate, is_backlog, payload, signature } =
            shown.clone();
        let message =
            Message { time_ms: time_ms.to(), mapping: id, possible_duplicate, is_backlog, payload, signature };
        require(private::leaf(salt, (&message).into()) == leaf.hash, NOT_COMMITTED)?;
        proved.messages += 1;

        // A mapping is compiled with the rules of the version that the state records for it.
        if self.documents.contains_key(&id) && self.mappings.get(&id).is_none() {
            let version = mapping_version(self.semantics.as_ref().ok_or(UNPROVED)?.load(mapping_slot(id))?);
            let mapping = Rules::for_version(version).and_then(|rules| compile(rules, &self.documents, id));
            let bytes = mapping.as_ref().map_or(0, Mapping::memory_bytes);
            self.mappings.insert(id, mapping, bytes);
        }

        let tag = proved.device;
        let mapping = self.mappings.get(&id).and_then(Option::as_ref);
        let signer = proved.key.as_ref().zip(self.domain).map(|(key, domain)| Signer { tag, key, domain });
        let decode = |time| mapping?.read_private(tag, &message.payload, time).ok();
        let readings = match message.read(leaf.span, signer, decode) {
            Ok(readings) => readings,
            Err(MessageFault::Signature) => {
                proved.bad_signatures += 1;
                return Ok(());
            }
            Err(MessageFault::Payload) => {
                require(mapping.is_some(), "a message names a mapping that the bundle lacks")?;
                Readings::default()
            }
            Err(MessageFault::Misdated) => {
                return Err(BundleError::Inconsistent("a reading lies outside the times that the owner has declared"));
            }
        };

        let trust_level = if readings.is_from_device() { TrustLevel::Device } else { TrustLevel::Gateway };
        let Readings { mut observations, signed, possible_duplicate, is_remapped, .. } = readings;
        proved.remapped += u64::from(is_remapped);
        if let Some(earlier) = signed.map(|id| self.signed.entry(id).or_default()) {
            let is_replay = earlier.iter().any(|span| span.overlaps(&leaf.span.times_ms()));
            earlier.push(leaf.span);
            if is_replay {
                proved.replays += 1;
                return Ok(());
            }
        }
        proved.without_readings += u64::from(observations.is_empty());

        let block_time_ms = batch.blockTime.saturating_mul(1_000);
        let times_ms = self.period.from_ms..self.period.to_ms;
        observations
            .retain(|value| times_ms.contains(&value.time_ms) && self.subject.is_none_or(|it| it == value.subject));
        let unknown = || BundleError::Inconsistent("a reading has a type that this release does not know");
        for value in observations {
            let kind = ReadingKind::from_abi(value.kind as u8).ok_or_else(unknown)?;
            if let Some(property) =
                mapping.and_then(|it| it.model().properties().iter().find(|known| known.id == value.property))
            {
                self.names.entry(property.id).or_insert_with(|| property.iri.clone());
            }
            self.readings.push(ProvedReading {
                block: batch.blockNumber,
                block_time_ms,
                source: proved.device,
                subject: value.subject,
                property: value.property,
                kind,
                text: kind.format(value.number, value.exponent, &value.data),
                number: value.number,
                exponent: value.exponent,
                mapping_id: message.mapping,
                unit: value.unit,
                time_ms: value.time_ms,
                time_source: TimeSource::from_abi(value.time_source as u8).ok_or_else(unknown)?,
                trust_level,
                possible_duplicate,
            });
        }
        Ok(())
    }
}

/// Compiles a mapping, or returns `None` if its documents are missing or invalid.
fn compile(rules: &'static Rules, documents: &B256Map<&[u8]>, id: B256) -> Option<Mapping> {
    let (model, format, program) = <(B256, ISemantics::Format, Bytes)>::abi_decode_params(documents.get(&id)?).ok()?;
    let (iri, properties) = <(String, Vec<ISemantics::Property>)>::abi_decode_params(documents.get(&model)?).ok()?;
    let properties = properties.into_iter().map(|property| {
        let ISemantics::Property { property: id, iri, kind, unit, exponent, minimum, maximum } = property;
        let (kind, is_counter) = Property::kind_from_abi(kind as u8)?;
        Some(Property { id, iri, kind, unit, exponent, minimum, maximum, is_counter })
    });
    let model = SemanticModel::new(iri, properties.collect::<Option<_>>()?).ok()?;
    Mapping::compile_with(&model, *Format::ALL.get(format as usize)?, &program, rules).ok()
}
