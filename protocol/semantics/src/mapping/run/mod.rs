//! Applies a compiled mapping to a payload.
mod plain;
mod signed;

use super::{
    DecodedPayload, Format, Mapping, conflict,
    content::{Content, Encoding, NestedPayload},
    decoded::ValueRejected,
    event_time::{Clock, EventTime, TimePolicy, Timestamp},
    explain::{RuleApplication, RuleOutcome},
    observation::{Observation, observe, observe_position},
    parse,
    rule::{Rule, RuleValue},
    selector::{RecordSelector, Scope, Selector},
    setting::Setting,
    time::Time,
    trace::Trace,
    tree::{count_nodes, elements},
};
use crate::{
    abi, binary, epcis,
    error::{Error, OBSERVATIONS, STEPS},
    json::DocumentValue,
    meter::{Meter, Work},
    model::ValueKind,
    number::Rounding,
    protobuf,
    raw_value::RawValue,
    recovery::{Recovery, name_compression},
    senml::{self, Record},
    sparkplug,
    text::Line,
};
use alloy_primitives::B256;
use plain::Stop;
use signed::SignedRecord;
use std::collections::BTreeSet;

/// The subject and time that a rule uses unless it specifies its own.
#[derive(Clone)]
struct RuleDefaults {
    /// The subject that the caller passed in.
    given: B256,
    /// The subjects for rules that have no `subject`.
    subjects: Vec<B256>,
    /// The timestamp of the current record or event, in formats that define one.
    native_time: Option<Timestamp>,
    clock: Clock,
}

impl RuleDefaults {
    fn for_record(&self, record: &Record) -> Self {
        Self {
            native_time: Some(Timestamp { ms: record.time_ms, is_relative: record.is_time_relative }),
            ..self.clone()
        }
    }
}

/// Decodes a payload. If `steps` is given, each rule application is recorded in it.
pub(super) fn run(
    mapping: &Mapping,
    subject: B256,
    payload: &[u8],
    clock: Clock,
    meter: &mut dyn Meter,
    steps: Option<&mut Trace>,
) -> Result<DecodedPayload, Error> {
    let mut work = Work::within(mapping.limits(), meter);
    if payload.len() > work.limits.payload_bytes_max {
        return Err(Error::limit("bytes of a payload", work.limits.payload_bytes_max));
    }

    if mapping.is_plain && steps.is_none() {
        match plain::run(mapping, subject, payload, clock, &mut work) {
            Ok(observations) => {
                return without_conflicts(mapping, DecodedPayload { observations, ..Default::default() }, &mut work);
            }
            Err(Stop::Unpaid(error)) => return Err(*error),
            Err(Stop::Unusual) => work.start_over(),
        }
    }

    let defaults = RuleDefaults { given: subject, subjects: vec![subject], native_time: None, clock };
    let mut decoded = DecodedPayload::default();
    let mut signed = SignedRecord::default();
    let outcome = MappingRun { mapping, at: "", decoded: &mut decoded, signed: &mut signed, steps }
        .payload(payload, &defaults, &mut work);
    match outcome {
        // A device cannot send its message again in parts, so the values up to the limit count. A required rule that
        // was not reached might have invalidated them.
        Err(reason @ Error::LimitExceeded { what: STEPS | OBSERVATIONS, .. })
            if clock.enforces_tolerance && !decoded.observations.is_empty() && !has_requirements(mapping) =>
        {
            decoded.rejected.push(ValueRejected { rule: "/observations".to_owned(), property: B256::ZERO, reason });
        }
        outcome => outcome?,
    }
    let decoded = without_conflicts(mapping, decoded, &mut work)?;
    if mapping.is_signed() {
        return Ok(DecodedPayload { signed: Some(signed.finish(&decoded)?), ..decoded });
    }
    Ok(decoded)
}

/// Rejects conflicting counters. If values were rejected and none was accepted, it fails with the first reason.
fn without_conflicts(
    mapping: &Mapping,
    mut decoded: DecodedPayload,
    work: &mut Work<'_>,
) -> Result<DecodedPayload, Error> {
    conflict::reject_counters(mapping, &mut decoded, work)?;
    match decoded.rejected.first() {
        Some(first) if decoded.observations.is_empty() => Err(first.reason.clone()),
        _ => Ok(decoded),
    }
}

/// Returns whether a mapping has a required rule, a required nested payload or a signature, at any depth.
fn has_requirements(mapping: &Mapping) -> bool {
    let nested = mapping.content.as_ref();
    mapping.rules.iter().any(|rule| rule.required)
        || mapping.signature_rule.is_some()
        || nested.is_some_and(|content| content.required || has_requirements(&content.mapping))
}

/// Fails if a required rule or nested payload had nothing to apply to.
fn check_required(is_required: bool, found: bool) -> Result<(), Error> {
    if is_required && !found { Err(Error::NoValue) } else { Ok(()) }
}

struct MappingRun<'a> {
    mapping: &'a Mapping,
    /// The JSON pointer of the mapping within the top-level document.
    at: &'a str,
    decoded: &'a mut DecodedPayload,
    signed: &'a mut SignedRecord,
    steps: Option<&'a mut Trace>,
}

impl MappingRun<'_> {
    fn payload(&mut self, payload: &[u8], defaults: &RuleDefaults, work: &mut Work<'_>) -> Result<(), Error> {
        // A binary layout may start with any bytes, so they say nothing about the cause of an error.
        let is_binary = self.mapping.format == Format::Binary;
        let payload = &*self.mapping.checksum.verify(self.mapping.format, payload, work)?;
        let payload = self.signed_part(payload, work)?;
        let outcome = self.decode(payload, defaults, work);
        outcome.map_err(|error| if is_binary { error } else { name_compression(payload, error) })
    }

    /// Runs a decoder that tolerates flaws, and reports them. The payload fails with its flaw if it yields nothing.
    fn recovering(&mut self, decode: impl FnOnce(&mut Self, &mut Recovery) -> Result<(), Error>) -> Result<(), Error> {
        let observed = self.decoded.observations.len();
        let rejected = self.decoded.rejected.len();
        let mut recovery = Recovery::enabled();
        decode(self, &mut recovery)?;
        let is_empty = self.decoded.observations.len() == observed;
        match (recovery.loss, recovery.first) {
            (Some(loss), _) if is_empty => {
                // The loss replaces the rejections, except one that rejects a signed record as a whole.
                let mut reasons = self.decoded.rejected.split_off(rejected).into_iter().map(|known| known.reason);
                Err(reasons.find(|reason| self.signed.is_spoiled_by(reason)).unwrap_or(loss))
            }
            (None, Some(flaw)) if is_empty && self.decoded.rejected.len() == rejected => Err(flaw),
            (Some(reason), _) if self.decoded.rejected.iter().skip(rejected).all(|known| known.reason != reason) => {
                let rule = format!("{}/format", self.at);
                self.decoded.rejected.push(ValueRejected { rule, property: B256::ZERO, reason });
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn decode(&mut self, payload: &[u8], defaults: &RuleDefaults, work: &mut Work<'_>) -> Result<(), Error> {
        let mapping = self.mapping;
        let now_ms = defaults.clock.now.ms;
        work.spend(mapping.format.byte_price(work.prices), payload.len())?;
        match mapping.format {
            Format::Json | Format::Cbor | Format::MessagePack | Format::Xml => self.recovering(|run, recovery| {
                run.tree(&parse::tree(mapping.format, payload, recovery, work)?, defaults, work)
            }),
            Format::SenmlJson | Format::SenmlCbor | Format::MBus => self.recovering(|run, recovery| {
                let pack = parse::records(mapping.format, payload, now_ms, recovery, work)?;
                run.records(&pack, recovery, defaults, work)
            }),
            Format::Epcis => epcis::parse(payload)?.iter().try_for_each(|event| {
                work.step()?;
                work.spend(work.prices.number, event.what().len())?;
                let native_time = Some(Timestamp { ms: event.time_ms(), is_relative: false });
                let defaults = RuleDefaults { subjects: event.subjects(), native_time, ..defaults.clone() };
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
                self.read_sequence(Scope::Text { lines: &lines, current: 0 }, work)?;
                self.lines(&lines, payload, defaults, work)
            }
            Format::Sparkplug => self.recovering(|run, recovery| {
                let pack = sparkplug::parse(payload, now_ms, recovery, work)?;
                run.records(&pack, recovery, defaults, work)
            }),
            Format::Binary => {
                let layout = mapping.layout.as_ref().ok_or(Error::NoValue)?;
                let mut found_content = false;
                let mut on_scope = |scopes: &binary::Scopes, work: &mut Work<'_>| {
                    self.binary(scopes, &mut found_content, defaults, work)
                };
                let truncation = binary::run(layout, &mapping.inline, payload, &mut on_scope, work)?;
                let to_rejection =
                    |reason| ValueRejected { rule: format!("{}/layout", self.at), property: B256::ZERO, reason };
                self.decoded.rejected.extend(truncation.map(to_rejection));
                Ok(())
            }
        }
    }

    fn tree(&mut self, root: &DocumentValue, defaults: &RuleDefaults, work: &mut Work<'_>) -> Result<(), Error> {
        let mapping = self.mapping;
        let completed = mapping.inheritance.as_ref().map(|inheritance| inheritance.apply(root, work)).transpose()?;
        let root = completed.as_ref().unwrap_or(root);
        let whole = Scope::Tree { root, current: root, key: None };
        self.read_sequence(whole, work)?;
        for (position, rule) in mapping.rules.iter().enumerate() {
            work.step()?;
            let Some(each) = &rule.each else {
                self.apply(position, rule, whole, defaults, work)?;
                continue;
            };
            let list = whole.tree(each, work)?;
            let mut found = false;
            for (key, current) in elements(list, mapping.format).filter(|(_, current)| parse::is_readable(current)) {
                work.step()?;
                found = true;
                self.apply(position, rule, Scope::Tree { root, current, key }, defaults, work)?;
            }
            check_required(rule.required, found)?;
        }
        if let Some(trace) = &mut self.steps {
            trace.list_unread_numbers(self.mapping, root);
        }
        let Some(content) = &mapping.content else { return Ok(()) };
        let Some(each) = &content.each else {
            return self.apply_content(content, whole, defaults, work);
        };
        let list = whole.tree(each, work)?;
        let mut found = false;
        for (key, current) in elements(list, mapping.format).filter(|(_, current)| parse::is_readable(current)) {
            work.step()?;
            found = true;
            self.apply_content(content, Scope::Tree { root, current, key }, defaults, work)?;
        }
        check_required(content.required, found)
    }

    fn binary(
        &mut self,
        scopes: &binary::Scopes,
        found_content: &mut bool,
        defaults: &RuleDefaults,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        let mapping = self.mapping;
        self.read_sequence(Scope::Binary(scopes), work)?;
        let is_triggered = |fields: &[String]| match fields.is_empty() {
            true => scopes.is_outermost(),
            false => fields.iter().any(|field| scopes.read_here(field)),
        };
        for (position, rule) in mapping.rules.iter().enumerate() {
            work.step()?;
            work.spend(work.prices.parse_byte, rule.fields.len())?;
            // A required rule whose fields were never read is applied in the outermost scope, so that it fails there.
            if is_triggered(&rule.fields) || (rule.required && scopes.is_outermost() && !self.has_observed(rule)) {
                self.apply(position, rule, Scope::Binary(scopes), defaults, work)?;
            }
        }
        if let Some(trace) = &mut self.steps {
            trace.list_unread_fields(self.mapping, scopes);
        }
        let Some(content) = &mapping.content else { return Ok(()) };
        work.spend(work.prices.parse_byte, content.fields.len())?;
        let is_missing = content.required && scopes.is_outermost() && !*found_content;
        if is_triggered(&content.fields) || is_missing {
            *found_content = true;
            self.apply_content(content, Scope::Binary(scopes), defaults, work)
        } else {
            Ok(())
        }
    }

    fn has_observed(&self, rule: &Rule) -> bool {
        let id = self.mapping.model.properties().get(rule.property).map(|property| property.id);
        self.decoded.observations.iter().any(|observation| Some(observation.property) == id)
    }

    fn records(
        &mut self,
        pack: &[Record],
        recovery: &Recovery,
        defaults: &RuleDefaults,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        if let Some(steps) = &mut self.steps {
            steps.applied.extend(RuleApplication::mixed_times(self.at, pack));
        }
        if let Some(current) = pack.first() {
            self.read_sequence(Scope::Senml { pack, current, recovery }, work)?;
        }

        let mapping = self.mapping;
        for (position, rule) in mapping.rules.iter().enumerate() {
            work.step()?;
            let wanted: Vec<_> = rule.value.selectors().filter_map(Selector::record).collect();
            work.spend(work.prices.parse_byte, pack.len().max(1).saturating_mul(wanted.len().saturating_sub(1)))?;
            let has_match = |selector: &&RecordSelector| pack.iter().any(|record| selector.matches(record));
            // An expression may run with some variables missing, so use the first selector that matches any record.
            let first = wanted.first().copied().filter(|_| !rule.value.is_computed());
            let main = wanted.iter().copied().find(has_match).or(first);
            // An aggregate covers all records of one time, so a rule that it leads runs once for each time.
            let is_aggregated = main.is_some_and(|main| rule.value.operands().any(|operand| operand.aggregates(main)));

            let mut times = BTreeSet::new();
            let mut found = false;
            for current in pack {
                work.step()?;
                if main.is_some_and(|selector| !selector.matches(current))
                    || (is_aggregated && !times.insert((current.time_ms, current.is_time_relative)))
                {
                    continue;
                }
                found = true;
                self.apply(
                    position,
                    rule,
                    Scope::Senml { pack, current, recovery },
                    &defaults.for_record(current),
                    work,
                )?;
                if main.is_none() {
                    break;
                }
            }

            if !found && let (Some(steps), Some(selector)) = (&mut self.steps, main) {
                let property = mapping.model.properties().get(rule.property);
                let property = property.map(|property| property.iri.clone()).unwrap_or_default();
                steps.applied.push(RuleApplication::without_record(
                    format!("{}/observations/{position}", self.at),
                    property,
                    selector,
                    pack,
                ));
            }
            check_required(rule.required, found)?;
        }

        if let Some(trace) = &mut self.steps {
            trace.list_unread_records(self.mapping, pack);
        }

        let Some(content) = &mapping.content else { return Ok(()) };
        let Selector::Record(selector) = &content.value else { return check_required(content.required, false) };
        let mut found = false;
        for current in pack.iter().filter(|record| selector.matches(record)) {
            work.step()?;
            found = true;
            self.apply_content(content, Scope::Senml { pack, current, recovery }, &defaults.for_record(current), work)?;
        }
        check_required(content.required, found)
    }

    /// Applies each rule to every line that contains the first of the rule's fields that occurs in the payload.
    fn lines(
        &mut self,
        lines: &[Line],
        payload: &[u8],
        defaults: &RuleDefaults,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        let mapping = self.mapping;
        for (position, rule) in mapping.rules.iter().enumerate() {
            work.step()?;
            let wanted = rule.value.selectors().filter_map(Selector::field);
            let wanted: Vec<_> = wanted.chain(rule.fields.iter().cloned()).collect();
            work.spend(work.prices.parse_byte, lines.len().max(1).saturating_mul(wanted.len()))?;
            let main = wanted.iter().find(|name| lines.iter().any(|line| line.contains_key(*name)));

            for (current, line) in lines.iter().enumerate() {
                work.step()?;
                if main.is_some_and(|name| line.contains_key(name)) || (wanted.is_empty() && current == 0) {
                    self.apply(position, rule, Scope::Text { lines, current }, defaults, work)?;
                }
            }

            if main.is_none() && !wanted.is_empty() {
                if let (Some(steps), Some(selector)) = (&mut self.steps, rule.value.selectors().next()) {
                    let property = mapping.model.properties().get(rule.property);
                    let property = property.map(|property| property.iri.clone()).unwrap_or_default();
                    let rule = format!("{}/observations/{position}", self.at);
                    steps.applied.push(RuleApplication::without_line(rule, property, selector, payload));
                }
                if rule.required {
                    return Err(Error::NoValue);
                }
            }
        }

        if let Some(trace) = &mut self.steps {
            trace.list_unread_lines(self.mapping, lines, payload);
        }

        let Some(content) = &mapping.content else { return Ok(()) };
        let Some(name) = content.value.field() else { return check_required(content.required, false) };
        let mut found = false;
        for current in lines.iter().enumerate().filter(|(_, line)| line.contains_key(&name)).map(|(current, _)| current)
        {
            found = true;
            self.apply_content(content, Scope::Text { lines, current }, defaults, work)?;
        }
        check_required(content.required, found)
    }

    /// Applies a rule. An invalid value is recorded as rejected and does not fail the payload, unless the rule is
    /// required.
    fn apply(
        &mut self,
        position: usize,
        rule: &Rule,
        scope: Scope<'_>,
        defaults: &RuleDefaults,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        work.now_ms = defaults.clock.now.ms;
        let outcome = self.observe(rule, scope, defaults, work);
        let outcome = match outcome {
            Ok(RuleOutcome::NoValue) if rule.required => Err(Error::NoValue),
            outcome => outcome,
        };
        let at = || format!("{}/observations/{position}", self.at);
        let property = self.mapping.model.properties().get(rule.property);
        if let Some(steps) = &mut self.steps {
            let outcome = outcome.clone().unwrap_or_else(RuleOutcome::ValueRejected);
            let property = property.map(|property| property.iri.clone()).unwrap_or_default();
            steps.applied.push(RuleApplication::new(at(), property, rule.value.selectors(), scope, outcome));
        }
        match outcome {
            Err(reason) if !rule.required && reason.affects_one_value() => {
                // The envelope of a signed record does not count, because the sender could fill the list from it.
                let listed = self.decoded.rejected.len().saturating_sub(self.signed.envelope_rejections);
                if listed < self.mapping.limits().observations_max || self.signed.is_spoiled_by(&reason) {
                    let property = property.map(|property| property.id).unwrap_or_default();
                    self.decoded.rejected.push(ValueRejected { rule: at(), property, reason });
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
        defaults: &RuleDefaults,
        work: &mut Work<'_>,
    ) -> Result<RuleOutcome, Error> {
        if let Some(when) = &rule.setting.when
            && !when.holds(scope, work)?
        {
            return Ok(RuleOutcome::ConditionFalse);
        }
        if let Some(trace) = &mut self.steps {
            trace.mark_as_read(self.mapping, rule, scope);
        }

        let property = self.mapping.model.properties().get(rule.property).ok_or(Error::NoValue)?;
        let mut observation = match &rule.value {
            RuleValue::One(operand) => match operand.evaluate(scope, work)? {
                None => return Ok(RuleOutcome::NoValue),
                Some(raw_value) => {
                    let raw_value = match property.kind {
                        ValueKind::Number => {
                            RawValue::Number(rule.unit.convert(&property.unit, &raw_value, scope, work)?)
                        }
                        _ => raw_value,
                    };
                    observe(property, &raw_value, rule.exact, work)?
                }
            },
            RuleValue::Position { latitude, longitude } => {
                let values = (latitude.evaluate(scope, work)?, longitude.evaluate(scope, work)?);
                let (Some(north), Some(east)) = values else { return Ok(RuleOutcome::NoValue) };
                let latitude = rule.unit.degrees(latitude, &north, self.mapping.format, scope, work)?;
                let longitude = rule.unit.degrees(longitude, &east, self.mapping.format, scope, work)?;
                observe_position(property, [&latitude, &longitude])?
            }
        };

        let setting = &rule.setting;
        let time = self.time(setting, scope, defaults, work)?;
        observation.time_ms = time.ms;
        observation.time_source = time.source;

        let subjects = setting.subject.resolve(scope, &defaults.subjects, defaults.given, work)?;
        if self.decoded.observations.len().saturating_add(subjects.len()) > work.limits.observations_max {
            return Err(Error::limit(OBSERVATIONS, work.limits.observations_max));
        }
        for subject in &subjects {
            work.step()?;
            self.decoded.observations.push(Observation { subject: *subject, ..observation.clone() });
        }

        // Only a trace reads the outcome, so a run without one skips the formatting.
        Ok(if self.steps.is_some() {
            RuleOutcome::observed(&observation, subjects)
        } else {
            RuleOutcome::ContentDecoded
        })
    }

    /// Determines the time of a rule or nested payload, and records why the payload's timestamp was replaced.
    fn time(
        &mut self,
        setting: &Setting,
        scope: Scope<'_>,
        defaults: &RuleDefaults,
        work: &mut Work<'_>,
    ) -> Result<EventTime, Error> {
        let native = Time::Native(TimePolicy::default_for(self.mapping.format));
        let time = setting.time.as_deref().unwrap_or(&native);
        let resolved = time.resolve(scope, defaults.native_time, defaults.clock, work)?;
        if let (Some(steps), Some(fault)) = (&mut self.steps, resolved.fault) {
            let at = format!("{}/time", self.at);
            let outcome = RuleOutcome::TimeReplaced(fault);
            steps.applied.push(RuleApplication::new(at, String::new(), time.selectors().into_iter(), scope, outcome));
        }
        Ok(resolved.time)
    }

    /// Decodes a nested payload. If that fails and the content is not required, the envelope's own observations are
    /// kept.
    fn apply_content(
        &mut self,
        content: &Content,
        scope: Scope<'_>,
        defaults: &RuleDefaults,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        work.step()?;
        let before = self.decoded.observations.len();
        work.now_ms = defaults.clock.now.ms;
        let outcome = self.decode_content(content, scope, defaults, work);
        let outcome = match outcome {
            Ok(RuleOutcome::NoValue) if content.required => Err(Error::NoValue),
            outcome => outcome,
        };
        let at = || format!("{}/content", self.at);
        if let Some(steps) = &mut self.steps {
            // A nested payload that failed has left its marks behind.
            steps.read.clear();
            let outcome = outcome.clone().unwrap_or_else(RuleOutcome::ValueRejected);
            steps.applied.push(RuleApplication::new(at(), String::new(), [&content.value].into_iter(), scope, outcome));
        }
        match outcome {
            Err(reason) if !content.required && reason.affects_one_value() => {
                // Discard any observations from the rejected nested payload.
                self.decoded.observations.truncate(before);
                self.decoded.rejected.push(ValueRejected { rule: at(), property: B256::ZERO, reason });
                Ok(())
            }
            outcome => outcome.map(drop),
        }
    }

    fn decode_content(
        &mut self,
        content: &Content,
        scope: Scope<'_>,
        defaults: &RuleDefaults,
        work: &mut Work<'_>,
    ) -> Result<RuleOutcome, Error> {
        let setting = &content.setting;
        if let Some(when) = &setting.when
            && !when.holds(scope, work)?
        {
            return Ok(RuleOutcome::ConditionFalse);
        }

        // An array or object is passed on as a tree, so that the inner mapping may not have to parse it again.
        let tree = match &content.value {
            Selector::Tree(path) => scope
                .tree(path, work)?
                .filter(|value| matches!(value, DocumentValue::Array(_) | DocumentValue::Object(_))),
            _ => None,
        };
        let raw_value = if tree.is_some() { None } else { scope.select(&content.value, work)? };
        let decode_content = match (tree, &raw_value) {
            (Some(tree), _) => NestedPayload::Tree(tree),
            (None, Some(raw_value)) => NestedPayload::RawValue(raw_value),
            (None, None) => return Ok(RuleOutcome::NoValue),
        };

        // The envelope's time and subjects become the defaults of the inner mapping.
        let now = self.time(setting, scope, defaults, work)?;
        let subjects = setting.subject.resolve(scope, &defaults.subjects, defaults.given, work)?;
        let given = subjects.first().copied().unwrap_or(defaults.given);
        let defaults = RuleDefaults { given, subjects, native_time: None, clock: Clock { now, ..defaults.clock } };

        let at = format!("{}/content/mapping", self.at);
        let mapping = &content.mapping;
        let steps = self.steps.as_deref_mut();
        let mut run = MappingRun { mapping, at: &at, decoded: self.decoded, signed: self.signed, steps };

        match (decode_content, content.encoding, mapping.format) {
            (NestedPayload::Tree(_), Encoding::None, _) if mapping.signature_rule.is_some() => {
                return Err(Error::payload(0, "a signed record must be a string or bytes"));
            }
            (
                NestedPayload::Tree(tree),
                Encoding::None,
                Format::Json | Format::Cbor | Format::MessagePack | Format::Xml,
            ) => run.tree(tree, &defaults, work)?,
            (NestedPayload::Tree(tree), Encoding::None, Format::SenmlJson) => {
                work.spend(work.prices.parse_byte, count_nodes(tree))?;
                run.recovering(|run, recovery| {
                    let pack = senml::resolve_with(tree, now.ms, recovery, work.meter())?;
                    run.records(&pack, recovery, &defaults, work)
                })?;
            }
            _ => {
                let port = content.port().map(|port| scope.select(port, work)).transpose()?.flatten();
                run.payload(&content.bytes(decode_content, port, work)?, &defaults, work)?;
            }
        }
        Ok(RuleOutcome::ContentDecoded)
    }

    /// Returns the part of a payload that the rules may read.
    fn signed_part<'p>(&mut self, payload: &'p [u8], work: &mut Work<'_>) -> Result<&'p [u8], Error> {
        let Some(rule) = &self.mapping.signature_rule else { return Ok(payload) };
        if self.signed.parts.is_some() {
            return Err(Error::payload(0, "a message may contain only one signed record"));
        }
        let (signed, signature) = rule.split(payload, work)?;
        self.signed.parts = Some((signed.to_vec(), signature));
        self.signed.envelope_rejections = self.decoded.rejected.len();
        Ok(signed)
    }

    /// Reads the record's sequence number, if the mapping selects one and it has not been found yet.
    fn read_sequence(&mut self, scope: Scope<'_>, work: &mut Work<'_>) -> Result<(), Error> {
        if let (Some(operand), None) = (&self.mapping.sequence, self.signed.sequence) {
            let number = operand.number(RawValue::number, scope, work)?;
            self.signed.sequence = number.and_then(|number| number.to_scaled(0, Rounding::Exact).ok()?.try_into().ok());
        }
        Ok(())
    }
}
