//! Connects the tasks of private streams to the subscriptions.
use super::{ServiceState, Session};
use crate::service::{private::Context, subscriptions::Lookup};
use alloy_primitives::B256;

impl ServiceState {
    /// Applies the result of a lookup.
    pub(super) fn on_looked_up(&mut self, id: B256, lookup: Lookup) {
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
}

impl Session {
    /// Gives the tasks access to the node.
    pub(super) fn open_private(&self, state: &mut ServiceState) {
        state.private.connect(Context {
            own: state.own,
            chain: self.chain.clone(),
            journal: state.journal.clone(),
            dead_letters: state.subscriptions.destinations.dead_letters.clone(),
            ownership: state.ownership.clone(),
            status: self.status.clone(),
            settings: state.bindings.private_settings(),
            looked_up: state.subscriptions.lookup_sender(),
        });
    }
}
