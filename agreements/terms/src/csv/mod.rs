//! Series from a CSV file, for trying terms without a node.
//!
//! ```text
//! time,position,temperature
//! 2026-10-01T08:00:00Z,52.52 13.405,4.5
//! 2026-10-01T08:05:00Z,,4.75
//! ```
//!
//! The time is in the column with that name, or else in the first. Each other column is one source, and an empty cell
//! is no reading. The rows count as the messages of a device without sequence numbers, so only their times show gaps.
mod doubts;
mod header;

use doubts::StrayUnits;
use header::StatedZone;
use jiff::tz::TimeZone;
use pervade_files::{Row, TableError, check_first_time, parse_time_ms};
use pervade_readings::series::{self, Message, Sample, Segment, Series, Window};
use pervade_rules::Rules;
use pervade_semantics::{
    TimeSource, ValueKind,
    number::{Decimal, Rational, Rounding},
    ucum::Conversion,
};
use std::ops::RangeInclusive;

/// The notation of one source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Column {
    /// The names by which a header can refer to the source, such as the label of its register.
    pub names: Vec<String>,
    /// The UCUM unit of the source, or an empty string if it is unknown.
    pub unit: String,
    /// The kind of the values. Without it, all cells must be of the kind that the first one appears to be.
    pub kind: Option<ValueKind>,
    /// The decimal places of a number. Further digits are rounded half to even, as by a mapping.
    pub decimals: i32,
    /// Whether the decimal places are only assumed, so that further digits are an error.
    pub is_assumed: bool,
    /// Whether the source is a counter, which only rises.
    pub is_counter: bool,
}

/// The readings in a CSV file.
#[derive(Debug, Clone)]
pub struct Table {
    sources: Vec<Segment>,
}

impl Table {
    /// Parses a file with one column for each source. Times without an offset are in `zone`.
    ///
    /// # Errors
    /// Returns the first line that does not fit the columns.
    pub fn parse(text: &str, columns: &[Column], zone: Option<&TimeZone>) -> Result<Self, TableError> {
        let (table, header) = find(text)?;
        let layout = Layout::new(header.as_ref(), columns, zone)?;
        let notations = table.notations();
        let first = Some(table.first.clone()).filter(|row| header.as_ref().is_none_or(|it| it.line < row.line));
        let mut sources = vec![Segment::default(); columns.len()];
        let mut kinds = vec![None; columns.len()];

        let first_line = header.as_ref().unwrap_or(&table.first).line;
        let mut stray_units = StrayUnits::new(&layout.names, columns);
        for title in table.rows_above().iter().filter(|row| row.line < first_line) {
            stray_units.check_title(title)?;
        }

        for (index, row) in first.map(Ok).into_iter().chain(table.rows_below()).enumerate() {
            let row = row?.fit(layout.width)?;
            let time = &row.cells[layout.time];
            if index == 0 {
                check_first_time(time).map_err(|problem| row.fault(problem))?;
            }
            let time_ms = layout.time_ms(time).map_err(|problem| row.fault(problem))?;
            for &position in &layout.ignored {
                stray_units.check_cell(&row, &row.cells[position])?;
            }

            for (source, &position) in layout.positions.iter().enumerate() {
                let Column { kind, decimals, is_assumed, .. } = columns[source];
                let written = &row.cells[position];
                if written.is_empty() {
                    continue;
                }
                let cell = match (kind, notations.get(position), layout.coordinates) {
                    (_, _, Some([latitude, longitude])) if latitude == position => {
                        // Degrees have no thousands, so either separator is the decimal one.
                        Ok(format!("{written} {}", row.cells[longitude]).replace(',', "."))
                    }
                    (None | Some(ValueKind::Number), Some(notation), _) => notation.normalize(written),
                    _ => Ok(written.clone()),
                };
                let cell = cell.map_err(|problem| row.fault(problem))?;

                // A column without a declared kind takes that of its first value, and all later values must have the
                // same.
                let own = kind.unwrap_or_else(|| apparent_kind(&cell));
                let kind = *kinds[source].get_or_insert(own);
                let conversion = layout.conversions[source].as_ref();
                let value = value(&cell, kind, decimals, conversion).filter(|_| own == kind);
                if value.is_none() {
                    let column = position + 1;
                    let needed = notation(kind);
                    let problem = format!("column {column} has {written:?}, but needs {needed} or an empty cell");
                    return Err(row.fault(problem));
                }
                if is_assumed && kind == ValueKind::Number && has_more_places(&cell, decimals, conversion) {
                    return Err(row.fault(format!(
                        "{written} would be rounded; set sources[{source}].decimals in the offer file to the decimal \
                         places of the device's model"
                    )));
                }
                let samples = [Sample { time_ms, time_source: TimeSource::Payload, value }].into();
                sources[source].messages.push(Message { time_ms, samples, ..Message::default() });
            }
        }

        for ((name, source), _) in layout.names.iter().zip(&sources).zip(columns).filter(|(_, it)| it.is_counter) {
            doubts::check_counter(name, source).map_err(|problem| TableError { line: first_line, problem })?;
        }
        Ok(Self { sources })
    }

    /// Returns the times of the first and the last reading in Unix seconds, unless there is none.
    pub fn span(&self) -> Option<RangeInclusive<u64>> {
        let times = || self.sources.iter().flat_map(|it| &it.messages).map(|it| it.time_ms / 1_000);
        Some(times().min()?..=times().max()?)
    }

    /// Returns the series of each source.
    pub fn series(&self, window: Window, rules: &Rules) -> Vec<Series> {
        self.sources.chunks(1).map(|source| series::build(source, window, rules)).collect()
    }
}

/// Where the rows have their values, and how those are written.
struct Layout {
    width: usize,
    /// The column of the time.
    time: usize,
    /// The zone of times without an offset.
    zone: Option<TimeZone>,
    /// Whether the name of the time's column has a zone other than UTC.
    has_unclear_zone: bool,
    /// The column of each source, and its name.
    positions: Vec<usize>,
    names: Vec<String>,
    /// The columns that are neither the time nor a source.
    ignored: Vec<usize>,
    /// The columns of the latitude and the longitude, if a position has two. The first counts as its source's column.
    coordinates: Option<[usize; 2]>,
    /// The conversion to each source's unit.
    conversions: Vec<Option<Conversion>>,
}

impl Layout {
    fn new(header: Option<&Row>, columns: &[Column], zone: Option<&TimeZone>) -> Result<Self, TableError> {
        let Some(header) = header else {
            let width = columns.len() + 1;
            return Ok(Self {
                width,
                time: 0,
                zone: zone.cloned(),
                has_unclear_zone: false,
                positions: (1..width).collect(),
                names: (2..=width).map(|number| number.to_string()).collect(),
                ignored: Vec::new(),
                coordinates: None,
                conversions: columns.iter().map(|_| None).collect(),
            });
        };

        let time = match header::time_columns(header)[..] {
            [] => 0,
            [only] => only,
            _ => return Err(header.fault("several columns have a date or time; join them as 2026-10-01T08:00:00Z")),
        };
        let stated_zone = header::stated_zone(&header.cells[time]);
        let has_unclear_zone = matches!(stated_zone, StatedZone::Other);
        let zone = match stated_zone {
            StatedZone::None => zone.cloned(),
            StatedZone::Utc => Some(TimeZone::UTC),
            StatedZone::Other => None,
        };

        // Trackers export a position as two columns.
        let mut header = header.clone();
        let mut taken = vec![time];
        let tracker = columns.iter().find(|it| it.kind == Some(ValueKind::Position));
        let coordinates = tracker.and_then(|_| header::coordinate_columns(&header));
        let width = header.width().max(columns.len() + 1);
        if let (Some(tracker), Some([latitude, longitude])) = (tracker, coordinates) {
            header.cells[latitude] = tracker.names.first().cloned().unwrap_or_else(|| "position".to_owned());
            taken.push(longitude);
        }

        let positions = header::positions(&header, &taken, columns)?;
        let conversions = positions.iter().zip(columns).map(|(at, it)| header::conversion(&header.cells[*at], it));
        let conversions = conversions.collect::<Result<_, _>>().map_err(|problem| header.fault(problem))?;
        let names = positions.iter().map(|at| header.cells[*at].clone()).collect();
        let ignored = (0..width).filter(|at| !taken.contains(at) && !positions.contains(at)).collect();
        Ok(Self { width, time, zone, has_unclear_zone, positions, names, ignored, coordinates, conversions })
    }

    /// Parses a time. If it only lacks a zone, the error says how to give one to the whole column.
    fn time_ms(&self, cell: &str) -> Result<u64, String> {
        parse_time_ms(cell, self.zone.as_ref()).map_err(|problem| {
            if self.zone.is_some() || parse_time_ms(cell, Some(&TimeZone::UTC)).is_err() {
                problem
            } else if self.has_unclear_zone {
                format!(
                    "{problem}. The zone in the column's name may or may not follow daylight saving time; name the \
                     column `time` to use the offer's timeZone, or `time (UTC)`"
                )
            } else {
                format!("{problem}, or set timeZone in the offer")
            }
        })
    }
}

/// Finds the table below any title, and its header. The table's first row is that header or the first reading.
fn find(text: &str) -> Result<(pervade_files::Table<'_>, Option<Row>), TableError> {
    let has_later_time = |row: &Row| header::time_columns(row).first().is_some_and(|index| *index > 0);
    let starts_with_time = |row: &Row| {
        let cell = &row.cells[0];
        let is_time = || parse_time_ms(cell, Some(&TimeZone::UTC)).is_ok();
        cell.starts_with(|it: char| it.is_ascii_digit())
            && !cell.contains([',', ';', '\t'])
            && (row.width() > 1 || (row.cells.len() > 1 && is_time()))
    };

    let table = pervade_files::Table::find(text, |row| has_later_time(row) || starts_with_time(row));
    let table = table.ok_or_else(|| TableError {
        line: 1,
        problem: "no row has a time and a reading; write rows such as 2026-10-01T08:00:00Z,4.5".to_owned(),
    })?;
    let header = match has_later_time(&table.first) {
        true => Some(table.first.clone()),
        false => header::last_heading(table.rows_above())?,
    };
    Ok((table, header))
}

fn number(text: &str, conversion: Option<&Conversion>) -> Option<Rational> {
    let number = Decimal::parse(text).ok()?.to_rational();
    match conversion {
        Some(conversion) => conversion.apply(&number).ok(),
        None => Some(number),
    }
}

fn scaled(number: &Rational, decimals: i32) -> Option<i128> {
    number.to_scaled(decimals.checked_neg()?, Rounding::HalfEven).ok()?.try_into().ok()
}

fn has_more_places(text: &str, decimals: i32, conversion: Option<&Conversion>) -> bool {
    number(text, conversion).is_some_and(|it| it.to_scaled(decimals.saturating_neg(), Rounding::Exact).is_err())
}

fn apparent_kind(cell: &str) -> ValueKind {
    let kinds = [ValueKind::Number, ValueKind::Bool, ValueKind::Position];
    kinds.into_iter().find(|kind| value(cell, *kind, 0, None).is_some()).unwrap_or(ValueKind::Text)
}

fn value(cell: &str, kind: ValueKind, decimals: i32, conversion: Option<&Conversion>) -> Option<i128> {
    match kind {
        ValueKind::Number => scaled(&number(cell, conversion)?, decimals),
        ValueKind::Bool => match cell.to_ascii_lowercase().as_str() {
            "true" | "1" => Some(1),
            "false" | "0" => Some(0),
            _ => None,
        },
        ValueKind::Text => Some(series::text(cell)),
        ValueKind::Bytes => alloy_primitives::hex::decode(cell).ok().map(series::text),
        ValueKind::Position => {
            let degrees = |text: &str, limit: u64| {
                i64::try_from(scaled(&number(text.trim(), None)?, 7)?)
                    .ok()
                    .filter(|it| it.unsigned_abs() <= limit * 10_000_000)
            };
            let (latitude, longitude) = cell.split_once(' ')?;
            Some(series::position(degrees(latitude.trim_end_matches(','), 90)?, degrees(longitude, 180)?))
        }
    }
}

const fn notation(kind: ValueKind) -> &'static str {
    match kind {
        ValueKind::Number => "a number such as 4.5",
        ValueKind::Bool => "true, false",
        ValueKind::Text => "a text, as in its first row,",
        ValueKind::Bytes => "hexadecimal bytes",
        ValueKind::Position => "a latitude and a longitude such as 52.52 13.405",
    }
}
