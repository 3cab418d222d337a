//! Prepares what an owner wants to do: its transactions, what they do, and what speaks against them.
mod add;
mod connect;
mod correct;
mod describe;
mod grant;
mod remove;
mod replay;

pub use correct::settings_of;

use crate::{
    chain::{Chain, NodeAccess, Result},
    checks::audience,
    plan::Plan,
};
use pervade_rpc_types::{PreparedThingAction, PublicCheck, ThingAction, ThingActionRequest};

/// Prepares and checks an action of a thing's owner.
///
/// # Errors
/// Returns an error if the request names a thing that is not registered, or the stores cannot be read. Whatever else
/// prevents the action is an objection.
pub fn prepare_action(node: NodeAccess<'_>, request: &ThingActionRequest) -> Result<PreparedThingAction> {
    let mut plan = Plan::new(Chain::new(node)?, request.account);
    match &request.action {
        ThingAction::CheckPublic(check) => check_public(&mut plan, check),
        ThingAction::Add(new) => add::prepare(&mut plan, new),
        ThingAction::Describe(describing) => describe::prepare(&mut plan, describing),
        ThingAction::Connect(connection) => connect::prepare(&mut plan, connection),
        ThingAction::Correct(correction) => correct::prepare(&mut plan, correction),
        ThingAction::Enroll(enrollment) => replay::enroll(&mut plan, enrollment),
        ThingAction::Replay(order) => replay::prepare(&mut plan, order),
        ThingAction::Grant(change) => grant::prepare(&mut plan, change),
        ThingAction::Remove(removal) => remove::prepare(&mut plan, removal),
    }?;
    plan.finish(&request.overrides)
}

fn check_public(plan: &mut Plan<'_>, check: &PublicCheck) -> Result<()> {
    if let Some(thing) = check.thing
        && plan.chain.thing(thing)?.is_none()
    {
        audience::check_streams_are_known(plan)?;
    }
    audience::check_choice(plan)
}
