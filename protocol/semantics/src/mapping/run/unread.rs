//! Lists the registers that no rule reads. This happens only while a run is explained, and never in a block.
use super::MappingRun;
use crate::{
    binary::Scopes,
    json::DocumentValue,
    jsonpath::{Path, PathStep},
    mapping::{
        explain::Trace,
        operand::{Operand, OperandSource},
        rule::Rule,
        selector::{Scope, Selector},
    },
    meter::{Work, WorkCounter},
    number::Decimal,
    raw_value::RawValue,
    senml::{Measurement, Record},
    text::{self, Line},
};

/// The maximum number of names in the list.
const UNREAD_MAX: usize = 64;

fn address<T>(value: &T) -> usize {
    std::ptr::from_ref(value).addr()
}

impl MappingRun<'_> {
    /// Marks the sources of the value and the time of a rule whose condition holds.
    pub(super) fn mark_as_read(&mut self, rule: &Rule, scope: Scope<'_>) {
        let Some(trace) = &mut self.steps else { return };
        // The total of a session passes over all registers of a signed record, but takes only one of them.
        let is_signed = self.mapping.is_signed();
        let is_specific = |it: &&Operand| !is_signed || it.aggregate.as_ref().is_none_or(|it| it.over.is_none());
        rule.value.operands().filter(is_specific).for_each(|operand| trace.mark_operand(operand, scope));
        rule.setting.time.iter().flat_map(|time| time.selectors()).for_each(|selector| trace.mark(selector, scope));
    }

    /// Lists the unread parts of a payload, unless it is an envelope.
    fn list_unread(&mut self, list: impl FnOnce(&mut Trace)) {
        let Some(trace) = self.steps.as_deref_mut() else { return };
        if self.mapping.content.is_none() {
            list(trace);
        }
        trace.read.clear();
    }

    pub(super) fn list_unread_numbers(&mut self, root: &DocumentValue) {
        let is_meter = self.mapping.reads_counters();
        self.list_unread(|trace| trace.add_numbers(root, is_meter, &mut Path { relative: false, steps: Vec::new() }));
    }

    pub(super) fn list_unread_records(&mut self, pack: &[Record]) {
        let is_meter = self.mapping.reads_counters();
        self.list_unread(|trace| {
            for record in pack {
                let is_number = matches!(record.value, Some(Measurement::Number(_))) || record.sum.is_some();
                if is_number && !trace.read.contains(&address(record)) {
                    trace.add(record.name.clone());
                } else if is_meter && !is_number && record.value.is_none() {
                    trace.add(format!("{} (invalid)", record.name));
                }
            }
        });
    }

    /// Lists a meter's numbers in a scope that has ended. The fields that conditions test, such as an OBIS code, tell the
    /// entries of a list apart.
    pub(super) fn list_unread_fields(&mut self, scopes: &Scopes) {
        let mapping = self.mapping;
        self.list_unread(|trace| {
            let Some(layout) = mapping.layout.as_ref().filter(|_| mapping.reads_counters()) else { return };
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
    pub(super) fn list_unread_lines(&mut self, lines: &[Line], payload: &[u8]) {
        let mapping = self.mapping;
        self.list_unread(|trace| {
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
}

impl Trace {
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

    fn add_numbers(&mut self, value: &DocumentValue, is_meter: bool, at: &mut Path) {
        if self.unread.len() > UNREAD_MAX || self.read.contains(&address(value)) {
            return;
        }
        // Some meters quote their registers.
        let is_quoted = is_meter && value.as_text().is_some_and(|text| Decimal::parse(text.trim()).is_ok());
        if is_quoted || value.as_number().is_some() {
            self.add(at.to_string());
        }
        let elements = (0..).map(PathStep::Index).zip(value.as_array().unwrap_or_default());
        let members = value.as_object().into_iter().flatten();
        for (step, inner) in elements.chain(members.map(|(name, member)| (PathStep::Name(name.clone()), member))) {
            at.steps.push(step);
            self.add_numbers(inner, is_meter, at);
            at.steps.pop();
        }
    }

    fn add(&mut self, name: String) {
        if self.unread.len() <= UNREAD_MAX && !self.unread.contains(&name) {
            self.unread.push(if self.unread.len() < UNREAD_MAX { name } else { "...".to_owned() });
        }
    }
}
