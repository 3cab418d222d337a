//! A Sparkplug B host application (Eclipse Sparkplug 3.0). It stores birth certificates and uses them to make later
//! data messages self-contained.
//!
//! ```text
//!  NBIRTH, DBIRTH   name, alias and type of each metric ──► stored; initial values are forwarded
//!  NDATA, DDATA     alias and value ──────────────────────► name, type and value
//!  NDEATH, DDEATH   ──────────────────────────────────────► birth removed; death of the node and its devices
//!  no birth in time ──────────────────────────────────────► death of whatever has not been born again
//!  a gap in `seq`   ──────────────────────────────────────► reported; rebirth requested
//! ```
//!
//! An on-chain mapping sees one message at a time, so it needs the names and types in each message. A birth is only
//! valid for one broker connection: Sparkplug uses QoS 0, so a birth with different aliases may have been missed. The
//! gateway adds no data of its own to a payload, which ensures that all gateways produce identical bytes.
pub(crate) mod payload;
mod sequence;
#[cfg(test)]
mod tests;

use crate::{
    error::Failure,
    limits::{NAME_BYTES_MAX, RESPONSE_BYTES_MAX},
};
use payload::{Metric, MetricValue, Payload};
use pervade_chainspec::Rules;
use prost::Message;
use schnellru::{ByLength, LruMap};
use sequence::Sequence;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant, SystemTime},
};

/// The form term that turns the check of sequence numbers off if it is `false`.
pub(crate) const SEQUENCE_TERM: &str = "pervade:checkSequence";
/// The topic namespace of Sparkplug B.
const NAMESPACE: &str = "spBv1.0";
/// The maximum number of tracked edge nodes. The least recently active one is evicted first.
const NODES_MAX: u32 = 16_384;
/// The maximum total size of the stored births, measured as their encoded size plus their topics.
const BIRTHS_BYTES_MAX: usize = 16 << 20;
/// The maximum size of a message after its aliases are resolved, which can make it a hundred times larger.
const COMPLETED_BYTES_MAX: usize = 1 << 20;
/// The maximum size of the metrics in one on-chain payload, leaving space for the payload's timestamp.
const PART_BYTES_MAX: usize = Rules::LATEST.limits.payload_bytes_max - 16;
/// The minimum interval between rebirth requests to an edge node.
const REBIRTH_INTERVAL: Duration = Duration::from_secs(10);
/// The time that an edge node has for its births, after a new connection or after its own birth.
const BIRTH_TIMEOUT: Duration = Duration::from_secs(30);
/// The name of the metric that requests a rebirth.
const REBIRTH: &str = "Node Control/Rebirth";
/// The Sparkplug data type code for Boolean.
const BOOLEAN: u32 = 11;

/// The effect of an incoming Sparkplug message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SparkplugEvent {
    /// Metrics with names and types, and the data topic of the edge node or device that they belong to.
    Data { topic: String, payload: Vec<u8> },
    /// The edge node or device with this data topic is offline.
    Death { topic: String },
    /// The edge node has died on this topic without a birth on this connection, so it may have devices that the host
    /// does not know.
    UnknownDevices { topic: String },
    /// The message is data that cannot be read, because its birth is missing or outdated.
    Unborn,
    /// Messages of the edge node were lost before the one on this topic.
    Gap { topic: String, missing: u8 },
    /// A rebirth request that the caller must publish because a birth or a change is missing.
    Rebirth { topic: String, payload: Vec<u8>, is_repeated: bool },
}

/// The topics that a host subscribes to.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TopicScope {
    /// Those of its own devices, and the births and deaths of their edge nodes.
    Own,
    /// All topics that share the sequence numbers of its edge nodes.
    EdgeNode,
}

/// Returns the data topic of the edge node or device that published on `topic`.
pub(crate) fn data_topic(topic: &str) -> Option<String> {
    SparkplugTopic::parse(topic).map(|topic| topic.with_kind("DATA"))
}

/// Returns whether a topic carries the data of an edge node or of one of its devices.
pub fn is_sparkplug_data(topic: &str) -> bool {
    SparkplugTopic::parse(topic).is_some_and(|topic| matches!(topic.kind, "NDATA" | "DDATA"))
}

/// Returns the data topics that stand for the sender of a message while its group or its edge node is unknown, and so is `+`.
pub fn unplaced_sparkplug_topics(topic: &str) -> Vec<String> {
    let forms = SparkplugTopic::parse(topic).into_iter().flat_map(SparkplugTopic::unplaced_forms);
    forms.map(|form| form.with_kind("DATA")).collect()
}

/// A parsed Sparkplug topic. `device` is empty for an edge node's own topics.
#[derive(Debug, Clone, Copy)]
struct SparkplugTopic<'a> {
    group: &'a str,
    kind: &'a str,
    node: &'a str,
    device: &'a str,
}

impl<'a> SparkplugTopic<'a> {
    fn parse(topic: &'a str) -> Option<Self> {
        let rest = topic.strip_prefix("spBv1.0/").or_else(|| topic.strip_prefix("spBv1/0/"))?;
        let mut levels = rest.split('/');
        let group = levels.next()?;
        let kind = levels.next()?;
        let node = levels.next()?;
        let device = levels.next().unwrap_or_default();
        (levels.next().is_none() && kind.starts_with('N') == device.is_empty()).then_some(Self {
            group,
            kind,
            node,
            device,
        })
    }

    /// Returns the topic of the same edge node or device for a message type: `BIRTH`, `DATA`, `DEATH` or `CMD`.
    fn with_kind(self, kind: &str) -> String {
        let Self { group, node, device, .. } = self;
        match device {
            "" => format!("{NAMESPACE}/{group}/N{kind}/{node}"),
            _ => format!("{NAMESPACE}/{group}/D{kind}/{node}/{device}"),
        }
    }

    fn edge_node(self) -> Self {
        Self { device: "", ..self }
    }

    /// Returns the topic with `+` for its group, for its edge node, and for both.
    fn unplaced_forms(self) -> [Self; 3] {
        [Self { group: "+", ..self }, Self { node: "+", ..self }, Self { group: "+", node: "+", ..self }]
    }
}

/// The host application's state for the edge nodes or devices of one subscription.
pub(crate) struct SparkplugHost {
    /// The subscribed data topic, which may contain `+` wildcards.
    data_topic: String,
    /// Whether the host receives all messages of its edge nodes, so that it can detect gaps.
    pub(crate) checks_sequence: bool,
    nodes: LruMap<String, EdgeNode>,
    bytes: usize,
}

#[derive(Default)]
struct EdgeNode {
    /// The `bdSeq` number, which links a death to its birth.
    session: Option<u64>,
    /// The births by device name.
    births: BTreeMap<String, Birth>,
    rebirth_requested_at: Option<Instant>,
    awaits_birth: bool,
    /// The time at which the outdated births count as dead. Their deaths may have been lost with a connection.
    births_due_at: Option<Instant>,
    sequence: Sequence,
}

#[derive(Default)]
struct Birth {
    /// Whether the aliases may have changed. The birth is kept so that the edge node's death still covers this device.
    is_outdated: bool,
    names: BTreeMap<u64, Vec<u8>>,
    /// The data type and properties of each metric. The properties include the unit.
    metrics: BTreeMap<Vec<u8>, (Option<u32>, Option<Vec<u8>>)>,
    bytes: usize,
}

impl SparkplugHost {
    /// Creates a host for an NDATA or DDATA topic. Returns `None` for any other topic.
    pub(crate) fn new(topic: &str) -> Option<Self> {
        matches!(SparkplugTopic::parse(topic)?.kind, "NDATA" | "DDATA").then(|| Self {
            data_topic: topic.to_owned(),
            checks_sequence: false,
            nodes: LruMap::new(ByLength::new(u32::MAX)),
            bytes: 0,
        })
    }

    /// Returns the topics to subscribe to. Births come before data, so that retained ones are delivered first.
    pub(crate) fn topics(&self, scope: TopicScope) -> Vec<String> {
        let Some(own) = SparkplugTopic::parse(&self.data_topic) else { return Vec::new() };
        let node = own.edge_node();
        let devices = SparkplugTopic { device: "+", ..own };
        let mut topics = Vec::new();
        for kind in ["BIRTH", "DEATH", "DATA"] {
            let sources = match scope {
                TopicScope::EdgeNode => [node, devices],
                TopicScope::Own if kind == "DATA" => [own, own],
                TopicScope::Own => [node, own],
            };
            topics.extend(sources.map(|source| source.with_kind(kind)));
        }
        topics.dedup();
        topics
    }

    /// Returns whether the messages on a topic matter for more than their sequence numbers.
    pub(crate) fn is_concerned(&self, topic: &str) -> bool {
        let Some((own, topic)) = SparkplugTopic::parse(&self.data_topic).zip(SparkplugTopic::parse(topic)) else {
            return false;
        };
        let is_covered = own.device == topic.device || (own.device == "+" && !topic.device.is_empty());
        is_covered || matches!(topic.kind, "NBIRTH" | "NDEATH")
    }

    /// Adds a device that has reported to an earlier process, given its data topic. Its edge node is then asked for a
    /// rebirth, and that node's death covers it.
    ///
    /// A device whose topic has `+` for the group or the edge node is *unplaced*. No one can be asked for its birth, and no
    /// death would cover it, so it [expires](Self::expire) unless one of its messages shows where it is.
    pub(crate) fn remember(&mut self, name: &str) {
        let Some(topic) = SparkplugTopic::parse(name) else { return };
        let Some(node) = self.nodes.get_or_insert(topic.edge_node().with_kind("CMD"), EdgeNode::default) else {
            return;
        };
        if !node.births.contains_key(topic.device) {
            let birth = Birth { is_outdated: true, bytes: name.len(), ..Birth::default() };
            node.births.insert(topic.device.to_owned(), birth);
            self.bytes = self.bytes.saturating_add(name.len());
        }
        self.evict();
    }

    /// Moves the sender of a message to its edge node, if it has been unplaced.
    fn place(&mut self, topic: SparkplugTopic<'_>) {
        if !SparkplugTopic::parse(&self.data_topic).is_some_and(|own| own.group == "+" || own.node == "+") {
            return;
        }
        for form in topic.unplaced_forms() {
            let node = self.nodes.peek_mut(&form.edge_node().with_kind("CMD"));
            if let Some(birth) = node.and_then(|node| node.births.remove(topic.device)) {
                self.bytes = self.bytes.saturating_sub(birth.bytes);
                self.remember(&topic.with_kind("DATA"));
            }
        }
    }

    /// Handles a new connection by requesting a rebirth from every known edge node. Edge nodes only report changes, so
    /// this is necessary to get their current values.
    pub(crate) fn on_connect(&mut self, now: Instant) -> Vec<SparkplugEvent> {
        let mut known = vec![self.data_topic.clone()];
        for (topic, node) in self.nodes.iter_mut() {
            node.births.values_mut().for_each(|birth| birth.is_outdated = true);
            node.rebirth_requested_at = None;
            node.births_due_at = Some(now + BIRTH_TIMEOUT);
            // The edge node may have restarted its count meanwhile, so that its next death would look outdated.
            node.session = None;
            node.sequence.restart();
            known.extend((!node.births.is_empty()).then(|| topic.clone()));
        }
        let named = known
            .iter()
            .filter_map(|topic| SparkplugTopic::parse(topic))
            .filter(|topic| topic.group != "+" && topic.node != "+");
        named.filter_map(|topic| self.request_rebirth(topic, now)).collect()
    }

    /// Returns the deaths of the edge nodes and devices that have not been born again in time. All messages before
    /// `now` must have been handled. `was_asked` tells whether a rebirth request can be sent to a topic.
    pub(crate) fn expire(&mut self, now: Instant, was_asked: impl Fn(&String) -> bool) -> Vec<SparkplugEvent> {
        let mut deaths = Vec::new();
        for (key, node) in self.nodes.iter_mut() {
            let is_due = node.births_due_at.take_if(|due_at| *due_at <= now).is_some();
            if !is_due || (node.awaits_birth && !was_asked(key)) {
                continue;
            }
            let Some(topic) = SparkplugTopic::parse(key) else { continue };
            for (device, birth) in node.births.extract_if(.., |_, birth| birth.is_outdated) {
                self.bytes = self.bytes.saturating_sub(birth.bytes);
                let topic = SparkplugTopic { device: &device, ..topic }.with_kind("DATA");
                deaths.push(SparkplugEvent::Death { topic });
            }
        }
        deaths
    }

    /// Returns whether `topic` is this host's data topic.
    pub(crate) fn has_topic(&self, topic: &str) -> bool {
        self.data_topic == topic
    }

    /// Processes a message from the broker.
    ///
    /// # Errors
    /// Returns an error if the message is too large or is not a Sparkplug B payload.
    pub(crate) fn handle_message(
        &mut self,
        name: &str,
        payload: &[u8],
        now: Instant,
    ) -> Result<Vec<SparkplugEvent>, Failure> {
        if name.len() > NAME_BYTES_MAX {
            return Err(Failure::malformed(format!("topic exceeds {NAME_BYTES_MAX} bytes")));
        }
        let Some(topic) = SparkplugTopic::parse(name) else { return Ok(Vec::new()) };
        let malformed = |error| Failure::malformed(format!("invalid Sparkplug B payload: {error}"));
        let message = Payload::read(payload, RESPONSE_BYTES_MAX).map_err(malformed)?;
        let number = message.seq;
        let mut events = if self.is_concerned(name) { self.process(name, topic, message, now)? } else { Vec::new() };
        let key = topic.edge_node().with_kind("CMD");
        let Some(node) = self.nodes.get(&key) else { return Ok(events) };
        // Data shows that a birth is not missing because of a death.
        if topic.kind.ends_with("DATA") && (node.awaits_birth || events.contains(&SparkplugEvent::Unborn)) {
            node.births_due_at = None;
        }
        if !self.checks_sequence {
            return Ok(events);
        }
        if matches!(topic.kind, "NBIRTH" | "NDEATH") {
            node.sequence.restart();
        }
        // A death certificate is prepared when the edge node connects, so it has no place in the sequence.
        if let Some(missing @ 1..) = number.filter(|_| topic.kind != "NDEATH").map(|seq| node.sequence.advance(seq)) {
            events.push(SparkplugEvent::Gap { topic: name.to_owned(), missing });
        }
        let is_requested = events.iter().any(|event| matches!(event, SparkplugEvent::Rebirth { .. }));
        if node.sequence.take_rebirth(REBIRTH_INTERVAL, now) && !is_requested {
            events.push(rebirth(key, false));
        }
        Ok(events)
    }

    fn process(
        &mut self,
        name: &str,
        topic: SparkplugTopic<'_>,
        mut message: Payload,
        now: Instant,
    ) -> Result<Vec<SparkplugEvent>, Failure> {
        self.place(topic);
        let key = topic.edge_node().with_kind("CMD");
        match topic.kind {
            "NBIRTH" | "DBIRTH" => {
                let birth = Birth::new(&message, message.encoded_len().saturating_add(name.len()));
                self.bytes = self.bytes.saturating_add(birth.bytes);
                if let Some(node) = self.nodes.get_or_insert(key, EdgeNode::default) {
                    if topic.device.is_empty() {
                        node.session = message.session();
                        node.awaits_birth = false;
                        node.births_due_at = Some(now + BIRTH_TIMEOUT);
                        node.births.values_mut().for_each(|birth| birth.is_outdated = true);
                    }
                    let before = node.births.insert(topic.device.to_owned(), birth);
                    self.bytes = self.bytes.saturating_sub(before.map_or(0, |birth| birth.bytes));
                }
                self.evict();
                Ok(data_events(topic, message))
            }
            "NDATA" | "DDATA" => {
                let birth = self.nodes.get(&key).and_then(|node| node.births.get(topic.device));
                match birth.filter(|birth| !birth.is_outdated).map(|birth| birth.complete(&mut message)).transpose()? {
                    Some(true) => Ok(data_events(topic, message)),
                    _ => Ok(self.request_rebirth(topic, now).into_iter().chain([SparkplugEvent::Unborn]).collect()),
                }
            }
            "NDEATH" | "DDEATH" => {
                // Ignore a death that the broker delivers after a newer birth. Sequence numbers wrap at 256, and
                // pysparkplug sends its next number in the death certificate.
                let session = self.nodes.get(&key).and_then(|node| node.session);
                if message
                    .session()
                    .zip(session)
                    .is_some_and(|(death_seq, birth_seq)| (1..128).contains(&(birth_seq.wrapping_sub(death_seq) % 256)))
                {
                    return Ok(Vec::new());
                }

                let has_any_device = self.data_topic.ends_with("/+") && self.data_topic.contains("/DDATA/");
                // All devices follow their edge node's birth with their own. A node that is dead already has none.
                let knows_devices = self.nodes.peek(&key).is_some_and(|node| match node.births.get("") {
                    Some(birth) => !birth.is_outdated,
                    None => session.is_some() && node.births.is_empty(),
                });
                let unknown = (has_any_device && topic.device.is_empty() && !knows_devices)
                    .then(|| SparkplugEvent::UnknownDevices { topic: name.to_owned() });

                let mut dead = self.remove_births(&key, topic.device);
                let named =
                    SparkplugTopic::parse(&self.data_topic).filter(|own| topic.device.is_empty() && own.device != "+");
                dead.push(named.unwrap_or(topic).device.to_owned());
                dead.sort();
                dead.dedup();
                Ok(dead
                    .iter()
                    .map(|device| SparkplugEvent::Death { topic: SparkplugTopic { device, ..topic }.with_kind("DATA") })
                    .chain(unknown)
                    .collect())
            }
            _ => Ok(Vec::new()),
        }
    }

    /// Removes the birth of a device, or the births of an edge node and all its devices. Returns the removed device
    /// names.
    fn remove_births(&mut self, key: &str, device: &str) -> Vec<String> {
        let Some(node) = self.nodes.get(key) else { return Vec::new() };
        let births = match device {
            "" => std::mem::take(&mut node.births),
            _ => node.births.remove_entry(device).into_iter().collect(),
        };
        self.bytes = self.bytes.saturating_sub(births.values().map(|birth| birth.bytes).sum());
        births.into_keys().collect()
    }

    fn evict(&mut self) {
        while (self.bytes > BIRTHS_BYTES_MAX || self.nodes.len() > NODES_MAX as usize)
            && let Some((_, node)) = self.nodes.pop_oldest()
        {
            self.bytes = self.bytes.saturating_sub(node.births.values().map(|birth| birth.bytes).sum());
        }
    }

    fn request_rebirth(&mut self, topic: SparkplugTopic<'_>, now: Instant) -> Option<SparkplugEvent> {
        let topic = topic.edge_node().with_kind("CMD");
        let node = self.nodes.get_or_insert(topic.clone(), EdgeNode::default)?;
        if node
            .rebirth_requested_at
            .is_some_and(|rebirth_requested_at| now.saturating_duration_since(rebirth_requested_at) < REBIRTH_INTERVAL)
        {
            return None;
        }
        node.rebirth_requested_at = Some(now);
        let is_repeated = std::mem::replace(&mut node.awaits_birth, true);
        self.evict();
        Some(rebirth(topic, is_repeated))
    }
}

/// Builds the rebirth request for an edge node's command topic.
fn rebirth(topic: String, is_repeated: bool) -> SparkplugEvent {
    let timestamp = SystemTime::UNIX_EPOCH.elapsed().ok().and_then(|time| time.as_millis().try_into().ok());
    let name = Some(REBIRTH.into());
    let datatype = Some(BOOLEAN);
    let values = Some(MetricValue::Boolean(true).into());
    let metrics = vec![Metric { name, timestamp, datatype, values, ..Metric::default() }];
    SparkplugEvent::Rebirth { topic, payload: Payload { timestamp, metrics, seq: None }.encode_to_vec(), is_repeated }
}

/// Merges encoded property sets, if there are any.
fn joined(sets: &[Vec<u8>]) -> Option<Vec<u8>> {
    (!sets.is_empty()).then(|| sets.concat())
}

/// Returns the birth properties that apply to later data. The quality in a birth describes only the birth's own value,
/// so it is overridden with the default, "good".
fn inherited_properties(mut properties: Vec<u8>) -> Vec<u8> {
    /// The encoded key `Quality` with the Int32 value 192 (good).
    const GOOD: &[u8] = b"\x0a\x07Quality\x12\x05\x08\x03\x18\xc0\x01";
    if properties.windows(9).any(|key| GOOD.starts_with(key)) {
        properties.extend_from_slice(GOOD);
    }
    properties
}

impl Birth {
    fn new(message: &Payload, bytes: usize) -> Self {
        let mut birth = Self { bytes, ..Self::default() };
        for metric in &message.metrics {
            let Some(name) = &metric.name else { continue };
            birth.names.extend(metric.alias.map(|alias| (alias, name.clone())));
            let properties = joined(&metric.properties).map(inherited_properties);
            birth.metrics.insert(name.clone(), (metric.datatype, properties));
        }
        birth
    }

    /// Fills in the name, type and properties of every metric. Returns `false` if a metric has an unknown alias.
    fn complete(&self, message: &mut Payload) -> Result<bool, Failure> {
        let mut bytes = 0usize;
        for metric in &mut message.metrics {
            // Some libraries send an empty name together with an alias.
            let name = metric.name.take().filter(|name| !name.is_empty());
            let Some(name) = name.or_else(|| self.names.get(&metric.alias?).cloned()) else { return Ok(false) };
            if let Some((datatype, properties)) = self.metrics.get(&name) {
                metric.datatype = metric.datatype.filter(|datatype| *datatype != 0).or(*datatype);
                // Append the message's properties, such as its quality, to those of the birth. Protocol Buffers merges
                // concatenated messages.
                let all: Vec<_> = properties.iter().chain(&metric.properties).cloned().collect();
                metric.properties = Vec::from_iter(joined(&all));
            }
            metric.name = Some(name);
            bytes = bytes.saturating_add(metric.encoded_len());
            if bytes > COMPLETED_BYTES_MAX {
                return Err(Failure::too_large_for(COMPLETED_BYTES_MAX));
            }
        }
        Ok(true)
    }
}

/// Splits a message into payloads that fit the chain's size limit.
fn data_events(topic: SparkplugTopic<'_>, message: Payload) -> Vec<SparkplugEvent> {
    let mut parts = Vec::<Payload>::new();
    let mut bytes = 0usize;
    for metric in message.metrics {
        // Include the field's tag and length prefix.
        let length = metric.encoded_len().saturating_add(4);
        bytes = bytes.saturating_add(length);
        match parts.last_mut().filter(|_| bytes <= PART_BYTES_MAX) {
            Some(part) => part.metrics.push(metric),
            None => {
                bytes = length;
                parts.push(Payload { timestamp: message.timestamp, metrics: vec![metric], seq: None });
            }
        }
    }
    parts
        .iter()
        .map(|part| SparkplugEvent::Data { topic: topic.with_kind("DATA"), payload: part.encode_to_vec() })
        .collect()
}
