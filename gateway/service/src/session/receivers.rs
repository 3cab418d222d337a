//! Keeps the subscriptions and the tasks of private streams in line with the things on chain.
use super::SessionContext;
use crate::{
    private::{Context, PrivateStreams},
    subscriptions::{LookedUp, Lookup, SubscriptionManager},
};
use alloy_primitives::B256;

/// The tasks that receive device messages and append them to the journal. They keep running without a node.
pub(super) struct Receivers {
    pub(super) subscriptions: SubscriptionManager,
    pub(super) private: PrivateStreams,
    looked_up: LookedUp,
}

impl Receivers {
    pub(super) fn new(subscriptions: SubscriptionManager, looked_up: LookedUp) -> Self {
        Self { subscriptions, private: PrivateStreams::default(), looked_up }
    }

    /// Looks up all things and private streams again.
    pub(super) fn scan_all(&mut self, context: &SessionContext) {
        self.subscriptions.scan_all(context.chain.clone(), self.private.ids());
    }

    /// Returns the number of running lookups. A lookup delivers its result before it stops being counted.
    pub(super) fn lookups(&self) -> usize {
        self.private.lookups().saturating_add(self.subscriptions.lookups())
    }

    /// Waits for the result of a lookup and applies it. It is cancel safe.
    pub(super) async fn wait_for_lookup(&mut self) -> Option<()> {
        let (id, lookup) = self.looked_up.recv().await?;
        self.apply(id, lookup);
        Some(())
    }

    /// Applies the results of the lookups that have finished.
    pub(super) fn finish_lookups(&mut self) {
        while let Ok((id, lookup)) = self.looked_up.try_recv() {
            self.apply(id, lookup);
        }
    }

    fn apply(&mut self, id: B256, lookup: Lookup) {
        match lookup {
            Lookup::Public(thing) => {
                let is_kept = thing.as_ref().is_some_and(|thing| self.subscriptions.keep_until_replaced(id, thing));
                // A private stream that no longer names this gateway is not told apart from a public thing.
                if !self.private.refresh(id) && !is_kept {
                    self.subscriptions.set(id, thing);
                }
            }
            Lookup::Private(Ok(principal)) => {
                if !self.private.serve(id, principal.tenant, self.subscriptions.share(principal.tenant)) {
                    self.subscriptions.postpone(id, String::new(), principal.tenant);
                }
            }
            Lookup::Private(Err(failure)) => self.subscriptions.reject_private(id, &failure),
            Lookup::Defined(thing, feed) => self.subscriptions.set_private(id, thing, feed),
            Lookup::Undefined => self.subscriptions.set(id, None),
        }
    }

    /// Gives the tasks of private streams access to the node.
    pub(super) fn connect(&mut self, context: &SessionContext) {
        self.private.connect(Context {
            own: context.own,
            chain: context.chain.clone(),
            journal: context.journal.clone(),
            dead_letters: self.subscriptions.destinations.dead_letters.clone(),
            tenants: context.bindings.tenants().clone(),
            status: context.status.clone(),
            settings: context.settings.private,
            looked_up: self.subscriptions.lookup_sender(),
        });
    }
}
