//! Verifies that bundles have every committed message of a private device in a period.
//!
//! ```text
//!  header ──► state ──► the stream's counters ──► the range of batches that can overlap the period
//!                   └─► each batch in that range ──► root ──► all messages of the device, or none
//! ```
//!
//! Batches are numbered without gaps, and the state has the time span of each. The bundles must account for every
//! number in the range, so none can be left out. [`Period`] explains the ends of the range.
use super::{BundleError, ProvedReading, state::ProvedStorage};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes, keccak256, map::B256Map};
use alloy_sol_types::SolValue;
use pervade_contracts::{
    ISemantics,
    private::{
        self, BatchHeader, MessageRef, Period, Tombstone,
        layout::{Counters, StoredBatch, batch_slots, counters_slot, gateway_slot, tombstone_slots},
    },
};
use pervade_rpc_types::{
    BundleSelection, PrivateProof, ProvedBatch, ProvedDevice, ProvedMessage, ReadingKind, TimeSource, TrustLevel,
};
use pervade_semantics::{EventTime, Format, Mapping, Property, SemanticModel, ValueKind, WorkCounter};

/// What the bundles of a private device prove. They have each of its messages whose time is in the period and that was
/// committed up to `block`, except for those in erased batches.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Completeness {
    /// The stream.
    pub stream: B256,
    /// The tag of the device.
    pub device: B256,
    /// The last block that the proof covers.
    pub block: u64,
    /// The time of that block, in Unix milliseconds.
    pub block_time_ms: u64,
    /// The number of batches that overlap the period.
    pub batches: u64,
    /// The number of those in which any messages of the device have been erased.
    pub erased_batches: u64,
    /// The number of messages in the period.
    pub messages: u64,
    /// The number of those that have no mapping, or that their mapping rejects.
    pub without_readings: u64,
    /// The number of those whose mapping the bundles do not include. They could have readings.
    pub undecoded: u64,
}

/// The progress through the bundles of a file.
pub(super) struct Audit {
    proved: Completeness,
    next_batch: u64,
    /// Whether no batch from `next_batch` on overlaps the period.
    is_complete: bool,
}

impl Audit {
    pub(super) fn finish(&self) -> Result<Completeness, BundleError> {
        let truncated = BundleError::Inconsistent("the file ends before the last batch that can overlap the period");
        self.is_complete.then_some(self.proved).ok_or(truncated)
    }
}

fn require(condition: bool, failure: &'static str) -> Result<(), BundleError> {
    if condition { Ok(()) } else { Err(BundleError::Inconsistent(failure)) }
}

/// Verifies the next proof of a file against a verified header, and returns its readings.
pub(super) fn verify(
    proof: &PrivateProof,
    header: &Header,
    selection: &BundleSelection,
    audit: &mut Option<Audit>,
    names: &mut B256Map<String>,
) -> Result<Vec<ProvedReading>, BundleError> {
    let (stream, first, end) = (proof.stream, proof.from_batch.to::<u64>(), proof.to_batch.to::<u64>());
    let device = selection.source.ok_or(BundleError::Inconsistent("a private bundle must select a source"))?;
    let period = Period {
        from_ms: selection.from_time_ms.map_or(0, |time| time.to()),
        to_ms: selection.to_time_ms.map_or(u64::MAX, |time| time.to()),
    };
    let storage = ProvedStorage::new(header.state_root, &proof.state)?;
    let stored = |batch| storage.load(batch_slots(stream, batch)[1]).map(StoredBatch::from_word);
    let counters = Counters::from_word(storage.load(counters_slot(stream))?);
    require(counters.batches > 0, "the stream has no batches")?;
    require(1 <= first && first <= end && end <= counters.batches + 1, "the stream has no such batches")?;
    let mut proved = match audit {
        Some(audit) => {
            require(
                (audit.proved.stream, audit.next_batch) == (stream, first),
                "batches are missing between two bundles",
            )?;
            audit.proved
        }
        None => {
            let is_start = first == 1 || period.is_after_block(stored(first - 1)?.block_time);
            require(is_start, "the file starts after the first batch that can overlap the period")?;
            Completeness { stream, device, ..Completeness::default() }
        }
    };
    if let Some(name) = &proof.device {
        require(tag_of(stream, name) == Some(device), "the device's ID does not belong to its tag")?;
        names.insert(device, name.id.clone());
    }
    let mut reader = MessageReader::new(&proof.documents, selection, period, names);
    let mut entries = proof.batches.iter();
    for number in first..end {
        let batch = stored(number)?;
        if !period.overlaps(&batch) {
            continue;
        }
        let root = storage.load(batch_slots(stream, number)[0])?;
        let gateway = storage.load(gateway_slot(stream, batch.gateway_index))?;
        let batch = batch.header(number, root.into(), Address::from_word(gateway.into()));
        proved.batches += 1;
        match entries.next().ok_or(BundleError::Inconsistent("a batch that overlaps the period is missing"))? {
            ProvedBatch::Erased { tombstone } => {
                let index = tombstone.to();
                require(index < counters.tombstones, "the stream has no such tombstone")?;
                let [named, rest] = tombstone_slots(stream, index);
                let tombstone = Tombstone::from_words([storage.load(named)?, storage.load(rest)?]);
                require(tombstone.erases(&batch, device), "a tombstone does not cover its batch")?;
                proved.erased_batches += 1;
            }
            ProvedBatch::Messages { proof, messages } => {
                let leaves: Vec<_> = messages.iter().map(leaf).collect();
                let expected = (!leaves.is_empty()).then(|| private::device_value(&leaves));
                let found = private::verify(batch.root, batch.key_of(device), proof).ok();
                require(found == Some(expected), "the messages are not those that the batch has for the device")?;
                messages.iter().try_for_each(|message| reader.read(&batch, message, &mut proved))?;
            }
        }
    }
    require(entries.next().is_none(), "a batch does not overlap the period")?;
    let is_complete =
        end > counters.batches || period.is_before_block(stored(end)?.block_time, counters.max_delay_seconds);
    (proved.block, proved.block_time_ms) = (header.number, header.timestamp.saturating_mul(1_000));
    *audit = Some(Audit { proved, next_batch: end, is_complete });
    Ok(reader.readings)
}

fn tag_of(stream: B256, ProvedDevice { id, salt, owner }: &ProvedDevice) -> Option<B256> {
    match owner {
        Some(owner) => Some(private::stream_name(*owner, private::blinded_id(*salt, id))).filter(|tag| *tag == stream),
        None => Some(private::instance_tag(stream, *salt, id)),
    }
}

fn leaf(message: &ProvedMessage) -> B256 {
    let ProvedMessage { salt, time_ms, mapping_id, possible_duplicate, payload, signature } = message;
    let (time_ms, mapping, possible_duplicate) = (time_ms.to(), *mapping_id, *possible_duplicate);
    private::leaf(*salt, MessageRef { time_ms, mapping, possible_duplicate, payload, signature })
}

/// Decodes proved messages with the mappings of a bundle.
struct MessageReader<'a> {
    /// The documents by their hashes, which are the IDs of mappings and models.
    documents: B256Map<&'a [u8]>,
    mappings: B256Map<Option<Mapping>>,
    subject: Option<B256>,
    period: Period,
    names: &'a mut B256Map<String>,
    readings: Vec<ProvedReading>,
}

impl<'a> MessageReader<'a> {
    fn new(
        documents: &'a [Bytes],
        selection: &BundleSelection,
        period: Period,
        names: &'a mut B256Map<String>,
    ) -> Self {
        let documents = documents.iter().map(|document| (keccak256(document), &document[..])).collect();
        Self {
            documents,
            mappings: B256Map::default(),
            subject: selection.subject,
            period,
            names,
            readings: Vec::new(),
        }
    }

    fn read(
        &mut self,
        batch: &BatchHeader,
        message: &ProvedMessage,
        proved: &mut Completeness,
    ) -> Result<(), BundleError> {
        let (time_ms, id) = (message.time_ms.to(), message.mapping_id);
        if !(self.period.from_ms..self.period.to_ms).contains(&time_ms) {
            return Ok(());
        }
        proved.messages += 1;
        let Some(mapping) = self.mappings.entry(id).or_insert_with(|| compile(&self.documents, id)) else {
            *(if id.is_zero() { &mut proved.without_readings } else { &mut proved.undecoded }) += 1;
            return Ok(());
        };
        let block_time_ms = batch.blockTime.saturating_mul(1_000);
        let time = EventTime::of_message(time_ms, block_time_ms);
        let decoded = mapping.read_message(proved.device, &message.payload, time, &mut WorkCounter::default());
        let observations = decoded.map(|decoded| decoded.observations).unwrap_or_default();
        proved.without_readings += u64::from(observations.is_empty());
        let unknown = || BundleError::Inconsistent("a reading has a type that this release does not know");
        for value in
            observations.into_iter().filter(|value| self.subject.is_none_or(|subject| subject == value.subject))
        {
            let kind = ReadingKind::from_abi(value.kind as u8).ok_or_else(unknown)?;
            if let Some(property) = mapping.model().properties().iter().find(|known| known.id == value.property) {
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
                unit: value.unit,
                time_ms: value.time_ms,
                time_source: TimeSource::from_abi(value.time_source as u8).ok_or_else(unknown)?,
                trust_level: TrustLevel::Gateway,
                possible_duplicate: message.possible_duplicate,
            });
        }
        Ok(())
    }
}

/// Compiles a mapping, or returns `None` if its documents are missing or invalid.
fn compile(documents: &B256Map<&[u8]>, id: B256) -> Option<Mapping> {
    let (model, format, program) = <(B256, ISemantics::Format, Bytes)>::abi_decode_params(documents.get(&id)?).ok()?;
    let (iri, properties) = <(String, Vec<ISemantics::Property>)>::abi_decode_params(documents.get(&model)?).ok()?;
    let properties = properties.into_iter().map(|property| {
        let ISemantics::Property { property: id, iri, kind, unit, exponent, minimum, maximum } = property;
        Some(Property { id, iri, kind: *ValueKind::ALL.get(kind as usize)?, unit, exponent, minimum, maximum })
    });
    let model = SemanticModel::new(iri, properties.collect::<Option<_>>()?).ok()?;
    Mapping::compile(&model, *Format::ALL.get(format as usize)?, &program).ok()
}
