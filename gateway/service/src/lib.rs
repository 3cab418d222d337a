//! The gateway service. It executes the open requests that name this gateway, aggregates the responses with the other
//! gateways and reports the result. It also publishes device messages on chain.
//!
//! It reaches devices through [`pervade_bindings`], and keeps their messages in [`pervade_journal`]. Its loop is in
//! `session`.
//!
//! ```text
//!                 requests, logs                     other gateways' responses
//!  node ──────────────────────────► jobs ◄──────────────────────────────────── node ◄── p2p
//!   ▲                                │ rotation                                  ▲
//!   │                                ├──► attempt ──► bindings ──► device        │
//!   │                                │       └──► signed response ───────────────┘
//!   │ report, custody                ▼ aggregation
//!   ├──────────────────────── transactions
//!   │ ingest, commit                 ▲
//!   └────────────────────────────────┴──────────────────────┐
//!  device ──► broker ──► intake ──► journal ──► publisher (public), private (commitments)
//! ```
//!
//! # Invariants
//! - Only device messages, assignments, budgets and the progress of commands are stored. After every start, the open requests and
//!   sent transactions are read from the chain. Reads become jobs, and commands wait in a queue per device.
//! - The rotation is a pure function of the request, its gateways and block time, so it needs no coordination. Safety
//!   does not depend on it, because the chain verifies only the proof.
//! - Every connection and transaction is made for one tenant, within its budget and share. Other owners cost no gas.
//! - A message is acknowledged once it is synced to the journal, whatever the state of the node. It leaves the journal
//!   once it is on chain or permanently rejected.
//!
//! # Non-goals
//! The gateway is not a broker. Its [`Journal`] holds messages only until they are on chain. It relies on brokers to
//! queue messages while it is down, and on the chain to record open requests.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![deny(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing))]

mod admission;
mod aggregation;
mod attempt;
mod backlog;
mod chain;
mod clock;
mod commands;
mod config;
mod content;
mod dead_letters;
mod diagnosis;
mod envelope;
mod error;
mod fees;
mod funds;
mod intake;
mod job;
mod keys;
pub mod limits;
mod link;
mod message_cache;
mod node;
mod ownership;
mod private;
mod provider;
mod publisher;
mod rejections;
mod response;
mod rotation;
mod session;
mod sources;
mod status;
mod subscriptions;
mod transactions;
mod usage;

pub use config::{GatewayConfig, GatewaySetup};
pub use dead_letters::damaged_dead_letters;
pub use diagnosis::{compile_mapping, defining_version, mapping_slot, with_advice};
pub use error::GatewayError;
pub use intake::ReplayOrder;
pub use link::{Link, NodeDialer};
pub use node::{NodeConnector, NodeRpc};
pub use rejections::rejection_reason;
pub use response::GatewayResponse;
pub use status::{
    AttemptFailure, GatewayStatus, JournalStatus, MessageRejection, StatusBoard, SubscriptionError, TenantStatus,
    WaitingDevice, describe_metrics,
};

use alloy_primitives::Address;
use alloy_signer_local::PrivateKeySigner;
use config::ServiceSettings;
use futures_util::future::BoxFuture;
use limits::{NODE_BOOT_WAIT, NODE_RETRY, NODE_RETRY_MAX, NODE_STABLE_AFTER};
use pervade_bindings::Bindings;
use pervade_journal::Journal;
use session::{Connection, ServiceState, Session};
use std::{convert::Infallible, sync::Arc, time::Instant};

/// A gateway, consisting of protocol bindings, an account, a journal and a connection to a node.
pub struct Gateway {
    node: Arc<dyn NodeRpc>,
    bindings: Arc<Bindings>,
    settings: Arc<ServiceSettings>,
    key: PrivateKeySigner,
    journal: Journal,
    status: StatusBoard,
}

impl Gateway {
    /// Creates a gateway. The account of `key` identifies it in requests and things, and pays for its transactions.
    pub fn new(
        node: Arc<dyn NodeRpc>,
        setup: GatewaySetup,
        key: PrivateKeySigner,
        journal: Journal,
        status: StatusBoard,
    ) -> Self {
        let GatewaySetup { bindings, settings } = setup;
        if bindings.tenants().is_empty() {
            tracing::warn!("gateway serves nobody; add an [[allow]] section with tenants");
        }
        status.update(|status| status.account = key.address());
        Self { node, bindings, settings, key, journal, status }
    }

    /// Returns the gateway's account address.
    pub fn account(&self) -> Address {
        self.key.address()
    }

    /// Runs the gateway until the future is dropped, retrying after node errors.
    ///
    /// The future is boxed, because an `async fn` would be compiled again in each crate that polls it.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let journal = self.journal.clone();
            let status = self.status.clone();
            let bindings = self.bindings.clone();
            status.update(|status| status.webhook_url.clear());
            let servers = bindings.serve(|url| status.update(|status| status.webhook_url = url));
            let receipts = private::expire_receipts(&journal);
            let reports = link::report_status(self.node.link(), &status);
            tokio::join!(reports, backlog::report(&journal, &status), receipts, servers, Box::pin(self.serve()));
        })
    }

    async fn connect(&self) -> Result<(), GatewayError> {
        let Some(link) = self.node.link() else { return Ok(()) };
        link.connect(&self.key, &self.settings).await
    }

    async fn serve(&self) {
        let mut state = ServiceState::new(self);
        state.load(self).await;

        let mut last_logged = None;
        let mut outage_start = Instant::now();
        let mut connecting = Box::pin(self.connect());

        // A node that is slow to answer must not delay the subscriptions to the stored things.
        let mut connected = match tokio::time::timeout(NODE_BOOT_WAIT, &mut connecting).await {
            Ok(connected) => connected,
            Err(_) => {
                state.subscriptions().collect_offline();
                connecting.await
            }
        };

        loop {
            let connected_at = Instant::now();
            let opened = async {
                connected?;
                Connection::open(self).await
            };
            let error = match opened.await {
                Ok(connection) => {
                    let mut session = Session::new(state, connection);
                    let Err(error) = run_session(&mut session, &mut last_logged).await;
                    state = session.close();
                    error
                }
                Err(error) => error,
            };

            self.node.link().into_iter().for_each(Link::disconnect);
            state.subscriptions().collect_offline();
            let problem = error.to_string();
            self.status.update(|status| status.problem.clone_from(&problem));
            // Log only when the error changes, so that a long outage produces one line.
            if last_logged.as_ref() != Some(&problem) {
                tracing::warn!(%error, "gateway interrupted; retrying");
                last_logged = Some(problem);
            }

            // Each attempt costs traffic, so the delay grows with the outage.
            if connected_at.elapsed() >= NODE_STABLE_AFTER {
                outage_start = Instant::now();
            }
            tokio::time::sleep((outage_start.elapsed() / 8).clamp(NODE_RETRY, NODE_RETRY_MAX)).await;
            connected = self.connect().await;
        }
    }
}

/// Runs a session until a call to the node fails. Its first iteration ends the outage that was `last_logged`.
async fn run_session(session: &mut Session, last_logged: &mut Option<String>) -> Result<Infallible, GatewayError> {
    session.start().await?;
    session.step().await?;
    if last_logged.take().is_some() {
        tracing::info!("gateway recovered");
    }
    loop {
        session.step().await?;
    }
}
