//! Models, which define properties with their types, units, scales and ranges.
use crate::{
    error::Error,
    json::{self, DocumentValue},
    limits::{DOCUMENT_DEPTH_MAX, IRI_BYTES_MAX, PROPERTIES_MAX, PROPERTY_UNIT_BYTES_MAX},
    number::Decimal,
    ucum::Unit,
};
use alloy_primitives::{B256, I256, keccak256};
use num_bigint::{BigInt, Sign};
use pervade_rules::Rules;

/// The memory of a property without its strings. It decides what a node indexes, so it must not depend on the build.
const PROPERTY_BYTES: usize = 192;
const _: () = assert!(size_of::<Property>() <= PROPERTY_BYTES);

/// The type of a property's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueKind {
    /// A number at the property's scale.
    Number,
    /// A UTF-8 string.
    Text,
    /// A boolean, stored as 0 or 1.
    Bool,
    /// A byte string.
    Bytes,
    /// A WGS 84 latitude and longitude, in units of 1e-7 degree.
    Position,
}

impl ValueKind {
    /// All types, in the order of the ABI enum.
    pub const ALL: [Self; 5] = [Self::Number, Self::Text, Self::Bool, Self::Bytes, Self::Position];

    /// Returns the type's name in model documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Number => "Number",
            Self::Text => "Text",
            Self::Bool => "Bool",
            Self::Bytes => "Bytes",
            Self::Position => "Position",
        }
    }
}

/// A property of a model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Property {
    /// The Keccak-256 hash of the IRI.
    pub id: B256,
    /// The IRI, usually a term from a public vocabulary.
    pub iri: String,
    /// The type of the value.
    pub kind: ValueKind,
    /// The UCUM unit, or an empty string if the property has none.
    pub unit: String,
    /// The decimal exponent. Canonical numbers are multiples of `10^exponent`.
    pub exponent: i8,
    /// The minimum canonical number.
    pub minimum: I256,
    /// The maximum canonical number.
    pub maximum: I256,
    /// Whether the number accumulates, so that its increase is a consumption.
    pub is_counter: bool,
}

/// The decimal exponent of positions, which are stored in units of 1e-7 degree.
pub(crate) const POSITION_EXPONENT: i8 = -7;

/// The index of `Counter` in the ABI enum. It is a kind of property, whose values are numbers.
const COUNTER_KIND: u8 = 5;

impl Property {
    /// Returns `kind` and `is_counter` for a member of the ABI enum.
    pub fn kind_from_abi(index: u8) -> Option<(ValueKind, bool)> {
        match index {
            COUNTER_KIND => Some((ValueKind::Number, true)),
            _ => Some((*ValueKind::ALL.get(usize::from(index))?, false)),
        }
    }

    /// Returns the index of the property's kind in the ABI enum.
    pub const fn abi_kind(&self) -> u8 {
        if self.is_counter { COUNTER_KIND } else { self.kind as u8 }
    }

    /// Returns the exponent of the property's observations. Only numbers use the model's exponent.
    pub const fn value_exponent(&self) -> i8 {
        match self.kind {
            ValueKind::Number => self.exponent,
            ValueKind::Position => POSITION_EXPONENT,
            ValueKind::Text | ValueKind::Bool | ValueKind::Bytes => 0,
        }
    }
}

/// A list of properties that payloads are decoded into.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SemanticModel {
    iri: String,
    properties: Vec<Property>,
    /// The number of properties in each earlier revision, oldest first.
    earlier_revisions: Vec<usize>,
}

impl SemanticModel {
    /// Creates a model and validates its properties.
    ///
    /// # Errors
    /// Returns [`Error::InvalidModel`] if there are no properties, an IRI is invalid or duplicated, an ID is not the
    /// hash of its IRI, a unit is invalid or belongs to a non-numeric property, or a range is empty. Returns
    /// [`Error::LimitExceeded`] if there are too many properties or an IRI is too long.
    pub fn new(iri: String, properties: Vec<Property>) -> Result<Self, Error> {
        check_iri(&iri, "iri")?;
        if properties.is_empty() {
            return Err(invalid("properties", "must contain at least one property"));
        }
        if properties.len() > PROPERTIES_MAX {
            return Err(Error::limit("properties of a model", PROPERTIES_MAX));
        }
        for (position, property) in properties.iter().enumerate() {
            let at = format!("properties/{position}");
            check_iri(&property.iri, &format!("{at}/iri"))?;
            if property.id != keccak256(&property.iri) {
                return Err(invalid(format!("{at}/property"), "must be keccak256 of the IRI"));
            }
            if properties.iter().take(position).any(|known| known.id == property.id) {
                return Err(invalid(format!("{at}/iri"), "duplicates another property of the model"));
            }
            if property.unit.len() > PROPERTY_UNIT_BYTES_MAX {
                let reason = format!("must have at most {PROPERTY_UNIT_BYTES_MAX} bytes; shorten its annotations");
                return Err(invalid(format!("{at}/unit"), reason));
            }
            Unit::parse(&property.unit).map_err(|error| invalid(format!("{at}/unit"), error.to_string()))?;
            let measured = matches!(property.kind, ValueKind::Number | ValueKind::Position);
            if !measured && !property.unit.is_empty() {
                return Err(invalid(format!("{at}/unit"), "is only allowed for numbers and positions"));
            }
            if property.minimum > property.maximum {
                return Err(invalid(format!("{at}/minimum"), "is greater than the maximum"));
            }
        }
        Ok(Self::from_validated(iri, properties))
    }

    /// Creates a model without validation. The arguments must have been accepted by [`Self::new`] before, as when a
    /// model is loaded from storage.
    pub fn from_validated(iri: String, properties: Vec<Property>) -> Self {
        Self { iri, properties, earlier_revisions: Vec::new() }
    }

    /// Makes the model an extension of earlier revisions, which have its first `sizes` properties. The sizes must ascend,
    /// and be less than the model's own.
    #[must_use]
    pub fn with_earlier_revisions(self, sizes: Vec<usize>) -> Self {
        Self { earlier_revisions: sizes, ..self }
    }

    /// Returns the properties that each revision has added, oldest first. A model that has not grown has one revision.
    pub fn revisions(&self) -> impl Iterator<Item = &[Property]> {
        let starts = std::iter::once(0).chain(self.earlier_revisions.iter().copied());
        let ends = self.earlier_revisions.iter().copied().chain([self.properties.len()]);
        starts.zip(ends).map(|(start, end)| self.properties.get(start..end).unwrap_or_default())
    }

    /// Parses a model from a JSON document of the form `{"iri", "properties": [{"iri", "kind", "unit", "exponent",
    /// "minimum", "maximum", "revision"}]}`. `minimum` and `maximum` are optional and are given in the property's unit.
    /// `revision` is 1 by default, and higher for a property that the model has gained later.
    ///
    /// # Errors
    /// Returns an error with the location of the problem if the document is malformed or [`Self::new`] rejects the
    /// model.
    pub fn parse(document: &[u8]) -> Result<Self, Error> {
        if document.len() > Rules::LATEST.mapping.program_bytes_max {
            return Err(Error::limit("bytes of a model", Rules::LATEST.mapping.program_bytes_max));
        }
        let document =
            json::parse(document, DOCUMENT_DEPTH_MAX).map_err(|error| invalid("document", error.to_string()))?;
        check_members(&document, "document", &["iri", "description", "properties"])?;
        let list = document.get("properties").and_then(DocumentValue::as_array);
        let list = list.ok_or_else(|| invalid("properties", "must be an array"))?;
        let properties =
            list.iter().enumerate().map(|(position, value)| property(value, &format!("properties/{position}")));
        let model = Self::new(text(&document, "iri")?.to_owned(), properties.collect::<Result<_, _>>()?)?;
        Ok(model.with_earlier_revisions(earlier_revisions(list)?))
    }

    /// Returns the model's IRI.
    pub fn iri(&self) -> &str {
        &self.iri
    }

    /// Returns the properties, in order.
    pub fn properties(&self) -> &[Property] {
        &self.properties
    }

    /// Returns an upper bound on the memory of the model, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let texts = self.properties.iter().flat_map(|property| [&property.iri, &property.unit]).chain([&self.iri]);
        let fixed = self.properties.len().saturating_mul(PROPERTY_BYTES);
        // Twice the content allows for spare capacity and the allocator's rounding.
        texts.map(String::len).fold(fixed, usize::saturating_add).saturating_mul(2)
    }

    /// Returns the index of the property with the given IRI.
    pub(crate) fn position(&self, iri: &str) -> Option<usize> {
        self.properties.iter().position(|property| property.iri == iri)
    }
}

/// Returns the number of properties in each revision but the last.
fn earlier_revisions(properties: &[DocumentValue]) -> Result<Vec<usize>, Error> {
    let mut sizes = Vec::new();
    for (position, property) in properties.iter().enumerate() {
        let current = sizes.len().saturating_add(1);
        let revision = match property.get("revision") {
            None => Some(1),
            Some(value) => value.as_number().and_then(Decimal::to_integer).and_then(|it| usize::try_from(it).ok()),
        };
        if position > 0 && revision == current.checked_add(1) {
            sizes.push(position);
        } else if revision != Some(current) {
            let reason = "must be 1 for the first property, and else that of the previous property or one more; \
                          list the properties of a new revision last";
            return Err(invalid(format!("properties/{position}/revision"), reason));
        }
    }
    Ok(sizes)
}

fn property(value: &DocumentValue, at: &str) -> Result<Property, Error> {
    check_members(value, at, &["iri", "description", "kind", "unit", "exponent", "minimum", "maximum", "revision"])?;
    let iri = text(value, "iri").map_err(|_| invalid(format!("{at}/iri"), "must be a string"))?;

    let kind = value.get("kind").and_then(DocumentValue::as_text).unwrap_or("Number");
    let is_counter = kind == "Counter";
    let kind =
        ValueKind::ALL.into_iter().find(|known| known.name() == kind).or(is_counter.then_some(ValueKind::Number));
    let kind =
        kind.ok_or_else(|| invalid(format!("{at}/kind"), "must be Number, Counter, Text, Bool, Bytes or Position"))?;

    let exponent = match value.get("exponent") {
        None => Some(0),
        Some(value) => value.as_number().and_then(Decimal::to_integer).and_then(|number| i8::try_from(number).ok()),
    };
    let exponent = exponent.ok_or_else(|| invalid(format!("{at}/exponent"), "must be an integer from -128 to 127"))?;

    let bound = |name: &str, default: I256| {
        let invalid_bound = || {
            invalid(format!("{at}/{name}"), "must be a number that is exactly representable at the property's exponent")
        };
        match value.get(name) {
            None => Ok(default),
            Some(value) => {
                let number = value.as_number().ok_or_else(invalid_bound)?.to_rational();
                let scaled = number
                    .to_scaled(i32::from(exponent), crate::number::Rounding::Exact)
                    .map_err(|_| invalid_bound())?;
                to_i256(&scaled).ok_or_else(invalid_bound)
            }
        }
    };

    Ok(Property {
        id: keccak256(iri),
        iri: iri.to_owned(),
        kind,
        unit: value.get("unit").map_or(Some(""), DocumentValue::as_text).unwrap_or("?").to_owned(),
        exponent,
        minimum: bound("minimum", I256::MIN)?,
        maximum: bound("maximum", I256::MAX)?,
        is_counter,
    })
}

fn text<'a>(value: &'a DocumentValue, name: &str) -> Result<&'a str, Error> {
    value.get(name).and_then(DocumentValue::as_text).ok_or_else(|| invalid(name, "must be a string"))
}

fn check_members(value: &DocumentValue, at: &str, names: &[&str]) -> Result<(), Error> {
    let members = value.as_object().ok_or_else(|| invalid(at, "must be an object"))?;
    match members.keys().find(|name| !names.contains(&name.as_str())) {
        None => Ok(()),
        Some(name) => {
            Err(invalid(format!("{at}/{name}"), format!("unknown member; expected one of {}", names.join(", "))))
        }
    }
}

fn check_iri(iri: &str, at: &str) -> Result<(), Error> {
    let has_scheme = iri
        .split_once(':')
        .is_some_and(|(scheme, rest)| scheme.starts_with(|c: char| c.is_ascii_alphabetic()) && !rest.is_empty());
    if !has_scheme || iri.chars().any(|c| c.is_whitespace() || c.is_control()) {
        return Err(invalid(at, "must be an absolute IRI"));
    }
    if iri.len() > IRI_BYTES_MAX {
        return Err(Error::limit("bytes of an IRI", IRI_BYTES_MAX));
    }
    Ok(())
}

fn invalid(at: impl Into<String>, reason: impl Into<String>) -> Error {
    Error::InvalidModel { at: at.into(), reason: reason.into() }
}

/// Converts an integer to an `int256`, or returns `None` if it does not fit.
pub fn to_i256(number: &BigInt) -> Option<I256> {
    let bytes = number.to_signed_bytes_be();
    let fill = if number.sign() == Sign::Minus { 0xff } else { 0 };
    let mut word = [fill; 32];
    word.get_mut(32usize.checked_sub(bytes.len())?..)?.copy_from_slice(&bytes);
    Some(I256::from_be_bytes(word))
}

/// Converts an `int256` to an arbitrary-precision integer.
pub fn from_i256(number: I256) -> BigInt {
    BigInt::from_signed_bytes_be(&number.to_be_bytes::<32>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scales_bounds_to_the_exponent() {
        let text = br#"{"iri":"urn:m","properties":[{"iri":"urn:t","unit":"Cel","exponent":-2,"minimum":-40,"maximum":85.5}]}"#;
        let model = SemanticModel::parse(text).unwrap();
        let property = &model.properties()[0];
        assert_eq!(
            (property.minimum, property.maximum),
            (I256::try_from(-4_000).unwrap(), I256::try_from(8_550).unwrap())
        );
    }

    #[test]
    fn errors_include_location() {
        for (property, at) in [
            (r#"{"iri":"t"}"#, "properties/0/iri"),
            (r#"{"iri":"urn:t","unit":"Celsius"}"#, "properties/0/unit"),
            (r#"{"iri":"urn:t","kind":"Text","unit":"m"}"#, "properties/0/unit"),
            (r#"{"iri":"urn:t","kind":"Float"}"#, "properties/0/kind"),
            (r#"{"iri":"urn:t","exponent":200}"#, "properties/0/exponent"),
            (r#"{"iri":"urn:t","minimum":0.5}"#, "properties/0/minimum"),
            (r#"{"iri":"urn:t","minimum":5,"maximum":4}"#, "properties/0/minimum"),
            (r#"{"iri":"urn:t","scale":1}"#, "properties/0/scale"),
            (r#"{"iri":"urn:t"},{"iri":"urn:t"}"#, "properties/1/iri"),
            (r#"{"iri":"urn:t","revision":2}"#, "properties/0/revision"),
            (r#"{"iri":"urn:t"},{"iri":"urn:h","revision":3}"#, "properties/1/revision"),
            (r#"{"iri":"urn:t"},{"iri":"urn:h","revision":2},{"iri":"urn:p"}"#, "properties/2/revision"),
        ] {
            let text = format!(r#"{{"iri":"urn:m","properties":[{property}]}}"#);
            match SemanticModel::parse(text.as_bytes()) {
                Err(Error::InvalidModel { at: location, .. }) => assert_eq!(location, at, "{property}"),
                other => panic!("{property}: {other:?}"),
            }
        }
    }

    #[test]
    fn revisions_group_the_properties() {
        let text = br#"{"iri":"urn:m","properties":[{"iri":"urn:a"},{"iri":"urn:b","revision":2},
            {"iri":"urn:c","revision":2},{"iri":"urn:d","revision":3}]}"#;
        let model = SemanticModel::parse(text).unwrap();
        assert_eq!(model.revisions().map(<[_]>::len).collect::<Vec<_>>(), [1, 2, 1]);
    }

    #[test]
    fn enforces_unit_limit() {
        let model = |bytes: usize| {
            let unit = format!("m{{{}}}", "a".repeat(bytes - 3));
            SemanticModel::parse(
                format!(r#"{{"iri":"urn:m","properties":[{{"iri":"urn:t","unit":"{unit}"}}]}}"#).as_bytes(),
            )
        };
        assert!(model(PROPERTY_UNIT_BYTES_MAX).is_ok());
        assert!(matches!(model(PROPERTY_UNIT_BYTES_MAX + 1), Err(Error::InvalidModel { .. })));
    }

    #[test]
    fn enforces_property_limit() {
        let model = |count: usize| {
            let list: Vec<_> = (0..count).map(|position| format!(r#"{{"iri":"urn:{position}"}}"#)).collect();
            SemanticModel::parse(format!(r#"{{"iri":"urn:m","properties":[{}]}}"#, list.join(",")).as_bytes())
        };
        assert!(model(PROPERTIES_MAX).is_ok());
        assert!(matches!(model(PROPERTIES_MAX + 1), Err(Error::LimitExceeded { .. })));
    }

    #[test]
    fn a_range_may_have_a_single_value() {
        let text = br#"{"iri":"urn:m","properties":[{"iri":"urn:t","minimum":5,"maximum":5}]}"#;
        assert!(SemanticModel::parse(text).is_ok());
    }

    #[test]
    fn a_counter_is_a_number_that_accumulates() {
        let text = br#"{"iri":"urn:m","properties":[{"iri":"urn:c","kind":"Counter"},{"iri":"urn:n"}]}"#;
        let model = SemanticModel::parse(text).unwrap();
        let kinds: Vec<_> = model.properties().iter().map(|property| (property.kind, property.is_counter)).collect();
        assert_eq!(kinds, [(ValueKind::Number, true), (ValueKind::Number, false)]);
    }

    #[test]
    fn an_iri_is_absolute_printable_and_limited() {
        for iri in [":a", "1:a", "urn:", "urn:a b", "urn:a\u{7f}"] {
            assert_eq!(check_iri(iri, "iri"), Err(invalid("iri", "must be an absolute IRI")), "{iri}");
        }
        let check = |bytes: usize| check_iri(&format!("urn:{}", "a".repeat(bytes - 4)), "iri");
        assert_eq!(check(IRI_BYTES_MAX), Ok(()));
        assert_eq!(check(IRI_BYTES_MAX + 1), Err(Error::limit("bytes of an IRI", IRI_BYTES_MAX)));
    }

    #[test]
    fn enforces_document_limit() {
        let limit = Rules::LATEST.mapping.program_bytes_max;
        let mut document = br#"{"iri":"urn:m","properties":[{"iri":"urn:t"}]}"#.to_vec();
        document.resize(limit, b' ');
        assert!(SemanticModel::parse(&document).is_ok());
        document.push(b' ');
        assert_eq!(SemanticModel::parse(&document), Err(Error::limit("bytes of a model", limit)));
    }
}
