//! The nested scopes that hold the fields of a binary payload while it is being read.
use crate::{error::Error, raw_value::RawValue};
use std::collections::BTreeMap;

/// The result of reading a field: a value, no value, or an error that affects only this field.
pub(super) type FieldResult = Result<Option<RawValue>, Error>;

/// The fields that have been read so far, as a stack of scopes.
#[derive(Default)]
pub(crate) struct Scopes {
    pub(super) scopes: Vec<BTreeMap<String, FieldResult>>,
    /// The inline fields of rules, which are visible in every scope.
    pub(super) inline: BTreeMap<String, FieldResult>,
    /// The final contents of the outermost scope, from a first pass. They let rules inside a repetition use later
    /// fields.
    pub(super) ahead: BTreeMap<String, FieldResult>,
}

impl Scopes {
    /// Looks up a field for a rule, starting at the innermost scope.
    ///
    /// # Errors
    /// Returns the error that occurred when the field was read.
    pub(crate) fn get(&self, name: &str) -> Result<Option<&RawValue>, Error> {
        match self.find(name).or_else(|| self.ahead.get(name)) {
            None => Ok(None),
            Some(Ok(raw_value)) => Ok(raw_value.as_ref()),
            Some(Err(error)) => Err(error.clone()),
        }
    }

    pub(super) fn find(&self, name: &str) -> Option<&FieldResult> {
        match is_inline(name) {
            true => self.inline.get(name),
            false => self.scopes.iter().rev().find_map(|scope| scope.get(name)),
        }
    }

    /// Returns whether the current scope is the outermost one.
    pub(crate) fn is_outermost(&self) -> bool {
        self.scopes.len() == 1
    }

    /// Returns whether the current scope itself has read the field. Inline fields belong to the outermost scope.
    pub(crate) fn read_here(&self, name: &str) -> bool {
        match is_inline(name) {
            true => self.is_outermost(),
            false => self.scopes.last().is_some_and(|scope| scope.contains_key(name)),
        }
    }

    /// Returns the values that the current scope itself has read.
    pub(crate) fn values_here(&self) -> impl Iterator<Item = (&String, &RawValue)> {
        self.scopes
            .last()
            .into_iter()
            .flatten()
            .filter_map(|(name, field)| Some((name, field.as_ref().ok()?.as_ref()?)))
    }

    pub(super) fn set(&mut self, name: &str, result: FieldResult) {
        if is_inline(name) {
            self.inline.insert(name.to_owned(), result);
        } else if let Some(scope) = self.scopes.last_mut() {
            scope.insert(name.to_owned(), result);
        }
    }
}

/// Returns whether `name` belongs to an inline field. Such names start with `@`, which layouts may not use.
pub(crate) fn is_inline(name: &str) -> bool {
    name.starts_with('@')
}
