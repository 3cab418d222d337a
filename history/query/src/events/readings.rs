//! Packs observations into the compact form of a page of events.
use crate::{HistoryError, HistoryStores, corrections::Marks, observations::EntryBuilder, things::decode_enum};
use alloy_primitives::{B256, I256, map::B256Map};
use pervade_rpc_types::{CompactReading, EventPage, ReadingField, ReadingKind, TimeSource, TrustLevel};
use pervade_storage::ObservationRecord;

/// The positions of the names and fields that a page already lists.
pub(super) struct ReadingPacker<'a> {
    stores: &'a HistoryStores,
    iris: EntryBuilder,
    names: B256Map<usize>,
    /// The fields, grouped by a digest of their mapping, property and fleet.
    fields: B256Map<Vec<usize>>,
}

impl<'a> ReadingPacker<'a> {
    pub(super) fn new(stores: &'a HistoryStores) -> Self {
        Self { stores, iris: EntryBuilder::default(), names: B256Map::default(), fields: B256Map::default() }
    }

    /// Packs an observation, and adds its names and its field to `page` if they are new.
    pub(super) fn pack(
        &mut self,
        record: &ObservationRecord,
        index: u32,
        marks: Marks,
        page: &mut EventPage,
    ) -> Result<CompactReading, HistoryError> {
        let field = self.field(record, marks, &mut page.fields)?;
        Ok(CompactReading {
            transaction: record.transaction,
            log: record.log,
            index,
            source: self.name(record.source, &mut page.names),
            subject: self.name(record.subject, &mut page.names),
            field,
            time_ms: record.time_ms,
            value: page.fields[field].kind.format(I256::from_raw(record.number), record.exponent, &record.data),
        })
    }

    fn name(&mut self, name: B256, names: &mut Vec<B256>) -> usize {
        *self.names.entry(name).or_insert_with(|| {
            names.push(name);
            names.len() - 1
        })
    }

    fn field(
        &mut self,
        record: &ObservationRecord,
        marks: Marks,
        fields: &mut Vec<ReadingField>,
    ) -> Result<usize, HistoryError> {
        let kind = decode_enum(record.kind, ReadingKind::from_abi)?;
        let time_source = decode_enum(record.time_source, TimeSource::from_abi)?;
        let trust_level = decode_enum(record.trust_level, TrustLevel::from_abi)?;
        let matches = |field: &ReadingField| {
            (field.property, field.fleet, field.kind) == (record.property, record.fleet, kind)
                && (field.time_source, field.trust_level) == (time_source, trust_level)
                && (field.possible_duplicate, &field.unit) == (record.possible_duplicate, &record.unit)
                && (field.correction, field.decoded_by) == (marks.correction, marks.decoded_by)
        };
        let key = record.mapping_id ^ record.property ^ record.fleet.unwrap_or_default();
        let known = self.fields.entry(key).or_default();
        let is_match = |index: &&usize| fields[**index].mapping_id == record.mapping_id && matches(&fields[**index]);
        if let Some(index) = known.iter().find(is_match) {
            return Ok(*index);
        }
        known.push(fields.len());
        fields.push(ReadingField {
            mapping_id: record.mapping_id,
            fleet: record.fleet,
            property: record.property,
            iri: self.iris.iri(self.stores, record.mapping_id, record.property)?,
            kind,
            unit: record.unit.clone(),
            time_source,
            trust_level,
            possible_duplicate: record.possible_duplicate,
            correction: marks.correction,
            decoded_by: marks.decoded_by,
        });
        Ok(fields.len() - 1)
    }
}
