//! Sparkplug B (Eclipse Sparkplug 3.0): what edge nodes say at their birth, kept, so that each later message is complete.
//!
//! ```text
//!  NBIRTH, DBIRTH   name, alias and type of each metric ──► kept; the first values
//!  NDATA, DDATA     alias and value ──────────────────────► name, type and value
//!  NDEATH, DDEATH   ──────────────────────────────────────► forgotten; a death, also of each device behind the node
//! ```
//!
//! A mapping on the chain sees one message at a time: without names and types it could not read it. Births hold for one connection to the
//! broker, since Sparkplug sends with quality of service 0: a birth with other aliases may have been missed. Nothing of this gateway's goes
//! into a payload, so that all gateways make the same bytes.
mod payload;
#[cfg(test)]
mod tests;

use crate::{
    error::Failure,
    limits::{ANSWER_BYTES_MAX, NAME_BYTES_MAX},
};
use payload::{Metric, Payload};
use pervade_chainspec::params::PAYLOAD_BYTES_MAX;
use prost::Message;
use schnellru::{ByLength, LruMap};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant, SystemTime},
};

/// Where messages of this version are.
const NAMESPACE: &str = "spBv1.0";
/// Edge nodes that are remembered; the one that was silent for longest makes room.
const NODES_MAX: u32 = 16_384;
/// Births that are remembered, bytes as they came, with their topics.
const BIRTHS_BYTES_MAX: usize = 16 << 20;
/// A completed message: one of aliases alone may grow a hundred times.
const COMPLETED_BYTES_MAX: usize = 1 << 20;
/// Metrics of one payload for the chain, bytes: its own time has room beside them.
const PART_BYTES_MAX: usize = PAYLOAD_BYTES_MAX - 16;
/// An edge node is asked for its birth again after this.
const REBIRTH_AGAIN: Duration = Duration::from_secs(10);
/// The metric by which it is asked.
const REBIRTH: &str = "Node Control/Rebirth";
/// Boolean, of the types of metrics.
const BOOLEAN: u32 = 11;

/// What follows from a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Event {
    /// Metrics with names and types, and the data topic of whom they are.
    Data { topic: String, payload: Vec<u8> },
    /// Who has this data topic is offline.
    Death { topic: String },
    /// A birth is missing: this is to be published.
    Rebirth { topic: String, payload: Vec<u8>, is_repeated: bool },
}

/// A topic taken apart. Those of the edge node itself have an empty device.
#[derive(Debug, Clone, Copy)]
struct Topic<'a> {
    group: &'a str,
    kind: &'a str,
    node: &'a str,
    device: &'a str,
}

impl<'a> Topic<'a> {
    fn parse(topic: &'a str) -> Option<Self> {
        let rest = topic.strip_prefix("spBv1.0/").or_else(|| topic.strip_prefix("spBv1/0/"))?;
        let mut levels = rest.split('/');
        let (group, kind, node) = (levels.next()?, levels.next()?, levels.next()?);
        let device = levels.next().unwrap_or_default();
        (levels.next().is_none() && kind.starts_with('N') == device.is_empty()).then_some(Self {
            group,
            kind,
            node,
            device,
        })
    }

    /// That of another kind of message: `BIRTH`, `DATA`, `DEATH`, `CMD`.
    fn of(self, kind: &str) -> String {
        let Self { group, node, device, .. } = self;
        match device {
            "" => format!("{NAMESPACE}/{group}/N{kind}/{node}"),
            _ => format!("{NAMESPACE}/{group}/D{kind}/{node}/{device}"),
        }
    }

    fn edge_node(self) -> Self {
        Self { device: "", ..self }
    }
}

/// What a host application knows of the edge nodes, or of the devices, whose data it follows.
pub(crate) struct Host {
    /// The data topic; its levels may be `+`.
    followed: String,
    nodes: LruMap<String, Node>,
    bytes: usize,
}

#[derive(Default)]
struct Node {
    /// What ties a death to its birth: `bdSeq`.
    session: Option<u64>,
    /// By device.
    births: BTreeMap<String, Birth>,
    asked: Option<Instant>,
    owes_birth: bool,
}

#[derive(Default)]
struct Birth {
    /// Its aliases may have changed. It is kept so that the device can still die with its edge node.
    is_outdated: bool,
    names: BTreeMap<u64, String>,
    /// Type and properties, among which the unit is.
    metrics: BTreeMap<String, (Option<u32>, Option<Vec<u8>>)>,
    bytes: usize,
}

impl Host {
    /// `None` unless this is a topic of NDATA or DDATA.
    pub(crate) fn new(topic: &str) -> Option<Self> {
        matches!(Topic::parse(topic)?.kind, "NDATA" | "DDATA").then(|| Self {
            followed: topic.to_owned(),
            nodes: LruMap::new(ByLength::new(u32::MAX)),
            bytes: 0,
        })
    }

    /// What must be subscribed to beside the data.
    pub(crate) fn topics(&self) -> Vec<String> {
        let Some(own) = Topic::parse(&self.followed) else { return Vec::new() };
        let mut topics =
            vec![own.of("BIRTH"), own.edge_node().of("BIRTH"), own.of("DEATH"), own.edge_node().of("DEATH")];
        topics.dedup();
        topics
    }

    /// A new connection begins. Edge nodes report changes only: those that are known are asked for all their values at once.
    pub(crate) fn begin(&mut self, now: Instant) -> Vec<Event> {
        let mut known = vec![self.followed.clone()];
        for (topic, node) in self.nodes.iter_mut() {
            node.births.values_mut().for_each(|birth| birth.is_outdated = true);
            node.asked = None;
            known.extend((!node.births.is_empty()).then(|| topic.clone()));
        }
        let named = known
            .iter()
            .filter_map(|topic| Topic::parse(topic))
            .filter(|topic| topic.group != "+" && topic.node != "+");
        named.filter_map(|topic| self.ask(topic, now)).collect()
    }

    /// Whether this is the data topic that it follows.
    pub(crate) fn follows(&self, topic: &str) -> bool {
        self.followed == topic
    }

    /// Takes a message as it came.
    ///
    /// # Errors
    /// It is none of Sparkplug B, or too large.
    pub(crate) fn take(&mut self, name: &str, payload: &[u8], now: Instant) -> Result<Vec<Event>, Failure> {
        if name.len() > NAME_BYTES_MAX {
            return Err(Failure::malformed(format!("a topic has more than {NAME_BYTES_MAX} bytes")));
        }
        let Some(topic) = Topic::parse(name) else { return Ok(Vec::new()) };
        let malformed = |error| Failure::malformed(format!("{name}: no payload of Sparkplug B: {error}"));
        let mut message = Payload::read(payload, ANSWER_BYTES_MAX).map_err(malformed)?;
        let key = topic.edge_node().of("CMD");
        match topic.kind {
            "NBIRTH" | "DBIRTH" => {
                let birth = Birth::of(&message, message.encoded_len().saturating_add(name.len()));
                self.bytes = self.bytes.saturating_add(birth.bytes);
                if let Some(node) = self.nodes.get_or_insert(key, Node::default) {
                    if topic.device.is_empty() {
                        (node.session, node.owes_birth) = (message.session(), false);
                        node.births.values_mut().for_each(|birth| birth.is_outdated = true);
                    }
                    let before = node.births.insert(topic.device.to_owned(), birth);
                    self.bytes = self.bytes.saturating_sub(before.map_or(0, |birth| birth.bytes));
                }
                self.make_room();
                Ok(data(topic, message))
            }
            "NDATA" | "DDATA" => {
                let birth = self.nodes.get(&key).and_then(|node| node.births.get(topic.device));
                match birth.filter(|birth| !birth.is_outdated).map(|birth| birth.complete(&mut message)).transpose()? {
                    Some(true) => Ok(data(topic, message)),
                    // The birth has the values, too.
                    _ => Ok(self.ask(topic, now).into_iter().collect()),
                }
            }
            "NDEATH" | "DDEATH" => {
                // The broker may deliver a death after the next birth. Numbers go round at 256; pysparkplug says goodbye with its next one.
                let session = self.nodes.get(&key).and_then(|node| node.session);
                if message
                    .session()
                    .zip(session)
                    .is_some_and(|(of_death, of_birth)| (1..128).contains(&(of_birth.wrapping_sub(of_death) % 256)))
                {
                    return Ok(Vec::new());
                }
                let mut dead = self.forget(&key, topic.device);
                let named = Topic::parse(&self.followed).filter(|own| topic.device.is_empty() && own.device != "+");
                dead.push(named.unwrap_or(topic).device.to_owned());
                dead.sort();
                dead.dedup();
                Ok(dead.iter().map(|device| Event::Death { topic: Topic { device, ..topic }.of("DATA") }).collect())
            }
            _ => Ok(Vec::new()),
        }
    }

    /// Forgets a device, or an edge node with all its devices; whose births these were.
    fn forget(&mut self, key: &str, device: &str) -> Vec<String> {
        let Some(node) = self.nodes.get(key) else { return Vec::new() };
        let births = match device {
            "" => std::mem::take(&mut node.births),
            _ => node.births.remove_entry(device).into_iter().collect(),
        };
        self.bytes = self.bytes.saturating_sub(births.values().map(|birth| birth.bytes).sum());
        births.into_keys().collect()
    }

    fn make_room(&mut self) {
        while (self.bytes > BIRTHS_BYTES_MAX || self.nodes.len() > NODES_MAX as usize)
            && let Some((_, node)) = self.nodes.pop_oldest()
        {
            self.bytes = self.bytes.saturating_sub(node.births.values().map(|birth| birth.bytes).sum());
        }
    }

    fn ask(&mut self, topic: Topic<'_>, now: Instant) -> Option<Event> {
        let topic = topic.edge_node().of("CMD");
        let node = self.nodes.get_or_insert(topic.clone(), Node::default)?;
        if node.asked.is_some_and(|asked| now.saturating_duration_since(asked) < REBIRTH_AGAIN) {
            return None;
        }
        node.asked = Some(now);
        let is_repeated = std::mem::replace(&mut node.owes_birth, true);
        self.make_room();
        let timestamp = SystemTime::UNIX_EPOCH.elapsed().ok().and_then(|time| time.as_millis().try_into().ok());
        let (name, datatype) = (Some(REBIRTH.to_owned()), Some(BOOLEAN));
        let metrics = vec![Metric { name, timestamp, datatype, boolean_value: Some(true), ..Metric::default() }];
        Some(Event::Rebirth { topic, payload: Payload { timestamp, metrics }.encode_to_vec(), is_repeated })
    }
}

/// Properties of a birth as they hold later: its quality was that of its own value, and a metric that names none is good.
fn lasting(mut properties: Vec<u8>) -> Vec<u8> {
    /// The key `Quality`, and an Int32 of 192.
    const GOOD: &[u8] = b"\x0a\x07Quality\x12\x05\x08\x03\x18\xc0\x01";
    if properties.windows(9).any(|key| GOOD.starts_with(key)) {
        properties.extend_from_slice(GOOD);
    }
    properties
}

impl Birth {
    fn of(message: &Payload, bytes: usize) -> Self {
        let mut birth = Self { bytes, ..Self::default() };
        for metric in &message.metrics {
            let Some(name) = &metric.name else { continue };
            birth.names.extend(metric.alias.map(|alias| (alias, name.clone())));
            birth.metrics.insert(name.clone(), (metric.datatype, metric.properties.clone().map(lasting)));
        }
        birth
    }

    /// Gives all metrics name, type and properties; `false` if one has an alias that is not known.
    fn complete(&self, message: &mut Payload) -> Result<bool, Failure> {
        let mut bytes = 0usize;
        for metric in &mut message.metrics {
            // Some libraries write an empty name beside an alias.
            let name = metric.name.take().filter(|name| !name.is_empty());
            let Some(name) = name.or_else(|| self.names.get(&metric.alias?).cloned()) else { return Ok(false) };
            if let Some((datatype, properties)) = self.metrics.get(&name) {
                metric.datatype = metric.datatype.filter(|datatype| *datatype != 0).or(*datatype);
                // Those of a later message, as its quality, come after those of the birth: Protocol Buffers joins the two lists.
                let own = metric.properties.take();
                metric.properties = properties.iter().cloned().chain(own).reduce(|all, more| [all, more].concat());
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

/// A message in as many payloads as the chain needs for it.
fn data(topic: Topic<'_>, message: Payload) -> Vec<Event> {
    let (mut parts, mut bytes) = (Vec::<Payload>::new(), 0usize);
    for metric in message.metrics {
        // With its tag and length.
        let length = metric.encoded_len().saturating_add(4);
        bytes = bytes.saturating_add(length);
        match parts.last_mut().filter(|_| bytes <= PART_BYTES_MAX) {
            Some(part) => part.metrics.push(metric),
            None => {
                bytes = length;
                parts.push(Payload { timestamp: message.timestamp, metrics: vec![metric] });
            }
        }
    }
    parts.iter().map(|part| Event::Data { topic: topic.of("DATA"), payload: part.encode_to_vec() }).collect()
}
