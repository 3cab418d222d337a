//! Conditions, which decide whether a rule applies.
use super::{
    document::Members,
    operand::{Operand, OperandSource, inputs, numbers},
    selector::{CompileContext, Scope, Selector},
};
use crate::{
    error::Error, expression::Expression, json::DocumentValue, jsonpath::Path, limits::DEPTH_MAX, meter::Work,
    number::Rational, raw_value::RawValue,
};

/// A compiled `when` condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Condition {
    Expression {
        expression: Expression,
        inputs: Box<[Operand]>,
    },
    /// The operand equals one of the listed values.
    In {
        operand: Box<Operand>,
        values: Box<[RawValue]>,
    },
    /// The operand is present or absent, depending on `exists`.
    Exists {
        operand: Box<Operand>,
        exists: bool,
    },
    /// The path selects an explicit `null`, which differs from a missing value.
    Null(Path),
    /// The operand is a number within the inclusive bounds.
    Between {
        operand: Box<Operand>,
        minimum: Option<Rational>,
        maximum: Option<Rational>,
    },
    All(Box<[Condition]>),
    Any(Box<[Condition]>),
    Not(Box<Condition>),
}

/// The tests of a comparison. It has one of them, or both bounds.
const TESTS: [&str; 5] = ["equals", "in", "exists", "minimum", "maximum"];

impl Condition {
    pub(crate) fn compile(
        value: &DocumentValue,
        at: &str,
        context: &mut CompileContext<'_>,
        depth: usize,
    ) -> Result<Self, Error> {
        if depth >= DEPTH_MAX {
            return Err(Error::mapping(at, format!("conditions may be nested at most {DEPTH_MAX} levels deep")));
        }
        let depth = depth.saturating_add(1);
        if let DocumentValue::Text(text) = value {
            let expression = Expression::parse(text).map_err(|reason| Error::mapping(at, reason))?;
            let each = expression.names().iter().map(|name| Operand::variable(name, at, context));
            return Ok(Self::Expression { inputs: each.collect::<Result<_, _>>()?, expression });
        }
        for (name, build) in [("all", Self::All as fn(Box<[Self]>) -> Self), ("any", Self::Any)] {
            if value.get(name).is_some() {
                let members = Members::new(value, at, &[name])?;
                let list = members.array(name)?.unwrap_or_default();
                let each = list.iter().enumerate().map(|(position, value)| {
                    Self::compile(value, &members.at(&format!("{name}/{position}")), context, depth)
                });
                return Ok(build(each.collect::<Result<_, _>>()?));
            }
        }
        if let Some(inner) = value.get("not") {
            let members = Members::new(value, at, &["not"])?;
            return Ok(Self::Not(Box::new(Self::compile(inner, &members.at("not"), context, depth)?)));
        }
        if value.get("expression").is_some() {
            let members = Members::new(value, at, &["expression", "with"])?;
            let text = members.text("expression")?.unwrap_or_default();
            let expression = Expression::parse(text).map_err(|reason| members.invalid("expression", reason))?;
            return Ok(Self::Expression { inputs: inputs(members, &expression, context)?, expression });
        }
        compile_comparison(Members::new(value, at, &[&["path"], &TESTS[..]].concat())?, context)
    }

    /// Evaluates the condition.
    ///
    /// # Errors
    /// Returns any error from evaluating an operand or expression.
    pub(crate) fn holds(&self, scope: Scope<'_>, work: &mut Work<'_>) -> Result<bool, Error> {
        work.step()?;
        Ok(match self {
            Self::Expression { expression, inputs } => {
                expression.evaluate(&numbers(inputs, scope, work)?, work)?.is_some_and(|number| !number.is_zero())
            }
            Self::In { operand, values } => {
                let found = operand.evaluate(scope, work)?;
                found.map_or(Ok(false), |found| found.is_one_of(values, work))?
            }
            Self::Exists { operand, exists } => {
                // An array or object exists even though it is not a scalar value.
                (is_container(operand, scope, work)? || operand.evaluate(scope, work)?.is_some()) == *exists
            }
            Self::Null(path) => match scope.tree(path, work)? {
                Some(DocumentValue::Invalid(flaw)) => return Err((*flaw).into()),
                found => matches!(found, Some(DocumentValue::Null)),
            },
            Self::Between { operand, minimum, maximum } => {
                let raw_value = match operand.evaluate(scope, work) {
                    // Treat an array or object as non-numeric, like a string. OPC UA encodes a status as either a
                    // number or an object.
                    Err(Error::InvalidValue { .. }) if is_container(operand, scope, work)? => None,
                    raw_value => raw_value?,
                };
                let number = raw_value.map_or(Ok(None), |raw_value| raw_value.metered_number(work))?;
                for bound in [minimum, maximum].into_iter().flatten() {
                    work.large_number(bound.bits())?;
                }
                number.is_some_and(|number| {
                    minimum.as_ref().is_none_or(|minimum| *minimum <= number)
                        && maximum.as_ref().is_none_or(|maximum| number <= *maximum)
                })
            }
            Self::All(conditions) => {
                for condition in conditions {
                    if !condition.holds(scope, work)? {
                        return Ok(false);
                    }
                }
                true
            }
            Self::Any(conditions) => {
                for condition in conditions {
                    if condition.holds(scope, work)? {
                        return Ok(true);
                    }
                }
                false
            }
            Self::Not(condition) => !condition.holds(scope, work)?,
        })
    }

    /// Appends the names of the binary fields that the condition reads.
    pub(crate) fn fields(&self, found: &mut Vec<String>) {
        match self {
            Self::Expression { inputs, .. } => {
                found.extend(inputs.iter().flat_map(Operand::selectors).filter_map(Selector::field));
            }
            Self::In { operand, .. } | Self::Exists { operand, .. } | Self::Between { operand, .. } => {
                found.extend(operand.selectors().into_iter().filter_map(Selector::field))
            }
            Self::All(conditions) | Self::Any(conditions) => conditions.iter().for_each(|inner| inner.fields(found)),
            Self::Not(condition) => condition.fields(found),
            Self::Null(_) => {}
        }
    }
}

/// Returns whether the operand selects an array or an object.
fn is_container(operand: &Operand, scope: Scope<'_>, work: &mut Work<'_>) -> Result<bool, Error> {
    let OperandSource::Select(Selector::Tree(path)) = &operand.source else { return Ok(false) };
    Ok(matches!(scope.tree(path, work)?, Some(DocumentValue::Array(_) | DocumentValue::Object(_))))
}

fn compile_comparison(members: Members<'_>, context: &mut CompileContext<'_>) -> Result<Condition, Error> {
    let path =
        members.get("path").ok_or_else(|| members.invalid("path", "is required: it selects the value to test"))?;
    let tests = Vec::from_iter(TESTS.into_iter().filter(|name| members.has(name)));
    if let [first, second, ..] = tests[..]
        && first != "minimum"
    {
        return Err(members.invalid(second, format!("cannot be combined with {first}; use all or any")));
    }
    let operand = Box::new(Operand::standalone(path, &members.at("path"), context)?);
    let raw_value = |value: &DocumentValue, name: &str| {
        let raw_value = RawValue::from_value(value).ok().flatten();
        raw_value.ok_or_else(|| members.invalid(name, "must be a number, string or boolean"))
    };
    if let (Some(DocumentValue::Null), OperandSource::Select(Selector::Tree(path))) =
        (members.get("equals"), &operand.source)
    {
        return Ok(Condition::Null(path.clone()));
    }
    if let Some(value) = members.get("equals") {
        return Ok(Condition::In { operand, values: Box::new([raw_value(value, "equals")?]) });
    }
    if let Some(list) = members.array("in")? {
        let values = list.iter().map(|value| raw_value(value, "in")).collect::<Result<_, _>>()?;
        return Ok(Condition::In { operand, values });
    }
    if members.has("exists") {
        return Ok(Condition::Exists { operand, exists: members.flag("exists")? });
    }
    let minimum = members.rational("minimum")?;
    let maximum = members.rational("maximum")?;
    if minimum.is_none() && maximum.is_none() {
        return Err(members.invalid("equals", "one of equals, in, exists, minimum or maximum is required"));
    }
    Ok(Condition::Between { operand, minimum, maximum })
}
