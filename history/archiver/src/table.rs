//! Converts between readings and Parquet files, without losing anything that an export shows.
use alloy_primitives::{B256, I256};
use bytes::Bytes;
use parquet::{
    basic::{Compression, GzipLevel},
    data_type::{BoolType, ByteArray, ByteArrayType, DataType, FixedLenByteArrayType, Int32Type, Int64Type},
    errors::{ParquetError, Result},
    file::{
        properties::WriterProperties,
        reader::{FileReader, RowGroupReader, SerializedFileReader},
        writer::{SerializedFileWriter, SerializedRowGroupWriter},
    },
    schema::parser::parse_message_type,
};
use pervade_contracts::private::day_of;
use pervade_rpc_types::{BatchPosition, EventId, ReadingField, ReadingKind};
use pervade_sinks::{Body, Event, PrivateBatch, Reading, Source, TIME_MS_MAX};
use serde::de::DeserializeOwned;
use std::{collections::HashMap, hash::Hash, sync::Arc};

/// The columns, in the order in which [`write_group`] and [`read_group`] visit them.
const SCHEMA: &str = "message readings {
    required int64 time (TIMESTAMP(MILLIS, true));
    required binary thing (STRING);
    optional binary thing_id (STRING);
    optional binary subject (STRING);
    optional fixed_len_byte_array(16) value (DECIMAL(38, 12));
    optional int32 decimals;
    optional binary text (STRING);
    optional binary property (STRING);
    required binary unit (STRING);
    required binary kind (STRING);
    required binary time_source (STRING);
    required binary trust_level (STRING);
    optional binary fleet (STRING);
    required binary property_id (STRING);
    required binary mapping_id (STRING);
    required boolean possible_duplicate;
    required int64 block_number;
    optional int64 batch;
    required int32 transaction_index;
    optional int32 log_index;
    optional int32 message_index;
    required int32 value_index;
}";
/// The digits of the column `value`, in total and after the point. With 18 decimals, the product of two ordinary
/// readings would overflow, which ClickHouse does not report.
const PRECISION: u32 = 38;
const SCALE: u32 = 12;
/// The maximum number of rows in a row group. Engines skip the groups that do not have the wanted thing.
const GROUP_ROWS_MAX: usize = 1 << 17;

/// An event that is a reading.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    pub(crate) event: &'a Event,
    pub(crate) source: &'a Source,
    pub(crate) reading: &'a Reading,
}

impl<'a> Row<'a> {
    pub(crate) fn of(event: &'a Event) -> Option<Self> {
        let Body::Reading(reading) = &event.body else { return None };
        Some(Self { event, source: event.source.as_deref()?, reading })
    }

    pub(crate) fn day(&self) -> u32 {
        day_of(self.event.time_ms.min(TIME_MS_MAX) / 1_000)
    }

    /// Returns the stream of a private reading.
    pub(crate) fn stream(&self) -> Option<B256> {
        self.reading.batch.map(|_| self.reading.field.fleet.unwrap_or(self.source.thing))
    }

    /// Returns the columns `value` and `decimals`, if the reading is a number that they can hold exactly.
    fn decimal(&self) -> Option<(i128, u32)> {
        let text = (self.reading.field.kind == ReadingKind::Number).then_some(&self.reading.text)?;
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let digits = [whole, fraction].concat().parse::<i128>().ok()?;
        let decimals = fraction.len() as u32;
        let value = digits.checked_mul(10_i128.pow(SCALE.checked_sub(decimals)?))?;
        (value.unsigned_abs() < 10_u128.pow(PRECISION)).then_some((value, decimals))
    }
}

/// Encodes readings, ordered by thing.
pub(crate) fn encode(mut rows: Vec<Row<'_>>) -> Result<Vec<u8>> {
    rows.sort_by_key(|row| row.source.thing);
    let properties = WriterProperties::builder().set_compression(Compression::GZIP(GzipLevel::default()));
    let mut file =
        SerializedFileWriter::new(Vec::new(), parse_message_type(SCHEMA)?.into(), properties.build().into())?;
    for rows in rows.chunks(GROUP_ROWS_MAX) {
        let mut group = ColumnWriter(file.next_row_group()?);
        write_group(&mut group, rows)?;
        group.0.close()?;
    }
    file.into_inner()
}

fn write_group(out: &mut ColumnWriter<'_>, rows: &[Row<'_>]) -> Result<()> {
    let fields = || rows.iter().map(|row| &*row.reading.field);
    let ids = || rows.iter().map(|row| &row.event.id);
    let numbers: Vec<_> = rows.iter().map(Row::decimal).collect();
    let unfit = fields().zip(&numbers).find(|(field, number)| field.kind == ReadingKind::Number && number.is_none());
    if let Some((field, _)) = unfit {
        tracing::warn!(property = ?field.iri, "numbers that do not fit DECIMAL(38, 12) are only in the column `text`");
    }
    out.write::<Int64Type>(rows.iter().map(|row| Some(row.event.time_ms.min(TIME_MS_MAX) as i64)))?;
    out.texts(rows.iter().map(|row| Some(&row.source.thing)))?;
    out.texts(rows.iter().map(|row| row.source.id.as_deref()))?;
    out.texts(rows.iter().map(|row| (row.reading.subject != row.source.thing).then_some(&row.reading.subject)))?;
    out.write::<FixedLenByteArrayType>(numbers.iter().map(|it| it.map(|(it, _)| it.to_be_bytes().to_vec().into())))?;
    out.write::<Int32Type>(numbers.iter().map(|it| it.map(|(_, decimals)| decimals as i32)))?;
    out.texts(rows.iter().zip(&numbers).map(|(row, number)| number.is_none().then_some(&row.reading.text[..])))?;
    out.texts(fields().map(|field| field.iri.as_deref()))?;
    out.texts(fields().map(|field| Some(&field.unit[..])))?;
    out.texts(fields().map(|field| Some(field.kind.as_str())))?;
    out.texts(fields().map(|field| Some(field.time_source.as_str())))?;
    out.texts(fields().map(|field| Some(field.trust_level.as_str())))?;
    out.texts(fields().map(|field| field.fleet.as_ref()))?;
    out.texts(fields().map(|field| Some(&field.property)))?;
    out.texts(fields().map(|field| Some(&field.mapping_id)))?;
    out.write::<BoolType>(fields().map(|field| Some(field.possible_duplicate)))?;
    out.write::<Int64Type>(ids().map(|id| Some(id.block as i64)))?;
    out.write::<Int64Type>(rows.iter().map(|row| row.reading.batch.map(|batch| batch.number as i64)))?;
    out.write::<Int32Type>(ids().map(|id| Some(id.transaction as i32)))?;
    out.write::<Int32Type>(ids().map(|id| id.log.map(|log| log as i32)))?;
    out.write::<Int32Type>(ids().map(|id| id.private.map(|at| at.message.into())))?;
    out.write::<Int32Type>(ids().map(|id| Some(id.private.map_or(id.index, |at| at.value) as i32)))
}

/// Writes the columns of a row group in turn.
struct ColumnWriter<'a>(SerializedRowGroupWriter<'a, Vec<u8>>);

impl ColumnWriter<'_> {
    fn write<T: DataType>(&mut self, cells: impl Iterator<Item = Option<T::T>>) -> Result<()> {
        let mut levels = Vec::new();
        let mut values = Vec::new();
        for cell in cells {
            levels.push(i16::from(cell.is_some()));
            values.extend(cell);
        }
        let mut column = self.0.next_column()?.ok_or_else(mismatch)?;
        column.typed::<T>().write_batch(&values, Some(&levels), None)?;
        column.close()
    }

    /// Writes a column of strings, and formats each distinct value only once.
    fn texts<K: Copy + Eq + Hash + ToString>(&mut self, cells: impl Iterator<Item = Option<K>>) -> Result<()> {
        let mut known = HashMap::<K, ByteArray>::new();
        let mut last = None::<(K, ByteArray)>;
        self.write::<ByteArrayType>(cells.map(|cell| {
            let key = cell?;
            last.take_if(|(previous, _)| *previous != key);
            let look_up = || (key, known.entry(key).or_insert_with(|| key.to_string().into_bytes().into()).clone());
            Some(last.get_or_insert_with(look_up).1.clone())
        }))
    }
}

fn mismatch() -> ParquetError {
    ParquetError::General("the file is not a table of readings".into())
}

/// Decodes a file that [`encode`] has written.
pub(crate) fn decode(bytes: Bytes) -> Result<Vec<Event>> {
    let file = SerializedFileReader::new(bytes)?;
    let mut events = Vec::new();
    if *file.metadata().file_metadata().schema() != parse_message_type(SCHEMA)? {
        return Err(mismatch());
    }
    for index in 0..file.num_row_groups() {
        read_group(ColumnReader { group: &*file.get_row_group(index)?, next: 0 }, &mut events)?;
    }
    Ok(events)
}

fn read_group(mut input: ColumnReader<'_>, events: &mut Vec<Event>) -> Result<()> {
    let [times] = input.read::<Int64Type, 1>()?;
    let [things, thing_ids, subjects] = input.read::<ByteArrayType, 3>()?;
    let [values] = input.read::<FixedLenByteArrayType, 1>()?;
    let [decimals] = input.read::<Int32Type, 1>()?;
    let [texts] = input.read::<ByteArrayType, 1>()?;
    let attributes = input.read::<ByteArrayType, 8>()?;
    let [duplicates] = input.read::<BoolType, 1>()?;
    let [blocks, batches] = input.read::<Int64Type, 2>()?;
    let [transactions, logs, messages, indexes] = input.read::<Int32Type, 4>()?;

    // Many rows have the same source or field, which is then parsed once and shared.
    let mut sources = HashMap::new();
    let mut fields = HashMap::new();
    let mut event = |row: usize| {
        let thing = text(&things[row])?;
        let id = text(&thing_ids[row]);
        let parse = || Some(Arc::new(Source { thing: thing.parse().ok()?, id: id.map(str::to_owned) }));
        let source = sources.entry((thing, id)).or_insert_with(parse).clone()?;
        let cells = attributes.each_ref().map(|column| text(&column[row]));
        let is_duplicate = duplicates[row]?;
        let field = fields.entry((cells, is_duplicate)).or_insert_with(|| parse_field(cells, is_duplicate)).clone()?;
        let subject = text(&subjects[row]).map_or(Ok(source.thing), str::parse).ok()?;
        let text = match &values[row] {
            Some(value) => format_number(i128::from_be_bytes(value.data().try_into().ok()?), decimals[row]? as u32)?,
            None => text(&texts[row])?.to_owned(),
        };
        let time_ms = times[row]? as u64;
        let value = indexes[row]? as u32;
        let private = messages[row].map(|at| BatchPosition { device: source.thing, message: at as u8, value });
        let id = EventId {
            block: blocks[row]? as u64,
            transaction: transactions[row]? as u32,
            log: logs[row].map(|log| log as u32),
            index: if private.is_some() { 0 } else { value },
            private,
        };
        let batch = batches[row].map(|number| PrivateBatch { number: number as u64, day: day_of(time_ms / 1_000) });
        Some(Event { id, time_ms, source: Some(source), body: Body::Reading(Reading { subject, field, text, batch }) })
    };

    for row in 0..times.len() {
        events.push(event(row).ok_or_else(mismatch)?);
    }
    Ok(())
}

fn text(cell: &Option<ByteArray>) -> Option<&str> {
    cell.as_ref()?.as_utf8().ok()
}

fn format_number(value: i128, decimals: u32) -> Option<String> {
    let digits = I256::try_from(value / 10_i128.pow(SCALE.checked_sub(decimals)?)).ok()?;
    Some(ReadingKind::Number.format(digits, -(decimals as i8), &[]))
}

fn parse_field(cells: [Option<&str>; 8], possible_duplicate: bool) -> Option<Arc<ReadingField>> {
    fn parse<T: DeserializeOwned>(cell: Option<&str>) -> Option<T> {
        serde_json::from_value(cell.into()).ok()
    }
    let [iri, unit, kind, time_source, trust_level, fleet, property, mapping_id] = cells;
    Some(Arc::new(ReadingField {
        mapping_id: parse(mapping_id)?,
        fleet: parse(fleet)?,
        property: parse(property)?,
        iri: parse(iri)?,
        kind: parse(kind)?,
        unit: parse(unit)?,
        time_source: parse(time_source)?,
        trust_level: parse(trust_level)?,
        possible_duplicate,
        correction: None,
        decoded_by: None,
    }))
}

/// Reads the columns of a row group in turn.
struct ColumnReader<'a> {
    group: &'a dyn RowGroupReader,
    next: usize,
}

impl ColumnReader<'_> {
    /// Reads the next `N` columns, each with one cell per row.
    fn read<T: DataType, const N: usize>(&mut self) -> Result<[Vec<Option<T::T>>; N]> {
        let rows = self.group.metadata().num_rows() as usize;
        let mut columns = [const { Vec::new() }; N];
        for cells in &mut columns {
            let mut reader = T::get_column_reader(self.group.get_column_reader(self.next)?).ok_or_else(mismatch)?;
            let mut levels = Vec::new();
            let mut values = Vec::new();
            if reader.read_records(GROUP_ROWS_MAX, Some(&mut levels), None, &mut values)?.0 != rows {
                return Err(mismatch());
            }
            // A required column has no levels.
            levels.resize(rows, 1);
            let mut values = values.into_iter();
            cells.extend(levels.iter().map(|level| if *level == 0 { None } else { values.next() }));
            self.next += 1;
        }
        Ok(columns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(kind: ReadingKind, text: &str, variant: u8) -> Event {
        let thing = B256::repeat_byte(variant);
        let is_odd = variant % 2 == 1;
        let field = ReadingField {
            mapping_id: B256::repeat_byte(3),
            fleet: is_odd.then_some(B256::repeat_byte(5)),
            property: B256::repeat_byte(4),
            iri: is_odd.then(|| "urn:t".into()),
            kind,
            unit: if is_odd { "Cel" } else { "" }.into(),
            time_source: Default::default(),
            trust_level: Default::default(),
            possible_duplicate: is_odd,
            correction: None,
            decoded_by: None,
        };
        let private = is_odd.then_some(BatchPosition { device: thing, message: 255, value: 7 });
        let batch = is_odd.then_some(PrivateBatch { number: 9, day: 19_675 });
        Event {
            id: EventId { block: 1 << 40, transaction: 6, log: is_odd.then_some(0), index: (!is_odd).into(), private },
            time_ms: 1_700_000_000_001,
            source: Some(Arc::new(Source { thing, id: is_odd.then(|| "urn:ä".into()) })),
            body: Body::Reading(Reading { subject: B256::ZERO, field: field.into(), text: text.into(), batch }),
        }
    }

    #[test]
    fn values_round_trip_and_are_decimals_only_if_they_fit_exactly() {
        use ReadingKind::{Number, Position, Text};
        let cases = [
            (Number, "-0.50", Some(-500_000_000_000)),
            (Number, "0", Some(0)),
            (Number, "0.000000000001", Some(1)),
            (Number, "0.0000000000001", None),
            (Number, "-99999999999999999999999999.999999999999", Some(1 - 10_i128.pow(38))),
            (Number, "100000000000000000000000000", None),
            (Text, "007", None),
            (Text, "", None),
            (Text, "a\0b", None),
            (Position, "-1.5000000,2.0000000", None),
        ];
        let events = Vec::from_iter(cases.iter().zip(0..).map(|((kind, text, _), index)| reading(*kind, text, index)));
        let rows: Vec<_> = events.iter().filter_map(Row::of).collect();
        assert_eq!(Vec::from_iter(rows.iter().map(|row| Some(row.decimal()?.0))), cases.map(|(.., value)| value));
        assert_eq!(decode(encode(rows).unwrap().into()).unwrap(), events);
    }

    #[test]
    fn times_end_with_the_year_9999_as_in_exports() {
        let event = Event { time_ms: u64::MAX, ..reading(ReadingKind::Bool, "true", 0) };
        let row = Row::of(&event).unwrap();
        assert_eq!(pervade_sinks::format_day(row.day()), "9999-12-31");
        assert_eq!(decode(encode(vec![row]).unwrap().into()).unwrap()[0].time_ms, TIME_MS_MAX);
    }
}
