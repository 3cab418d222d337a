//! The readings that a history of messages must yield. The model shares no logic with the node.
use super::super::{DAY_MS, SIGNING};
use alloy_primitives::{B256, keccak256};
use pervade_rpc_types::{TimeSource, TrustLevel};
use std::{collections::BTreeSet, ops::Range};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Signature {
    None,
    Valid,
    Forged,
}

/// A message with a temperature, and a humidity that is 100 more.
#[derive(Debug, Clone, Copy)]
pub(super) struct Report {
    pub(super) device: u32,
    /// The temperature, which is also the sequence number.
    pub(super) value: i64,
    /// The timestamps of the two values in the payload.
    pub(super) times_ms: [u64; 2],
    /// The time in a signed envelope.
    pub(super) signed_ms: u64,
    pub(super) signature: Signature,
    pub(super) is_garbled: bool,
}

impl Report {
    pub(super) fn valid(device: u32, value: i64, times_ms: [u64; 2]) -> Self {
        let signature = if device == SIGNING { Signature::Valid } else { Signature::None };
        Self { device, value, times_ms, signed_ms: times_ms[0].max(times_ms[1]), signature, is_garbled: false }
    }

    pub(super) fn payload(&self) -> String {
        let t = self.value;
        let h = self.value + 100;
        let [t_at, h_at] = self.times_ms;
        if self.is_garbled { "{garbled".into() } else { format!(r#"{{"t":{t},"h":{h},"tAt":{t_at},"hAt":{h_at}}}"#) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reading {
    pub(super) time_ms: u64,
    pub(super) property: B256,
    pub(super) value: i64,
    pub(super) time_source: TimeSource,
    pub(super) trust_level: TrustLevel,
}

#[derive(Default)]
pub(super) struct Model {
    readings: Vec<(u32, Reading)>,
    /// The position of each message's first reading.
    messages: Vec<usize>,
    sequences: BTreeSet<i64>,
}

impl Model {
    pub(super) fn add(&mut self, report: &Report, arrival_ms: u64) {
        let (message_ms, trust_level) = match (report.device == SIGNING, report.signature) {
            _ if report.is_garbled => return,
            (true, Signature::Valid) if self.sequences.insert(report.value) => (report.signed_ms, TrustLevel::Device),
            (false, Signature::None) => (arrival_ms, TrustLevel::Gateway),
            _ => return,
        };
        self.messages.push(self.readings.len());
        let message_ms = if message_ms + 730 * DAY_MS < arrival_ms { arrival_ms } else { message_ms };
        for ((iri, more, ahead_ms), time_ms) in
            [("urn:t", 0, 30_000), ("urn:h", 100, 3_600_000)].into_iter().zip(report.times_ms)
        {
            let (time_ms, time_source) = match time_ms {
                _ if time_ms > message_ms + ahead_ms => continue,
                _ if time_ms + 730 * DAY_MS < message_ms => (message_ms, TimeSource::Fallback),
                _ => (time_ms, TimeSource::Payload),
            };
            let property = keccak256(iri);
            let value = report.value + more;
            self.readings.push((report.device, Reading { time_ms, property, value, time_source, trust_level }));
        }
    }

    /// Returns the number of messages so far.
    pub(super) fn message_count(&self) -> usize {
        self.messages.len()
    }

    /// Returns the readings of each message of a device, after the message's position among all.
    pub(super) fn messages(&self, device: u32) -> Vec<(usize, Vec<Reading>)> {
        let ends = self.messages.iter().skip(1).copied().chain([self.readings.len()]);
        let all = self.messages.iter().zip(ends).map(|(start, end)| &self.readings[*start..end]);
        let own = all.map(|readings| readings.iter().filter(|(of, _)| *of == device).map(|(_, it)| *it).collect());
        own.enumerate().collect()
    }

    /// Returns the readings that count once, from a list in the order of their arrival.
    pub(super) fn distinct(readings: &[Reading]) -> Vec<Reading> {
        let mut distinct = Vec::new();
        for reading in readings {
            let can_repeat = reading.time_source == TimeSource::Payload && reading.trust_level == TrustLevel::Gateway;
            if !can_repeat || !distinct.contains(reading) {
                distinct.push(*reading);
            }
        }
        distinct
    }

    /// Returns the readings of a period in the order of their arrival.
    pub(super) fn readings(&self, device: u32, period: &Range<u64>) -> Vec<Reading> {
        let selected = self.readings.iter().filter(|(of, reading)| *of == device && period.contains(&reading.time_ms));
        selected.map(|(_, reading)| *reading).collect()
    }
}
