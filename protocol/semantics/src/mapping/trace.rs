//! [`Trace`]: records a run, and lists the values that no rule reads. This happens only while a run is explained,
//! and never in a block.
use super::{
    Mapping,
    explain::RuleApplication,
    operand::{Operand, OperandSource},
    rule::Rule,
    selector::{Scope, Selector},
    subject::Subject,
};
use crate::{
    binary::Scopes,
    json::DocumentValue,
    jsonpath::{Path, PathStep},
    meter::{Work, WorkCounter},
    number::Decimal,
    raw_value::RawValue,
    senml::{Measurement, Record},
    text::{self, Line},
};
use std::collections::BTreeSet;

/// The maximum number of names in the list.
const UNREAD_MAX: usize = 64;

fn address<T>(value: &T) -> usize {
    std::ptr::from_ref(value).addr()
}

/// The findings of a run that is being explained.
#[derive(Default)]
pub(super) struct Trace {
    pub(super) applied: Vec<RuleApplication>,
    pub(super) unread: Vec<String>,
    /// The addresses of the values, records or lines of the current payload that rules have read.
    pub(super) read: BTreeSet<usize>,
    /// The names of the binary fields that rules have read, until their scope ends.
    read_fields: BTreeSet<String>,
}

impl Trace {
    /// Marks the sources of the value, the time and the subject of a rule whose condition holds.
    pub(super) fn mark_as_read(&mut self, mapping: &Mapping, rule: &Rule, scope: Scope<'_>) {
        // A total passes over all registers of a list, but takes only some. The rules for single registers tell which.
        let has_rules = |list: &Path| mapping.rules.iter().any(|other| other.each.as_ref() == Some(list));
        let is_specific = |it: &&Operand| !it.aggregate.as_ref().and_then(|it| it.over.as_ref()).is_some_and(has_rules);
        rule.value.operands().filter(is_specific).for_each(|operand| self.mark_operand(operand, scope));
        rule.setting.time.iter().flat_map(|time| time.selectors()).for_each(|selector| self.mark(selector, scope));
        if let Subject::Named(operand) | Subject::Part(operand) | Subject::Eui(operand) = &*rule.setting.subject {
            self.mark_operand(operand, scope);
        }
    }

    /// Lists the unread parts of a payload, unless it is an envelope.
    fn list_unread(&mut self, mapping: &Mapping, list: impl FnOnce(&mut Self)) {
        if mapping.content.is_none() {
            list(self);
        }
        self.read.clear();
    }

    pub(super) fn list_unread_numbers(&mut self, mapping: &Mapping, root: &DocumentValue) {
        self.list_unread(mapping, |trace| trace.add_numbers(root, &mut Path { relative: false, steps: Vec::new() }));
    }

    pub(super) fn list_unread_records(&mut self, mapping: &Mapping, pack: &[Record]) {
        self.list_unread(mapping, |trace| {
            for record in pack {
                let is_number = matches!(record.value, Some(Measurement::Number(_))) || record.sum.is_some();
                if is_number && !trace.read.contains(&address(record)) {
                    trace.add(record.name.clone());
                } else if !is_number && record.value.is_none() {
                    trace.add(format!("{} (invalid)", record.name));
                }
            }
        });
    }

    /// Lists the numbers in a scope that has ended. The fields that conditions test, such as an OBIS code, tell the
    /// entries of a list apart.
    pub(super) fn list_unread_fields(&mut self, mapping: &Mapping, scopes: &Scopes) {
        self.list_unread(mapping, |trace| {
            let Some(layout) = &mapping.layout else { return };
            let mut tested = Vec::new();
            mapping
                .rules
                .iter()
                .filter_map(|rule| rule.setting.when.as_ref())
                .for_each(|when| when.fields(&mut tested));
            let keys = scopes.values_here().filter(|(name, _)| !scopes.is_outermost() && tested.contains(name));
            let keys = Vec::from_iter(keys.map(|(name, value)| format!(" ({name} is {})", value.describe()))).concat();
            for (name, value) in scopes.values_here() {
                let is_read = trace.read_fields.remove(name) || tested.contains(name) || layout.depends_on(name);
                if !is_read && matches!(value, RawValue::Number(_)) && name != "port" {
                    trace.add(format!("{name}{keys}"));
                }
            }
        });
    }

    /// Lists the lines that have an address and a unit, as in `1-0:1.8.3(000300.000*kWh)` (IEC 62056-21).
    pub(super) fn list_unread_lines(&mut self, mapping: &Mapping, lines: &[Line], payload: &[u8]) {
        self.list_unread(mapping, |trace| {
            let mut matched = lines.iter();
            for text in text::decoded(payload).split(['\n', '\r']) {
                let found = mapping.lines.read(text.as_bytes(), &mut Work::new(&mut WorkCounter::default()));
                let line = if found.is_ok_and(|found| !found.is_empty()) { matched.next() } else { None };
                if let Some((name, values)) = text.split_once('(')
                    && (values.contains('*') || values.contains("(m3)") || values.contains("(GJ)"))
                    && line.is_none_or(|line| !trace.read.contains(&address(line)))
                {
                    trace.add(name.trim().to_owned());
                }
            }
        });
    }

    fn mark_operand(&mut self, operand: &Operand, scope: Scope<'_>) {
        match (operand.aggregate.as_ref().and_then(|aggregate| aggregate.over.as_ref()), &operand.source) {
            (Some(over), _) => self.mark(&Selector::Tree(over.clone()), scope),
            (None, OperandSource::Select(selector)) => self.mark(selector, scope),
            (None, OperandSource::Compute { inputs, .. }) => {
                inputs.iter().for_each(|input| self.mark_operand(input, scope));
            }
            (None, OperandSource::Constant(_) | OperandSource::Now) => {}
        }
        if let (Some(_), OperandSource::Select(Selector::Record(selector)), Scope::Senml { pack, .. }) =
            (&operand.aggregate, &operand.source, scope)
        {
            self.read.extend(pack.iter().filter(|record| selector.matches(record)).map(address));
        }
    }

    fn mark(&mut self, selector: &Selector, scope: Scope<'_>) {
        if matches!(scope, Scope::Binary(_)) {
            self.read_fields.extend(selector.field());
        }
        self.read.extend(match (selector, scope) {
            (Selector::Tree(path), Scope::Tree { root, current, .. }) => path.find(root, current).map(address),
            (Selector::Record(selector), _) => {
                scope.record(selector, &mut Work::new(&mut WorkCounter::default())).ok().flatten().map(address)
            }
            (Selector::Field(name), Scope::Text { lines, current }) => {
                text::nearest_first(lines, current).find(|line| line.contains_key(name)).map(address)
            }
            _ => None,
        });
    }

    fn add_numbers(&mut self, value: &DocumentValue, at: &mut Path) {
        if self.unread.len() > UNREAD_MAX || self.read.contains(&address(value)) {
            return;
        }
        // Some devices quote their numbers.
        let is_quoted = value.as_text().is_some_and(|text| Decimal::parse(text.trim()).is_ok());
        if is_quoted || value.as_number().is_some() {
            self.add(at.to_string());
        }
        let elements = (0..).map(PathStep::Index).zip(value.as_array().unwrap_or_default());
        let members = value.as_object().into_iter().flatten();
        for (step, inner) in elements.chain(members.map(|(name, member)| (PathStep::Name(name.clone()), member))) {
            at.steps.push(step);
            self.add_numbers(inner, at);
            at.steps.pop();
        }
    }

    fn add(&mut self, name: String) {
        if self.unread.len() <= UNREAD_MAX && !self.unread.contains(&name) {
            self.unread.push(if self.unread.len() < UNREAD_MAX { name } else { "...".to_owned() });
        }
    }
}
