//! Applies a plain JSON mapping to an ordinary payload, without a tree or big numbers.
//!
//! This is a shortcut for [`MappingRun`](super::MappingRun), and decides nothing of its own. It makes the same charges in
//! the same order, and gives up at anything unusual, such as a value that would be rejected. The general run then starts
//! over, and [does not pay again](Work::start_over) for what the two have in common.
#[cfg(test)]
mod tests;

use crate::{
    error::Error,
    json::outline::{MEMBERS_MAX, Node, Outline, Token},
    jsonpath::{Path, PathStep},
    limits::TEXT_BYTES_MAX,
    mapping::{
        Format, Mapping, Observation,
        event_time::{Clock, EventTime, Timestamp},
        observation::{position, unset},
        operand::Operand,
        rule::{Rule, RuleValue},
        subject::Subject,
        time::{Time, TimeFormat},
        unit::RuleUnit,
    },
    meter::Work,
    model::{POSITION_EXPONENT, Property, ValueKind},
    number::{Rounding, SmallRational},
};
use alloy_primitives::{B256, I256};

/// The longest path. Each of its steps searches up to [`MEMBERS_MAX`] values for one price.
const PATH_STEPS_MAX: usize = 4;
/// The size for which a value that is not a number is charged.
const OTHER_VALUE_BITS: u64 = 64;

/// The reason why the shortcut has ended early.
pub(super) enum Stop {
    /// The payload needs the general run.
    Unusual,
    /// The meter has refused a charge, which also ends the general run.
    Unpaid(Box<Error>),
}

impl From<Error> for Stop {
    #[cold]
    fn from(error: Error) -> Self {
        Self::Unpaid(Box::new(error))
    }
}

impl Mapping {
    /// Returns whether the mapping uses only what [`run`] implements.
    pub(in crate::mapping) fn has_only_plain_rules(&self) -> bool {
        let is_framed = self.signature_rule.is_some() || self.sequence.is_some() || self.inheritance.is_some();
        self.format == Format::Json && !is_framed && self.content.is_none() && self.rules.iter().all(is_plain)
    }
}

fn is_plain(rule: &Rule) -> bool {
    let is_plain_operand = |operand: &Operand| operand.plain_path().is_some_and(is_short);
    let has_plain_time = match rule.setting.time.as_deref() {
        None | Some(Time::Now) => true,
        Some(Time::FromPayload { parts, format: TimeFormat::Unix(_, None), .. }) => {
            matches!(parts.as_slice(), [part] if is_plain_operand(part))
        }
        Some(_) => false,
    };
    has_plain_time
        && rule.setting.when.is_none()
        && matches!(*rule.setting.subject, Subject::Default | Subject::Given)
        && matches!(rule.unit, RuleUnit::Same | RuleUnit::Fixed { .. })
        && rule.each.as_ref().is_none_or(is_short)
        && rule.value.operands().all(is_plain_operand)
}

fn is_short(path: &Path) -> bool {
    let is_near = |step: &PathStep| match step {
        PathStep::Name(_) => true,
        PathStep::Index(index) => usize::try_from(*index).is_ok_and(|index| index < MEMBERS_MAX),
        PathStep::Where { .. } => false,
    };
    path.steps.len() <= PATH_STEPS_MAX && path.steps.iter().all(is_near)
}

/// Returns the observations of a payload, none of whose values is rejected. The mapping must have only plain rules.
pub(super) fn run(
    mapping: &Mapping,
    subject: B256,
    payload: &[u8],
    clock: Clock,
    work: &mut Work<'_>,
) -> Result<Vec<Observation>, Stop> {
    work.spend(work.prices.parse_byte, payload.len())?;
    let outline = Outline::of(payload).ok_or(Stop::Unusual)?;
    let root = outline.root();
    let observations = Vec::with_capacity(mapping.rules.len());
    let mut run = PlainRun { root, subject, clock, work, observations };

    for rule in &mapping.rules {
        run.step()?;
        let property = mapping.model.properties().get(rule.property).ok_or(Stop::Unusual)?;
        let Some(each) = &rule.each else {
            run.apply(rule, property, root)?;
            continue;
        };
        let list = root.find(&each.steps).filter(|list| matches!(list.token(), Token::Array)).ok_or(Stop::Unusual)?;
        if rule.required && list.children().next().is_none() {
            return Err(Stop::Unusual);
        }
        for element in list.children() {
            run.step()?;
            run.apply(rule, property, element)?;
        }
    }
    Ok(run.observations)
}

/// The value of an operand.
#[derive(Clone, Copy)]
enum Value<'a> {
    Missing,
    Number(SmallRational),
    Bool(bool),
    Text(&'a [u8]),
}

struct PlainRun<'a, 'w> {
    root: Node<'a>,
    subject: B256,
    clock: Clock,
    work: &'a mut Work<'w>,
    observations: Vec<Observation>,
}

impl<'a> PlainRun<'a, '_> {
    /// Charges one step. What counts of a payload with too many is for the general run to decide.
    fn step(&mut self) -> Result<(), Stop> {
        if self.work.has_steps_left() { Ok(self.work.step()?) } else { Err(Stop::Unusual) }
    }

    fn apply(&mut self, rule: &Rule, property: &Property, current: Node<'a>) -> Result<(), Stop> {
        let without_value = || if rule.required { Err(Stop::Unusual) } else { Ok(()) };
        let mut data: &[u8] = &[];
        let number = match &rule.value {
            RuleValue::One(operand) => match (self.evaluate(operand, current)?, property.kind) {
                (Value::Missing, _) => return without_value(),
                (Value::Number(number), ValueKind::Number) => {
                    let rounding = if rule.exact { Rounding::Exact } else { Rounding::HalfEven };
                    let number = self.convert(rule, &property.unit, number)?;
                    let scaled = number.to_scaled(property.exponent.into(), rounding).map(widened);
                    scaled.filter(|it| (property.minimum..=property.maximum).contains(it)).ok_or(Stop::Unusual)?
                }
                (Value::Bool(flag), ValueKind::Bool) => widened(flag.into()),
                (Value::Text(text), ValueKind::Text) if text.len() <= TEXT_BYTES_MAX => {
                    data = text;
                    I256::ZERO
                }
                _ => return Err(Stop::Unusual),
            },
            RuleValue::Position { latitude, longitude } => {
                let (north, east) = match (self.evaluate(latitude, current)?, self.evaluate(longitude, current)?) {
                    (Value::Missing, _) | (_, Value::Missing) => return without_value(),
                    (Value::Number(north), Value::Number(east)) => (north, east),
                    _ => return Err(Stop::Unusual),
                };
                let degrees = [self.convert(rule, "deg", north)?, self.convert(rule, "deg", east)?];
                let [north, east] = degrees.map(|it| it.to_scaled(POSITION_EXPONENT.into(), Rounding::HalfEven));
                north.zip(east).and_then(|(north, east)| position(north, east)).ok_or(Stop::Unusual)?
            }
        };

        let time = self.time(rule, current)?;
        if self.observations.len() >= self.work.limits.observations_max {
            return Err(Stop::Unusual);
        }
        self.step()?;
        self.observations.push(Observation {
            subject: self.subject,
            number,
            exponent: property.value_exponent(),
            data: data.to_vec(),
            time_ms: time.ms,
            time_source: time.source,
            ..unset(property)
        });
        Ok(())
    }

    /// See [`Operand::evaluate`].
    fn evaluate(&mut self, operand: &Operand, current: Node<'a>) -> Result<Value<'a>, Stop> {
        self.step()?;
        let path = operand.path().ok_or(Stop::Unusual)?;
        let found = if path.relative { current } else { self.root }.find(&path.steps);
        let is_scaled = operand.scale.is_some() || operand.add.is_some();
        let mut number = match found.map_or(Token::Null, Node::token) {
            Token::Number(digits) => SmallRational::from_digits(digits).ok_or(Stop::Unusual)?,
            Token::Null => return Ok(Value::Missing),
            Token::Bool(flag) if !is_scaled => {
                self.work.number(OTHER_VALUE_BITS)?;
                return Ok(Value::Bool(flag));
            }
            Token::Text(text) if !is_scaled => {
                self.work.spend(self.work.prices.scan_byte, text.len())?;
                self.work.number(OTHER_VALUE_BITS)?;
                return Ok(Value::Text(text));
            }
            _ => return Err(Stop::Unusual),
        };

        self.work.number(number.bits())?;
        if is_scaled {
            self.work.number(number.bits())?;
        }
        if let Some(scale) = &operand.scale {
            number = SmallRational::of(scale).and_then(|scale| number.multiply(scale)).ok_or(Stop::Unusual)?;
        }
        if let Some(add) = &operand.add {
            number = SmallRational::of(add).and_then(|add| number.add(add)).ok_or(Stop::Unusual)?;
        }
        Ok(Value::Number(number))
    }

    /// See [`RuleUnit::convert`].
    fn convert(&mut self, rule: &Rule, to: &str, number: SmallRational) -> Result<SmallRational, Stop> {
        self.work.number_size(number.bits())?;
        match &rule.unit {
            RuleUnit::Fixed { text, conversion } if text != to => {
                self.work.number(number.bits().saturating_add(conversion.bits()))?;
                conversion.apply_small(number).ok_or(Stop::Unusual)
            }
            _ => Ok(number),
        }
    }

    /// See [`Time::resolve`].
    fn time(&mut self, rule: &Rule, current: Node<'a>) -> Result<EventTime, Stop> {
        let Some(Time::FromPayload { parts, format, shift_ms, policy, .. }) = rule.setting.time.as_deref() else {
            return Ok(self.clock.now);
        };
        let ([part], TimeFormat::Unix(exponent, None)) = (parts.as_slice(), format) else { return Err(Stop::Unusual) };
        let Value::Number(count) = self.evaluate(part, current)? else { return Err(Stop::Unusual) };
        self.work.number(count.bits())?;

        let ms = count.to_scaled((-3_i32).saturating_sub(*exponent), Rounding::HalfEven);
        let ms = ms.and_then(|ms| u64::try_from(ms).ok()).ok_or(Stop::Unusual)?;
        let timestamp = Timestamp { ms: ms.saturating_add_signed(*shift_ms), is_relative: false };
        policy.check(timestamp, self.clock).map(|resolved| resolved.time).map_err(|_| Stop::Unusual)
    }
}

fn widened(number: i128) -> I256 {
    let sign = (number >> 127) as u64;
    I256::from_limbs([number as u64, (number >> 64) as u64, sign, sign])
}
