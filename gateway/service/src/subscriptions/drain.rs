//! Empties the MQTT sessions and AMQP queues that a new description no longer uses, and deletes the gateway's own.
//!
//! Their messages keep the old mapping, and reach the journal before those of the affordance's next subscription. That
//! one connects meanwhile, unless it needs the same client ID or queue.
//!
//! A broker can have several names, so a session of the same name at another address may be the same one. Its drain is
//! in doubt until the next subscription has connected, and starts only if that has reached [another broker](super::brokers).
//!
//! If only the name of a session changes, the old and the new one *overlap*. Both get the same messages from the new
//! one's connection until the drain, so nothing is lost in between, and the new one marks its copies.
use super::{client_ids::prefix_key, task::SubscriptionTask};
use alloy_primitives::B512;
use pervade_bindings::{BrokerSession, Thing};
use pervade_journal::FeedId;
use tokio::{sync::watch, task::AbortHandle};

/// Whether a session has to be drained, or `None` while its drain waits.
type Decision = watch::Sender<Option<bool>>;

/// The time at which a drain starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Now,
    /// When the affordance's next subscription has connected, unless that has the same broker.
    IfElsewhere,
    /// When this subscription has connected, whose session overlaps the drained one.
    After(FeedId),
}

/// The task that drains one session. Dropping this stops it.
pub(super) struct Drain {
    feed: FeedId,
    start: Start,
    session: BrokerSession,
    /// The description of the stopped subscription, and the key of its client ID's prefix.
    thing: Thing,
    prefix_key: B512,
    /// A channel whose sender the task holds until it ends.
    running: watch::Receiver<()>,
    is_needed: Decision,
    task: AbortHandle,
}

impl Drain {
    /// Starts to drain the session of a subscription that has been stopped.
    pub(super) fn start(task: SubscriptionTask, session: BrokerSession, start: Start) -> Self {
        let feed = task.feed.key;
        let thing = task.thing.clone();
        let prefix_key = prefix_key(&task.feed);
        let (token, running) = watch::channel(());
        let (is_needed, mut decision) = watch::channel((start == Start::Now).then_some(true));
        let task = tokio::spawn(async move {
            let _token = token;
            let is_needed = decision.wait_for(Option::is_some).await.is_ok_and(|it| *it == Some(true));
            if is_needed {
                Box::pin(task.drain()).await;
            }
        });
        Self { feed, start, session, thing, prefix_key, running, is_needed, task: task.abort_handle() }
    }

    /// Starts a drain that waits for an overlapping subscription, which a further description may lack.
    pub(super) fn end_overlap(&self) {
        if matches!(self.start, Start::After(_)) {
            self.is_needed.send_replace(Some(true));
        }
    }

    /// Prepares for a further description, in which the subscription `feed` uses the session `next`. Returns `false` if
    /// that is the session of a drain in doubt, which is then obsolete.
    pub(super) fn reconsider(&self, feed: FeedId, next: Option<&BrokerSession>) -> bool {
        if self.feed != feed || !self.is_in_doubt() {
            return true;
        }
        if !next.is_some_and(|next| self.session.is_continued_by(next)) {
            self.is_needed.send_replace(Some(true));
        }
        !next.is_some_and(|next| self.session.is_same(next))
    }

    fn is_in_doubt(&self) -> bool {
        self.start == Start::IfElsewhere && self.is_needed.borrow().is_none()
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.has_changed().is_ok()
    }
}

impl Drop for Drain {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A drain at another address, whose session is the subscription's own if both addresses lead to one broker.
pub(super) struct Rival {
    pub(super) thing: Thing,
    pub(super) prefix_key: B512,
    /// Whether it has another broker, once that is known.
    pub(super) is_elsewhere: Option<bool>,
    /// The decision for which it waits, if it is in doubt.
    decision: Option<Decision>,
}

impl Rival {
    pub(super) fn is_in_doubt(&self) -> bool {
        self.decision.is_some()
    }
}

/// The drains for which a subscription has to wait.
#[derive(Default)]
pub(super) struct Predecessors {
    running: Vec<watch::Receiver<()>>,
    pub(super) rivals: Vec<Rival>,
    /// The overlapping drains that [`Self::decide`] has yet to start.
    overlapping: Vec<Decision>,
    /// Whether any of them overlaps the subscription.
    pub(super) has_overlap: bool,
    /// Whether the subscription must not even connect before they have ended.
    pub(super) has_same_session: bool,
}

impl Predecessors {
    /// Selects the running drains that precede the subscription `feed`, which now uses `session`.
    pub(super) fn among(drains: &[Drain], feed: FeedId, session: Option<&BrokerSession>) -> Self {
        let mut found = Self::default();
        for drain in drains.iter().filter(|drain| drain.is_running()) {
            if drain.start == Start::After(feed) {
                found.add_overlap(drain);
            } else if drain.feed == feed {
                found.add(drain, session);
            }
        }
        found
    }

    /// Adds a drain of the subscription's own affordance.
    fn add(&mut self, drain: &Drain, session: Option<&BrokerSession>) {
        self.running.push(drain.running.clone());
        let is_in_doubt = drain.is_in_doubt();
        if !is_in_doubt && session.is_some_and(|session| drain.session.excludes(session)) {
            self.has_same_session = true;
            // The subscription that it waits for can have to wait for this one in turn.
            drain.end_overlap();
        } else if is_in_doubt || session.is_some_and(|session| drain.session.has_same_client_id(session)) {
            let decision = is_in_doubt.then(|| drain.is_needed.clone());
            let thing = drain.thing.clone();
            self.rivals.push(Rival { thing, prefix_key: drain.prefix_key, is_elsewhere: None, decision });
        }
    }

    /// Adds a drain that starts once the subscription has connected.
    pub(super) fn add_overlap(&mut self, drain: &Drain) {
        self.running.push(drain.running.clone());
        self.overlapping.push(drain.is_needed.clone());
        self.has_overlap = true;
    }

    /// Returns whether any of them waits for [`Self::decide`].
    pub(super) fn await_connection(&self) -> bool {
        !self.overlapping.is_empty() || self.rivals.iter().any(Rival::is_in_doubt)
    }

    /// Returns whether the subscription's session may be one of theirs.
    pub(super) fn may_be_continued(&self) -> bool {
        self.has_same_session || self.rivals.iter().any(|rival| rival.is_elsewhere != Some(true))
    }

    /// Starts the overlapping drains and those whose broker the subscription has left, and ends the others. If a broker
    /// has not told, only a new session proves a move. Returns `false` if a drain is given up without a proof.
    pub(super) fn decide(&mut self, has_started_anew: bool) -> bool {
        for is_needed in std::mem::take(&mut self.overlapping) {
            is_needed.send_replace(Some(true));
        }
        let mut is_certain = true;
        for rival in &mut self.rivals {
            if let Some(is_needed) = rival.decision.take() {
                is_needed.send_replace(Some(rival.is_elsewhere.unwrap_or(has_started_anew)));
                is_certain &= rival.is_elsewhere.is_some() || has_started_anew;
            }
        }
        is_certain
    }

    /// Waits until all have ended. Returns `false` if there were none left to wait for.
    pub(super) async fn wait(&mut self) -> bool {
        let running = std::mem::take(&mut self.running);
        let has_waited = !running.is_empty();
        for mut drain in running {
            // Nothing is ever sent, so this returns when the sender is dropped.
            let _ = drain.changed().await;
        }
        has_waited
    }
}
