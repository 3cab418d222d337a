//! Parses unit expressions (UCUM, sections 3 to 13).
use super::unit::UnitDefinition;
use crate::{
    error::Error,
    json::quoted,
    limits::{UNIT_BITS_MAX, UNIT_BYTES_MAX, UNIT_DEPTH_MAX, UNIT_EXPONENT_MAX},
    number::Rational,
};

type Lookup<'a> = &'a mut dyn FnMut(&str) -> Option<UnitDefinition>;

/// Parses a complete unit expression. `lookup` resolves a symbol, including its prefix.
pub(super) fn parse(text: &str, lookup: Lookup<'_>) -> Result<UnitDefinition, Error> {
    if text.len() > UNIT_BYTES_MAX {
        return Err(Error::limit("bytes of a unit", UNIT_BYTES_MAX));
    }
    if !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(invalid(text, "units may only contain printable ASCII characters"));
    }
    let mut parser = UnitParser { text, at: 0 };
    let definition = parser.term(lookup, 0)?;
    match parser.peek() {
        None => Ok(definition),
        Some(_) => Err(parser.error("expected `.` or `/`")),
    }
}

struct UnitParser<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> UnitParser<'a> {
    /// Parses `["/"] component {("." | "/") component}`.
    fn term(&mut self, lookup: Lookup<'_>, depth: usize) -> Result<UnitDefinition, Error> {
        let mut product = if self.take(b'/') {
            self.component(lookup, depth)?.power(-1).map_err(|reason| self.combine_error(reason))?
        } else {
            self.component(lookup, depth)?
        };
        loop {
            let sign = match self.peek() {
                Some(b'.') => 1,
                Some(b'/') => -1,
                _ => return Ok(product),
            };
            self.at = self.at.saturating_add(1);
            let component = self.component(lookup, depth)?;
            let component = component.power(sign).map_err(|reason| self.combine_error(reason))?;
            product = product.product(&component).map_err(|reason| self.combine_error(reason))?;
        }
    }

    fn component(&mut self, lookup: Lookup<'_>, depth: usize) -> Result<UnitDefinition, Error> {
        if self.take(b'(') {
            if depth >= UNIT_DEPTH_MAX {
                return Err(Error::limit("nested parentheses of a unit", UNIT_DEPTH_MAX));
            }
            let inner = self.term(lookup, depth.saturating_add(1))?;
            if !self.take(b')') {
                return Err(self.error("unclosed parenthesis"));
            }
            return Ok(inner);
        }
        if self.peek() == Some(b'{') {
            self.annotation()?;
            return Ok(UnitDefinition::one());
        }
        let run = self.symbol()?;
        if run.is_empty() {
            return Err(self.error("expected a unit"));
        }
        let definition = self.annotatable(run, lookup)?;
        if self.peek() == Some(b'{') {
            self.annotation()?;
        }
        Ok(definition)
    }

    /// Parses a number, or a symbol with an optional exponent.
    fn annotatable(&self, run: &str, lookup: Lookup<'_>) -> Result<UnitDefinition, Error> {
        if run.bytes().all(|byte| byte.is_ascii_digit()) {
            let number = Rational::parse(run)?;
            if number.is_zero() {
                return Err(self.error("a factor must be positive"));
            }
            return Ok(UnitDefinition::number(number));
        }
        let symbol = run.trim_end_matches(|c: char| c.is_ascii_digit());
        let digits = run.get(symbol.len()..).unwrap_or_default();
        if digits.is_empty() {
            return lookup(run).ok_or_else(|| self.unknown(run));
        }
        let (symbol, sign) = match symbol.as_bytes().last() {
            Some(b'-') => (symbol.get(..symbol.len().saturating_sub(1)).unwrap_or_default(), -1),
            Some(b'+') => (symbol.get(..symbol.len().saturating_sub(1)).unwrap_or_default(), 1),
            _ => (symbol, 1),
        };
        let definition = lookup(symbol).ok_or_else(|| self.unknown(run))?;
        let exponent = digits.parse::<i32>().ok().filter(|exponent| *exponent <= UNIT_EXPONENT_MAX);
        let exponent = exponent.ok_or(Error::limit("exponents of a unit", 99))?.saturating_mul(sign);
        definition.power(exponent).map_err(|reason| self.combine_error(reason))
    }

    /// Skips an annotation in braces, which has no effect on the unit.
    fn annotation(&mut self) -> Result<(), Error> {
        let rest = self.text.get(self.at.saturating_add(1)..).unwrap_or_default();
        match rest.find(['{', '}']) {
            Some(end) if end > 0 && rest.as_bytes().get(end) == Some(&b'}') => {
                self.at = self.at.saturating_add(end).saturating_add(2);
                Ok(())
            }
            _ => Err(self.error("annotation is empty or unclosed")),
        }
    }

    /// Reads up to the next operator outside square brackets.
    fn symbol(&mut self) -> Result<&'a str, Error> {
        let start = self.at;
        let mut bracket = false;
        while let Some(byte) = self.peek() {
            match byte {
                b'[' if bracket => return Err(self.error("brackets cannot be nested")),
                b'[' => bracket = true,
                b']' if !bracket => return Err(self.error("unmatched closing bracket")),
                b']' => bracket = false,
                b'.' | b'/' | b'(' | b')' | b'{' | b'}' if !bracket => break,
                _ => {}
            }
            self.at = self.at.saturating_add(1);
        }
        if bracket {
            return Err(self.error("unclosed bracket"));
        }
        Ok(self.text.get(start..self.at).unwrap_or_default())
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn take(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        if found {
            self.at = self.at.saturating_add(1);
        }
        found
    }

    fn unknown(&self, symbol: &str) -> Error {
        invalid(self.text, format!("{} is not a UCUM unit", quoted(symbol)))
    }

    fn error(&self, reason: &str) -> Error {
        invalid(self.text, format!("byte {}: {reason}", self.at))
    }

    fn combine_error(&self, reason: CombineError) -> Error {
        match reason {
            CombineError::Special => self.error("a special unit cannot be used in a product, quotient or power"),
            CombineError::TooLarge => Error::LimitExceeded { what: "bits of a unit's factor", limit: UNIT_BITS_MAX },
        }
    }
}

/// An error from combining units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CombineError {
    /// A special unit cannot be combined with other units.
    Special,
    /// The factor or an exponent exceeds its limit.
    TooLarge,
}

fn invalid(unit: &str, reason: impl Into<String>) -> Error {
    Error::InvalidUnit { unit: unit.to_owned(), reason: reason.into() }
}
