//! The UCUM unit table, resolved to base units.
use super::{
    parser,
    unit::{Special, UnitDefinition},
};
use crate::{error::Error, number::Rational};
use std::{collections::BTreeMap, sync::LazyLock};

/// A row of the UCUM table, which defines `code` as `value` times `unit`.
#[derive(Debug)]
pub(super) struct UnitRow {
    pub(super) code: &'static str,
    /// Whether the unit accepts a prefix.
    pub(super) metric: bool,
    pub(super) arbitrary: bool,
    /// The name of the conversion function, for a special unit.
    pub(super) function: Option<&'static str>,
    pub(super) value: &'static str,
    pub(super) unit: &'static str,
}

include!(concat!(env!("OUT_DIR"), "/ucum_table.rs"));

/// A resolved row of the table.
#[derive(Debug, Clone)]
pub(super) struct UnitEntry {
    pub(super) metric: bool,
    pub(super) definition: UnitDefinition,
}

static ENTRIES: LazyLock<BTreeMap<&'static str, UnitEntry>> = LazyLock::new(|| {
    let mut entries = BTreeMap::new();
    for (position, code) in BASES.iter().enumerate() {
        entries.insert(*code, UnitEntry { metric: true, definition: UnitDefinition::base(position) });
    }
    for row in UNITS {
        let _ = resolve(row, &mut entries);
    }
    entries
});

static PREFIX_VALUES: LazyLock<Vec<(&'static str, Rational)>> = LazyLock::new(|| {
    PREFIXES.iter().filter_map(|(code, value)| Some((*code, Rational::parse(value).ok()?.reduced()))).collect()
});

/// Looks up a symbol, which is either a code from the table or a prefix followed by a metric code.
pub(super) fn find(symbol: &str) -> Option<UnitDefinition> {
    lookup(symbol, |code| ENTRIES.get(code).cloned())
}

fn lookup(symbol: &str, mut entry: impl FnMut(&str) -> Option<UnitEntry>) -> Option<UnitDefinition> {
    if let Some(found) = entry(symbol) {
        return Some(found.definition);
    }
    PREFIX_VALUES.iter().find_map(|(prefix, value)| {
        let found = entry(symbol.strip_prefix(prefix)?).filter(|entry| entry.metric)?;
        found.definition.scaled(value).ok()
    })
}

/// Resolves a row to base units. Rows refer to each other in any order, so dependencies are resolved recursively.
fn resolve(row: &'static UnitRow, entries: &mut BTreeMap<&'static str, UnitEntry>) -> Result<UnitEntry, Error> {
    if let Some(entry) = entries.get(row.code) {
        return Ok(entry.clone());
    }
    let inner = parser::parse(row.unit, &mut |symbol| {
        lookup(symbol, |code| match entries.get(code) {
            Some(entry) => Some(entry.clone()),
            None => UNITS.iter().find(|row| row.code == code).and_then(|row| resolve(row, entries).ok()),
        })
    })?;
    let mut definition = inner.scaled(&Rational::parse(row.value)?)?;
    definition.factor = definition.factor.reduced();
    if let Some(function) = row.function {
        definition.special = Some(special(row.code, function, &definition.factor)?);
    }
    if row.arbitrary && definition.arbitrary.is_empty() {
        definition.arbitrary.insert(row.code, 1);
    }
    let entry = UnitEntry { metric: row.metric, definition };
    entries.insert(row.code, entry.clone());
    Ok(entry)
}

/// Returns the scale of a special unit. For a linear scale, this is its zero point in base units.
fn special(code: &'static str, function: &'static str, factor: &Rational) -> Result<Special, Error> {
    let celsius = || Rational::parse("273.15");
    Ok(match function {
        "Cel" | "degRe" => Special::Offset(celsius()?),
        "degF" => Special::Offset(Rational::parse("459.67")?.multiply(factor)?.reduced()),
        _ => Special::NotRational { code, function },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_every_row() {
        for row in UNITS {
            assert!(ENTRIES.contains_key(row.code), "{row:?}");
        }
        assert_eq!(ENTRIES.len(), UNITS.len() + BASES.len());
        assert_eq!((PREFIX_VALUES.len(), BASES.len()), (PREFIXES.len(), 7));
    }

    #[test]
    fn only_metric_units_accept_prefixes() {
        assert!(find("mm").is_some() && find("m[H2O]").is_some() && find("mm[H2O]").is_some());
        assert!(find("m[in_i]").is_none() && find("mmin").is_none() && find("mmm").is_none());
    }
}
