//! Changes the gateways of a thing or fleet while its devices keep sending, and guards the backlog in other changes.
//!
//! | step    | gateways on chain | lists of a private stream | until                                                  |
//! |---------|-------------------|---------------------------|--------------------------------------------------------|
//! | overlap | old and new       | old, new                  | all have subscribed, and received what was sent before |
//! | drain   | old and new       | new                       | those that leave have published their backlog          |
//! | finish  | new               | new, and then none        |                                                        |
//!
//! No step loses a message, however long it lasts, so the command can be interrupted and repeated. Private gateways
//! cannot compare their messages. During the overlap, both gateways of a device that moves commit and mark its messages.
use super::{
    add_args::{self, AddArgs},
    private,
};
use crate::{
    CliError,
    account::Account,
    commands::{names, private::now, text::print_field},
};
use alloy_primitives::{Address, B256, U64};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IThings, batch::Stream};
use pervade_rpc_types::{GatewayContact, GatewayStatus, RegisteredThing, SharedSource, SourceState, TrustLevel};
use serde_json::json;
use std::time::{Duration, Instant};

/// The longest wait for one step. A quiet subscription needs a minute to rule out a stalled connection.
const STEP_TIME_MAX: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(500);
/// The amount by which the clocks of the gateways may be ahead of this host's, in seconds.
const SKEW_SECONDS: u64 = 3;
/// The age of a gateway's progress beyond which it has had an outage, in milliseconds.
const BACKLOG_AGE_MS_MAX: u64 = 300_000;

/// The reason for waiting, which decides the flag that skips it.
#[derive(Clone, Copy)]
enum ThingChange {
    Gateways,
    Source,
    Retirement,
}

impl ThingChange {
    fn refusal(self, reason: &str) -> CliError {
        let advice = match self {
            Self::Gateways => "If no message is in transit, or a gateway is lost for good, pass --no-handover",
            Self::Source => "To give up the messages that wait at the old topic or queue, pass --no-handover",
            Self::Retirement => "To give up the messages that are not committed yet, pass --discard-waiting",
        };
        let reason = format!("{reason}. {advice}");
        match self {
            Self::Gateways => CliError::Setting { setting: "gateway", reason },
            Self::Source | Self::Retirement => CliError::Call { reason },
        }
    }
}

/// Moves a thing that has readings to other gateways. The caller assigns those of a public thing afterward.
pub(super) async fn run(account: &Account, thing: B256, is_served: bool, args: &AddArgs) -> Result<(), CliError> {
    let new = args.gateways.as_slice();
    let Some(known) = names::get(&account.node, thing).await?.filter(|_| !new.is_empty()) else { return Ok(()) };
    let lists = if known.private { private::definition(account, &args.id).await?.handover() } else { Vec::new() };
    let old = known.gateways.clone();
    let leaving = without(&known.gateways, new);
    let all = [old.clone(), without(new, &old)].concat();
    if lists.is_empty() && leaving.is_empty() && all == old {
        return Ok(());
    }

    let mut handover = Handover { account, thing, known, lists, change: ThingChange::Gateways };
    if args.private.no_handover || !is_served {
        if handover.known.private {
            handover.apply(&args.id, new, Vec::new()).await?;
        }
        return Ok(());
    }

    if handover.known.trust_level == TrustLevel::Quorum {
        // With all gateways at once, the threshold would rise beyond those that have the messages in transit.
        check_quorum(&old, new)?;
        if !leaving.is_empty() {
            // One of them may have just joined. Those of other members report only to their own nodes.
            let mut staying = without(&old, &leaving);
            let contacts = handover.contacts().await?;
            staying.retain(|gateway| contacts.iter().any(|contact| contact.status.account == *gateway));
            handover.await_reception(&staying, &[]).await?;
            handover.await_backlog(&staying).await?;
        }
        return Ok(());
    }

    // A new quorum could not confirm what only the old gateways have received.
    let draining = if args.min_trust == Some(add_args::TrustLevel::Quorum) { old.clone() } else { leaving.clone() };
    if !handover.known.private && draining.is_empty() {
        return Ok(());
    }

    // Run the old and new gateways together. The old assignment ends only after the new gateways receive messages.
    handover.statuses(&all).await?;
    let mut lists = if handover.lists.is_empty() { vec![old] } else { handover.lists.clone() };
    lists.retain(|list| list != new);
    handover.apply(&args.id, &all, [lists, vec![new.to_vec()]].concat()).await?;
    if handover.known.private {
        print_field("warning", "until the handover ends, devices that move get second readings, marked as duplicates");
    }
    handover.await_reception(&all, &leaving).await?;
    handover.apply(&args.id, &all, vec![new.to_vec()]).await?;
    handover.await_backlog(&draining).await?;

    if handover.known.private {
        // A gateway reads the chain before the definition, and must not combine the long list with no handover.
        handover.apply(&args.id, new, vec![new.to_vec()]).await?;
        handover.wait(new, "apply the new list", |_, _| true).await?;
        handover.apply(&args.id, new, Vec::new()).await?;
    }
    Ok(())
}

/// Waits until the gateways read a thing's sources, one of which is about to be replaced. While they do not, messages
/// queue up at the broker, and would stay there.
pub(super) async fn await_connection(account: &Account, thing: B256, gateways: &[Address]) -> Result<(), CliError> {
    let Some(handover) = Handover::awaiting(account, thing, gateways, ThingChange::Source).await? else {
        return Ok(());
    };
    handover.poll(gateways, "read the old source", |_| true).await
}

/// Waits until the gateways have committed all messages of a private stream, whose retirement would erase them.
pub(super) async fn commit_backlog(account: &Account, stream: B256, gateways: &[Address]) -> Result<(), CliError> {
    let Some(handover) = Handover::awaiting(account, stream, gateways, ThingChange::Retirement).await? else {
        return Ok(());
    };
    // A separate gateway reports its counters only now and then, so an older status proves nothing.
    let head: U64 = account.node.call("eth_blockNumber", json!([])).await?;
    let is_empty = |status: &GatewayStatus| {
        status.head >= head.to::<u64>() && status.streams.iter().all(|it| it.id != stream || it.messages == 0)
    };
    handover.poll(gateways, "commit its backlog", is_empty).await
}

fn without(all: &[Address], some: &[Address]) -> Vec<Address> {
    all.iter().filter(|gateway| !some.contains(gateway)).copied().collect()
}

/// Requires that the gateways that stay can confirm the messages that the new ones have not received.
fn check_quorum(old: &[Address], new: &[Address]) -> Result<(), CliError> {
    let needed = Stream { owner: Address::ZERO, gateways: new.to_vec(), is_quorum: true }.threshold();
    match new.len() - without(new, old).len() {
        staying if staying >= needed => Ok(()),
        staying => Err(ThingChange::Gateways.refusal(&format!(
            "the new quorum needs {needed} gateways, but only {staying} of them have the messages in transit. Change \
             fewer at a time, or lower --min-trust first"
        ))),
    }
}

/// A thing, with its gateways and lists as they are on chain.
struct Handover<'a> {
    account: &'a Account,
    thing: B256,
    known: RegisteredThing,
    lists: Vec<Vec<Address>>,
    change: ThingChange,
}

impl<'a> Handover<'a> {
    /// Reads a thing whose gateways stay, unless there is no gateway to wait for.
    async fn awaiting(
        account: &'a Account,
        thing: B256,
        gateways: &[Address],
        change: ThingChange,
    ) -> Result<Option<Self>, CliError> {
        if gateways.is_empty() {
            return Ok(None);
        }
        let known = names::get(&account.node, thing).await?;
        Ok(known.map(|known| Self { account, thing, known, lists: Vec::new(), change }))
    }

    /// Sets the lists of a private stream, and then the gateways.
    async fn apply(&mut self, id: &str, gateways: &[Address], lists: Vec<Vec<Address>>) -> Result<(), CliError> {
        if self.known.private && self.lists != lists {
            private::set_handover(self.account, id, &lists).await?;
            self.lists = lists;
        }
        if self.known.gateways != gateways {
            let call = IThings::assignGatewaysCall { thing: self.thing, gateways: gateways.to_vec() };
            self.account.send(THINGS_ADDRESS, &call).await?;
            self.known.gateways = call.gateways;
        }
        Ok(())
    }

    /// Waits until the gateways have every message that was sent before the last of them had subscribed.
    async fn await_reception(&self, gateways: &[Address], leaving: &[Address]) -> Result<(), CliError> {
        self.wait(gateways, "subscribe", |_, _| true).await?;
        let since_ms = (now() + 1 + SKEW_SECONDS) * 1_000;
        for status in self.statuses(leaving).await? {
            let is_behind =
                |source: &SharedSource| since_ms.saturating_sub(source.received_until_ms) > BACKLOG_AGE_MS_MAX;
            if status.shared.get(&self.thing).is_some_and(is_behind) {
                let warning = format!(
                    "{} may still be receiving a backlog. Without current timestamps, it counts a busy source as caught \
                     up only after twice its outage. If the broker needs longer to empty its queue, stop this command \
                     and repeat it later",
                    status.account
                );
                print_field("warning", &warning);
            }
        }
        self.wait(gateways, "receive earlier messages", |_, source| source.received_until_ms >= since_ms).await?;
        for status in self.statuses(leaving).await? {
            if status.shared.get(&self.thing).is_some_and(|source| source.exclusive_at_ms >= since_ms) {
                return Err(self.change.refusal(&format!(
                    "{} still receives messages that no other gateway gets. Send them to a new gateway, and repeat \
                     this command",
                    status.account
                )));
            }
        }
        Ok(())
    }

    /// Waits until the gateways have published the messages that they have received so far.
    async fn await_backlog(&self, gateways: &[Address]) -> Result<(), CliError> {
        let since_ms = (now() + 1 + SKEW_SECONDS) * 1_000;
        let is_published = |status: &GatewayStatus, source: &SharedSource| {
            source.received_until_ms >= since_ms
                && match self.known.private {
                    true => status.streams.iter().any(|stream| stream.id == self.thing && stream.messages == 0),
                    false => source.published_until_ms >= since_ms,
                }
        };
        self.wait(gateways, "publish its backlog", is_published).await
    }

    /// Waits until each gateway has applied the current step, is connected to the sources, and `is_done`.
    async fn wait(
        &self,
        gateways: &[Address],
        action: &str,
        is_done: impl Fn(&GatewayStatus, &SharedSource) -> bool,
    ) -> Result<(), CliError> {
        let assignment = SharedSource::assignment_of(&self.known.gateways, &self.lists);
        let is_ready = |status: &GatewayStatus| {
            status.shared.get(&self.thing).is_some_and(|it| it.assignment == assignment && is_done(status, it))
        };
        self.poll(gateways, action, is_ready).await
    }

    /// Waits until each gateway is connected to the sources, and `is_done`.
    async fn poll(
        &self,
        gateways: &[Address],
        action: &str,
        is_done: impl Fn(&GatewayStatus) -> bool,
    ) -> Result<(), CliError> {
        let started = Instant::now();
        let is_ready = |status: &GatewayStatus| {
            let mut subscriptions = status.sources.iter().filter(|source| source.thing == self.thing);
            subscriptions.all(|source| source.state == SourceState::Connected) && is_done(status)
        };
        for gateway in gateways {
            print_field("handover", &format!("waiting for {gateway} to {action}"));
            while !self.statuses(&[*gateway]).await?.iter().all(is_ready) {
                if started.elapsed() > STEP_TIME_MAX {
                    return Err(self.change.refusal(&format!(
                        "{gateway} did not {action}, so the handover is unfinished. Check `pervade gateway list`, and \
                         repeat this command"
                    )));
                }
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(())
    }

    async fn contacts(&self) -> Result<Vec<GatewayContact>, CliError> {
        self.account.node.call("pervade_getGateways", json!([])).await
    }

    async fn statuses(&self, gateways: &[Address]) -> Result<Vec<GatewayStatus>, CliError> {
        let contacts = self.contacts().await?;
        let status = |gateway: &Address| {
            let found = contacts.iter().find(|contact| contact.status.account == *gateway);
            // A gateway that has moved to another node does not return by itself.
            let advice = "Start or restart it with this node first in --rpc";
            let unknown = || format!("{gateway} does not report to this node. {advice}");
            found.map(|contact| contact.status.clone()).ok_or_else(|| self.change.refusal(&unknown()))
        };
        gateways.iter().map(status).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_changes_only_so_that_the_gateways_that_stay_can_confirm() {
        let all = [1, 2, 3, 4, 5, 6].map(Address::repeat_byte);
        for (new, is_safe) in [(0..5, true), (0..6, false), (1..5, true), (2..6, false), (0..3, true)] {
            assert_eq!(check_quorum(&all[..4], &all[new.clone()]).is_ok(), is_safe, "{new:?}");
        }
    }
}
