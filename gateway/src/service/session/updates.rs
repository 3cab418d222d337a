//! Applies what the node has pushed, and tells it which blocks the gateway needs.
use super::{ServiceState, Session};
use crate::{
    GatewayError,
    service::{
        chain::ChainHead,
        limits::{FOLLOW_AFTER, NODE_STALL_MAX},
        link::{Mirror, link_error},
        response::GatewayResponse,
    },
};
use alloy_primitives::Bytes;
use pervade_link::{Head, ToNode};
use std::time::{Duration, Instant};

/// The maximum number of requests per `pervade_getResponses` call.
const RESPONSES_PAGE: usize = 256;

/// The state that decides whether the gateway needs every block, or another node.
#[derive(Default)]
pub(super) struct Following {
    is_on: bool,
    /// The block time up to which a key rotation could still make a signature valid.
    pub(super) until_seconds: u64,
    /// The nonce of the oldest pending transaction, and the time since which it has been the oldest.
    oldest: Option<(u64, Instant)>,
    /// The latest block while transactions are pending, and the time since which it has been the latest.
    latest: Option<(u64, Instant)>,
}

/// Returns the time for which `value` has stayed the same and present.
fn unchanged_for(last: &mut Option<(u64, Instant)>, value: Option<u64>) -> Duration {
    *last = value.map(|value| last.filter(|(known, _)| *known == value).unwrap_or((value, Instant::now())));
    last.map_or(Duration::ZERO, |(_, since)| since.elapsed())
}

impl Session {
    /// Processes the new blocks, responses and rejections of transactions.
    pub(super) async fn receive(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        // The update that is taken afterward has the requests of all these responses.
        let responses = self.chain.pushed(|mirror| mirror.responses.take())?;
        if let Some(update) = self.chain.pushed(Mirror::take_update)? {
            let now = Instant::now();
            let made_at = now.checked_sub(Duration::from_millis(update.age_ms)).unwrap_or(now);
            self.head = ChainHead::from(&update.head);
            state.journal.see_block(update.head.timestamp);
            // If the clock was ahead, requests may have been dropped as expired by mistake.
            self.has_more |= self.clock.see(update.head.timestamp, made_at);
            self.process_blocks(state, update).await?;
        }
        self.record_responses(state, &responses);
        for rejected in self.transactions.take_rejected(&self.chain).await? {
            state.usage.settle(rejected.hash, Some(0));
            if let Some(purpose) = rejected.purpose {
                self.on_finished(purpose);
            }
        }
        self.follow().await
    }

    pub(super) fn see_account(&mut self, state: &mut ServiceState, head: &Head) {
        self.status.update(|status| status.balance = head.balance);
        self.transactions.set_balance(head.balance);
        state.usage.set_unpaid(&head.unpaid);
    }

    /// Asks for every block while the gateway waits for one that need not concern it. Leaves a node that has lost its
    /// peers, which still answers but makes no progress.
    async fn follow(&mut self) -> Result<(), GatewayError> {
        let waiting = self.transactions.waiting();
        let oldest = (waiting > 0).then(|| self.transactions.next_nonce() - waiting);
        let oldest = oldest.filter(|nonce| !self.transactions.is_on_its_way(*nonce));
        if unchanged_for(&mut self.following.latest, oldest.map(|_| self.processed_block)) >= NODE_STALL_MAX {
            return Err(link_error("transactions are pending, but the node has no new blocks; check its peers"));
        }
        let needs_blocks = unchanged_for(&mut self.following.oldest, oldest) >= FOLLOW_AFTER
            || self.has_more
            || self.head.timestamp.to::<u64>() < self.following.until_seconds;
        if std::mem::replace(&mut self.following.is_on, needs_blocks) != needs_blocks {
            self.chain.notify(ToNode::Follow(needs_blocks)).await?;
        }
        Ok(())
    }

    /// Loads the responses that other gateways have sent before the jobs were listed.
    pub(super) async fn list_responses(&self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let request_ids: Vec<_> =
            state.jobs.values().filter(|job| job.needs_responses()).map(|job| job.request.request_id).collect();
        for page in request_ids.chunks(RESPONSES_PAGE) {
            self.record_responses(state, &self.chain.responses(page).await?);
        }
        Ok(())
    }

    fn record_responses(&self, state: &mut ServiceState, messages: &[Bytes]) {
        let now_ms = self.now().chain.saturating_mul(1_000);
        for response in messages.iter().filter_map(|message| GatewayResponse::decode(message)) {
            if let Some(job) = state.jobs.get_mut(&response.request)
                && job.request.request_hash == response.request_hash
                && response.is_acceptable(now_ms)
                && let Some(gateway) = response.signer(self.chain.domain).filter(|gateway| *gateway != state.own)
            {
                job.record_response(gateway, response);
            }
        }
    }
}
