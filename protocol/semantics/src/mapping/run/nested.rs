//! Applies the inner mapping of an envelope to its nested payload.
use super::{MappingRun, RuleDefaults};
use crate::{
    error::Error,
    json::DocumentValue,
    mapping::{
        Format,
        content::{Content, Encoding, NestedPayload},
        decoded::ValueRejected,
        event_time::Clock,
        explain::{RuleApplication, RuleOutcome},
        selector::{Scope, Selector},
        tree::count_nodes,
    },
    meter::Work,
    senml,
};
use alloy_primitives::B256;

impl MappingRun<'_> {
    /// Decodes a nested payload. If that fails and the content is not required, the envelope's own observations are
    /// kept.
    pub(super) fn apply_content(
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
                    run.records(&senml::resolve_with(tree, now.ms, recovery, work.meter())?, &defaults, work)
                })?;
            }
            _ => {
                let port = content.port().map(|port| scope.select(port, work)).transpose()?.flatten();
                run.payload(&content.bytes(decode_content, port, work)?, &defaults, work)?;
            }
        }
        Ok(RuleOutcome::ContentDecoded)
    }
}
