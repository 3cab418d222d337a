//! Refuses tables that can be read, but whose numbers probably mean something else than the source's readings.
use super::{Column, header};
use pervade_files::{Row, TableError};
use pervade_readings::series::Segment;
use std::collections::BTreeSet;

/// The longest cell beside the readings that can be a unit.
const UNIT_BYTES_MAX: usize = 16;
/// The number of falls that restarts and exchanges of a counter can explain.
const COUNTER_FALLS_MAX: usize = 2;
/// The words for the amount of an interval, and those that make a counter of it again.
const AMOUNT_WORDS: [&str; 4] = ["consumption", "usage", "verbrauch", "interval"];
const TOTAL_WORDS: [&str; 6] = ["total", "cumulative", "counter", "reading", "register", "gesamt"];

/// Looks for a unit in a title or in another column, where the name of a source's column states none.
pub(super) struct StrayUnits<'a> {
    /// The sources whose columns state no unit, with the names of those columns.
    unstated: Vec<(&'a str, &'a Column)>,
    checked: BTreeSet<String>,
}

impl<'a> StrayUnits<'a> {
    pub(super) fn new(names: &'a [String], columns: &'a [Column]) -> Self {
        let named = names.iter().map(String::as_str).zip(columns);
        let unstated = named.filter(|(name, _)| header::stated_unit(name).is_none()).collect();
        Self { unstated, checked: BTreeSet::new() }
    }

    /// Checks a row above the header.
    pub(super) fn check_title(&self, row: &Row) -> Result<(), TableError> {
        row.cells.iter().try_for_each(|cell| self.check(row, cell))
    }

    /// Checks a cell that is neither a time nor a reading.
    pub(super) fn check_cell(&mut self, row: &Row, cell: &str) -> Result<(), TableError> {
        let can_be_unit = cell.len() <= UNIT_BYTES_MAX && !cell.starts_with(|it: char| it.is_ascii_digit());
        if can_be_unit && self.checked.insert(cell.to_owned()) { self.check(row, cell) } else { Ok(()) }
    }

    fn check(&self, row: &Row, cell: &str) -> Result<(), TableError> {
        let bracketed = format!("({cell})");
        for (name, column) in &self.unstated {
            // A unit of another quantity says nothing about this source.
            let Ok(Some(conversion)) = header::conversion(&bracketed, column) else { continue };
            if super::number("1", Some(&conversion)) != super::number("1", None) {
                let unit = &column.unit;
                return Err(row.fault(format!(
                    "{cell:?} suggests that the column {name:?} is not in {unit}; add the unit of the readings to the \
                     name of their column, as in `Energy (Wh)` or `Temperature (°F)`"
                )));
            }
        }
        Ok(())
    }
}

/// Refuses the column of a counter if it has the amount of each interval instead.
pub(super) fn check_counter(name: &str, source: &Segment) -> Result<(), String> {
    let samples = source.messages.iter().flat_map(|message| &message.samples);
    let mut readings = Vec::from_iter(samples.filter_map(|it| Some((it.time_ms, it.value?))));
    readings.sort_unstable();
    let steps = || readings.windows(2).map(|pair| pair[1].1.cmp(&pair[0].1));
    let falls = steps().filter(|step| step.is_lt()).count();
    let rises = steps().filter(|step| step.is_gt()).count();

    // Amounts fall about as often as they rise. Equal amounts look like an idle counter, so only their name tells.
    let falls_often = falls > COUNTER_FALLS_MAX && falls * 3 > rises;
    let words = header::words(name);
    let has = |known: &[&str]| words.iter().any(|word| known.contains(&word.as_str()));
    let is_constant = falls + rises == 0 && readings.len() > 1 && readings[0].1 != 0;
    if falls_often || (is_constant && has(&AMOUNT_WORDS) && !has(&TOTAL_WORDS)) {
        return Err(format!(
            "the column {name:?} seems to have the amount of each interval, but the source is a counter; export the \
             meter's readings, or add a running total and name it `total`"
        ));
    }
    Ok(())
}
