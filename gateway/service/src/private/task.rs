//! The task of one private stream. It fetches the definition and keeps it up to date.
use super::{
    Context, PrivateFeed, TaskState,
    join_logs::{self, Findings, Tally},
    joins::{Arrival, JoinState},
};
use crate::{
    GatewayError,
    chain::{RegisteredThing, TrustLevel},
    limits::{PRIVATE_RETRY_DELAY, PRIVATE_TICK, REASSIGNED_KEPT_MS},
    ownership::{OwnedThing, look_up_thing},
    publisher::{Hold, REASSIGNED, cuts},
    status::count_messages,
    subscriptions::Lookup,
};
use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use pervade_bindings::Principal;
use pervade_contracts::IPrivateStreams::{self, PrivateStream};
use pervade_journal::CLOCK_SKEW_MAX;
use pervade_private_store::Definition;
use pervade_rpc_types::PrivateDefinition;
use serde_json::json;
use std::sync::Arc;
use tokio::time::sleep;

const UNREPLACED: &str = "the stream names this gateway's old key; its owner must run `pervade gateway replace`";
const MOVED: &str = "devices have changed gateways without a handover, so messages in transit may be lost or repeated";
const UNASSIGNED: &str = "the stream was retired or assigned to other gateways before its messages were committed";
const RETURNED: &str = "the stream has returned from other gateways, so the messages from that time are not committed";

pub(super) struct StreamTask {
    context: Arc<Context>,
    state: Arc<Mutex<TaskState>>,
    stream: B256,
}

impl StreamTask {
    pub(super) fn new(context: Arc<Context>, stream: B256, state: Arc<Mutex<TaskState>>) -> Self {
        Self { context, state, stream }
    }

    /// Runs until the stream no longer names this gateway and has no messages left.
    pub(super) async fn run(self) {
        loop {
            self.state.lock().is_outdated = false;
            match self.look_up().await {
                Ok(Some(principal)) => self.publish(principal).await,
                Ok(None) => {
                    let mut state = self.state.lock();
                    state.has_ended = !state.is_outdated;
                    if state.has_ended {
                        return;
                    }
                }
                Err(hold) => {
                    self.state.lock().payer = None;
                    self.report(Some(hold));
                    sleep(PRIVATE_RETRY_DELAY).await;
                }
            }
        }
    }

    /// Reads the stream from the chain and updates its subscriptions. Returns `None` if nothing is left to do for it.
    async fn look_up(&self) -> Result<Option<Principal>, Hold> {
        let context = self.context.clone();
        let stream = self.stream;
        let head_seconds = context.chain.head().await.map_err(Hold::node)?.timestamp.to();
        let thing = look_up_thing(&context.chain, &context.tenants, stream).await.map_err(Hold::node)?;
        if thing.as_ref().is_some_and(|thing| context.journal.awaits_replacement(&thing.registered.gateways)) {
            self.withdraw().await;
            self.report(Some(Hold::node(UNREPLACED)));
            self.wait_until_outdated().await;
            return Ok(None);
        }

        let is_registered = thing.is_some();
        let Some(OwnedThing { registered, principal }) =
            thing.filter(|thing| thing.registered.gateways.contains(&context.own))
        else {
            self.deliver(Lookup::Undefined).await;
            self.withdraw().await;
            if context.dead_letters.private_streams().contains(&stream) {
                // This fails on a node that has not reached the registration yet, but not for a retired stream.
                context.chain.view(&IPrivateStreams::privateStreamOfCall { stream }).await.map_err(Hold::node)?;
                context.dead_letters.erase_all(stream).await.map_err(Hold::node)?;
                context
                    .status
                    .reject(stream, "the stream no longer names this gateway, so its dead letters were erased");
            }
            if is_registered && self.wait_for_change().await? {
                return Ok(None);
            }
            return self.discard(head_seconds).await.map(|()| None);
        };

        let before = {
            let status = &mut self.state.lock().status;
            status.owner = registered.owner;
            std::mem::replace(&mut status.gateways, registered.gateways.clone())
        };
        let principal = principal.map_err(|failure| Hold::node(failure.reason))?;
        let on_chain =
            context.chain.view(&IPrivateStreams::privateStreamOfCall { stream }).await.map_err(Hold::node)?;
        let definition = self.definition(&on_chain).await?;
        let has_erasures = on_chain.tombstones > 0;
        let has_joined = Box::pin(self.catch_up(&on_chain, &registered.gateways)).await?;
        let handover = definition.handover();
        // A contract or a script can change the list without the handover of `pervade fleet add`.
        let share = |gateways: &[Address]| (gateways.len(), gateways.iter().position(|it| *it == context.own));
        if handover.is_empty() && !before.is_empty() && share(&before) != share(&registered.gateways) {
            count_messages("loss-warning", 1);
            context.status.reject(stream, MOVED);
        }

        let Definition { id, is_fleet, secret, .. } = definition.clone();
        let description = definition.gateway_description();
        let mut feed = PrivateFeed::new(context.own, &registered.gateways, secret, is_fleet)
            .with_handover(handover, context.journal.accounts());
        feed.has_joined = has_joined;
        feed.has_erasures = has_erasures;
        context.dead_letters.erase(&context.chain, &definition, feed.salt).await.map_err(Hold::node)?;
        let registered = RegisteredThing { id, description, trust_level: TrustLevel::Gateway, ..registered };
        self.deliver(Lookup::Defined(OwnedThing { registered, principal: Ok(principal) }, Arc::new(feed))).await;
        self.report(None);
        Ok(Some(principal))
    }

    /// Returns whether the gateway has [joined](super::joins) the stream since its last batch, and records what it has seen.
    async fn catch_up(&self, on_chain: &PrivateStream, gateways: &[Address]) -> Result<bool, Hold> {
        let Context { own, chain, journal, .. } = &*self.context;
        let stream = self.stream;
        let accounts = [journal.accounts(), vec![*own]].concat();
        let has_erasures = on_chain.tombstones > 0;
        match JoinState::read(chain, stream, &accounts).await.map_err(Hold::node)? {
            JoinState::Continuous => return self.arrive(None, has_erasures).await,
            JoinState::JoinedIn { block } => return self.arrive(Some(block), has_erasures).await,
            JoinState::Unrecorded => {}
        }

        let tally = Tally::read(chain, stream, &accounts, on_chain).await.map_err(Hold::node)?;
        let seen =
            journal.transact(move |transaction| Tally::recorded(transaction, stream)).await.map_err(Hold::node)?;
        let is_sole = gateways.iter().all(|gateway| accounts.contains(gateway));
        let findings = Findings { unseen: tally.since(seen), last_batch: on_chain.batches, is_sole };

        let joined_in = join_logs::unanswered(chain, stream, &accounts, findings).await.map_err(Hold::node)?;
        let has_joined = self.arrive(joined_in, has_erasures).await?;
        journal.transact(move |transaction| tally.record(transaction, stream)).await.map_err(Hold::node)?;
        Ok(has_joined)
    }

    /// Deals once with a join in a block. Returns whether the gateway has committed no batch since its last join.
    async fn arrive(&self, joined_in: Option<u64>, has_erasures: bool) -> Result<bool, Hold> {
        let Context { own, chain, journal, status, .. } = &*self.context;
        let own = *own;
        let stream = self.stream;
        let known = journal.transact(move |transaction| Arrival::recorded(transaction, stream));
        let known = known.await.map_err(Hold::node)?;
        if joined_in.is_none() && known.is_none() {
            return Ok(false);
        }

        let sequence =
            chain.view(&IPrivateStreams::sequenceOfCall { stream, gateway: own }).await.map_err(Hold::node)?;
        let Some(block) = joined_in.filter(|block| known.is_none_or(|known| known.block < *block)) else {
            return Ok(known.is_some_and(|known| known.sequence == sequence));
        };
        let arrival = Arrival { block, sequence };

        // The gateway may be collecting from its stored assignment. A subscription is listed until its last message is durable.
        self.deliver(Lookup::Undefined).await;
        self.withdraw().await;
        while status.sources().list().iter().any(|source| source.thing == stream) {
            sleep(PRIVATE_TICK).await;
        }

        let now_ms = journal.now_ms();
        let recorded =
            journal.transact(move |transaction| arrival.record(transaction, stream, own, has_erasures, now_ms));
        let messages = recorded.await.map_err(Hold::node)?;
        if messages > 0 {
            count_messages("rejected", messages as usize);
            status.reject(stream, RETURNED);
        }
        Ok(true)
    }

    /// Keeps the messages of a stream that names other gateways, because one of them may be this gateway's next key.
    /// Returns `false` if they expire before the stream changes on chain.
    async fn wait_for_change(&self) -> Result<bool, Hold> {
        let journal = self.context.journal.clone();
        if journal.private_backlog(self.stream).is_none() {
            // The subscriptions may still be delivering. A later task takes care of those messages.
            return Ok(true);
        }
        let stream = self.stream;
        let now_ms = journal.now_ms();
        let since_ms = journal.transact(move |transaction| cuts::reassign(transaction, stream, now_ms)).await;
        let until_ms = since_ms.map_err(Hold::node)? + REASSIGNED_KEPT_MS;
        self.report(Some(Hold::node(REASSIGNED)));
        while journal.now_ms() < until_ms {
            if self.state.lock().is_outdated {
                return Ok(true);
            }
            sleep(PRIVATE_TICK).await;
        }
        Ok(false)
    }

    /// Passes the result of a lookup on to the subscriptions.
    async fn deliver(&self, lookup: Lookup) {
        // Sending fails only if the service has stopped.
        let _ = self.context.looked_up.send((self.stream, lookup)).await;
    }

    /// Fetches the stream's definition from the node, and checks it against the chain.
    async fn definition(&self, on_chain: &PrivateStream) -> Result<Definition, Hold> {
        let chain = &self.context.chain;
        let stream = self.stream;
        let advice = format!(
            "connect the gateway to a node of the owner's member {}, with an API key that has the role private",
            on_chain.member
        );
        let found = match chain.rpc::<Option<PrivateDefinition>>("pervade_getPrivateDefinition", json!([stream])).await
        {
            Ok(Some(found)) => found,
            Ok(None) => {
                return Err(Hold::node(format!("the node does not have the stream's definition yet; {advice}")));
            }
            Err(GatewayError::Rpc { message, .. }) => {
                return Err(Hold::node(format!(
                    "the node does not provide the stream's definition: {message}; {advice}"
                )));
            }
            Err(error) => return Err(Hold::node(error)),
        };
        let is_registered = |definition: &Definition| {
            definition.hash() == on_chain.definitionHash && definition.is_fleet == on_chain.isFleet
        };
        let definition = Definition::decode(&found.definition).ok().filter(is_registered);
        definition.ok_or_else(|| Hold::node("the node's definition of the stream does not match the hash on chain"))
    }

    /// Drops the messages of a stream that did not name this gateway after the block of `head_seconds`.
    async fn discard(&self, head_seconds: u64) -> Result<(), Hold> {
        let Context { journal, status, .. } = &*self.context;
        let stream = self.stream;
        // A node that is behind may not have seen the stream's registration yet.
        let is_later = |last_ms: u64| last_ms / 1_000 + CLOCK_SKEW_MAX.as_secs() >= head_seconds;
        if journal.private_backlog(stream).is_some_and(|backlog| is_later(backlog.last_ms)) {
            return Err(Hold::node("the stream does not name this gateway; waiting for a later block to confirm that"));
        }
        let messages =
            journal.transact(move |transaction| cuts::discard(transaction, stream)).await.map_err(Hold::node)?;
        if messages > 0 {
            count_messages("rejected", messages as usize);
            status.reject(stream, UNASSIGNED);
        }
        Ok(())
    }

    /// Leaves the stream to the publisher, and waits until it changes on chain.
    async fn publish(&self, principal: Principal) {
        self.state.lock().payer = Some(principal.tenant);
        self.wait_until_outdated().await;
    }

    async fn wait_until_outdated(&self) {
        while !self.state.lock().is_outdated {
            sleep(PRIVATE_TICK).await;
        }
    }

    /// Takes the stream back from the publisher, once that has settled the pending commitments.
    async fn withdraw(&self) {
        self.state.lock().payer = None;
        while self.state.lock().is_published {
            sleep(PRIVATE_TICK).await;
        }
    }

    fn report(&self, hold: Option<Hold>) {
        let mut state = self.state.lock();
        state.status.held_back = hold.as_ref().map(|hold| hold.reason);
        state.status.problem = hold.map(|hold| hold.problem).unwrap_or_default();
        state.is_looking_up &= state.is_outdated;
    }
}
