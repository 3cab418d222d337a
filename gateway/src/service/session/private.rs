//! Connects the tasks of private streams to the subscriptions and to the gateway's transactions.
use super::{ServiceState, Session, TransactionPurpose, sending::TransactionLabel};
use crate::{
    GatewayError,
    service::{
        funds::FundsMonitor,
        limits::PRIVATE_COMMITS_IN_FLIGHT_MAX,
        private::{CommitRequest, Context},
        publisher::Hold,
        subscriptions::Lookup,
        transactions::Call,
    },
};
use alloy_primitives::{B256, U256};
use pervade_rpc_types::HoldReason;

impl ServiceState {
    /// Applies the result of a lookup.
    pub(super) fn on_looked_up(&mut self, id: B256, lookup: Lookup) {
        match lookup {
            Lookup::Public(thing) => {
                // A private stream that no longer names this gateway is not told apart from a public thing.
                if !self.private.refresh(id) {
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
            commits: state.private.sender.clone(),
            has_older_transactions: true.into(),
        });
        state.private.set_has_older_transactions(self.has_older_transactions());
    }

    fn has_older_transactions(&self) -> bool {
        !self.transactions.has_reached(self.first_nonce)
    }

    /// Returns whether a commitment may be sent now.
    pub(super) fn has_commit_capacity(&self) -> bool {
        let pending = self.transactions.count(|purpose| matches!(purpose, TransactionPurpose::Commit { .. }));
        !self.has_older_transactions() && self.transactions.has_capacity() && pending < PRIVATE_COMMITS_IN_FLIGHT_MAX
    }

    /// Sends `first` and the other commitments that are waiting, as far as there is capacity.
    pub(super) async fn drive_private(
        &mut self,
        state: &mut ServiceState,
        mut first: Option<CommitRequest>,
    ) -> Result<(), GatewayError> {
        state.private.maintain(&state.journal);
        state.private.set_has_older_transactions(self.has_older_transactions());
        while let Some(request) =
            first.take().or_else(|| self.has_commit_capacity().then(|| state.private.commits.try_recv().ok())?)
        {
            self.commit(state, request).await?;
        }
        Ok(())
    }

    async fn commit(&mut self, state: &mut ServiceState, request: CommitRequest) -> Result<(), GatewayError> {
        let CommitRequest { tenant, input, gas, messages, sent, pending } = request;
        if let Some((_, problem)) = state.usage.held_back().find(|(held, _)| *held == tenant) {
            let reserved = || format!("pending transactions have reserved the rest of the budget of tenant {tenant}");
            // The task may have been stopped.
            let _ = sent.send(Err(Hold { reason: HoldReason::Budget, problem: problem.unwrap_or_else(reserved) }));
            return Ok(());
        }
        let label = TransactionLabel { kind: "commitment", id: U256::from(messages), tenant };
        let (call, purpose) = (Call::things(input, Some(gas)), TransactionPurpose::Commit { _pending: pending });
        let outcome = match self.send(state, call, purpose, label).await {
            Ok(hash) => Ok(hash),
            Err(error) => {
                let problem = format!("the node rejects the gateway's transactions: {error}");
                let reason = if FundsMonitor::is_insufficient(&problem) { HoldReason::Funds } else { HoldReason::Node };
                self.not_sent(state, error, label)?;
                Err(self.transactions.constraint(&self.head).unwrap_or(Hold { reason, problem }))
            }
        };
        let _ = sent.send(outcome);
        Ok(())
    }
}
