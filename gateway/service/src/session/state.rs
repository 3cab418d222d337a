//! The two parts from which a session is made: the state that survives node errors, and a connection to the node.
use super::{
    SessionContext,
    commands::CommandRunner,
    fleets::Fleets,
    reads::Reads,
    receivers::Receivers,
    sender::{Spending, TransactionPurpose},
    tenants::tenant_statuses,
};
use crate::{
    Gateway, GatewayError,
    chain::Chain,
    clock::{ChainClock, host_seconds},
    diagnosis::Diagnoser,
    intake::Destinations,
    link::{Link, Mirror},
    subscriptions::SubscriptionManager,
    transactions::Transactions,
};
use pervade_link::Head;
use std::time::Instant;

/// The state that survives node errors: jobs, running attempts, subscriptions and budgets.
pub(crate) struct ServiceState {
    pub(super) receivers: Receivers,
    pub(super) fleets: Fleets,
    pub(super) reads: Reads,
    pub(super) commands: CommandRunner,
    pub(super) spending: Spending,
}

/// What the node has told the gateway at the start of a session.
pub(crate) struct Connection {
    pub(super) context: SessionContext,
    pub(super) transactions: Transactions<TransactionPurpose>,
    /// The first block that the node has pushed, if it has.
    pub(super) first: Option<Head>,
}

impl ServiceState {
    pub(crate) fn new(gateway: &Gateway) -> Self {
        let Gateway { bindings, settings, journal, status, .. } = gateway;
        journal.set_tenants(settings.tenants.len());
        let destinations = Destinations::new(journal.clone(), status.clone());
        let reads = Reads::new(destinations.cache.clone());
        let spending = Spending::new(settings);
        let (subscriptions, looked_up) =
            SubscriptionManager::new(gateway.account(), bindings.clone(), settings.clone(), destinations);
        status.set_tenants(tenant_statuses(&spending.usage, &subscriptions, journal));
        let receivers = Receivers::new(subscriptions, looked_up);
        Self { receivers, fleets: Fleets::default(), reads, commands: CommandRunner::default(), spending }
    }

    /// Reads the budgets and the assignments of an earlier process. The journal reports its own failures.
    pub(crate) async fn load(&mut self, gateway: &Gateway) {
        let _ = self.spending.usage.load(&gateway.journal).await;
        let _ = self.receivers.subscriptions.load_assignments().await;
    }

    /// Returns the subscriptions, which also run between sessions.
    pub(crate) fn subscriptions(&mut self) -> &mut SubscriptionManager {
        &mut self.receivers.subscriptions
    }
}

impl Connection {
    /// Loads the chain head and the account's nonces.
    pub(crate) async fn open(gateway: &Gateway) -> Result<Self, GatewayError> {
        let Gateway { node, bindings, settings, key, journal, status } = gateway;
        let chain = Chain::open(node.clone()).await?;
        journal.bind(chain.domain.genesis_hash).await?;
        // The lists that the session loads cover the blocks so far.
        let first = chain.pushed(Mirror::take_update)?.map(|update| update.head);
        let head = match &first {
            Some(head) => head.into(),
            None => chain.head().await?,
        };
        journal.see_node(head.timestamp.to(), node.link().and_then(Link::node_seconds));
        let transactions = Transactions::open(&chain, &head, key.clone(), settings.fees).await?;
        let context = SessionContext {
            own: key.address(),
            key: key.clone(),
            bindings: bindings.clone(),
            settings: settings.clone(),
            journal: journal.clone(),
            status: status.clone(),
            diagnoser: Diagnoser::start(chain.clone(), status.clone()),
            chain,
            head,
            clock: ChainClock::new(head.timestamp.to(), host_seconds(), Instant::now()),
        };
        Ok(Self { context, transactions, first })
    }
}
