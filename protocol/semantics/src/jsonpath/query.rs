//! Parses queries and executes those that select a single value.
use super::{cursor::Cursor, filter};
use crate::{
    error::Error,
    json::{self, DocumentValue},
    limits::{QUERY_SEGMENTS_MAX, SELECTOR_BYTES_MAX},
    recovery::lost_rest,
};
use std::fmt;

/// A valid RFC 9535 query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Query {
    /// The executable form of the query, if it has one.
    first: Option<Path>,
}

/// A path to one value: a singular query, or a query whose filters each select the first matching element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Path {
    /// Whether the path starts at the current element (`@`) instead of the root.
    pub relative: bool,
    /// The segments of the path, in order.
    pub steps: Vec<PathStep>,
}

/// A segment of a [`Path`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathStep {
    /// Selects an object member.
    Name(String),
    /// Selects an array element. A negative index counts from the end.
    Index(i64),
    /// Selects the first element or member that matches an equality filter, such as `[?@.name == 'lat']`.
    Where {
        /// The path of the compared value, relative to the element.
        path: Vec<PathStep>,
        /// The literal to compare with.
        equals: DocumentValue,
    },
}

impl Query {
    /// Parses a query that starts at the root.
    ///
    /// # Errors
    /// Returns [`Error::InvalidQuery`] with the byte offset of a syntax or type error, or an error if a limit is
    /// exceeded.
    pub fn parse(text: &str) -> Result<Self, Error> {
        Self::read(text, false)
    }

    fn read(text: &str, allow_relative: bool) -> Result<Self, Error> {
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(Error::limit("bytes of a query", SELECTOR_BYTES_MAX));
        }
        let mut cursor = Cursor::new(text);
        let relative = allow_relative && cursor.take("@");
        if !relative {
            cursor.expect("$", "a query must start with $, as in $.temperature")?;
        }
        let steps = segments(&mut cursor, 0)?;
        if !cursor.rest().is_empty() {
            return Err(
                cursor.error("expected . or [; put names with special characters in brackets, as in $['DS18B20-1']")
            );
        }
        Ok(Self { first: steps.map(|steps| Path { relative, steps }) })
    }

    /// Returns the query's path if the query is singular.
    pub fn singular(&self) -> Option<&Path> {
        self.first.as_ref().filter(|path| path.is_singular())
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.relative { "@" } else { "$" })?;
        self.steps.iter().try_for_each(|step| match step {
            PathStep::Index(index) => write!(f, "[{index}]"),
            PathStep::Where { path, equals } => {
                let path = Self { relative: true, steps: path.clone() };
                write!(f, "[?{path} == {}]", json::write(equals))
            }
            PathStep::Name(name) if name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') => {
                write!(f, ".{name}")
            }
            PathStep::Name(name) => write!(f, "['{name}']"),
        })
    }
}

impl Path {
    /// Parses a singular query that starts with `$`, or with `@` for the current element.
    ///
    /// # Errors
    /// Returns an error if the query is invalid, is not singular, or exceeds a limit.
    pub fn parse(text: &str) -> Result<Self, Error> {
        Self::parse_with_filters(text).and_then(|path| if path.is_singular() { Ok(path) } else { Err(NOT_SINGULAR) })
    }

    /// Parses a path like [`Self::parse`], but also accepts single-equality filters, which select the first match.
    ///
    /// # Errors
    /// Returns an error if the query is invalid, is unsupported, or exceeds a limit.
    pub fn parse_with_filters(text: &str) -> Result<Self, Error> {
        let path = Query::read(text, true)?.first.ok_or(NOT_SINGULAR)?;
        if path.steps.len() > QUERY_SEGMENTS_MAX {
            return Err(Error::limit("segments of a query", QUERY_SEGMENTS_MAX));
        }
        Ok(path)
    }

    fn is_singular(&self) -> bool {
        self.steps.iter().all(|step| !matches!(step, PathStep::Where { .. }))
    }

    /// Returns the value that the path selects, if any.
    pub fn find<'v>(&self, root: &'v DocumentValue, current: &'v DocumentValue) -> Option<&'v DocumentValue> {
        self.search(root, current, &mut 0)
    }

    /// Works like [`Self::find`] and adds the number of elements that filters tested to `visited`.
    pub(crate) fn search<'v>(
        &self,
        root: &'v DocumentValue,
        current: &'v DocumentValue,
        visited: &mut usize,
    ) -> Option<&'v DocumentValue> {
        walk(&self.steps, if self.relative { current } else { root }, visited)
    }
}

const NOT_SINGULAR: Error = Error::InvalidQuery {
    offset: 0,
    reason: "only names, indices and [?@.name == 'value'] are supported; use \"each\" to iterate over an array and \
         \"when\" to filter its elements",
};

fn walk<'v>(steps: &[PathStep], from: &'v DocumentValue, visited: &mut usize) -> Option<&'v DocumentValue> {
    let mut value = from;
    for step in steps {
        if matches!(value, DocumentValue::Invalid(_)) {
            break;
        }
        let found = match step {
            PathStep::Name(name) => value.get(name),
            PathStep::Index(..0) if lost_rest(value).is_some() => None,
            PathStep::Index(index) => element(value.as_array()?, *index),
            PathStep::Where { path, equals } => {
                let mut is_match = |element: &&'v DocumentValue| {
                    *visited = visited.saturating_add(1);
                    walk(path, element, &mut 0) == Some(equals)
                };
                match value {
                    DocumentValue::Array(elements) => elements.iter().find(|element| is_match(element)),
                    DocumentValue::Object(members) => members.values().find(|element| is_match(element)),
                    _ => return None,
                }
            }
        };
        // What an incomplete container lacks may have been in its lost rest.
        value = found.or_else(|| lost_rest(value))?;
    }
    Some(value)
}

fn element(elements: &[DocumentValue], index: i64) -> Option<&DocumentValue> {
    let from_end = usize::try_from(index.unsigned_abs()).ok()?;
    let position = if index < 0 { elements.len().checked_sub(from_end)? } else { from_end };
    elements.get(position)
}

/// Parses all following segments. Returns their steps if every segment is executable.
pub(super) fn segments(cursor: &mut Cursor<'_>, depth: usize) -> Result<Option<Vec<PathStep>>, Error> {
    let mut steps = Some(Vec::new());
    loop {
        let before = cursor.at;
        cursor.skip_whitespace();
        let step = if cursor.take("..") {
            descendant(cursor, depth)?;
            None
        } else if cursor.take(".") {
            dotted(cursor)?
        } else if cursor.take("[") {
            bracketed(cursor, depth)?
        } else {
            cursor.at = before;
            steps.iter_mut().for_each(Vec::shrink_to_fit);
            return Ok(steps);
        };
        steps = match (steps, step) {
            (Some(mut steps), Some(step)) => {
                steps.push(step);
                Some(steps)
            }
            _ => None,
        };
    }
}

fn dotted(cursor: &mut Cursor<'_>) -> Result<Option<PathStep>, Error> {
    if cursor.take("*") {
        return Ok(None);
    }
    let name = cursor.shorthand().ok_or_else(|| {
        cursor.error(
            "expected a name or * after the dot; put names with special characters in brackets, as in $['1-0:1.8.0']",
        )
    })?;
    Ok(Some(PathStep::Name(name.to_owned())))
}

fn descendant(cursor: &mut Cursor<'_>, depth: usize) -> Result<(), Error> {
    if cursor.take("[") {
        bracketed(cursor, depth)?;
    } else if !cursor.take("*") && cursor.shorthand().is_none() {
        return Err(cursor.error("expected a name, * or [ after .."));
    }
    Ok(())
}

/// Parses the selectors after `[`. Returns a step if there is exactly one selector and it is executable.
fn bracketed(cursor: &mut Cursor<'_>, depth: usize) -> Result<Option<PathStep>, Error> {
    cursor.skip_whitespace();
    let mut step = selector(cursor, depth)?;
    loop {
        cursor.skip_whitespace();
        if cursor.take("]") {
            return Ok(step);
        }
        cursor.expect(",", "expected a comma or ]")?;
        cursor.skip_whitespace();
        selector(cursor, depth)?;
        step = None;
    }
}

fn selector(cursor: &mut Cursor<'_>, depth: usize) -> Result<Option<PathStep>, Error> {
    match cursor.peek() {
        Some('\'' | '"') => Ok(Some(PathStep::Name(cursor.string()?))),
        Some('*') => {
            cursor.bump();
            Ok(None)
        }
        Some('?') => {
            cursor.bump();
            cursor.skip_whitespace();
            let start = cursor.at;
            filter::logical(cursor, depth)?;
            Ok(filter::equality(cursor.between(start)))
        }
        Some('-' | ':' | '0'..='9') => index_or_slice(cursor),
        _ => Err(cursor.error("expected a selector")),
    }
}

fn index_or_slice(cursor: &mut Cursor<'_>) -> Result<Option<PathStep>, Error> {
    let at_integer = |cursor: &Cursor<'_>| matches!(cursor.peek(), Some('-' | '0'..='9'));
    let start = if at_integer(cursor) { Some(cursor.integer()?) } else { None };
    let after = cursor.at;
    cursor.skip_whitespace();
    if !cursor.take(":") {
        cursor.at = after;
        return Ok(start.map(PathStep::Index));
    }
    cursor.skip_whitespace();
    if at_integer(cursor) {
        cursor.integer()?;
        cursor.skip_whitespace();
    }
    if cursor.take(":") {
        cursor.skip_whitespace();
        if at_integer(cursor) {
            cursor.integer()?;
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_counts_the_elements_up_to_its_first_match() {
        let list = json::parse(b"[5,6,6]", 1).unwrap();
        for (query, expected) in [("$[2]", 0usize), ("$[?@ == 6]", 2), ("$[?@ == 7]", 3)] {
            let mut visited = 0;
            Path::parse_with_filters(query).unwrap().search(&list, &list, &mut visited);
            assert_eq!(visited, expected, "{query}");
        }
    }
}
