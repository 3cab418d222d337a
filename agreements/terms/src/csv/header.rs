//! What the header of a table of readings says: which column is which source, and in which unit.
use super::Column;
use pervade_files::{Row, TableError};
use pervade_semantics::ucum::{Conversion, Unit};

/// The names of the column with the time, in lowercase. Without one, the time is in the first column.
const TIME_NAMES: [&str; 7] = ["time", "timestamp", "date", "datetime", "zeit", "datum", "uhrzeit"];
/// The units in a column's name, in lowercase, with their UCUM codes.
const UNITS: &[(&str, &str)] = &[
    ("wh", "W.h"),
    ("kwh", "kW.h"),
    ("mwh", "MW.h"),
    ("gwh", "GW.h"),
    ("w.h", "W.h"),
    ("kw.h", "kW.h"),
    ("mw.h", "MW.h"),
    ("watthours", "W.h"),
    ("wattstunden", "W.h"),
    ("kilowatthours", "kW.h"),
    ("kilowattstunden", "kW.h"),
    ("megawatthours", "MW.h"),
    ("megawattstunden", "MW.h"),
    ("kj", "kJ"),
    ("mj", "MJ"),
    ("gj", "GJ"),
    ("kw", "kW"),
    ("mw", "MW"),
    ("°c", "Cel"),
    ("℃", "Cel"),
    ("cel", "Cel"),
    ("degc", "Cel"),
    ("celsius", "Cel"),
    ("°f", "[degF]"),
    ("℉", "[degF]"),
    ("ºf", "[degF]"),
    ("degreesf", "[degF]"),
    ("degf", "[degF]"),
    ("fahrenheit", "[degF]"),
    ("kelvin", "K"),
    ("mm", "mm"),
    ("cm", "cm"),
    ("inches", "[in_i]"),
    ("m3", "m3"),
    ("m³", "m3"),
    ("ft3", "[cft_i]"),
    ("ft³", "[cft_i]"),
    ("cuft", "[cft_i]"),
    ("hl", "hL"),
    ("liter", "L"),
    ("liters", "L"),
    ("litre", "L"),
    ("litres", "L"),
];
/// The units whose size depends on the country or the supplier.
const UNCLEAR_UNITS: [&str; 6] = ["gal", "gallons", "therm", "therms", "ccf", "btu"];
const LATITUDE_NAMES: [&str; 3] = ["latitude", "lat", "breitengrad"];
const LONGITUDE_NAMES: [&str; 5] = ["longitude", "lon", "lng", "long", "längengrad"];
/// The units that may be other words, as in `Phase C` or `Energy in`. See [`stated_unit`].
const SHORT_UNITS: [(&str, &str); 9] = [
    ("w", "W"),
    ("c", "Cel"),
    ("f", "[degF]"),
    ("k", "K"),
    ("l", "L"),
    ("m", "m"),
    ("in", "[in_i]"),
    ("inch", "[in_i]"),
    ("ft", "[ft_i]"),
];
/// The words for a hundredth of a currency.
const CENTS: [&str; 6] = ["ct", "c", "cent", "cents", "p", "¢"];

/// Splits a name at everything that is not part of a word or unit.
pub(super) fn words(name: &str) -> Vec<String> {
    let parts = name.split(|it: char| !it.is_alphanumeric() && !"°℃℉¢.".contains(it));
    parts.map(|word| word.trim_matches('.').to_lowercase()).filter(|word| !word.is_empty()).collect()
}

/// Returns the columns that are named as the time, such as `Time (UTC)`.
pub(super) fn time_columns(header: &Row) -> Vec<usize> {
    let is_time = |name: &str| {
        let name = name.split(['(', '[']).next().unwrap_or_default();
        TIME_NAMES.contains(&name.trim().to_lowercase().as_str())
    };
    (0..header.cells.len()).filter(|index| is_time(&header.cells[*index])).collect()
}

/// The time zone that the name of the time column states.
pub(super) enum StatedZone {
    None,
    Utc,
    /// An offset or an abbreviation, which may or may not follow daylight saving time.
    Other,
}

pub(super) fn stated_zone(name: &str) -> StatedZone {
    let words = words(name);
    let has = |known: &[&str]| words.iter().any(|word| known.contains(&word.as_str()));
    match has(&["utc", "gmt"]) {
        true if !name.contains(|it: char| it.is_ascii_digit()) => StatedZone::Utc,
        false if !has(&["cet", "cest", "mez", "mesz", "eet", "bst", "est", "cst", "mst", "pst"]) => StatedZone::None,
        _ => StatedZone::Other,
    }
}

/// Returns the header among the rows above the readings, together with any row of units below it.
pub(super) fn last_heading(mut above: Vec<Row>) -> Result<Option<Row>, TableError> {
    let Some(last) = above.pop().filter(|row| row.width() > 1) else { return Ok(None) };
    let Some(mut names) = above.pop().filter(|row| row.width() > 1) else { return Ok(Some(last)) };
    let cells = &last.cells[1..last.width()];
    if cells.iter().any(|cell| cell.replace(',', ".").parse::<f64>().is_ok()) {
        return Err(last.fault(format!("{:?} is not a time such as 2026-10-01T08:00:00Z", last.cells[0])));
    }

    let is_unit =
        |cell: &String| cell.is_empty() || (words(cell).len() == 1 && stated_unit(&format!("({cell})")).is_some());
    if names.width() < last.width() || !cells.iter().all(is_unit) {
        return Ok(Some(last));
    }
    for (name, unit) in names.cells.iter_mut().zip(&last.cells).filter(|(_, unit)| !unit.is_empty()) {
        *name = format!("{name} ({unit})");
    }
    Ok(Some(names))
}

/// Returns the column of each source. They are in the order of the offer, unless the header's names say otherwise.
///
/// The columns in `taken`, such as that of the time, are no source's.
pub(super) fn positions(header: &Row, taken: &[usize], columns: &[Column]) -> Result<Vec<usize>, TableError> {
    let needed = columns.len() + taken.len();
    let width = header.width().max(header.cells.len().min(needed));
    let others = Vec::from_iter((0..width).filter(|index| !taken.contains(index)));

    // A name that several sources have, such as that of their device, tells nothing.
    let is_shared =
        |name: &str| columns.iter().filter(|it| it.names.iter().any(|own| words(own) == words(name))).count() > 1;
    let own_names =
        |column: &Column| Vec::from_iter(column.names.iter().filter(|it| !is_shared(it)).map(|it| words(it)));
    let names = Vec::from_iter(columns.iter().map(own_names));
    let is_named = |source: usize, index: usize| {
        let cell = words(&header.cells[index]);
        names[source].iter().any(|name| !name.is_empty() && cell.windows(name.len()).any(|part| part == name))
    };

    let fits = |(source, index): (usize, &usize)| {
        is_named(source, *index) || !(0..columns.len()).any(|other| is_named(other, *index))
    };
    if others.len() == columns.len() && others.iter().enumerate().all(fits) {
        return Ok(others);
    }

    let mut positions = Vec::new();
    for (source, column) in columns.iter().enumerate() {
        match Vec::from_iter(others.iter().filter(|index| is_named(source, **index))).as_slice() {
            [only] if !positions.contains(*only) => positions.push(**only),
            _ => {
                let cause = match width == needed {
                    true => "the names of the columns are in another order than the offer's sources".to_owned(),
                    false => format!("expected {needed} columns, but found {width}"),
                };
                let name = column.names.iter().find(|name| !is_shared(name));
                let advice = name.map(|name| format!(", or name exactly one column `{name}`")).unwrap_or_default();
                return Err(header.fault(format!(
                    "{cause}; keep the time and one column for each source, in the order of the offer{advice}"
                )));
            }
        }
    }
    Ok(positions)
}

/// Returns the columns with the latitude and the longitude, if a header has one of each.
pub(super) fn coordinate_columns(header: &Row) -> Option<[usize; 2]> {
    let only = |names: &[&str]| {
        let is_named = |index: &usize| words(&header.cells[*index]).iter().any(|word| names.contains(&word.as_str()));
        let [index] = Vec::from_iter((0..header.cells.len()).filter(is_named)).try_into().ok()?;
        Some(index)
    };
    Some([only(&LATITUDE_NAMES)?, only(&LONGITUDE_NAMES)?]).filter(|[latitude, longitude]| latitude != longitude)
}

/// Splits a name into words, but keeps a unit together that is written as two, such as `deg F`, `k Wh` or `watt-hours`.
fn words_with_units(name: &str) -> Vec<String> {
    let mut joined = Vec::<String>::new();
    for word in words(name) {
        match joined.last_mut() {
            Some(last) if UNITS.iter().any(|(unit, _)| *unit == format!("{last}{word}")) => last.push_str(&word),
            _ => joined.push(word),
        }
    }
    joined
}

/// Returns the UCUM unit in a name such as `Energy (Wh)`, `energy_wh` or `Price (ct/kWh)`.
pub(super) fn stated_unit(name: &str) -> Option<String> {
    let find = |units: &[(&str, &'static str)], word: &str| units.iter().find(|it| it.0 == word).map(|it| it.1);
    let words = words_with_units(name);
    let Some((at, unit)) = words.iter().enumerate().rev().find_map(|(at, word)| Some((at, find(UNITS, word)?))) else {
        let bracketed = name.split(['(', '[', ')', ']']).skip(1).find_map(|it| find(&SHORT_UNITS, &it.to_lowercase()));
        let is_temperature = words.first().is_some_and(|word| word.starts_with("temp"));
        let degrees = words.last().filter(|word| is_temperature && ["c", "f", "k"].contains(&word.as_str()));
        return bracketed.or_else(|| find(&SHORT_UNITS, degrees?)).map(str::to_owned);
    };

    // Only the letter case tells milli from mega.
    let unit = if unit.starts_with("MW") && name.contains("mW") { unit.replace('M', "m") } else { unit.to_owned() };
    let is_divisor = name.to_lowercase().replace(' ', "").contains(&format!("/{}", words[at]));
    let before = &words[..at];
    Some(match is_divisor || before.last().is_some_and(|word| word == "per") {
        true if before.iter().any(|word| CENTS.contains(&word.as_str())) => format!("%/({unit})"),
        true => format!("1/({unit})"),
        false => unit,
    })
}

/// Returns the conversion from the unit in a column's name to that of its source, if both are known.
pub(super) fn conversion(name: &str, column: &Column) -> Result<Option<Conversion>, String> {
    let needed = &column.unit;
    let refusal =
        || format!("the unit of the column {name:?} cannot be converted to {needed}; export the readings in that unit");
    if needed.is_empty() {
        return Ok(None);
    }
    let Some(mut stated) = stated_unit(name) else {
        // A source can be in such a unit itself.
        let is_unclear = |word: &String| UNCLEAR_UNITS.contains(&word.as_str());
        let is_refused = words(name).iter().any(is_unclear) && !words(needed).iter().any(is_unclear);
        return if is_refused { Err(refusal()) } else { Ok(None) };
    };

    // `price_kwh` is a price per kWh, and `Energy/kWh` is an energy.
    match (column.unit.contains('/'), stated.strip_prefix("1/")) {
        (true, None) if !stated.contains('/') => stated = format!("1/({stated})"),
        (false, Some(unit)) => stated = unit.to_owned(),
        _ => {}
    }
    let (Ok(from), Ok(to)) = (Unit::parse(&stated), Unit::parse(&column.unit)) else { return Ok(None) };
    Conversion::new(&from, &to).map(Some).map_err(|_| refusal())
}
