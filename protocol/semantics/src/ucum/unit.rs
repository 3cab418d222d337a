//! Parsed units and the conversions between them.
use super::{
    parser::{self, CombineError},
    table,
};
use crate::{
    error::Error,
    limits::{UNIT_BITS_MAX, UNIT_EXPONENT_MAX},
    number::{Decimal, Rational, Rounding, SmallRational},
};
use num_bigint::BigInt;
use std::collections::BTreeMap;

/// The number of UCUM base units: m, s, g, rad, K, C and cd.
const BASES_COUNT: usize = 7;

/// A parsed UCUM unit.
#[derive(Debug, Clone)]
pub struct Unit {
    text: String,
    definition: UnitDefinition,
}

impl Unit {
    /// Parses a case-sensitive UCUM expression. The empty string is the dimensionless unit.
    ///
    /// # Errors
    /// Returns an error if the expression is invalid or exceeds a limit.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let definition = if text.is_empty() { UnitDefinition::one() } else { parser::parse(text, &mut table::find)? };
        Ok(Self { text: text.to_owned(), definition })
    }

    /// Returns the original expression.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the product of two units. It is used by conformance tests.
    ///
    /// # Errors
    /// Returns [`Error::InvalidUnit`] if a unit is special or the result exceeds a limit.
    pub fn multiply(&self, other: &Self) -> Result<Self, Error> {
        self.combine(other, 1, '.')
    }

    /// Returns the quotient of two units. It is used by conformance tests.
    ///
    /// # Errors
    /// Returns [`Error::InvalidUnit`] if a unit is special or the result exceeds a limit.
    pub fn divide(&self, other: &Self) -> Result<Self, Error> {
        self.combine(other, -1, '/')
    }

    fn combine(&self, other: &Self, power: i32, operator: char) -> Result<Self, Error> {
        let text = format!("{}{operator}({})", self.text, other.text);
        let product = other.definition.power(power).and_then(|factor| self.definition.product(&factor));
        let definition = product
            .map_err(|_| Error::InvalidUnit { unit: text.clone(), reason: "these units cannot be combined".into() })?;
        Ok(Self { text, definition })
    }
}

/// A linear conversion between two units: `y = x * factor + offset`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conversion {
    factor: Rational,
    offset: Rational,
}

impl Conversion {
    /// Creates the conversion from one unit to another. Identical expressions always convert with a factor of one.
    ///
    /// # Errors
    /// Returns [`Error::Incommensurable`] if the dimensions differ, and [`Error::InvalidUnit`] for nonlinear or
    /// arbitrary units.
    pub fn new(from: &Unit, to: &Unit) -> Result<Self, Error> {
        if from.text == to.text {
            return Ok(Self { factor: Rational::one(), offset: Rational::zero() });
        }
        for unit in [from, to] {
            if let Some(Special::NotRational { code, function }) = &unit.definition.special {
                let reason = format!("{code} is defined by the function {function}, which cannot be evaluated exactly");
                return Err(Error::InvalidUnit { unit: unit.text.clone(), reason });
            }
        }
        if from.definition.dimensions != to.definition.dimensions {
            return Err(Error::Incommensurable { from: from.text.clone(), to: to.text.clone() });
        }
        if from.definition.arbitrary != to.definition.arbitrary {
            let unit = if from.definition.arbitrary.is_empty() { to } else { from };
            let reason = "an arbitrary unit can only be converted to itself".to_owned();
            return Err(Error::InvalidUnit { unit: unit.text.clone(), reason });
        }
        let inverse = to.definition.factor.inverse().ok_or(Error::Inexact)?;
        Ok(Self {
            factor: from.definition.factor.multiply(&inverse)?,
            offset: from.definition.offset().subtract(&to.definition.offset())?.multiply(&inverse)?,
        })
    }

    /// Returns the conversion in lowest terms, which is expensive to compute but cheaper to apply.
    #[must_use]
    pub fn reduced(&self) -> Self {
        Self { factor: self.factor.reduced(), offset: self.offset.reduced() }
    }

    /// Converts a number.
    ///
    /// # Errors
    /// Returns [`Error::LimitExceeded`] if the result is too large.
    pub fn apply(&self, number: &Rational) -> Result<Rational, Error> {
        let product = number.multiply(&self.factor)?;
        if self.offset.is_zero() { Ok(product) } else { product.add(&self.offset) }
    }

    /// Does the same as [`Self::apply`], or returns `None` if a number does not fit.
    pub(crate) fn apply_small(&self, number: SmallRational) -> Option<SmallRational> {
        let product = number.multiply(SmallRational::of(&self.factor)?)?;
        if self.offset.is_zero() { Some(product) } else { product.add(SmallRational::of(&self.offset)?) }
    }

    /// Returns the inverse conversion.
    ///
    /// # Errors
    /// Returns [`Error::LimitExceeded`] if the result is too large.
    pub fn inverted(&self) -> Result<Self, Error> {
        let factor = self.factor.inverse().ok_or(Error::Inexact)?;
        Ok(Self { offset: self.offset.negated().multiply(&factor)?, factor })
    }

    /// Returns the size of the factor or the offset in bits, whichever is larger.
    pub fn bits(&self) -> u64 {
        self.factor.bits().max(self.offset.bits())
    }
}

/// Converts `number` from one unit to another and returns it as a multiple of `10^to_exponent`.
///
/// # Errors
/// Returns any error from [`Unit::parse`] or [`Conversion::new`], and [`Error::Inexact`] if rounding is needed but not
/// allowed.
pub fn convert(number: &Decimal, from: &str, to: &str, to_exponent: i32, rounding: Rounding) -> Result<BigInt, Error> {
    let conversion = Conversion::new(&Unit::parse(from)?, &Unit::parse(to)?)?;
    conversion.apply(&number.to_rational())?.to_scaled(to_exponent, rounding)
}

/// A unit in terms of base units: `factor` times a product of base unit powers, optionally on a special scale.
#[derive(Debug, Clone)]
pub(super) struct UnitDefinition {
    pub(super) factor: Rational,
    pub(super) dimensions: [i32; BASES_COUNT],
    /// The exponent of each arbitrary unit.
    pub(super) arbitrary: BTreeMap<&'static str, i32>,
    pub(super) special: Option<Special>,
}

/// A scale that has an offset or is nonlinear.
#[derive(Debug, Clone)]
pub(super) enum Special {
    /// A linear scale, with its zero point in base units.
    Offset(Rational),
    /// A scale that is defined by a logarithm, tangent or root.
    NotRational {
        /// The unit's code.
        code: &'static str,
        /// The UCUM name of the function.
        function: &'static str,
    },
}

impl UnitDefinition {
    pub(super) fn one() -> Self {
        Self::number(Rational::one())
    }

    pub(super) fn number(factor: Rational) -> Self {
        Self { factor, dimensions: [0; BASES_COUNT], arbitrary: BTreeMap::new(), special: None }
    }

    pub(super) fn base(position: usize) -> Self {
        let mut definition = Self::one();
        if let Some(dimension) = definition.dimensions.get_mut(position) {
            *dimension = 1;
        }
        definition
    }

    fn is_number(&self) -> bool {
        self.special.is_none() && self.arbitrary.is_empty() && self.dimensions == [0; BASES_COUNT]
    }

    fn offset(&self) -> Rational {
        match &self.special {
            Some(Special::Offset(offset)) => offset.clone(),
            _ => Rational::zero(),
        }
    }

    /// Returns the unit multiplied by `factor`.
    pub(super) fn scaled(&self, factor: &Rational) -> Result<Self, Error> {
        Ok(Self { factor: self.factor.multiply(factor)?, ..self.clone() })
    }

    pub(super) fn power(&self, exponent: i32) -> Result<Self, CombineError> {
        if exponent == 1 {
            return Ok(self.clone());
        }
        if self.special.is_some() {
            return Err(CombineError::Special);
        }
        let count = exponent.unsigned_abs();
        if self.factor.bits().saturating_mul(u64::from(count)) > UNIT_BITS_MAX {
            return Err(CombineError::TooLarge);
        }
        let numerator = self.factor.numerator().pow(count);
        let denominator = self.factor.denominator().pow(count);
        let factor = if exponent < 0 {
            Rational::from_parts(denominator, numerator)
        } else {
            Rational::from_parts(numerator, denominator)
        };
        let mut definition = Self { factor, ..self.clone() };
        let all = definition.dimensions.iter_mut().chain(definition.arbitrary.values_mut());
        for dimension in all {
            *dimension = in_range(dimension.saturating_mul(exponent))?;
        }
        definition.arbitrary.retain(|_, exponent| *exponent != 0);
        Ok(definition)
    }

    pub(super) fn product(&self, other: &Self) -> Result<Self, CombineError> {
        // A special unit may only be multiplied by a plain number.
        let special = match (&self.special, &other.special) {
            (None, None) => None,
            (Some(special), None) if other.is_number() => Some(special.clone()),
            (None, Some(special)) if self.is_number() => Some(special.clone()),
            _ => return Err(CombineError::Special),
        };
        if self.factor.bits().saturating_add(other.factor.bits()) > UNIT_BITS_MAX {
            return Err(CombineError::TooLarge);
        }
        let factor = self.factor.multiply(&other.factor).map_err(|_| CombineError::TooLarge)?;
        let mut definition = Self { factor, special, ..self.clone() };
        for (dimension, more) in definition.dimensions.iter_mut().zip(other.dimensions) {
            *dimension = in_range(dimension.saturating_add(more))?;
        }
        for (code, more) in &other.arbitrary {
            let exponent = definition.arbitrary.entry(code).or_default();
            *exponent = in_range(exponent.saturating_add(*more))?;
        }
        definition.arbitrary.retain(|_, exponent| *exponent != 0);
        Ok(definition)
    }
}

fn in_range(exponent: i32) -> Result<i32, CombineError> {
    if exponent.abs() > UNIT_EXPONENT_MAX { Err(CombineError::TooLarge) } else { Ok(exponent) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conversion(from: &str, to: &str) -> Result<Conversion, Error> {
        Conversion::new(&Unit::parse(from).unwrap(), &Unit::parse(to).unwrap())
    }

    #[test]
    fn an_annotation_ends_with_a_closing_brace() {
        assert_eq!(["m{a}", "m{a{", "m{a"].map(|text| Unit::parse(text).is_ok()), [true, false, false]);
    }

    #[test]
    fn a_special_unit_can_only_be_multiplied_by_a_number() {
        assert_eq!(["2.Cel", "m.Cel", "[iU].Cel"].map(|text| Unit::parse(text).is_ok()), [true, false, false]);
    }

    #[test]
    fn an_arbitrary_unit_converts_only_to_the_same_power_of_itself() {
        for (from, to, converts) in [
            ("[IU]", "[iU]", true),
            ("[iU]2", "[iU].[iU]", true),
            ("[iU]0", "1", true),
            ("[iU]/[iU]", "1", true),
            ("[iU]2", "1", false),
            ("[iU]/L", "/L", false),
        ] {
            assert_eq!(conversion(from, to).is_ok(), converts, "{from} {to}");
        }
    }

    #[test]
    fn a_conversion_has_the_size_of_its_larger_part() {
        // The factor 1000, and the offset 5463/20.
        for (from, to, bits) in [("km", "m", 10), ("Cel", "K", 13)] {
            assert_eq!(conversion(from, to).unwrap().reduced().bits(), bits, "{from}");
        }
    }
}
