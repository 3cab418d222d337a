//! Typed access to the members of a JSON object, with errors that carry a JSON pointer.
use crate::{
    error::Error,
    json::DocumentValue,
    limits::CONSTANT_BITS_MAX,
    number::{Decimal, Rational},
};
use std::collections::BTreeMap;

/// An object in a mapping document, together with its JSON pointer.
#[derive(Clone, Copy)]
pub(crate) struct Members<'a> {
    at: &'a str,
    members: &'a BTreeMap<String, DocumentValue>,
}

impl<'a> Members<'a> {
    /// Wraps the object at the JSON pointer `at`.
    ///
    /// # Errors
    /// Returns [`Error::InvalidMapping`] if the value is not an object or has a member that is not in `known`.
    pub(crate) fn new(value: &'a DocumentValue, at: &'a str, known: &[&str]) -> Result<Self, Error> {
        let members = value.as_object().ok_or_else(|| Error::mapping(at, "must be an object"))?;
        if let Some(name) = members.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(Error::mapping(
                format!("{at}/{name}"),
                format!("unknown member; expected one of {}", known.join(", ")),
            ));
        }
        Ok(Self { at, members })
    }

    pub(crate) fn at(&self, name: &str) -> String {
        format!("{}/{name}", self.at)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&'a DocumentValue> {
        self.members.get(name)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.members.contains_key(name)
    }

    pub(crate) fn text(&self, name: &str) -> Result<Option<&'a str>, Error> {
        self.typed(name, "must be a string", DocumentValue::as_text)
    }

    pub(crate) fn flag(&self, name: &str) -> Result<bool, Error> {
        Ok(self.typed(name, "must be true or false", DocumentValue::as_bool)?.unwrap_or(false))
    }

    pub(crate) fn array(&self, name: &str) -> Result<Option<&'a [DocumentValue]>, Error> {
        self.typed(name, "must be an array", DocumentValue::as_array)
    }

    /// Returns the member as an integer from 0 to `max`.
    pub(crate) fn count(&self, name: &str, max: usize) -> Result<Option<usize>, Error> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let number = value.as_number().and_then(Decimal::to_integer).and_then(|number| usize::try_from(number).ok());
        match number.filter(|number| *number <= max) {
            Some(number) => Ok(Some(number)),
            None => Err(self.invalid(name, format!("must be an integer from 0 to {max}"))),
        }
    }

    /// Returns the member as a rational. It may be a number, a numeric string, or a fraction such as `"1/3"`.
    pub(crate) fn rational(&self, name: &str) -> Result<Option<Rational>, Error> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let number = match value {
            DocumentValue::Number(number) => Ok(number.to_rational()),
            DocumentValue::Text(text) => Rational::parse(text),
            _ => Err(Error::NoValue),
        };
        let number = number.map_err(|_| self.invalid(name, "must be a number or a string such as \"1/3\""))?;
        if number.bits() > CONSTANT_BITS_MAX {
            return Err(self.invalid(name, "has too many digits or too large an exponent"));
        }
        Ok(Some(number.reduced()))
    }

    /// Rejects the members in `names`, which would have no effect here.
    pub(crate) fn forbid(&self, names: &[&str], reason: &str) -> Result<(), Error> {
        names.iter().find(|name| self.has(name)).map_or(Ok(()), |name| Err(self.invalid(name, reason)))
    }

    pub(crate) fn invalid(&self, name: &str, reason: impl Into<String>) -> Error {
        Error::mapping(self.at(name), reason)
    }

    fn typed<T>(
        &self,
        name: &str,
        reason: &str,
        read: impl Fn(&'a DocumentValue) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        match self.get(name) {
            None => Ok(None),
            Some(value) => read(value).map(Some).ok_or_else(|| self.invalid(name, reason)),
        }
    }
}
