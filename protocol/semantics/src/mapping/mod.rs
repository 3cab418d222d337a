//! Mappings, which decode payloads of one format into the properties of a model.
//!
//! ```text
//!  document ──compile──► rules ─┐            each rule: select ─ absent? ─ enum ─ scale, add ─ unit ─► observation
//!                               ├─ run ────────►  when, time, subject
//!  payload ──parse by format────┘  write      ◄── the same rules, inverted
//!     └─ an envelope: its nested payload is extracted and decoded by the inner mapping
//! ```
//!
//! The mapping language is described in `docs/reference/mappings.md`.
mod aggregate;
mod carrier;
mod checksum;
mod compile;
mod condition;
mod conflict;
mod content;
mod continuation;
mod decoded;
mod document;
mod event_time;
mod explain;
mod inherit;
mod observation;
mod operand;
mod parse;
mod rule;
mod run;
mod selector;
mod setting;
mod signed;
mod subject;
mod table;
mod time;
mod trace;
mod tree;
mod unit;
mod write;

pub use decoded::{DecodedPayload, ValueRejected};
pub(crate) use document::Members;
pub(crate) use event_time::Timestamp;
pub use event_time::{EventTime, TimeSource};
pub use explain::{Explanation, RuleApplication, RuleOutcome};
pub use observation::Observation;
pub use signed::SignedPart;

use crate::{
    abi::Signature,
    binary::{Field, Layout},
    error::Error,
    meter::{Meter, PrivateMeter, Work, WorkCounter},
    model::{Property, SemanticModel},
    protobuf::Schema,
    text::LinePatterns,
};
use alloy_primitives::B256;
use checksum::Checksum;
use content::Content;
use event_time::{Clock, TimePolicy};
use inherit::Inheritance;
use operand::Operand;
use pervade_rules::{MappingLimits, Rules, WorkPrices};
use rule::Rule;
use signed::SignatureRule;
use std::collections::BTreeSet;
use trace::Trace;

/// The format of a payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// JSON.
    Json,
    /// CBOR.
    Cbor,
    /// SenML in JSON.
    SenmlJson,
    /// SenML in CBOR.
    SenmlCbor,
    /// A binary layout of bit fields.
    Binary,
    /// EPCIS events in JSON-LD or XML.
    Epcis,
    /// An event log of a contract.
    AbiEvent,
    /// The calldata of a contract call.
    AbiCall,
    /// Protocol Buffers, decoded with a schema that the mapping contains.
    Protobuf,
    /// Sparkplug B.
    Sparkplug,
    /// Lines of text.
    Text,
    /// MessagePack.
    MessagePack,
    /// XML.
    Xml,
    /// M-Bus telegrams.
    MBus,
}

impl Format {
    /// Returns the cost of parsing one payload byte, in work units.
    pub(crate) const fn byte_price(self, prices: &WorkPrices) -> u64 {
        match self {
            Self::Cbor
            | Self::SenmlCbor
            | Self::Protobuf
            | Self::Sparkplug
            | Self::MessagePack
            | Self::Xml
            | Self::MBus
            | Self::Epcis => prices.parse_cbor_byte,
            Self::Json | Self::SenmlJson => prices.parse_byte,
            Self::Binary | Self::AbiEvent | Self::AbiCall | Self::Text => prices.scan_byte,
        }
    }

    /// Returns whether a payload is a list of named records.
    pub(crate) const fn has_records(self) -> bool {
        matches!(self, Self::SenmlJson | Self::SenmlCbor | Self::Sparkplug | Self::MBus)
    }

    /// Returns whether payloads are business records, which do not depend on a device's clock and may be of any age.
    pub(crate) const fn has_business_records(self) -> bool {
        matches!(self, Self::Epcis | Self::AbiEvent | Self::AbiCall)
    }

    /// All formats, in the order of the ABI enum.
    pub const ALL: [Self; 14] = [
        Self::Json,
        Self::Cbor,
        Self::SenmlJson,
        Self::SenmlCbor,
        Self::Binary,
        Self::Epcis,
        Self::AbiEvent,
        Self::AbiCall,
        Self::Protobuf,
        Self::Sparkplug,
        Self::Text,
        Self::MessagePack,
        Self::Xml,
        Self::MBus,
    ];

    /// Returns the format's name in mapping documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Json => "Json",
            Self::Cbor => "Cbor",
            Self::SenmlJson => "SenmlJson",
            Self::SenmlCbor => "SenmlCbor",
            Self::Binary => "Binary",
            Self::Epcis => "Epcis",
            Self::AbiEvent => "AbiEvent",
            Self::AbiCall => "AbiCall",
            Self::Protobuf => "Protobuf",
            Self::Sparkplug => "Sparkplug",
            Self::Text => "Text",
            Self::MessagePack => "MessagePack",
            Self::Xml => "Xml",
            Self::MBus => "MBus",
        }
    }

    /// Returns the format with the given name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.name() == name)
    }
}

/// A compiled mapping.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mapping {
    /// The rules of the protocol version that defined the mapping.
    protocol: &'static Rules,
    memory_bytes: usize,
    /// Whether ordinary payloads can take the shortcut of `run/plain`.
    is_plain: bool,
    checksum: Checksum,
    /// The location of a meter's own signature.
    signature_rule: Option<SignatureRule>,
    /// The number that identifies a signed record.
    sequence: Option<Operand>,
    /// The JSON pointer of the first expression that reads `now`, apart from those of nested mappings.
    now_at: Option<String>,
    inheritance: Option<Inheritance>,
    format: Format,
    model: SemanticModel,
    rules: Vec<Rule>,
    /// The layout, for binary payloads.
    layout: Option<Layout>,
    /// The binary fields that are defined inline in rules. Each is named `@` followed by its index.
    inline: Vec<Field>,
    /// The signature, for events and calls.
    signature: Option<Signature>,
    /// The schema, for Protocol Buffers.
    schema: Option<Schema>,
    /// The line patterns, for text.
    lines: LinePatterns,
    /// The nested payload, for envelopes.
    content: Option<Box<Content>>,
}

impl Mapping {
    /// Validates and compiles a mapping document.
    ///
    /// # Errors
    /// Returns [`Error::InvalidMapping`] with the location and a description of the first problem, or an error if a
    /// limit is exceeded.
    pub fn compile(model: &SemanticModel, format: Format, program: &[u8]) -> Result<Self, Error> {
        Self::compile_with(model, format, program, Rules::LATEST)
    }

    /// Compiles a mapping as a particular protocol version does. The mapping keeps the limits of that version.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::compile`].
    pub fn compile_with(
        model: &SemanticModel,
        format: Format,
        program: &[u8],
        rules: &'static Rules,
    ) -> Result<Self, Error> {
        compile::compile(model, format, program, rules)
    }

    /// Returns the limits of the protocol version that defined the mapping.
    pub fn limits(&self) -> &'static MappingLimits {
        &self.protocol.mapping
    }

    /// Returns an upper bound on the memory of the mapping, in bytes. Ordinary mappings take far less.
    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Returns whether the mapping decodes records that a meter signs.
    pub fn is_signed(&self) -> bool {
        self.layers().any(|mapping| mapping.signature_rule.is_some())
    }

    /// Returns the mapping and those that are nested in it, from the outside in.
    fn layers(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |mapping| mapping.content.as_ref().map(|content| &content.mapping))
    }

    /// Returns the format of the payloads that the mapping decodes.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Returns the model that the mapping targets.
    pub fn model(&self) -> &SemanticModel {
        &self.model
    }

    /// Returns the property of each rule, including the rules of nested mappings.
    pub fn properties(&self) -> impl Iterator<Item = &Property> {
        self.layers().flat_map(|layer| &layer.rules).filter_map(|rule| self.model.properties().get(rule.property))
    }

    /// Returns whether the payload identifies the subject of every observation.
    pub fn reads_subjects(&self) -> bool {
        let is_identified = |content: &Content| content.setting.subject.is_read() || content.mapping.reads_subjects();
        self.format == Format::Epcis
            || (self.rules.iter().all(|rule| rule.setting.subject.is_read())
                && self.content.as_deref().is_none_or(is_identified))
    }

    /// Returns the signature of the event or function, for ABI mappings.
    pub fn signature(&self) -> Option<&Signature> {
        self.signature.as_ref()
    }

    /// Returns whether the mapping expects the LoRaWAN port as the first payload byte.
    pub fn expects_port(&self) -> bool {
        self.layout.as_ref().is_some_and(|layout| layout.port)
    }

    /// Decodes a payload into observations. An invalid value is rejected without affecting the others.
    ///
    /// `subject` and `now_ms` (Unix milliseconds) are the default subject and time. The mapping can override both with
    /// values from the payload. Timestamps are not checked for plausibility, which is the job of [`Self::read_message`].
    ///
    /// # Errors
    /// Returns an error if the payload is malformed, a required value is missing or invalid, a limit is exceeded, or
    /// the meter is exhausted. If values were rejected and none was accepted, returns the reason for the first
    /// rejection.
    pub fn read(
        &self,
        subject: B256,
        payload: &[u8],
        now_ms: u64,
        meter: &mut dyn Meter,
    ) -> Result<DecodedPayload, Error> {
        let clock = Clock { now: EventTime::message(now_ms), enforces_tolerance: false };
        run::run(self, subject, payload, clock, meter, None)
    }

    /// Decodes the payload of a thing's message like [`Self::read`], and checks its timestamps against `message_time`.
    /// If the payload exceeds the limit on steps or observations, the observations up to that limit are returned.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::read`].
    pub fn read_message(
        &self,
        subject: B256,
        payload: &[u8],
        message_time: EventTime,
        meter: &mut dyn Meter,
    ) -> Result<DecodedPayload, Error> {
        run::run(self, subject, payload, Clock { now: message_time, enforces_tolerance: true }, meter, None)
    }

    /// Decodes the payload of a private message like [`Self::read_message`], with a budget in proportion to its size.
    ///
    /// Stored messages are decoded again for each bill and proof. The prices and the budget are therefore those of the
    /// version that defined the mapping, whichever version the chain has by then.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::read`].
    pub fn read_private(
        &self,
        subject: B256,
        payload: &[u8],
        message_time: EventTime,
    ) -> Result<DecodedPayload, Error> {
        self.read_message(subject, payload, message_time, &mut PrivateMeter::new(self.protocol, payload))
    }

    /// Checks a timestamp that [`Self::read`] returned for `property` against the time of its message, and returns the
    /// time to use. The tolerance is that of the property's first rule.
    ///
    /// # Errors
    /// Returns [`Error::TimeTooOld`] or [`Error::TimeAhead`] if the mapping rejects the timestamp.
    pub fn check_time(&self, property: B256, time_ms: u64, message_time: EventTime) -> Result<EventTime, Error> {
        let policy = self.model.properties().iter().position(|known| known.id == property);
        let policy = policy.and_then(|property| self.time_policy(property));
        let clock = Clock { now: message_time, enforces_tolerance: true };
        let policy = policy.unwrap_or(TimePolicy::default_for(self.format));
        policy.check(Timestamp { ms: time_ms, is_relative: false }, clock).map(|resolved| resolved.time)
    }

    /// Returns the policy that is declared for the first rule of a property, or else for the envelope around that rule.
    fn time_policy(&self, property: usize) -> Option<TimePolicy> {
        if let Some(rule) = self.rules.iter().find(|rule| rule.property == property) {
            return rule.setting.time.as_ref()?.policy();
        }
        let content = self.content.as_ref()?;
        content.mapping.time_policy(property).or_else(|| content.setting.time.as_ref()?.policy())
    }

    /// Decodes a payload like [`Self::read_message`] and reports the outcome of each rule.
    pub fn explain(&self, subject: B256, payload: &[u8], now_ms: u64, meter: &mut dyn Meter) -> Explanation {
        let mut trace = Trace::default();
        let clock = Clock { now: EventTime::message(now_ms), enforces_tolerance: true };
        let result = run::run(self, subject, payload, clock, meter, Some(&mut trace));
        let Trace { applied, unread, .. } = trace;
        let conflicts = result.as_ref().map(|decoded| conflict::remaining(self, decoded)).unwrap_or_default();
        let rules = (0..self.rules.len()).map(|position| format!("/observations/{position}"));
        let unused = rules.filter(|rule| applied.iter().all(|step: &RuleApplication| step.rule != *rule)).collect();
        let mut explained = Explanation { result, applied, unused, unread, conflicts, clock_offset_seconds: 0 };

        // Without the tolerance, a timestamp is neither replaced nor rejected.
        let unchecked = self.normalize(subject, payload, now_ms, &mut WorkCounter::default()).unwrap_or_default();
        let latest_ms = unchecked.iter().map(|it| it.time_ms).max();
        let offset_seconds = latest_ms.and_then(|ms| ms.checked_signed_diff(now_ms)).map_or(0, |ms| ms / 1_000);
        // A counter cannot be known in advance, whatever its mapping tolerates.
        let is_forecast = offset_seconds > 0 && !self.reads_counters();
        let is_record = self.layers().any(|layer| layer.format.has_business_records());
        if explained.has_time_faults() || !(is_forecast || is_record) {
            explained.clock_offset_seconds = offset_seconds;
        }
        explained
    }

    /// Returns the IDs of the properties that have a rule, but whose fields a payload lacks. A value that a rule finds
    /// and then rejects or ignores is not absent.
    pub fn absent_properties(&self, subject: B256, payload: &[u8], message_time: EventTime) -> Vec<B256> {
        let mut trace = Trace::default();
        let clock = Clock { now: message_time, enforces_tolerance: true };
        let mut meter = PrivateMeter::new(self.protocol, payload);
        if run::run(self, subject, payload, clock, &mut meter, Some(&mut trace)).is_err() {
            return Vec::new();
        }
        let is_present =
            |step: &&RuleApplication| !step.lacks_input || matches!(step.outcome, RuleOutcome::Observed { .. });
        let present = BTreeSet::from_iter(trace.applied.iter().filter(is_present).map(|step| &step.property));
        self.properties().filter(|property| !present.contains(&property.iri)).map(|property| property.id).collect()
    }

    fn reads_counters(&self) -> bool {
        let mut rules = self.layers().flat_map(|layer| layer.rules.iter());
        rules.any(|rule| self.model.properties().get(rule.property).is_some_and(|property| property.is_counter))
    }

    /// Decodes a payload like [`Self::read`] and returns only the observations.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::read`].
    pub fn normalize(
        &self,
        subject: B256,
        payload: &[u8],
        now_ms: u64,
        meter: &mut dyn Meter,
    ) -> Result<Vec<Observation>, Error> {
        self.read(subject, payload, now_ms, meter).map(|decoded| decoded.observations)
    }

    /// Returns the signed records among the strings of a JSON message, as text, hexadecimal or base64. Each is a payload
    /// for this mapping. The result is empty unless one of them can be decoded, and then includes the damaged ones.
    pub fn records_in(&self, message: &[u8]) -> Vec<Vec<u8>> {
        let Some(rule) = &self.signature_rule else { return Vec::new() };
        let mut records = carrier::strings(message);
        records.retain(|record| rule.split(record, &mut Work::new(&mut WorkCounter::default())).is_ok());
        let is_valid = |record: &Vec<u8>| self.read(B256::ZERO, record, 0, &mut WorkCounter::default()).is_ok();
        if records.iter().any(is_valid) { records } else { Vec::new() }
    }

    /// Encodes observations of the same model as a payload in this mapping's format.
    ///
    /// # Errors
    /// Returns [`Error::InvalidMapping`] if the mapping is not invertible, [`Error::Inexact`] if a number has no finite
    /// decimal expansion and the rule has no `decimals`, and [`Error::NoValue`] if a required value is missing.
    pub fn write(&self, observations: &[Observation], meter: &mut dyn Meter) -> Result<Vec<u8>, Error> {
        write::write(self, observations, meter)
    }
}
