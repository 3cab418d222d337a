//! [`Session`]: the service's work as long as its node answers; [`Work`]: what outlives a node that does not.
mod blocks;
mod fleets;
mod messages;
mod sending;
mod signatures;

use super::{
    answer::AnswerMessage,
    attempt::{Outcome, attempt},
    chain::{Chain, Head, RequestOperation},
    clock::{ChainClock, host_seconds},
    followers::{FollowerEvents, Followers},
    funds::Funds,
    job::{Action, Moment},
    keys::Keys,
    last_heard::{Heard, LastHeard},
    limits::{ARRIVED_MAX, BUSY_POLL, IDLE, LINGER, LIST_AGAIN, LOOK_PERIOD, NODE_RETRY},
    mailbox::{Key, Mailbox},
    node::NodeRpc,
    refusals::Refusals,
    room::{Jobs, SetAside, Slots},
    status::{AttemptFailure, StatusBoard, count_attempt},
    transactions::Transactions,
};
use crate::{Bindings, GatewayError};
use alloy_primitives::{Address, B256, U256};
use alloy_signer_local::PrivateKeySigner;
use fleets::Fleets;
use messages::MessageGas;
use signatures::Signed;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// Requests whose answers are asked for in one question.
const ANSWERS_PAGE: usize = 256;

/// What a transaction of the gateway is for.
#[derive(Debug)]
enum Purpose {
    Report,
    Custody,
    Enroll,
    Publish(Vec<Key>),
}

/// An attempt that has ended.
struct Ended {
    request: U256,
    attempt: u32,
    outcome: Result<Outcome, GatewayError>,
}

/// What outlives a node that does not answer: jobs with their answers, attempts under way, messages that are held.
pub(super) struct Work {
    own: Address,
    bindings: Arc<Bindings>,
    jobs: Jobs,
    set_aside: SetAside,
    running: JoinSet<Ended>,
    followers: Followers,
    events: FollowerEvents,
    /// Messages whose signatures are not checked yet.
    signed: VecDeque<Signed>,
    /// Messages that no known key fits.
    unproven: VecDeque<Signed>,
    mailbox: Mailbox,
    refusals: Refusals,
    last_heard: LastHeard,
    fleets: Fleets,
    /// Of the messages that this gateway vouches for: they count up, and about with the time, so that none is used again after a restart.
    last_number: u64,
    funds: Funds,
}

impl Work {
    pub(super) fn new(bindings: Arc<Bindings>, own: Address, status: StatusBoard) -> Self {
        let (followers, events) = Followers::new(own, bindings.clone(), status);
        Self {
            own,
            bindings,
            jobs: Jobs::new(),
            set_aside: SetAside::default(),
            running: JoinSet::new(),
            followers,
            events,
            signed: VecDeque::new(),
            unproven: VecDeque::new(),
            mailbox: Mailbox::default(),
            refusals: Refusals::default(),
            last_heard: LastHeard::default(),
            fleets: Fleets::default(),
            last_number: 0,
            funds: Funds::default(),
        }
    }
}

/// Work with a node that answers.
pub(super) struct Session {
    chain: Chain,
    key: PrivateKeySigner,
    transactions: Transactions<Purpose>,
    status: StatusBoard,
    started: Instant,
    head: Head,
    clock: ChainClock,
    /// Blocks up to this one have been looked at.
    looked_at: u64,
    /// There are more open requests than jobs: they are listed again when there is room, and a page at a time until then.
    has_more: bool,
    /// When the last page was listed, and where the next one begins.
    listed: (Instant, Option<U256>),
    message_gas: MessageGas,
    keys: Keys,
    /// The newest block at the start.
    opened_at: u64,
    /// Blocks in which this gateway last vouched for things before the start, as far as that was asked for.
    left_at: BTreeMap<B256, u64>,
}

impl Session {
    /// Begins: asks where the chain and this gateway's account stand, and what is open.
    pub(super) async fn open(
        node: Arc<dyn NodeRpc>,
        key: PrivateKeySigner,
        status: StatusBoard,
        work: &mut Work,
    ) -> Result<Self, GatewayError> {
        let chain = Chain::open(node).await?;
        let head = chain.head().await?;
        let transactions = Transactions::open(&chain, &head, key.clone()).await?;
        let now = Instant::now();
        let mut session = Self {
            chain,
            key,
            transactions,
            status,
            started: now,
            head,
            clock: ChainClock::new(head.timestamp.to(), host_seconds(), now),
            looked_at: head.number.to(),
            has_more: false,
            listed: (now, None),
            message_gas: MessageGas::default(),
            keys: Keys::default(),
            opened_at: head.number.to(),
            left_at: BTreeMap::new(),
        };
        session.list_requests(work).await?;
        // Blocks of the meantime are not looked at: what they have is asked for.
        work.mailbox.doubt_all(now);
        work.fleets.forget();
        work.followers.look_for_all(session.chain.clone());
        session.status.update(|status| {
            status.problem.clear();
            status.head = session.looked_at;
        });
        Ok(session)
    }

    /// Works until the node fails to answer.
    pub(super) async fn run(mut self, work: &mut Work) -> GatewayError {
        loop {
            if let Err(error) = self.step(work).await {
                return error;
            }
        }
    }

    /// Waits for something to happen, and does what follows from it.
    pub(super) async fn step(&mut self, work: &mut Work) -> Result<(), GatewayError> {
        let (mut ended, mut arrived) = (Vec::new(), Vec::new());
        let room =
            work.mailbox.room().saturating_sub(work.fleets.len()).min(ARRIVED_MAX).saturating_sub(work.signed.len());
        let pause = match self.transactions.waiting() {
            _ if !work.signed.is_empty() || work.fleets.has_work() => Duration::ZERO,
            0 => IDLE,
            _ => BUSY_POLL,
        };
        tokio::select! {
            () = self.chain.news() => {}
            () = tokio::time::sleep(pause) => {}
            Some(done) = work.running.join_next() => ended.push(done),
            Some(message) = work.events.arrivals.recv(), if room > 0 => arrived.push(message),
            Some((id, thing)) = work.events.looked_up.recv() => work.followers.set(id, thing),
        }
        // What comes in a flood is looked at together.
        tokio::time::sleep(LOOK_PERIOD).await;
        while let Some(done) = work.running.try_join_next() {
            ended.push(done);
        }
        while let Ok((id, thing)) = work.events.looked_up.try_recv() {
            work.followers.set(id, thing);
        }
        while arrived.len() < room
            && let Ok(message) = work.events.arrivals.try_recv()
        {
            arrived.push(message);
        }
        self.receive(work, arrived).await;
        self.sort_out_fleets(work).await?;
        for done in ended {
            self.attempt_ended(work, done);
        }
        if self.chain.head_number().await? != self.head.number {
            self.head = self.chain.head().await?;
            if self.clock.see(self.head.timestamp.to(), Instant::now()) {
                // By the wrong time requests may have seemed to be over.
                self.has_more = true;
            }
            self.look_at_blocks(work).await?;
        }
        self.listen(work).await?;
        self.act(work).await?;
        self.publish(work, if self.transactions.waiting() > 0 { LINGER } else { Duration::ZERO }).await?;
        self.show(work);
        Ok(())
    }

    fn now(&self) -> Moment {
        let own = Instant::now();
        Moment { chain: self.clock.seconds(own), own }
    }

    /// Lists the open requests: at the start, and whenever what happened meanwhile is too much to follow.
    async fn list_requests(&mut self, work: &mut Work) -> Result<(), GatewayError> {
        let (mut open, mut cursor) = (BTreeSet::new(), None);
        self.has_more = false;
        loop {
            let (page, next) = self.chain.open_requests(work.own, cursor).await?;
            for request in page {
                open.insert(request.request_id);
                self.take(work, request);
            }
            cursor = next;
            if cursor.is_none() || self.has_more {
                break;
            }
        }
        if !self.has_more {
            work.jobs.retain(|id, _| open.contains(id));
        }
        Ok(())
    }

    fn take(&mut self, work: &mut Work, request: super::chain::Request) {
        if !request.is_open() || !request.gateways.contains(&work.own) {
            return;
        }
        let now = self.now();
        self.has_more |= !work.set_aside.take(&mut work.jobs, request, work.own, now);
    }

    /// Looks through a page of the open requests for such that are due and had no room.
    async fn list_page(&mut self, work: &mut Work) -> Result<(), GatewayError> {
        let (now, own) = (self.now(), work.own);
        let (last, cursor) = self.listed;
        if now.own.saturating_duration_since(last) < LIST_AGAIN {
            return Ok(());
        }
        let (page, next) = self.chain.open_requests(own, cursor).await?;
        self.listed = (now.own, next);
        let open = page.into_iter().filter(|request| request.is_open() && request.gateways.contains(&own));
        work.set_aside.bring_back(&mut work.jobs, open, own, now);
        Ok(())
    }

    /// Takes the answers of other gateways.
    async fn listen(&mut self, work: &mut Work) -> Result<(), GatewayError> {
        let wanted: Vec<_> = work.jobs.values().filter(|job| job.listens()).map(|job| job.request.request_id).collect();
        let now_ms = self.now().chain.saturating_mul(1_000);
        for page in wanted.chunks(ANSWERS_PAGE) {
            for message in self.chain.answers(page).await? {
                let Some(answer) = AnswerMessage::decode(&message).filter(|answer| answer.may_count(now_ms)) else {
                    continue;
                };
                let Some(job) = work.jobs.get_mut(&answer.request) else { continue };
                if let Some(gateway) = answer.signer(self.chain.id).filter(|gateway| *gateway != work.own) {
                    job.hear(gateway, answer);
                }
            }
        }
        Ok(())
    }

    /// Does what is to be done now.
    async fn act(&mut self, work: &mut Work) -> Result<(), GatewayError> {
        let now = self.now();
        work.jobs.retain(|_, job| !job.is_over(now));
        let (mut all, mut slots) = (Vec::new(), Slots::of(work.running.len(), &work.jobs));
        for (id, job) in &mut work.jobs {
            for action in job.actions(now, |attempt| slots.has_room(attempt)) {
                if let Action::Attempt(attempt) = &action {
                    slots.begin(*attempt);
                }
                all.push((*id, action));
            }
        }
        for (id, action) in all {
            match action {
                Action::Attempt(attempt) => self.begin(work, id, attempt),
                Action::Speak(answer) => self.speak(&answer).await?,
                Action::Report(settlement) => self.report(work, id, settlement).await?,
                Action::Custody => self.take_custody(work, id).await?,
            }
        }
        Ok(())
    }

    fn begin(&self, work: &mut Work, id: U256, number: u32) {
        let Some(job) = work.jobs.get(&id) else { return };
        let (chain, bindings, request) = (self.chain.clone(), work.bindings.clone(), job.request.clone());
        let is_plain_read = request.operation == RequestOperation::ReadProperty
            && request.input.is_empty()
            && request.provider.is_none()
            && !request.agreement.is_of_thing();
        let is_last =
            |heard: &&Heard| is_plain_read && heard.feed.is_some_and(|feed| work.followers.still_follows(feed));
        let heard = work.last_heard.get(&(request.thing, request.affordance.as_str().into())).filter(is_last).cloned();
        work.running.spawn(async move {
            let outcome = Box::pin(attempt(&chain, &bindings, &request, heard)).await;
            if outcome.is_err() {
                // The attempt is made again: not at once, where the node is busy or away.
                tokio::time::sleep(NODE_RETRY).await;
            }
            Ended { request: id, attempt: number, outcome }
        });
    }

    fn attempt_ended(&mut self, work: &mut Work, done: Result<Ended, tokio::task::JoinError>) {
        let Ended { request, attempt, outcome } = match done {
            Ok(ended) => ended,
            Err(error) => {
                tracing::error!(%error, "an attempt ended without an outcome");
                return;
            }
        };
        let Some(job) = work.jobs.get_mut(&request) else { return };
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(error) => {
                tracing::warn!(%request, %error, "an attempt was lost");
                job.attempt_lost();
                return;
            }
        };
        count_attempt(outcome.code);
        if outcome.code != 0 {
            tracing::info!(%request, attempt, code = outcome.code, reason = outcome.reason, "an attempt failed");
            let (code, reason) = (outcome.code, outcome.reason.clone());
            self.status.failed(AttemptFailure { request_id: request, attempt, code, reason });
        }
        let mut observed_at_ms = self.clock.milliseconds(Instant::now());
        if let Some(heard) = outcome.heard.clone() {
            observed_at_ms = observed_at_ms.min(heard.at_ms);
            if heard.feed.is_none() {
                let property = (job.request.thing, job.request.affordance.as_str().into());
                observed_at_ms = work.last_heard.put(property, Heard { at_ms: observed_at_ms, ..heard });
            }
        }
        job.attempt_done(attempt, &outcome, |code, result| {
            AnswerMessage::sign(&self.key, self.chain.id, (request, attempt), (code, result), observed_at_ms)
        });
    }

    fn show(&self, work: &Work) {
        self.status.update(|status| {
            status.head = self.looked_at;
            status.open_requests = work.jobs.len();
            status.attempts = work.running.len();
            status.transactions = self.transactions.waiting();
            status.subscriptions = work.followers.len();
            status.messages =
                [work.mailbox.len(), work.signed.len(), work.unproven.len(), work.fleets.len()].iter().sum();
        });
    }
}

#[cfg(test)]
mod tests;
