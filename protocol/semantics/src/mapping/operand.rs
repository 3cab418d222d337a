//! Operands: values taken from a payload and transformed, before unit conversion.
use super::{
    aggregate::Aggregate,
    document::Members,
    selector::{CompileContext, RecordSelector, Scope, Selector, part},
    table::Table,
};
use crate::{
    binary::absent,
    error::Error,
    expression::Expression,
    json::DocumentValue,
    jsonpath::Path,
    limits::TEXT_BYTES_MAX,
    meter::Work,
    number::{Decimal, Rational},
    raw_value::{RawValue, groups_thousands, with_point},
    text::{Pattern, charge_match},
};
use pervade_rules::Rules;

/// A value source and its transformations. They are applied in this order: `match`, `point`, `absent`, `default`,
/// `enum`, `table`, `scale`, `add`. An aggregate applies them to each element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Operand {
    pub(crate) source: OperandSource,
    pub(crate) aggregate: Option<Aggregate>,
    /// The `match` pattern that extracts the value from a string.
    pub(crate) part: Option<Pattern>,
    /// The decimal separator of numbers in strings.
    pub(crate) point: Option<char>,
    /// The value to use if the payload has none.
    default: Option<RawValue>,
    /// The reason with which a missing value is rejected. Without one, the operand simply has no value.
    missing: Option<Box<str>>,
    absent: Vec<RawValue>,
    pub(crate) names: Option<Enumeration>,
    pub(crate) table: Option<Table>,
    pub(crate) scale: Option<Rational>,
    pub(crate) add: Option<Rational>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum OperandSource {
    Select(Selector),
    Compute {
        expression: Expression,
        inputs: Box<[Operand]>,
    },
    Constant(RawValue),
    /// The variable `now`: the message's time in Unix seconds.
    Now,
}

/// An `enum` table that maps codes to values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Enumeration {
    pub(crate) codes: Vec<(String, RawValue)>,
    otherwise: UnknownCode,
}

/// The handling of a code that an [`Enumeration`] does not list.
#[derive(Debug, Clone, PartialEq, Eq)]
enum UnknownCode {
    /// Reject the value. This is the default.
    Reject,
    /// Yield no value (`"otherwise": null`).
    Skip,
    /// Yield a fallback value.
    Replace(RawValue),
}

/// The members that an operand may have.
pub(crate) const OPERAND: [&str; 16] = [
    "value",
    "compute",
    "with",
    "constant",
    "match",
    "point",
    "absent",
    "default",
    "missing",
    "enum",
    "otherwise",
    "table",
    "scale",
    "add",
    "aggregate",
    "over",
];

impl Operand {
    /// Compiles an operand from the members of a rule.
    pub(crate) fn compile(members: Members<'_>, context: &mut CompileContext<'_>) -> Result<Self, Error> {
        if !members.has("compute") {
            members.forbid(&["with"], "requires compute")?;
        }
        let aggregate = Aggregate::compile(members, context)?;
        let in_each = context.in_each;
        context.in_each |= aggregate.as_ref().is_some_and(|aggregate| aggregate.over.is_some());
        let source = match (members.get("value"), members.text("compute")?, members.get("constant")) {
            (Some(value), None, None) => OperandSource::Select(context.selector(value, &members.at("value"))?),
            (None, Some(text), None) => {
                let expression = Expression::parse(text).map_err(|reason| members.invalid("compute", reason))?;
                OperandSource::Compute { inputs: inputs(members, &expression, context)?, expression }
            }
            (None, None, Some(value)) => {
                let constant = RawValue::from_value(value).ok().flatten();
                OperandSource::Constant(
                    constant.ok_or_else(|| members.invalid("constant", "must be a number, string or boolean"))?,
                )
            }
            _ => {
                return Err(members.invalid("value", "exactly one of value, compute, constant or position is required"));
            }
        };
        context.in_each = in_each;
        Ok(Self { aggregate, ..Self::from(source, members, context.protocol)? })
    }

    /// Compiles an operand whose selector is the member `name`. Without that member, falls back to [`Self::compile`].
    pub(crate) fn with_selector(
        members: Members<'_>,
        name: &str,
        context: &mut CompileContext<'_>,
    ) -> Result<Self, Error> {
        let Some(value) = members.get(name) else { return Self::compile(members, context) };
        if members.has("aggregate") || members.has("over") {
            return Err(members.invalid(name, "cannot be aggregated; use value instead"));
        }
        if is_operand(value) {
            members.forbid(&OPERAND, &format!("has no effect here; move it into {name}"))?;
            return Self::standalone(value, &members.at(name), context);
        }
        members.forbid(&["value", "compute", "with", "constant"], &format!("cannot be combined with {name}"))?;
        let source = OperandSource::Select(context.selector(value, &members.at(name))?);
        Self::from(source, members, context.protocol)
    }

    fn from(source: OperandSource, members: Members<'_>, protocol: &Rules) -> Result<Self, Error> {
        let default = members.get("default").map(|value| {
            let raw_value = RawValue::from_value(value).ok().flatten();
            raw_value.ok_or_else(|| members.invalid("default", "must be a number, string or boolean"))
        });
        let missing = members.text("missing")?;
        if missing.is_some_and(|reason| reason.len() > TEXT_BYTES_MAX) {
            return Err(members.invalid("missing", format!("must have at most {TEXT_BYTES_MAX} bytes")));
        }
        if missing.is_some() && default.is_some() {
            return Err(members.invalid("missing", "cannot be combined with default; remove one of them"));
        }
        let point = match members.text("point")? {
            None => None,
            Some(".") => Some('.'),
            Some(",") => Some(','),
            Some(_) => {
                return Err(
                    members.invalid("point", "must be \",\" or \".\", the decimal separator of numbers in strings")
                );
            }
        };
        Ok(Self {
            source,
            aggregate: None,
            part: members.text("match")?.map(|text| part(text, &members.at("match"), protocol)).transpose()?,
            point,
            default: default.transpose()?,
            missing: missing.map(Box::from),
            absent: absent(members)?,
            names: Enumeration::compile(members)?,
            table: Table::compile(members)?,
            scale: members.rational("scale")?,
            add: members.rational("add")?,
        })
    }

    /// Compiles a standalone operand, which is either a selector or an object with operand members.
    pub(crate) fn standalone(value: &DocumentValue, at: &str, context: &mut CompileContext<'_>) -> Result<Self, Error> {
        if is_operand(value) {
            return Self::compile(Members::new(value, at, &OPERAND)?, context);
        }
        context.selector(value, at).map(Self::plain)
    }

    /// Creates an operand that returns the selected value unchanged.
    pub(crate) fn plain(selector: Selector) -> Self {
        Self::untransformed(OperandSource::Select(selector))
    }

    /// Compiles an implicit variable of an expression. Its name is used as a selector, except for `now`.
    pub(crate) fn variable(name: &str, at: &str, context: &mut CompileContext<'_>) -> Result<Self, Error> {
        context.variables = context.variables.saturating_add(1);
        if context.variables > context.protocol.mapping.variables_max {
            return Err(Error::limit("variables in expressions", context.protocol.mapping.variables_max));
        }
        if name == "now" && !context.has_field(name) {
            context.now_at.get_or_insert_with(|| at.to_owned());
            return Ok(Self::untransformed(OperandSource::Now));
        }
        context.named(name, at).map(Self::plain)
    }

    fn untransformed(source: OperandSource) -> Self {
        Self {
            source,
            aggregate: None,
            part: None,
            point: None,
            default: None,
            missing: None,
            absent: Vec::new(),
            names: None,
            table: None,
            scale: None,
            add: None,
        }
    }

    /// Evaluates the operand against a payload. Returns `None` if there is no value.
    pub(crate) fn evaluate(&self, scope: Scope<'_>, work: &mut Work<'_>) -> Result<Option<RawValue>, Error> {
        match &self.aggregate {
            Some(aggregate) => work.step().and_then(|()| aggregate.evaluate(self, scope, work)),
            None => self.evaluate_one(scope, work),
        }
    }

    /// Evaluates the operand without its aggregate.
    pub(super) fn evaluate_one(&self, scope: Scope<'_>, work: &mut Work<'_>) -> Result<Option<RawValue>, Error> {
        work.step()?;
        let raw = match &self.source {
            OperandSource::Select(selector) => scope.select(selector, work)?,
            OperandSource::Constant(raw_value) => Some(raw_value.clone()),
            OperandSource::Now => Some(RawValue::Number(Decimal::new(work.now_ms, -3)?.to_rational())),
            OperandSource::Compute { expression, inputs } => {
                let mut values = Vec::with_capacity(inputs.len());
                for (input, is_flag) in inputs.iter().zip(expression.flags()) {
                    let as_number = if *is_flag { RawValue::number_or_flag } else { RawValue::number };
                    values.push(input.number(as_number, scope, work)?);
                }
                expression.evaluate(&values, work)?.map(RawValue::Number)
            }
        };
        self.transform(raw, work)
    }

    /// Evaluates the operand to a number. An empty string is no value, and anything else that `as_number` cannot
    /// convert is an error.
    pub(super) fn number(
        &self,
        as_number: fn(&RawValue) -> Option<Rational>,
        scope: Scope<'_>,
        work: &mut Work<'_>,
    ) -> Result<Option<Rational>, Error> {
        let Some(raw) = self.evaluate(scope, work)? else { return Ok(None) };
        work.number(raw.bits())?;
        match as_number(&raw) {
            None if raw.size() > 0 || matches!(raw, RawValue::Bool(_)) => {
                Err(Error::InvalidValue { needed: raw.expected_number(), found: raw.describe() })
            }
            number => Ok(number),
        }
    }

    /// Returns whether the operand's selector finds nothing in the payload.
    pub(super) fn selects_nothing(&self, scope: Scope<'_>, work: &mut Work<'_>) -> Result<bool, Error> {
        let OperandSource::Select(selector) = &self.source else { return Ok(false) };
        Ok(scope.select(selector, work)?.is_none())
    }

    /// Applies the operand's transformations to a value from its source.
    pub(super) fn transform(&self, raw: Option<RawValue>, work: &mut Work<'_>) -> Result<Option<RawValue>, Error> {
        if let Some(raw) = &raw {
            work.spend(work.prices.scan_byte, raw.size())?;
        }

        // The order is fixed: `match`, `point`, `absent`, `default`, `enum`, `table`, `scale` and `add`.
        let raw = match (&self.part, raw) {
            (Some(pattern), Some(raw)) => {
                let text = raw.text(work)?;
                charge_match(&text, work)?;
                let found = pattern.read(&text).and_then(|values| values.first().map(|(_, value)| (*value).to_owned()));
                found.map(RawValue::Text)
            }
            (_, raw) => raw,
        };

        let raw = match (self.point, raw) {
            (Some(point), Some(RawValue::Text(text))) => {
                work.spend(work.prices.scan_byte, text.len())?;
                if !groups_thousands(&text, point) {
                    let needed = "a number with the decimal separator that \"point\" specifies";
                    return Err(Error::InvalidValue { needed, found: RawValue::Text(text).describe() });
                }
                Some(RawValue::Text(with_point(&text, point)))
            }
            (_, raw) => raw,
        };

        let is_absent = raw.as_ref().map_or(Ok(false), |raw| raw.is_absent(&self.absent, work))?;
        let raw = raw.filter(|_| !is_absent);
        let Some(raw) = raw.or_else(|| self.default.clone()) else {
            let Some(reason) = &self.missing else { return Ok(None) };
            work.spend(work.prices.parse_byte, reason.len())?;
            return Err(Error::InvalidValue { needed: "a value", found: format!("none: {reason}") });
        };

        let is_text = self.names.is_none() && matches!(raw, RawValue::Text(_));
        work.number(if is_text { 64 } else { raw.bits() })?;
        let raw_value = match &self.names {
            None => raw,
            Some(names) => {
                work.spend(work.prices.step, names.codes.len())?;
                match names.mapped(&raw, work)? {
                    Some(raw_value) => raw_value,
                    None => return Ok(None),
                }
            }
        };

        if self.table.is_none() && self.scale.is_none() && self.add.is_none() {
            return Ok(Some(raw_value));
        }
        let number = raw_value.metered_number(work)?;
        let mut number = number
            .ok_or_else(|| Error::InvalidValue { needed: raw_value.expected_number(), found: raw_value.describe() })?;
        if let Some(table) = &self.table {
            number = table.at(&number, work)?;
        }
        if let Some(scale) = &self.scale {
            number = work.calculate(Rational::multiply, &number, scale)?;
        }
        if let Some(add) = &self.add {
            number = work.calculate(Rational::add, &number, add)?;
        }
        Ok(Some(RawValue::Number(number)))
    }

    /// Returns the path of an operand that selects a value in a tree.
    pub(super) fn path(&self) -> Option<&Path> {
        if let OperandSource::Select(Selector::Tree(path)) = &self.source { Some(path) } else { None }
    }

    /// Returns the [path](Self::path), unless the operand has other transformations than `scale` and `add`.
    pub(super) fn plain_path(&self) -> Option<&Path> {
        match self {
            Self {
                aggregate: None,
                part: None,
                point: None,
                default: None,
                missing: None,
                names: None,
                table: None,
                absent,
                source: _,
                scale: _,
                add: _,
            } if absent.is_empty() => self.path(),
            _ => None,
        }
    }

    /// Returns the selectors that the operand reads.
    pub(crate) fn selectors(&self) -> Vec<&Selector> {
        match &self.source {
            OperandSource::Select(selector) => vec![selector],
            OperandSource::Compute { inputs, .. } => inputs.iter().flat_map(Self::selectors).collect(),
            OperandSource::Constant(_) | OperandSource::Now => Vec::new(),
        }
    }

    /// Returns whether `selector`, which is compared by identity, belongs to an aggregate within the operand.
    pub(super) fn aggregates(&self, selector: &RecordSelector) -> bool {
        match &self.source {
            OperandSource::Select(Selector::Record(own)) => self.aggregate.is_some() && std::ptr::eq(own, selector),
            OperandSource::Compute { inputs, .. } => inputs.iter().any(|input| input.aggregates(selector)),
            OperandSource::Select(_) | OperandSource::Constant(_) | OperandSource::Now => false,
        }
    }

    /// Returns whether the operand reads the variable `now`.
    pub(crate) fn reads_now(&self) -> bool {
        match &self.source {
            OperandSource::Now => true,
            OperandSource::Compute { inputs, .. } => inputs.iter().any(Self::reads_now),
            OperandSource::Select(_) | OperandSource::Constant(_) => false,
        }
    }
}

/// Evaluates the inputs of an expression to numbers.
pub(crate) fn numbers(
    inputs: &[Operand],
    scope: Scope<'_>,
    work: &mut Work<'_>,
) -> Result<Vec<Option<Rational>>, Error> {
    let each = inputs.iter().map(|input| match input.evaluate(scope, work)? {
        Some(raw_value) => work.number(raw_value.bits()).map(|()| raw_value.number_or_flag()),
        None => Ok(None),
    });
    each.collect()
}

fn is_operand(value: &DocumentValue) -> bool {
    ["value", "compute", "constant"].iter().any(|name| value.get(name).is_some())
}

/// Compiles one operand per variable of an expression. A variable that `with` does not define is implicit.
pub(crate) fn inputs(
    members: Members<'_>,
    expression: &Expression,
    context: &mut CompileContext<'_>,
) -> Result<Box<[Operand]>, Error> {
    let with = members.get("with");
    if let Some(names) =
        with.map(|with| with.as_object().ok_or_else(|| members.invalid("with", "must be an object"))).transpose()?
        && let Some(unused) = names.keys().find(|name| !expression.names().contains(name))
    {
        return Err(members.invalid(&format!("with/{unused}"), "is not used by the expression"));
    }
    let each = expression.names().iter().map(|name| match with.and_then(|with| with.get(name)) {
        Some(value) => Operand::standalone(value, &members.at(&format!("with/{name}")), context),
        None => Operand::variable(name, &members.at("compute"), context),
    });
    each.collect()
}

impl Enumeration {
    fn compile(members: Members<'_>) -> Result<Option<Self>, Error> {
        let raw_value = |value: &DocumentValue, name: &str| {
            RawValue::from_value(value).map_err(|_| members.invalid(name, "must be a number, string, boolean or null"))
        };
        let otherwise = members.get("otherwise").map(|value| raw_value(value, "otherwise")).transpose()?;
        let Some(value) = members.get("enum") else {
            return match otherwise {
                None => Ok(None),
                Some(_) => Err(members.invalid("otherwise", "requires enum")),
            };
        };
        let list =
            value.as_object().ok_or_else(|| members.invalid("enum", "must be an object that maps codes to values"))?;
        let mut codes = Vec::with_capacity(list.len());
        for (code, mapped) in list {
            let name = format!("enum/{code}");
            let mapped = raw_value(mapped, &name)?.ok_or_else(|| members.invalid(&name, "must not be null"))?;
            codes.push((normalize_code(code), mapped));
        }
        let otherwise =
            otherwise.map_or(UnknownCode::Reject, |value| value.map_or(UnknownCode::Skip, UnknownCode::Replace));
        Ok(Some(Self { codes, otherwise }))
    }

    /// Returns the value for a code, or `None` if the code maps to no value.
    fn mapped(&self, raw: &RawValue, work: &mut Work<'_>) -> Result<Option<RawValue>, Error> {
        let code = normalize_code(&raw.text(work)?);
        match (self.codes.iter().find(|(known, _)| *known == code), &self.otherwise) {
            (Some((_, mapped)), _) => Ok(Some(mapped.clone())),
            (None, UnknownCode::Replace(fallback)) => Ok(Some(fallback.clone())),
            (None, UnknownCode::Skip) => Ok(None),
            (None, UnknownCode::Reject) => {
                Err(Error::InvalidValue { needed: "a code listed in the mapping's enum", found: raw.describe() })
            }
        }
    }

    /// Returns the code for a value, parsed as a number or boolean if possible.
    pub(crate) fn code(&self, mapped: &RawValue, work: &mut Work<'_>) -> Result<RawValue, Error> {
        let mut codes = self.codes.iter();
        let code = loop {
            let (code, known) = codes.next().ok_or(Error::NoValue)?;
            work.spend(work.prices.parse_byte, mapped.size())?;
            if mapped.is_one_of(std::slice::from_ref(known), work)? {
                break code;
            }
        };
        Ok(match (code.as_str(), Decimal::parse(code)) {
            ("true", _) => RawValue::Bool(true),
            ("false", _) => RawValue::Bool(false),
            (_, Ok(number)) => RawValue::Number(number.to_rational()),
            (text, Err(_)) => RawValue::Text(text.to_owned()),
        })
    }
}

/// Normalizes a code, so that `0x0a`, `10` and `10.0` compare equal.
fn normalize_code(code: &str) -> String {
    if let Some(digits) = code.strip_prefix("0x").filter(|digits| digits.len() <= 16)
        && let Ok(number) = u64::from_str_radix(digits, 16)
    {
        return number.to_string();
    }
    Decimal::parse(code).map_or_else(|_| code.to_owned(), |number| number.to_string())
}
