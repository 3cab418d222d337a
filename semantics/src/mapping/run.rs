//! Running a mapping over a payload.
use super::{
    Format, Mapping, Said,
    content::{Content, Encoding, Inside},
    explain::{Applied, Outcome},
    observation::{Observation, observe, observe_position},
    rule::{Rule, RuleValue},
    said::LeftOut,
    selector::{RecordSelector, Scope, Selector},
};
use crate::{
    abi, binary, cbor, epcis,
    error::{Error, OBSERVATIONS},
    json::{self, Value},
    limits::{DEPTH_MAX, OBSERVATIONS_MAX, PAYLOAD_BYTES_MAX},
    mbus, message_pack,
    meter::{Meter, Work, prices},
    model::ValueKind,
    protobuf,
    reading::Reading,
    senml::{self, Record},
    sparkplug,
    text::Line,
    xml,
};
use alloy_primitives::B256;

/// What holds unless a rule says.
#[derive(Clone)]
struct Defaults {
    /// Given by the caller.
    given: B256,
    /// Those of rules that name none.
    subjects: Vec<B256>,
    time_ms: u64,
    now_ms: u64,
}

/// Reads a payload. `steps`, if there is one, hears what became of each rule.
pub(super) fn run(
    mapping: &Mapping,
    subject: B256,
    payload: &[u8],
    now_ms: u64,
    meter: &mut dyn Meter,
    steps: Option<&mut Vec<Applied>>,
) -> Result<Said, Error> {
    if payload.len() > PAYLOAD_BYTES_MAX {
        return Err(Error::limit("bytes of a payload", PAYLOAD_BYTES_MAX));
    }
    let mut work = Work::new(meter);
    let defaults = Defaults { given: subject, subjects: vec![subject], time_ms: now_ms, now_ms };
    let mut said = Said::default();
    Run { mapping, at: "", said: &mut said, steps }.payload(payload, &defaults, &mut work)?;
    match said.left_out.first() {
        // A payload of which nothing counts is refused for its first reason.
        Some(first) if said.observations.is_empty() => Err(first.reason.clone()),
        _ => Ok(said),
    }
}

/// Elements of an array; of an object its members, with their names. XML does not tell one element from a list of one.
fn elements(of: Option<&Value>, format: Format) -> impl Iterator<Item = (Option<&str>, &Value)> {
    let alone = of.filter(|value| format == Format::Xml && value.as_array().is_none());
    let list = alone.map(std::slice::from_ref).or_else(|| of.and_then(Value::as_array)).unwrap_or_default();
    let elements = list.iter().map(|element| (None, element));
    let members = of.filter(|_| alone.is_none()).and_then(Value::as_object).into_iter().flatten();
    elements.chain(members.map(|(name, member)| (Some(name.as_str()), member)))
}

/// Values in a tree, itself and the names of its members counted.
fn values(tree: &Value) -> usize {
    match tree {
        Value::Array(list) => list.iter().map(values).fold(1, usize::saturating_add),
        Value::Object(members) => {
            members.values().map(|member| values(member).saturating_add(1)).fold(1, usize::saturating_add)
        }
        _ => 1,
    }
}

struct Run<'a> {
    mapping: &'a Mapping,
    /// Where the mapping stands in its document.
    at: &'a str,
    said: &'a mut Said,
    steps: Option<&'a mut Vec<Applied>>,
}

impl Run<'_> {
    fn payload(&mut self, payload: &[u8], defaults: &Defaults, work: &mut Work<'_>) -> Result<(), Error> {
        let mapping = self.mapping;
        work.spend(mapping.format.byte_price(), payload.len())?;
        match mapping.format {
            Format::Json => self.tree(&json::parse_of_device(payload, DEPTH_MAX)?, defaults, work),
            Format::Cbor => self.tree(&cbor::parse(payload, DEPTH_MAX)?, defaults, work),
            Format::MessagePack => self.tree(&message_pack::parse(payload, DEPTH_MAX)?, defaults, work),
            Format::Xml => self.tree(&xml::parse(payload, DEPTH_MAX)?.into_document(), defaults, work),
            Format::SenmlJson => {
                self.records(&senml::parse_json(payload, defaults.now_ms, work.meter())?, defaults, work)
            }
            Format::SenmlCbor => {
                self.records(&senml::parse_cbor(payload, defaults.now_ms, work.meter())?, defaults, work)
            }
            Format::Epcis => epcis::parse(payload)?.iter().try_for_each(|event| {
                work.step()?;
                work.spend(prices::NUMBER, event.what().len())?;
                let defaults = Defaults { subjects: event.subjects(), time_ms: event.time_ms(), ..defaults.clone() };
                self.tree(event.value(), &defaults, work)
            }),
            Format::AbiCall => {
                let signature = mapping.signature.as_ref().ok_or(Error::NoValue)?;
                self.tree(&abi::call(signature, payload, work)?, defaults, work)
            }
            Format::AbiEvent => {
                let signature = mapping.signature.as_ref().ok_or(Error::NoValue)?;
                self.tree(&abi::event(signature, payload, work)?, defaults, work)
            }
            Format::Protobuf => {
                let schema = mapping.schema.as_ref().ok_or(Error::NoValue)?;
                self.tree(&protobuf::parse(schema, payload, work)?, defaults, work)
            }
            Format::Text => {
                let lines = mapping.lines.read(payload, work)?;
                self.lines(&lines, payload, defaults, work)
            }
            Format::MBus => self.records(&mbus::parse(payload, defaults.now_ms, work)?, defaults, work),
            Format::Sparkplug => self.records(&sparkplug::parse(payload, defaults.now_ms, work)?, defaults, work),
            Format::Binary => {
                let layout = mapping.layout.as_ref().ok_or(Error::NoValue)?;
                let mut on_scope = |scopes: &binary::Scopes, work: &mut Work<'_>| self.binary(scopes, defaults, work);
                let cut = binary::run(layout, &mapping.inline, payload, &mut on_scope, work)?;
                let told = |reason| LeftOut { rule: format!("{}/layout", self.at), property: B256::ZERO, reason };
                self.said.left_out.extend(cut.map(told));
                Ok(())
            }
        }
    }

    fn tree(&mut self, root: &Value, defaults: &Defaults, work: &mut Work<'_>) -> Result<(), Error> {
        let mapping = self.mapping;
        let whole = Scope::Tree { root, current: root, key: None };
        for (position, rule) in mapping.rules.iter().enumerate() {
            work.step()?;
            let Some(each) = &rule.each else {
                self.apply((position, rule), whole, defaults, work)?;
                continue;
            };
            let list = whole.tree(each, work)?;
            for (key, current) in elements(list, mapping.format) {
                work.step()?;
                self.apply((position, rule), Scope::Tree { root, current, key }, defaults, work)?;
            }
        }
        let Some(content) = &mapping.content else { return Ok(()) };
        let Some(each) = &content.each else {
            return self.open(content, whole, defaults, work);
        };
        let list = whole.tree(each, work)?;
        for (key, current) in elements(list, mapping.format) {
            work.step()?;
            self.open(content, Scope::Tree { root, current, key }, defaults, work)?;
        }
        Ok(())
    }

    fn binary(&mut self, scopes: &binary::Scopes, defaults: &Defaults, work: &mut Work<'_>) -> Result<(), Error> {
        let mapping = self.mapping;
        let concerned = |fields: &[String]| match fields.is_empty() {
            true => scopes.is_outermost(),
            false => fields.iter().any(|field| scopes.read_here(field)),
        };
        for (position, rule) in mapping.rules.iter().enumerate() {
            work.step()?;
            work.spend(prices::PARSE_BYTE, rule.fields.len())?;
            // A rule whose fields are elsewhere misses its value in the outermost scope, if anywhere.
            if concerned(&rule.fields) || (rule.required && scopes.is_outermost() && !self.has(rule)) {
                self.apply((position, rule), Scope::Binary(scopes), defaults, work)?;
            }
        }
        let Some(content) = &mapping.content else { return Ok(()) };
        work.spend(prices::PARSE_BYTE, content.fields.len())?;
        if concerned(&content.fields) { self.open(content, Scope::Binary(scopes), defaults, work) } else { Ok(()) }
    }

    fn has(&self, rule: &Rule) -> bool {
        let id = self.mapping.model.properties().get(rule.property).map(|property| property.id);
        self.said.observations.iter().any(|observation| Some(observation.property) == id)
    }

    fn records(&mut self, pack: &[Record], defaults: &Defaults, work: &mut Work<'_>) -> Result<(), Error> {
        let mapping = self.mapping;
        for (position, rule) in mapping.rules.iter().enumerate() {
            work.step()?;
            let wanted: Vec<_> = rule.value.selectors().filter_map(Selector::record).collect();
            work.spend(prices::PARSE_BYTE, pack.len().saturating_mul(wanted.len().saturating_sub(1)))?;
            let is_there = |selector: &&RecordSelector| pack.iter().any(|record| selector.fits(record));
            // Of an expression any of its names may be the one that is there.
            let first = wanted.first().copied().filter(|_| !rule.value.is_computed());
            let main = wanted.iter().copied().find(is_there).or(first);
            let mut found = false;
            for current in pack {
                work.step()?;
                if main.is_some_and(|selector| !selector.fits(current)) {
                    continue;
                }
                found = true;
                let defaults = Defaults { time_ms: current.time_ms, ..defaults.clone() };
                self.apply((position, rule), Scope::Senml { pack, current }, &defaults, work)?;
                if main.is_none() {
                    break;
                }
            }
            if !found && let (Some(steps), Some(selector)) = (&mut self.steps, main) {
                let property = mapping.model.properties().get(rule.property);
                let property = property.map(|property| property.iri.clone()).unwrap_or_default();
                steps.push(Applied::without_record(
                    format!("{}/observations/{position}", self.at),
                    property,
                    selector,
                    pack,
                ));
            }
            if !found && rule.required {
                return Err(Error::NoValue);
            }
        }
        let Some(content) = &mapping.content else { return Ok(()) };
        let Selector::Record(selector) = &content.value else { return Ok(()) };
        for current in pack.iter().filter(|record| selector.fits(record)) {
            work.step()?;
            let defaults = Defaults { time_ms: current.time_ms, ..defaults.clone() };
            self.open(content, Scope::Senml { pack, current }, &defaults, work)?;
        }
        Ok(())
    }

    /// Each rule applies to every line that has the first of its values.
    fn lines(&mut self, lines: &[Line], payload: &[u8], defaults: &Defaults, work: &mut Work<'_>) -> Result<(), Error> {
        let mapping = self.mapping;
        for (position, rule) in mapping.rules.iter().enumerate() {
            work.step()?;
            let wanted = rule.value.selectors().filter_map(Selector::field);
            let wanted: Vec<_> = wanted.chain(rule.fields.iter().cloned()).collect();
            work.spend(prices::PARSE_BYTE, lines.len().saturating_mul(wanted.len()))?;
            let main = wanted.iter().find(|name| lines.iter().any(|line| line.contains_key(*name)));
            for (current, line) in lines.iter().enumerate() {
                work.step()?;
                if main.is_some_and(|name| line.contains_key(name)) || (wanted.is_empty() && current == 0) {
                    self.apply((position, rule), Scope::Text { lines, current }, defaults, work)?;
                }
            }
            if main.is_none() && !wanted.is_empty() {
                if let (Some(steps), Some(selector)) = (&mut self.steps, rule.value.selectors().next()) {
                    let property = mapping.model.properties().get(rule.property);
                    let property = property.map(|property| property.iri.clone()).unwrap_or_default();
                    let rule = format!("{}/observations/{position}", self.at);
                    steps.push(Applied::without_line(rule, property, selector, payload));
                }
                if rule.required {
                    return Err(Error::NoValue);
                }
            }
        }
        let Some(content) = &mapping.content else { return Ok(()) };
        let Some(name) = content.value.field() else { return Ok(()) };
        for current in lines.iter().enumerate().filter(|(_, line)| line.contains_key(&name)).map(|(current, _)| current)
        {
            self.open(content, Scope::Text { lines, current }, defaults, work)?;
        }
        Ok(())
    }

    /// Applies a rule. What is wrong with its value costs the payload no more than that value, unless it is required.
    fn apply(
        &mut self,
        (position, rule): (usize, &Rule),
        scope: Scope<'_>,
        defaults: &Defaults,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        let outcome = self.observe(rule, scope, defaults, work);
        let outcome = match outcome {
            Ok(Outcome::NoValue) if rule.required => Err(Error::NoValue),
            outcome => outcome,
        };
        let at = || format!("{}/observations/{position}", self.at);
        let property = self.mapping.model.properties().get(rule.property);
        if let Some(steps) = &mut self.steps {
            let outcome = outcome.clone().unwrap_or_else(Outcome::LeftOut);
            let property = property.map(|property| property.iri.clone()).unwrap_or_default();
            steps.push(Applied::new(at(), property, rule.value.selectors(), scope, outcome));
        }
        match outcome {
            Err(reason) if !rule.required && reason.is_of_one_value() => {
                if self.said.left_out.len() < OBSERVATIONS_MAX {
                    let property = property.map(|property| property.id).unwrap_or_default();
                    self.said.left_out.push(LeftOut { rule: at(), property, reason });
                }
                Ok(())
            }
            outcome => outcome.map(drop),
        }
    }

    fn observe(
        &mut self,
        rule: &Rule,
        scope: Scope<'_>,
        defaults: &Defaults,
        work: &mut Work<'_>,
    ) -> Result<Outcome, Error> {
        if let Some(when) = &rule.setting.when
            && !when.holds(scope, work)?
        {
            return Ok(Outcome::Condition);
        }
        let property = self.mapping.model.properties().get(rule.property).ok_or(Error::NoValue)?;
        let mut observation = match &rule.value {
            RuleValue::One(operand) => match operand.evaluate(scope, work)? {
                None => return Ok(Outcome::NoValue),
                Some(reading) => {
                    let reading = match property.kind {
                        ValueKind::Number => {
                            Reading::Number(rule.unit.convert(&property.unit, &reading, scope, work)?)
                        }
                        _ => reading,
                    };
                    observe(property, &reading, rule.exact)?
                }
            },
            RuleValue::Position { latitude, longitude } => {
                let (latitude, longitude) = (latitude.evaluate(scope, work)?, longitude.evaluate(scope, work)?);
                let (Some(latitude), Some(longitude)) = (latitude, longitude) else { return Ok(Outcome::NoValue) };
                let mut degrees = |reading: &Reading| match reading.degrees() {
                    Some(degrees) => Ok(degrees),
                    None => rule.unit.convert("deg", reading, scope, work),
                };
                let (latitude, longitude) = (degrees(&latitude)?, degrees(&longitude)?);
                observe_position(property, [&latitude, &longitude])?
            }
        };
        let setting = &rule.setting;
        observation.time_ms = match &setting.time {
            Some(time) => time.evaluate(scope, defaults.now_ms, work)?.unwrap_or(defaults.time_ms),
            None => defaults.time_ms,
        };
        let subjects = setting.subject.resolve(scope, &defaults.subjects, defaults.given, work)?;
        if self.said.observations.len().saturating_add(subjects.len()) > OBSERVATIONS_MAX {
            return Err(Error::limit(OBSERVATIONS, OBSERVATIONS_MAX));
        }
        for subject in &subjects {
            work.step()?;
            self.said.observations.push(Observation { subject: *subject, ..observation.clone() });
        }
        Ok(if self.steps.is_some() { Outcome::observed(&observation, subjects) } else { Outcome::Opened })
    }

    /// Reads what is inside a message. If it cannot be read, what the message itself says still counts.
    fn open(
        &mut self,
        content: &Content,
        scope: Scope<'_>,
        defaults: &Defaults,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        work.step()?;
        let before = self.said.observations.len();
        let opened = self.inside(content, scope, defaults, work);
        let opened = match opened {
            Ok(Outcome::NoValue) if content.required => Err(Error::NoValue),
            opened => opened,
        };
        let at = || format!("{}/content", self.at);
        if let Some(steps) = &mut self.steps {
            let outcome = opened.clone().unwrap_or_else(Outcome::LeftOut);
            steps.push(Applied::new(at(), String::new(), [&content.value].into_iter(), scope, outcome));
        }
        match opened {
            Err(reason) if !content.required && reason.is_of_one_value() => {
                // Of a payload that is refused nothing counts.
                self.said.observations.truncate(before);
                self.said.left_out.push(LeftOut { rule: at(), property: B256::ZERO, reason });
                Ok(())
            }
            opened => opened.map(drop),
        }
    }

    fn inside(
        &mut self,
        content: &Content,
        scope: Scope<'_>,
        defaults: &Defaults,
        work: &mut Work<'_>,
    ) -> Result<Outcome, Error> {
        let setting = &content.setting;
        if let Some(when) = &setting.when
            && !when.holds(scope, work)?
        {
            return Ok(Outcome::Condition);
        }
        let tree = match &content.value {
            Selector::Tree(path) => {
                scope.tree(path, work)?.filter(|value| matches!(value, Value::Array(_) | Value::Object(_)))
            }
            _ => None,
        };
        let reading = if tree.is_some() { None } else { scope.select(&content.value, work)? };
        let inside = match (tree, &reading) {
            (Some(tree), _) => Inside::Tree(tree),
            (None, Some(reading)) => Inside::Reading(reading),
            (None, None) => return Ok(Outcome::NoValue),
        };
        let time_ms = match &setting.time {
            Some(time) => time.evaluate(scope, defaults.now_ms, work)?.unwrap_or(defaults.time_ms),
            None => defaults.time_ms,
        };
        let subjects = setting.subject.resolve(scope, &defaults.subjects, defaults.given, work)?;
        let given = subjects.first().copied().unwrap_or(defaults.given);
        let defaults = Defaults { given, subjects, time_ms, now_ms: time_ms };
        let at = format!("{}/content/mapping", self.at);
        let mapping = &content.mapping;
        let steps = self.steps.as_deref_mut();
        let mut run = Run { mapping, at: &at, said: self.said, steps };
        match (inside, content.encoding, mapping.format) {
            (Inside::Tree(tree), Encoding::None, Format::Json | Format::Cbor | Format::MessagePack | Format::Xml) => {
                run.tree(tree, &defaults, work)?
            }
            (Inside::Tree(tree), Encoding::None, Format::SenmlJson) => {
                work.spend(prices::PARSE_BYTE, values(tree))?;
                run.records(&senml::resolve(tree, time_ms, work.meter())?, &defaults, work)?;
            }
            _ => {
                let port = content.port().map(|port| scope.select(port, work)).transpose()?.flatten();
                run.payload(&content.bytes(inside, port, work)?, &defaults, work)?;
            }
        }
        Ok(Outcome::Opened)
    }
}
