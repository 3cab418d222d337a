//! The rotations that the validators must approve.
use super::{
    Interruption, KeyRole,
    member::{Member, send},
    print_field,
    slot::KeySlot,
};
use crate::{
    CliError,
    account::Account,
    commands::governance::{
        PENDING_MAX,
        ballot::{self, Ballot},
        change::GovernanceChange,
        now_s, quorum,
    },
};
use alloy_signer_local::PrivateKeySigner;
use pervade_chainspec::params::GOVERNANCE_ADDRESS;
use pervade_contracts::IGovernance::{self, ProposalStatus};

/// The time for which a proposal is open, in seconds.
const OPEN_SECONDS: u64 = 7 * 24 * 3_600;

/// A change that a rotation needs.
pub(super) struct Motion<'a> {
    pub(super) change: GovernanceChange,
    /// The arguments of `pervade governance propose` with which another validator can propose it.
    pub(super) arguments: String,
    /// The new key. It gets funds only once the validators have approved it.
    pub(super) key: &'a PrivateKeySigner,
    pub(super) slot: &'a KeySlot,
}

impl Motion<'_> {
    /// Proposes the change unless someone has, and waits until it is in effect.
    pub(super) async fn pass(
        &self,
        member: &Member<'_>,
        is_in_effect: impl AsyncFn() -> Result<bool, CliError>,
    ) -> Result<(), Interruption> {
        let mut last = String::new();
        let mut shown = None;
        while !is_in_effect().await? {
            let Some(ballot) = Box::pin(self.find(member)).await? else {
                match voter(member).await? {
                    Some(voter) => Box::pin(self.propose(member, &voter)).await?,
                    None => {
                        let what = format!("a validator to run `pervade governance propose {}`", self.arguments);
                        member.args.wait_for(what, &mut last).await?;
                    }
                }
                continue;
            };
            let id = ballot.id;
            if shown.replace(id) != Some(id) {
                print_field("proposal", &format!("{id}: {}", ballot.change.describe(now_s())));
            }
            match ballot.status {
                ProposalStatus::Open if ballot.waits_for_key() => {
                    let vote = IGovernance::voteCall { proposalId: id, support: true };
                    Box::pin(member.fund_call(self.key.address(), &vote)).await?;
                    send(&member.account(self.key).await?, GOVERNANCE_ADDRESS, &vote).await?;
                }
                ProposalStatus::Enacted => {
                    // A consensus key may send only its vote on a chain with permissions.
                    let sender = match (member.args.role, voter(member).await?) {
                        (KeyRole::Validator, Some(voter)) => voter,
                        _ => {
                            Box::pin(member.fund(self.key.address())).await?;
                            member.account(self.key).await?
                        }
                    };
                    Box::pin(member.advance(&sender, &is_in_effect)).await?;
                }
                ProposalStatus::Rejected => {
                    let reason = format!("proposal {id} was rejected; {}", self.slot.how_to_abandon());
                    return Err(member.node.error(reason).into());
                }
                _ => {
                    let what = format!("the other validators to run `pervade governance vote {id}`");
                    member.args.wait_for(what, &mut last).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns the latest proposal of the change, unless it has expired.
    async fn find(&self, member: &Member<'_>) -> Result<Option<Ballot>, CliError> {
        let seats = ballot::current_validators(&member.node).await?;
        for id in ballot::ids(&member.node).await?.into_iter().rev().take(PENDING_MAX) {
            let ballot = ballot::load_summary(&member.node, id, seats.clone(), now_s()).await?;
            if ballot.change == self.change {
                return Ok((ballot.status != ProposalStatus::Expired).then_some(ballot));
            }
        }
        Ok(None)
    }

    async fn propose(&self, member: &Member<'_>, voter: &Account) -> Result<(), CliError> {
        quorum::ensure_quorum(&member.node, &self.change).await?;
        let (action, arguments) = self.change.encode();
        let expiry = member.node.now().await?.max(now_s()).saturating_add(OPEN_SECONDS);
        send(voter, GOVERNANCE_ADDRESS, &IGovernance::proposeCall { action, arguments, expiry }).await
    }
}

/// Returns the member's voter, unless its key is lost or it is no validator.
async fn voter(member: &Member<'_>) -> Result<Option<Account>, CliError> {
    let Some(key) = member.slot(KeyRole::Voter).key()? else { return Ok(None) };
    if member.validators().await?.iter().all(|validator| validator.account != key.address()) {
        return Ok(None);
    }
    member.account(&key).await.map(Some)
}
