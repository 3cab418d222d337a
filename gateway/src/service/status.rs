//! What a gateway shows of itself: `pervade_gatewayStatus`, and its metrics.
use super::limits::{FAILURES_SHOWN_MAX, REFUSALS_SHOWN_MAX, WAITING_SHOWN_MAX};
use alloy_primitives::{Address, B256, U256};
use metrics::{counter, describe_counter, describe_gauge, gauge};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

/// A gateway's state of the moment.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GatewayStatus {
    /// Its account, which requests and things name.
    pub account: Address,
    /// Wei of the account; it pays for reports and messages.
    pub balance: U256,
    /// Newest block that it has looked at.
    pub head: u64,
    /// Open requests that name it.
    pub open_requests: usize,
    /// Attempts under way.
    pub attempts: usize,
    /// Its transactions that are in no block yet.
    pub transactions: u64,
    /// Things whose messages it takes.
    pub subscriptions: usize,
    /// Messages of things that are not on the chain yet.
    pub messages: usize,
    /// Its account could not pay for the last transaction that it had to send.
    pub unfunded: bool,
    /// What keeps it from working, and what to do; empty if nothing does.
    pub problem: String,
    /// What failed last, the newest first.
    pub failures: VecDeque<AttemptFailure>,
    /// Messages of things that the chain does not take, by thing and reason, the newest trouble first.
    pub refusals: Vec<MessageRefusal>,
    /// Properties and events of things that it should hear and cannot, the newest trouble first.
    pub unheard: VecDeque<Unheard>,
    /// Devices that speak on the topics of a fleet and are not enrolled, by the names that they would have.
    pub waiting: BTreeMap<B256, WaitingDevice>,
}

/// A device that waits for the yes of a fleet's owner.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WaitingDevice {
    /// The fleet.
    pub fleet: B256,
    /// The id that it would have.
    pub id: String,
    /// What its topic has for the fleet's variables.
    pub values: BTreeMap<String, String>,
    /// How many of its messages were dropped.
    pub messages: u64,
}

/// A property or an event of a thing that the gateway cannot follow.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Unheard {
    /// The thing.
    pub thing: B256,
    /// Name of the property or event.
    pub affordance: String,
    /// Why.
    pub reason: String,
}

/// Messages of a thing that the chain does not take.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MessageRefusal {
    /// The thing.
    pub thing: B256,
    /// Why, and what helps.
    pub reason: String,
    /// How many since the gateway started.
    pub messages: u64,
}

/// An attempt that failed.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AttemptFailure {
    /// The request.
    pub request_id: U256,
    /// The attempt, from 1.
    pub attempt: u32,
    /// Failure code.
    pub code: u16,
    /// Why, in words.
    pub reason: String,
}

/// The status, shared between the service and those who show it. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct StatusBoard(Arc<Mutex<GatewayStatus>>);

impl StatusBoard {
    /// As it stands.
    pub fn get(&self) -> GatewayStatus {
        self.0.lock().clone()
    }

    /// Newest block that the gateway has looked at.
    pub(crate) fn head(&self) -> u64 {
        self.0.lock().head
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut GatewayStatus)) {
        let mut status = self.0.lock();
        change(&mut status);
        gauge!("pervade_gateway_open_requests").set(status.open_requests as f64);
        gauge!("pervade_gateway_attempts_running").set(status.attempts as f64);
        gauge!("pervade_gateway_transactions_waiting").set(status.transactions as f64);
        gauge!("pervade_gateway_subscriptions").set(status.subscriptions as f64);
        gauge!("pervade_gateway_messages_waiting").set(status.messages as f64);
        gauge!("pervade_gateway_unfunded").set(if status.unfunded { 1.0 } else { 0.0 });
    }

    /// Shows why something cannot be heard.
    pub(crate) fn lost(&self, unheard: Unheard) {
        self.heard(unheard.thing, Some(&unheard.affordance));
        let mut status = self.0.lock();
        status.unheard.push_front(unheard);
        status.unheard.truncate(REFUSALS_SHOWN_MAX);
    }

    /// A property or an event of a thing is heard again, or all that the thing had is no more.
    pub(crate) fn heard(&self, thing: B256, affordance: Option<&str>) {
        let is_meant = |known: &Unheard| known.thing == thing && affordance.is_none_or(|name| name == known.affordance);
        self.0.lock().unheard.retain(|known| !is_meant(known));
    }

    /// Shows a device that is not enrolled.
    pub(crate) fn waits(&self, thing: B256, mut device: WaitingDevice) {
        let waiting = &mut self.0.lock().waiting;
        if waiting.is_empty() {
            tracing::warn!(id = device.id, "a device is not enrolled: `pervade fleet show` lists those that wait");
        }
        device.messages = device.messages.saturating_add(waiting.remove(&thing).map_or(0, |known| known.messages));
        if waiting.len() >= WAITING_SHOWN_MAX {
            // Names are hashes: the next one is any one.
            let next = waiting.range(thing..).chain(&*waiting).next().map(|(other, _)| *other);
            waiting.remove(&next.unwrap_or_default());
        }
        waiting.insert(thing, device);
    }

    pub(crate) fn enrolled(&self, thing: B256) {
        self.0.lock().waiting.remove(&thing);
    }

    pub(crate) fn failed(&self, failure: AttemptFailure) {
        let mut status = self.0.lock();
        status.failures.push_front(failure);
        status.failures.truncate(FAILURES_SHOWN_MAX);
    }
}

/// Says what the metrics mean, to a recorder that is installed.
pub fn describe_metrics() {
    describe_gauge!("pervade_gateway_open_requests", "Open requests that name this gateway");
    describe_gauge!("pervade_gateway_attempts_running", "Attempts under way");
    describe_gauge!("pervade_gateway_transactions_waiting", "Transactions of the gateway in no block yet");
    describe_gauge!("pervade_gateway_subscriptions", "Things whose messages this gateway takes");
    describe_gauge!("pervade_gateway_messages_waiting", "Messages of things that are not on the chain yet");
    describe_gauge!("pervade_gateway_unfunded", "1 if the account could not pay for the last transaction, else 0");
    describe_counter!("pervade_gateway_attempts_total", "Attempts at requests, by failure code (0: a result)");
    describe_counter!("pervade_gateway_reports_total", "Reports sent, by outcome");
    describe_counter!("pervade_gateway_messages_total", "Messages of things, by outcome");
}

pub(super) fn count_attempt(code: u16) {
    counter!("pervade_gateway_attempts_total", "code" => code.to_string()).increment(1);
}

pub(super) fn count_report(outcome: &'static str) {
    counter!("pervade_gateway_reports_total", "outcome" => outcome).increment(1);
}

pub(super) fn count_messages(outcome: &'static str, count: usize) {
    counter!("pervade_gateway_messages_total", "outcome" => outcome).increment(count as u64);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_failures_are_kept_up_to_the_limit() {
        let board = StatusBoard::default();
        for attempt in 0..u32::try_from(FAILURES_SHOWN_MAX).unwrap() + 1 {
            board.failed(AttemptFailure { request_id: U256::ONE, attempt, code: 1, reason: String::new() });
        }
        let failures = board.get().failures;
        assert_eq!(failures.len(), FAILURES_SHOWN_MAX);
        assert_eq!((failures[0].attempt, failures[FAILURES_SHOWN_MAX - 1].attempt), (32, 1));
    }

    #[test]
    fn what_cannot_be_heard_is_shown_once_until_it_is_heard() {
        let board = StatusBoard::default();
        let lose = |thing: u8, name: &str| {
            let (affordance, reason) = (name.to_owned(), "refused".to_owned());
            board.lost(Unheard { thing: B256::repeat_byte(thing), affordance, reason });
        };
        let shown = || board.get().unheard.iter().map(|one| one.affordance.clone()).collect::<Vec<_>>();
        for (thing, name) in [(1, "a"), (1, "b"), (2, "c"), (1, "a")] {
            lose(thing, name);
        }
        assert_eq!(shown(), ["a", "c", "b"]);
        board.heard(B256::repeat_byte(1), Some("a"));
        assert_eq!(shown(), ["c", "b"]);
        board.heard(B256::repeat_byte(1), None);
        assert_eq!(shown(), ["c"]);
        for number in 0..=REFUSALS_SHOWN_MAX {
            lose(3, &number.to_string());
        }
        assert_eq!((shown().len(), shown()[REFUSALS_SHOWN_MAX - 1].as_str()), (REFUSALS_SHOWN_MAX, "1"));
    }
}
