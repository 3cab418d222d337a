//! Empties the MQTT sessions and AMQP queues that a new description no longer uses, and deletes the gateway's own.
//!
//! Their messages keep the old mapping, and reach the journal before those of the affordance's next subscription. That
//! one connects meanwhile, unless it needs the same client ID or queue.
//!
//! A broker can have several names, so a session of the same name at another address may be the same one. Its drain is
//! in doubt until the next subscription has connected, and starts only if that has reached [another broker](super::brokers).
use super::{Feed, brokers::Move, task::SubscriptionTask};
use pervade_bindings::BrokerSession;
use pervade_journal::{FeedId, Journal};
use tokio::{sync::watch, task::AbortHandle};

/// The task that drains one session. Dropping this stops it.
pub(super) struct Drain {
    feed: FeedId,
    /// The [`Feed::address`] of the stopped subscription.
    address: u64,
    session: BrokerSession,
    /// A channel whose sender the task holds until it ends.
    running: watch::Receiver<()>,
    /// Whether the session has to be drained, or `None` while that is in doubt.
    is_needed: watch::Sender<Option<bool>>,
    task: AbortHandle,
}

impl Drain {
    /// Starts to drain the session of a subscription that has been stopped.
    pub(super) fn start(task: SubscriptionTask, session: BrokerSession, is_in_doubt: bool) -> Self {
        let feed = task.feed.key;
        let address = task.feed.address();
        let (token, running) = watch::channel(());
        let (is_needed, mut decision) = watch::channel((!is_in_doubt).then_some(true));
        let task = tokio::spawn(async move {
            let _token = token;
            let is_needed = decision.wait_for(Option::is_some).await.is_ok_and(|it| *it == Some(true));
            if is_needed {
                Box::pin(task.drain()).await;
            }
        });
        Self { feed, address, session, running, is_needed, task: task.abort_handle() }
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
        self.is_needed.borrow().is_none()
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

/// The drains for which a subscription has to wait.
#[derive(Default)]
pub(super) struct Predecessors {
    running: Vec<watch::Receiver<()>>,
    /// The address of each drain in doubt, and the decision for which it waits.
    in_doubt: Vec<(u64, watch::Sender<Option<bool>>)>,
    /// Whether the subscription must not even connect before they have ended.
    pub(super) has_same_session: bool,
}

impl Predecessors {
    /// Selects the running drains of the subscription `feed`, which now uses `session`.
    pub(super) fn among(drains: &[Drain], feed: FeedId, session: Option<&BrokerSession>) -> Self {
        let own = || drains.iter().filter(|drain| drain.feed == feed && drain.is_running());
        Self {
            running: own().map(|drain| drain.running.clone()).collect(),
            in_doubt: own()
                .filter(|drain| drain.is_in_doubt())
                .map(|drain| (drain.address, drain.is_needed.clone()))
                .collect(),
            has_same_session: session
                .is_some_and(|session| own().any(|drain| !drain.is_in_doubt() && drain.session.excludes(session))),
        }
    }

    /// Returns whether any of them waits for [`Self::decide`].
    pub(super) fn are_in_doubt(&self) -> bool {
        !self.in_doubt.is_empty()
    }

    /// Starts the drains in doubt whose broker the subscription `feed` has left, and ends the others.
    pub(super) async fn decide(&mut self, feed: &Feed, journal: &Journal, has_started_anew: bool) {
        for (from, is_needed) in std::mem::take(&mut self.in_doubt) {
            let moved = Move { thing: feed.source, from, to: feed.address() };
            let noted = journal.transact(move |transaction| moved.note(transaction, has_started_anew)).await;
            // The journal reports its own failures.
            is_needed.send_replace(Some(noted.unwrap_or(has_started_anew)));
        }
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
