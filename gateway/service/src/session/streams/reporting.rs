//! Reports what the publisher does in the status, the metrics and the log.
use crate::{
    diagnosis::RejectedMessage,
    envelope,
    limits::HELD_BACK_LOG_INTERVAL,
    private::PrivateStreams,
    publisher::{Capacity, DropCause, Dropped, Output, Publisher},
    rejections::{Origin, rejection_reason},
    session::{SessionContext, fleets::mark_waiting},
    status::count_messages,
    subscriptions::SubscriptionManager,
};
use alloy_sol_types::SolError;
use metrics::gauge;
use pervade_contracts::{IThings, explain_revert};
use pervade_journal::JournaledMessage;
use pervade_rpc_types::{HoldReason, StreamStatus};
use std::{collections::BTreeMap, time::Instant};

/// The rejection code for a payload that the mapping cannot decode.
const UNDECODABLE: u16 = 5;

/// Returns the dropped entries that a replay may still publish. The others are in the transactions that rejected them.
pub(super) fn unpublished(output: &Output) -> Vec<JournaledMessage> {
    let is_kept = |dropped: &&Dropped| match &dropped.cause {
        DropCause::Chain { error, .. } => error.starts_with(&IThings::EnrollmentDenied::SELECTOR),
        DropCause::Gateway(_) => true,
    };
    output.dropped.iter().filter(is_kept).map(|dropped| dropped.entry.clone()).collect()
}

/// Counts the messages that have left the journal, and names the cause for those that were not published.
pub(super) fn report_messages(context: &SessionContext, subscriptions: &SubscriptionManager, output: &Output) {
    if output.is_restored {
        context.journal.note_restore();
    }
    if output.published > 0 {
        count_messages("published", output.published);
    }
    if output.too_early > 0 {
        count_messages("too-early", output.too_early);
    }
    for Dropped { entry, cause } in &output.dropped {
        match cause {
            DropCause::Chain { error, .. } if error.starts_with(&IThings::EnrollmentDenied::SELECTOR) => {
                mark_waiting(&context.status, entry);
            }
            DropCause::Chain { code, error } => {
                count_messages("rejected-on-chain", 1);
                let (thing, mapping, payload, observed_at_ms) = match envelope::read(&entry.payload, entry.thing) {
                    Ok(signed) => (signed.thing, signed.mappingId, signed.payload, signed.observedAtMs),
                    Err(_) => (entry.thing, entry.mapping, entry.payload.clone(), entry.arrived_at_ms),
                };
                context.diagnoser.explain(RejectedMessage {
                    thing,
                    mapping,
                    payload,
                    observed_at_ms,
                    reason: explain_revert(error).unwrap_or_else(|| rejection_reason(*code).to_owned()),
                    is_decoding: *code == UNDECODABLE,
                });
            }
            DropCause::Gateway(reason) => {
                count_messages("rejected", 1);
                let device = entry.device.as_deref().cloned().unwrap_or_default();
                let topic = subscriptions.topic(entry.source, entry.mapping, &device.variables);
                let origin = Origin { source: entry.source, device: device.id, topic: topic.unwrap_or_default() };
                context.status.reject(origin, reason);
            }
        }
    }
}

/// The state of the streams as it was last reported.
#[derive(Default)]
pub(super) struct StreamReporter {
    pub(super) statuses: Vec<StreamStatus>,
    unconfirmed: u64,
    logged_at: BTreeMap<HoldReason, Instant>,
}

impl StreamReporter {
    /// Returns whether any stream has messages besides its unconfirmed ones.
    pub(super) fn has_messages(&self) -> bool {
        self.statuses.iter().any(|stream| stream.messages > stream.unconfirmed)
    }

    /// Reports the state of all streams after a step of the publisher.
    pub(super) fn report(
        &mut self,
        context: &SessionContext,
        private: &PrivateStreams,
        publisher: &Publisher,
        capacity: &Capacity,
    ) {
        let mut streams = publisher.statuses(capacity);
        let cursor = publisher.cursor();
        let head = context.head_number();
        for stream in streams.iter_mut().filter(|stream| cursor > head && stream.messages > 0) {
            stream.held_back = Some(HoldReason::Node);
            stream.problem = format!(
                "the node is at block {head}, but the journal has seen block {cursor}; wait until the node is synced, or \
                 delete the journal if the chain was reset"
            );
        }
        private.on_step(publisher.private_holds(capacity));
        let private = private.statuses(&context.journal);
        for reason in HoldReason::ALL {
            let is_held = |stream: &&StreamStatus| stream.held_back == Some(reason);
            let held = || streams.iter().chain(&private).filter(is_held);
            let messages: u64 = held().map(|stream| stream.messages).sum();
            gauge!("pervade_gateway_messages_held_back", "reason" => reason.as_str()).set(messages as f64);
            if let Some(StreamStatus { id, problem, .. }) = held().next()
                && self.logged_at.get(&reason).is_none_or(|last| last.elapsed() >= HELD_BACK_LOG_INTERVAL)
            {
                self.logged_at.insert(reason, Instant::now());
                tracing::warn!(reason = reason.as_str(), messages, stream = %id, problem, "gateway is holding back messages");
            }
        }
        let unconfirmed: u64 = streams.iter().map(|stream| stream.unconfirmed).sum();
        gauge!("pervade_gateway_messages_unconfirmed").set(unconfirmed as f64);
        gauge!("pervade_gateway_streams_led")
            .set(streams.iter().filter(|stream| stream.leader == context.own).count() as f64);
        if unconfirmed > self.unconfirmed
            && self.logged_at.get(&HoldReason::Quorum).is_none_or(|last| last.elapsed() >= HELD_BACK_LOG_INTERVAL)
        {
            self.logged_at.insert(HoldReason::Quorum, Instant::now());
            tracing::warn!(messages = unconfirmed, "too few gateways confirm messages; keeping them in the journal");
        }
        self.unconfirmed = unconfirmed;
        self.statuses = streams;
    }
}
