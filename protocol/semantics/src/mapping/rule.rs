//! Rules, each of which decodes one property from a payload.
use super::{
    document::Members,
    operand::{OPERAND, Operand, OperandSource},
    selector::{CompileContext, Selector},
    setting::{SETTING, Setting},
    unit::RuleUnit,
};
use crate::{
    binary::is_inline,
    error::Error,
    json::DocumentValue,
    jsonpath::Path,
    mapping::Format,
    model::{SemanticModel, ValueKind},
};
use std::sync::Arc;

/// A compiled entry of `observations`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rule {
    /// The index of the property in the model.
    pub(crate) property: usize,
    pub(crate) value: RuleValue,
    pub(crate) unit: RuleUnit,
    pub(crate) setting: Setting,
    pub(crate) each: Option<Path>,
    /// Whether a missing or invalid value fails the whole payload.
    pub(crate) required: bool,
    /// Whether rounding is an error.
    pub(crate) exact: bool,
    /// The number of decimal places to use when encoding.
    pub(crate) decimals: Option<i32>,
    /// The binary fields that trigger the rule.
    pub(crate) fields: Arc<[String]>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RuleValue {
    One(Operand),
    Position { latitude: Operand, longitude: Operand },
}

impl RuleValue {
    /// Returns the selectors that the value reads.
    pub(crate) fn selectors(&self) -> impl Iterator<Item = &Selector> {
        self.operands().flat_map(Operand::selectors)
    }

    pub(super) fn operands(&self) -> impl Iterator<Item = &Operand> {
        let parts = match self {
            Self::One(operand) => [Some(operand), None],
            Self::Position { latitude, longitude } => [Some(latitude), Some(longitude)],
        };
        parts.into_iter().flatten()
    }
}

impl RuleValue {
    /// Returns whether the value is computed by an expression.
    pub(crate) fn is_computed(&self) -> bool {
        matches!(self, Self::One(Operand { source: OperandSource::Compute { .. }, .. }))
    }
}

/// The members that a rule may have in addition to those of an operand.
const RULE: [&str; 8] = ["property", "position", "unit", "each", "required", "exact", "decimals", "description"];

impl Rule {
    /// Compiles the rule at the JSON pointer `at`. `document` provides the defaults for all rules.
    pub(crate) fn compile(
        value: &DocumentValue,
        at: &str,
        document: Members<'_>,
        model: &SemanticModel,
        context: &mut CompileContext<'_>,
    ) -> Result<Self, Error> {
        let members = Members::new(value, at, &[&RULE[..], &SETTING[..], &OPERAND[..]].concat())?;
        let iri = members.text("property")?.ok_or_else(|| members.invalid("property", "is missing"))?;
        let position = model.position(iri).ok_or_else(|| {
            let known: Vec<_> = model.properties().iter().map(|property| property.iri.as_str()).collect();
            members.invalid("property", format!("is not a property of the model; expected one of {}", known.join(", ")))
        })?;
        let property = model.properties().get(position).ok_or_else(|| members.invalid("property", "is missing"))?;

        let each = each(members, context)?;
        context.in_each = each.is_some();
        let value = match members.get("position") {
            Some(position) if property.kind == ValueKind::Position => {
                if !matches!(property.unit.as_str(), "" | "deg") {
                    let reason = "positions are stored in degrees; give the property the unit deg in the model";
                    return Err(members.invalid("property", reason));
                }
                members.forbid(&OPERAND, "has no effect here; move it into latitude and longitude")?;
                let at = members.at("position");
                let parts = Members::new(position, &at, &["latitude", "longitude"])?;
                let mut part = |name: &str| {
                    let value = parts.get(name).ok_or_else(|| parts.invalid(name, "is missing"))?;
                    Operand::standalone(value, &parts.at(name), context)
                };
                RuleValue::Position { latitude: part("latitude")?, longitude: part("longitude")? }
            }
            Some(_) => return Err(members.invalid("position", "the property is not a position")),
            None if property.kind == ValueKind::Position => {
                return Err(members.invalid("position", "is required because the property is a position"));
            }
            None => RuleValue::One(Operand::compile(members, context)?),
        };

        let setting = Setting::compile(members, document, context)?;
        Ok(Self {
            property: position,
            unit: RuleUnit::compile(members, property.kind, &property.unit, context)?,
            each,
            required: members.flag("required")?,
            exact: members.flag("exact")?,
            decimals: members.count("decimals", 100)?.map(|count| i32::try_from(count).unwrap_or(0)),
            fields: fields(value.selectors(), &setting, members, context),
            value,
            setting,
        })
    }
}

/// Compiles the `each` member, which selects the array or object that a rule iterates over.
pub(crate) fn each(members: Members<'_>, context: &mut CompileContext<'_>) -> Result<Option<Path>, Error> {
    context.in_each = false;
    let each = members.text("each")?.map(|text| context.path(text, &members.at("each"))).transpose()?;
    if each.is_some() && (matches!(context.format, Format::Binary | Format::Text) || context.format.has_records()) {
        let reason = "is only valid for tree formats; use repeat in binary layouts, and note that rules already apply to \
             every matching record or line";
        return Err(members.invalid("each", reason));
    }
    Ok(each)
}

/// Returns the binary fields that trigger a rule: those of its value, or else those of its condition. Inline fields are
/// visible in every scope, so they are ignored if there are any layout fields.
pub(crate) fn fields<'s>(
    selectors: impl Iterator<Item = &'s Selector>,
    setting: &Setting,
    members: Members<'_>,
    context: &mut CompileContext<'_>,
) -> Arc<[String]> {
    let triggering = |mut fields: Vec<String>| -> Arc<[String]> {
        if fields.iter().any(|field| !is_inline(field)) {
            fields.retain(|field| !is_inline(field));
        }
        fields.into()
    };
    let mut fields: Vec<_> = selectors.filter_map(Selector::field).collect();
    let (true, Some(when)) = (fields.is_empty(), &setting.when) else { return triggering(fields) };
    let of_condition = || {
        when.fields(&mut fields);
        triggering(fields)
    };
    if members.has("when") {
        of_condition()
    } else {
        context.shared.when_fields.get_or_insert_with(of_condition).clone()
    }
}
