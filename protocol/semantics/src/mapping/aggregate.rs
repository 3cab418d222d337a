//! Aggregates, which combine the elements of an array or the records that match a wildcard into one number.
use super::{
    Format,
    document::Members,
    operand::{Operand, OperandSource},
    selector::{CompileContext, RecordSelector, Scope, Selector, distance_ms, record_value},
    tree::elements,
};
use crate::{
    error::Error, json::DocumentValue, jsonpath::Path, meter::Work, number::Rational, raw_value::RawValue,
    senml::Record,
};
use std::collections::BTreeSet;

/// The compiled `aggregate` and `over` members of an operand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Aggregate {
    function: Function,
    /// The container for whose elements the operand is evaluated. Without it, the operand selects the container.
    pub(super) over: Option<Path>,
    format: Format,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Function {
    Sum,
    Mean,
    Min,
    Max,
    Count,
}

impl Aggregate {
    /// Compiles the aggregate of an operand, if it has one.
    pub(super) fn compile(members: Members<'_>, context: &CompileContext<'_>) -> Result<Option<Self>, Error> {
        let function = match members.text("aggregate")? {
            None if members.has("over") => return Err(members.invalid("over", "requires aggregate")),
            None => return Ok(None),
            Some("sum") => Function::Sum,
            Some("mean") => Function::Mean,
            Some("min") => Function::Min,
            Some("max") => Function::Max,
            Some("count") => Function::Count,
            Some(_) => return Err(members.invalid("aggregate", "must be sum, mean, min, max or count")),
        };
        let format = context.format;
        if matches!(format, Format::Binary | Format::Text) {
            return Err(members.invalid("aggregate", "is not valid for binary and text payloads; use compute"));
        }
        if format.has_records() && members.has("over") {
            return Err(members.invalid("over", "is only valid for tree formats; use a wildcard in value"));
        }
        if !members.has("over") && !members.has("value") {
            return Err(members.invalid("aggregate", "requires value, or over in a tree format"));
        }
        let over = members.text("over")?.map(|text| context.path(text, &members.at("over"))).transpose()?;
        Ok(Some(Self { function, over, format }))
    }

    /// Transforms each element with `operand` and combines the results.
    pub(super) fn evaluate(
        &self,
        operand: &Operand,
        scope: Scope<'_>,
        work: &mut Work<'_>,
    ) -> Result<Option<RawValue>, Error> {
        let mut values = Vec::new();
        match (&self.over, &operand.source, scope) {
            (Some(over), _, Scope::Tree { root, .. }) => {
                let Some(container) = scope.tree(over, work)? else { return Ok(None) };
                for (key, current) in self.elements(container, work)? {
                    values.push(operand.evaluate_one(Scope::Tree { root, current, key }, work)?);
                }
            }
            (None, OperandSource::Select(Selector::Tree(path)), _) => {
                let Some(container) = scope.tree(path, work)? else { return operand.transform(None, work) };
                for (_, element) in self.elements(container, work)? {
                    work.step()?;
                    values.push(operand.transform(RawValue::from_value(element)?, work)?);
                }
            }
            (None, OperandSource::Select(Selector::Record(selector)), Scope::Senml { pack, current, recovery }) => {
                recovery.check_none_lost(selector.ending(), work)?;
                let Some(records) = simultaneous(selector, pack, current, work)? else { return Ok(None) };
                let mut names = BTreeSet::new();
                for record in records {
                    work.step()?;
                    // An M-Bus name stands for one register, whereas the elements of a Sparkplug array share theirs.
                    if (self.format, self.function) == (Format::MBus, Function::Sum) && !names.insert(&record.name) {
                        let found = format!("{} twice", RawValue::Text(record.name.clone()).describe());
                        return Err(Error::InvalidValue { needed: "each register of a sum once", found });
                    }
                    values.push(operand.transform(record_value(record), work)?);
                }
            }
            _ => values.push(operand.evaluate_one(scope, work)?),
        }
        self.function.apply(values, work).map(|number| number.map(RawValue::Number))
    }

    /// Returns the elements of an array or the members of an object. Any other value is its own only element, because
    /// devices with one channel usually omit the brackets.
    fn elements<'v>(
        &self,
        container: &'v DocumentValue,
        work: &mut Work<'_>,
    ) -> Result<Vec<(Option<&'v str>, &'v DocumentValue)>, Error> {
        let count = container.as_array().map(<[_]>::len).or(container.as_object().map(|members| members.len()));
        work.spend(work.prices.scan_entry, count.unwrap_or(1))?;
        let found = match container {
            DocumentValue::Array(_) | DocumentValue::Object(_) => elements(Some(container), self.format),
            DocumentValue::Invalid(flaw) => return Err((*flaw).into()),
            _ => return Ok(vec![(None, container)]),
        };
        found
            .map(|element| match element {
                (_, DocumentValue::Invalid(flaw)) => Err((*flaw).into()),
                readable => Ok(readable),
            })
            .collect()
    }
}

/// Returns the records that match `selector` and have the time of `current`, or `None` if there are none.
fn simultaneous<'r>(
    selector: &RecordSelector,
    pack: &'r [Record],
    current: &Record,
    work: &mut Work<'_>,
) -> Result<Option<Vec<&'r Record>>, Error> {
    work.spend(work.prices.parse_byte, pack.len())?;
    let records: Vec<_> =
        pack.iter().filter(|record| distance_ms(record, current) == Some(0) && selector.matches(record)).collect();
    let Some(first) = records.first().copied() else { return Ok(None) };
    match records.iter().find(|record| record.unit != first.unit) {
        Some(other) => {
            let found = RawValue::Text(other.unit.clone().unwrap_or_default()).describe();
            Err(Error::InvalidValue { needed: "the same unit in all aggregated records", found })
        }
        None => Ok(Some(records)),
    }
}

impl Function {
    fn apply(self, values: Vec<Option<RawValue>>, work: &mut Work<'_>) -> Result<Option<Rational>, Error> {
        let present = values.iter().flatten().count();
        let count = Rational::from(i64::try_from(present).unwrap_or(i64::MAX));
        if self == Self::Count {
            return Ok(Some(count));
        }
        // A partial sum would look like a counter that ran backward.
        if self == Self::Sum && present > 0 && present < values.len() {
            let found = format!("{present} of {}", values.len());
            return Err(Error::InvalidValue { needed: "a value for every element of a sum", found });
        }
        let mut result: Option<Rational> = None;
        for value in values.iter().flatten() {
            let not_a_number = || Error::InvalidValue { needed: value.expected_number(), found: value.describe() };
            let number = value.metered_number(work)?.ok_or_else(not_a_number)?;
            work.number(number.bits().saturating_add(result.as_ref().map_or(0, Rational::bits)))?;
            result = Some(match (result, self) {
                (None, _) => number,
                (Some(least), Self::Min) => least.min(number),
                (Some(greatest), Self::Max) => greatest.max(number),
                (Some(sum), _) => sum.add(&number)?,
            });
        }
        match (result, self) {
            (Some(sum), Self::Mean) => sum.divide(&count).map(Some),
            (result, _) => Ok(result),
        }
    }
}
