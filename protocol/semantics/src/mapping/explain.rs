//! Rule-by-rule diagnostics for mapping authors.
use super::{
    DecodedPayload, Observation, TimeSource,
    selector::{RecordSelector, Scope, Selector},
};
use crate::{
    calendar::write_rfc3339,
    error::Error,
    json::{self, DocumentValue},
    jsonpath::{Path, PathStep},
    limits::{FUTURE_TOLERANCE_SECONDS, LIVE_SECONDS_MAX},
    meter::{Work, WorkCounter},
    raw_value::RawValue,
    senml::Record,
    text,
};
use alloy_primitives::B256;

/// The period after which the week number of GPS starts again, in seconds. It is 1,024 weeks.
const GPS_ROLLOVER_SECONDS: u64 = 619_315_200;
/// The amount by which an offset may differ from a multiple of that period, in seconds, because the message was delayed.
const GPS_DELAY_SECONDS_MAX: u64 = 86_400;

/// A trace of one run of a mapping.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// The result of decoding the payload.
    pub result: Result<DecodedPayload, Error>,
    /// Each application of a rule, in order.
    pub applied: Vec<RuleApplication>,
    /// The JSON pointers of the rules that were never applied, because the payload contained nothing that they select.
    pub unused: Vec<String>,
    /// The names of the registers and other numbers from which no rule takes a value. After 64 names, the list ends in `...`.
    pub unread: Vec<String>,
    /// A description of each property that keeps different numbers for one subject and time.
    pub conflicts: Vec<String>,
    /// The lead of the latest timestamp over the message's time. It is zero for business records, which may have any age,
    /// and for values that the mapping expects in advance, such as prices.
    pub clock_offset_seconds: i64,
}

impl Explanation {
    /// Describes the faults of the device's clock, the conflicts and the unread values, in one line each.
    pub fn warnings(&self) -> Vec<String> {
        let unread = (!self.unread.is_empty()).then(|| format!("no rule reads: {}", self.unread.join(", ")));
        let conflicts = self.conflicts.iter().map(|found| format!("conflict: {found}"));
        let lines = self.clock_warning().into_iter().chain(conflicts).chain(unread);
        lines.map(|line| line.replace(char::is_control, " ")).collect()
    }

    /// Returns whether a value has a substitute time, or was rejected because of its time.
    pub(super) fn has_time_faults(&self) -> bool {
        let is_rejected = |applied: &RuleApplication| {
            matches!(
                applied.outcome,
                RuleOutcome::ValueRejected(Error::TimeAhead { .. } | Error::TimeTooOld { .. } | Error::TimeNotFound)
            )
        };
        let mut observations = self.result.iter().flat_map(|decoded| &decoded.observations);
        observations.any(|it| it.time_source == TimeSource::Fallback) || self.applied.iter().any(is_rejected)
    }

    fn clock_warning(&self) -> Option<String> {
        match (self.describe_offset(), self.has_time_faults()) {
            (offset, false) => offset,
            (Some(offset), true) => Some(format!("no bill will count these readings: {offset}")),
            (None, true) => {
                Some("no bill will count a reading whose time is missing or implausible, as here".to_owned())
            }
        }
    }

    fn describe_offset(&self) -> Option<String> {
        let seconds = self.clock_offset_seconds.unsigned_abs();
        let is_fast = self.clock_offset_seconds > 0;
        let fix =
            |shift: i64| format!("to correct the clock, add {shift} to the `shift` of each `time` in the mapping");
        if seconds <= LIVE_SECONDS_MAX {
            let is_noticeable = is_fast && seconds > FUTURE_TOLERANCE_SECONDS;
            return is_noticeable.then(|| format!("the device's clock is {seconds} s fast"));
        }

        let correction = fix(self.clock_offset_seconds.saturating_neg());
        if is_fast {
            return Some(format!("the device's clock is {seconds} s fast; {correction}"));
        }

        // A receiver that has missed a rollover is otherwise exact, so the message's delay must not become part of the shift.
        let rollovers = seconds.saturating_add(LIVE_SECONDS_MAX) / GPS_ROLLOVER_SECONDS;
        let exact_seconds = rollovers.saturating_mul(GPS_ROLLOVER_SECONDS);
        if rollovers > 0 && seconds.abs_diff(exact_seconds) <= GPS_DELAY_SECONDS_MAX {
            let weeks = rollovers.saturating_mul(1_024);
            let correction = fix(exact_seconds.cast_signed());
            return Some(format!("the device's clock is {weeks} weeks slow, after a GPS week rollover; {correction}"));
        }
        Some(format!("the device's clock is {seconds} s slow, or the message is that old; {correction}"))
    }
}

/// One application of a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleApplication {
    /// The JSON pointer of the rule within the mapping. It ends in `/time` for a remark about times.
    pub rule: String,
    /// The IRI of the property. It is empty for a nested payload or a time.
    pub property: String,
    /// Each selector of the rule, with a description of the value that it selected.
    pub found: Vec<(String, String)>,
    /// Whether the payload lacks something that the rule selects.
    pub lacks_input: bool,
    /// The result of the application.
    pub outcome: RuleOutcome,
}

/// The result of applying a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuleOutcome {
    /// The rule produced an observation.
    Observed {
        /// The value and its unit, formatted for display.
        value: String,
        /// The observation time, as an RFC 3339 timestamp in UTC.
        time: String,
        /// The subjects of the observation.
        subjects: Vec<B256>,
    },
    /// A nested payload was decoded.
    ContentDecoded,
    /// The payload has no value for the rule.
    NoValue,
    /// The rule was skipped because its condition is false.
    ConditionFalse,
    /// The payload's timestamp was replaced by the message's time, for this reason. The rule's own outcome follows.
    TimeReplaced(Error),
    /// The payload has records with absolute times and others that are timed by the message. An aggregate never
    /// combines the two kinds.
    MixedTimes,
    /// The value was rejected.
    ValueRejected(Error),
}

impl RuleOutcome {
    pub(super) fn observed(observation: &Observation, subjects: Vec<B256>) -> Self {
        let value = observation.to_value("").get("value").map(json::write).unwrap_or_default();
        let value = format!("{value} {}", observation.unit).trim_end().to_owned();
        Self::Observed { value, time: write_rfc3339(observation.time_ms), subjects }
    }
}

impl RuleApplication {
    pub(super) fn new<'s>(
        rule: String,
        property: String,
        selectors: impl Iterator<Item = &'s Selector>,
        scope: Scope<'_>,
        outcome: RuleOutcome,
    ) -> Self {
        let mut found = Vec::new();
        let mut lacks_input = false;
        for selector in selectors {
            found.push((selector.to_string(), describe_selection(selector, scope)));
            lacks_input |= matches!(scope.select(selector, &mut Work::new(&mut WorkCounter::default())), Ok(None));
        }
        Self { rule, property, found, lacks_input, outcome }
    }
}

impl RuleApplication {
    /// Reports [`RuleOutcome::MixedTimes`] if it applies to `pack`, which the mapping at the pointer `at` has parsed.
    pub(super) fn mixed_times(at: &str, pack: &[Record]) -> Option<Self> {
        let example = |label: &str, is_relative: bool| {
            let record = pack.iter().find(|record| record.is_time_relative == is_relative)?;
            Some((label.to_owned(), record.name.clone()))
        };
        let found = vec![example("dated", false)?, example("undated", true)?];
        Some(Self {
            rule: format!("{at}/time"),
            property: String::new(),
            found,
            lacks_input: false,
            outcome: RuleOutcome::MixedTimes,
        })
    }

    /// Reports that no record matches the rule's selector.
    pub(super) fn without_record(rule: String, property: String, selector: &RecordSelector, pack: &[Record]) -> Self {
        let names = join_names(pack.iter().map(|record| record.name.as_str()));
        let describe_selection = if pack.is_empty() {
            "no records".to_owned()
        } else {
            format!("no matching record; available records: {names}")
        };
        let selector = Selector::Record(selector.clone()).to_string();
        Self {
            rule,
            property,
            found: vec![(selector, describe_selection)],
            lacks_input: true,
            outcome: RuleOutcome::NoValue,
        }
    }
}

impl RuleApplication {
    /// Reports that no line matches the rule's pattern.
    pub(super) fn without_line(rule: String, property: String, selector: &Selector, payload: &[u8]) -> Self {
        let text = text::decoded(payload);
        let first = text.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or_default();
        let describe_selection =
            format!("no matching line; the first line is {}", RawValue::Text(first.to_owned()).describe());
        Self {
            rule,
            property,
            found: vec![(selector.to_string(), describe_selection)],
            lacks_input: true,
            outcome: RuleOutcome::NoValue,
        }
    }
}

/// Describes the value that a selector selects.
fn describe_selection(selector: &Selector, scope: Scope<'_>) -> String {
    if let (Selector::Tree(path), Scope::Tree { root, current, .. }) = (selector, scope)
        && path.find(root, current).is_none()
    {
        return describe_missing(path, root, current);
    }
    match scope.select(selector, &mut Work::new(&mut WorkCounter::default())) {
        Ok(Some(raw_value)) => raw_value.describe(),
        Ok(None) => "nothing".to_owned(),
        Err(error) => error.to_string(),
    }
}

/// Describes where a path fails to resolve and what the document contains at that point.
fn describe_missing(path: &Path, root: &DocumentValue, current: &DocumentValue) -> String {
    let mut at = Path { relative: path.relative, steps: Vec::new() };
    let mut value = if path.relative { current } else { root };
    for step in &path.steps {
        let next = Path { relative: true, steps: vec![step.clone()] };
        match next.find(value, value) {
            Some(inner) => value = inner,
            None => break,
        }
        at.steps.push(step.clone());
    }
    let wanted = match path.steps.get(at.steps.len()) {
        Some(PathStep::Name(name)) => format!("no {} in {at}", json::quoted(name)),
        Some(PathStep::Index(index)) => format!("no element {index} in {at}"),
        Some(filter @ PathStep::Where { .. }) => {
            let filter = Path { relative: true, steps: vec![filter.clone()] };
            format!("no element of {at} matches {filter}")
        }
        None => "nothing".to_owned(),
    };
    match value {
        DocumentValue::Object(members) if !members.is_empty() => {
            format!("nothing: {wanted}; available members: {}", join_names(members.keys().map(String::as_str)))
        }
        DocumentValue::Array(elements) => format!("nothing: {wanted}, an array of {} elements", elements.len()),
        _ => format!("nothing: {wanted}"),
    }
}

fn join_names<'n>(mut names: impl Iterator<Item = &'n str>) -> String {
    let first: Vec<_> = names.by_ref().take(NAMES_MAX).collect();
    let more = if names.next().is_some() { ", ..." } else { "" };
    format!("{}{more}", first.join(", "))
}

/// The maximum number of names listed in a diagnostic.
const NAMES_MAX: usize = 20;
