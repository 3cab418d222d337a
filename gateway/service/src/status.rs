//! The gateway's status, as returned by `pervade_gatewayStatus`, and its metrics.
use super::{
    limits::{FAILURES_SHOWN_MAX, REJECTIONS_SHOWN_MAX, WAITING_SHOWN_MAX},
    rejections::{Origin, count_rejection},
    sources::Sources,
};
use alloy_primitives::{Address, B256};
use metrics::{Counter, counter, describe_counter, describe_gauge, gauge};
use parking_lot::Mutex;
use pervade_bindings::Tenant;
use pervade_journal::Journal;
pub use pervade_rpc_types::{
    AttemptFailure, GatewayStatus, JournalStatus, MessageRejection, SubscriptionError, TenantStatus, WaitingDevice,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::UNIX_EPOCH,
};

/// A shared handle to the gateway's status. It is cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct StatusBoard {
    status: Arc<Mutex<GatewayStatus>>,
    sources: Sources,
    /// Whether the chain refuses the account's transactions.
    is_barred: Arc<AtomicBool>,
}

impl StatusBoard {
    /// Returns a snapshot of the status.
    pub fn get(&self) -> GatewayStatus {
        let mut status = GatewayStatus { sources: self.sources.list(), ..self.status.lock().clone() };
        // This hides any other problem. A rotation empties the old account, but new funds would not help it.
        if self.is_barred.load(Ordering::Relaxed) {
            status.problem = describe_barred(status.account);
        }
        status
    }

    /// Returns the chain's protocol version, or zero until the gateway has reached a node.
    pub(crate) fn protocol_version(&self) -> u16 {
        self.status.lock().protocol_version
    }

    /// Records whether the chain refuses the account's transactions, and logs a change.
    pub(crate) fn set_barred(&self, is_barred: bool) {
        gauge!("pervade_gateway_barred").set(u8::from(is_barred));
        if self.is_barred.swap(is_barred, Ordering::Relaxed) == is_barred {
            return;
        }
        let account = self.status.lock().account;
        if is_barred {
            tracing::error!(reason = describe_barred(account), "gateway cannot publish");
        } else {
            tracing::info!(%account, "gateway account may send transactions again");
        }
    }

    pub(super) fn sources(&self) -> &Sources {
        &self.sources
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut GatewayStatus)) {
        let mut status = self.status.lock();
        change(&mut status);
        gauge!("pervade_gateway_open_requests").set(status.open_requests as f64);
        gauge!("pervade_gateway_attempts_running").set(status.attempts as f64);
        gauge!("pervade_gateway_transactions_waiting").set(status.transactions as f64);
        gauge!("pervade_gateway_subscriptions").set(status.subscriptions as f64);
        gauge!("pervade_gateway_messages_waiting").set(status.messages as f64);
        gauge!("pervade_gateway_unfunded").set(if status.unfunded { 1.0 } else { 0.0 });
    }

    /// Replaces the status of the tenants. The gauges of a tenant that no longer exists are set to zero.
    pub(crate) fn set_tenants(&self, tenants: Vec<TenantStatus>) {
        let mut status = self.status.lock();
        if status.tenants != tenants {
            let is_gone = |known: &&TenantStatus| tenants.iter().all(|tenant| tenant.account != known.account);
            for gone in status.tenants.iter().filter(is_gone) {
                record_tenant(&TenantStatus { account: gone.account, gas_budget: Some(0), ..TenantStatus::default() });
            }
            tenants.iter().filter(|tenant| !status.tenants.contains(tenant)).for_each(record_tenant);
            status.tenants = tenants;
        }
    }

    /// Records a subscription error, replacing any earlier one for the same affordance.
    pub(crate) fn set_subscription_error(&self, error: SubscriptionError) {
        self.clear_subscription_errors(error.thing, Some(&error.affordance));
        let mut status = self.status.lock();
        status.subscription_errors.push_front(error);
        status.subscription_errors.truncate(REJECTIONS_SHOWN_MAX);
    }

    /// Clears the subscription error of one affordance, or of all of a thing's affordances.
    pub(crate) fn clear_subscription_errors(&self, thing: B256, affordance: Option<&str>) {
        let is_match =
            |known: &SubscriptionError| known.thing == thing && affordance.is_none_or(|name| name == known.affordance);
        self.status.lock().subscription_errors.retain(|known| !is_match(known));
    }

    /// Changes the counts of a thing or fleet.
    pub(crate) fn count(&self, source: B256, change: impl FnOnce(&mut pervade_rpc_types::IntakeStatus)) {
        change(self.status.lock().intake.entry(source).or_default());
    }

    /// Counts a message. `problem` is empty unless it has failed.
    pub(crate) fn count_received(&self, source: B256, problem: String) {
        self.count(source, |counts| {
            counts.received += 1;
            counts.failed += u64::from(!problem.is_empty());
            counts.problem = problem;
        });
    }

    /// Forgets the counts of a thing or fleet that has no subscriptions, unless it has dead letters.
    pub(crate) fn forget_counts(&self, source: B256) {
        self.status.lock().intake.retain(|thing, counts| *thing != source || counts.dead_letters > 0);
    }

    /// Lists a device as waiting for enrollment.
    pub(crate) fn add_waiting(&self, thing: B256, mut device: WaitingDevice) {
        let waiting = &mut self.status.lock().waiting;
        if waiting.is_empty() {
            tracing::warn!(id = device.id, "device is not enrolled; run `pervade thing show` to list waiting devices");
        }
        device.messages = device.messages.saturating_add(waiting.remove(&thing).map_or(0, |known| known.messages));
        if waiting.len() >= WAITING_SHOWN_MAX {
            // The keys are hashes, so evicting the next one is effectively random.
            let next = waiting.range(thing..).chain(&*waiting).next().map(|(other, _)| *other);
            waiting.remove(&next.unwrap_or_default());
        }
        waiting.insert(thing, device);
    }

    pub(crate) fn enrolled(&self, thing: B256) {
        self.status.lock().waiting.remove(&thing);
    }

    pub(crate) fn failed(&self, failure: AttemptFailure) {
        let mut status = self.status.lock();
        status.failures.push_front(failure);
        status.failures.truncate(FAILURES_SHOWN_MAX);
    }

    /// Updates the status of the journal. Returns the reason why messages are not being acknowledged, if any.
    pub(super) fn set_journal(&self, journal: &Journal) -> String {
        let summary = journal.summary();
        let share = journal.share();
        let full = summary.backlogs.keys().find(|tenant| journal.is_full(**tenant));
        let problem = match (&summary.failure, full) {
            (Some(failure), _) => failure.to_string(),
            (None, Some(tenant)) => format!(
                "the journal is full for tenant {tenant} ({share} bytes), so its messages wait at their sources; find \
                 out why they do not reach the chain, or raise the journal size"
            ),
            (None, None) => String::new(),
        };
        let backlogs = || summary.backlogs.values();
        let entries = backlogs().map(|one| one.entries).sum();
        let bytes = backlogs().map(|one| one.bytes).sum();
        let age_ms = summary.oldest_ms.map_or(0, |oldest_ms| journal.now_ms().saturating_sub(oldest_ms));
        let largest = backlogs().map(|backlog| backlog.bytes).max().unwrap_or_default();
        gauge!("pervade_gateway_journal_bytes").set(bytes as f64);
        gauge!("pervade_gateway_journal_usage_ratio").set(largest as f64 / share as f64);
        gauge!("pervade_gateway_journal_oldest_seconds").set(age_ms as f64 / 1_000.0);
        gauge!("pervade_gateway_journal_blocked").set(if problem.is_empty() { 0.0 } else { 1.0 });
        gauge!("pervade_gateway_journal_restored").set(u8::from(summary.restored_at_ms.is_some()));
        let bytes_max = journal.bytes_max();
        let oldest_ms = summary.oldest_ms;
        self.update(|status| {
            status.messages = entries as usize;
            status.journal = JournalStatus { entries, bytes, bytes_max, oldest_ms, problem: problem.clone() };
        });
        problem
    }

    /// Counts a rejected or suspect message in the status, and logs it unless that would flood the log.
    pub(crate) fn reject(&self, origin: impl Into<Origin>, reason: &str) {
        let origin = origin.into();
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let mut logged = None;
        self.update(|status| logged = count_rejection(&mut status.rejections, origin, reason, now));
        if let Some(MessageRejection { thing, device, topic, messages, .. }) = logged {
            tracing::warn!(%thing, device, topic, reason, messages, "problem with device messages");
        }
    }
}

fn describe_barred(account: Address) -> String {
    format!(
        "the account {account} is revoked, or its member is expelled or may not send transactions; if the key is \
         revoked, restore gateway.json from a backup made after its last rotation, or run `pervade member rotate gateway`"
    )
}

fn record_tenant(status: &TenantStatus) {
    let labels = [("tenant", status.account.map_or(Tenant::Anyone, Tenant::Account).to_string())];
    gauge!("pervade_gateway_tenant_gas_used", &labels).set(status.gas_used as f64);
    gauge!("pervade_gateway_tenant_gas_budget", &labels).set(status.gas_budget.map_or(f64::INFINITY, |gas| gas as f64));
    gauge!("pervade_gateway_tenant_exhausted", &labels).set(if status.problem.is_empty() { 0.0 } else { 1.0 });
    gauge!("pervade_gateway_tenant_subscriptions", &labels).set(status.subscriptions as f64);
    gauge!("pervade_gateway_tenant_subscriptions_max", &labels).set(status.subscriptions_max as f64);
    gauge!("pervade_gateway_tenant_attempts", &labels).set(status.attempts as f64);
    gauge!("pervade_gateway_tenant_attempts_max", &labels).set(status.attempts_max as f64);
    gauge!("pervade_gateway_tenant_messages", &labels).set(status.messages as f64);
}

/// Registers the descriptions of the gateway's metrics with the installed recorder.
pub fn describe_metrics() {
    describe_gauge!("pervade_gateway_open_requests", "Open requests that name this gateway");
    describe_gauge!("pervade_gateway_attempts_running", "Running attempts");
    describe_gauge!("pervade_gateway_transactions_waiting", "Pending transactions of the gateway");
    describe_gauge!("pervade_gateway_subscriptions", "Active subscriptions to properties and events");
    describe_gauge!("pervade_gateway_source_failing", "1 if the subscription cannot reach its source, else 0");
    describe_counter!("pervade_gateway_node_calls_total", "Calls to the node whose reply was awaited, by method");
    describe_gauge!("pervade_gateway_messages_waiting", "Device messages that are not on chain yet");
    describe_gauge!("pervade_gateway_unfunded", "1 if the account could not pay for the last transaction, else 0");
    describe_gauge!("pervade_gateway_barred", "1 if the account is revoked or may not send transactions, else 0");
    describe_gauge!("pervade_gateway_tenant_gas_used", "Gas charged to the tenant in the current period");
    describe_gauge!("pervade_gateway_tenant_gas_budget", "The tenant's gas budget for one period");
    describe_gauge!("pervade_gateway_tenant_exhausted", "1 if the tenant has used its gas budget, else 0");
    describe_gauge!("pervade_gateway_tenant_subscriptions", "The tenant's active subscriptions");
    describe_gauge!("pervade_gateway_tenant_subscriptions_max", "The tenant's share of the subscriptions");
    describe_gauge!("pervade_gateway_tenant_attempts", "The tenant's running attempts");
    describe_gauge!("pervade_gateway_tenant_attempts_max", "The tenant's share of the concurrent attempts");
    describe_gauge!("pervade_gateway_tenant_messages", "The tenant's messages that are not on chain yet");
    describe_gauge!("pervade_gateway_journal_bytes", "Size of the messages in the journal");
    describe_gauge!("pervade_gateway_journal_usage_ratio", "Largest fraction of its journal share that a tenant uses");
    describe_gauge!("pervade_gateway_journal_oldest_seconds", "Age of the oldest message in the journal");
    describe_gauge!("pervade_gateway_journal_blocked", "1 if the journal is full for a tenant or failing, else 0");
    describe_gauge!(
        "pervade_gateway_journal_restored",
        "1 if the chain has own batches that the journal lacks, else 0"
    );
    describe_gauge!("pervade_gateway_dead_letters_usage_ratio", "Used fraction of the space for dead letters");
    describe_counter!("pervade_gateway_journal_errors_total", "Storage errors of the journal");
    describe_gauge!("pervade_gateway_messages_held_back", "Unsigned messages that are held back, by reason");
    describe_gauge!("pervade_gateway_messages_unconfirmed", "Messages that too few gateways have confirmed");
    describe_gauge!("pervade_gateway_streams_led", "Streams in which this gateway is the leader");
    describe_counter!("pervade_gateway_attempts_total", "Request attempts, by failure code (0 is success)");
    describe_counter!("pervade_gateway_reports_total", "Gateway transactions, by outcome");
    describe_counter!("pervade_gateway_webhook_requests_total", "Requests to the webhook server, by outcome");
    describe_counter!("pervade_gateway_messages_total", "Device messages, by outcome");
}

pub(super) fn count_attempt(code: u16) {
    counter!("pervade_gateway_attempts_total", "code" => code.to_string()).increment(1);
}

pub(super) fn count_report(outcome: &'static str) {
    counter!("pervade_gateway_reports_total", "outcome" => outcome).increment(1);
}

pub(super) fn count_messages(outcome: &'static str, count: usize) {
    message_counter(outcome).increment(count as u64);
}

pub(super) fn message_counter(outcome: &'static str) -> Counter {
    counter!("pervade_gateway_messages_total", "outcome" => outcome)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::U256;

    #[test]
    fn keeps_most_recent_failures_up_to_limit() {
        let board = StatusBoard::default();
        for attempt in 0..u32::try_from(FAILURES_SHOWN_MAX).unwrap() + 1 {
            board.failed(AttemptFailure { request_id: U256::ONE, attempt, code: 1, reason: String::new() });
        }
        let failures = board.get().failures;
        assert_eq!(failures.len(), FAILURES_SHOWN_MAX);
        assert_eq!((failures[0].attempt, failures[FAILURES_SHOWN_MAX - 1].attempt), (32, 1));
    }

    #[test]
    fn lists_each_subscription_error_once_until_cleared() {
        let board = StatusBoard::default();
        let fail = |thing: u8, name: &str| {
            let affordance = name.to_owned();
            let reason = "rejected".to_owned();
            board.set_subscription_error(SubscriptionError { thing: B256::repeat_byte(thing), affordance, reason });
        };
        let listed = || board.get().subscription_errors.iter().map(|one| one.affordance.clone()).collect::<Vec<_>>();
        for (thing, name) in [(1, "a"), (1, "b"), (2, "c"), (1, "a")] {
            fail(thing, name);
        }
        assert_eq!(listed(), ["a", "c", "b"]);
        board.clear_subscription_errors(B256::repeat_byte(1), Some("a"));
        assert_eq!(listed(), ["c", "b"]);
        board.clear_subscription_errors(B256::repeat_byte(1), None);
        assert_eq!(listed(), ["c"]);
        for number in 0..=REJECTIONS_SHOWN_MAX {
            fail(3, &number.to_string());
        }
        assert_eq!((listed().len(), listed()[REJECTIONS_SHOWN_MAX - 1].as_str()), (REJECTIONS_SHOWN_MAX, "1"));
    }
}
