//! Parses filter expressions and type-checks their function extensions (RFC 9535, section 2.4.3).
use super::{
    cursor::Cursor,
    query::{PathStep, segments},
};
use crate::{
    error::Error,
    json::{self, DocumentValue},
    limits::QUERY_DEPTH_MAX,
};

/// The category of an operand, for type checking.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FilterOperand {
    Literal,
    SingularQuery,
    Query,
    /// A function that returns a value.
    Value,
    /// A function that returns a logical result.
    Logical,
}

/// The type of a function parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ParameterType {
    Value,
    Nodes,
}

/// The name, parameter types and result type of each function (RFC 9535, sections 2.4.4 to 2.4.8).
const FUNCTIONS: [(&str, &[ParameterType], FilterOperand); 5] = [
    ("length", &[ParameterType::Value], FilterOperand::Value),
    ("count", &[ParameterType::Nodes], FilterOperand::Value),
    ("value", &[ParameterType::Nodes], FilterOperand::Value),
    ("match", &[ParameterType::Value, ParameterType::Value], FilterOperand::Logical),
    ("search", &[ParameterType::Value, ParameterType::Value], FilterOperand::Logical),
];

/// Parses `and {"||" and}`, where `and` is `basic {"&&" basic}`.
pub(super) fn logical(cursor: &mut Cursor<'_>, depth: usize) -> Result<(), Error> {
    if depth >= QUERY_DEPTH_MAX {
        return Err(Error::limit("nested filters of a query", QUERY_DEPTH_MAX));
    }
    let depth = depth.saturating_add(1);
    loop {
        basic(cursor, depth)?;
        let after = cursor.at;
        cursor.skip_whitespace();
        if !cursor.take("&&") && !cursor.take("||") {
            cursor.at = after;
            return Ok(());
        }
        cursor.skip_whitespace();
    }
}

/// Converts a validated filter to a step if it is a single equality between a singular query and a literal.
pub(super) fn equality(text: &str) -> Option<PathStep> {
    let mut cursor = Cursor::new(text);
    cursor.take("@").then_some(())?;
    let path = segments(&mut cursor, QUERY_DEPTH_MAX).ok()??;
    if path.iter().any(|step| matches!(step, PathStep::Where { .. })) {
        return None;
    }
    cursor.skip_whitespace();
    cursor.take("==").then_some(())?;
    cursor.skip_whitespace();
    let equals = if cursor.at_string() {
        let text = cursor.string().ok()?;
        DocumentValue::Text(text)
    } else {
        let literal = cursor.rest();
        cursor.take(literal);
        json::parse(literal.as_bytes(), 1).ok()?
    };
    let is_literal = !matches!(equals, DocumentValue::Array(_) | DocumentValue::Object(_));
    (is_literal && cursor.rest().is_empty()).then_some(PathStep::Where { path, equals })
}

fn basic(cursor: &mut Cursor<'_>, depth: usize) -> Result<(), Error> {
    let negated = cursor.take("!");
    if negated {
        cursor.skip_whitespace();
    }
    if cursor.take("(") {
        cursor.skip_whitespace();
        logical(cursor, depth)?;
        cursor.skip_whitespace();
        return cursor.expect(")", "expected a closing parenthesis");
    }
    let start = cursor.at;
    let left = operand(cursor, depth)?;
    let after = cursor.at;
    cursor.skip_whitespace();
    let compared = !negated && ["==", "!=", "<=", ">=", "<", ">"].iter().any(|operator| cursor.take(operator));
    if compared {
        comparable(left, start)?;
        cursor.skip_whitespace();
        let start = cursor.at;
        return comparable(operand(cursor, depth)?, start);
    }
    cursor.at = after;
    match left {
        FilterOperand::Literal => Err(Error::InvalidQuery { offset: start, reason: "a literal must be compared" }),
        FilterOperand::Value => {
            Err(Error::InvalidQuery { offset: start, reason: "this function's result must be compared" })
        }
        FilterOperand::SingularQuery | FilterOperand::Query | FilterOperand::Logical => Ok(()),
    }
}

fn comparable(operand: FilterOperand, offset: usize) -> Result<(), Error> {
    match operand {
        FilterOperand::Literal | FilterOperand::SingularQuery | FilterOperand::Value => Ok(()),
        FilterOperand::Query => Err(Error::InvalidQuery { offset, reason: "only singular queries can be compared" }),
        FilterOperand::Logical => {
            Err(Error::InvalidQuery { offset, reason: "this function's result cannot be compared" })
        }
    }
}

fn operand(cursor: &mut Cursor<'_>, depth: usize) -> Result<FilterOperand, Error> {
    if cursor.at_string() {
        cursor.string()?;
        return Ok(FilterOperand::Literal);
    }
    match cursor.peek() {
        Some('$' | '@') => {
            cursor.bump();
            let singular = segments(cursor, depth)?.is_some();
            Ok(if singular { FilterOperand::SingularQuery } else { FilterOperand::Query })
        }
        Some('-' | '0'..='9') => {
            cursor.number()?;
            Ok(FilterOperand::Literal)
        }
        Some('a'..='z') => word(cursor, depth),
        _ => Err(cursor.error("expected a query, a literal or a function")),
    }
}

/// Parses `true`, `false`, `null` or a function call.
fn word(cursor: &mut Cursor<'_>, depth: usize) -> Result<FilterOperand, Error> {
    let start = cursor.at;
    let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    let rest = cursor.rest();
    let name = rest.get(..rest.find(|c| !is_name(c)).unwrap_or(rest.len())).unwrap_or_default();
    cursor.take(name);
    if !cursor.take("(") {
        return match name {
            "true" | "false" | "null" => Ok(FilterOperand::Literal),
            _ => Err(Error::InvalidQuery { offset: start, reason: "unknown keyword" }),
        };
    }
    let function = FUNCTIONS.iter().find(|(known, ..)| *known == name);
    let (_, parameters, result) = function.ok_or(Error::InvalidQuery { offset: start, reason: "unknown function" })?;
    if depth >= QUERY_DEPTH_MAX {
        return Err(Error::limit("nested filters of a query", QUERY_DEPTH_MAX));
    }
    for (position, parameter) in parameters.iter().enumerate() {
        cursor.skip_whitespace();
        if position > 0 {
            cursor.expect(",", "missing argument")?;
            cursor.skip_whitespace();
        }
        argument(cursor, *parameter, depth.saturating_add(1))?;
    }
    cursor.skip_whitespace();
    cursor.expect(")", "too many arguments or missing closing parenthesis")?;
    Ok(*result)
}

fn argument(cursor: &mut Cursor<'_>, parameter: ParameterType, depth: usize) -> Result<(), Error> {
    let offset = cursor.at;
    match (parameter, operand(cursor, depth)?) {
        (ParameterType::Value, FilterOperand::Literal | FilterOperand::SingularQuery | FilterOperand::Value)
        | (ParameterType::Nodes, FilterOperand::SingularQuery | FilterOperand::Query) => Ok(()),
        (ParameterType::Value, _) => Err(Error::InvalidQuery { offset, reason: "the argument must be a single value" }),
        (ParameterType::Nodes, _) => Err(Error::InvalidQuery { offset, reason: "the argument must be a query" }),
    }
}
